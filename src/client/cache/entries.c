#include "client/cache/cache_internal.h"

/* The accounts include what the allocator and the hash tables add. */
#define BLOCK_OVERHEAD_BYTES 24u
#define NAME_TABLE_BYTES 640u
#define FILE_SHARE 4u /* A file that is larger than this part of the cache would only displace all else. */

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

static void page_drop(struct cache *k, struct cache_entry *e, size_t i)
{
    if (i >= e->n_pages || !e->pages[i])
        return;
    give(k, e->pages[i], sizeof(struct cached_page) + e->pages[i]->len);
    e->pages[i] = NULL;
}

static void pages_drop_from(struct cache *k, struct cache_entry *e, size_t first)
{
    for (size_t i = first; i < e->n_pages; i++)
        page_drop(k, e, i);
    if (first > 0)
        return;
    k->stats.bytes -= e->n_pages * sizeof(void *);
    mem_free(e->pages);
    e->pages = NULL;
    e->n_pages = 0;
}

static void page_set(struct cache *k, struct cache_entry *e, size_t i, struct bytes data)
{
    if (i >= e->n_pages) {
        size_t n = MAX(i + 1, 2 * e->n_pages);
        e->pages = mem_realloc(e->pages, n * sizeof(void *));
        memset(e->pages + e->n_pages, 0, (n - e->n_pages) * sizeof(void *));
        k->stats.bytes += (n - e->n_pages) * sizeof(void *);
        e->n_pages = n;
    }
    page_drop(k, e, i);
    e->pages[i] = take(k, sizeof(struct cached_page) + data.len);
    e->pages[i]->len = (uint32_t)data.len;
    memcpy(e->pages[i]->data, data.data, data.len);
}

static size_t page_len(const struct cache_entry *e, size_t i)
{
    return i < e->n_pages && e->pages[i] ? e->pages[i]->len : 0;
}

/* A page holds a prefix, so it takes bytes that lie within that prefix, or that begin a longer one. */
static void store(struct cache *k, struct cache_entry *e, uint64_t offset, struct bytes data, bool overwrites)
{
    bool may_grow = e->attr.size <= k->options.bytes_max / FILE_SHARE;
    while (data.len) {
        size_t i = offset / CACHE_PAGE_BYTES, at = offset % CACHE_PAGE_BYTES, have = page_len(e, i);
        struct bytes part = bytes_first(data, MIN(data.len, CACHE_PAGE_BYTES - at));
        if (at == 0 && part.len > have && may_grow)
            page_set(k, e, i, part);
        else if (overwrites && at < have)
            memcpy(e->pages[i]->data + at, part.data, MIN(part.len, have - at));
        offset += part.len;
        data = bytes_from(data, part.len);
    }
}

void entry_store(struct cache *k, struct cache_entry *e, uint64_t offset, struct bytes data)
{
    store(k, e, offset, data, false);
}

bool entry_read(const struct cache_entry *e, uint64_t offset, uint64_t len, struct buf *out)
{
    uint64_t end = offset + len;
    for (uint64_t at = offset - offset % CACHE_PAGE_BYTES; len && at < end; at += CACHE_PAGE_BYTES)
        if (page_len(e, at / CACHE_PAGE_BYTES) < MIN(end - at, CACHE_PAGE_BYTES))
            return false;
    for (uint8_t *to = buf_grow(out, len); offset < end;) {
        size_t at = offset % CACHE_PAGE_BYTES, n = MIN(end - offset, CACHE_PAGE_BYTES - at);
        memcpy(to, e->pages[offset / CACHE_PAGE_BYTES]->data + at, n);
        to += n;
        offset += n;
    }
    return true;
}

void entry_patch(struct cache *k, struct cache_entry *e, const struct kv_request *q, const struct kv_attr *a)
{
    struct bytes data = q->data;
    if (q->flags & KV_TRUNCATE)
        pages_drop_from(k, e, q->new_size / CACHE_PAGE_BYTES);
    e->pages_version = a->version;
    entry_set_attr(k, e, a);
    for (unsigned i = 0; i < q->n_ranges; i++) {
        store(k, e, q->ranges[i].offset, bytes_first(data, q->ranges[i].len), true);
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
    if (a->version != e->attr.version)
        xattrs_forget(k, e);
    if (e->pages_version < a->base || e->pages_version > a->version)
        pages_drop_from(k, e, 0);
    e->pages_version = a->version;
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

static bool is_listed(const struct cache_entry *e, struct bytes name)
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
        name_order_remove(&e->dir.order, n);
    if (!ino && is_listed(e, name)) {
        if (n)
            name_drop(k, e, n);
        return;
    }
    if (!n)
        n = name_add(k, e, name);
    if (!n->ino && ino)
        name_order_insert(&e->dir.order, n);
    n->ino = ino;
}

bool entry_name(const struct cache_entry *e, struct bytes name, uint64_t *ret_ino)
{
    const struct cached_name *n = name_find(e, name);
    *ret_ino = n ? n->ino : 0;
    return n || is_listed(e, name);
}

/* ---- entries ---- */

struct cache_entry *entry_find(const struct cache *k, uint64_t key)
{
    struct cache_entry *e;
    HASH_FIND(hh, k->entries, &key, sizeof(key), e);
    return e;
}

bool entry_is_leased(const struct cache_entry *e) { return e && e->stream && e->generation == e->stream->generation; }

static void forget_leased(struct cache *k, struct cache_entry *e)
{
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
    if (e && e->pages)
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
    while (k->stats.bytes > k->options.bytes_max) {
        entry_free(k, k->lru);
        k->stats.evictions++;
    }
}
