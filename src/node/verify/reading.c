#include <inttypes.h>

#include "base/mutant.h"
#include "node/internal.h"

#define UNASKED_US 10000000u /* A snapshot keeps deleted rows on disk, so it ends soon after its controller. */
#define STEPS_PER_SECOND 4u
#define SHORT_COUNTERS_US 10000000u /* On a short disk, the audit of the usage counters may take so long. */
#define SLOW_STEP_BYTES (UINT64_C(1) << 20)
#define STEP_BYTES_MAX (UINT64_C(8) << 20)

static bool is_short(const struct node *n, const struct replica *r) { return trim_pressure(n, r) != TABLE_HAS_ROOM; }

static void reply(struct node *n, const struct replica *r)
{
    const struct reading *g = &r->reading;
    struct msg m = {.kind = MSG_VERIFY_REPLY, .verify_reply = {.id = g->request.id, .member = r->desc.member}};
    if (g->id == g->request.id)
        m.verify_reply.reading = g->result;
    m.verify_reply.reading.range.is_set = true;
    m.verify_reply.reading.range.is_short = is_short(n, r);
    if (g->conn)
        node_reply(n, g->conn, 0, &m);
}

static void free_snapshot(struct reading *g)
{
    if (g->digest != g->stepping)
        digest_free(g->digest);
    g->digest = NULL;
}

static void end(struct reading *g, enum reading_state state)
{
    free_snapshot(g);
    g->phase = PHASE_IDLE;
    g->result.state = g->found_damage ? READING_DAMAGED : state;
}

/* ---- the entry ---- */

static struct blob *entry_for(const struct node *n, const struct replica *r, uint64_t id)
{
    uint64_t time_us = replica_time_us(n, r);
    if (r->kv)
        return kv_command_encode(&(struct kv_command){.kind = KV_VERIFY, .time_us = time_us, .check_id = id});
    return ctrl_command_encode(
        &(struct ctrl_command){.op = CTRL_REPAIR, .time_us = time_us, .repair = {REPAIR_CHECK, .check_id = id}});
}

static void propose(struct node *n, struct replica *r)
{
    struct reading *g = &r->reading;
    uint64_t id = g->request.id;
    if (g->id == id || (g->proposed_id == id && g->proposed_term == r->role_term))
        return;
    if (replica_propose(n, r, entry_for(n, r, id), 0, 0))
        return;
    g->proposed_id = id;
    g->proposed_term = r->role_term;
}

void reading_request(struct node *n, struct replica *r, uint64_t conn, const struct verify_check *check)
{
    struct reading *g = &r->reading;
    uint32_t nshards = r->kv ? kv_nshards(r->kv) : 1;
    if (check->first >= nshards || check->count > nshards - check->first)
        return;
    if (check->rate != g->request.rate)
        g->next_step_us = 0;
    g->request = *check;
    g->conn = conn;
    g->expires_us = n->now_us + UNASKED_US;
    if (replica_serves(n, r))
        propose(n, r);
    reading_tick(n, r);
    reply(n, r);
}

/* A new leader may log the same check again. The first entry counts, because the other members use it too. */
void reading_applied(struct node *n, struct replica *r, uint64_t id, uint64_t index)
{
    struct reading *g = &r->reading;
    if (g->id == id)
        return;
    free_snapshot(g);
    g->id = id;
    g->phase = PHASE_AWAITS_SAVE;
    g->result = (struct verify_reading){.state = READING_RUNS, .index = index};
    g->expires_us = n->now_us + UNASKED_US;
    g->paced_bytes = 0;
    g->found_damage = false;
}

/* ---- the snapshot ---- */

/* A table that refuses saves must not hold up the entries: on a full disk they may be deletions. */
static void await_save(struct node *n, struct replica *r)
{
    struct reading *g = &r->reading;
    uint64_t target = g->result.index;
    save_reaches(n, r, &target);
    if (r->save.running && r->save.running_index == g->result.index)
        g->phase = PHASE_SAVING;
    else if (r->save.retry_us)
        end(g, READING_INTERRUPTED);
}

static bool table_is_at_entry(const struct replica *r)
{
    uint64_t saved_index = r->ctrl ? save_index(r) : r->save.saved_index;
    return (!r->save.running && saved_index == r->reading.result.index) || MUTANT(verify_early);
}

static void take_snapshot(struct node *n, struct replica *r)
{
    struct reading *g = &r->reading;
    if ((g->phase == PHASE_AWAITS_SAVE || g->phase == PHASE_SAVING) && table_is_at_entry(r)) {
        g->digest = digest_new(r->table);
        g->digest->of_controller = r->ctrl != NULL;
        g->snapshot_us = n->now_us;
        g->phase = PHASE_READING;
    }
    if (g->phase == PHASE_AWAITS_SAVE)
        await_save(n, r);
}

/* ---- the steps ---- */

static bool wants_step(const struct reading *g)
{
    return g->phase == PHASE_READING && g->request.id == g->id && !g->stepping;
}

/* Each step reads a block in every level of the table again, so a slow reading makes one step a second. */
static uint64_t step_bytes(uint64_t rate)
{
    uint64_t smallest = MIN(rate, SLOW_STEP_BYTES), bytes = MAX(rate / STEPS_PER_SECOND, smallest);
    return rate ? MIN(bytes, STEP_BYTES_MAX) : STEP_BYTES_MAX;
}

static void step(struct node *n, struct replica *r)
{
    struct reading *g = &r->reading;
    struct digest *d = g->stepping = g->digest;
    if (!d->check.id)
        d->check = g->request;
    d->step_bytes = step_bytes(g->request.rate);
    d->disk_is_short = is_short(n, r);
    g->next_step_us = n->now_us;
    out_effect(&n->out, &(struct node_effect){.kind = NODE_DIGEST, .replica = r->id, .digest = d});
}

/* The wait counts as progress, unless a job of the mender hangs on the disk. */
static void await_mender(struct node *n, struct replica *r)
{
    struct reading_range *range = &r->reading.result.range;
    if (range->bad_rows)
        mender_collect(n, r);
    if (range->bad_rows && !mender_has_settled(n, r)) {
        range->steps += !r->mender.job.number || r->mender.job.number != r->reading.mend_job;
        r->reading.mend_job = r->mender.job.number;
        return;
    }
    range->has_unmended = range->bad_rows && mender_bad_rows(r);
    end(&r->reading, READING_DONE);
    reply(n, r);
}

void reading_tick(struct node *n, struct replica *r)
{
    struct reading *g = &r->reading;
    if (g->phase == PHASE_IDLE || r->state != REPLICA_RUNNING)
        return;
    if (n->now_us >= g->expires_us || r->install.incoming || r->rebuild.phase != REBUILD_NONE || n->stopping)
        end(g, READING_INTERRUPTED);
    take_snapshot(n, r);
    if (wants_step(g) && n->now_us >= g->next_step_us)
        step(n, r);
    if (g->phase == PHASE_MENDING)
        await_mender(n, r);
}

static void take_results(const struct node *n, struct reading *g)
{
    struct digest *d = g->digest;
    struct reading_range *range = &g->result.range;
    if (g->request.rate)
        g->next_step_us += (d->disk_bytes - g->paced_bytes) * 1000000u / g->request.rate;
    g->paced_bytes = d->disk_bytes;
    g->result.bytes = d->bytes;
    memcpy(g->result.digests, d->digests, sizeof(d->digests));
    g->result.miscounted = d->miscounted;
    range->steps++;
    range->bad_rows = d->bad_rows;
    if (d->snapshot)
        range->held_us = n->now_us - g->snapshot_us;
    if (d->stage != DIGEST_ROWS && !d->is_stuck) {
        range->end = d->end;
        digest_release_extents(d);
    }
}

/* The counters need one snapshot for the whole shard. It keeps no extents, but it keeps the other deleted rows. */
static bool abandons_counters(struct node *n, const struct replica *r)
{
    const struct reading *g = &r->reading;
    if (g->digest->stage != DIGEST_COUNTERS || !is_short(n, r) ||
        n->now_us < g->snapshot_us + g->result.range.held_us + SHORT_COUNTERS_US)
        return false;
    node_event(n,
               "group %" PRIu64 ": verification skips the usage counters of shard %" PRIu32 ": the disk is nearly full",
               r->desc.gid, g->digest->check.first);
    return true;
}

/* A check goes on after damage, to find further damage and the end of its range. */
static void account(struct node *n, struct replica *r, const struct node_input *i)
{
    struct reading *g = &r->reading;
    bool is_damage = disk_watch_means_damage(r, i->err);
    take_results(n, g);
    g->found_damage |= is_damage;
    if (i->err)
        node_event(n, "group %" PRIu64 ": verification of member %" PRIu64 " %s: %s", r->desc.gid, r->desc.member,
                   is_damage ? "found damage" : "was interrupted", i->why);
    if (i->err && !is_damage) {
        end(g, READING_INTERRUPTED);
        reply(n, r);
    } else if (g->digest->stage == DIGEST_ENDED || abandons_counters(n, r)) {
        free_snapshot(g);
        g->phase = PHASE_MENDING;
    }
}

void reading_stepped(struct node *n, struct replica *r, const struct node_input *i)
{
    struct reading *g = &r->reading;
    struct digest *d = g->stepping;
    g->stepping = NULL;
    if (d == g->digest)
        account(n, r, i);
    else
        digest_free(d);
    reading_tick(n, r);
}

uint64_t reading_deadline_us(const struct node *n, const struct replica *r)
{
    const struct reading *g = &r->reading;
    if (g->phase == PHASE_IDLE)
        return UINT64_MAX;
    return wants_step(g) ? MIN(g->next_step_us, g->expires_us) : g->expires_us;
}

void reading_conn_closed(struct replica *r, uint64_t conn)
{
    if (r->reading.conn == conn)
        r->reading.conn = 0;
}

void reading_release(struct replica *r)
{
    struct reading *g = &r->reading;
    if (g->stepping != g->digest)
        digest_free(g->stepping);
    digest_free(g->digest);
    *g = (struct reading){0};
}
