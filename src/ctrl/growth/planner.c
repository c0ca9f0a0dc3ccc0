/* One rule balances the data. A further byte costs fill³ on a disk, so the *strain* of a disk is limit × fill⁴ / 4.
 * A step's *gain* is the strain that it takes off all disks:
 *
 *     replacing a member                            copies the group once
 *     moving a shard to another group               copies the shard to each member
 *     founding a group, and moving a shard there    the same
 *
 * A step *pays* if it gains at least GAIN_PER_BYTE_MIN for each copied byte.
 * Replacements copy the least, so shards move only if no replacement pays. Among the steps that pay, balancing takes
 * the one with the most gain for each copied byte.
 *
 * Crowding (crowding.h) ranks above strain: a group that crowds a disk gets a larger disk even if the step does not
 * pay. *Evictions* may come first: they move the members of other groups off the larger disk, and need not pay either.
 * Only steps that restore copies may raise the crowding. Balancing ends, because each step restores copies, lowers the
 * crowding, prepares that by an eviction, or lowers the strain.
 *
 * The other steps give a machine its first group, remove a group that no machine needs, or deal out empty shards. */
#include "base/array.h"
#include "base/disk_marks.h"
#include "base/mutant.h"
#include "ctrl/growth/crowding.h"
#include "ctrl/growth/planner.h"

#include <float.h>

#define GAIN_PER_BYTE_MIN 0.05 /* So no data moves while all disks are less than 37 % full. */
#define WEIGHT_OF_MOVE 1.5     /* Against 1 for a replacement, because a moved byte also passes through the logs. */
#define WEIGHT_OF_FOUNDING 1.6 /* Existing groups are preferred. */
#define PRICE_OF_MISSING_COPY 10.0
#define STEP_COST_BYTES (1u << 20) /* Fixed cost of a step, in copied bytes, so that tiny shards do not move. */
/* Steps are ranked as if each also copied this part of the source's group. So a large step goes before many
 * small ones. */
#define RANK_COST_PARTS 16.0
#define QUOTA_TOLERANCE 1.5    /* Empty shards move if a group is off its quota by this factor. */
#define CROWDING_GAIN_PARTS 8u /* A group goes to a larger disk if the crowding falls by 1/8 of the group's size. */
#define GROWTH_ROOM_PARTS 4u   /* If possible, evictions leave room for the group to grow by 1/4 during its copy. */
#define NO_RANK (-DBL_MAX)

static const struct growth_step no_step;

struct search {
    const struct layout *l;
    enum step_reason reason;
    struct growth_step best;
    double best_rank;
    const struct layout_group *roomy; /* Its disks count as having room. Only planner_blockage() sets it. */
    bool takes_losses;                /* Steps need not pay. */
};

/* ---- the rule ---- */

/* The strain that `bytes` add to a disk that holds `base_bytes`. after⁴ - before⁴ is factored to keep its precision. */
static double strain(const struct layout_disk *d, uint64_t base_bytes, uint64_t bytes)
{
    double limit = (double)MAX(d->limit_bytes, STEP_COST_BYTES);
    double before = (double)base_bytes / limit, after = (double)(base_bytes + bytes) / limit;
    return (double)bytes * (before + after) * (before * before + after * after) / 4;
}

static double cost(const struct layout_disk *d, uint64_t bytes) { return strain(d, d->used_bytes, bytes); }
static double relief(const struct layout_disk *d, uint64_t bytes) { return strain(d, d->used_bytes - bytes, bytes); }

/* The better a step, the higher its rank. NO_RANK: the step does not pay. */
static double rank_of(const struct search *s, const struct layout_group *source, double gain, double copied_bytes)
{
    double copied = copied_bytes + STEP_COST_BYTES;
    if (gain < GAIN_PER_BYTE_MIN * copied && !s->takes_losses)
        return NO_RANK;
    return gain / (copied + (double)source->bytes / RANK_COST_PARTS);
}

static bool is_best(const struct search *s, double rank) { return rank > (s->best.kind ? s->best_rank : NO_RANK); }

/* ---- what is allowed ---- */

static bool takes_bytes(const struct search *s, const struct layout_disk *d, uint64_t needed_bytes)
{
    bool is_usable = d->use == USE_ALL && !d->is_slow;
    bool is_roomy = s->roomy && layout_group_has_disk(s->roomy, (unsigned)(d - s->l->disks));
    return is_usable && d->is_healthy &&
           (needed_bytes <= layout_room_bytes(d) || is_roomy || MUTANT(growth_ignores_room));
}

/* True if `disk` may join the group, in the place of the disk `replaced` or of LAYOUT_NO_DISK. */
static bool may_join(const struct search *s, const struct layout_group *g, unsigned disk, unsigned replaced,
                     uint64_t needed_bytes)
{
    const struct layout_disk *d = &s->l->disks[disk];
    return layout_keeps_machines_apart(s->l, g, disk, replaced) && d->n_groups < PLANNER_GROUPS_PER_DISK_MAX &&
           takes_bytes(s, d, needed_bytes);
}

/* A disk of both groups needs the room too, because it holds the shard twice until the move ends. */
static bool may_receive(const struct search *s, const struct layout_group *to, unsigned copies, uint64_t needed_bytes)
{
    for (unsigned i = 0; i < to->n; i++)
        if (!takes_bytes(s, &s->l->disks[to->disks[i]], needed_bytes))
            return false;
    return layout_group_may_receive(s->l, to, copies);
}

/* True if balancing may take data from the group. */
static bool is_source(const struct search *s, const struct layout_group *g)
{
    return g->is_measured && !g->is_busy && layout_draining_disk(s->l, g) == LAYOUT_NO_DISK;
}

/* ---- steps that copy data ---- */

static struct growth_step replacement(const struct search *s, const struct layout_group *g, unsigned old, unsigned disk)
{
    return (struct growth_step){STEP_REPLACE, s->reason, g->gid, .n_nodes = 2,
                                .nodes = {s->l->disks[old].node, s->l->disks[disk].node}};
}

static void try_replacing(struct search *s, const struct layout_group *g, unsigned replaced)
{
    const struct layout_disk *old = &s->l->disks[replaced];
    for (unsigned disk = 0; disk < s->l->n_disks; disk++) {
        const struct layout_disk *d = &s->l->disks[disk];
        if (!may_join(s, g, disk, replaced, disk_copy_bytes(g->bytes)))
            continue;
        double rank = rank_of(s, g, relief(old, g->bytes) - cost(d, g->bytes), (double)g->bytes);
        if (is_best(s, rank) && crowding_gain_of_replacement(s->l, g, replaced, disk) >= 0) {
            s->best = replacement(s, g, replaced, disk);
            s->best_rank = rank;
        }
    }
}

static void try_members(struct search *s)
{
    ARRAY_FOR_EACH(const struct layout_group, g, s->l->groups, s->l->n_groups)
        for (unsigned i = 0; i < g->n && is_source(s, g); i++)
            if (g->takes_shards && g->n_shards > g->n_empty)
                try_replacing(s, g, g->disks[i]);
}

/* The strain that `bytes` of the group `from` have on the disk after their move. */
static double cost_after_move(const struct layout *l, const struct layout_group *from, unsigned disk, uint64_t bytes)
{
    return layout_group_has_disk(from, disk) ? relief(&l->disks[disk], bytes) : cost(&l->disks[disk], bytes);
}

static double gain_of_move(const struct layout *l, const struct layout_group *from, const struct layout_group *to,
                           uint64_t bytes)
{
    unsigned missing_copies = l->copies - MIN(l->copies, from->n);
    double gain = missing_copies * PRICE_OF_MISSING_COPY * (double)bytes;
    for (unsigned i = 0; i < from->n; i++)
        gain += relief(&l->disks[from->disks[i]], bytes);
    for (unsigned i = 0; i < to->n; i++)
        gain -= cost_after_move(l, from, to->disks[i], bytes);
    return gain;
}

/* Fills up the new group `g` with the cheapest disks for `bytes` of the group `from`. False: there are too few. */
static bool choose_founders(const struct search *s, struct layout_group *g, const struct layout_group *from,
                            uint64_t bytes)
{
    const uint64_t needed_bytes = disk_move_bytes(bytes) + LAYOUT_GROUP_BYTES;
    while (g->n < s->l->copies) {
        unsigned best = LAYOUT_NO_DISK;
        for (unsigned disk = 0; disk < s->l->n_disks; disk++)
            if (may_join(s, g, disk, LAYOUT_NO_DISK, needed_bytes) &&
                (best == LAYOUT_NO_DISK ||
                 cost_after_move(s->l, from, disk, bytes) < cost_after_move(s->l, from, best, bytes)))
                best = disk;
        if (best == LAYOUT_NO_DISK)
            return false;
        g->disks[g->n++] = best;
    }
    return s->l->n_groups && s->l->n_groups < GROUPS_MAX && g->n >= from->n;
}

/* True if the move is the best step so far. This function then stores the rank, and the caller stores the step.
 * Only a move that restores copies may raise the crowding. */
static bool move_improves(struct search *s, const struct layout_shard *shard, const struct layout_group *to,
                          double weight)
{
    const struct layout_group *from = &s->l->groups[shard->group];
    double rank = rank_of(s, from, gain_of_move(s->l, from, to, shard->bytes), weight * to->n * (double)shard->bytes);
    bool restores_copies = from->n < s->l->copies;
    if (!is_best(s, rank) || (!restores_copies && crowding_gain_of_move(s->l, shard, to) < 0))
        return false;
    s->best_rank = rank;
    return true;
}

static void try_moving(struct search *s, const struct layout_shard *shard)
{
    const struct layout_group *from = &s->l->groups[shard->group];
    const uint64_t bytes = shard->bytes;
    struct layout_group founded = {0};
    if (shard->is_empty || !is_source(s, from))
        return;
    ARRAY_FOR_EACH(const struct layout_group, to, s->l->groups, s->l->n_groups)
        if (to != from && !to->is_busy && may_receive(s, to, from->n, disk_move_bytes(bytes)) &&
            move_improves(s, shard, to, WEIGHT_OF_MOVE))
            s->best = (struct growth_step){STEP_MOVE, s->reason, to->gid, .n_shards = 1, .shards = {shard->number}};
    if (choose_founders(s, &founded, from, bytes) && move_improves(s, shard, &founded, WEIGHT_OF_FOUNDING)) {
        s->best = layout_founding(s->l, &founded, s->reason);
        s->best.shards[s->best.n_shards++] = shard->number;
    }
}

/* ---- a group that outgrows a disk ---- */

static int64_t crowding_gain_min(const struct layout_group *g)
{
    return (int64_t)(g->bytes / CROWDING_GAIN_PARTS + STEP_COST_BYTES);
}

/* Applies the best-ranked eviction from `disk` to `trial`, and returns that step, or no_step. Adds the evicted member's
 * size to *copied_bytes. */
static struct growth_step evict(struct layout *trial, unsigned disk, uint64_t *copied_bytes)
{
    struct search s = {trial, REASON_BALANCE, .takes_losses = true};
    struct layout_disk *d = &trial->disks[disk];
    ARRAY_FOR_EACH(const struct layout_group, g, trial->groups, trial->n_groups)
        if (layout_group_has_disk(g, disk) && is_source(&s, g) && g->takes_shards &&
            (g->n_shards > g->n_empty || d->n_groups >= PLANNER_GROUPS_PER_DISK_MAX))
            try_replacing(&s, g, disk);
    if (!s.best.kind)
        return no_step;
    uint64_t bytes = d->used_bytes;
    layout_apply(trial, &s.best);
    bytes -= d->used_bytes;
    d->free_bytes = MIN(d->free_bytes, d->limit_bytes) + bytes;
    layout_disk(trial, s.best.nodes[1])->free_bytes -= bytes;
    *copied_bytes += bytes;
    return s.best;
}

/* True if `disk` has `needed_bytes` of room, and lowers the crowding enough in the place of `old`. */
static bool relieves(const struct layout *l, const struct layout_group *g, unsigned old, unsigned disk,
                     uint64_t needed_bytes)
{
    return may_join(&(struct search){l, REASON_BALANCE}, g, disk, old, needed_bytes) &&
           crowding_gain_of_replacement(l, g, old, disk) >= crowding_gain_min(g);
}

/* Plans evictions from `disk` until `disk` can replace `old` in the group. If this plan copies the least so far, its
 * first step becomes s->best. Each step makes the rest of its plan cheaper, so the next round chooses the same plan,
 * although the planner keeps no state. */
static void try_larger_disk(struct search *s, const struct layout_group *group, unsigned old, unsigned disk)
{
    struct layout trial = layout_copy(s->l);
    const struct layout_group *g = &trial.groups[group - s->l->groups];
    struct growth_step first = no_step;
    uint64_t copied_bytes = g->bytes;
    while (!relieves(&trial, g, old, disk, g->bytes + g->bytes / GROWTH_ROOM_PARTS)) {
        if (relieves(&trial, g, old, disk, disk_copy_bytes(g->bytes)))
            trial.disks[old].use = USE_NONE; /* The group needs room to grow on the old disk, too. */
        struct growth_step eviction = evict(&trial, disk, &copied_bytes);
        if (!eviction.kind)
            break;
        first = first.kind ? first : eviction;
    }
    if (is_best(s, -(double)copied_bytes) && relieves(&trial, g, old, disk, disk_copy_bytes(g->bytes))) {
        s->best = first.kind ? first : replacement(s, g, old, disk);
        s->best_rank = -(double)copied_bytes;
    }
    layout_release(&trial);
}

static void try_larger_disks(struct search *s, const struct layout_group *g, unsigned old)
{
    const struct layout *l = s->l;
    const uint64_t limit_bytes = l->disks[old].limit_bytes;
    if (g->bytes < limit_bytes / 2 || crowding_by_group(l, g, old) < crowding_gain_min(g))
        return;
    for (unsigned disk = 0; disk < l->n_disks; disk++)
        if (l->disks[disk].limit_bytes >= limit_bytes + (uint64_t)crowding_gain_min(g) &&
            !layout_group_has_disk(g, disk))
            try_larger_disk(s, g, old, disk);
}

/* Crowding comes first, because a step that pays could undo an eviction. */
static struct growth_step balance_data(const struct layout *l)
{
    struct search s = {l, REASON_BALANCE};
    ARRAY_FOR_EACH(const struct layout_group, g, l->groups, l->n_groups)
        for (unsigned i = 0; i < g->n && is_source(&s, g) && g->takes_shards; i++)
            try_larger_disks(&s, g, g->disks[i]);
    if (!s.best.kind)
        try_members(&s);
    if (s.best.kind)
        return s.best;
    for (unsigned i = 0; i < l->n_shards; i++)
        try_moving(&s, &l->shards[i]);
    return s.best;
}

/* ---- the number of groups ---- */

struct growth_step planner_new_machine(const struct layout *l)
{
    const struct search s = {l, REASON_NEW_MACHINE};
    for (unsigned disk = 0; disk < l->n_disks; disk++) {
        struct layout_group g = {.n = 1, .disks = {disk}};
        if (!l->disks[disk].n_groups && takes_bytes(&s, &l->disks[disk], disk_move_bytes(STEP_COST_BYTES)) &&
            choose_founders(&s, &g, &(struct layout_group){0}, LAYOUT_GROUP_BYTES))
            return layout_founding(l, &g, s.reason);
    }
    return no_step;
}

/* One group for the first `copies` machines, and one for each further machine. The cluster may have more, because only
 * groups without data retire. */
static unsigned groups_wanted(const struct layout *l)
{
    unsigned members = 0;
    ARRAY_FOR_EACH(const struct layout_disk, d, l->disks, l->n_disks)
        members += d->n_groups > 0;
    return 1 + members - MIN(members, l->copies);
}

/* The room of the group's fullest disk, or 0 if the group may get no shards. */
static uint64_t group_room_bytes(const struct layout *l, const struct layout_group *g)
{
    uint64_t room = UINT64_MAX;
    for (unsigned i = 0; i < g->n; i++)
        room = MIN(room, layout_room_bytes(&l->disks[g->disks[i]]));
    return may_receive(&(struct search){l, REASON_EMPTY_SHARDS}, g, 1, STEP_COST_BYTES) ? room : 0;
}

/* True if the group has no data, is no machine's only group, and another group has at least half as much room. */
static bool is_dispensable(const struct layout *l, const struct layout_group *g)
{
    if (g->n_shards != g->n_empty || !g->takes_shards || g->is_busy)
        return false;
    for (unsigned i = 0; i < g->n; i++)
        if (l->disks[g->disks[i]].n_groups == 1)
            return false;
    ARRAY_FOR_EACH(const struct layout_group, other, l->groups, l->n_groups)
        if (other != g && group_room_bytes(l, other) >= group_room_bytes(l, g) / 2)
            return true;
    return false;
}

/* Returns the group that retires next, or NULL. The choice stays the same while that group gives up its shards. */
static const struct layout_group *surplus_group(const struct layout *l)
{
    const struct layout_group *surplus = NULL;
    if (l->n_groups <= groups_wanted(l))
        return NULL;
    ARRAY_FOR_EACH(const struct layout_group, g, l->groups, l->n_groups)
        if ((!surplus || g->n_shards < surplus->n_shards) && is_dispensable(l, g))
            surplus = g;
    return surplus;
}

/* With as many machines as copies, all groups are on the same disks. One group then needs the fewest syncs. */
static struct growth_step merge(const struct layout *l)
{
    struct search s = {l, REASON_FEWER_GROUPS, {STEP_MOVE, REASON_FEWER_GROUPS}};
    const struct layout_group *to = NULL;
    uint64_t needed_bytes = 0;
    ARRAY_FOR_EACH(const struct layout_group, g, l->groups, l->n_groups)
        if (may_receive(&s, g, 1, 0) && (!to || g->bytes / STEP_COST_BYTES > to->bytes / STEP_COST_BYTES))
            to = g;
    if (!to)
        return no_step;
    s.best.gid = to->gid;
    ARRAY_FOR_EACH(const struct layout_shard, shard, l->shards, l->n_shards) {
        const struct layout_group *from = &l->groups[shard->group];
        uint64_t more_bytes = shard->is_empty ? 0 : disk_move_bytes(shard->bytes);
        if (from == to || s.best.n_shards == STEP_SHARDS_MAX ||
            !may_receive(&s, to, from->n, needed_bytes + more_bytes))
            continue;
        s.best.shards[s.best.n_shards++] = shard->number;
        needed_bytes += more_bytes;
    }
    return s.best.n_shards ? s.best : no_step;
}

struct growth_step planner_balance(const struct layout *l)
{
    struct growth_step step = balance_data(l);
    if (step.kind)
        return step;
    const struct layout_group *surplus = surplus_group(l);
    if (surplus && !surplus->n_shards)
        return (struct growth_step){STEP_RETIRE, REASON_FEWER_GROUPS, surplus->gid};
    return groups_wanted(l) == 1 ? merge(l) : no_step;
}

static bool receives(const struct layout *l, const struct growth_step *step, unsigned disk)
{
    ARRAY_FOR_EACH(const struct layout_group, g, l->groups, l->n_groups)
        if (g->gid == step->gid)
            return layout_group_has_disk(g, disk);
    for (unsigned i = 0; i < step->n_nodes; i++)
        if (step->nodes[i] == l->disks[disk].node)
            return true;
    return false;
}

struct blockage planner_blockage(const struct layout *l)
{
    struct search s = {l, REASON_BALANCE};
    struct blockage worst = {0};
    uint64_t needed_bytes = 0;
    for (unsigned i = l->n_shards; !s.best.kind && i-- > 0;) {
        s.roomy = &l->groups[l->shards[i].group];
        needed_bytes = disk_move_bytes(l->shards[i].bytes) + LAYOUT_GROUP_BYTES;
        try_moving(&s, &l->shards[i]);
    }
    for (unsigned disk = 0; s.best.kind && disk < l->n_disks; disk++) {
        const struct layout_disk *d = &l->disks[disk];
        if (receives(l, &s.best, disk) && layout_shortfall(d, needed_bytes) > worst.missing_bytes)
            worst = (struct blockage){d->node, layout_shortfall(d, needed_bytes)};
    }
    return worst.node && !balance_data(l).kind ? worst : (struct blockage){0};
}

/* ---- empty shards ---- */

/* A group's *quota* is its share of the empty shards, in proportion to its room. */
struct quota {
    const struct layout_group *group;
    double shards, excess; /* `excess` is negative if the group has fewer. */
};

static struct growth_step give_empty_shards(const struct layout *l, struct quota from, struct quota to)
{
    struct growth_step step = {STEP_MOVE, REASON_EMPTY_SHARDS, to.group->gid};
    bool is_far_off =
        from.group->n_empty > from.shards * QUOTA_TOLERANCE || to.group->n_empty < to.shards / QUOTA_TOLERANCE;
    if (from.shards > 0 && (!is_far_off || from.excess - to.excess < 2)) /* A smaller difference could swing back. */
        return no_step;
    unsigned count = (unsigned)MAX(1, MIN(MIN(from.excess, -to.excess), STEP_SHARDS_MAX));
    ARRAY_FOR_EACH(const struct layout_shard, shard, l->shards, l->n_shards)
        if (shard->is_empty && &l->groups[shard->group] == from.group && step.n_shards < count)
            step.shards[step.n_shards++] = shard->number;
    return step;
}

/* A group whose quota is 0 gives up its empty shards first. A group that does not have `copies` members was made by
 * hand, and keeps its shards. */
struct growth_step planner_empty_shards(const struct layout *l)
{
    const struct layout_group *surplus = surplus_group(l);
    struct quota from = {0}, to = {0};
    double room = 0, empty = 0;
    ARRAY_FOR_EACH(const struct layout_group, g, l->groups, l->n_groups) {
        room += g == surplus || g->n != l->copies ? 0 : (double)group_room_bytes(l, g);
        empty += g->n == l->copies ? g->n_empty : 0;
    }
    if (room == 0 || groups_wanted(l) == 1)
        return no_step;
    ARRAY_FOR_EACH(const struct layout_group, g, l->groups, l->n_groups) {
        double shards = g == surplus ? 0 : empty * (double)group_room_bytes(l, g) / room;
        struct quota q = {g, shards, g->n_empty - shards};
        if (g->n != l->copies)
            continue;
        if (q.excess > 0 && (!from.group || (from.shards > 0 && (shards == 0 || q.excess > from.excess))))
            from = q;
        if (q.excess < to.excess)
            to = q;
    }
    return from.group && to.group ? give_empty_shards(l, from, to) : no_step;
}
