/* Normalizes typed or pasted text to ASCII. The input is UTF-8 or UTF-16. Each character is kept, replaced by its ASCII
 * equivalent, dropped, or refused with a message that names it. */
#include "ctrl/text/text.h"

enum encoding { ENCODING_8, ENCODING_16LE, ENCODING_16BE };

#define NO_CHARACTER UINT32_MAX /* The bytes are not a valid character. */
#define DROPPED 0u              /* The character is invisible and has no meaning. */

/* ---- decoding ---- */

static enum encoding encoding_of(struct bytes t)
{
    if (t.len >= 2 && ((t.data[0] == 0xff && t.data[1] == 0xfe) || (t.data[0] && t.data[0] < 0x80 && !t.data[1])))
        return t.len % 2 ? ENCODING_8 : ENCODING_16LE;
    if (t.len >= 2 && ((t.data[0] == 0xfe && t.data[1] == 0xff) || (!t.data[0] && t.data[1] && t.data[1] < 0x80)))
        return t.len % 2 ? ENCODING_8 : ENCODING_16BE;
    return ENCODING_8;
}

static uint32_t take_utf16(struct bytes *t, bool big)
{
    uint32_t c = big ? (uint32_t)t->data[0] << 8 | t->data[1] : (uint32_t)t->data[1] << 8 | t->data[0];
    *t = bytes_from(*t, 2);
    return c; /* Surrogate pairs are not combined, because they are refused anyway. */
}

static uint32_t take_utf8(struct bytes *t)
{
    uint8_t first = t->data[0];
    unsigned more = first < 0x80 ? 0 : first >= 0xf0 ? 3 : first >= 0xe0 ? 2 : 1;
    uint32_t c = more ? first & (0x3fu >> more) : first;
    if ((first >= 0x80 && first < 0xc2) || first > 0xf4 || more >= t->len)
        return NO_CHARACTER;
    for (unsigned i = 1; i <= more; i++) {
        if ((t->data[i] & 0xc0) != 0x80)
            return NO_CHARACTER;
        c = c << 6 | (t->data[i] & 0x3f);
    }
    *t = bytes_from(*t, more + 1);
    return c;
}

/* ---- normalizing ---- */

static bool within(uint32_t c, uint32_t first, uint32_t last) { return c >= first && c <= last; }

/* Returns the ASCII character for which keyboards, word processors or web pages substitute `c`, or else `c`. */
static uint32_t normalize(uint32_t c)
{
    if (within(c, 0xff01, 0xff5e)) /* Full-width forms. */
        c -= 0xfee0;
    if (c == 0xad || within(c, 0x200b, 0x200f) || c == 0x2060 || c == 0xfeff) /* Zero width, or a byte order mark. */
        return DROPPED;
    if (c == 0x85 || c == 0x2028 || c == 0x2029 || c == ';')
        return '\n';
    if (c == 0xa0 || within(c, 0x2000, 0x200a) || c == 0x202f || c == 0x205f || c == 0x3000 || c == '\v' || c == '\f')
        return ' ';
    if (within(c, 0x2010, 0x2015) || c == 0x2212)
        return '-';
    if (c == '"' || c == '\'' || c == '`' || c == 0xab || c == 0xbb || within(c, 0x2018, 0x201f))
        return ' ';
    return c == 0x3001 ? ',' : c;
}

static bool is_plain(uint32_t c) { return within(c, ' ', '~') || c == '\n' || c == '\t' || c == '\r'; }

static void refuse(uint32_t c, struct bytes at, struct buf *why)
{
    if (c == NO_CHARACTER)
        buf_printf(why, "the byte 0x%02X is not a valid character: write plain text", at.data[0]);
    else if (c < ' ' || c == 0x7f)
        buf_printf(why, "it has a control character (0x%02X): write plain text", c);
    else
        buf_printf(why, "the character U+%04X is not understood: write plain text", c);
}

enum rgkv_err ctrl_plain_text(struct bytes typed, struct buf *out, struct buf *why)
{
    enum encoding encoding = encoding_of(typed);
    size_t before = out->len;
    bool comment = false;
    while (typed.len) {
        struct bytes at = typed;
        uint32_t c = encoding == ENCODING_8 ? take_utf8(&typed) : take_utf16(&typed, encoding == ENCODING_16BE);
        uint32_t m = c == NO_CHARACTER ? c : normalize(c);
        comment = m == '#' || (comment && (m != '\n' || c == ';') && c != NO_CHARACTER);
        if (comment || (m == DROPPED && c))
            continue;
        if (!is_plain(m)) {
            refuse(c, at, why);
            out->len = before;
            return RGKV_INVALID;
        }
        buf_put_u8(out, (uint8_t)m);
    }
    return RGKV_OK;
}
