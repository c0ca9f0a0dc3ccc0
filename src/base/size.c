#include "base/size.h"

#include <ctype.h>
#include <stdckdint.h>

#define FRACTION_SCALE_MAX 1000000000u /* Further digits of a fraction are ignored. */
#define DOUBTFUL_BYTES_MAX 4095u

static const char units[] = "KMGTPE";

/* Takes the character `c`, in either case, if the text begins with it. */
static bool take_char(struct bytes *text, char c)
{
    bool found = text->len && toupper(text->data[0]) == toupper(c);
    if (found)
        *text = bytes_from(*text, 1);
    return found;
}

static struct bytes take_digits(struct bytes *text)
{
    size_t n = 0;
    while (n < text->len && isdigit(text->data[n]))
        n++;
    struct bytes digits = bytes_first(*text, n);
    *text = bytes_from(*text, n);
    return digits;
}

/* Returns the unit as a power of two. */
static unsigned take_unit(struct bytes *text)
{
    unsigned shift = 0;
    if (text->len > 1)
        take_char(text, ' ');
    for (unsigned i = 0; units[i] && !shift; i++)
        if (take_char(text, units[i]))
            shift = 10 * (i + 1);
    if (shift)
        take_char(text, 'i');
    take_char(text, 'B');
    return shift;
}

/* Returns 0.DIGITS times 2^shift. The division comes first, so that nothing overflows. */
static uint64_t fraction_bytes(struct bytes digits, unsigned shift)
{
    uint64_t value = 0, scale = 1, unit = 1ull << shift;
    for (size_t i = 0; i < digits.len && scale < FRACTION_SCALE_MAX; i++) {
        value = value * 10 + (digits.data[i] - '0');
        scale *= 10;
    }
    return unit / scale * value + unit % scale * value / scale;
}

enum rgkv_err size_parse(struct bytes text, uint64_t *ret_bytes)
{
    struct bytes whole = take_digits(&text);
    bool point = take_char(&text, '.');
    struct bytes fraction = take_digits(&text);
    unsigned shift = take_unit(&text);
    if (!whole.len || text.len || (point && (!fraction.len || !shift)))
        return RGKV_INVALID;
    uint64_t value = 0;
    for (size_t i = 0; i < whole.len; i++)
        if (ckd_mul(&value, value, 10u) || ckd_add(&value, value, whole.data[i] - '0'))
            return RGKV_RANGE;
    if (value > (uint64_t)INT64_MAX >> shift)
        return RGKV_RANGE;
    *ret_bytes = (value << shift) + fraction_bytes(fraction, shift);
    return RGKV_OK;
}

/* A comma is not accepted, because 1,024M is 1 GiB in some countries and about 1 MiB in others. */
const char *size_hint(struct bytes text)
{
    bool has_comma = take_digits(&text).len && take_char(&text, ',') && take_digits(&text).len;
    return has_comma ? "; a size has no comma, so write 1.5G or 1500M" : "";
}

void size_print(struct buf *out, uint64_t bytes)
{
    if (bytes < 1024) {
        buf_printf(out, "%u B", (unsigned)bytes);
        return;
    }
    unsigned unit = 0;
    double value = (double)bytes / 1024;
    for (; value >= 1023.95; unit++)
        value /= 1024;
    unsigned tenths = (unsigned)(value * 10 + 0.5);
    buf_printf(out, "%u", tenths / 10);
    if (tenths % 10)
        buf_printf(out, ".%u", tenths % 10);
    buf_printf(out, " %ciB", units[unit]);
}

bool size_warn(struct buf *out, const char *option, uint64_t bytes)
{
    unsigned n = (unsigned)bytes;
    if (!bytes || bytes > DOUBTFUL_BYTES_MAX)
        return false;
    buf_printf(out, "%s=%u means %u bytes; did you mean %uM or %uG?", option, n, n, n, n);
    return true;
}
