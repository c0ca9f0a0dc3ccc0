#include "fuse/shared/open/heads.h"

#include "fuse/shared/open/handle.h"

static bool is_inline(const struct pin *p) { return p->size <= VALUE_INLINE_BYTES; }
static size_t resident_bytes(const struct pin *p) { return !is_inline(p) && !pin_needs_store(p) ? p->head.cap : 0; }
static size_t cached_bytes(const struct pin *p) { return !is_inline(p) && pin_needs_store(p) ? p->head.cap : 0; }

static void charge_heads(struct handle *h)
{
    struct shared_mount *s = h->m->shared;
    const struct read_version *v = &h->version;
    budget_charge(&s->resident_heads, &h->heads.resident, h, resident_bytes(&v->pin) + resident_bytes(&v->opened));
    budget_charge(&s->cached_heads, &h->heads.cached, h, cached_bytes(&v->pin) + cached_bytes(&v->opened));
}

static void try_make_resident(struct handle *h, struct pin *p)
{
    bool has_room = h->m->shared->resident_heads.bytes + p->head.cap <= RESIDENT_HEADS_BYTES_MAX;
    if (!p->head_is_cache || p->head.len < p->size || !has_room)
        return;
    p->head_is_cache = false;
    charge_heads(h);
}

static void drop_if_cached(struct pin *p)
{
    if (cached_bytes(p))
        buf_release(&p->head);
}

void heads_update(struct handle *h)
{
    charge_heads(h);
    try_make_resident(h, &h->version.pin);
    try_make_resident(h, &h->version.opened);
    for (struct handle *old; (old = budget_evict(&h->m->shared->cached_heads, CACHED_HEADS_BYTES_MAX));) {
        drop_if_cached(&old->version.pin);
        drop_if_cached(&old->version.opened);
    }
}

void heads_release(struct handle *h)
{
    charge_release(&h->heads.resident);
    charge_release(&h->heads.cached);
}
