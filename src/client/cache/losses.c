/* The files whose leased attributes the cache has lost since its user last took the list. */
#include "client/cache/cache_internal.h"

void losses_add(struct cache *k, const struct cache_entry *e)
{
    struct losses *l = &k->losses;
    if (!entry_is_leased(e) || e->attr.type != KV_FILE)
        return;
    if (l->n < LOSSES_MAX)
        l->inos[l->n++] = e->key;
    else
        l->all = true;
}

bool cache_take_losses(struct cache *k, uint64_t now_us, const uint64_t **ret_inos, unsigned *ret_n)
{
    bool all = k->losses.all;
    for (const struct cache_stream *s = k->streams; s; s = s->next)
        all |= s->until_us && s->until_us <= now_us;
    *ret_inos = k->losses.inos;
    *ret_n = k->losses.n;
    k->losses.n = 0;
    k->losses.all = false;
    return !all;
}
