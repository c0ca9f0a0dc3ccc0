#include "fuse/core/state/dir_offsets.h"

#include <utlist.h>

#include "base/name_tree.h"

#define RUN_NAMES_MAX 100u /* Each listed name searches one run. */
#define DIR_BYTES sizeof(uint64_t)

/* Consecutive offsets of one directory. Each name is stored as the count of bytes that it shares with the name before
 * it, the rest, and a NUL.
 *
 * The names of a run ascend, and runs do not overlap. So a name can only be in the first run that does not end before
 * it. Runs that upgrades have passed on from release 0.12.0 break both rules, so their names may get a second
 * offset. */
struct dir_run {
    struct name_node node;
    uint64_t dir;
    uint32_t first, count;
    struct buf names;
    struct buf key; /* `dir` and the last name. */
    bool indexed;
    struct dir_run *prev, *next;
};

void dir_offsets_init(struct dir_offsets *t, uint32_t seed)
{
    *t = (struct dir_offsets){.last = seed % DIR_OFFSET_MAX};
}

/* ---- one run ---- */

static struct dir_run *run_of(struct name_node *node) { return node ? CONTAINER_OF(node, dir_run, node) : NULL; }
static size_t run_cost(const struct dir_run *run) { return sizeof *run + run->names.cap + run->key.cap; }
static struct bytes run_last_name(const struct dir_run *run) { return bytes_from(buf_bytes(&run->key), DIR_BYTES); }

static size_t shared_bytes(struct bytes a, struct bytes b)
{
    size_t n = 0;
    while (n < a.len && n < b.len && a.data[n] == b.data[n])
        n++;
    return n;
}

/* Turns `name` into the next one, which is stored at `at`. Returns the place behind that. */
static const uint8_t *next_name(const uint8_t *at, struct buf *name)
{
    struct bytes rest = bytes_str((const char *)at + 1);
    name->len = *at;
    buf_put(name, rest);
    return at + rest.len + 2;
}

static void run_name(const struct dir_run *run, uint32_t index, struct buf *ret_name)
{
    const uint8_t *at = run->names.data;
    for (uint32_t i = 0; i <= index; i++)
        at = next_name(at, ret_name);
}

/* Finds the first name that is not below `name`. True: the run has `name` itself. */
static bool run_search(const struct dir_run *run, struct bytes name, uint32_t *ret_index)
{
    const uint8_t *at = run->names.data;
    size_t matched = 0; /* A name that shares more with the one before it is below `name`, too. */
    for (*ret_index = 0; *ret_index < run->count; ++*ret_index) {
        struct bytes rest = bytes_str((const char *)at + 1);
        if (*at <= matched) {
            int order = bytes_cmp(rest, bytes_from(name, *at));
            if (order >= 0)
                return !order;
            matched = *at + shared_bytes(rest, bytes_from(name, *at));
        }
        at += rest.len + 2;
    }
    return false;
}

static struct dir_run *run_new(uint64_t dir, uint32_t first)
{
    struct dir_run *run = mem_alloc(sizeof *run);
    *run = (struct dir_run){.dir = dir, .first = first};
    buf_put_le64(&run->key, dir);
    return run;
}

/* The run must be outside the table. The same holds for run_free. */
static void run_append(struct dir_run *run, struct bytes name)
{
    size_t shared = shared_bytes(run_last_name(run), bytes_first(name, MIN(name.len, UINT8_MAX)));
    buf_put_u8(&run->names, (uint8_t)shared);
    buf_put(&run->names, bytes_from(name, shared));
    buf_put_u8(&run->names, 0);
    run->key.len = DIR_BYTES;
    buf_put(&run->key, name);
    run->count++;
}

static void run_free(struct dir_run *run)
{
    buf_release(&run->names);
    buf_release(&run->key);
    mem_free(run);
}

/* ---- the table ---- */

static void enter(struct dir_offsets *t, struct dir_run *run)
{
    const struct name_node *next = name_tree_from(t->index, buf_bytes(&run->key));
    run->indexed = !next || !bytes_eq(name_node_text(next), buf_bytes(&run->key));
    if (run->indexed)
        name_tree_insert(&t->index, &run->node, buf_bytes(&run->key));
    DL_APPEND(t->runs, run);
    t->bytes += run_cost(run);
}

static void unindex(struct dir_offsets *t, struct dir_run *run)
{
    if (run->indexed)
        name_tree_remove(&t->index, &run->node);
    run->indexed = false;
}

static struct dir_run *take_out(struct dir_offsets *t, struct dir_run *run)
{
    unindex(t, run);
    DL_DELETE(t->runs, run);
    t->bytes -= run_cost(run);
    return run;
}

void dir_offsets_release(struct dir_offsets *t)
{
    while (t->runs)
        run_free(take_out(t, t->runs));
}

/* Makes room for a new name before the name `index`. */
static void split(struct dir_offsets *t, struct dir_run *run, uint32_t index)
{
    struct dir_run *lower = run_new(run->dir, run->first), *higher = run_new(run->dir, run->first + index);
    struct buf name = {0};
    const uint8_t *at = run->names.data;
    for (uint32_t i = 0; i < run->count; i++) {
        at = next_name(at, &name);
        run_append(i < index ? lower : higher, buf_bytes(&name));
    }
    buf_release(&name);
    run_free(take_out(t, run));
    enter(t, lower);
    enter(t, higher);
}

/* Offsets wrap around, so a run must be forgotten before its offsets are used again. */
static bool is_too_old(const struct dir_offsets *t, const struct dir_run *run)
{
    return (t->last + DIR_OFFSET_MAX - run->first) % DIR_OFFSET_MAX > DIR_OFFSET_MAX / 2;
}

/* Returns the offset that the name has. 0: it has none, and no run encloses it any more. */
static uint32_t reuse(struct dir_offsets *t, uint64_t dir, struct bytes key)
{
    struct dir_run *run;
    uint32_t index;
    while ((run = run_of(name_tree_from(t->index, key))) && is_too_old(t, run))
        unindex(t, run);
    if (!run || run->dir != dir)
        return 0;
    if (run_search(run, bytes_from(key, DIR_BYTES), &index)) {
        DL_DELETE(t->runs, run);
        DL_APPEND(t->runs, run);
        return run->first + index;
    }
    if (index)
        split(t, run, index);
    return 0;
}

static bool may_append(const struct dir_offsets *t, const struct dir_run *run, uint64_t dir, struct bytes key)
{
    return run->dir == dir && run->count < RUN_NAMES_MAX && run->first + run->count == t->last &&
           name_tree_after(t->index, buf_bytes(&run->key)) == name_tree_from(t->index, key);
}

static uint32_t allocate(struct dir_offsets *t, uint64_t dir, struct bytes key)
{
    while (t->runs && t->bytes > DIR_OFFSETS_BYTES_MAX)
        run_free(take_out(t, t->runs));
    t->last = t->last < DIR_OFFSET_START || t->last == DIR_OFFSET_MAX ? DIR_OFFSET_START + 1 : t->last + 1;
    bool appends = t->runs && may_append(t, t->runs->prev, dir, key);
    struct dir_run *run = appends ? take_out(t, t->runs->prev) : run_new(dir, t->last);
    run_append(run, bytes_from(key, DIR_BYTES));
    enter(t, run);
    return t->last;
}

uint32_t dir_offsets_add(struct dir_offsets *t, uint64_t dir, const char *name)
{
    struct buf key = {0};
    buf_put_le64(&key, dir);
    buf_put(&key, bytes_str(name));
    uint32_t offset = reuse(t, dir, buf_bytes(&key));
    if (!offset)
        offset = allocate(t, dir, buf_bytes(&key));
    buf_release(&key);
    return offset;
}

/* Most searches are for a recent offset, so they begin with the newest run. */
bool dir_offsets_find(const struct dir_offsets *t, uint64_t dir, uint64_t offset, struct buf *ret_name)
{
    for (const struct dir_run *run = t->runs ? t->runs->prev : NULL; run; run = run == t->runs ? NULL : run->prev)
        if (run->dir == dir && offset >= run->first && offset - run->first < run->count) {
            run_name(run, (uint32_t)(offset - run->first), ret_name);
            return true;
        }
    return false;
}

static void run_archive(struct archive *a, struct dir_run *run)
{
    ARCHIVE_NUMBER(a, 1, run->dir);
    ARCHIVE_NUMBER(a, 2, run->first);
    ARCHIVE_NUMBER(a, 3, run->count);
    archive_buf(a, 4, &run->names);
}

static bool run_is_sound(const struct dir_run *run)
{
    struct reader r = reader_of(buf_bytes(&run->names));
    uint32_t count = 0;
    for (size_t len = 0; r.rest.len; count++) {
        uint8_t shared = read_u8(&r);
        if (shared > len || !r.rest.len || !memchr(r.rest.data, 0, r.rest.len))
            return false;
        len = shared + bytes_take_field(&r.rest, 0).len;
    }
    return count && count == run->count;
}

static void run_load(struct archive *a, struct dir_offsets *t)
{
    struct dir_run *run = mem_zalloc(sizeof *run);
    struct buf name = {0};
    run_archive(a, run);
    if (!archive_check(a, run_is_sound(run), "the offsets of a listing are malformed")) {
        run_free(run);
        return;
    }
    run_name(run, run->count - 1, &name);
    buf_put_le64(&run->key, run->dir);
    buf_put(&run->key, buf_bytes(&name));
    buf_release(&name);
    enter(t, run);
}

void dir_offsets_archive(struct archive *a, struct dir_offsets *t)
{
    ARCHIVE_NUMBER(a, 1, t->last);
    archive_bytes(a, 2, BYTES_EMPTY); /* Release 0.16.0 saves a name here that no program needs. */
    for (struct dir_run *run = t->runs; run; run = run->next)
        ARCHIVE_PART(a, 3, run_archive, run);
    while (archive_has(a, 3))
        ARCHIVE_PART(a, 3, run_load, t);
}
