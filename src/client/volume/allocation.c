/* The rules here repeat those of kv/value/holes.c and kv/value/sparse.c.
 * tests/unit/client/test_volume_allocation.c compares the two. A reserved hole counts as allocated. */
#include "client/volume/allocation.h"

#include "rows/rows.h"

#define CHUNK VALUE_CHUNK_BYTES
#define REGION_CHUNKS (HOLE_MAP_REGION_BYTES / CHUNK)
#define WORD_BITS 64u
#define BITMAP_BYTES (REGION_CHUNKS / 8)

enum region_state { REGION_UNKNOWN, REGION_HOLES, REGION_ALLOCATED, REGION_MIXED };

/* ---- regions ---- */

static uint32_t regions_of(uint64_t bytes) { return (uint32_t)howmany(bytes, HOLE_MAP_REGION_BYTES); }

static enum region_state state_of(const struct file *f, uint32_t region)
{
    if (f->contents.holes)
        return f->contents.holes->regions[region].state;
    if (f->stat.allocated_bytes == f->stat.size)
        return REGION_ALLOCATED;
    return f->stat.allocated_bytes ? REGION_UNKNOWN : REGION_HOLES;
}

static void region_fill(struct hole_map *map, struct hole_region *r, enum region_state state)
{
    map->bytes -= r->allocated ? BITMAP_BYTES : 0;
    mem_free(r->allocated);
    *r = (struct hole_region){.state = (uint8_t)state};
}

/* Takes the file's map for a change, with `n` regions; new ones are holes. file_set_hole_map() puts it back. */
static struct hole_map *map_take(struct memory *m, struct file *f, uint32_t n)
{
    struct hole_map *map = file_take_hole_map(m, f);
    if (map && map->n_regions == n)
        return map;
    const struct hole_map old = map ? *map : (struct hole_map){.bytes = sizeof *map};
    for (uint32_t i = n; i < old.n_regions; i++)
        region_fill(map, &map->regions[i], REGION_HOLES);
    uint64_t bitmap_bytes = (map ? map->bytes : old.bytes) - old.n_regions * sizeof *map->regions;
    map = mem_realloc(map, sizeof *map + n * sizeof *map->regions);
    map->bytes = bitmap_bytes + n * sizeof *map->regions;
    map->n_regions = n;
    for (uint32_t i = old.n_regions; i < n; i++)
        map->regions[i] = (struct hole_region){.state = i < regions_of(f->stat.size) ? state_of(f, i) : REGION_HOLES};
    return map;
}

/* The bits of the chunks [from, to) in the word that has the chunk `from`. */
static uint64_t word_mask(uint32_t from, uint32_t to)
{
    uint32_t n = MIN(to - from, WORD_BITS - from % WORD_BITS);
    return UINT64_MAX >> (WORD_BITS - n) << from % WORD_BITS;
}

static uint32_t next_multiple(uint32_t chunk, uint32_t unit) { return chunk - chunk % unit + unit; }

/* Returns the allocated bytes in the chunks [from, to) of a file with `size` bytes. */
static uint64_t map_count(const struct hole_map *map, uint32_t from, uint32_t to, uint64_t size)
{
    uint64_t bytes = 0;
    to = MIN(to, chunks_of(size));
    if (from < to && to == chunks_of(size) && size % CHUNK) { /* Only the last chunk can be short. */
        bytes = map_count(map, to - 1, to, (uint64_t)to * CHUNK) ? size % CHUNK : 0;
        to--;
    }
    for (uint32_t at = from, end; at < to; at = end) {
        const struct hole_region *r = &map->regions[at / REGION_CHUNKS];
        ASSERT(r->state != REGION_UNKNOWN);
        end = MIN(to, next_multiple(at, r->allocated ? WORD_BITS : REGION_CHUNKS));
        if (r->allocated)
            bytes += (uint64_t)CHUNK *
                     (unsigned)__builtin_popcountll(r->allocated[at % REGION_CHUNKS / WORD_BITS] & word_mask(at, end));
        else if (r->state == REGION_ALLOCATED)
            bytes += (uint64_t)CHUNK * (end - at);
    }
    return bytes;
}

/* Gives the chunks [from, to) the state REGION_HOLES or REGION_ALLOCATED. */
static void map_set(struct hole_map *map, uint32_t from, uint32_t to, enum region_state state)
{
    for (uint32_t at = from, end; at < to; at = end) {
        struct hole_region *r = &map->regions[at / REGION_CHUNKS];
        end = MIN(to, next_multiple(at, REGION_CHUNKS));
        if (r->state == state || end - at == REGION_CHUNKS) {
            region_fill(map, r, state);
            continue;
        }
        ASSERT(r->state != REGION_UNKNOWN);
        if (!r->allocated) {
            r->allocated = memset(mem_alloc(BITMAP_BYTES), r->state == REGION_ALLOCATED ? UINT8_MAX : 0, BITMAP_BYTES);
            r->state = REGION_MIXED;
            map->bytes += BITMAP_BYTES;
        }
        end = MIN(to, next_multiple(at, WORD_BITS));
        uint64_t *word = &r->allocated[at % REGION_CHUNKS / WORD_BITS], mask = word_mask(at, end);
        *word = state == REGION_ALLOCATED ? *word | mask : *word & ~mask;
    }
}

/* ---- what a change needs ---- */

static uint64_t size_after(const struct file *f, const struct change *c)
{
    if (c->kind == CHANGE_WRITE)
        return MAX(f->stat.size, c->offset + c->data.len);
    if (c->kind == CHANGE_ALLOCATE)
        return MAX(f->stat.size, c->flags & CHANGE_GROWS ? c->offset + c->length : 0);
    return c->kind == CHANGE_TRUNCATE ? c->offset : c->length;
}

/* Returns the range of the file, at its current size, whose chunks may count differently after the change. A change
 * beyond the end of the file affects the last chunk. */
static struct kv_span affected_span(const struct file *f, const struct change *c)
{
    uint64_t size = f->stat.size;
    struct kv_span span = {c->offset, c->offset + c->length + c->data.len};
    if (c->kind == CHANGE_TRUNCATE)
        span = (struct kv_span){MIN(c->offset, size), MAX(c->offset, size)};
    if (span.from == span.to || !size || size_after(f, c) <= VALUE_INLINE_BYTES)
        return (struct kv_span){0};
    return (struct kv_span){MIN(span.from, size - 1), MIN(span.to, size)};
}

/* True if the change adds chunks to the file without writing them. */
static bool adds_holes(const struct file *f, const struct change *c)
{
    uint32_t unwritten_end = c->kind == CHANGE_WRITE ? (uint32_t)(c->offset / CHUNK) : chunks_of(size_after(f, c));
    return unwritten_end > chunks_of(f->stat.size) && size_after(f, c) > VALUE_INLINE_BYTES;
}

bool allocation_needs_load(const struct file *f, const struct change *change, struct kv_span *ret_span)
{
    if (f->contents.holes_guessed || change->kind == CHANGE_CLONE)
        return false;
    const struct kv_span span = affected_span(f, change);
    uint32_t first = (uint32_t)(span.from / HOLE_MAP_REGION_BYTES), end = regions_of(span.to);
    while (first < end && state_of(f, first) != REGION_UNKNOWN)
        first++;
    *ret_span = (struct kv_span){0};
    if (first == end)
        return !f->contents.reserved_end_known &&
               (adds_holes(f, change) || change->flags & (CHANGE_RESERVES | CHANGE_PUNCHES));
    for (end = first + 1; end < regions_of(f->stat.size) && state_of(f, end) == REGION_UNKNOWN;)
        end++;
    *ret_span = (struct kv_span){(uint64_t)first * HOLE_MAP_REGION_BYTES, (uint64_t)end * HOLE_MAP_REGION_BYTES};
    return true;
}

/* ---- loads ---- */

static bool runs_are_valid(struct bytes runs, uint32_t from, uint32_t to)
{
    for (struct reader r = reader_of(runs); r.rest.len;) {
        uint32_t first = read_le32(&r), end = read_le32(&r);
        if (!r.ok || first < from || end <= first || end > to)
            return false;
        from = end;
    }
    return true;
}

/* Applies the reply only up to the first region that is already known, because memory may be newer for that region. */
bool allocation_absorb(struct memory *m, struct file *f, uint64_t from, struct bytes reply)
{
    struct reader r = reader_of(reply);
    uint64_t reserved_end = read_le64(&r);
    uint32_t first = (uint32_t)(from / HOLE_MAP_REGION_BYTES), end = first, covered_end = read_le32(&r);
    if (!r.ok || reserved_end > VALUE_BYTES_MAX || !runs_are_valid(r.rest, first * REGION_CHUNKS, covered_end))
        return false;
    if (f->contents.holes_guessed)
        return true;
    if (!f->contents.reserved_end_known)
        f->contents.reserved_end = reserved_end;
    f->contents.reserved_end_known = true;
    while (end < MIN(covered_end / REGION_CHUNKS, regions_of(f->stat.size)) && state_of(f, end) == REGION_UNKNOWN)
        end++;
    if (first == end)
        return true;
    struct hole_map *map = map_take(m, f, regions_of(f->stat.size));
    map_set(map, first * REGION_CHUNKS, end * REGION_CHUNKS, REGION_ALLOCATED);
    while (r.rest.len) {
        uint32_t run_from = read_le32(&r), run_to = read_le32(&r);
        map_set(map, run_from, MIN(run_to, end * REGION_CHUNKS), REGION_HOLES);
    }
    file_set_hole_map(m, f, map);
    return true;
}

/* ---- changes ---- */

static void set_chunks(struct file *f, struct hole_map *map, uint32_t from, uint32_t to, enum region_state state)
{
    f->stat.allocated_bytes -= map_count(map, from, to, f->stat.size);
    map_set(map, from, to, state);
    f->stat.allocated_bytes += map_count(map, from, to, f->stat.size);
}

/* Resizes the file and updates its allocated bytes. New chunks are holes, but those below the end of a reserved range
 * count as allocated. `map` must have regions for both the old and the new size. */
static void set_size(struct file *f, struct hole_map *map, uint64_t size)
{
    if (size == f->stat.size)
        return;
    uint32_t first = (uint32_t)(MIN(size, f->stat.size) / CHUNK), old_end = chunks_of(f->stat.size);
    f->stat.allocated_bytes -= map_count(map, first, old_end, f->stat.size);
    map_set(map, old_end, chunks_of(size), REGION_HOLES);
    map_set(map, old_end, chunks_of(MIN(size, f->contents.reserved_end)), REGION_ALLOCATED);
    f->stat.allocated_bytes += map_count(map, first, chunks_of(size), size);
    f->stat.size = size;
}

/* Frees the chunks that lie wholly in the range. False: the range also cuts an allocated chunk. The store frees such a
 * chunk if only zeros remain in it, which the owner cannot know. */
static bool punch(struct file *f, struct hole_map *map, uint64_t from, uint64_t to)
{
    if (from >= MIN(to, f->stat.size))
        return true;
    to = MIN(to, f->stat.size);
    set_chunks(f, map, chunks_of(from), to == f->stat.size ? chunks_of(to) : (uint32_t)(to / CHUNK), REGION_HOLES);
    return !map_count(map, (uint32_t)(from / CHUNK), chunks_of(to), f->stat.size);
}

static void move_reserved_end(struct file *f, const struct change *c, uint64_t size)
{
    uint64_t *end = &f->contents.reserved_end, to = c->offset + c->length;
    if (c->flags & CHANGE_RESERVES)
        *end = MAX(*end, to);
    else if (c->flags & CHANGE_PUNCHES && to >= *end)
        *end = MIN(*end, MAX(c->offset, size));
}

/* Counts a change that leaves the file with `size` bytes. False: only the store can count it. */
static bool count_in_map(struct memory *m, struct file *f, const struct change *c, uint64_t size)
{
    struct hole_map *map = map_take(m, f, regions_of(MAX(size, f->stat.size)));
    uint64_t to = c->offset + c->length + c->data.len;
    bool fills = c->kind == CHANGE_WRITE || c->flags & CHANGE_RESERVES;
    bool counted = fills || !(c->flags & CHANGE_PUNCHES) || punch(f, map, c->offset, to);
    set_size(f, map, size);
    move_reserved_end(f, c, size);
    if (fills)
        set_chunks(f, map, (uint32_t)(c->offset / CHUNK), chunks_of(MIN(to, size)), REGION_ALLOCATED);
    if (c->kind == CHANGE_ALLOCATE && to >= size && f->contents.reserved_end > size)
        set_chunks(f, map, (uint32_t)(size / CHUNK), chunks_of(size), REGION_ALLOCATED);
    file_set_hole_map(m, f, map);
    file_set_hole_map(m, f, map_take(m, f, regions_of(size)));
    return counted;
}

static bool count(struct memory *m, struct file *f, const struct change *c, uint64_t size)
{
    struct volume_stat *s = &f->stat;
    struct kv_span missing;
    if (f->contents.holes_guessed || c->kind == CHANGE_CLONE || allocation_needs_load(f, c, &missing))
        return false;
    bool stays_full = s->allocated_bytes == s->size && c->kind == CHANGE_WRITE && !adds_holes(f, c);
    if (size > VALUE_INLINE_BYTES && !stays_full)
        return count_in_map(m, f, c, size);
    move_reserved_end(f, c, size);
    s->allocated_bytes = size;
    return true;
}

void allocation_apply(struct memory *m, struct file *f, const struct change *change)
{
    struct volume_stat *s = &f->stat;
    struct contents *c = &f->contents;
    uint64_t size = size_after(f, change);
    if (change->kind == CHANGE_TRUNCATE && size <= s->size) { /* It cancels a reservation beyond the end. */
        c->reserved_end = 0;
        c->reserved_end_known = !c->holes_guessed || size <= VALUE_INLINE_BYTES;
        c->holes_guessed &= size > VALUE_INLINE_BYTES; /* An inline value has no holes. */
    }
    bool fills_range = change->kind == CHANGE_CLONE || change->flags & CHANGE_RESERVES;
    uint64_t added_bytes = (fills_range ? change->length : change->data.len) + 2ull * CHUNK;
    if (!count(m, f, change, size)) { /* Guess high, because tar treats a file without blocks as one hole. */
        file_guess_holes(m, f);
        s->allocated_bytes = MIN(s->allocated_bytes + added_bytes, size);
    }
    s->size = size;
    if (s->allocated_bytes == size)
        file_drop_hole_map(m, f);
}
