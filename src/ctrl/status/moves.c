#include "ctrl/status/moves.h"

#include "ctrl/growth/input.h"
#include "ctrl/plan/plan_progress.h"
#include "ctrl/plan/plan_room.h"
#include "ctrl/status/judge.h"
#include "ctrl/status/phrase.h"
#include "ctrl/status/remedy.h"

#define STALL_ALARM_US 60000000u
#define STUCK_NAMED_MAX 5u /* `status` is one page, and thousands of moves may fail for one reason. */

const char *shard_state_word(const struct ctrl_shard *s)
{
    if (s->target)
        return "moving";
    if (!s->holder)
        return "virgin";
    if (!s->active)
        return "activating";
    return s->wanted ? "serving" : "parked";
}

bool shard_settled(const struct ctrl_shard *s)
{
    return !s->target && (!s->holder || s->active) && (!s->wanted || s->wanted == s->holder);
}

bool ctrl_settled(const struct ctrl_view *v)
{
    for (uint32_t s = 0; s < v->nshards; s++)
        if (!v->shards[s].holder || !shard_settled(&v->shards[s]))
            return false;
    return true;
}

/* ---- what a move waits for ---- */

static struct plan_leader leader_of(const struct ctrl_view *v, const struct ctrl_plan *p, uint64_t gid, uint64_t now_us)
{
    const struct ctrl_group *g = ctrl_view_group(v, gid);
    return g && p ? plan_leader(p, g, now_us) : (struct plan_leader){0};
}

static unsigned slots_taken(const struct ctrl_group *g)
{
    unsigned taken = 0;
    for (unsigned i = 0; i < g->n; i++)
        taken += g->members[i].node != 0;
    return taken;
}

static void say_shortfall(const struct ctrl_plan *p, struct plan_shortfall missing, struct buf *out)
{
    buf_printf(out, "waits for room: %s lacks %s", plan_node(p, missing.node)->report.addr,
               phrase_bytes(missing.bytes).text);
}

/* The conditions are those of the planner. */
static void say_waiting(const struct ctrl_view *v, const struct ctrl_plan *p, uint32_t shard, uint64_t now_us,
                        struct buf *why)
{
    const struct ctrl_shard *s = &v->shards[shard];
    const struct ctrl_group *to = ctrl_view_group(v, s->wanted);
    const struct plan_track *t = p && shard < p->n_tracks ? &p->tracks[shard] : NULL;
    struct plan_leader leader = leader_of(v, p, s->wanted, now_us);
    struct plan_shortfall missing = p ? plan_move_shortfall(p, v, shard, now_us) : (struct plan_shortfall){0};
    if (to && !to->founded)
        buf_printf(why, "group %lu waits for its nodes: %u of %u are there", to->gid, slots_taken(to), to->n);
    else if (p && !leader.replica)
        buf_printf(why, "waiting for group %lu's leader", s->wanted);
    else if (p && s->holder && !leader_of(v, p, s->holder, now_us).replica)
        buf_printf(why, "group %lu does not answer: its shards wait", s->holder);
    else if (missing.node)
        say_shortfall(p, missing, why);
    else if (s->holder && plan_disk_full(&leader))
        buf_printf(why, "the disk of group %lu's leader is full", s->wanted);
    else if (t && t->aborts.retry_us > now_us)
        buf_printf(why, "aborted %u times: the next try is in %lu s", t->aborts.count,
                   (t->aborts.retry_us - now_us + 999999) / 1000000);
    else
        buf_printf(why, "group %lu copies %u shards at a time: this one waits for its turn", s->wanted,
                   MOVES_PER_GROUP_MAX);
}

/* How long a move that keeps its rows (P137) has not advanced. 0 for other moves. */
static uint64_t stalled_us(const struct ctrl_view *v, const struct ctrl_plan *p, uint32_t shard, uint64_t now_us)
{
    return p && plan_move_has_progress(p, v, shard) ? now_us - MIN(now_us, p->tracks[shard].progress_us) : 0;
}

static bool slows_writers(const struct ctrl_view *v, const struct ctrl_plan *p, uint32_t shard, uint64_t now_us)
{
    struct plan_leader from =
        v->shards[shard].target ? leader_of(v, p, v->shards[shard].holder, now_us) : (struct plan_leader){0};
    return from.replica && plan_member_metric(&from, CTRL_METRIC_WRITERS_SLOWED, shard);
}

static const char *say_moving(const struct ctrl_view *v, const struct ctrl_plan *p, uint32_t shard, uint64_t now_us,
                              struct buf *why)
{
    const struct ctrl_shard *s = &v->shards[shard];
    struct plan_leader to = leader_of(v, p, s->target, now_us);
    const struct ctrl_report_shard *reported = plan_shard(&to, shard);
    bool copying = reported && reported->epoch == s->epoch;
    if (s->recovery.in_doubt)
        buf_printf(why, "it waits for the recovery");
    else if (ctrl_shard_revives(s))
        buf_printf(why, "group %lu takes up its copy after a recovery", s->target);
    else if (s->wanted != s->target)
        buf_printf(why, "the config does not want it in group %lu any more: it stays where it is", s->target);
    else if (p && !to.replica)
        buf_printf(why, "group %lu does not answer", s->target);
    else if (p && s->holder && !leader_of(v, p, s->holder, now_us).replica)
        buf_printf(why, "group %lu does not answer: its shards wait", s->holder);
    else if (s->holder && plan_disk_full(&to) && !(copying && reported->state == KV_PREPARED))
        buf_printf(why, "the disk of group %lu's leader is full: nothing can be copied there", s->target);
    else if (copying && reported->state == KV_PREPARED)
        buf_printf(why, "copied: group %lu is about to take over", s->target);
    else if (stalled_us(v, p, shard, now_us) > MOVE_STALLED_US)
        buf_printf(why, "the copy in group %lu does not advance, and is kept", s->target);
    else if (s->holder)
        buf_printf(why, "group %lu copies it from group %lu", s->target, s->holder);
    else
        buf_printf(why, "group %lu creates it, empty", s->target);
    return copying && reported->state == KV_PREPARED ? "prepared" : "copying";
}

static void say_activating(const struct ctrl_view *v, const struct ctrl_plan *p, uint32_t shard, uint64_t now_us,
                           struct buf *why)
{
    const struct ctrl_shard *s = &v->shards[shard];
    if (p && !leader_of(v, p, s->holder, now_us).replica)
        buf_printf(why, "group %lu does not answer: its shards wait", s->holder);
    else
        buf_printf(why, "waiting until group %lu reports that it serves the shard", s->holder);
}

static const char *const abort_words[] = {
    [PLAN_ABORT_NONE] = "none",
    [PLAN_ABORT_ROWS] = "invalid_rows",
    [PLAN_ABORT_CHECKSUM] = "wrong_checksum",
    [PLAN_ABORT_DISK_FULL] = "disk_full",
    [PLAN_ABORT_TARGET_SILENT] = "destination_silent",
    [PLAN_ABORT_SOURCE_SILENT] = "source_silent",
    [PLAN_ABORT_STALLED] = "no_progress",
};

static void say_abort_reason(const struct plan_track *t, struct buf *out)
{
    uint64_t to = t->aborts.target;
    switch (t->aborts.reason) {
    case PLAN_ABORT_ROWS:
        buf_printf(out, "group %lu refused rows of the shard as invalid", to);
        break;
    case PLAN_ABORT_CHECKSUM:
        buf_printf(out, "the copy in group %lu had a wrong checksum", to);
        break;
    case PLAN_ABORT_DISK_FULL:
        buf_printf(out, "the disk of a member of group %lu was too full", to);
        break;
    case PLAN_ABORT_TARGET_SILENT:
        buf_printf(out, "group %lu did not answer", to);
        break;
    case PLAN_ABORT_SOURCE_SILENT:
        buf_printf(out, "group %lu did not answer", t->holder);
        break;
    case PLAN_ABORT_STALLED:
        buf_printf(out, "the copy made no progress for %u s", MOVE_STALLED_US / 1000000);
        break;
    case PLAN_ABORT_NONE:
        break;
    }
}

/* The planner forgets the aborts of a move that has ended only in its next round. */
static unsigned aborts_of(const struct ctrl_view *v, const struct ctrl_plan *p, uint32_t shard)
{
    const struct plan_track *t = p && shard < p->n_tracks ? &p->tracks[shard] : NULL;
    return t && t->holder == v->shards[shard].holder && t->aborts.target == v->shards[shard].wanted ? t->aborts.count
                                                                                                    : 0;
}

void status_move_init(struct status_move *m, const struct ctrl_view *v, const struct ctrl_plan *p, uint32_t shard,
                      uint64_t now_us)
{
    const struct ctrl_shard *s = &v->shards[shard];
    const struct plan_track *t = p && shard < p->n_tracks ? &p->tracks[shard] : NULL;
    *m = (struct status_move){.shard = shard, .from = s->holder, .to = s->target ? s->target : s->wanted};
    if (s->target) {
        m->state = say_moving(v, p, shard, now_us, &m->why);
    } else if (s->holder && !s->active) {
        m->state = "activating";
        say_activating(v, p, shard, now_us, &m->why);
    } else {
        m->state = "waiting";
        say_waiting(v, p, shard, now_us, &m->why);
    }
    if (t && t->epoch == s->epoch && t->target == s->target) {
        m->bytes = t->bytes;
        m->age_us = now_us - MIN(now_us, t->since_us);
    }
    m->slows_writers = slows_writers(v, p, shard, now_us);
    m->aborts = aborts_of(v, p, shard);
    m->reason = abort_words[t && m->aborts ? t->aborts.reason : PLAN_ABORT_NONE];
    m->has_progress = plan_progress_of_shard(p, v, shard, &m->progress);
}

void status_move_release(struct status_move *m) { buf_release(&m->why); }

void moves_print_slowed(const struct status *s, struct buf *out)
{
    for (uint32_t shard = 0; s->shards_moving && shard < s->view->nshards; shard++) {
        if (!slows_writers(s->view, s->plan, shard, s->now_us))
            continue;
        buf_printf(out, "slowed  the programs that write into shard %u, so that its move can end\n", shard);
        return;
    }
}

/* A missing or sick member explains a stall, and is a problem of its own. */
static bool stalls_without_cause(const struct status *s, uint32_t shard)
{
    if (stalled_us(s->view, s->plan, shard, s->now_us) < STALL_ALARM_US)
        return false;
    const struct fleet f = fleet_of(s->view, s->plan, s->now_us);
    return growth_group_is_whole(&f, ctrl_view_group(s->view, s->view->shards[shard].target)) &&
           leader_of(s->view, s->plan, s->view->shards[shard].holder, s->now_us).replica;
}

static void add_stuck_move(struct status *s, uint32_t number, struct plan_shortfall missing)
{
    const struct ctrl_shard *shard = &s->view->shards[number];
    struct problem *p =
        problem_add(&s->problems, PROBLEM_MOVE_STUCK, NULL, "shard %u: its move from group %lu to group %lu ", number,
                    shard->holder, shard->wanted);
    const char *next = "is tried again";
    if (missing.node) {
        say_shortfall(s->plan, missing, &p->text);
        next = "begins once it fits";
    } else if (stalls_without_cause(s, number)) {
        buf_printf(&p->text, "has not advanced for %s",
                   phrase_duration(stalled_us(s->view, s->plan, number, s->now_us)).text);
        next = "keeps its copied data for a day";
    } else {
        buf_printf(&p->text, "was aborted %u times, the last time because ", aborts_of(s->view, s->plan, number));
        say_abort_reason(&s->plan->tracks[number], &p->text);
    }
    remedy_add(p, missing.node ? REMEDY_FREE_SPACE : REMEDY_WAIT, NULL, "The move %s.", next);
    if (!shard->holder || !ctrl_view_group(s->view, shard->holder)->in_config)
        return;
    struct remedy *r = remedy_add(p, REMEDY_RUN, NULL, "Or leave the shard where it is.");
    remedy_set_script(r, "echo \"%u %lu\" > .ctrl/move", number, shard->holder);
}

/* A move that lacks room counts as stuck only while no move runs, because a running move may free that room. */
void judge_moves(struct status *s)
{
    unsigned stuck = 0;
    bool any_runs = false;
    struct plan_room room;
    plan_room_init(&room, s->plan, s->view, s->now_us);
    for (uint32_t i = 0; i < s->view->nshards; i++)
        any_runs |= s->view->shards[i].target != 0;
    for (uint32_t i = 0; i < s->view->nshards; i++) {
        struct plan_shortfall missing = any_runs ? (struct plan_shortfall){0} : plan_room_shortfall(&room, i);
        bool is_stuck = missing.node || aborts_of(s->view, s->plan, i) >= ABORTS_ALARM || stalls_without_cause(s, i);
        if (is_stuck && ++stuck <= STUCK_NAMED_MAX)
            add_stuck_move(s, i, missing);
    }
    if (stuck <= STUCK_NAMED_MAX)
        return;
    struct problem *p = problem_add(&s->problems, PROBLEM_MOVE_STUCK, NULL,
                                    "%u moves in all were aborted repeatedly or lack room (see .ctrl/moves)", stuck);
    remedy_add(p, REMEDY_INSPECT, NULL, "That file has the reason for each.");
}
