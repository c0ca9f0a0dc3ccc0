/* Open addressing with linear probing. A removal moves later slots back, so there are no tombstones. */
#include "node/cache/lease_set.h"

#include "base/secret_hash.h"

#define SLOTS_MIN 64u

static uint32_t home_of(const struct lease_set *s, uint64_t key)
{
    return (uint32_t)secret_hash(bytes_of(&key, sizeof(key))) & (s->cap - 1); /* A user's name may decide the key. */
}

/* The key's slot, or the free one that it would get. */
static struct lease_slot *probe(const struct lease_set *s, uint32_t shard, uint64_t key)
{
    uint32_t at = home_of(s, key);
    while (s->slots[at].key && (s->slots[at].key != key || s->slots[at].shard != shard))
        at = (at + 1) & (s->cap - 1);
    return &s->slots[at];
}

struct lease_slot *lease_set_find(const struct lease_set *s, uint32_t shard, uint64_t key)
{
    struct lease_slot *slot = s->n ? probe(s, shard, key) : NULL;
    return slot && slot->key ? slot : NULL;
}

static void grow(struct lease_set *s)
{
    struct lease_set old = *s;
    s->cap = MAX(SLOTS_MIN, old.cap * 2);
    s->slots = mem_zalloc(s->cap * sizeof(*s->slots));
    for (uint32_t i = 0; i < old.cap; i++)
        if (old.slots[i].key)
            *probe(s, old.slots[i].shard, old.slots[i].key) = old.slots[i];
    mem_free(old.slots);
}

struct lease_slot *lease_set_add(struct lease_set *s, uint32_t shard, uint64_t key)
{
    ASSERT(key != 0);
    if (s->n >= s->cap / 4 * 3)
        grow(s);
    struct lease_slot *slot = probe(s, shard, key);
    if (!slot->key) {
        *slot = (struct lease_slot){.key = key, .shard = shard};
        s->n++;
    }
    return slot;
}

void lease_set_remove(struct lease_set *s, struct lease_slot *slot)
{
    uint32_t mask = s->cap - 1, hole = (uint32_t)(slot - s->slots);
    for (uint32_t at = (hole + 1) & mask; s->slots[at].key; at = (at + 1) & mask) {
        if (((at - home_of(s, s->slots[at].key)) & mask) < ((at - hole) & mask))
            continue; /* Its home is after the hole. */
        s->slots[hole] = s->slots[at];
        hole = at;
    }
    s->slots[hole].key = 0;
    s->n--;
}

void lease_set_remove_shard(struct lease_set *s, uint32_t shard)
{
    for (uint32_t i = 0; i < s->cap; i++)
        while (s->slots[i].key && s->slots[i].shard == shard)
            lease_set_remove(s, &s->slots[i]);
}

void lease_set_release(struct lease_set *s)
{
    mem_free(s->slots);
    *s = (struct lease_set){0};
}
