#include "ctrl/verify/verify_text.h"

#include <inttypes.h>
#include <time.h>

#include "base/size.h"

#define BLANKS " \t\r\n"
#define RATE_MIN (UINT64_C(64) << 10) /* A slower member would seem to have stalled. */

/* ---- what people write ---- */

static enum rgkv_err parse_rate(struct bytes word, uint64_t *ret_rate, struct buf *why)
{
    if (word.len > 2 && bytes_eq(bytes_from(word, word.len - 2), bytes_str("/s")))
        word.len -= 2;
    if (size_parse(word, ret_rate) || *ret_rate < RATE_MIN)
        return FAILURE(why, RGKV_INVALID, "the rate is in bytes per second, and at least 64K: write it like 20M%s",
                       size_hint(word));
    return RGKV_OK;
}

enum rgkv_err verify_parse(struct bytes text, struct verify_command *ret_c, struct buf *why)
{
    static const char *const words[] = {[VERIFY_START] = "start", [VERIFY_STOP] = "stop", [VERIFY_REPAIR] = "repair"};
    struct verify_command c = {0};
    struct bytes action = bytes_take_word(&text, BLANKS), rate = bytes_take_word(&text, BLANKS);
    struct bytes unit = bytes_take_word(&text, BLANKS);
    if (unit.len)
        rate.len = (size_t)(unit.data + unit.len - rate.data);
    for (enum verify_action a = VERIFY_START; a <= VERIFY_REPAIR; a++)
        if (bytes_eq(action, bytes_str(words[a])))
            c.action = a;
    if (c.action == VERIFY_REPAIR && bytes_eq(rate, bytes_str("force"))) {
        c.action = VERIFY_FORCE_REPAIR;
        rate.len = 0;
    }
    if (!c.action || (rate.len && c.action != VERIFY_START) || bytes_take_word(&text, BLANKS).len)
        return FAILURE(why, RGKV_INVALID, "write start, start RATE (such as 20M), stop or repair");
    enum rgkv_err err = rate.len ? parse_rate(rate, &c.rate, why) : RGKV_OK;
    if (!err)
        *ret_c = c;
    return err;
}

/* ---- what they read ---- */

const char *verify_result_word(enum verify_result result)
{
    static const char *const words[RESULT_COUNT] = {"none", "agree", "differ", "incomplete", "stopped"};
    return words[result];
}

const char *verify_fault_word(enum verify_fault fault)
{
    static const char *const words[FAULT_COUNT] = {"differs",   "damaged",    "disputed",
                                                   "unchecked", "miscounted", "bad_rows"};
    return words[fault];
}

void verify_print_time(uint64_t wall_s, struct buf *out)
{
    char text[32];
    struct tm utc;
    time_t seconds = (time_t)wall_s;
    if (gmtime_r(&seconds, &utc) && strftime(text, sizeof(text), "%Y-%m-%dT%H:%M:%SZ", &utc))
        buf_printf(out, "%s", text);
    else
        buf_printf(out, "unknown");
}

static void print_shard_numbers(const struct verify_finding *f, const char *separator, struct buf *out)
{
    for (unsigned i = 0; i < MIN(f->n_shards, FINDING_SHARDS_MAX); i++)
        buf_printf(out, "%s%" PRIu32, i ? separator : "", f->shards[i]);
}

static void print_shards(const struct verify_finding *f, struct buf *out)
{
    buf_printf(out, " in shard%s ", f->n_shards == 1 ? "" : "s");
    print_shard_numbers(f, ", ", out);
    if (f->n_shards > FINDING_SHARDS_MAX)
        buf_printf(out, " and %" PRIu32 " more", f->n_shards - FINDING_SHARDS_MAX);
}

void verify_print_finding(const struct verify_finding *f, const struct ctrl_view *v, struct buf *out)
{
    static const char *const says[FAULT_COUNT] = {
        [FAULT_DIFFERS] = "differs from the majority",
        [FAULT_DAMAGED] = "has damaged files on its disk",
        [FAULT_DISPUTED] = "differs from other members, and no majority agrees,",
        [FAULT_UNCHECKED] = "could not be checked: it did not answer, lags or has a full disk",
        [FAULT_MISCOUNTED] = "has usage counters that do not match the files",
        [FAULT_BAD_ROWS] = "had",
    };
    buf_printf(out, "member %" PRIu64 " of group %" PRIu64 " on %s %s", f->member, f->gid,
               verify_finding_member(v, f)->addr, says[f->fault]);
    if (f->fault == FAULT_BAD_ROWS)
        buf_printf(out, " %" PRIu64 " bad block%s on its disk; rgkvfs status names any that could not be mended",
                   f->bad_rows, f->bad_rows == 1 ? "" : "s");
    if (f->n_shards)
        print_shards(f, out);
    const struct ctrl_group *g = ctrl_view_group(v, f->gid);
    if (f->repair && ctrl_member_successor(g->members, g->n, f->member))
        buf_printf(out, "; it is being replaced");
    else if (f->repair)
        buf_printf(out, "; " VERIFY_REPAIR_WAITS);
}

static void print_finding_line(const struct verify_record *r, const struct ctrl_view *v, const struct verify_finding *f,
                               struct buf *out)
{
    bool possible = verify_is_faulty(r, f->member) && verify_can_repair(r, ctrl_view_group(v, f->gid));
    buf_printf(out, "%s group=%" PRIu64 " member=%" PRIu64 " addr=%s", verify_fault_word(f->fault), f->gid, f->member,
               verify_finding_member(v, f)->addr);
    if (f->n_shards) {
        buf_printf(out, " count=%" PRIu32 " shards=", f->n_shards);
        print_shard_numbers(f, ",", out);
    }
    if (f->fault == FAULT_MISCOUNTED)
        buf_printf(out, " repair=recount");
    else if (f->fault == FAULT_BAD_ROWS)
        buf_printf(out, " rows=%" PRIu64, f->bad_rows);
    else if (f->fault != FAULT_UNCHECKED)
        buf_printf(out, " repair=%s", f->repair ? "running" : possible ? "possible" : "impossible");
    buf_printf(out, " why=\"");
    verify_print_finding(f, v, out);
    buf_printf(out, "\"\n");
}

static void print_time_field(const char *name, uint64_t wall_s, struct buf *out)
{
    if (!wall_s)
        return;
    buf_printf(out, " %s=", name);
    verify_print_time(wall_s, out);
}

void verify_print(const struct verify_record *r, const struct ctrl_view *v, const struct progress *progress,
                  struct buf *out)
{
    buf_printf(out, "%s run=%" PRIu64 " result=%s", r->running ? "running" : "idle", r->run,
               verify_result_word(r->result));
    print_time_field("ended", r->ended_s, out);
    print_time_field(r->running ? "started" : "next", r->running ? r->started_s : r->due_s, out);
    buf_printf(out, " total_shards=%" PRIu32, v->nshards);
    if (r->running) {
        buf_printf(out, " done_shards=%" PRIu32, r->next_shard);
        progress_print_fields(progress, out);
    }
    buf_printf(out, "\n");
    for (unsigned i = 0; i < r->n_findings; i++)
        if (verify_finding_is_shown(v, &r->findings[i]))
            print_finding_line(r, v, &r->findings[i], out);
}
