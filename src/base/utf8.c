#include "base/utf8.h"

uint32_t utf8_take(struct bytes *text)
{
    static const uint32_t smallest[] = {0, 0x80, 0x800, 0x10000};
    struct bytes t = *text;
    uint8_t first = t.data[0];
    *text = bytes_from(t, 1);
    if (first < 0x80)
        return first;
    unsigned more = first >= 0xf0 ? 3 : first >= 0xe0 ? 2 : 1;
    if (first < 0xc0 || first > 0xf4 || more >= t.len)
        return UTF8_INVALID;
    uint32_t c = first & (0x3fu >> more);
    for (unsigned i = 1; i <= more; i++) {
        if ((t.data[i] & 0xc0) != 0x80)
            return UTF8_INVALID;
        c = c << 6 | (t.data[i] & 0x3f);
    }
    if (c < smallest[more] || c > 0x10ffff || (c >= 0xd800 && c <= 0xdfff))
        return UTF8_INVALID;
    *text = bytes_from(t, more + 1);
    return c;
}

static void put_character(struct buf *out, uint32_t c)
{
    static const uint8_t leads[] = {0, 0xc0, 0xe0, 0xf0};
    unsigned more = c < 0x80 ? 0 : c < 0x800 ? 1 : c < 0x10000 ? 2 : 3;
    buf_put_u8(out, (uint8_t)(leads[more] | c >> 6 * more));
    while (more--)
        buf_put_u8(out, (uint8_t)(0x80 | (c >> 6 * more & 0x3f)));
}

/* `high` and `low` are the halves of the first unit. */
static bool begins_utf16(uint8_t high, uint8_t low) { return high ? high == 0xfe && low == 0xff : low && low < 0x80; }

enum encoding encoding_detect(uint8_t first, uint8_t second)
{
    if (begins_utf16(second, first))
        return ENCODING_UTF16_LE;
    return begins_utf16(first, second) ? ENCODING_UTF16_BE : ENCODING_UTF8;
}

static uint32_t read_unit(struct reader *r, enum encoding e)
{
    return e == ENCODING_UTF16_LE ? read_le16(r) : read_be16(r);
}

static bool is_high_surrogate(uint32_t unit) { return unit >> 10 == 0xd800 >> 10; }

bool utf16_is_complete(struct bytes units, enum encoding e)
{
    struct reader r = reader_of(units);
    return units.len == (is_high_surrogate(read_unit(&r, e)) ? 4 : 2);
}

void utf16_convert(struct bytes units, enum encoding e, struct buf *out)
{
    for (struct reader r = reader_of(units); r.rest.len >= 2;) {
        uint32_t c = read_unit(&r, e);
        struct reader after = r;
        uint32_t next = read_unit(&after, e);
        if (is_high_surrogate(c) && next >> 10 == 0xdc00 >> 10) {
            c = 0x10000 + ((c & 0x3ff) << 10 | (next & 0x3ff));
            r = after;
        }
        put_character(out, c);
    }
}

void utf8_convert(struct bytes file, struct buf *out)
{
    enum encoding e = file.len && file.len % 2 == 0 ? encoding_detect(file.data[0], file.data[1]) : ENCODING_UTF8;
    struct reader after_mark = reader_of(file);
    if (e == ENCODING_UTF8)
        buf_put(out, bytes_starts(file, bytes_str("\xef\xbb\xbf")) ? bytes_from(file, 3) : file);
    else
        utf16_convert(read_unit(&after_mark, e) == 0xfeff ? after_mark.rest : file, e, out);
}
