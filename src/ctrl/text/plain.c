/* Normalizes typed or pasted text to ASCII. The input is UTF-8 or UTF-16. Each character is kept, replaced by its ASCII
 * equivalent, dropped, or refused with a message that names it. */
#include "ctrl/text/text.h"

#include "base/utf8.h"

#define DROPPED 0u /* The character is invisible and has no meaning. */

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
    if (c == UTF8_INVALID)
        buf_printf(why, "the byte 0x%02X is not a valid character: write plain text", at.data[0]);
    else if (c < ' ' || c == 0x7f)
        buf_printf(why, "it has a control character (0x%02X): write plain text", c);
    else
        buf_printf(why, "the character U+%04X is not understood: write plain text", c);
}

static enum rgkv_err normalize_all(struct bytes typed, struct buf *out, struct buf *why)
{
    size_t before = out->len;
    bool comment = false;
    while (typed.len) {
        struct bytes at = typed;
        uint32_t c = utf8_take(&typed);
        uint32_t m = c == UTF8_INVALID ? c : normalize(c);
        comment = m == '#' || (comment && ((m != '\n' && m != '\r') || c == ';') && c != UTF8_INVALID);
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

enum rgkv_err ctrl_plain_text(struct bytes typed, struct buf *out, struct buf *why)
{
    struct buf utf8 = {0};
    utf8_convert(typed, &utf8);
    enum rgkv_err err = normalize_all(buf_bytes(&utf8), out, why);
    buf_release(&utf8);
    return err;
}
