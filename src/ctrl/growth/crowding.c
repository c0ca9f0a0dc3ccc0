#include "base/array.h"
#include "ctrl/growth/crowding.h"

/* The shards of one disk, added from the largest to the smallest. */
struct tally {
    uint64_t sum_bytes;
    uint64_t needed_bytes; /* The disk's limit plus its crowding. */
};

static void tally_add(struct tally *t, uint64_t bytes)
{
    t->sum_bytes += bytes;
    t->needed_bytes = MAX(t->needed_bytes, t->sum_bytes + bytes / 2);
}

/* The crowding that the group `g` or `shard` adds to the disk. Exactly one of `g` and `shard` is NULL. */
static int64_t added(const struct layout *l, unsigned disk, const struct layout_group *g,
                     const struct layout_shard *shard)
{
    struct tally with = {.needed_bytes = l->disks[disk].limit_bytes}, without = with;
    ARRAY_FOR_EACH(const struct layout_shard, s, l->shards, l->n_shards) {
        if (s->is_empty)
            continue;
        if (s == shard || &l->groups[s->group] == g) {
            tally_add(&with, s->bytes);
        } else if (layout_group_has_disk(&l->groups[s->group], disk)) {
            tally_add(&with, s->bytes);
            tally_add(&without, s->bytes);
        }
    }
    return (int64_t)(with.needed_bytes - without.needed_bytes);
}

int64_t crowding_by_group(const struct layout *l, const struct layout_group *g, unsigned disk)
{
    return added(l, disk, g, NULL);
}

int64_t crowding_gain_of_replacement(const struct layout *l, const struct layout_group *g, unsigned old_disk,
                                     unsigned new_disk)
{
    return added(l, old_disk, g, NULL) - added(l, new_disk, g, NULL);
}

int64_t crowding_gain_of_move(const struct layout *l, const struct layout_shard *shard, const struct layout_group *to)
{
    const struct layout_group *from = &l->groups[shard->group];
    int64_t gain = 0;
    for (unsigned i = 0; i < from->n; i++)
        gain += added(l, from->disks[i], NULL, shard);
    for (unsigned i = 0; i < to->n; i++)
        gain -= added(l, to->disks[i], NULL, shard);
    return gain;
}
