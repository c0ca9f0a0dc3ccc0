#include "base/duration.h"

#include <ctype.h>
#include <strings.h>

#include "base/quote.h"

#define SECOND_US UINT64_C(1000000)
#define DAY_US (86400 * SECOND_US)
#define YEAR_US (DAY_US * 1461 / 4)    /* 365.25 days, as in systemd. */
#define FRACTION_SCALE_MAX 1000000000u /* Further digits of a fraction are ignored. */
#define CITED_BYTES_MAX 24u
#define AMBIGUOUS "is ambiguous: write min or months for M"
#define HAS_COMMA "has a comma: write a fraction with a point, as in 1.5h"

static const struct unit {
    uint64_t us;
    const char *names; /* The unit's names after a number. */
    const char *alone; /* Words that mean 1 of this unit without a number. */
} units[] = {
    {1, "us usec µs μs microsecond microseconds", ""},
    {1000, "ms msec millisecond milliseconds", ""},
    {SECOND_US, "s sec secs second seconds", "second"},
    {60 * SECOND_US, "m min mins minute minutes", "minute minutely"},
    {3600 * SECOND_US, "h hr hrs hour hours", "hour hourly"},
    {DAY_US, "d day days", "day daily"},
    {7 * DAY_US, "w week weeks", "week weekly"},
    {YEAR_US / 12, "month months", "month monthly"},
    {YEAR_US / 4, "", "quarterly"},
    {YEAR_US / 2, "", "semiannually"},
    {YEAR_US, "y year years", "year yearly annually"},
    {UINT64_MAX, "", "infinity"},
};

/* Returns 0 for an unknown word. */
static uint64_t unit_us(struct bytes word, bool alone)
{
    ARRAY_FOR_EACH(const struct unit, u, units, ARRAY_LEN(units))
        for (struct bytes list = bytes_str(alone ? u->alone : u->names), n; (n = bytes_take_word(&list, " ")).len;)
            if (n.len == word.len && !strncasecmp((const char *)n.data, (const char *)word.data, n.len))
                return u->us;
    return 0;
}

static int is_letter(int c) { return isalpha(c) || c > 127; }
static int is_point(int c) { return c == '.'; }

static struct bytes take_all(struct bytes *text, int (*belongs)(int))
{
    size_t n = 0;
    while (n < text->len && belongs(text->data[n]))
        n++;
    struct bytes taken = bytes_first(*text, n);
    *text = bytes_from(*text, n);
    return taken;
}

static uint64_t sum(uint64_t a, uint64_t b) { return a > UINT64_MAX - b ? UINT64_MAX : a + b; }
static uint64_t product(uint64_t a, uint64_t b) { return a > UINT64_MAX / b ? UINT64_MAX : a * b; }

/* Returns WHOLE.FRACTION units, rounded down. The division comes first, so that the fraction cannot overflow. */
static uint64_t amount_us(struct bytes whole, struct bytes fraction, uint64_t unit)
{
    uint64_t count = 0, part = 0, scale = 1;
    for (size_t i = 0; i < whole.len; i++)
        count = sum(product(count, 10), whole.data[i] - '0');
    for (size_t i = 0; i < fraction.len && scale < FRACTION_SCALE_MAX; i++) {
        part = part * 10 + (fraction.data[i] - '0');
        scale *= 10;
    }
    return sum(product(count, unit), unit / scale * part + unit % scale * part / scale);
}

static struct bytes trimmed(struct bytes text)
{
    take_all(&text, isspace);
    while (text.len && isspace(text.data[text.len - 1]))
        text.len--;
    return text;
}

static enum rgkv_err refuse(struct bytes text, const char *cause, struct buf *why)
{
    if (!why)
        return RGKV_INVALID;
    quote_name(why, bytes_first(text, MIN(text.len, CITED_BYTES_MAX)));
    return FAILURE(why, RGKV_INVALID, " %s", cause);
}

/* Takes one number with its unit, and adds it to `us`. Returns NULL, or the cause of a refusal. */
static const char *take_term(struct bytes *rest, uint64_t bare_us, uint64_t *us)
{
    struct bytes whole = take_all(rest, isdigit), points = take_all(rest, is_point), fraction = take_all(rest, isdigit);
    take_all(rest, isspace);
    struct bytes word = take_all(rest, is_letter);
    take_all(rest, isspace);
    if (points.len ? points.len > 1 || !fraction.len : !whole.len)
        return "is not a time such as 90s, 30min, 1h 30min or daily";
    if (!word.len && bytes_starts(*rest, bytes_str(",")))
        return HAS_COMMA;
    if (bytes_eq(word, bytes_str("M"))) /* systemd means months, and most people mean minutes. */
        return AMBIGUOUS;
    uint64_t unit = word.len ? unit_us(word, false) : rest->len ? 0 : bare_us;
    if (!unit)
        return word.len ? "has an unknown unit: the units are ms, s, min, h, d, w, months and y"
                        : "needs a unit after each number, such as s, min, h or d";
    *us = sum(*us, amount_us(whole, fraction, unit));
    return NULL;
}

enum rgkv_err duration_parse(struct bytes text, enum bare_number bare, uint64_t *ret_us, struct buf *why)
{
    text = trimmed(text);
    uint64_t us = unit_us(text, true);
    struct bytes rest = text;
    const char *cause = NULL;
    if (us)
        rest = BYTES_EMPTY;
    else
        cause = take_term(&rest, bare, &us);
    while (!cause && rest.len)
        cause = take_term(&rest, BARE_REFUSED, &us); /* The 30 of "1h 30" could be minutes or seconds. */
    if (cause)
        return refuse(text, cause, why);
    *ret_us = us;
    return RGKV_OK;
}

enum rgkv_err duration_parse_s(struct bytes text, enum bare_number bare, uint32_t *ret_s, struct buf *why)
{
    uint64_t us;
    if (duration_parse(text, bare, &us, why))
        return RGKV_INVALID;
    if (us % SECOND_US && us != UINT64_MAX)
        return refuse(trimmed(text), "is not a whole number of seconds", why);
    *ret_s = (uint32_t)MIN(us / SECOND_US, UINT32_MAX);
    return RGKV_OK;
}

const char *duration_hint(const char *text)
{
    struct bytes rest = trimmed(bytes_str(text));
    const char *cause = NULL;
    for (uint64_t us = 0; !cause && rest.len;)
        cause = take_term(&rest, BARE_REFUSED, &us);
    if (cause && !strcmp(cause, HAS_COMMA))
        return "; the value " HAS_COMMA;
    return cause && !strcmp(cause, AMBIGUOUS) ? "; the unit " AMBIGUOUS : "";
}
