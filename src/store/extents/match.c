/* A hash table holds an *anchor* for the eight bytes at each multiple of the stride in each payload. A row that lies in
 * a payload has an anchor within its first stride. Most rows follow the row before, and need no lookup. */
#include "store/extents/match.h"

#define STRIDES_PER_ROW 16u
#define WORD_BYTES 8u
#define CHAIN_STEPS_MAX 8u  /* In one bucket. Users choose the bytes, so any number of anchors may be equal. */
#define COMPARISONS_MAX 16u /* For one row. */
#define SAMPLES 64u
#define SAMPLE_BYTES 16u

struct source {
    struct bytes payload;
    struct wal_payload_place place;
    size_t first_anchor;
};

struct anchor {
    uint64_t word;
    const struct source *source;
    struct anchor *next; /* In its bucket. */
    bool is_taken;       /* It lies in a row that was found. */
};

struct matcher {
    size_t stride;
    struct source *sources;
    size_t n_sources, cap_sources, n_anchors;
    struct anchor *anchors;    /* NULL until the first search. */
    struct anchor **buckets;   /* As many as anchors. */
    const struct source *last; /* The source of the last row that was found, … */
    size_t last_end;           /* … and the row's end in that payload. */
};

struct matcher *matcher_new(size_t row_bytes_min)
{
    struct matcher *m = mem_zalloc(sizeof(*m));
    m->stride = row_bytes_min / STRIDES_PER_ROW;
    ASSERT(m->stride >= WORD_BYTES);
    return m;
}

void matcher_free(struct matcher *m)
{
    mem_free(m->sources);
    mem_free(m->anchors);
    mem_free(m->buckets);
    mem_free(m);
}

void matcher_add(struct matcher *m, struct bytes payload, struct wal_payload_place place)
{
    ASSERT(!m->anchors);
    ARRAY_RESERVE_ONE(m->sources, m->n_sources, m->cap_sources);
    m->sources[m->n_sources++] = (struct source){payload, place, m->n_anchors};
    m->n_anchors += payload.len / m->stride;
}

static struct anchor **bucket_of(const struct matcher *m, uint64_t word)
{
    return &m->buckets[(word * 0x9e3779b97f4a7c15ull >> 32) * m->n_anchors >> 32];
}

/* The anchors are inserted backwards, so that the first of several equal rows gets the first place. */
static void index_anchors(struct matcher *m)
{
    m->anchors = mem_zalloc(m->n_anchors * sizeof(struct anchor));
    m->buckets = mem_zalloc(m->n_anchors * sizeof(struct anchor *));
    for (size_t i = m->n_sources; i--;) {
        const struct source *s = &m->sources[i];
        for (size_t k = s->payload.len / m->stride; k--;) {
            uint64_t word = le_read(s->payload.data + k * m->stride, WORD_BYTES);
            struct anchor **bucket = bucket_of(m, word);
            m->anchors[s->first_anchor + k] = (struct anchor){word, s, *bucket};
            *bucket = &m->anchors[s->first_anchor + k];
        }
    }
}

/* True if `data` lies at this offset of the payload, and no other row has its anchors. */
static bool take(struct matcher *m, const struct source *s, size_t at, struct bytes data)
{
    if (at + data.len > s->payload.len || memcmp(s->payload.data + at, data.data, data.len) != 0)
        return false;
    struct anchor *first = m->anchors + s->first_anchor + (at + m->stride - 1) / m->stride;
    struct anchor *end = m->anchors + s->first_anchor + (at + data.len) / m->stride;
    for (const struct anchor *a = first; a < end; a++)
        if (a->is_taken)
            return false;
    for (struct anchor *a = first; a < end; a++)
        a->is_taken = true;
    m->last = s;
    m->last_end = at + data.len;
    return true;
}

/* Returns the next free anchor of a bucket, and removes the taken ones before it. */
static struct anchor *next_free(struct anchor **link)
{
    while (*link && (*link)->is_taken)
        *link = (*link)->next;
    return *link;
}

static bool search(struct matcher *m, struct bytes data)
{
    unsigned comparisons = 0;
    for (size_t skip = 0; skip < m->stride && comparisons < COMPARISONS_MAX; skip++) {
        uint64_t word = le_read(data.data + skip, WORD_BYTES);
        struct anchor *a = next_free(bucket_of(m, word));
        for (unsigned steps = 0; a && steps < CHAIN_STEPS_MAX; a = next_free(&a->next), steps++) {
            size_t at = ((size_t)(a - m->anchors) - a->source->first_anchor) * m->stride;
            if (a->word != word || at < skip)
                continue;
            if (take(m, a->source, at - skip, data))
                return true;
            comparisons++;
        }
    }
    return false;
}

bool matcher_find(struct matcher *m, struct bytes data, struct wal_payload_place *ret_place)
{
    ASSERT(data.len >= m->stride * STRIDES_PER_ROW);
    if (!m->n_anchors)
        return false;
    if (!m->anchors)
        index_anchors(m);
    if (!(m->last && take(m, m->last, m->last_end, data)) && !search(m, data))
        return false;
    *ret_place = (struct wal_payload_place){m->last->place.segment, m->last->place.offset + m->last_end - data.len};
    return true;
}

/* Among random bytes one of 256 pairs is equal. Three times as many mean that a tenth of the bytes are zeros, or the
 * like. A table's compression keeps a block as it is unless it saves an eighth. */
static bool has_even_frequencies(struct bytes data)
{
    uint16_t counts[256] = {0};
    size_t step = MAX(data.len / SAMPLES, SAMPLE_BYTES), n = 0, equal_pairs = 0;
    for (size_t i = 0; (i + 1) * step <= data.len; i++) {
        size_t at = i * step + i * SAMPLE_BYTES % (step - SAMPLE_BYTES + 1); /* Records may have the step's size. */
        for (size_t k = 0; k < SAMPLE_BYTES; k++, n++)
            equal_pairs += counts[data.data[at + k]]++;
    }
    return equal_pairs * 256 <= 3 * n * n / 2;
}

/* Finds a pattern that repeats, even if it uses all bytes equally. */
static bool repeats(struct bytes data)
{
    const uint8_t *sample = data.data + data.len / 2;
    for (const uint8_t *at = data.data; (at = memchr(at, *sample, (size_t)(sample - at))); at++)
        if (memcmp(at, sample, SAMPLE_BYTES) == 0)
            return true;
    return false;
}

bool looks_incompressible(struct bytes data) { return has_even_frequencies(data) && !repeats(data); }
