#include "fuse/mount/dir_offsets.h"

#include <utlist.h>

#define RUN_NAMES_MAX 1024u

/* Consecutive offsets of one directory. Each name is stored as the count of bytes that it shares with the name before
 * it, the rest, and a NUL. */
struct dir_run {
    uint64_t dir;
    uint32_t first, count;
    struct buf names;
    struct dir_run *prev, *next;
};

void dir_offsets_init(struct dir_offsets *t, uint32_t seed)
{
    *t = (struct dir_offsets){.last = seed % DIR_OFFSET_MAX};
}

static void drop_oldest(struct dir_offsets *t)
{
    struct dir_run *run = t->runs;
    DL_DELETE(t->runs, run);
    t->bytes -= sizeof *run + run->names.cap;
    buf_release(&run->names);
    mem_free(run);
}

void dir_offsets_release(struct dir_offsets *t)
{
    while (t->runs)
        drop_oldest(t);
    buf_release(&t->last_name);
}

static struct dir_run *run_for(struct dir_offsets *t, uint64_t dir, uint32_t offset)
{
    struct dir_run *run = t->runs ? t->runs->prev : NULL;
    if (run && run->dir == dir && run->count < RUN_NAMES_MAX && run->first + run->count == offset)
        return run;
    run = mem_zalloc(sizeof *run);
    run->dir = dir;
    run->first = offset;
    DL_APPEND(t->runs, run);
    t->bytes += sizeof *run;
    buf_clear(&t->last_name);
    return run;
}

uint32_t dir_offsets_add(struct dir_offsets *t, uint64_t dir, const char *name)
{
    while (t->runs && t->bytes > DIR_OFFSETS_BYTES_MAX)
        drop_oldest(t);
    t->last = t->last < DIR_OFFSET_START || t->last == DIR_OFFSET_MAX ? DIR_OFFSET_START + 1 : t->last + 1;
    struct dir_run *run = run_for(t, dir, t->last);
    size_t shared = 0, cap = run->names.cap;
    while (shared < MIN(t->last_name.len, UINT8_MAX) && t->last_name.data[shared] == (uint8_t)name[shared])
        shared++;
    buf_put_u8(&run->names, (uint8_t)shared);
    buf_put(&run->names, bytes_of(name + shared, strlen(name + shared) + 1));
    run->count++;
    t->bytes += run->names.cap - cap;
    t->last_name.len = shared;
    buf_put(&t->last_name, bytes_str(name + shared));
    return t->last;
}

static void run_name(const struct dir_run *run, uint32_t index, struct buf *ret_name)
{
    const uint8_t *at = run->names.data;
    for (uint32_t i = 0; i <= index; i++) {
        struct bytes rest = bytes_str((const char *)at + 1);
        ret_name->len = *at;
        buf_put(ret_name, rest);
        at += rest.len + 2;
    }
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

void dir_offsets_archive(struct archive *a, struct dir_offsets *t)
{
    ARCHIVE_NUMBER(a, 1, t->last);
    archive_buf(a, 2, &t->last_name);
    for (struct dir_run *run = t->runs; run; run = run->next)
        ARCHIVE_PART(a, 3, run_archive, run);
    while (archive_has(a, 3)) {
        struct dir_run *run = mem_zalloc(sizeof *run);
        ARCHIVE_PART(a, 3, run_archive, run);
        DL_APPEND(t->runs, run);
        t->bytes += sizeof *run + run->names.cap;
    }
}
