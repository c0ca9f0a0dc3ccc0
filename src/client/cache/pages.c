/* The contents of files, as pages of the version in their entry. Adjacent pages form a block, so the memory follows
 * the bytes that were read, not the size of the file.
 *
 * The blocks of a small file go with its entry. Those of a large file are evicted one by one, by a segmented LRU:
 *
 *     stored ──▶ probation ──a hit──▶ protected
 *
 * Both queues use any room that is free, but they displace entries only up to their shares. So one pass over a huge
 * file takes a quarter of a full cache. */
#include "client/cache/cache_internal.h"

#define BLOCK_PAGES 16u
#define BLOCK_BYTES (BLOCK_PAGES * CACHE_PAGE_BYTES)
/* Parts of the cache's size: 4 is a quarter. */
#define SMALL_FILE_SHARE 4u
#define PROBATION_SHARE 4u
#define PROTECTED_SHARE 2u

struct cached_page { /* The first `len` bytes of a page of the file. */
    uint32_t len;
    uint8_t data[];
};

struct block_key {
    uint64_t entry, number; /* The entry's key; the offset in BLOCK_BYTES. */
};

struct cached_block {
    struct block_key key;
    struct cache_entry *entry;
    UT_hash_handle hh;
    struct cached_block *file_prev, *file_next; /* In cache_entry.blocks. */
    struct block_queue *queue;                  /* NULL: it was stored for a small file. */
    struct cached_block *prev, *next;
    uint32_t bytes; /* With its pages. */
    uint32_t n_pages;
    struct cached_page **pages; /* NULL where a page is missing. */
};

/* ---- blocks ---- */

static void block_requeue(struct cached_block *b, struct block_queue *queue)
{
    if (b->queue) {
        DL_DELETE(b->queue->oldest, b);
        b->queue->bytes -= b->bytes;
    }
    b->queue = queue;
    if (queue) {
        DL_APPEND(queue->oldest, b);
        queue->bytes += b->bytes;
    }
}

static void block_charge(struct cache *k, struct cached_block *b, int64_t bytes)
{
    b->bytes += (uint32_t)bytes;
    k->stats.bytes += (uint64_t)bytes;
    if (b->queue)
        b->queue->bytes += (uint64_t)bytes;
}

static struct cached_block *block_find(const struct cache *k, const struct cache_entry *e, uint64_t offset)
{
    struct block_key key = {e->key, offset / BLOCK_BYTES};
    struct cached_block *b;
    HASH_FIND(hh, k->pages.blocks, &key, sizeof(key), b);
    return b;
}

static struct cached_block *block_new(struct cache *k, struct cache_entry *e, uint64_t offset)
{
    struct cached_block *b = mem_zalloc(sizeof(*b));
    b->key = (struct block_key){e->key, offset / BLOCK_BYTES};
    b->entry = e;
    HASH_ADD(hh, k->pages.blocks, key, sizeof(b->key), b);
    DL_APPEND2(e->blocks, b, file_prev, file_next);
    block_charge(k, b, sizeof(*b) + 2 * BLOCK_OVERHEAD_BYTES);
    if (e->attr.size > k->options.bytes_max / SMALL_FILE_SHARE)
        block_requeue(b, &k->pages.probation);
    return b;
}

static void block_free(struct cache *k, struct cached_block *b)
{
    block_requeue(b, NULL);
    HASH_DELETE(hh, k->pages.blocks, b);
    DL_DELETE2(b->entry->blocks, b, file_prev, file_next);
    k->stats.bytes -= b->bytes;
    for (uint32_t i = 0; i < b->n_pages; i++)
        mem_free(b->pages[i]);
    mem_free(b->pages);
    mem_free(b);
}

/* ---- pages ---- */

static uint32_t page_index(uint64_t offset) { return offset / CACHE_PAGE_BYTES % BLOCK_PAGES; }

static struct cached_page *page_at(const struct cached_block *b, uint64_t offset)
{
    return b && page_index(offset) < b->n_pages ? b->pages[page_index(offset)] : NULL;
}

static int64_t page_bytes(const struct cached_page *p) { return (int64_t)sizeof(*p) + p->len + BLOCK_OVERHEAD_BYTES; }

static void page_drop(struct cache *k, struct cached_block *b, uint32_t i)
{
    if (b->pages[i])
        block_charge(k, b, -page_bytes(b->pages[i]));
    mem_free(b->pages[i]);
    b->pages[i] = NULL;
}

static void page_set(struct cache *k, struct cached_block *b, uint32_t i, struct bytes data)
{
    if (i >= b->n_pages) {
        uint32_t n = i ? BLOCK_PAGES : 1; /* Most files have one page. */
        b->pages = mem_realloc(b->pages, n * sizeof(void *));
        memset(b->pages + b->n_pages, 0, (n - b->n_pages) * sizeof(void *));
        block_charge(k, b, (int64_t)((n - b->n_pages) * sizeof(void *)));
        b->n_pages = n;
    }
    page_drop(k, b, i);
    b->pages[i] = mem_alloc(sizeof(struct cached_page) + data.len);
    b->pages[i]->len = (uint32_t)data.len;
    memcpy(b->pages[i]->data, data.data, data.len);
    block_charge(k, b, page_bytes(b->pages[i]));
}

/* A page holds a prefix, so it takes bytes that lie within that prefix, or that begin a longer one. */
void pages_store(struct cache *k, struct cache_entry *e, uint64_t offset, struct bytes data, bool overwrites)
{
    while (data.len) {
        struct cached_block *b = block_find(k, e, offset);
        struct cached_page *p = page_at(b, offset);
        size_t at = offset % CACHE_PAGE_BYTES, have = p ? p->len : 0;
        struct bytes part = bytes_first(data, MIN(data.len, CACHE_PAGE_BYTES - at));
        if (at == 0 && part.len > have)
            page_set(k, b ? b : block_new(k, e, offset), page_index(offset), part);
        else if (overwrites && at < have)
            memcpy(p->data + at, part.data, MIN(part.len, have - at));
        offset += part.len;
        data = bytes_from(data, part.len);
    }
}

bool pages_read(struct cache *k, const struct cache_entry *e, uint64_t offset, uint64_t len, struct buf *out)
{
    uint64_t end = offset + len;
    for (uint64_t at = offset - offset % CACHE_PAGE_BYTES; len && at < end; at += CACHE_PAGE_BYTES) {
        const struct cached_page *p = page_at(block_find(k, e, at), at);
        if (!p || p->len < MIN(end - at, CACHE_PAGE_BYTES))
            return false;
    }
    for (uint8_t *to = buf_grow(out, len); offset < end;) {
        struct cached_block *b = block_find(k, e, offset);
        size_t at = offset % CACHE_PAGE_BYTES, n = MIN(end - offset, CACHE_PAGE_BYTES - at);
        const struct cached_page *p = page_at(b, offset);
        ASSERT(p);
        memcpy(to, p->data + at, n);
        if (b->queue)
            block_requeue(b, &k->pages.protected);
        to += n;
        offset += n;
    }
    return true;
}

void pages_drop_from(struct cache *k, struct cache_entry *e, uint64_t offset)
{
    for (struct cached_block *b = e->blocks, *next; b; b = next) {
        next = b->file_next;
        if (b->key.number * BLOCK_BYTES >= offset)
            block_free(k, b);
        else if (b->key.number == offset / BLOCK_BYTES)
            for (uint32_t i = page_index(offset); i < b->n_pages; i++)
                page_drop(k, b, i);
    }
}

bool pages_evict(struct cache *k)
{
    struct page_cache *c = &k->pages;
    if (c->probation.bytes > k->options.bytes_max / PROBATION_SHARE)
        block_free(k, c->probation.oldest);
    else if (c->protected.bytes > k->options.bytes_max / PROTECTED_SHARE)
        block_free(k, c->protected.oldest);
    else
        return false;
    return true;
}
