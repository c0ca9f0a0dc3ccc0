#include "client/cache/cache_internal.h"

/* The accounts include what the allocator and the hash tables add. */
#define NAME_TABLE_BYTES 640u

static void *take(struct cache *k, size_t bytes)
{
    k->stats.bytes += bytes + BLOCK_OVERHEAD_BYTES;
    return mem_alloc(bytes);
}

static void give(struct cache *k, void *block, size_t bytes)
{
    k->stats.bytes -= bytes + BLOCK_OVERHEAD_BYTES;
    mem_free(block);
}

/* ---- pages ---- */

void entry_patch(struct cache *k, struct cache_entry *e, const struct kv_request *q, const struct kv_attr *a)
{
    struct bytes data = q->data;
    if (q->flags & KV_TRUNCATE)
        pages_drop_from(k, e, q->new_size);
    if (q->flags & KV_PUNCH)
        pages_drop_from(k, e, q->span.from);
    e->pages_version = a->version;
    entry_set_attr(k, e, a);
    for (unsigned i = 0; i < q->n_ranges; i++) {
        pages_store(k, e, q->ranges[i].offset, bytes_first(data, q->ranges[i].len), true);
        data = bytes_from(data, q->ranges[i].len);
    }
}

/* ---- attributes ---- */

static void xattrs_forget(struct cache *k, struct cache_entry *e)
{
    while (e->xattrs) {
        struct cached_xattr *x = e->xattrs;
        e->xattrs = x->next;
        give(k, x, sizeof(*x) + x->name_len + x->value_len);
    }
}

const struct cached_xattr *entry_xattr(const struct cache_entry *e, struct bytes name)
{
    const struct cached_xattr *x = e->xattrs;
    while (x && !bytes_eq(name, bytes_of(x->bytes, x->name_len)))
        x = x->next;
    return x;
}

void entry_set_xattr(struct cache *k, struct cache_entry *e, struct bytes name, enum rgkv_err err, struct bytes value)
{
    if (entry_xattr(e, name))
        return;
    struct cached_xattr *x = take(k, sizeof(*x) + name.len + value.len);
    *x = (struct cached_xattr){.next = e->xattrs, .err = err, .name_len = name.len, .value_len = value.len};
    struct buf room = {.data = x->bytes, .cap = name.len + value.len};
    buf_put(&room, name);
    buf_put(&room, value);
    e->xattrs = x;
}

/* From `base` on the value has only grown, so the pages of such a version are still right. */
void entry_set_attr(struct cache *k, struct cache_entry *e, const struct kv_attr *a)
{
    if (a->version != e->attr.version) {
        xattrs_forget(k, e);
        losses_add(k, e);
    }
    if (e->pages_version < a->base || e->pages_version > a->version)
        pages_drop_from(k, e, 0);
    e->pages_version = a->version;
    e->attr = *a;
}

void entry_set_dir_times(struct cache_entry *e, const struct kv_attr *a)
{
    if (a->version > e->attr.version)
        e->attr = *a;
}

/* ---- names ---- */

static struct cached_name *name_find(const struct cache_entry *e, struct bytes name)
{
    struct cached_name *n;
    HASH_FIND(hh, e->dir.names, name.data, name.len, n);
    return n;
}

static void name_drop(struct cache *k, struct cache_entry *e, struct cached_name *n)
{
    size_t len = n->hh.keylen;
    HASH_DELETE(hh, e->dir.names, n);
    give(k, n, sizeof(*n) + len);
    k->stats.bytes -= e->dir.names ? 0 : NAME_TABLE_BYTES;
}

bool entry_has_listed(const struct cache_entry *e, struct bytes name)
{
    return e->dir.complete || bytes_cmp(name, buf_bytes(&e->dir.listed_to)) <= 0;
}

static struct cached_name *name_add(struct cache *k, struct cache_entry *e, struct bytes name)
{
    k->stats.bytes += e->dir.names ? 0 : NAME_TABLE_BYTES;
    struct cached_name *n = take(k, sizeof(*n) + name.len);
    n->ino = 0;
    memcpy(n->text, name.data, name.len);
    HASH_ADD_KEYPTR(hh, e->dir.names, n->text, name.len, n);
    return n;
}

void entry_set_name(struct cache *k, struct cache_entry *e, struct bytes name, uint64_t ino)
{
    struct cached_name *n = name_find(e, name);
    if (n && n->ino && !ino)
        name_tree_remove(&e->dir.order, &n->in_order);
    if (!ino && entry_has_listed(e, name)) {
        if (n)
            name_drop(k, e, n);
        return;
    }
    if (!n)
        n = name_add(k, e, name);
    if (!n->ino && ino)
        name_tree_insert(&e->dir.order, &n->in_order, cached_name_text(n));
    n->ino = ino;
}

bool entry_name(const struct cache_entry *e, struct bytes name, uint64_t *ret_ino)
{
    const struct cached_name *n = name_find(e, name);
    *ret_ino = n ? n->ino : 0;
    return n || entry_has_listed(e, name);
}

/* ---- entries ---- */

struct cache_entry *entry_find(const struct cache *k, uint64_t key)
{
    struct cache_entry *e;
    HASH_FIND(hh, k->entries, &key, sizeof(key), e);
    return e;
}

static void forget_leased(struct cache *k, struct cache_entry *e)
{
    losses_add(k, e);
    while (e->dir.names)
        name_drop(k, e, e->dir.names);
    buf_release(&e->dir.listed_to);
    xattrs_forget(k, e);
    e->dir = (struct cached_dir){0};
    e->attr = (struct kv_attr){0};
    e->stream = NULL;
}

struct cache_entry *entry_lease(struct cache *k, uint64_t key, struct cache_stream *s, uint32_t shard)
{
    struct cache_entry *e = entry_find(k, key);
    if (!e) {
        e = take(k, sizeof(*e));
        *e = (struct cache_entry){.key = key};
        HASH_ADD(hh, k->entries, key, sizeof(e->key), e);
        DL_APPEND(k->lru, e);
        k->stats.entries++;
    }
    if (!entry_is_leased(e) || e->stream != s || e->shard != shard)
        forget_leased(k, e);
    e->stream = s;
    e->generation = s->generation;
    e->shard = shard;
    entry_touch(k, e);
    return e;
}

void entry_unlease(struct cache *k, struct cache_entry *e)
{
    if (e && e->blocks)
        forget_leased(k, e);
    else if (e)
        entry_free(k, e);
}

void entry_free(struct cache *k, struct cache_entry *e)
{
    forget_leased(k, e);
    pages_drop_from(k, e, 0);
    HASH_DELETE(hh, k->entries, e);
    DL_DELETE(k->lru, e);
    k->stats.entries--;
    give(k, e, sizeof(*e));
}

void entry_touch(struct cache *k, struct cache_entry *e)
{
    if (!e->next)
        return;
    DL_DELETE(k->lru, e);
    DL_APPEND(k->lru, e);
}

void entries_evict(struct cache *k)
{
    while (k->stats.bytes > k->options.bytes_max - MIN(k->reserved_bytes, k->options.bytes_max)) {
        if (!pages_evict(k))
            entry_free(k, k->lru);
        k->stats.evictions++;
    }
}

void cache_reserve(struct cache *k, uint64_t bytes)
{
    k->reserved_bytes = bytes;
    entries_evict(k);
}
