#include "base/array.h"
#include "base/capacity.h"
#include "base/mutant.h"
#include "ctrl/growth/layout.h"

#include <stdlib.h>

struct layout layout_copy(const struct layout *l)
{
    struct layout copy = *l;
    copy.disks = array_copy(l->disks, l->n_disks, sizeof(*l->disks));
    copy.groups = array_copy(l->groups, l->n_groups, sizeof(*l->groups));
    copy.shards = array_copy(l->shards, l->n_shards, sizeof(*l->shards));
    copy.shards_cap = l->n_shards;
    return copy;
}

void layout_release(struct layout *l)
{
    mem_free(l->disks);
    mem_free(l->groups);
    mem_free(l->shards);
    *l = (struct layout){0};
}

struct layout_disk *layout_disk(const struct layout *l, uint64_t node)
{
    unsigned at = ARRAY_SEARCH(l->disks, l->n_disks, node, node);
    return at < l->n_disks && l->disks[at].node == node ? &l->disks[at] : NULL;
}

static unsigned group_index(const struct layout *l, uint64_t gid)
{
    unsigned at = 0;
    while (at < l->n_groups && l->groups[at].gid != gid)
        at++;
    return at;
}

struct layout_group *layout_group(const struct layout *l, uint64_t gid)
{
    unsigned at = group_index(l, gid);
    return at < l->n_groups ? &l->groups[at] : NULL;
}

/* Steps use no id twice, so that an id means one group in logs and graphs. */
uint64_t layout_next_gid(const struct layout *l)
{
    uint64_t gid = MAX(l->last_gid, l->n_groups ? l->groups[0].gid : 0) + 1;
    while (!gid || group_index(l, gid) < l->n_groups)
        gid++;
    return gid;
}

bool layout_group_has_disk(const struct layout_group *g, unsigned disk)
{
    for (unsigned i = 0; i < g->n; i++)
        if (g->disks[i] == disk)
            return true;
    return false;
}

uint64_t layout_room_bytes(const struct layout_disk *d)
{
    return MIN(d->free_bytes, d->limit_bytes - MIN(d->limit_bytes, d->used_bytes));
}

uint64_t layout_shortfall(const struct layout_disk *d, uint64_t needed_bytes)
{
    uint64_t wanted = d->used_bytes + needed_bytes;
    return wanted - MIN(wanted, d->limit_bytes);
}

unsigned layout_draining_disk(const struct layout *l, const struct layout_group *g)
{
    unsigned leaving = LAYOUT_NO_DISK;
    for (unsigned i = 0; i < g->n; i++) {
        if (l->disks[g->disks[i]].use == USE_DEAD)
            return g->disks[i];
        if (l->disks[g->disks[i]].use == USE_LEAVING)
            leaving = g->disks[i];
    }
    return leaving;
}

static bool share_machine(const struct layout *l, unsigned a, unsigned b)
{
    return l->disks[a].machine == l->disks[b].machine && !MUTANT(growth_doubles_machine);
}

bool layout_keeps_machines_apart(const struct layout *l, const struct layout_group *g, unsigned disk, unsigned replaced)
{
    for (unsigned i = 0; i < g->n; i++)
        if (g->disks[i] == disk || (g->disks[i] != replaced && share_machine(l, g->disks[i], disk)))
            return false;
    return true;
}

bool layout_group_may_receive(const struct layout *l, const struct layout_group *g, unsigned copies)
{
    for (unsigned i = 0; i < g->n; i++)
        for (unsigned k = 0; k < i; k++)
            if (share_machine(l, g->disks[i], g->disks[k]))
                return false;
    return g->takes_shards && g->is_measured && g->n >= MAX(copies, l->copies);
}

uint64_t layout_capacity_bytes(const struct layout *l, uint64_t without_node)
{
    uint64_t *of_machine = mem_zalloc(l->n_disks * sizeof(*of_machine));
    ARRAY_FOR_EACH(const struct layout_disk, d, l->disks, l->n_disks)
        if (d->use == USE_ALL && d->node != without_node)
            of_machine[d->machine] += d->size_bytes;
    uint64_t bytes = capacity_bytes(of_machine, l->n_disks, l->copies);
    mem_free(of_machine);
    return bytes;
}

/* ---- the sums. `sign` is 1 to count a thing, and -1 to take it out. ---- */

void layout_add_bytes(struct layout *l, unsigned group, int64_t bytes)
{
    struct layout_group *g = &l->groups[group];
    g->bytes += (uint64_t)bytes;
    for (unsigned i = 0; i < g->n; i++)
        l->disks[g->disks[i]].used_bytes += (uint64_t)bytes;
}

static void count_group(struct layout *l, const struct layout_group *g, int sign)
{
    for (unsigned i = 0; i < g->n; i++) {
        l->disks[g->disks[i]].n_groups += (unsigned)sign;
        l->disks[g->disks[i]].used_bytes += (uint64_t)sign * g->bytes;
    }
}

static void count_shard(struct layout *l, const struct layout_shard *s, int sign)
{
    layout_add_bytes(l, s->group, sign * (int64_t)s->bytes);
    l->groups[s->group].n_shards += (unsigned)sign;
    l->groups[s->group].n_empty += (unsigned)sign * s->is_empty;
}

void layout_add_group(struct layout *l, struct layout_group g)
{
    g.bytes = LAYOUT_GROUP_BYTES;
    l->groups = array_insert(l->groups, &l->n_groups, sizeof(g), l->n_groups);
    l->groups[l->n_groups - 1] = g;
    count_group(l, &g, 1);
}

void layout_add_shard(struct layout *l, struct layout_shard s)
{
    ARRAY_RESERVE_ONE(l->shards, l->n_shards, l->shards_cap);
    l->shards[l->n_shards++] = s;
    count_shard(l, &s, 1);
}

static int largest_first(const void *a, const void *b)
{
    const struct layout_shard *x = a, *y = b;
    return x->bytes != y->bytes ? (x->bytes < y->bytes) - (x->bytes > y->bytes) : x->number - y->number;
}

void layout_sort_shards(struct layout *l)
{
    if (l->n_shards)
        qsort(l->shards, l->n_shards, sizeof(*l->shards), largest_first);
}

unsigned layout_count_used_shards(const struct layout *l)
{
    unsigned n = 0;
    ARRAY_FOR_EACH(const struct layout_shard, s, l->shards, l->n_shards)
        n += !s->is_empty;
    return n;
}

/* ---- steps ---- */

uint64_t layout_step_bytes(const struct layout *l, const struct growth_step *s)
{
    uint64_t bytes = 0;
    ARRAY_FOR_EACH(const struct layout_shard, shard, l->shards, l->n_shards) {
        bool is_copied = s->kind == STEP_REPLACE && l->groups[shard->group].gid == s->gid;
        for (unsigned i = 0; i < s->n_shards; i++)
            is_copied |= s->shards[i] == shard->number;
        bytes += is_copied && !shard->is_empty ? shard->bytes : 0;
    }
    return bytes;
}

struct growth_step layout_founding(const struct layout *l, const struct layout_group *g, enum step_reason reason)
{
    struct growth_step step = {STEP_FOUND, reason, layout_next_gid(l), .n_nodes = (uint8_t)g->n};
    for (unsigned i = 0; i < g->n; i++)
        step.nodes[i] = l->disks[g->disks[i]].node;
    return step;
}

static unsigned disk_index(const struct layout *l, uint64_t node)
{
    return ARRAY_SEARCH(l->disks, l->n_disks, node, node);
}

static void found(struct layout *l, const struct growth_step *s)
{
    struct layout_group g = {.gid = s->gid, .n = s->n_nodes, .is_measured = true, .takes_shards = true};
    for (unsigned i = 0; i < g.n; i++)
        g.disks[i] = disk_index(l, s->nodes[i]);
    layout_add_group(l, g);
    l->last_gid = s->gid;
}

static void replace(struct layout *l, struct layout_group *g, const struct growth_step *s)
{
    count_group(l, g, -1);
    for (unsigned i = 0; i < g->n; i++)
        if (l->disks[g->disks[i]].node == s->nodes[0])
            g->disks[i] = disk_index(l, s->nodes[1]);
    count_group(l, g, 1);
}

static void retire(struct layout *l, unsigned group)
{
    count_group(l, &l->groups[group], -1);
    array_remove(l->groups, &l->n_groups, sizeof(*l->groups), group);
    ARRAY_FOR_EACH(struct layout_shard, s, l->shards, l->n_shards)
        s->group -= s->group > group;
}

static void move(struct layout *l, uint16_t number, unsigned group)
{
    ARRAY_FOR_EACH(struct layout_shard, s, l->shards, l->n_shards) {
        if (s->number != number)
            continue;
        count_shard(l, s, -1);
        s->group = group;
        count_shard(l, s, 1);
        return;
    }
}

void layout_apply(struct layout *l, const struct growth_step *s)
{
    if (s->kind == STEP_FOUND)
        found(l, s);
    unsigned group = group_index(l, s->gid);
    ASSERT(group < l->n_groups);
    for (unsigned i = 0; i < s->n_shards; i++)
        move(l, s->shards[i], group);
    if (s->kind == STEP_REPLACE)
        replace(l, &l->groups[group], s);
    else if (s->kind == STEP_RETIRE)
        retire(l, group);
}
