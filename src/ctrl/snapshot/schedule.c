#include "ctrl/snapshot/schedule.h"

#include <ctype.h>
#include <time.h>

#include "base/duration.h"
#include "base/format.h"

#define EXAMPLE "write a line such as \"every 1h keep 24, every 1d keep 30\", or \"off\""
#define BLANKS " \t\r"
#define PERIOD_S_MAX (366u * 86400)
#define QUOTED_BYTES_MAX 24
/* A clock that is so far behind the last snapshot was set back. Less is taken for the skew between two leaders. */
#define CLOCK_SET_BACK_S 3600u
#define TIME_S_MAX 253402300799u /* The end of the year 9999. */

static const struct {
    uint8_t letter;
    uint32_t seconds;
} units[] = {{'w', 7 * 86400}, {'d', 86400}, {'h', 3600}, {'m', 60}, {'s', 1}};

/* ---- text ---- */

static enum rgkv_err unexpected(struct bytes word, const char *expected, struct buf *why)
{
    if (!word.len)
        return FAILURE(why, RGKV_INVALID, "%s is missing: " EXAMPLE, expected);
    buf_printf(why, "expected %s, not \"", expected);
    for (size_t i = 0; i < MIN(word.len, QUOTED_BYTES_MAX); i++)
        buf_put_u8(why, isprint(word.data[i]) ? word.data[i] : '?');
    return FAILURE(why, RGKV_INVALID, "\": " EXAMPLE);
}

/* Takes the digits from the front of `word`. A number that is too large becomes UINT32_MAX. */
static bool take_digits(struct bytes *word, uint32_t *ret_n)
{
    uint64_t n = 0;
    size_t len = 0;
    for (; len < word->len && isdigit(word->data[len]); len++)
        n = MIN(n * 10 + (uint64_t)(word->data[len] - '0'), UINT32_MAX);
    *word = bytes_from(*word, len);
    *ret_n = (uint32_t)n;
    return len > 0;
}

static bool parse_count(struct bytes word, uint32_t *ret_n) { return take_digits(&word, ret_n) && !word.len; }

/* A period may have several words. It ends before "keep". */
static enum rgkv_err take_period(struct bytes *text, uint32_t *ret_s, struct buf *why)
{
    struct bytes period = *text, rest = *text;
    for (struct bytes word; (word = bytes_take_word(&rest, BLANKS)).len && !bytes_eq(word, bytes_str("keep"));)
        *text = rest;
    period.len -= text->len;
    if (!period.len)
        return unexpected(period, "a period", why);
    if (!duration_parse_s(period, BARE_REFUSED, ret_s, NULL))
        return RGKV_OK;
    buf_printf(why, "expected a period and \"keep\", but ");
    return duration_parse_s(period, BARE_REFUSED, ret_s, why);
}

static enum rgkv_err parse_rule(struct bytes text, struct fs_schedule_rule *rule, struct buf *why)
{
    struct bytes word = bytes_take_word(&text, BLANKS);
    if (!bytes_eq(word, bytes_str("every")))
        return unexpected(word, "\"every\"", why);
    enum rgkv_err err = take_period(&text, &rule->period_s, why);
    if (err)
        return err;
    word = bytes_take_word(&text, BLANKS);
    if (!bytes_eq(word, bytes_str("keep")))
        return unexpected(word, "\"keep\"", why);
    word = bytes_take_word(&text, BLANKS);
    if (!parse_count(word, &rule->keep))
        return unexpected(word, "the number of snapshots to keep", why);
    word = bytes_take_word(&text, BLANKS);
    return word.len ? unexpected(word, "a comma", why) : RGKV_OK;
}

static bool is_blank(struct bytes text) { return !bytes_take_word(&text, BLANKS).len; }

static bool is_off(struct bytes text)
{
    return bytes_eq(bytes_take_word(&text, BLANKS "\n"), bytes_str("off")) && !bytes_take_word(&text, BLANKS "\n").len;
}

static enum rgkv_err parse_rules(struct bytes text, struct fs_schedule *s, struct buf *why)
{
    for (struct bytes rule; (rule = bytes_take_word(&text, ",\n")).len;) {
        if (is_blank(rule))
            continue;
        if (s->n == FS_SCHEDULE_RULES_MAX)
            return FAILURE(why, RGKV_RANGE, "a schedule has at most %u rules", FS_SCHEDULE_RULES_MAX);
        enum rgkv_err err = parse_rule(rule, &s->rules[s->n++], why);
        if (err)
            return err;
    }
    return s->n ? fs_schedule_check(s, why) : unexpected(BYTES_EMPTY, "the schedule", why);
}

enum rgkv_err fs_schedule_parse(struct bytes text, struct fs_schedule *ret_s, struct buf *why)
{
    struct fs_schedule s = {0};
    enum rgkv_err err = is_off(text) ? RGKV_OK : parse_rules(text, &s, why);
    if (!err)
        *ret_s = s;
    return err;
}

void fs_period_print(uint32_t period_s, struct buf *out)
{
    unsigned i = 0;
    while (period_s % units[i].seconds)
        i++;
    buf_printf(out, "%u%c", period_s / units[i].seconds, units[i].letter);
}

void fs_schedule_print(const struct fs_schedule *s, struct buf *out)
{
    for (unsigned i = 0; i < s->n; i++) {
        buf_printf(out, "%severy ", i ? ", " : "");
        fs_period_print(s->rules[i].period_s, out);
        buf_printf(out, " keep %u", s->rules[i].keep);
    }
    buf_printf(out, "%s\n", s->n ? "" : "off");
}

static enum rgkv_err check_rule(const struct fs_schedule *s, unsigned at, struct buf *why)
{
    const struct fs_schedule_rule *rule = &s->rules[at];
    if (rule->period_s == 0 || rule->period_s > PERIOD_S_MAX)
        return FAILURE(why, RGKV_RANGE, "a period is between 1s and 366d");
    if (rule->keep == 0)
        return FAILURE(why, RGKV_RANGE, "a rule keeps at least 1 snapshot; \"off\" ends the schedule");
    for (unsigned i = 0; i < at; i++)
        if (s->rules[i].period_s == rule->period_s) {
            buf_printf(why, "two rules have the period ");
            fs_period_print(rule->period_s, why);
            return RGKV_INVALID;
        }
    return RGKV_OK;
}

enum rgkv_err fs_schedule_check(const struct fs_schedule *s, struct buf *why)
{
    uint64_t kept = 0;
    ASSERT(s->n <= FS_SCHEDULE_RULES_MAX);
    for (unsigned i = 0; i < s->n; i++) {
        enum rgkv_err err = check_rule(s, i, why);
        if (err)
            return err;
        kept += s->rules[i].keep;
    }
    if (kept < FS_SNAPSHOT_COUNT_MAX) /* A new snapshot is taken before the oldest one is dropped. */
        return RGKV_OK;
    return FAILURE(why, RGKV_RANGE, "a schedule keeps at most %u snapshots in all", FS_SNAPSHOT_COUNT_MAX - 1);
}

/* ---- decisions ---- */

uint64_t fs_schedule_due_s(const struct fs_snapshots *all, uint64_t now_s)
{
    uint64_t last_s = now_s + CLOCK_SET_BACK_S < all->scheduled_s ? 0 : all->scheduled_s, due_s = UINT64_MAX;
    for (unsigned i = 0; i < all->schedule.n; i++) {
        uint32_t period_s = all->schedule.rules[i].period_s;
        due_s = MIN(due_s, (last_s / period_s + 1) * period_s);
    }
    return due_s;
}

/* Returns how many extra periods to keep for the step between two consecutive snapshots. A wrong clock adds two
 * snapshots without any time passing: one when it goes wrong, and one when it is corrected. One of the two jumps goes
 * backwards, and counts for both. A long step forwards to the newest snapshot counts as one, because the jump back may
 * still come. */
static unsigned periods_added_by_jump(uint64_t older_s, uint64_t newer_s, uint32_t period_s, bool is_newest)
{
    if (newer_s < older_s)
        return 2;
    return is_newest && newer_s / period_s > older_s / period_s + 1 && newer_s - older_s > CLOCK_SET_BACK_S;
}

/* Walks from the newest snapshot to the oldest. The last one that it meets in a period is that period's first. */
static void retain_by_rule(const struct fs_snapshots *all, const struct fs_schedule_rule *rule, bool spares_jumps,
                           bool *kept)
{
    unsigned periods = 0, keep = rule->keep, first = all->n;
    for (unsigned i = all->n; i-- > 0 && periods < keep;) {
        const struct fs_snapshot *s = &all->complete[i];
        if (!s->scheduled)
            continue;
        if (first < all->n && all->complete[first].time_s / rule->period_s != s->time_s / rule->period_s) {
            kept[first] = true;
            if (spares_jumps)
                keep += periods_added_by_jump(s->time_s, all->complete[first].time_s, rule->period_s, periods == 0);
            periods++;
        }
        first = i;
    }
    if (first < all->n && periods < keep)
        kept[first] = true;
}

void fs_schedule_retain(const struct fs_snapshots *all, uint32_t format, bool ret_kept[static FS_SNAPSHOT_COUNT_MAX])
{
    /* A full list keeps no extra snapshots, because the next snapshot needs room. */
    const bool spares_jumps = format >= FORMAT_RESTORES && all->n < FS_SNAPSHOT_COUNT_MAX;
    for (unsigned i = 0; i < all->n; i++)
        ret_kept[i] = !all->complete[i].scheduled || all->schedule.n == 0;
    for (unsigned i = 0; i < all->schedule.n; i++)
        retain_by_rule(all, &all->schedule.rules[i], spares_jumps, ret_kept);
}

void fs_schedule_name(uint64_t time_s, char ret_name[static FS_SNAPSHOT_NAME_BYTES_MAX + 1])
{
    time_t seconds = (time_t)MIN(time_s, TIME_S_MAX);
    struct tm utc;
    gmtime_r(&seconds, &utc);
    strftime(ret_name, FS_SNAPSHOT_NAME_BYTES_MAX + 1, "@GMT-%Y.%m.%d-%H.%M.%S", &utc);
}
