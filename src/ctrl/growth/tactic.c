/* A tactic replaces a draining member if its whole group fits on another disk. Otherwise it moves a shard out of that
 * group, if possible to a group that keeps the other disks: only one disk then gets fuller.
 *
 * If neither fits, the tactic chooses a disk for the largest draining shard, and sets the room that it *wants* on each
 * disk. The *deficit* of a disk is the wanted room that the disk lacks. A step that makes room must lower the sum of
 * the squared deficits. */
#include "base/array.h"
#include "base/disk_marks.h"
#include "base/mutant.h"
#include "base/prng.h"
#include "ctrl/growth/tactic.h"

#include <float.h>

#define GROUPS_PER_DISK_MAX (REPLICAS_MAX / 2)
#define FIRST_WITH_RESERVE 2u      /* Earlier tactics keep each disk within its limit at all times. */
#define FULL_DEVIATION_NUMBER 64.0 /* Earlier tactics deviate less, and so copy less. */
/* Multiplies the price (price_of()) of a move that creates a group, because each additional group syncs a log of its
 * own. When a tactic deviates at random, it divides by this factor instead, and so favours a new group. */
#define FOUNDING_FACTOR 2.0
#define SHED_PRICE 100.0            /* Above the price of any new disks. */
#define DEAD_FACTOR 10.0            /* Copies of dead disks go before those of leaving disks. */
#define USEFUL_BYTES_MIN (1u << 20) /* Less data is not moved to make room. */
#define SIMILAR_PARTS 32u           /* Shards of a group count as equal if their sizes differ by less than 1/32. */

struct disk_bias {
    double wanted_bytes;
    double dislike; /* A factor of the disk's price. */
    bool sheds;     /* A moving shard should leave this disk, too. */
};

struct tactic {
    const struct layout *l;
    struct disk_bias *disks;
    const struct layout_shard *largest; /* Of the groups that can drain, or NULL. */
    bool uses_reserve;
    bool is_strict; /* Making room for the largest shard goes before draining a smaller shard. */
    bool is_random;
    double deviation; /* The probability of skipping the greedy choice. */
    struct prng random;
    bool makes_room; /* The search is for a step that makes room, not for one that drains. */
    struct growth_step best;
    double best_rank;
};

/* ---- chance ---- */

static bool tosses_heads(struct tactic *t) { return t->is_random && prng_chance(&t->random, 1, 2); }
static double draw_fraction(struct tactic *t) { return (double)prng_below(&t->random, 1024) / 1024; }
static bool deviates(struct tactic *t) { return t->deviation > 0 && draw_fraction(t) < t->deviation; }

/* ---- what is allowed ---- */

static bool is_usable(const struct layout_disk *d) { return d->use <= USE_SPARE && d->is_healthy; }
static double room_of(const struct layout_disk *d) { return (double)d->limit_bytes - (double)d->used_bytes; }
static bool can_give(const struct layout_group *g) { return g->is_measured && !g->is_busy; }

bool tactic_can_drain(const struct layout *l, const struct layout_group *g)
{
    return can_give(g) && layout_draining_disk(l, g) != LAYOUT_NO_DISK;
}

bool tactic_may_join(const struct layout *l, const struct layout_group *g, unsigned disk, unsigned replaced)
{
    const struct layout_disk *d = &l->disks[disk];
    return is_usable(d) && d->n_groups < GROUPS_PER_DISK_MAX && layout_keeps_machines_apart(l, g, disk, replaced);
}

static bool is_source(const struct tactic *t, const struct layout_group *g)
{
    if (!t->makes_room)
        return tactic_can_drain(t->l, g);
    bool has_deficit = false;
    for (unsigned i = 0; i < g->n; i++)
        has_deficit |= t->disks[g->disks[i]].wanted_bytes > room_of(&t->l->disks[g->disks[i]]);
    return has_deficit && can_give(g) && g->takes_shards && layout_draining_disk(t->l, g) == LAYOUT_NO_DISK;
}

/* Tiny shards make no room: all of them together are less than a quarter of the shard that needs the room. */
static bool is_worth_moving(const struct tactic *t, uint64_t bytes)
{
    return !t->makes_room ||
           (bytes >= USEFUL_BYTES_MIN && (!t->largest || 4 * bytes >= t->largest->bytes / t->l->n_shards));
}

/* The space above the limit that a disk may use while it holds a moving shard twice. */
static double reserve_of(const struct tactic *t, const struct layout_disk *d)
{
    return t->uses_reserve ? MAX(0, (double)d->size_bytes - DISK_MOVE_MARGIN_BYTES - (double)d->limit_bytes) : 0;
}

static double room_for_move(const struct layout_shard *s)
{
    return (double)(disk_move_bytes(s->bytes) + LAYOUT_GROUP_BYTES);
}

static bool member_fits(const struct layout_group *g, const struct layout_disk *d)
{
    return (double)disk_copy_bytes(g->bytes) <= room_of(d) || MUTANT(growth_ignores_room);
}

static bool shard_fits(const struct tactic *t, const struct layout_shard *s, unsigned disk)
{
    const struct layout_disk *d = &t->l->disks[disk];
    double missing = room_for_move(s) - room_of(d);
    return missing <= 0 || (missing <= reserve_of(t, d) && layout_group_has_disk(&t->l->groups[s->group], disk));
}

static bool may_receive(const struct tactic *t, const struct layout_shard *s, const struct layout_group *to)
{
    const struct layout_group *from = &t->l->groups[s->group];
    for (unsigned i = 0; i < to->n; i++)
        if (!is_usable(&t->l->disks[to->disks[i]]) || !shard_fits(t, s, to->disks[i]))
            return false;
    return to != from && !to->is_busy && layout_group_may_receive(t->l, to, from->n);
}

bool tactic_step_fits(const struct layout *l, const struct growth_step *step)
{
    const struct tactic t = {l, .uses_reserve = true};
    const struct layout_group *g = layout_group(l, step->gid);
    const struct layout_shard *s = l->shards;
    if (step->kind == STEP_REPLACE)
        return can_give(g) && member_fits(g, layout_disk(l, step->nodes[1]));
    while (s->number != step->shards[0])
        s++;
    for (unsigned i = 0; i < step->n_nodes; i++)
        if (!shard_fits(&t, s, (unsigned)(layout_disk(l, step->nodes[i]) - l->disks)))
            return false;
    return can_give(&l->groups[s->group]) && (!g || may_receive(&t, s, g));
}

/* ---- ranks ---- */

/* By how much the squared deficit of the disk rises if it gets `bytes`, which may be negative. */
static double deficit_rise(const struct tactic *t, unsigned disk, double bytes)
{
    double lacking = t->disks[disk].wanted_bytes - room_of(&t->l->disks[disk]);
    double before = MAX(0, lacking), after = MAX(0, lacking + bytes);
    return t->makes_room ? (after - before) * (after + before) : 0;
}

/* The part of the disk's room that `bytes` take. The price decides among the disks that get no deficit. */
static double price_of(const struct tactic *t, unsigned disk, double bytes)
{
    return t->disks[disk].dislike * bytes / MAX(room_of(&t->l->disks[disk]), 1);
}

static double price_of_staying(const struct tactic *t, unsigned disk) { return t->disks[disk].sheds ? SHED_PRICE : 0; }

/* True if the step is the best so far; the caller then stores the step. `gain` is the fall of the squared deficits. */
static bool improves(struct tactic *t, double gain, double price)
{
    double rank = t->makes_room ? gain / (1 + price) : -price;
    if ((t->makes_room && gain <= 0) || (t->best.kind && rank <= t->best_rank))
        return false;
    t->best_rank = rank;
    return true;
}

/* ---- replacements ---- */

/* The new disk is the one with the lowest fill, so that balancing need not move the member again. */
static void try_replacing(struct tactic *t, const struct layout_group *g, unsigned old)
{
    const double bytes = (double)g->bytes;
    for (unsigned disk = 0; disk < t->l->n_disks; disk++) {
        const struct layout_disk *d = &t->l->disks[disk];
        if (!member_fits(g, d) || !tactic_may_join(t->l, g, disk, old))
            continue;
        double fill = ((double)d->used_bytes + bytes) / (double)MAX(d->limit_bytes, 1);
        if (improves(t, -deficit_rise(t, old, -bytes) - deficit_rise(t, disk, bytes), t->disks[disk].dislike * fill))
            t->best = (struct growth_step){STEP_REPLACE, REASON_DRAIN, g->gid, .n_nodes = 2,
                                           .nodes = {t->l->disks[old].node, d->node}};
    }
}

/* The largest copies go first, while there is the most room for them. */
static void try_draining_members(struct tactic *t)
{
    double best_urgency = 0;
    ARRAY_FOR_EACH(const struct layout_group, g, t->l->groups, t->l->n_groups) {
        if (!is_source(t, g))
            continue;
        unsigned old = layout_draining_disk(t->l, g);
        double urgency = (double)g->bytes * (t->l->disks[old].use == USE_DEAD ? DEAD_FACTOR : 1);
        if (urgency <= best_urgency)
            continue;
        t->best_rank = -DBL_MAX;
        try_replacing(t, g, old);
        best_urgency = t->best.gid == g->gid ? urgency : best_urgency;
    }
}

static void try_other_members(struct tactic *t)
{
    ARRAY_FOR_EACH(const struct layout_group, g, t->l->groups, t->l->n_groups)
        if (is_worth_moving(t, g->bytes) && is_source(t, g))
            for (unsigned i = 0; i < g->n; i++)
                try_replacing(t, g, g->disks[i]);
}

/* ---- moves ---- */

static bool move_improves(struct tactic *t, const struct layout_shard *s, const struct layout_group *to, double factor)
{
    const struct layout_group *from = &t->l->groups[s->group];
    double gain = 0, price = 0, new_disks = 0;
    for (unsigned i = 0; i < from->n; i++)
        if (!layout_group_has_disk(to, from->disks[i]))
            gain -= deficit_rise(t, from->disks[i], -(double)s->bytes);
    for (unsigned i = 0; i < to->n; i++) {
        if (layout_group_has_disk(from, to->disks[i])) {
            price += price_of_staying(t, to->disks[i]);
            continue;
        }
        gain -= deficit_rise(t, to->disks[i], (double)s->bytes);
        price += price_of(t, to->disks[i], (double)s->bytes);
        new_disks++;
    }
    return improves(t, gain, factor * price * new_disks);
}

/* Returns the disk that should be the next member of the new group `g`, or LAYOUT_NO_DISK. */
static unsigned next_founder(const struct tactic *t, const struct layout_shard *s, const struct layout_group *g)
{
    const double bytes = (double)s->bytes;
    unsigned best = LAYOUT_NO_DISK;
    double least = DBL_MAX;
    for (unsigned disk = 0; disk < t->l->n_disks; disk++) {
        if (!shard_fits(t, s, disk) || !tactic_may_join(t->l, g, disk, LAYOUT_NO_DISK))
            continue;
        double cost = layout_group_has_disk(&t->l->groups[s->group], disk)
                          ? price_of_staying(t, disk) - deficit_rise(t, disk, -bytes)
                          : deficit_rise(t, disk, bytes) + price_of(t, disk, bytes);
        best = cost < least ? disk : best;
        least = MIN(least, cost);
    }
    return best;
}

static bool may_found(const struct layout *l, const struct layout_shard *s)
{
    return l->n_groups < GROUPS_MAX && l->copies >= l->groups[s->group].n;
}

static struct growth_step founding(const struct tactic *t, const struct layout_group *g, const struct layout_shard *s)
{
    struct growth_step step = layout_founding(t->l, g, REASON_DRAIN);
    step.shards[step.n_shards++] = s->number;
    return step;
}

static void try_founding(struct tactic *t, const struct layout_shard *s)
{
    struct layout_group g = {0};
    if (!may_found(t->l, s))
        return;
    while (g.n < t->l->copies) {
        unsigned disk = next_founder(t, s, &g);
        if (disk == LAYOUT_NO_DISK)
            return;
        g.disks[g.n++] = disk;
    }
    if (move_improves(t, s, &g, deviates(t) ? 1 / FOUNDING_FACTOR : FOUNDING_FACTOR))
        t->best = founding(t, &g, s);
}

static void try_moving(struct tactic *t, const struct layout_shard *s)
{
    ARRAY_FOR_EACH(const struct layout_group, to, t->l->groups, t->l->n_groups)
        if (may_receive(t, s, to) && move_improves(t, s, to, 1))
            t->best = (struct growth_step){STEP_MOVE, REASON_DRAIN, to->gid, .n_shards = 1, .shards = {s->number}};
    if (!t->best.kind || !MUTANT(drain_fills_other_group))
        try_founding(t, s);
}

/* Moves the shard to a new group on the same disks, if a replacement in the new group then makes room. A replacement
 * needs less room on its new disk than a move does. */
static void try_splitting(struct tactic *t, const struct layout_shard *s)
{
    const struct layout_group *from = &t->l->groups[s->group];
    struct layout_group g = {.bytes = s->bytes + LAYOUT_GROUP_BYTES};
    struct tactic next = *t;
    next.best.kind = STEP_NONE;
    for (unsigned i = 0; i < from->n; i++)
        if (shard_fits(t, s, from->disks[i]) && tactic_may_join(t->l, &g, from->disks[i], LAYOUT_NO_DISK))
            g.disks[g.n++] = from->disks[i];
    if (g.n != t->l->copies || !may_found(t->l, s) || from->n_shards - from->n_empty < 2)
        return;
    for (unsigned i = 0; i < g.n; i++)
        try_replacing(&next, &g, g.disks[i]);
    if (next.best.kind || deviates(t))
        t->best = founding(t, &g, s);
}

/* Takes the largest shard that has a step. Similar shards are skipped, because a group may have thousands. */
static void try_shards(struct tactic *t, void (*try_shard)(struct tactic *, const struct layout_shard *))
{
    uint64_t *below_bytes = mem_alloc(t->l->n_groups * sizeof(*below_bytes));
    for (unsigned i = 0; i < t->l->n_groups; i++)
        below_bytes[i] = is_source(t, &t->l->groups[i]) ? UINT64_MAX : 0;
    for (unsigned i = 0; i < t->l->n_shards; i++) {
        const struct layout_shard *s = &t->l->shards[i];
        if (s->bytes >= below_bytes[s->group] || !is_worth_moving(t, s->bytes))
            continue;
        below_bytes[s->group] = s->bytes - s->bytes / SIMILAR_PARTS;
        t->best_rank = -DBL_MAX;
        try_shard(t, s);
        if (t->best.kind && !deviates(t))
            break;
    }
    mem_free(below_bytes);
}

/* ---- making room ---- */

/* Sets the wanted room of one disk: of the possible successors of the draining member of `g`, the disk that lacks the
 * least room. */
static bool want_successor(struct tactic *t, const struct layout_group *g, double needed_bytes)
{
    const unsigned old = layout_draining_disk(t->l, g);
    unsigned best = LAYOUT_NO_DISK;
    double least = DBL_MAX;
    for (unsigned disk = 0; disk < t->l->n_disks; disk++) {
        const struct layout_disk *d = &t->l->disks[disk];
        double cost = t->disks[disk].dislike * (needed_bytes - room_of(d));
        if (cost >= least || (double)d->limit_bytes < needed_bytes || !tactic_may_join(t->l, g, disk, old))
            continue;
        best = disk;
        least = cost;
    }
    if (best != LAYOUT_NO_DISK)
        t->disks[best].wanted_bytes += needed_bytes;
    return best != LAYOUT_NO_DISK;
}

/* A group that is hardly larger than its largest shard is replaced whole, which needs no room on its other disks. */
static void want_room(struct tactic *t, const struct layout_group *g)
{
    const double whole_bytes = (double)disk_copy_bytes(g->bytes);
    const double move_bytes = t->largest ? room_for_move(t->largest) : whole_bytes;
    const double margin_bytes = tosses_heads(t) ? 2 * draw_fraction(t) * move_bytes : 0;
    for (unsigned disk = 0; disk < t->l->n_disks; disk++)
        t->disks[disk].wanted_bytes = tosses_heads(t) ? draw_fraction(t) * margin_bytes : 0;
    if ((whole_bytes <= move_bytes || tosses_heads(t)) && want_successor(t, g, whole_bytes))
        return;
    if (!want_successor(t, g, move_bytes))
        return;
    for (unsigned i = 0; i < g->n; i++)
        t->disks[g->disks[i]].wanted_bytes += MAX(0, move_bytes - reserve_of(t, &t->l->disks[g->disks[i]]));
}

static void try_making_room(struct tactic *t, const struct layout_group *g)
{
    if (t->best.kind || MUTANT(drain_fills_other_group))
        return;
    t->makes_room = true;
    want_room(t, g);
    if (deviates(t))
        try_shards(t, tosses_heads(t) ? try_moving : try_splitting);
    if (!t->best.kind)
        try_other_members(t);
    if (!t->best.kind)
        try_shards(t, try_moving);
    if (!t->best.kind)
        try_shards(t, try_splitting);
    t->makes_room = t->best.kind != STEP_NONE;
}

/* ---- a step ---- */

/* The random numbers depend on counts of shards and groups, and not on sizes, which change with each report. */
static void draw_biases(struct tactic *t, unsigned number)
{
    uint64_t draining_shards = 0, used_groups = 0;
    ARRAY_FOR_EACH(const struct layout_group, g, t->l->groups, t->l->n_groups) {
        draining_shards += tactic_can_drain(t->l, g) ? g->n_shards - g->n_empty : 0;
        used_groups += g->n_shards > g->n_empty;
    }
    prng_init(&t->random, draining_shards << 32 | used_groups << 16 | number);
    t->deviation = t->is_random ? draw_fraction(t) * MIN(1, number / FULL_DEVIATION_NUMBER) : 0;
    for (unsigned disk = 0; disk < t->l->n_disks; disk++) {
        t->disks[disk].dislike = t->is_random ? 1 / (draw_fraction(t) + 0.1) : 1;
        t->disks[disk].sheds = deviates(t);
    }
}

/* Sets t->largest, and returns its group. Without such a shard, returns any group that can drain, or NULL. */
static const struct layout_group *find_hardest_group(struct tactic *t)
{
    ARRAY_FOR_EACH(const struct layout_shard, s, t->l->shards, t->l->n_shards)
        if (tactic_can_drain(t->l, &t->l->groups[s->group])) {
            t->largest = s;
            return &t->l->groups[s->group];
        }
    ARRAY_FOR_EACH(const struct layout_group, g, t->l->groups, t->l->n_groups)
        if (tactic_can_drain(t->l, g))
            return g;
    return NULL;
}

static void choose_step(struct tactic *t, const struct layout_group *hardest)
{
    if (deviates(t))
        try_making_room(t, hardest);
    if (!t->best.kind && deviates(t))
        try_shards(t, try_moving);
    if (t->is_strict && t->largest && !t->best.kind) {
        try_replacing(t, hardest, layout_draining_disk(t->l, hardest));
        if (!t->best.kind)
            try_moving(t, t->largest);
        try_making_room(t, hardest);
    }
    if (!t->best.kind)
        try_draining_members(t);
    if (!t->best.kind)
        try_shards(t, try_moving);
    try_making_room(t, hardest);
}

struct growth_step tactic_step(const struct layout *l, unsigned number, bool *ret_drains)
{
    struct tactic t = {l, mem_zalloc(l->n_disks * sizeof(*t.disks)), .uses_reserve = number >= FIRST_WITH_RESERVE,
                       .is_strict = number % 2, .is_random = number >= TACTIC_FIRST_RANDOM};
    const struct layout_group *hardest = find_hardest_group(&t);
    draw_biases(&t, number);
    if (hardest)
        choose_step(&t, hardest);
    mem_free(t.disks);
    *ret_drains = !t.makes_room;
    return t.best;
}
