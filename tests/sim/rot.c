/* A bit turns over on a disk: in a log's segment, but for the last batches of the newest (what the last one holds cannot be told from a
 * torn write, P22), or in the manifest. It must be found at the next start, by the checksums, and then
 * nothing of it is served; the bit is put back, as by somebody who brings the disk's copy, and the machine starts again. */
#include <stdio.h>

#include "store/wal/format.h"
#include "tests/sim/sim.h"

/* The nth of the names that vfs's list gave, or NULL. */
static const char *name_at(struct bytes names, unsigned n)
{
    size_t at = 0;
    for (unsigned i = 0; at < names.len; i++, at += strlen((const char *)names.data + at) + 1)
        if (i == n)
            return (const char *)names.data + at;
    return NULL;
}

static unsigned names_count(struct bytes names)
{
    unsigned n = 0;
    while (name_at(names, n) && strstr(name_at(names, n), ".wal")) /* The segments sort first. */
        n++;
    return n;
}

static uint64_t file_bytes(struct vfs *v, const char *path)
{
    struct vfs_file *f;
    if (v->ops->open(v, path, false, &f))
        return 0;
    uint64_t bytes = v->ops->size(f);
    v->ops->close(f);
    return bytes;
}

struct segment_places {
    /* Where the last whole batch begins: what is before it has a whole batch behind it. (There may be pieces of others
     * behind: of those that a full disk refused.) */
    uint64_t settled;
    uint64_t end;
    uint64_t last_entries; /* Where the last batch with entries begins, or 0. */
    uint64_t last_body;    /* The middle of that batch's body, or 0. */
};

static struct segment_places places_in(struct vfs *v, const char *path)
{
    struct wal_segment_header header;
    struct wal_scan scan;
    struct wal_found found;
    struct buf file = {0};
    struct vfs_file *f;
    uint64_t seed;
    struct segment_places places = {.settled = MIN(file_bytes(v, path), WAL_SEGMENT_HEADER_BYTES)};
    if (v->ops->open(v, path, false, &f))
        return places;
    enum rgkv_err err = v->ops->read(f, 0, v->ops->size(f), &file);
    v->ops->close(f);
    if (!err && wal_segment_header_decode(buf_bytes(&file), &header, &seed) == RGKV_OK) {
        wal_scan_init(&scan, buf_bytes(&file), seed, &header);
        for (uint64_t at = scan.next.offset; wal_scan_next(&scan, &found) == WAL_BATCH; at = scan.next.offset) {
            places.settled = at;
            places.end = scan.next.offset;
            if (!found.n_records)
                continue;
            places.last_entries = at;
            places.last_body = at + WAL_BATCH_HEADER_BYTES + found.body.len / 2;
        }
    }
    buf_release(&file);
    return places;
}

uint64_t rot_log_end(struct vfs *v, const char *path) { return places_in(v, path).end; }

/* After a crash, a segment's former name may be back as a second name of a reused file. The next start removes that
 * name, so the bit could not be put back. */
static bool has_second_name(struct vfs *v, const char *path)
{
    struct vfs_file *f;
    if (v->ops->open(v, path, false, &f))
        return false;
    bool shared = !v->ops->can_overwrite(f);
    v->ops->close(f);
    return shared;
}

static void turn_over(struct sim *s, struct sim_machine *m, const char *dir, struct bytes names)
{
    struct sim_rot *r = &m->rot;
    unsigned n = names_count(names), which = n ? (unsigned)prng_below(&s->streams.rot, n) : 0;
    const char *name = name_at(names, which);
    if (!name || !strstr(name, ".wal"))
        return;
    snprintf(r->path, sizeof(r->path), "%s/%s", dir, name);
    bool newest = which + 2 >= n; /* or the one after it was begun only */
    uint64_t bytes = file_bytes(m->disk, r->path), room = newest ? places_in(m->disk, r->path).settled : bytes;
    if (room == 0 || has_second_name(m->disk, r->path))
        return;
    r->offset = prng_below(&s->streams.rot, room);
    r->bit = (unsigned)prng_below(&s->streams.rot, 8);
    r->there = vfs_mem_corrupt(m->disk, r->path, r->offset, r->bit);
    s->counts.rots += r->there;
    sim_trace(s, "%s: bit %u of byte %llu of %s turns over", m->addr, r->bit, (unsigned long long)r->offset, r->path);
}

static void manifest_rots(struct sim *s, const struct sim_machine *m)
{
    struct manifest found;
    struct buf copy = {0};
    buf_put(&copy, buf_bytes(&m->manifest));
    uint64_t at = prng_below(&s->streams.rot, copy.len);
    copy.data[at] ^= (uint8_t)(1u << prng_below(&s->streams.rot, 8));
    if (manifest_decode(buf_bytes(&copy), &found) == RGKV_OK)
        sim_fail(s, "%s: a bit of its manifest turned over at byte %llu, and nobody saw it", m->addr, (unsigned long long)at);
    buf_release(&copy);
}

void rot_begin(struct sim *s, struct sim_machine *m)
{
    struct buf names = {0};
    char dir[96];
    if (m->node || m->rot.there || m->n_stored == 0)
        return;
    if (m->has_manifest)
        manifest_rots(s, m);
    disk_dir(&m->stored[prng_below(&s->streams.rot, m->n_stored)], dir, sizeof(dir));
    if (m->disk->ops->list(m->disk, dir, &names) == RGKV_OK)
        turn_over(s, m, dir, buf_bytes(&names));
    buf_release(&names);
}

/* Returns 0 if the segment has no such batch. */
static uint64_t batch_offset(struct vfs *v, const char *path, enum damaged_batch which)
{
    struct segment_places places = places_in(v, path);
    if (which == BATCH_OF_LAST_ENTRY)
        return places.last_entries;
    if (which == BODY_OF_LAST_ENTRY)
        return places.last_body;
    return places.settled > WAL_SEGMENT_HEADER_BYTES ? WAL_SEGMENT_HEADER_BYTES : 0;
}

bool rot_newest_segment(struct sim_machine *m, const struct sim_stored *st, enum damaged_batch which)
{
    struct buf names = {0};
    char dir[96], path[128];
    bool flipped = false;
    disk_dir(st, dir, sizeof(dir));
    unsigned n = m->disk->ops->list(m->disk, dir, &names) ? 0 : names_count(buf_bytes(&names));
    while (n-- && !flipped) {
        snprintf(path, sizeof(path), "%s/%s", dir, name_at(buf_bytes(&names), n));
        uint64_t offset = strstr(path, ".wal") ? batch_offset(m->disk, path, which) : 0;
        flipped = offset && vfs_mem_corrupt(m->disk, path, offset + 1, 0);
    }
    buf_release(&names);
    return flipped;
}

/* A start skips segments that the table holds. The read of such a segment must find the bit. */
bool rot_read_failed(struct sim *s, struct sim_machine *m, const char *why)
{
    if (!m->rot.there || !strstr(why, m->rot.path))
        return false;
    s->counts.rots_found++;
    (void)vfs_mem_corrupt(m->disk, m->rot.path, m->rot.offset, m->rot.bit);
    m->rot.there = false;
    return true;
}

/* What is not looked at any more may be left over: then nothing has changed (promises.c compares what came back). */
void rot_opened(struct sim *s, struct sim_machine *m, const char *dir, enum rgkv_err err)
{
    size_t len = strlen(dir);
    if (!m->rot.there || strncmp(m->rot.path, dir, len) != 0 || m->rot.path[len] != '/')
        return;
    s->counts.rots_found += err != RGKV_OK;
    (void)vfs_mem_corrupt(m->disk, m->rot.path, m->rot.offset, m->rot.bit);
    m->rot.there = false;
    if (!err)
        return;
    sim_trace(s, "%s: it was found", m->addr);
    machine_end_soon(s, m, false);
}
