/* One round of planning: follow the nodes' format, bind slots, follow addresses, end moves, begin moves, forget what is over. */
#include "base/array.h"
#include "ctrl/plan/plan_recovery.h"
#include "ctrl/plan/plan_state.h"

/* ---- what is over ---- */

static void plan_drops(struct plan_round *r)
{
    for (unsigned i = 0; i < r->n_drops; i++) {
        const struct ctrl_drop *d = &r->drops[i];
        struct ctrl_command k = {.op = CTRL_DROPPED, .gid = d->gid, .shard = d->shard, .epoch = d->epoch};
        const struct plan_since *since = plan_since(r, &k);
        const struct plan_group *g = plan_round_group(r, d->gid);
        if (!g || !g->leader.replica || !plan_said_after(g->leader.node, since))
            continue;
        const struct ctrl_report_shard *told = plan_shard(&g->leader, d->shard);
        if (!told || told->state == KV_NONE)
            plan_ask(r, &k);
    }
}

static void plan_retire(struct plan_round *r)
{
    for (unsigned i = 0; i < r->v->n_groups; i++) {
        const struct ctrl_group *g = &r->v->groups[i];
        if (!g->in_config && !r->groups[i].busy)
            plan_ask(r, &(struct ctrl_command){.op = CTRL_RETIRE, .gid = g->gid, .incarnation = g->incarnation});
    }
}

static void plan_buried(struct plan_round *r)
{
    for (unsigned i = 0; i < r->v->n_tombstones; i++) {
        const struct ctrl_tombstone *t = &r->v->tombstones[i];
        struct ctrl_command k = {.op = CTRL_BURIED, .gid = t->gid, .incarnation = t->incarnation, .member = t->member};
        const struct plan_since *since = plan_since(r, &k);
        const struct plan_node *n = plan_node_fresh(r->p, t->node, r->now_us);
        if (n && plan_said_after(n, since) && !plan_replica(n, t->gid, t->incarnation, t->member))
            plan_ask(r, &k);
    }
}

/* ---- the round ---- */

static void mark_busy(struct plan_round *r, uint64_t gid)
{
    struct plan_group *g = plan_round_group(r, gid);
    if (g)
        g->busy = true;
}

static void unreachable_copy(struct ctrl_plan *p, const struct ctrl *c)
{
    const struct ctrl_unreachable *unreachable = ctrl_unreachable(c, &p->n_unreachable);
    mem_free(p->unreachable);
    p->unreachable = array_copy(unreachable, p->n_unreachable, sizeof(*unreachable));
    p->logged_us = ctrl_time_us(c);
}

static void round_begin(struct plan_round *r)
{
    r->groups = mem_zalloc(r->v->n_groups * sizeof(*r->groups));
    for (unsigned i = 0; i < r->v->n_groups; i++)
        r->groups[i].leader = plan_leader(r->p, &r->v->groups[i], r->now_us);
    for (uint32_t s = 0; s < r->v->nshards; s++) {
        mark_busy(r, r->v->shards[s].holder);
        mark_busy(r, r->v->shards[s].target);
        if (r->v->shards[s].target)
            plan_round_group(r, r->v->shards[s].target)->moves += plan_move_weight(r, s);
    }
    for (unsigned i = 0; i < r->n_drops; i++)
        mark_busy(r, r->drops[i].gid);
    plan_forget_asked(r->p, r->now_us);
    plan_count_asked(r);
    plan_tracks_follow(r);
    plan_progress_follow(r);
    r->p->round++;
}

unsigned ctrl_plan_next(struct ctrl_plan *p, const struct ctrl *c, uint64_t now_us, struct ctrl_command *ret_commands, unsigned max)
{
    if (!ctrl_initialised(c))
        return 0;
    struct plan_round r = {.p = p, .v = ctrl_view(c), .now_us = now_us, .out = ret_commands, .max = max};
    r.drops = ctrl_drops(c, &r.n_drops);
    unreachable_copy(p, c);
    round_begin(&r);
    machines_watch_borrow(p, c);
    machines_plan(&r); /* These two come first, because any other command would make their steps stale. */
    growth_round(&r);
    plan_format(&r);
    plan_recovery(&r);
    plan_slots(&r);
    plan_moves_end(&r);
    plan_moves_begin(&r);
    plan_drops(&r);
    plan_retire(&r);
    plan_buried(&r);
    plan_members(&r);
    plan_unreachable(&r);
    plan_lags_follow(&r);
    plan_forget_since(p);
    mem_free(r.groups);
    return r.n;
}

struct ctrl_plan *ctrl_plan_new(uint64_t now_us)
{
    struct ctrl_plan *p = mem_zalloc(sizeof(*p));
    p->began_us = now_us;
    return p;
}

struct plan_verification *ctrl_plan_verification(struct ctrl_plan *p) { return &p->verification; }
struct plan_snapshots *ctrl_plan_snapshots(struct ctrl_plan *p) { return &p->snapshots; }
struct plan_backup *ctrl_plan_backup(struct ctrl_plan *p) { return &p->backup; }

void ctrl_plan_free(struct ctrl_plan *p)
{
    if (!p)
        return;
    for (unsigned i = 0; i < p->n_nodes; i++)
        plan_report_release(&p->nodes[i].report);
    mem_free(p->nodes);
    mem_free(p->tracks);
    mem_free(p->machines.all);
    mem_free(p->repairs.backoffs);
    plan_progress_release(&p->progress);
    mem_free(p->unreachable);
    plan_lags_release(&p->lags);
    plan_memory_release(p);
    mem_free(p);
}
