#include "fuse/shared/open/page_sums.h"

#include "base/hash_table.h"

#define CHUNK_PAGES (SUM_CHUNK_BYTES / SUM_PAGE_BYTES)
#define NO_SUM 0u

struct sum_chunk {
    uint64_t offset;
    uint64_t oldest_version;
    uint32_t sums[CHUNK_PAGES];
    UT_hash_handle hh;
};

/* Returns the checksum of the first page of `data`. A short page is padded with zeros, as in the kernel. */
static uint32_t sum_of(struct bytes data)
{
    uint8_t padded[SUM_PAGE_BYTES];
    if (data.len < SUM_PAGE_BYTES) {
        memset(padded, 0, sizeof padded);
        if (data.len)
            memcpy(padded, data.data, data.len);
        data = bytes_of(padded, sizeof padded);
    }
    uint32_t sum = (uint32_t)hash64(bytes_first(data, SUM_PAGE_BYTES));
    return MAX(sum, NO_SUM + 1);
}

static struct bytes rest_of(struct bytes data, size_t at) { return at < data.len ? bytes_from(data, at) : BYTES_EMPTY; }

static struct sum_chunk *chunk_at(const struct page_sums *s, uint64_t offset)
{
    struct sum_chunk *c;
    offset -= offset % SUM_CHUNK_BYTES;
    HASH_FIND(hh, s->chunks, &offset, sizeof offset, c);
    return c;
}

static struct sum_chunk *chunk_for(struct page_sums *s, uint64_t offset)
{
    struct sum_chunk *c = chunk_at(s, offset);
    if (c)
        return c;
    c = mem_alloc(sizeof *c);
    *c = (struct sum_chunk){.offset = offset - offset % SUM_CHUNK_BYTES, .oldest_version = UINT64_MAX};
    HASH_ADD(hh, s->chunks, offset, sizeof c->offset, c);
    return c;
}

static unsigned index_of(uint64_t offset) { return (unsigned)(offset % SUM_CHUNK_BYTES / SUM_PAGE_BYTES); }

static uint32_t sum_at(const struct page_sums *s, uint64_t offset)
{
    const struct sum_chunk *c = chunk_at(s, offset);
    return c ? c->sums[index_of(offset)] : NO_SUM;
}

void page_sums_set(struct page_sums *s, uint64_t version, uint64_t offset, size_t len, struct bytes data)
{
    for (size_t at = 0; at < len; at += SUM_PAGE_BYTES) {
        struct sum_chunk *c = chunk_for(s, offset + at);
        c->oldest_version = MIN(c->oldest_version, version);
        c->sums[index_of(offset + at)] = sum_of(rest_of(data, at));
    }
}

static void chunk_forget(struct sum_chunk *c, uint64_t from, uint64_t to)
{
    for (unsigned i = 0; c && i < CHUNK_PAGES; i++) {
        uint64_t page = c->offset + (uint64_t)i * SUM_PAGE_BYTES;
        if (page < to && from < page + SUM_PAGE_BYTES)
            c->sums[i] = NO_SUM;
    }
}

/* For a short range, as of a write, each chunk is looked up. A truncation covers more chunks than the table contains,
 * so the whole table is scanned instead. */
void page_sums_forget(struct page_sums *s, uint64_t from, uint64_t to)
{
    if ((to - from) / SUM_CHUNK_BYTES >= page_sums_chunk_count(s)) {
        for (struct sum_chunk *c = s->chunks; c; c = c->hh.next)
            chunk_forget(c, from, to);
        return;
    }
    for (uint64_t at = from - from % SUM_CHUNK_BYTES; at < to; at += SUM_CHUNK_BYTES)
        chunk_forget(chunk_at(s, at), from, to);
}

uint64_t page_sums_oldest(const struct page_sums *s, uint64_t offset, size_t len)
{
    uint64_t oldest = UINT64_MAX;
    for (size_t at = 0; at < len; at += SUM_PAGE_BYTES)
        if (sum_at(s, offset + at) != NO_SUM)
            oldest = MIN(oldest, chunk_at(s, offset + at)->oldest_version);
    return oldest;
}

/* The write ends at the kernel's size of the file. It cannot overwrite bytes that were appended beyond that end, so a
 * page also matches if only such bytes differ. */
bool page_sums_match(const struct page_sums *s, uint64_t offset, size_t len, struct bytes stored)
{
    struct bytes overwritten = bytes_first(stored, MIN(stored.len, len));
    for (size_t at = 0; at < overwritten.len; at += SUM_PAGE_BYTES) {
        uint32_t sum = sum_at(s, offset + at);
        if (sum != NO_SUM && sum != sum_of(rest_of(stored, at)) && sum != sum_of(rest_of(overwritten, at)))
            return false;
    }
    return true;
}

unsigned page_sums_chunk_count(const struct page_sums *s) { return HASH_COUNT(s->chunks); }

uint64_t page_sums_chunk_offset(const struct page_sums *s, unsigned number)
{
    const struct sum_chunk *c = s->chunks;
    ASSERT(number < page_sums_chunk_count(s));
    while (number--)
        c = c->hh.next;
    return c->offset;
}

void page_sums_release(struct page_sums *s)
{
    struct sum_chunk *c = s->chunks;
    HASH_CLEAR(hh, s->chunks);
    for (struct sum_chunk *next; c; c = next) {
        next = c->hh.next;
        mem_free(c);
    }
}

/* `c` is NULL for loading. The sums stay on one machine, so their byte order does not matter. */
static void chunk_archive(struct archive *a, struct page_sums *s, struct sum_chunk *c)
{
    uint64_t offset = archive_number(a, 1, c ? c->offset : 0);
    c = c ? c : chunk_for(s, offset);
    ARCHIVE_NUMBER(a, 2, c->oldest_version);
    struct bytes sums = archive_bytes(a, 3, bytes_of(c->sums, sizeof c->sums));
    if (archive_is_loading(a) && archive_check(a, sums.len == sizeof c->sums, "saved checksums have a wrong length"))
        memcpy(c->sums, sums.data, sums.len);
}

void page_sums_archive(struct archive *a, struct page_sums *s)
{
    for (struct sum_chunk *c = s->chunks; c && !archive_is_loading(a); c = c->hh.next)
        ARCHIVE_PART(a, 1, chunk_archive, s, c);
    while (archive_has(a, 1))
        ARCHIVE_PART(a, 1, chunk_archive, s, NULL);
}
