#include "base/mutant.h"
#include "client/cache/cache_internal.h"
#include "kv/lifetime.h"
#include "kv/private.h"
#include "kv/usage/names.h"

uint64_t entry_until_us(const struct cache *k, const struct cache_entry *e)
{
    if (!entry_is_leased(e) || (k->suspensions[suspension_slot(e->key)].n_in_flight && !MUTANT(unsuspended)))
        return 0;
    return e->stream->until_us;
}

bool own_changes_spare(const struct cache *k, uint64_t dir, struct bytes name)
{
    for (const struct cache_ticket *t = k->changes; t; t = t->next) {
        if (!ticket_suspends(t, dir))
            continue;
        if (!ticket_changes_name_in(t, dir))
            return false;
        ARRAY_FOR_EACH(const struct changed_name, changed, t->names, ARRAY_LEN(t->names))
            if (changed->dir == dir && bytes_eq(changed->name, name) && !MUTANT(own_name_unsuspended))
                return false;
    }
    return true;
}

/* As entry_until_us(), for one name of a leased directory. */
static uint64_t name_until_us(const struct cache *k, const struct cache_entry *dir, struct bytes name)
{
    const uint64_t until_us = entry_until_us(k, dir);
    return !until_us && own_changes_spare(k, dir->key, name) ? dir->stream->until_us : until_us;
}

/* A name whose lease has lapsed is still followed, because a change must suspend the leases that it may touch. */
struct resolved cache_resolve_key(struct cache *k, struct bytes key)
{
    struct resolved r = {.until_us = UINT64_MAX};
    struct bytes path = key;
    if (kv_key_check(key))
        return (struct resolved){0};
    bool by_number = key_number(key, &r.ino, &path);
    const struct cache_entry *start = by_number && !path.len ? entry_find(k, r.ino) : NULL;
    if (by_number && !path.len && !(start && start->attr.indexed))
        r.until_us = 0;
    for (bool in_root = !by_number; path.len; in_root = false) {
        struct bytes name = key_top(path);
        uint64_t dir_key = in_root ? lease_key_of_root_name(name) : r.ino;
        struct cache_entry *dir = entry_find(k, dir_key);
        path = bytes_from(path, MIN(name.len + 1, path.len));
        r.parent = path.len ? 0 : dir_key;
        if (!entry_is_leased(dir) || !entry_name(dir, name, &r.ino))
            return (struct resolved){.parent = r.parent};
        entry_touch(k, dir);
        r.until_us = MIN(r.until_us, name_until_us(k, dir, name));
        if (!r.ino)
            break;
    }
    return r;
}

struct resolved cache_resolve(struct cache *k, const struct kv_request *q)
{
    if (q->flags & KV_IF_INO)
        return (struct resolved){.ino = q->ino, .until_us = kv_by_number(q) ? UINT64_MAX : 0};
    return cache_resolve_key(k, q->key);
}

uint64_t cache_attr_until_us(const struct cache *k, uint64_t ino, uint64_t version)
{
    const struct cache_entry *e = entry_find(k, ino);
    return e && e->attr.type && e->attr.version == version ? entry_until_us(k, e) : 0;
}

/* True if the change is a patch that leaves the bytes of `span` as they are. */
static bool change_misses(const struct kv_request *change, struct kv_span span)
{
    if (change->op != KV_PATCH || change->flags & (KV_TRUNCATE | KV_PUNCH | KV_GROW))
        return false;
    for (const struct kv_range *r = change->ranges; r < change->ranges + change->n_ranges; r++)
        if (r->offset < span.to && span.from < r->offset + r->len)
            return false;
    return true;
}

/* The leader still recalls a suspended lease for the changes of other clients. So the lease proves the bytes that no
 * own change in flight touches. A read beyond the end also depends on the size, which any patch may change. */
const struct kv_attr *cache_attr_for_read(const struct cache *k, const struct kv_request *q, uint64_t now_us)
{
    const struct cache_entry *e = entry_find(k, q->ino);
    if (!entry_is_leased(e) || e->attr.type != KV_FILE || e->stream->until_us <= now_us)
        return NULL;
    if (!k->suspensions[suspension_slot(e->key)].n_in_flight || MUTANT(local_ignores_own_changes))
        return &e->attr;
    const struct kv_span span = {q->offset, q->offset + MIN(q->length, DATA_BYTES_MAX)};
    const bool is_inside = span.from < span.to && span.to <= e->attr.size;
    for (const struct cache_ticket *t = k->changes; t; t = t->next)
        if (ticket_suspends(t, e->key) && !(is_inside && change_misses(t->change, span)))
            return NULL;
    return &e->attr;
}

uint64_t cache_name_until_us(const struct cache *k, uint64_t dir, struct bytes name, uint64_t ino)
{
    const struct cache_entry *e = entry_find(k, dir ? dir : lease_key_of_root_name(name));
    uint64_t found;
    return e && entry_name(e, name, &found) && found == ino ? entry_until_us(k, e) : 0;
}

/* A node's gate, not the file, answers for the attributes that begin like this (auth/access.h). */
static bool is_gate_attribute(const struct kv_request *q)
{
    return q->op == KV_XATTR_GET && bytes_starts(q->xattr_name, bytes_str("rgkvfs."));
}

bool cache_knows_read(const struct kv_request *q)
{
    uint32_t flags = KV_IF_INO | KV_MUST_EXIST | (q->op == KV_GET ? KV_IF_VERSION : 0);
    bool known =
        q->op == KV_STAT || q->op == KV_GET || q->op == KV_LIST || q->op == KV_XATTR_GET || q->op == KV_XATTR_LIST;
    if (q->op == KV_XATTR_GET &&
        (lifetime_is_xattr(q->xattr_name) || usage_is_xattr(q->xattr_name) || private_is_xattr(q->xattr_name)))
        return false; /* A cached list of names lacks these. */
    return known && q->key.len && !q->within && !q->fs_snapshot && !(q->flags & ~flags) && !is_gate_attribute(q);
}
