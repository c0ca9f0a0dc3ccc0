#include "ctrl/view_changes.h"

#include "base/array.h"

/* The digest is part of the protocol: sender and receiver must compute the same one. */
static uint64_t digest_of(const struct ctrl_view *v)
{
    uint64_t digest = 0;
    ARRAY_FOR_EACH(const struct ctrl_shard, s, v->shards, v->nshards) {
        const uint64_t numbers[] = {htole64(s->holder), htole64(s->epoch), htole64(s->target), htole64(s->active),
                                    htole64(s->wanted)};
        digest = hash64_seeded(bytes_of(numbers, sizeof(numbers)), digest);
    }
    return digest | 2;
}

/* ---- the sender ---- */

void view_history_release(struct view_history *h)
{
    mem_free(h->shards);
    mem_free(h->changed_in);
    mem_free(h->delta);
    mem_free(h->numbers);
    *h = (struct view_history){0};
}

static void history_begin(struct view_history *h, uint32_t nshards)
{
    h->shards = mem_zalloc(nshards * sizeof(*h->shards));
    h->changed_in = mem_zalloc(nshards * sizeof(*h->changed_in));
    h->delta = mem_alloc(nshards * sizeof(*h->delta));
    h->numbers = mem_alloc(nshards * sizeof(*h->numbers));
}

static bool shard_same(const struct ctrl_shard *a, const struct ctrl_shard *b)
{
    return a->holder == b->holder && a->epoch == b->epoch && a->target == b->target && a->active == b->active &&
           a->wanted == b->wanted;
}

static void history_add(struct view_history *h, const struct ctrl_view *v)
{
    for (uint32_t i = 0; i < v->nshards; i++) {
        if (!shard_same(&h->shards[i], &v->shards[i]))
            h->changed_in[i] = v->version;
        h->shards[i] = v->shards[i];
    }
    h->version = v->version;
    h->digest = digest_of(v);
}

struct view_changes view_make_delta(struct view_history *h, struct ctrl_view *v, uint64_t since)
{
    uint32_t n = 0;
    if (!h->shards)
        history_begin(h, v->nshards);
    if (h->version != v->version)
        history_add(h, v);
    for (uint32_t i = 0; i < v->nshards; i++) {
        if (h->changed_in[i] <= since)
            continue;
        h->numbers[n] = i;
        h->delta[n++] = v->shards[i];
    }
    v->shards = h->delta;
    v->nshards = n;
    return (struct view_changes){.digest = h->digest, .numbers = h->numbers};
}

/* ---- the receiver ---- */

static bool make_whole(struct ctrl_view *v, const struct ctrl_view *own, const struct view_changes *changes)
{
    struct ctrl_shard *shards = array_copy(own->shards, own->nshards, sizeof(*shards));
    for (uint32_t i = 0; i < v->nshards; i++)
        if (changes->numbers[i] < own->nshards)
            shards[changes->numbers[i]] = v->shards[i];
    mem_free(v->shards);
    v->shards = shards;
    v->nshards = own->nshards;
    return v->nshards && digest_of(v) == changes->digest;
}

bool view_adopt(struct ctrl_view *own, const struct ctrl_view *received, const struct view_changes *changes)
{
    struct ctrl_view v;
    ctrl_view_copy(received, &v);
    bool fits = !changes->digest || make_whole(&v, own, changes);
    ctrl_view_release(fits ? own : &v);
    if (fits)
        *own = v;
    return fits;
}
