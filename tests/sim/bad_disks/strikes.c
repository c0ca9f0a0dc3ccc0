#include <inttypes.h>
#include <stdio.h>

#include "store/wal/internal.h"
#include "tests/sim/bad_disks/bad_disks.h"

#define FILES_MAX 256u
#define PATH_BYTES 128u
#define TAIL_BYTES_MAX 1500u

struct files {
    char paths[FILES_MAX][PATH_BYTES];
    unsigned n;
};

/* Adds the files of the replica's directory with the suffix `dir_suffix` whose names contain `part`, in their order. */
static void list(struct vfs *v, const struct sim_stored *st, const char *dir_suffix, const char *part, struct files *to)
{
    char log[64], dir[80];
    struct buf names = {0};
    disk_dir(st, log, sizeof(log));
    snprintf(dir, sizeof(dir), "%s%s", log, dir_suffix);
    (void)v->ops->list(v, dir, &names);
    for (struct bytes rest = buf_bytes(&names); rest.len;) {
        const char *name = (const char *)bytes_take_field(&rest, 0).data;
        if (!strstr(name, part))
            continue;
        to->n = MIN(to->n + 1, FILES_MAX); /* The last file always gets a place. */
        snprintf(to->paths[to->n - 1], PATH_BYTES, "%s/%s", dir, name);
    }
    buf_release(&names);
}

static void damage(struct sim *s, struct sim_machine *m, const char *path, enum vfs_mem_damage how, uint64_t offset,
                   uint64_t len)
{
    static const char *const words[] = {"garbage", "zeros", "unreadable", "cut", "missing"};
    sim_trace(s, "%s: %s is %s at %" PRIu64 " + %" PRIu64, m->addr, path, words[how], offset, len);
    vfs_mem_damage(m->disk, path, how, offset, len);
}

uint64_t bad_disk_block_bytes(struct prng *p) { return (uint64_t)VFS_MEM_BLOCK_BYTES << prng_below(p, 7); }

static void strike_file(struct sim *s, struct sim_machine *m, const char *path, struct prng *p)
{
    struct vfs_file *f;
    if (m->disk->ops->open_to_read(m->disk, path, &f))
        return;
    uint64_t size = m->disk->ops->size(f), end = rot_log_end(m->disk, path);
    m->disk->ops->close(f);
    uint64_t block = strstr(path, WAL_SEAL_NAME) ? WAL_BLOCK_BYTES : bad_disk_block_bytes(p);
    uint64_t at = end && prng_chance(p, 1, 2) ? end - 1 : prng_below(p, MAX(size, 1));
    damage(s, m, path, (enum vfs_mem_damage)prng_between(p, DAMAGE_GARBAGE, DAMAGE_MISSING), at - at % block, block);
}

/* The simulated table has no files, so its rows are damaged instead. */
static void strike_table(struct sim *s, struct sim_machine *m, uint64_t gid, struct prng *p)
{
    if (prng_chance(p, 1, 3))
        sickness_make_unreadable(s, m);
    if (!gid || prng_chance(p, 1, 2))
        sickness_damage_table(s, m, gid);
    else
        sickness_damage_rows(s, m, gid, "k");
}

void bad_disk_strike(struct sim *s, struct sim_machine *m, uint64_t gid, struct prng *p)
{
    const struct sim_stored *st = sickness_strike(s, m, gid);
    struct files files = {.n = 0};
    unsigned kind = (unsigned)prng_below(p, 10);
    if (!st)
        return;
    if (kind < 6)
        list(m->disk, st, "", ".wal", &files);
    else if (kind < 8)
        list(m->disk, st, "", WAL_SEAL_NAME, &files);
    else if (kind < 9)
        list(m->disk, st, ".links", "", &files);
    else
        strike_table(s, m, gid, p);
    if (files.n)
        strike_file(s, m, files.paths[kind < 4 ? files.n - 1 : prng_below(p, files.n)], p);
}

bool bad_disk_lose_tail(struct sim *s, struct sim_machine *m, struct sim_stored *st, uint64_t bytes)
{
    static const enum vfs_mem_damage kinds[] = {DAMAGE_GARBAGE, DAMAGE_ZEROS, DAMAGE_CUT};
    struct files files = {.n = 0};
    list(m->disk, st, "", ".wal", &files);
    uint64_t end = files.n ? rot_log_end(m->disk, files.paths[files.n - 1]) : 0;
    if (!end)
        return false;
    uint64_t from = end - MIN(bytes + WAL_BATCH_HEADER_BYTES, end - WAL_SEGMENT_HEADER_BYTES);
    st->is_struck = true;
    damage(s, m, files.paths[files.n - 1], kinds[sim_below(s, "kind of loss", end, ARRAY_LEN(kinds))], from,
           UINT32_MAX);
    return true;
}

/* ---- ordinary seeds ---- */

/* A paused process or a slow disk prolongs the last second, so the seal itself says when it is over. BD2 checks that
 * time. */
static bool is_sealed(const struct sim_stored *st)
{
    const struct wal *w = st->wal;
    return w && !st->jobs && w->seal.newer.segment == w->segments[w->n_segments - 1].number &&
           w->seal.newer.offset == w->segments[w->n_segments - 1].bytes;
}

static bool has_struck_peer(const struct sim *s, const struct sim_stored *of)
{
    ARRAY_FOR_EACH(const struct sim_machine, m, s->machines, s->n_machines)
        ARRAY_FOR_EACH(const struct sim_stored, st, m->stored, m->n_stored)
            if (st != of && st->gid == of->gid && st->is_struck)
                return true;
    return false;
}

/* Changes of members can make the struck member half of its group, and an extent in the tail would need a repair. */
unsigned bad_disk_losable_tails(const struct sim *s, const struct sim_machine *m)
{
    struct node_replica_info info;
    unsigned tails = 0;
    for (unsigned k = 0; !s->members.on && !s->growth && !m->rot.there && node_replica_info(m->node, k, &info); k++)
        for (unsigned i = 0; info.raft && raft_config_voters(raft_config(info.raft)) >= 3 && i < m->n_stored; i++) {
            const struct sim_stored *st = &m->stored[i];
            if (st->replica == info.replica && !st->extents && is_sealed(st) && !has_struck_peer(s, st))
                tails |= 1u << i;
        }
    return tails;
}

void bad_disk_lose_tails(struct sim *s, struct sim_machine *m, unsigned tails)
{
    for (unsigned i = 0; i < m->n_stored; i++)
        if (tails & 1u << i)
            bad_disk_lose_tail(s, m, &m->stored[i], sim_below(s, "lost tail", s->n_faults, TAIL_BYTES_MAX));
}
