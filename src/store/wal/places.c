#include "store/wal/places.h"

#include <pthread.h>

#include "store/wal/format.h"

#define PLACES_MAX 8192u /* Half of them cover far more entries than a replica keeps unsaved. */

struct placed_entry {
    uint64_t index, term;
    struct wal_payload_place place;
};

struct counted_segment {
    uint64_t number;
    struct wal_extent_bytes bytes;
};

struct wal_places {
    char *dir;
    size_t entry_bytes_min;
    pthread_mutex_t lock; /* Guards the fields below. */
    uint64_t oldest;
    struct placed_entry *entries; /* In the order of their writes. */
    size_t n, cap;
    struct counted_segment *segments; /* Unsorted. */
    size_t n_segments, cap_segments;
    struct wal_extent_bytes sum;
};

struct wal_places *wal_places_new(const char *log_dir, size_t entry_bytes_min)
{
    struct wal_places *p = mem_alloc(sizeof(*p));
    *p = (struct wal_places){.dir = mem_strdup(log_dir), .entry_bytes_min = entry_bytes_min};
    pthread_mutex_init(&p->lock, NULL);
    return p;
}

void wal_places_free(struct wal_places *p)
{
    if (!p)
        return;
    pthread_mutex_destroy(&p->lock);
    mem_free(p->entries);
    mem_free(p->segments);
    mem_free(p->dir);
    mem_free(p);
}

/* Index and term identify an entry. The log never overwrites a batch, so the place of a replaced entry stays true. */
bool wal_places_find(struct wal_places *p, const struct raft_entry *e, struct wal_payload_place *ret_place)
{
    pthread_mutex_lock(&p->lock);
    size_t end = p->n;
    while (end && (p->entries[end - 1].index != e->index || p->entries[end - 1].term != e->term))
        end--;
    if (end)
        *ret_place = p->entries[end - 1].place;
    pthread_mutex_unlock(&p->lock);
    return end;
}

uint64_t wal_places_oldest(struct wal_places *p)
{
    pthread_mutex_lock(&p->lock);
    uint64_t oldest = p->oldest;
    pthread_mutex_unlock(&p->lock);
    return oldest;
}

const char *wal_places_path(const struct wal_places *p, uint64_t segment, struct buf *out)
{
    return wal_file_path(p->dir, segment, out);
}

static void uncount(struct wal_places *p, size_t at)
{
    p->sum.live -= p->segments[at].bytes.live;
    p->sum.dead -= p->segments[at].bytes.dead;
    p->segments[at] = p->segments[--p->n_segments];
}

void wal_places_set_extents(struct wal_places *p, uint64_t segment, struct wal_extent_bytes bytes)
{
    pthread_mutex_lock(&p->lock);
    if (segment >= p->oldest) {
        size_t end = p->n_segments;
        while (end && p->segments[end - 1].number != segment)
            end--;
        if (end)
            uncount(p, end - 1);
        ARRAY_RESERVE_ONE(p->segments, p->n_segments, p->cap_segments);
        p->segments[p->n_segments++] = (struct counted_segment){segment, bytes};
        p->sum.live += bytes.live;
        p->sum.dead += bytes.dead;
    }
    pthread_mutex_unlock(&p->lock);
}

struct wal_extent_bytes wal_places_extents(struct wal_places *p)
{
    if (!p)
        return (struct wal_extent_bytes){0};
    pthread_mutex_lock(&p->lock);
    const struct wal_extent_bytes sum = p->sum;
    pthread_mutex_unlock(&p->lock);
    return sum;
}

static void forget_first(struct wal_places *p, size_t n)
{
    p->n -= n;
    if (n)
        memmove(p->entries, p->entries + n, p->n * sizeof(*p->entries));
}

void wal_places_add(struct wal_places *p, const struct raft_entry *e, struct wal_payload_place place)
{
    if (!p || blob_bytes(e->payload).len < p->entry_bytes_min)
        return;
    pthread_mutex_lock(&p->lock);
    if (p->n == PLACES_MAX)
        forget_first(p, PLACES_MAX / 2);
    ARRAY_RESERVE_ONE(p->entries, p->n, p->cap);
    p->entries[p->n++] = (struct placed_entry){e->index, e->term, place};
    pthread_mutex_unlock(&p->lock);
}

void wal_places_set_oldest(struct wal_places *p, uint64_t segment)
{
    size_t gone = 0;
    if (!p)
        return;
    pthread_mutex_lock(&p->lock);
    p->oldest = segment;
    while (gone < p->n && p->entries[gone].place.segment < segment)
        gone++;
    forget_first(p, gone);
    for (size_t at = p->n_segments; at--;)
        if (p->segments[at].number < segment)
            uncount(p, at);
    pthread_mutex_unlock(&p->lock);
}
