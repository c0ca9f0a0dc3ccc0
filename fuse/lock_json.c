#include "fuse/lock_json.h"

#include <stdlib.h>

static void unescape(struct bytes word, struct buf *out)
{
    for (size_t i = 0; i < word.len; i++)
        if (word.data[i] == '\\' && word.len - i >= 4) {
            buf_put_u8(out, (uint8_t)strtoul((char[]){(char)word.data[i + 2], (char)word.data[i + 3], 0}, NULL, 16));
            i += 3;
        } else {
            buf_put_u8(out, word.data[i]);
        }
}

static uint32_t take_character(struct bytes *text)
{
    static const uint32_t least[] = {[2] = 0x80, [3] = 0x800, [4] = 0x10000};
    uint8_t lead = text->data[0];
    size_t len = lead >= 0xf0 ? 4 : lead >= 0xe0 ? 3 : 2;
    uint32_t c = lead & (0x7fu >> len);
    bool valid = lead >= 0xc0 && lead < 0xf8 && len <= text->len;
    for (size_t i = 1; valid && i < len; i++) {
        valid = (text->data[i] & 0xc0) == 0x80;
        c = c << 6 | (text->data[i] & 0x3f);
    }
    valid = valid && c >= least[len] && c <= 0x10ffff && (c < 0xd800 || c > 0xdfff);
    *text = bytes_from(*text, valid ? len : 1);
    return valid ? c : lead < 0x80 ? lead : 0xdc00u | lead;
}

static void put_string(struct bytes word, struct buf *out)
{
    struct buf name = {0};
    unescape(word, &name);
    buf_put_u8(out, '"');
    for (struct bytes rest = buf_bytes(&name); rest.len;) {
        uint32_t c = take_character(&rest);
        if (c > 0xffff)
            buf_printf(out, "\\u%04x\\u%04x", 0xd800 + ((c - 0x10000) >> 10), 0xdc00 + (c & 0x3ff));
        else if (c < ' ' || c >= 0x7f || c == '"' || c == '\\')
            buf_printf(out, "\\u%04x", c);
        else
            buf_put_u8(out, (uint8_t)c);
    }
    buf_put_u8(out, '"');
    buf_release(&name);
}

/* The inode number stays a string: JSON's numbers are exact only up to 2^53. */
static void put_field(struct bytes field, struct buf *out)
{
    const uint8_t *equals = memchr(field.data, '=', field.len);
    if (!equals)
        return;
    struct bytes key = bytes_first(field, (size_t)(equals - field.data)), value = bytes_from(field, key.len + 1);
    buf_printf(out, ", \"%.*s\": ", (int)key.len, (const char *)key.data);
    if (bytes_eq(value, bytes_str("-")) && !bytes_eq(key, bytes_str("host")))
        buf_printf(out, "null");
    else if (bytes_eq(key, bytes_str("pid")) || bytes_eq(key, bytes_str("age_s")))
        buf_put(out, value);
    else
        put_string(value, out);
}

static void put_lock(struct bytes line, struct buf *out)
{
    struct bytes path = bytes_take_word(&line, " ");
    buf_printf(out, "{\"path\": ");
    if (bytes_starts(path, bytes_str("/")))
        put_string(path, out);
    else
        buf_printf(out, "null");
    for (struct bytes field; (field = bytes_take_word(&line, " ")).len;)
        put_field(field, out);
    buf_printf(out, "}");
}

void lock_json(struct bytes text, struct buf *out)
{
    const char *separator = "";
    buf_printf(out, "[");
    for (struct bytes line; (line = bytes_take_word(&text, "\n")).len;)
        if (line.data[0] != '#') {
            buf_printf(out, "%s\n  ", separator);
            put_lock(line, out);
            separator = ",";
        }
    buf_printf(out, "]\n");
}
