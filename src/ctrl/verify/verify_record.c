/* The record's row, in little-endian:
 *
 *     le64 run, rate, started, ended, due; le32 next shard; u8 running, result
 *     for each finding: le64 gid, member, run; u8 fault, repair; le32 number of shards; le32 each of the first 8
 *
 * Since FORMAT_MENDING: if `running` is RUNS_WITHIN_SHARD, the cursor follows the result. `repair` may have the flag
 * HAS_OPEN_SHARD. A finding of FAULT_BAD_ROWS ends with le64 their number. */
#include "base/array.h"
#include "ctrl/verify/record.h"

#include <inttypes.h>

#define RUNS_WITHIN_SHARD 2u
#define HAS_OPEN_SHARD 2u

void verify_record_release(struct verify_record *r) { mem_free(r->findings); }

static struct verify_finding *append_finding(struct verify_record *r)
{
    r->findings = array_insert(r->findings, &r->n_findings, sizeof(*r->findings), r->n_findings);
    return &r->findings[r->n_findings - 1];
}

/* ---- the row ---- */

static void encode_finding(const struct verify_finding *f, struct buf *out)
{
    buf_put_le64(out, f->gid);
    buf_put_le64(out, f->member);
    buf_put_le64(out, f->run);
    buf_put_u8(out, (uint8_t)f->fault);
    buf_put_u8(out, f->repair | (f->has_open_shard ? HAS_OPEN_SHARD : 0));
    buf_put_le32(out, f->n_shards);
    for (unsigned i = 0; i < MIN(f->n_shards, FINDING_SHARDS_MAX); i++)
        buf_put_le32(out, f->shards[i]);
    if (f->fault == FAULT_BAD_ROWS)
        buf_put_le64(out, f->bad_rows);
}

void verify_record_encode(const struct verify_record *r, struct buf *out)
{
    const uint64_t numbers[] = {r->run, r->rate, r->started_s, r->ended_s, r->due_s};
    for (size_t i = 0; i < ARRAY_LEN(numbers); i++)
        buf_put_le64(out, numbers[i]);
    buf_put_le32(out, r->next_shard);
    buf_put_u8(out, r->cursor.len ? RUNS_WITHIN_SHARD : r->running);
    buf_put_u8(out, (uint8_t)r->result);
    if (r->cursor.len)
        verify_cursor_encode(&r->cursor, out);
    for (unsigned i = 0; i < r->n_findings; i++)
        encode_finding(&r->findings[i], out);
}

static void decode_finding(struct reader *in, struct verify_finding *f)
{
    f->gid = read_le64(in);
    f->member = read_le64(in);
    f->run = read_le64(in);
    f->fault = read_at_most(in, 1, FAULT_COUNT - 1);
    unsigned flags = read_at_most(in, 1, HAS_OPEN_SHARD | 1);
    f->repair = flags & 1;
    f->has_open_shard = flags & HAS_OPEN_SHARD;
    f->n_shards = read_le32(in);
    for (unsigned i = 0; i < MIN(f->n_shards, FINDING_SHARDS_MAX); i++)
        f->shards[i] = read_le32(in);
    f->bad_rows = f->fault == FAULT_BAD_ROWS ? read_le64(in) : 0;
}

void verify_record_decode(struct reader *in, struct verify_record *r)
{
    uint64_t *numbers[] = {&r->run, &r->rate, &r->started_s, &r->ended_s, &r->due_s};
    for (size_t i = 0; i < ARRAY_LEN(numbers); i++)
        *numbers[i] = read_le64(in);
    r->next_shard = read_le32(in);
    unsigned running = read_at_most(in, 1, RUNS_WITHIN_SHARD);
    r->running = running;
    r->result = read_at_most(in, 1, RESULT_COUNT - 1);
    if (running == RUNS_WITHIN_SHARD)
        verify_cursor_decode(in, &r->cursor);
    while (in->ok && in->rest.len)
        decode_finding(in, append_finding(r));
}

/* ---- findings ---- */

const struct ctrl_member *verify_finding_member(const struct ctrl_view *v, const struct verify_finding *f)
{
    const struct ctrl_group *g = ctrl_view_group(v, f->gid);
    return g ? ctrl_member_find(g->members, g->n, f->member) : NULL;
}

bool verify_finding_is_shown(const struct ctrl_view *v, const struct verify_finding *f)
{
    return verify_finding_member(v, f) && f->fault != FAULT_DAMAGED;
}

static unsigned finding_index(const struct verify_record *r, uint64_t member, enum verify_fault fault)
{
    unsigned i = 0;
    while (i < r->n_findings && (r->findings[i].member != member || r->findings[i].fault != fault))
        i++;
    return i;
}

const struct verify_finding *verify_find(const struct verify_record *r, uint64_t member, enum verify_fault fault)
{
    unsigned i = finding_index(r, member, fault);
    return i < r->n_findings ? &r->findings[i] : NULL;
}

bool verify_is_faulty(const struct verify_record *r, uint64_t member)
{
    return verify_find(r, member, FAULT_DIFFERS) || verify_find(r, member, FAULT_DAMAGED);
}

bool verify_is_sound(const struct verify_record *r, uint64_t member)
{
    return !verify_is_faulty(r, member) && !verify_find(r, member, FAULT_DISPUTED) &&
           !verify_find(r, member, FAULT_UNCHECKED);
}

bool verify_can_repair(const struct verify_record *r, const struct ctrl_group *g)
{
    unsigned voters = 0, sound = 0;
    for (unsigned i = 0; i < g->n; i++) {
        voters += g->members[i].state != CTRL_MEMBER_JOINING;
        sound +=
            g->members[i].state == CTRL_MEMBER_IN && !g->members[i].unsound && verify_is_sound(r, g->members[i].id);
    }
    return 2 * sound > voters;
}

static void add_verdict(struct verify_record *r, const struct verify_command *c, const struct verify_verdict *verdict)
{
    unsigned at = finding_index(r, verdict->member, verdict->fault);
    struct verify_finding *f = at < r->n_findings ? &r->findings[at] : append_finding(r);
    if (f->run != r->run)
        *f = (struct verify_finding){c->gid, verdict->member, r->run, verdict->fault, .repair = f->repair};
    if (f->fault == FAULT_BAD_ROWS) {
        f->bad_rows += verdict->bad_rows;
        return;
    }
    for (uint32_t i = f->has_open_shard; i < c->count + (c->cursor != NULL); i++) {
        if (!(verdict->shards >> i & 1))
            continue;
        if (f->n_shards < FINDING_SHARDS_MAX)
            f->shards[f->n_shards] = c->first + i;
        f->n_shards++;
    }
}

/* Several checks may find the same fault in one shard, which counts once. */
static bool has_open_shard(const struct verify_finding *f, const struct verify_command *c)
{
    if (!c->cursor || f->fault == FAULT_BAD_ROWS)
        return false;
    ARRAY_FOR_EACH(const struct verify_verdict, verdict, c->verdicts, c->n_verdicts)
        if (verdict->member == f->member && verdict->fault == f->fault && verdict->shards >> c->count & 1)
            return true;
    return f->has_open_shard && !c->count;
}

/* A whole run disproves older findings, but only about the members that it has checked. A repair is never called off,
 * because its member may have retired already. */
static bool is_obsolete(const struct verify_record *r, const struct ctrl_view *v, const struct verify_finding *f)
{
    const struct verify_finding *unchecked = verify_find(r, f->member, FAULT_UNCHECKED);
    bool rechecked = !unchecked || unchecked->run != r->run;
    return !verify_finding_member(v, f) || (f->run != r->run && rechecked && !f->repair);
}

/* ---- runs ---- */

static void start(struct verify_record *r, uint64_t wall_s, uint64_t rate)
{
    r->run++;
    r->rate = rate;
    r->running = true;
    r->next_shard = 0;
    r->cursor = (struct verify_cursor){0};
    r->started_s = wall_s;
}

static void end(struct verify_record *r, uint64_t wall_s, enum verify_result result)
{
    r->running = false;
    r->cursor = (struct verify_cursor){0};
    r->result = result;
    r->ended_s = wall_s;
    r->due_s = wall_s + (result == RESULT_INCOMPLETE || result == RESULT_STOPPED ? VERIFY_RETRY_S : VERIFY_PERIOD_S);
}

static void finish(struct verify_record *r, const struct ctrl_view *v, uint64_t wall_s)
{
    enum verify_result result = RESULT_AGREE;
    for (unsigned i = r->n_findings; i-- > 0;) {
        const struct verify_finding *f = &r->findings[i];
        if (f->run == r->run && result != RESULT_DIFFER)
            result = f->fault == FAULT_UNCHECKED ? RESULT_INCOMPLETE : RESULT_DIFFER;
        if (is_obsolete(r, v, f))
            array_remove(r->findings, &r->n_findings, sizeof(*f), i);
    }
    end(r, wall_s, result);
}

static bool cursor_fits(const struct verify_record *r, const struct ctrl_view *v, const struct verify_command *c)
{
    return v->format >= FORMAT_MENDING && c->count < VERIFY_SHARDS_MAX && c->cursor->len &&
           (c->count || verify_cursor_cmp(c->cursor, &r->cursor) > 0);
}

static enum rgkv_err checked(struct verify_record *r, const struct ctrl_view *v, const struct verify_command *c)
{
    if (!r->running || c->run != r->run || c->first != r->next_shard || c->count > VERIFY_SHARDS_MAX ||
        (c->cursor && !cursor_fits(r, v, c)))
        return RGKV_STALE;
    for (unsigned i = 0; i < c->n_verdicts; i++)
        add_verdict(r, c, &c->verdicts[i]);
    for (unsigned i = 0; i < r->n_findings; i++)
        r->findings[i].has_open_shard = has_open_shard(&r->findings[i], c);
    r->next_shard += c->count;
    r->cursor = c->cursor ? *c->cursor : (struct verify_cursor){0};
    if (r->next_shard >= v->nshards)
        finish(r, v, c->wall_s);
    return RGKV_OK;
}

/* A time that is further away than one period comes from a clock that was wrong. */
bool verify_is_due(const struct verify_record *r, uint64_t wall_s)
{
    return !r->running && r->due_s && (wall_s >= r->due_s || r->due_s - wall_s > 2 * VERIFY_PERIOD_S);
}

/* ---- repair ---- */

static bool is_repairable(const struct verify_record *r, const struct ctrl_view *v, const struct verify_finding *f)
{
    bool faulty = f->fault == FAULT_DIFFERS || f->fault == FAULT_DAMAGED;
    return faulty && verify_finding_member(v, f) && verify_can_repair(r, ctrl_view_group(v, f->gid));
}

/* Groups that cannot be repaired do not hold up the others. */
static enum rgkv_err repair(struct verify_record *r, const struct ctrl_view *v, struct buf *why)
{
    uint64_t hopeless = 0;
    bool ordered = false;
    if (r->running)
        return FAILURE(why, RGKV_BUSY, "verification is running: wait until it has checked all members");
    if (r->result == RESULT_STOPPED)
        return FAILURE(why, RGKV_BUSY, "the last verification was stopped: run it again, to check all members");
    for (unsigned i = 0; i < r->n_findings; i++) {
        struct verify_finding *f = &r->findings[i];
        if (is_repairable(r, v, f))
            f->repair = ordered = true;
        else if (f->fault != FAULT_UNCHECKED && f->fault != FAULT_MISCOUNTED && f->fault != FAULT_BAD_ROWS &&
                 verify_finding_member(v, f))
            hopeless = f->gid;
    }
    if (ordered)
        return RGKV_OK;
    if (hopeless)
        return FAILURE(why, RGKV_CONFLICT, "group %" PRIu64 " has no quorum of healthy members to repair from",
                       hopeless);
    return FAILURE(why, RGKV_NOT_FOUND, "no member needs a repair");
}

enum rgkv_err verify_record_apply(struct verify_record *r, const struct ctrl_view *v, const struct verify_command *c,
                                  struct buf *why)
{
    switch (c->action) {
    case VERIFY_START:
        start(r, c->wall_s, c->rate);
        return RGKV_OK;
    case VERIFY_STOP:
        if (r->running)
            end(r, c->wall_s, RESULT_STOPPED);
        return RGKV_OK;
    case VERIFY_REPAIR:
    case VERIFY_FORCE_REPAIR:
        return repair(r, v, why);
    case VERIFY_SCHEDULE:
        if (!r->due_s)
            r->due_s = c->wall_s + VERIFY_PERIOD_S;
        return RGKV_OK;
    case VERIFY_DUE:
        if (verify_is_due(r, c->wall_s))
            start(r, c->wall_s, VERIFY_AUTOMATIC_RATE);
        return RGKV_OK;
    case VERIFY_CHECKED:
        return checked(r, v, c);
    }
    return RGKV_INVALID;
}
