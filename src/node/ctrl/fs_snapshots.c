/* One moment over all groups (P47, P48):
 *
 *     controller's leader                                 leader of each group that holds shards
 *     logs TAKE: the snapshot is pending
 *     PROBING      ──PROBE──▶                             has it a quorum and space? Which shards does it serve?
 *     DRAINING     ──DRAIN──▶    after a failed attempt   holds back commits of transactions, finishes the others
 *     PAUSING      ──BARRIER──▶  if each shard is served  logs the barrier, reports its shards, applies nothing more
 *     CONFIRMING   ──CONFIRM──▶  when all have reported   resumes; a read round shows that it has led until now
 *     logs END: the snapshot is complete
 *
 * A write behind one group's barrier is acknowledged only after all barriers are logged. So a write that begins after
 * that acknowledgement is behind its own group's barrier, too. The same holds for the steps of a rename between shards,
 * so the file is never in neither place.
 *
 * The probe pauses nobody, so a group that is down does not slow down the others. An attempt that fails after it gets a
 * new id (RETRY), and a longer pause. A new leader of the controller may go on with its predecessor's id: a group logs
 * each id once, and confirms only if it has paused ever since.
 *
 * A barrier fails while a committed transaction has not reached all its participants (P53). The groups must drain
 * before any of them pauses, because a paused group finishes nothing. A cluster without such transactions succeeds at
 * the first attempt, and saves that round.
 *
 * A snapshot with a scope takes the same steps with the one group that holds its shard (P82). Its barrier fails
 * while that shard awaits the outcome of a transaction. It never drains, because that would hold back this outcome. */
#include <stdarg.h>
#include <stdio.h>

#include "base/mutant.h"
#include "ctrl/snapshot/schedule.h"
#include "node/internal.h"

#define GIVE_UP_US 15000000u       /* Half of a mount's default timeout. */
#define GIVE_UP_SILENT_US 8000000u /* A group that no probe has reached for so long is down, and not just slow. */
#define PAUSE_US_FIRST 100000u
#define PHASE_US_MIN 1000000u
#define RESEND_US 50000u
#define WAIT_US_MIN 2000u /* Between probes while a shard is frozen. */
#define WAIT_US_MAX 100000u
#define PROPOSE_AGAIN_US 1000000u
#define SCHEDULE_CHECK_US 1000000u /* The wall clock may be set at any time. */
#define SCHEDULE_RETRY_US 30000000u

struct take_group {
    uint64_t gid, incarnation;
    struct remote_call call; /* Of this phase. It ends when the group has reported. */
    char leader_addr[ADDR_BYTES_MAX];
    uint8_t shards[NSHARDS_MAX / 8];
};

struct take_waiter {
    struct pending pending;
    uint64_t client, seq;
};

static uint64_t pause_us(const struct fs_snapshot_take *t)
{
    return MIN((uint64_t)PAUSE_US_FIRST << 2 * MIN(t->failures, 4u), BARRIER_PAUSE_US_MAX);
}

static enum kv_cover cover_of(const struct replica *r)
{
    const struct fs_snapshot *s = &ctrl_snapshots(r->ctrl)->pending;
    if (s->scope.ino)
        return KV_COVER_SHARD;
    return s->scheduled ? KV_COVER_SCHEDULED : KV_COVER_ALL;
}

/* ---- requests to the groups ---- */

static remote_replied step_replied;

/* Only the probe searches for the leader. The later steps are for the member that has replied to it. */
static void send_step(struct node *n, struct replica *r, struct take_group *g, enum fs_snapshot_step step)
{
    const struct fs_snapshot_take *t = &r->take;
    struct msg m = {.kind = MSG_FS_SNAPSHOT, .id = g->call.id};
    m.fs_snapshot = (struct msg_fs_snapshot){
        .gid = g->gid, .incarnation = g->incarnation, .step = step, .id = t->id, .pause_us = pause_us(t)};
    m.fs_snapshot.cover = t->cover;
    m.fs_snapshot.shard = t->shard;
    g->call.due_us = n->now_us + RESEND_US;
    if (step == FS_SNAPSHOT_PROBE)
        remote_send(n, &g->call, ctrl_view_group(ctrl_view(r->ctrl), g->gid), &m, RESEND_US);
    else
        node_send(n, g->leader_addr, &m);
}

static enum fs_snapshot_step step_of(enum take_phase phase)
{
    if (phase == TAKE_PROBING)
        return FS_SNAPSHOT_PROBE;
    if (phase == TAKE_DRAINING)
        return FS_SNAPSHOT_DRAIN;
    return phase == TAKE_PAUSING ? FS_SNAPSHOT_BARRIER : FS_SNAPSHOT_CONFIRM;
}

static void send_if_due(struct node *n, struct replica *r, struct take_group *g)
{
    if (n->now_us >= remote_due_us(&g->call))
        send_step(n, r, g, step_of(r->take.phase));
}

static bool is_asking(const struct fs_snapshot_take *t)
{
    return t->phase >= TAKE_PROBING && t->phase <= TAKE_CONFIRMING;
}

static void begin_phase(struct node *n, struct replica *r, enum take_phase phase)
{
    struct fs_snapshot_take *t = &r->take;
    t->phase = phase;
    t->phase_end_us = n->now_us + PHASE_US_MIN + 2 * pause_us(t);
    for (unsigned i = 0; i < t->n_groups; i++) {
        struct take_group *g = &t->groups[i];
        remote_begin(n, r, &g->call, MSG_FS_SNAPSHOT_REPLY, step_replied);
        if (phase == TAKE_PROBING)
            ctrl_plan_leader(r->plan, ctrl_view(r->ctrl), g->gid, n->now_us, g->call.hint);
        send_if_due(n, r, g);
    }
}

static void free_groups(struct fs_snapshot_take *t)
{
    for (unsigned i = 0; i < t->n_groups; i++)
        remote_end(&t->groups[i].call);
    mem_free(t->groups);
}

static void begin_probe(struct node *n, struct replica *r)
{
    struct fs_snapshot_take *t = &r->take;
    const struct ctrl_view *v = ctrl_view(r->ctrl);
    free_groups(t);
    t->groups = mem_zalloc(v->n_groups * sizeof(*t->groups));
    t->n_groups = 0;
    for (unsigned i = 0; i < v->n_groups; i++) {
        uint64_t gid = v->groups[i].gid;
        if (t->cover == KV_COVER_SHARD ? v->shards[t->shard].holder != gid : !ctrl_view_is_holder(v, gid))
            continue;
        struct take_group *g = &t->groups[t->n_groups++];
        g->gid = gid;
        g->incarnation = v->groups[i].incarnation;
    }
    begin_phase(n, r, TAKE_PROBING);
}

/* ---- the end of an attempt ---- */

static void log_outcome(struct node *n, struct replica *r)
{
    struct fs_snapshot_take *t = &r->take;
    t->phase = TAKE_LOGGING;
    t->phase_end_us = n->now_us + PROPOSE_AGAIN_US;
    replica_propose_ctrl(n, r, &t->outcome);
}

static void end_snapshot(struct node *n, struct replica *r, enum rgkv_err err, const char *why)
{
    struct fs_snapshot_take *t = &r->take;
    const struct fs_snapshot *s = &ctrl_snapshots(r->ctrl)->pending;
    t->outcome = (struct ctrl_command){.op = CTRL_SNAPSHOT_END, .snapshot = {.id = t->id, .err = err}};
    snprintf(t->outcome.snapshot.why, sizeof(t->outcome.snapshot.why), "%s", why);
    if (err)
        node_event(n, "snapshot %s was not taken: %s", s->name, why);
    if (s->scheduled)
        t->schedule_next_us = n->now_us + (err ? SCHEDULE_RETRY_US : 0);
    log_outcome(n, r);
}

static bool is_hopeless(const struct node *n, const struct fs_snapshot_take *t)
{
    return n->now_us >= t->began_us + GIVE_UP_US ||
           (t->phase == TAKE_PROBING && n->now_us >= t->all_replied_us + GIVE_UP_SILENT_US);
}

/* The sentence is for the case that no time is left for another attempt. */
static PRINTF(3, 4) void fail_attempt(struct node *n, struct replica *r, const char *format, ...)
{
    struct fs_snapshot_take *t = &r->take;
    bool paused = t->phase != TAKE_PROBING;
    for (unsigned i = 0; paused && i < t->n_groups; i++)
        send_step(n, r, &t->groups[i], FS_SNAPSHOT_CANCEL);
    if (is_hopeless(n, t)) {
        char why[FS_SNAPSHOT_WHY_BYTES];
        va_list args;
        va_start(args, format);
        vsnprintf(why, sizeof(why), format, args);
        va_end(args);
        end_snapshot(n, r, RGKV_NO_GROUP, why);
    } else if (paused) {
        t->failures++;
        t->outcome = (struct ctrl_command){.op = CTRL_SNAPSHOT_RETRY, .snapshot.id = t->id};
        log_outcome(n, r);
    } else {
        t->phase = TAKE_WAITING;
        t->phase_end_us = n->now_us + MIN((uint64_t)WAIT_US_MIN << MIN(t->waits, 10u), WAIT_US_MAX);
        t->waits++;
    }
}

/* Returns a shard that was not reported by exactly one group, or `nshards`. */
static uint32_t missing_shard(const struct fs_snapshot_take *t, uint32_t nshards)
{
    for (uint32_t s = 0; s < nshards && !MUTANT(movecommit); s++) {
        unsigned reports = 0;
        for (unsigned i = 0; i < t->n_groups; i++)
            reports += t->groups[i].shards[s / 8] >> s % 8 & 1;
        if (reports != 1 && (t->cover != KV_COVER_SHARD || s == t->shard))
            return s;
    }
    return nshards;
}

static const struct take_group *silent_group(const struct fs_snapshot_take *t)
{
    for (unsigned i = 0; i < t->n_groups; i++)
        if (t->groups[i].call.id)
            return &t->groups[i];
    return NULL;
}

/* All groups have replied. */
static void end_phase(struct node *n, struct replica *r)
{
    struct fs_snapshot_take *t = &r->take;
    const struct ctrl_view *v = ctrl_view(r->ctrl);
    uint32_t shard = missing_shard(t, v->nshards);
    t->all_replied_us = n->now_us;
    t->delays_moves |= shard < v->nshards;
    if (shard < v->nshards && v->shards[shard].holder)
        fail_attempt(n, r, "shard %u of group %llu is moving and was not served in time: see .ctrl/moves", shard,
                     (unsigned long long)v->shards[shard].holder);
    else if (shard < v->nshards)
        fail_attempt(n, r, "no group holds shard %u yet: see .ctrl/status", shard);
    else if (t->phase == TAKE_CONFIRMING)
        end_snapshot(n, r, RGKV_OK, "");
    else if (t->phase == TAKE_PROBING && t->failures && t->cover != KV_COVER_SHARD)
        begin_phase(n, r, TAKE_DRAINING);
    else
        begin_phase(n, r, t->phase == TAKE_PAUSING ? TAKE_CONFIRMING : TAKE_PAUSING);
}

/* ---- replies ---- */

static void take_refusal(struct node *n, struct replica *r, struct take_group *g, const struct msg_fs_snapshot_reply *a)
{
    char why[FS_SNAPSHOT_WHY_BYTES];
    unsigned long long gid = g->gid;
    if (r->take.phase != TAKE_PROBING) {
        fail_attempt(n, r, "group %llu changed its leader, or waited too long for a slower group: see .ctrl/status",
                     gid);
    } else if (a->err == RGKV_NO_SPACE) {
        snprintf(why, sizeof(why), "a disk of group %llu is nearly full: drop snapshots or free space first", gid);
        end_snapshot(n, r, RGKV_FULL, why);
    } else {
        remote_retry(n, &g->call, a->leader_addr);
    }
}

static void take_report(struct node *n, struct replica *r, struct take_group *g, const struct msg_fs_snapshot_reply *a)
{
    enum take_phase phase = r->take.phase;
    remote_end(&g->call);
    if (phase == TAKE_PROBING)
        memcpy(g->leader_addr, a->leader_addr, sizeof(g->leader_addr));
    if (phase == TAKE_DRAINING || phase == TAKE_CONFIRMING)
        return;
    memset(g->shards, 0, sizeof(g->shards));
    if (a->shards.len)
        memcpy(g->shards, a->shards.data, MIN(a->shards.len, sizeof(g->shards)));
    if (MUTANT(barrier_early) && phase == TAKE_PAUSING)
        send_step(n, r, g, FS_SNAPSHOT_CONFIRM);
}

static void step_replied(struct node *n, struct replica *r, struct remote_call *call, const struct msg *m)
{
    struct take_group *g = CONTAINER_OF(call, take_group, call);
    if (!is_asking(&r->take))
        return;
    if (m->fs_snapshot_reply.err)
        take_refusal(n, r, g, &m->fs_snapshot_reply);
    else
        take_report(n, r, g, &m->fs_snapshot_reply);
    fs_snapshots_tick(n, r);
}

/* ---- the administrator's request ---- */

static void reply_to_admin(struct node *n, uint64_t conn, uint64_t request_id, const struct ctrl_result *result)
{
    node_reply(n, conn, request_id, &(struct msg){.kind = MSG_ADMIN_REPLY, .admin_reply.result = *result});
}

static bool try_waiter(struct node *n, struct replica *r, struct pending *p)
{
    const struct take_waiter *w = CONTAINER_OF(p, take_waiter, pending);
    struct ctrl_result result = {.err = RGKV_NOT_LEADER};
    if (replica_is_leader(r) && !ctrl_recorded_result(r->ctrl, w->client, w->seq, &result))
        return false;
    reply_to_admin(n, p->conn, p->request_id, &result);
    return true;
}

static const struct pending_kind waiter_kind = {sizeof(struct take_waiter), try_waiter};

/* The first copy of the request gets PENDING from its log entry. The client repeats it, and that copy waits here. */
bool fs_snapshots_intercept(struct node *n, struct replica *r, uint64_t conn, const struct msg *m)
{
    const struct ctrl_command *c = &m->admin_request.command;
    const struct fs_snapshots *all = ctrl_snapshots(r->ctrl);
    struct ctrl_result result = {.err = RGKV_BUSY};
    if (!ctrl_recorded_result(r->ctrl, c->client, c->seq, &result) && !all->pending.id)
        return false;
    if (all->pending_client != c->client || all->pending_seq != c->seq) {
        reply_to_admin(n, conn, m->id, &result);
        return true;
    }
    struct pending_list *list = &r->take.waiter;
    if (list->n)
        pending_free(n, list->first);
    struct take_waiter *w = pending_add(n, r, list, &waiter_kind, conn, m->id);
    w->client = c->client;
    w->seq = c->seq;
    return true;
}

/* ---- time ---- */

static void follow_schedule(struct node *n, struct replica *r)
{
    struct fs_snapshot_take *t = &r->take;
    const struct fs_snapshots *all = ctrl_snapshots(r->ctrl);
    if (!all->schedule.n || n->now_us < t->schedule_next_us)
        return;
    uint64_t wall_us = node_wall_us(n), now_s = wall_us / 1000000, due_s = fs_schedule_due_s(all, now_s);
    if (due_s > now_s) {
        t->schedule_next_us = n->now_us + MIN(due_s * 1000000 - wall_us, SCHEDULE_CHECK_US);
        return;
    }
    t->schedule_next_us = n->now_us + (all->schedule_failure[0] ? SCHEDULE_RETRY_US : SCHEDULE_CHECK_US);
    replica_propose_ctrl(n, r, &(struct ctrl_command){.op = CTRL_SNAPSHOT_DUE, .snapshot.time_s = now_s});
}

static void follow_pending(struct node *n, struct replica *r, uint64_t id)
{
    struct fs_snapshot_take *t = &r->take;
    bool is_retry = id && t->phase == TAKE_LOGGING && t->outcome.op == CTRL_SNAPSHOT_RETRY;
    t->id = id;
    t->cover = cover_of(r);
    t->shard = ctrl_snapshots(r->ctrl)->pending.scope.shard;
    t->phase = TAKE_IDLE;
    pending_try_all(n, &t->waiter);
    if (!is_retry) {
        t->failures = t->waits = 0;
        t->delays_moves = false;
        t->began_us = t->all_replied_us = n->now_us;
    }
    if (id)
        begin_probe(n, r);
}

static void phase_timed_out(struct node *n, struct replica *r)
{
    struct fs_snapshot_take *t = &r->take;
    const struct take_group *silent = silent_group(t);
    if (t->phase == TAKE_LOGGING)
        log_outcome(n, r);
    else if (t->phase == TAKE_WAITING || !silent)
        begin_probe(n, r);
    else
        fail_attempt(n, r, "group %llu did not answer in time%s: see .ctrl/status", (unsigned long long)silent->gid,
                     t->cover == KV_COVER_SHARD ? "" : ", and a snapshot needs all groups");
}

void fs_snapshots_tick(struct node *n, struct replica *r)
{
    struct fs_snapshot_take *t = &r->take;
    if (!r->plan)
        return;
    if (ctrl_snapshots(r->ctrl)->pending.id != t->id)
        follow_pending(n, r, ctrl_snapshots(r->ctrl)->pending.id);
    if (t->phase == TAKE_IDLE)
        follow_schedule(n, r);
    else if (is_asking(t) && !silent_group(t))
        end_phase(n, r);
    else if (n->now_us >= t->phase_end_us)
        phase_timed_out(n, r);
    for (unsigned i = 0; is_asking(t) && i < t->n_groups; i++)
        send_if_due(n, r, &t->groups[i]);
}

uint64_t fs_snapshots_deadline_us(const struct node *n, const struct replica *r)
{
    const struct fs_snapshot_take *t = &r->take;
    if (!r->plan)
        return UINT64_MAX;
    if (t->phase == TAKE_IDLE)
        return ctrl_snapshots(r->ctrl)->schedule.n ? t->schedule_next_us : UINT64_MAX;
    uint64_t at = t->phase_end_us;
    for (unsigned i = 0; is_asking(t) && i < t->n_groups; i++)
        at = MIN(at, remote_due_us(&t->groups[i].call));
    return at;
}

/* A move that is under way either ends soon, or serves its shard while it copies. A first assignment must go on. */
bool fs_snapshots_delay(const struct replica *r, const struct ctrl_command *c)
{
    return r->take.delays_moves && c->op == CTRL_PREPARE && ctrl_view(r->ctrl)->shards[c->shard].holder;
}

void fs_snapshots_step_down(struct node *n, struct replica *r)
{
    free_groups(&r->take);
    r->take = (struct fs_snapshot_take){0};
}
