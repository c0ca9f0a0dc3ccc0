/* Most rows lie shortly behind the row before, so the search looks there first. For the other rows a hash table holds
 * an *anchor* for the eight bytes at each multiple of the stride in each payload. A row that lies in a payload has an
 * anchor within its first stride. */
#include "store/extents/match.h"

#define STRIDES_PER_ROW 16u
#define NEAR_ROWS 2u
#define WORD_BYTES 8u
#define CHAIN_STEPS_MAX 8u  /* In one bucket. Users choose the bytes, so any number of anchors may be equal. */
#define COMPARISONS_MAX 16u /* For one row. */
#define SAMPLES 64u
#define SAMPLE_BYTES 8u

struct source {
    struct bytes payload;
    struct wal_payload_place place;
    size_t first_anchor;
};

struct anchor {
    uint64_t word;
    const struct source *source;
    struct anchor *next; /* In its bucket. */
};

struct matcher {
    size_t stride;
    struct source *sources;
    size_t n_sources, cap_sources, n_anchors;
    bool *taken;               /* For each anchor: it lies in a row that was found. NULL until the first search. */
    struct anchor *anchors;    /* NULL until a row needs them. */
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
    mem_free(m->taken);
    mem_free(m->anchors);
    mem_free(m->buckets);
    mem_free(m);
}

void matcher_add(struct matcher *m, struct bytes payload, struct wal_payload_place place)
{
    ASSERT(!m->taken);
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
    size_t first = (at + m->stride - 1) / m->stride, n = (at + data.len) / m->stride - first;
    if (memchr(m->taken + s->first_anchor + first, true, n))
        return false;
    memset(m->taken + s->first_anchor + first, true, n);
    m->last = s;
    m->last_end = at + data.len;
    return true;
}

/* Tries the first occurrence of the row's first word, within a few rows from the offset `from`. */
static bool search_near(struct matcher *m, const struct source *s, size_t from, struct bytes data)
{
    size_t len = MIN(s->payload.len - from, NEAR_ROWS * data.len);
    const uint8_t *at = memmem(s->payload.data + from, len, data.data, WORD_BYTES);
    return at && take(m, s, (size_t)(at - s->payload.data), data);
}

/* Returns the next free anchor of a bucket, and removes the taken ones before it. */
static struct anchor *next_free(const struct matcher *m, struct anchor **link)
{
    while (*link && m->taken[*link - m->anchors])
        *link = (*link)->next;
    return *link;
}

static bool search(struct matcher *m, struct bytes data)
{
    unsigned comparisons = 0;
    if (!m->anchors)
        index_anchors(m);
    for (size_t skip = 0; skip < m->stride && comparisons < COMPARISONS_MAX; skip++) {
        uint64_t word = le_read(data.data + skip, WORD_BYTES);
        struct anchor *a = next_free(m, bucket_of(m, word));
        for (unsigned steps = 0; a && steps < CHAIN_STEPS_MAX; a = next_free(m, &a->next), steps++) {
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
    if (!m->taken) {
        m->taken = mem_zalloc(m->n_anchors);
        m->last = m->sources;
    }
    bool has_next = m->last + 1 < m->sources + m->n_sources;
    if (!search_near(m, m->last, m->last_end, data) && !(has_next && search_near(m, m->last + 1, 0, data)) &&
        !search(m, data))
        return false;
    *ret_place = (struct wal_payload_place){m->last->place.segment, m->last->place.offset + m->last_end - data.len};
    return true;
}

/* True if the sampled bytes are as evenly distributed as random data. It counts the XORs of adjacent bytes, not the
 * bytes themselves: an array of numbers may have the same byte in every eighth place, but the table's compression gains
 * nothing from that. In random data, two XORs are equal in one of 256 cases. In text they are equal at least twice as
 * often, and likewise in data of which a sixteenth is a run of zeros. */
static bool has_even_frequencies(struct bytes data)
{
    uint16_t counts[256] = {0};
    size_t step = MAX(data.len / SAMPLES, SAMPLE_BYTES), n = 0, equal_pairs = 0;
    for (size_t i = 0; (i + 1) * step <= data.len; i++) {
        size_t at = i * step + i * SAMPLE_BYTES % (step - SAMPLE_BYTES + 1); /* Records may have the step's size. */
        for (size_t k = 1; k < SAMPLE_BYTES; k++, n++)
            equal_pairs += counts[data.data[at + k] ^ data.data[at + k - 1]]++;
    }
    return equal_pairs * 256 <= n * n / 2 * 7 / 4;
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

bool looks_incompressible(struct bytes data) { return !repeats(data) && has_even_frequencies(data); }
