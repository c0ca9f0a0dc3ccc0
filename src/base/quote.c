#include "base/quote.h"

#include <ctype.h>

#include "base/utf8.h"

static const char escaped[] = "\n\r\t", escape_letters[] = "nrt";

static bool within(uint32_t c, uint32_t first, uint32_t last) { return c >= first && c <= last; }
static bool is_among(uint32_t c, const char *list) { return c && c < 0x80 && strchr(list, (int)c); }

/* The joiners U+200C and U+200D are safe: Persian words and emoji need them. */
static bool is_unsafe(uint32_t c)
{
    bool control = c < ' ' || within(c, 0x7f, 0x9f) || c == 0x2028 || c == 0x2029;
    bool bidi = c == 0x61c || c == 0x200e || c == 0x200f || within(c, 0x202a, 0x202e) || within(c, 0x2066, 0x2069);
    bool invisible = c == 0x200b || within(c, 0x2060, 0x2064) || within(c, 0x206a, 0x206f) || c == 0xfeff ||
                     within(c, 0xfff9, 0xfffb) || within(c, 0xe0000, 0xe007f);
    return c == UTF8_INVALID || control || bidi || invisible;
}

/* Many languages split a line at any of these. */
static bool is_space(uint32_t c)
{
    return c == ' ' || c == 0xa0 || c == 0x1680 || within(c, 0x2000, 0x200a) || c == 0x202f || c == 0x205f ||
           c == 0x3000;
}

static bool needs_name_quotes(uint32_t c) { return is_unsafe(c) || is_space(c) || is_among(c, "\"\\"); }

static bool needs_shell_quotes(uint32_t c)
{
    return c < 0x80 ? !isalnum((int)c) && !is_among(c, "%+,-./:=@_") : is_unsafe(c) || is_space(c);
}

static bool has_any(struct bytes text, bool (*matches)(uint32_t))
{
    while (text.len)
        if (matches(utf8_take(&text)))
            return true;
    return false;
}

static void put_escape(struct buf *out, uint8_t byte)
{
    if (is_among(byte, escaped))
        buf_printf(out, "\\%c", escape_letters[strchr(escaped, byte) - escaped]);
    else
        buf_printf(out, "\\x%02x", byte);
}

/* The characters of `special` get a backslash. */
static void put_escaped(struct buf *out, struct bytes text, const char *special)
{
    while (text.len) {
        struct bytes before = text;
        uint32_t c = utf8_take(&text);
        struct bytes encoded = bytes_first(before, before.len - text.len);
        if (is_among(c, special))
            buf_put_u8(out, '\\');
        if (!is_unsafe(c))
            buf_put(out, encoded);
        else
            for (size_t i = 0; i < encoded.len; i++)
                put_escape(out, encoded.data[i]);
    }
}

bool quote_is_safe(struct bytes text) { return !has_any(text, is_unsafe); }

void quote_text(struct buf *out, struct bytes text) { put_escaped(out, text, ""); }

void quote_name(struct buf *out, struct bytes name)
{
    if (name.len && !has_any(name, needs_name_quotes)) {
        buf_put(out, name);
        return;
    }
    buf_put_u8(out, '"');
    put_escaped(out, name, "\"\\");
    buf_put_u8(out, '"');
}

void quote_shell(struct buf *out, struct bytes word)
{
    if (word.len && !has_any(word, needs_shell_quotes)) {
        buf_put(out, word);
        return;
    }
    bool escapes = word.len && (!quote_is_safe(word) || memchr(word.data, '\'', word.len));
    buf_put(out, bytes_str(escapes ? "$'" : "'"));
    put_escaped(out, word, escapes ? "'\\" : "");
    buf_put_u8(out, '\'');
}

/* ---- parsing ---- */

static uint8_t read_hex_digit(struct reader *r)
{
    uint8_t c = read_u8(r);
    r->ok = r->ok && isxdigit(c);
    return (uint8_t)(isdigit(c) ? c - '0' : tolower(c) - 'a' + 10);
}

/* Reads what follows a backslash. */
static uint8_t read_escape(struct reader *r)
{
    uint8_t c = read_u8(r);
    if (is_among(c, escape_letters))
        return (uint8_t)escaped[strchr(escape_letters, c) - escape_letters];
    if (c == 'x') {
        uint8_t high = read_hex_digit(r);
        return (uint8_t)(high << 4 | read_hex_digit(r));
    }
    r->ok = r->ok && is_among(c, "\"\\");
    return c;
}

bool quote_take_name(struct bytes *rest, struct buf *name)
{
    struct bytes after = *rest, word = bytes_take_word(&after, " \t\n");
    if (!word.len)
        return false;
    if (word.data[0] != '"') {
        buf_put(name, word);
        *rest = bytes_from(*rest, (size_t)(word.data - rest->data) + word.len);
        return true;
    }
    size_t before = name->len;
    struct reader r = reader_of(bytes_from(*rest, (size_t)(word.data - rest->data) + 1));
    for (uint8_t c; (c = read_u8(&r)) != '"' && r.ok;)
        buf_put_u8(name, c == '\\' ? read_escape(&r) : c);
    if (r.ok)
        *rest = r.rest;
    else
        name->len = before;
    return r.ok;
}
