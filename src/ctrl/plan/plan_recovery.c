#include "ctrl/plan/plan_recovery.h"

#include "base/array.h"
#include "base/history_id.h"
#include "base/mutant.h"
#include "ctrl/incarnation.h"

/* An epoch numbers a shard's revisions only when the shard is abandoned or revived. The reports show the epochs that
 * the remaining groups know, and this margin covers those that only lost machines knew. It is small because each epoch
 * uses up one of the 2,048 ranges of inode numbers. */
#define LOST_EPOCHS_MAX 64u
/* A node tries the controllers in turn, and waits seconds for each dead one. By this time it has found the leader. */
#define SEARCH_US 15000000u

/* ---- reports ---- */

static uint64_t reported(const struct plan_leader *l, enum ctrl_metric id)
{
    return l->replica ? plan_replica_metric(l->node, l->replica, id) : 0;
}

/* The shards of such a report change only by later decisions of this controller. */
static bool is_reliable(const struct plan_leader *l, const struct ctrl_group *g, uint64_t version)
{
    return reported(l, CTRL_METRIC_SHARDS_EXACT) && reported(l, CTRL_METRIC_RECOVERED) == g->recovery.id &&
           l->node->report.view >= version;
}

/* An abandoned group is outside the config and holds nothing. */
static bool may_have_shards(const struct ctrl_view *v, const struct ctrl_group *g)
{
    return g->in_config ? g->founded : ctrl_view_group_holds(v, g->gid);
}

/* A replica that is not open yet is reported without metrics. */
static bool is_running(const struct plan_node *n, const struct ctrl_report_replica *r)
{
    for (unsigned i = 0; i < n->report.n_metrics; i++)
        if (n->report.metrics[i].id == CTRL_METRIC_TERM && n->report.metrics[i].scope == r - n->report.replicas + 1)
            return true;
    return false;
}

/* After the recovery a node makes an empty replica for each member that the controller still lists. */
static bool may_have_data(const struct plan_node *n, const struct ctrl_group *g, const struct ctrl_member *m)
{
    const struct ctrl_report_replica *r = plan_replica(n, g->gid, g->incarnation, m->id);
    return r && (r->term || r->applied || !is_running(n, r));
}

bool plan_recovery_is_dissolved(const struct ctrl_plan *p, const struct ctrl_view *v, const struct ctrl_group *g,
                                uint64_t now_us)
{
    for (const struct ctrl_member *m = g->members; m < g->members + g->n; m++) {
        const struct plan_node *n = plan_node_fresh(p, m->node, now_us);
        bool is_new = m->founding && !v->recovery.running;
        if (is_new || !n || n->report.view < v->recovery.version || may_have_data(n, g, m))
            return false;
    }
    return v->recovery.id && g->founded;
}

bool plan_recovery_awaits(const struct ctrl_plan *p, const struct ctrl_view *v, const struct ctrl_group *g,
                          uint64_t now_us)
{
    struct plan_leader l = plan_leader(p, g, now_us);
    return !is_reliable(&l, g, ctrl_recovery_version(v)) &&
           (l.replica || (may_have_shards(v, g) && !plan_recovery_is_dissolved(p, v, g, now_us)));
}

static void ask_to_begin(struct plan_round *r, const struct ctrl_group *g, const struct plan_leader *l, uint64_t id)
{
    struct ctrl_command k = {.op = CTRL_RECOVER, .gid = g->gid, .incarnation = g->incarnation, .recovery_id = id};
    if (l->replica) {
        k.fork_parent = l->replica->fork.parent;
        k.fork_index = l->replica->fork.index;
        k.fork_term = l->replica->fork.term;
    }
    plan_ask(r, &k);
}

static void begin_reported(struct plan_round *r)
{
    for (unsigned i = 0; i < r->v->n_groups; i++) {
        const struct ctrl_group *g = &r->v->groups[i];
        uint64_t id = reported(&r->groups[i].leader, CTRL_METRIC_RECOVERED);
        /* An older id comes from lost members that have returned, or from a survivor whose clock is behind. */
        if (id > g->recovery.id || (id && id != g->recovery.id && plan_strength(&r->groups[i].leader).voters == 1))
            ask_to_begin(r, g, &r->groups[i].leader, id);
    }
}

/* ---- groups and members that the controller has missed ---- */

/* True if the replica's group has the number of a known group, but was not founded in the history that the controller's
 * survivor continues. Such a group is not adopted, because incarnations of two histories do not tell which group is
 * newer. Returns false if that history cannot be recognised: a survivor with an empty log has none, and an incarnation
 * does not contain a clock id (P151). */
static bool is_namesake(const struct ctrl_view *v, const struct ctrl_report_replica *replica)
{
    const struct ctrl_group *g = ctrl_view_group(v, replica->gid);
    const struct recovery_fork *fork = &v->recovery.fork;
    if (!history_is_random(v->recovery.id) || !fork->term || history_is_ambiguous(fork->parent))
        return false;
    return g && g->incarnation != replica->incarnation && !history_has_founded(fork->parent, replica->incarnation);
}

/* Proposes CTRL_ADOPT for each reported member that the controller has missed. True if there is such a member. */
static bool adopt_members(struct plan_round *r)
{
    bool due = false;
    ARRAY_FOR_EACH(const struct plan_node, n, r->p->nodes, r->p->n_nodes) {
        for (unsigned i = 0; plan_fresh(n, r->now_us) && i < n->report.n_replicas; i++) {
            const struct ctrl_report_replica *replica = &n->report.replicas[i];
            struct ctrl_command k = {.op = CTRL_ADOPT,
                                     .gid = replica->gid,
                                     .incarnation = replica->incarnation,
                                     .member = replica->member,
                                     .node = n->report.node};
            memcpy(k.addr, n->report.addr, sizeof(k.addr));
            if (!ctrl_recovery_adopts(r->v, &k) || ctrl_command_check(&k, NULL) || is_namesake(r->v, replica) ||
                MUTANT(lost_members_unadopted))
                continue;
            plan_ask(r, &k);
            due = true;
        }
    }
    return due;
}

/* ---- one shard ---- */

struct copy {
    uint64_t gid; /* 0: no group has one. */
    enum kv_shard_state state;
    uint64_t epoch; /* Of its contents. A frozen copy has those of the epoch before its move. */
    const struct shard_lineage *lineage; /* NULL if `gid` is 0. */
};

static struct copy copy_of(uint64_t gid, const struct ctrl_report_shard *s)
{
    if (!s || s->state == KV_NONE || s->state == KV_IMPORTING)
        return (struct copy){0};
    return (struct copy){gid, s->state, s->epoch - (s->state == KV_FROZEN), &s->lineage};
}

/* True if `a` belongs to the life of `b` or descends from `b`, or if there is no `b`. */
static bool continues(struct copy a, struct copy b)
{
    return !b.gid || (a.gid && lineage_continues(a.lineage, b.lineage->life, b.epoch));
}

static bool is_better(struct copy a, struct copy b)
{
    if ((a.state == KV_SERVING) != (b.state == KV_SERVING))
        return a.state == KV_SERVING;
    return a.gid && (!b.gid || (a.epoch > b.epoch && !MUTANT(lost_any_copy)));
}

/* True if no group that has yet to report can have a better copy than `c`. A served copy normally qualifies. But if it
 * was revived, and its group is not the holder, it may be from another history, so it awaits the holder's report. */
static bool is_newest(const struct ctrl_view *v, const struct ctrl_shard *s, struct copy c)
{
    if (c.state == KV_SERVING)
        return c.gid == s->holder || !c.lineage->life;
    return !v->recovery.running && c.gid && c.gid == s->holder && c.epoch >= s->epoch;
}

/* Returns a new epoch for a shard whose known copies have at most `epoch`. After a recovery of the controller, the
 * result also exceeds each epoch at which a group has dropped a shard, because the group imports that shard only at a
 * higher one. An unknown history may have used more epochs than LOST_EPOCHS_MAX covers. */
static uint64_t next_epoch(const struct plan_round *r, uint64_t epoch)
{
    if (!r->v->recovery.running)
        return epoch + 1;
    epoch += LOST_EPOCHS_MAX;
    for (unsigned i = 0; i < r->v->n_groups; i++)
        if (r->groups[i].leader.replica)
            epoch = MAX(epoch, r->groups[i].leader.replica->dropped_epoch);
    return epoch + 1;
}

/* Assigns the shard to the group with the best copy, among the holder's copy and its descendants. */
static void place(struct plan_round *r, uint32_t shard, const bool *reliable, bool all_reported)
{
    const struct ctrl_shard *s = &r->v->shards[shard];
    struct copy best = {0}, held = {0};
    uint64_t epoch = s->epoch;
    for (unsigned i = 0; i < r->v->n_groups; i++)
        if (reliable[i] && r->v->groups[i].gid == s->holder && !MUTANT(rival_chosen))
            held = copy_of(s->holder, plan_shard(&r->groups[i].leader, shard));
    for (unsigned i = 0; i < r->v->n_groups; i++) {
        const struct ctrl_report_shard *found = reliable[i] ? plan_shard(&r->groups[i].leader, shard) : NULL;
        if (!found)
            continue;
        epoch = MAX(epoch, found->epoch);
        const struct copy c = copy_of(r->v->groups[i].gid, found);
        if (continues(c, held) && is_better(c, best))
            best = copy_of(c.gid, found);
    }
    /* A recovered controller may not know the group that has the shard, so it waits longer before it finds none. */
    const bool may_turn_up = !best.gid && r->v->recovery.running && r->now_us < r->p->began_us + SEARCH_US;
    if ((all_reported && !may_turn_up) || is_newest(r->v, s, best))
        plan_ask(r, &(struct ctrl_command){.op = best.state == KV_SERVING ? CTRL_KEEP_SHARD : CTRL_REVIVE_SHARD,
                                           .shard = shard,
                                           .epoch = s->epoch,
                                           .gid = best.gid,
                                           .next_epoch = next_epoch(r, epoch)});
}

/* ---- rivals ---- */

/* True if `c` may have changes that the holder's copy `held` lacks. An empty copy that is prepared for the shard's
 * first holder has no changes, so it is no rival. */
static bool is_rival(const struct ctrl_shard *s, struct copy held, struct copy c)
{
    const bool is_arriving = !s->holder && c.gid == s->target && c.state == KV_PREPARED && c.epoch == s->epoch;
    return !is_arriving && !continues(held, c) && !MUTANT(rival_unnoticed);
}

bool plan_recovery_next_rival(const struct ctrl_plan *p, const struct ctrl_view *v, uint64_t now_us,
                              struct plan_rival *at)
{
    for (; at->group_at < v->n_groups; at->group_at++, at->shard_at = 0) {
        const struct plan_leader l = plan_leader(p, &v->groups[at->group_at], now_us);
        while (l.replica && at->shard_at < l.replica->n_shards) {
            at->gid = v->groups[at->group_at].gid;
            at->copy = &l.replica->shards[at->shard_at++];
            if (at->copy->shard >= v->nshards || v->shards[at->copy->shard].holder == at->gid)
                continue;
            const struct ctrl_shard *s = &v->shards[at->copy->shard];
            const struct ctrl_group *g = ctrl_view_group(v, s->holder);
            const struct plan_leader holder = g ? plan_leader(p, g, now_us) : (struct plan_leader){0};
            if (is_rival(s, copy_of(s->holder, plan_shard(&holder, at->copy->shard)), copy_of(at->gid, at->copy)))
                return true;
        }
    }
    return false;
}

/* True if the rival's epoch is at least the shard's epoch in the view, which another history can cause. The rival's
 * group then ignores the view, because it obeys only an epoch above that of its copy. */
static bool outranks_placement(const struct ctrl_view *v, const struct plan_rival *at)
{
    return copy_of(at->gid, at->copy).epoch >= v->shards[at->copy->shard].epoch;
}

/* Raises the epoch of each shard above those of its rivals. False: no shard has a rival. */
static bool fence_rivals(struct plan_round *r)
{
    bool found = false;
    for (struct plan_rival at = {0}; plan_recovery_next_rival(r->p, r->v, r->now_us, &at); found = true) {
        const struct ctrl_shard *s = &r->v->shards[at.copy->shard];
        if (outranks_placement(r->v, &at) && s->active && !s->target)
            plan_ask(r, &(struct ctrl_command){.op = CTRL_KEEP_SHARD,
                                               .shard = at.copy->shard,
                                               .epoch = s->epoch,
                                               .gid = s->holder,
                                               .next_epoch = at.copy->epoch + 1});
    }
    return found;
}

bool plan_recovery_awaits_user(const struct ctrl_plan *p, const struct ctrl_view *v, uint64_t now_us)
{
    bool found = false;
    if (!ctrl_recovery_runs(v) || ctrl_recovery_doubts(v) || !ctrl_plan_settled_in(p, now_us))
        return false;
    ARRAY_FOR_EACH(const struct ctrl_group, g, v->groups, v->n_groups)
        if (plan_recovery_awaits(p, v, g, now_us))
            return false;
    for (struct plan_rival at = {0}; plan_recovery_next_rival(p, v, now_us, &at); found = true)
        if (at.copy->state == KV_SERVING || outranks_placement(v, &at))
            return false;
    return found;
}

/* ---- the round ---- */

static void end_all(struct plan_round *r)
{
    struct ctrl_group g;
    for (unsigned i = 0; ctrl_view_group_at(r->v, i, &g); i++)
        if (g.recovery.running)
            plan_ask(r, &(struct ctrl_command){.op = CTRL_RECOVERED,
                                               .gid = g.gid,
                                               .incarnation = g.incarnation,
                                               .recovery_id = g.recovery.id});
}

void plan_recovery(struct plan_round *r)
{
    const struct ctrl_view *v = r->v;
    begin_reported(r);
    if (!ctrl_recovery_runs(v))
        return;
    /* A node of an unknown group needs some time to find this leader. */
    bool all_reported = !adopt_members(r) && ctrl_plan_settled_in(r->p, r->now_us), in_doubt = false;
    bool reliable[GROUPS_MAX];
    uint64_t version = ctrl_recovery_version(v);
    for (unsigned i = 0; i < v->n_groups; i++) {
        reliable[i] = is_reliable(&r->groups[i].leader, &v->groups[i], version);
        all_reported &= reliable[i] || !plan_recovery_awaits(r->p, v, &v->groups[i], r->now_us);
    }
    for (uint32_t s = 0; s < v->nshards; s++) {
        in_doubt |= v->shards[s].recovery.in_doubt;
        if (v->shards[s].recovery.in_doubt)
            place(r, s, reliable, all_reported);
    }
    if (all_reported && !in_doubt && !fence_rivals(r))
        end_all(r);
}
