/* The commands of a recovery, as drawn in recovery.h. */
#include "base/array.h"
#include "base/history_id.h"
#include "base/mutant.h"
#include "ctrl/incarnation.h"
#include "ctrl/snapshot/machine.h"
#include "ctrl/state.h"

/* The lost part of the controller's log has given out fewer numbers than these. */
#define LOST_MEMBERS_MAX 10000u
#define LOST_SNAPSHOTS_MAX (1ull << 32)
#define LOST_VERSIONS_MAX (1ull << 32)
#define RANDOM_MEMBERS (1u << 24)

bool ctrl_recovery_runs(const struct ctrl_view *v)
{
    for (unsigned i = 0; i < v->n_groups; i++)
        if (v->groups[i].recovery.running)
            return true;
    return v->recovery.running;
}

bool ctrl_recovery_doubts(const struct ctrl_view *v)
{
    for (uint32_t i = 0; i < v->nshards; i++)
        if (v->shards[i].recovery.in_doubt)
            return true;
    return false;
}

uint64_t ctrl_recovery_version(const struct ctrl_view *v)
{
    uint64_t version = v->recovery.version;
    for (unsigned i = 0; i < v->n_groups; i++)
        version = MAX(version, v->groups[i].recovery.version);
    return version;
}

bool ctrl_recovery_defers(const struct ctrl_view *v, const struct ctrl_command *k)
{
    if (k->op == CTRL_RETIRE) /* A group that has left may have the only copy of a shard. */
        return ctrl_recovery_runs(v);
    if (k->op == CTRL_BIND)
        return k->gid && v->recovery.running;
    if (k->op < CTRL_PREPARE || k->op > CTRL_ABORT || k->shard >= v->nshards)
        return false;
    const struct ctrl_shard *s = &v->shards[k->shard];
    return s->recovery.in_doubt || (k->op == CTRL_ABORT && ctrl_shard_revives(s));
}

static struct ctrl_recovery *recovery_of(struct ctrl *c, const struct ctrl_members *owner)
{
    return owner->group ? &owner->group->recovery : &c->view.recovery;
}

/* ---- the beginning ---- */

static void doubt(struct ctrl *c, uint32_t shard)
{
    struct ctrl_shard *s = &c->view.shards[shard];
    s->recovery.in_doubt = true;
    s->active = false;
    ctrl_rows_put_shard(c, shard);
}

static void begin_for_group(struct ctrl *c, uint64_t gid)
{
    for (uint32_t i = 0; i < c->view.nshards; i++) {
        const struct ctrl_shard *s = &c->view.shards[i];
        if (s->holder == gid)
            doubt(c, i);
        else if (s->target == gid && !s->recovery.in_doubt)
            ctrl_apply_abort(c, &(struct ctrl_command){.shard = i, .epoch = s->epoch}, &(struct ctrl_result){0});
    }
}

/* Returns the first version of the history. Versions rank like the ids of histories, so nodes and mounts prefer the
 * views of the later of two survivors. Incarnations are made from this version too. */
static uint64_t first_version(const struct ctrl *c, uint64_t id)
{
    if (!history_is_random(id))
        return MAX(c->view.version + LOST_VERSIONS_MAX, id * VERSIONS_PER_SECOND_MAX);
    return MAX(c->view.version + VERSIONS_PER_SECOND_MAX, history_lowest_version(id));
}

/* Skips the numbers that the lost part of the log may have given out, and then a random amount, because another
 * survivor may skip from the same point (P151). */
static void begin_for_controller(struct ctrl *c, uint64_t id)
{
    struct fs_snapshots *snapshots = &c->snapshots;
    const uint32_t random = history_is_random(id) && !MUTANT(twin_controllers) ? (uint32_t)id : 0;
    c->view.version = first_version(c, id);
    c->member_next += LOST_MEMBERS_MAX + random % RANDOM_MEMBERS;
    snapshots->last_id += MUTANT(lost_snapshot_ids) ? 0 : LOST_SNAPSHOTS_MAX + random;
    if (snapshots->pending.id)
        snapshots->pending.id = snapshots->last_id;
    ctrl_rows_put_snapshot_state(c);
    for (uint32_t i = 0; i < c->view.nshards && !MUTANT(lost_placement_believed); i++)
        doubt(c, i);
}

/* Removes each member that was added to replace an old copy at the same address (CTRL_RENEW), and has no node yet. If
 * that old copy has become the survivor, its successor would never get a node, and would block all changes of members.
 * The planner adds the successors of the other old copies again. */
static void drop_unbound_renewals(const struct ctrl_members *all)
{
    for (unsigned i = *all->n; i-- > 0;) {
        const struct ctrl_member *m = &all->all[i], *old = ctrl_members_find(all, m->replaces);
        if (m->node || !old || strcmp(m->addr, old->addr) != 0)
            continue;
        array_remove(all->all, all->n, sizeof(*all->all), i);
        all->all[*all->n] = (struct ctrl_member){0};
    }
}

static void begin(struct ctrl *c, const struct ctrl_command *k, struct ctrl_result *r)
{
    struct ctrl_members owner;
    if (!ctrl_members_named(c, k, &owner, r))
        return;
    struct ctrl_recovery *recovery = recovery_of(c, &owner);
    if (!k->recovery_id || (k->gid && recovery->id == k->recovery_id)) {
        ctrl_refuse(r, RGKV_STALE, "this recovery of group %lu is known", k->gid);
        return;
    }
    if (k->gid)
        begin_for_group(c, k->gid);
    else
        begin_for_controller(c, k->recovery_id);
    *recovery = (struct ctrl_recovery){.id = k->recovery_id, .version = c->view.version + 1, .running = true};
    if (k->fork_term) { /* Since FORMAT_GUIDED. */
        recovery->fork = (struct recovery_fork){k->fork_parent, k->fork_index, k->fork_term};
        drop_unbound_renewals(&owner);
    }
    ctrl_snapshots_lose_shards(c);
    ctrl_members_store(c, &owner);
}

/* ---- members that the controller has missed ---- */

static void adopt_into_config(struct ctrl *c, const struct ctrl_group *g, bool is_new, struct ctrl_result *r)
{
    struct ctrl_join_group listed = {.gid = g->gid, .n = g->n};
    struct ctrl_config next;
    if (!is_new && !g->in_config)
        return;
    for (unsigned i = 0; i < g->n; i++)
        addr_copy(listed.addrs[i], g->members[i].addr);
    ctrl_config_next(c, &next);
    bool joins = !ctrl_config_has(&next, g->gid);
    if (!joins)
        ctrl_config_remove(&next, g->gid);
    ctrl_config_add(&next, &listed, g->incarnation);
    if (joins)
        ctrl_config_repair(c, &next);
    ctrl_config_install(c, &next, r);
}

/* A node is one member of a group, so an older member of that node has been replaced. */
static void forget_predecessor(struct ctrl *c, struct ctrl_group *g, const struct ctrl_command *k)
{
    for (unsigned i = g->n; i-- > 0;) {
        if (g->members[i].node != k->node || g->members[i].id > k->member)
            continue;
        ctrl_bury_later(c, &(struct ctrl_tombstone){g->gid, g->incarnation, g->members[i].id, k->node});
        array_remove(g->members, &g->n, sizeof(*g->members), i);
    }
}

bool ctrl_recovery_adopts(const struct ctrl_view *v, const struct ctrl_command *k)
{
    const struct ctrl_group *g = ctrl_view_group(v, k->gid);
    if (!v->recovery.running || !k->gid || !k->member)
        return false;
    ARRAY_FOR_EACH(const struct ctrl_tombstone, t, v->tombstones, v->n_tombstones)
        if (t->gid == k->gid && t->incarnation == k->incarnation && t->member == k->member)
            return false;
    if (!g || g->incarnation != k->incarnation)
        return g ? g->incarnation < k->incarnation : v->n_groups < GROUPS_MAX;
    const struct ctrl_member *m = ctrl_member_find(g->members, g->n, k->member);
    return m ? !m->node : g->n < MEMBERS_MAX;
}

static void adopt(struct ctrl *c, const struct ctrl_command *k, struct ctrl_result *r)
{
    struct ctrl_members all;
    if (!ctrl_recovery_adopts(&c->view, k)) {
        ctrl_refuse(r, RGKV_STALE, "member %lu of group %lu is not adopted", k->member, k->gid);
        return;
    }
    struct ctrl_group *g = ctrl_view_group_mut(&c->view, k->gid);
    bool is_new = !g || g->incarnation != k->incarnation;
    g = g ? g : ctrl_view_group_add(&c->view, k->gid);
    if (is_new)
        *g = (struct ctrl_group){.gid = k->gid, .incarnation = k->incarnation};
    forget_predecessor(c, g, k);
    ctrl_members_of(c, k->gid, &all);
    struct ctrl_member *m = ctrl_members_find(&all, k->member);
    if (!m) {
        m = &g->members[g->n++];
        *m = (struct ctrl_member){.id = k->member};
    }
    m->node = k->node;
    addr_copy(m->addr, k->addr);
    g->founded = true; /* Only a founded group has replicas. */
    ctrl_members_store(c, &all);
    adopt_into_config(c, g, is_new, r);
}

/* ---- shards ---- */

static enum shard_loss loss_of(const struct ctrl_shard *s, const struct ctrl_command *k)
{
    if (k->op == CTRL_KEEP_SHARD || (!s->holder && !k->gid))
        return SHARD_LOSS_NONE;
    return !k->gid ? SHARD_LOSS_ALL : k->gid == s->holder ? SHARD_LOSS_RECENT : SHARD_LOSS_OTHER_COPY;
}

/* True if the command only raises the epoch of a served shard that is not moving. That is how rivals are fenced. */
static bool only_raises_epoch(const struct ctrl_view *v, const struct ctrl_shard *s, const struct ctrl_command *k)
{
    return v->format >= FORMAT_HISTORIES && k->op == CTRL_KEEP_SHARD && k->gid == s->holder && s->active && !s->target;
}

static void place(struct ctrl *c, const struct ctrl_command *k, struct ctrl_result *r)
{
    struct ctrl_shard *s = k->shard < c->view.nshards ? &c->view.shards[k->shard] : NULL;
    if (!s || !(s->recovery.in_doubt || only_raises_epoch(&c->view, s, k)) || s->epoch != k->epoch ||
        k->next_epoch <= s->epoch || (k->gid && !ctrl_view_group(&c->view, k->gid))) {
        ctrl_refuse(r, RGKV_STALE, "shard %u is not in doubt at epoch %lu", k->shard, k->epoch);
        return;
    }
    s->recovery = (struct shard_recovery){.loss = MAX(s->recovery.loss, loss_of(s, k))};
    if (k->op == CTRL_REVIVE_SHARD)
        ctrl_snapshots_lose_scope(c, k->shard);
    s->holder = k->gid;
    s->target = k->op == CTRL_REVIVE_SHARD ? k->gid : 0;
    s->epoch = k->next_epoch;
    s->active = false;
    ctrl_drops_remove(c, k->gid, k->shard);
    ctrl_rows_put_shard(c, k->shard);
    c->view_changed = true;
}

/* ---- the end ---- */

/* Founders that were removed in the lost part of the log must not found their group a second time (P1). */
static void forget_founders(struct ctrl *c)
{
    ARRAY_FOR_EACH(struct ctrl_group, g, c->view.groups, c->view.n_groups) {
        for (unsigned i = 0; g->founded && i < g->n; i++)
            g->members[i].founding = false;
        ctrl_rows_put_group(c, g);
    }
}

static void end(struct ctrl *c, const struct ctrl_command *k, struct ctrl_result *r)
{
    struct ctrl_members owner;
    if (!ctrl_members_named(c, k, &owner, r))
        return;
    struct ctrl_recovery *recovery = recovery_of(c, &owner);
    if (!recovery->running || recovery->id != k->recovery_id || ctrl_recovery_doubts(&c->view)) {
        ctrl_refuse(r, RGKV_STALE, "this recovery of group %lu cannot end now", k->gid);
        return;
    }
    recovery->running = false;
    if (!k->gid)
        forget_founders(c);
    ctrl_members_store(c, &owner);
}

/* Ends all recoveries on the user's order, whereupon the groups delete their rivals. The order names the recovery that
 * the user has seen, because a later one may have other rivals (P152). */
static void give_up_rivals(struct ctrl *c, const struct ctrl_command *k, struct ctrl_result *r)
{
    struct ctrl_group g;
    if (k->epoch != ctrl_recovery_version(&c->view) || !ctrl_recovery_runs(&c->view)) {
        ctrl_refuse(r, RGKV_STALE, "no running recovery has this number: .ctrl/status shows the current command");
        return;
    }
    r->config_num = c->config.num;
    for (unsigned i = 0; ctrl_view_group_at(&c->view, i, &g); i++) {
        const struct ctrl_command last = {.gid = g.gid, .incarnation = g.incarnation, .recovery_id = g.recovery.id};
        if (g.recovery.running)
            end(c, &last, r);
    }
}

static void acknowledge(struct ctrl *c, struct ctrl_result *r)
{
    struct ctrl_members owner;
    if (ctrl_recovery_runs(&c->view)) {
        ctrl_refuse(r, RGKV_BUSY, "the recovery has not ended: .ctrl/status says what it waits for");
        return;
    }
    r->config_num = c->config.num;
    for (unsigned i = 0; i <= c->view.n_groups; i++) {
        ctrl_members_of(c, i ? c->view.groups[i - 1].gid : 0, &owner);
        if (!recovery_of(c, &owner)->id)
            continue;
        recovery_of(c, &owner)->acknowledged = true;
        ctrl_members_store(c, &owner);
    }
    for (uint32_t i = 0; i < c->view.nshards; i++) {
        if (!c->view.shards[i].recovery.loss)
            continue;
        c->view.shards[i].recovery.loss = SHARD_LOSS_NONE;
        ctrl_rows_put_shard(c, i);
    }
}

void ctrl_apply_recovery(struct ctrl *c, const struct ctrl_command *k, struct ctrl_result *r)
{
    if (c->view.format < FORMAT_RECOVERY)
        ctrl_refuse(r, RGKV_NOT_PERMITTED, RECOVERY_NEEDS_UPGRADE);
    else if (k->op == CTRL_RECOVER)
        begin(c, k, r);
    else if (k->op == CTRL_ADOPT)
        adopt(c, k, r);
    else if (k->op == CTRL_RECOVERED)
        end(c, k, r);
    else if (k->op == CTRL_ACKNOWLEDGE && k->epoch && c->view.format >= FORMAT_HISTORIES)
        give_up_rivals(c, k, r);
    else if (k->op == CTRL_ACKNOWLEDGE)
        acknowledge(c, r);
    else
        place(c, k, r);
}
