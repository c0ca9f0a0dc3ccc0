/* The cache keeps the extents that were read last. A thread of the pool fills it, so that the loop finds a row without
 * any system call (node/disk/prefetch.c). The kernel's page cache serves the reads that come later. */
#include "base/hash_table.h"
#include "store/extents/internal.h"

/* The bytes at one place never change while their table is open. */
struct cache_key {
    uint64_t table, checksum;
    uint32_t segment, offset;
};

struct cached_extent {
    struct cache_key key;
    UT_hash_handle hh;
    size_t len;
    uint8_t data[];
};

struct extents_shared {
    _Atomic uint64_t last_id, returning_bytes, cached_bytes;
    uint64_t cached_bytes_max;
    pthread_mutex_t lock;
    struct cached_extent *cached; /* The least recently used first. */
};

struct extents_shared *extents_shared_new(uint64_t cache_bytes)
{
    struct extents_shared *s = mem_zalloc(sizeof(*s));
    s->cached_bytes_max = cache_bytes;
    pthread_mutex_init(&s->lock, NULL);
    return s;
}

static void shrink(struct extents_shared *s, uint64_t bytes_max)
{
    while (s->cached && s->cached_bytes > bytes_max) {
        struct cached_extent *oldest = s->cached;
        ASSERT(!oldest->hh.prev);
        HASH_DEL(s->cached, oldest);
        s->cached_bytes -= sizeof(*oldest) + oldest->len;
        mem_free(oldest);
    }
}

void extents_shared_free(struct extents_shared *s)
{
    if (!s)
        return;
    shrink(s, 0);
    pthread_mutex_destroy(&s->lock);
    mem_free(s);
}

uint64_t extents_shared_next_id(struct extents_shared *s) { return s ? ++s->last_id : 0; }
uint64_t extents_shared_returning_bytes(struct extents_shared *s) { return s->returning_bytes; }
uint64_t extents_shared_cached_bytes(struct extents_shared *s) { return s->cached_bytes; }

void extents_shared_count_returning(struct extents_shared *s, uint64_t before, uint64_t after)
{
    if (s)
        s->returning_bytes += after - before;
}

static struct cache_key key_of(uint64_t table, const struct extent *e)
{
    return (struct cache_key){table, e->checksum, e->segment, e->offset};
}

/* Also makes the extent the most recently used one. */
static const struct cached_extent *find(struct extents_shared *s, struct cache_key key)
{
    struct cached_extent *c;
    HASH_FIND(hh, s->cached, &key, sizeof(key), c);
    if (c && c->hh.next) {
        HASH_DEL(s->cached, c);
        HASH_ADD(hh, s->cached, key, sizeof(key), c);
    }
    return c;
}

bool extents_cache_get(struct extents_shared *s, uint64_t table, const struct extent *e, struct buf *out)
{
    if (!s)
        return false;
    pthread_mutex_lock(&s->lock);
    const struct cached_extent *c = find(s, key_of(table, e));
    if (c)
        buf_put(out, bytes_of(c->data, c->len));
    pthread_mutex_unlock(&s->lock);
    return c;
}

void extents_cache_put(struct extents_shared *s, uint64_t table, const struct extent *e, struct bytes data)
{
    if (!s)
        return;
    struct cached_extent *c = mem_alloc(sizeof(*c) + data.len);
    *c = (struct cached_extent){.key = key_of(table, e), .len = data.len};
    memcpy(c->data, data.data, data.len);
    pthread_mutex_lock(&s->lock);
    if (find(s, c->key)) {
        mem_free(c);
    } else {
        HASH_ADD(hh, s->cached, key, sizeof(c->key), c);
        s->cached_bytes += sizeof(*c) + c->len;
        shrink(s, s->cached_bytes_max);
    }
    pthread_mutex_unlock(&s->lock);
}
