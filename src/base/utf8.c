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
