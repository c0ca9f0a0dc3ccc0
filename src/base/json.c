#include "base/json.h"

#include <inttypes.h>
#include <time.h>

#include "base/utf8.h"

/* Jansson refuses lone surrogates. So json_name() stores the byte XX as the private character U+10FCXX, which Jansson
 * prints as \uDBFF\uDCXX, and the first half is dropped from the output. */
#define BYTE_CHARACTERS 0x10fc00u
#define BYTE_PREFIX "\\uDBFF"

#define LAST_TIME_S 253402300799u /* The end of the year 9999. */

static json_t *string_of(struct bytes text, void (*put_invalid)(struct buf *, uint8_t))
{
    struct buf valid = {0};
    while (text.len) {
        struct bytes before = text;
        uint32_t c = utf8_take(&text);
        struct bytes encoded = bytes_first(before, before.len - text.len);
        if (c != UTF8_INVALID && (c & ~0xffu) != BYTE_CHARACTERS)
            buf_put(&valid, encoded);
        else
            for (size_t i = 0; i < encoded.len; i++)
                put_invalid(&valid, encoded.data[i]);
    }
    json_t *string = json_stringn(valid.len ? (const char *)valid.data : "", valid.len);
    ASSERT(string);
    buf_release(&valid);
    return string;
}

static void put_replacement(struct buf *out, uint8_t byte) { buf_put(out, bytes_str("\xef\xbf\xbd")); }

static void put_byte_character(struct buf *out, uint8_t byte)
{
    buf_put(out, bytes_of((uint8_t[]){0xf4, 0x8f, 0xb0 | byte >> 6, 0x80 | (byte & 0x3f)}, 4));
}

json_t *json_text(struct bytes text) { return string_of(text, put_replacement); }
json_t *json_name(struct bytes name) { return string_of(name, put_byte_character); }

json_t *json_lines(struct bytes text)
{
    json_t *lines = json_array();
    for (struct bytes line; (line = bytes_take_word(&text, "\n")).len;)
        json_add(lines, json_text(line));
    return lines;
}

json_t *json_count(uint64_t n) { return json_integer((json_int_t)MIN(n, INT64_MAX)); }
json_t *json_id(uint64_t id) { return json_sprintf("%016" PRIx64, id); }

json_t *json_time(uint64_t seconds)
{
    char text[32];
    (void)strftime(text, sizeof text, "%FT%TZ", gmtime(&(time_t){(time_t)MIN(seconds, LAST_TIME_S)}));
    return json_string(text);
}

json_t *json_number_or_text(struct bytes word)
{
    uint64_t n = 0;
    if (!word.len || word.len > 15 || (word.len > 1 && word.data[0] == '0'))
        return json_text(word);
    for (size_t i = 0; i < word.len; i++) {
        if (word.data[i] < '0' || word.data[i] > '9')
            return json_text(word);
        n = 10 * n + (word.data[i] - '0');
    }
    return json_count(n);
}

void json_put(json_t *object, const char *key, json_t *value)
{
    int failed = json_object_set_new(object, key, value);
    ASSERT(!failed);
}

void json_add(json_t *array, json_t *value)
{
    int failed = json_array_append_new(array, value);
    ASSERT(!failed);
}

struct bytes json_get_text(const json_t *object, const char *key)
{
    const json_t *string = json_object_get(object, key);
    return bytes_of(json_string_value(string), json_string_length(string));
}

const char *json_get_string(const json_t *object, const char *key)
{
    const char *text = json_string_value(json_object_get(object, key));
    return text ? text : "";
}

uint64_t json_get_count(const json_t *object, const char *key)
{
    json_int_t n = json_integer_value(json_object_get(object, key));
    return n > 0 ? (uint64_t)n : 0;
}

static int append(const char *text, size_t len, void *out)
{
    buf_put(out, bytes_of(text, len));
    return 0;
}

/* Removes the first half of each byte character, from offset `start` on. */
static void drop_byte_prefixes(struct buf *text, size_t start)
{
    size_t kept = start;
    for (size_t at = start; at < text->len;) {
        bool escape = text->data[at] == '\\';
        if (escape && bytes_starts(bytes_from(buf_bytes(text), at), bytes_str(BYTE_PREFIX "\\uDC")))
            at += strlen(BYTE_PREFIX);
        if (escape)
            text->data[kept++] = text->data[at++];
        text->data[kept++] = text->data[at++];
    }
    text->len = kept;
}

void json_print(json_t *value, struct buf *out)
{
    size_t start = out->len;
    int failed = json_dump_callback(value, append, out, JSON_ENSURE_ASCII);
    ASSERT(!failed);
    drop_byte_prefixes(out, start);
    buf_put_u8(out, '\n');
    json_decref(value);
}

json_t *json_parse(struct bytes text)
{
    return text.len ? json_loadb((const char *)text.data, text.len, 0, NULL) : NULL;
}
