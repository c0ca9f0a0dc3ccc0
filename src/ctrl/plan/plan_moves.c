/* When a shard's move begins, ends and is given up (P13 to P17, P103, P137). */
#include "base/mutant.h"
#include "ctrl/plan/plan_room.h"

static bool fits(const struct plan_room *room, uint32_t shard) { return !plan_room_shortfall(room, shard).node || MUTANT(move_ignores_room); }

/* ---- tracks ---- */

static void track_begin(struct plan_track *t, const struct ctrl_shard *s, uint64_t now_us)
{
    t->arrived = t->since_us ? ARRIVED_NOTHING : ARRIVED_UNKNOWN;
    t->holder = s->holder;
    t->epoch = s->epoch;
    t->target = s->target;
    t->since_us = t->heard_us = t->progress_us = now_us;
    t->keys = t->bytes = t->progress = t->table_bytes = 0;
    t->state = KV_NONE;
}

static void track_listen(struct plan_track *t, const struct plan_leader *l, uint32_t shard, uint64_t now_us)
{
    if (!l->replica)
        return;
    t->heard_us = MAX(t->heard_us, l->node->received_us);
    const struct ctrl_report_shard *told = plan_shard(l, shard);
    if (t->arrived == ARRIVED_UNKNOWN)
        t->arrived = ARRIVED_NOTHING;
    if (!told || told->epoch != t->epoch)
        return;
    if (told->bytes || told->table_bytes)
        t->arrived = ARRIVED_ROWS;
    t->table_bytes = told->table_bytes;
    if (told->state != t->state || told->progress != t->progress || told->keys != t->keys || told->bytes != t->bytes)
        t->progress_us = now_us;
    t->state = told->state;
    t->keys = told->keys;
    t->bytes = told->bytes;
    t->progress = told->progress;
}

static void track_follow(struct plan_round *r, uint32_t shard)
{
    struct plan_track *t = &r->p->tracks[shard];
    const struct ctrl_shard *s = &r->v->shards[shard];
    if (t->holder != s->holder || t->aborts.target != s->wanted)
        t->aborts = (struct plan_aborts){0};
    if (t->holder != s->holder || t->epoch != s->epoch || t->target != s->target || t->since_us == 0 ||
        (!s->target && t->wanted != s->wanted))
        track_begin(t, s, r->now_us);
    t->wanted = s->wanted;
    if (!s->target)
        return;
    struct plan_group *to = plan_round_group(r, s->target);
    track_listen(t, &to->leader, shard, r->now_us);
    to->progress_us = MAX(to->progress_us, t->progress_us);
}

void plan_tracks_follow(struct plan_round *r)
{
    struct ctrl_plan *p = r->p;
    if (p->n_tracks != r->v->nshards) {
        mem_free(p->tracks);
        p->n_tracks = r->v->nshards;
        p->tracks = mem_zalloc(p->n_tracks * sizeof(*p->tracks));
    }
    for (uint32_t s = 0; s < p->n_tracks; s++)
        track_follow(r, s);
}

bool plan_move_has_progress(const struct ctrl_plan *p, const struct ctrl_view *v, uint32_t shard)
{
    const struct ctrl_shard *s = &v->shards[shard];
    return s->target && s->holder && shard < p->n_tracks && p->tracks[shard].arrived != ARRIVED_NOTHING;
}

/* ---- the end ---- */

static void ask_shard(struct plan_round *r, enum ctrl_op op, uint32_t shard)
{
    plan_ask(r, &(struct ctrl_command){.op = op, .shard = shard, .epoch = r->v->shards[shard].epoch});
}

/* Copies to one destination may wait for each other, so what counts is the progress of any of them; unless
 * the holder is silent: then this one makes none whatever the others do. */
static bool move_stalled(const struct plan_round *r, uint32_t shard)
{
    const struct plan_track *t = &r->p->tracks[shard];
    const struct plan_group *to = plan_round_group(r, t->target), *from = plan_round_group(r, t->holder);
    bool from_silent = from && !from->leader.replica;
    uint64_t progress_us = from_silent ? t->progress_us : MAX(t->progress_us, to->progress_us);
    return r->now_us - MAX(progress_us, t->excused_us) > MOVE_STALLED_US;
}

/* A stalled move may wait while its shard is served, because that harms no program. It may also wait while the source
 * has no leader, because an abort could not thaw the shard then. */
static bool may_wait(const struct plan_round *r, uint32_t shard)
{
    const struct plan_track *t = &r->p->tracks[shard];
    const struct plan_group *from = plan_round_group(r, t->holder);
    if (!from || !plan_move_has_progress(r->p, r->v, shard) || ctrl_recovery_runs(r->v) ||
        r->now_us - t->progress_us > ABSENCE_US_MAX)
        return false;
    const struct ctrl_report_shard *source = plan_shard(&from->leader, shard);
    return !source || source->state == KV_SERVING;
}

/* A refusal ends the move at once, because the shard may be frozen until then. */
static enum plan_abort_reason abort_reason(const struct plan_round *r, const struct plan_room *room, uint32_t shard)
{
    static const enum plan_abort_reason of_refusal[CTRL_REFUSAL_COUNT] = {
        [CTRL_REFUSAL_ROWS] = PLAN_ABORT_ROWS, [CTRL_REFUSAL_CHECKSUM] = PLAN_ABORT_CHECKSUM, [CTRL_REFUSAL_DISK_FULL] = PLAN_ABORT_DISK_FULL};
    const struct plan_track *t = &r->p->tracks[shard];
    const struct plan_group *to = plan_round_group(r, t->target), *from = plan_round_group(r, t->holder);
    enum ctrl_refusal refusal = plan_refusal(&to->leader, shard, t->epoch);
    if (refusal)
        return of_refusal[refusal];
    if (r->now_us - MAX(t->heard_us, t->excused_us) > REPORT_FRESH_US)
        return PLAN_ABORT_TARGET_SILENT;
    if (plan_sizes_are_known(&to->leader) && !fits(room, shard)) /* Else the arrived rows would count twice. */
        return PLAN_ABORT_DISK_FULL;
    if (!move_stalled(r, shard))
        return PLAN_ABORT_NONE;
    if (from && !from->leader.replica)
        return PLAN_ABORT_SOURCE_SILENT;
    return plan_disk_full(&to->leader) ? PLAN_ABORT_DISK_FULL : PLAN_ABORT_STALLED;
}

static void back_off(struct plan_track *t, enum plan_abort_reason reason, uint64_t now_us)
{
    if (t->aborts.epoch == t->epoch)
        return;
    unsigned count = t->aborts.count + 1;
    uint64_t wait_us = count > 5 ? BACKOFF_US_MAX : MIN((uint64_t)1000000 << count, BACKOFF_US_MAX);
    t->aborts = (struct plan_aborts){.count = count, .target = t->target, .epoch = t->epoch, .reason = reason, .retry_us = now_us + wait_us};
}

static void moving_end(struct plan_round *r, const struct plan_room *room, uint32_t shard)
{
    const struct ctrl_shard *s = &r->v->shards[shard];
    const struct ctrl_report_shard *told = plan_shard(&plan_round_group(r, s->target)->leader, shard);
    if (may_wait(r, shard) && !MUTANT(move_never_waits))
        r->p->tracks[shard].excused_us = r->now_us;
    enum plan_abort_reason reason = abort_reason(r, room, shard);
    if (s->wanted != s->target && !ctrl_shard_revives(s)) {
        ask_shard(r, CTRL_ABORT, shard);
    } else if (told && told->state == KV_PREPARED && (told->epoch == s->epoch || MUTANT(commit_unprepared))) {
        ask_shard(r, CTRL_COMMIT, shard);
    } else if (reason && !ctrl_shard_revives(s) && !s->recovery.in_doubt) {
        back_off(&r->p->tracks[shard], reason, r->now_us);
        ask_shard(r, CTRL_ABORT, shard);
    }
}

static void resting_end(struct plan_round *r, uint32_t shard)
{
    const struct ctrl_shard *s = &r->v->shards[shard];
    if (!s->holder || s->active)
        return;
    const struct ctrl_report_shard *told = plan_shard(&plan_round_group(r, s->holder)->leader, shard);
    if (told && told->state == KV_SERVING && told->epoch == s->epoch)
        ask_shard(r, CTRL_ACTIVE, shard);
}

void plan_moves_end(struct plan_round *r)
{
    struct plan_room room;
    plan_room_init(&room, r->p, r->v, r->now_us);
    for (uint32_t s = 0; s < r->v->nshards; s++)
        if (r->v->shards[s].target)
            moving_end(r, &room, s);
        else
            resting_end(r, s);
}

/* ---- the beginning ---- */

static bool may_begin(const struct plan_round *r, uint32_t shard)
{
    const struct ctrl_shard *s = &r->v->shards[shard];
    if (s->target || !s->wanted || s->wanted == s->holder || (s->holder && !s->active))
        return false;
    const struct ctrl_group *g = ctrl_view_group(r->v, s->wanted);
    const struct plan_group *to = plan_round_group(r, s->wanted);
    if (!g || !g->in_config || !g->founded || !to->leader.replica)
        return false;
    if (s->holder && (to->moves + plan_move_weight(r, shard) > MOVES_PER_GROUP_MAX * MOVE_WEIGHT || plan_disk_full(&to->leader)))
        return false;
    return (!s->holder || plan_source_answers(r, s->holder)) && r->p->tracks[shard].aborts.retry_us <= r->now_us;
}

static void add_proposed_moves(const struct plan_round *r, struct plan_room *room)
{
    for (const struct plan_asked *a = r->p->asked; a; a = a->hh.next)
        if (a->key.op == CTRL_PREPARE && a->key.shard < r->v->nshards && r->v->shards[a->key.shard].epoch == a->key.epoch)
            plan_room_add_move(room, (uint32_t)a->key.shard, a->key.gid);
}

void plan_moves_begin(struct plan_round *r)
{
    struct plan_room room;
    plan_room_init(&room, r->p, r->v, r->now_us);
    add_proposed_moves(r, &room);
    for (uint32_t s = 0; s < r->v->nshards; s++) {
        if (!may_begin(r, s) || !fits(&room, s))
            continue;
        const struct ctrl_shard *shard = &r->v->shards[s];
        struct ctrl_command k = {.op = CTRL_PREPARE, .shard = s, .epoch = shard->epoch, .gid = shard->wanted};
        if (!plan_ask(r, &k))
            continue;
        plan_round_group(r, shard->wanted)->moves += plan_move_weight(r, s);
        plan_room_add_move(&room, s, shard->wanted);
    }
}
