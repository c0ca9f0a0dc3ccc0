#include "server/data_dir.h"

#include <unistd.h>

#include "server/internal.h"
#include "store/smallfile.h"

#define SPACE_TRIES 4u
#define SPACE_DRIFT_BYTES (1u << 20)

enum rgkv_err server_manifest_load(struct vfs *v, const char *data_dir, struct manifest *ret_m, struct buf *why)
{
    char path[VFS_PATH_BYTES];
    struct buf content = {0};
    vfs_path(path, data_dir, "manifest");
    enum rgkv_err err = small_file_read(v, path, &content, why);
    if (!err && (err = manifest_decode(buf_bytes(&content), ret_m)))
        buf_printf(why, err == RGKV_RANGE ? "%s is of a newer release: this cluster has been upgraded, and older releases cannot read its data any more"
                                          : "%s is damaged or of another release", path);
    buf_release(&content);
    return err;
}

static enum rgkv_err write_manifest(void *arg)
{
    struct server *s = arg;
    char path[VFS_PATH_BYTES];
    vfs_path(path, s->data_dir, "manifest");
    buf_clear(&s->save_why);
    return small_file_write(s->vfs, path, buf_bytes(&s->manifest), &s->save_why);
}

/* Deletes the file `upgrade-agreed` once the manifest is durable, so that it cannot authorise a later upgrade. */
static void forget_agreement(const struct server *s)
{
    char path[VFS_PATH_BYTES];
    vfs_path(path, s->data_dir, UPGRADE_AGREED_NAME);
    if (access(path, F_OK) == 0)
        (void)unlink(path);
}

static void save_work(struct disk_job *j)
{
    struct server *s = CONTAINER_OF(j, server, save);
    s->save_err = headroom_run(s->headroom, HEADROOM_ALL, write_manifest, s);
    buf_put_u8(&s->save_why, 0);
    if (!s->save_err)
        forget_agreement(s);
}

static void save_done(struct disk_job *j)
{
    struct server *s = CONTAINER_OF(j, server, save);
    s->save_runs = false;
    if (s->save_err == RGKV_NO_SPACE && !s->closing) {
        if (!s->save_waits)
            s->events.line(s->arg, "the manifest waits for space on the disk");
        s->save_waits = true;
        return; /* the next sweep tries again; the node waits for its answer meanwhile */
    }
    s->save_waits = false;
    step(s, &(struct node_input){.kind = NODE_MANIFEST_SAVED, .err = s->save_err, .why = (const char *)s->save_why.data});
}

void data_dir_save(struct server *s)
{
    s->save_runs = true;
    disk_run(&s->lane, &s->save);
}

/* A compaction moves space between the tables and the free space, so both must be of one moment. */
static void measure_space(struct server *s)
{
    s->returning = replica_stores_returning(s->stores);
    for (unsigned i = 0; i < SPACE_TRIES; i++) {
        uint64_t before = s->returning.dead_bytes + s->returning.compaction_bytes;
        s->space_err = ballast_measure(s->ballast, clock_now_us(), &s->space_free, &s->space_total);
        s->returning = replica_stores_returning(s->stores);
        uint64_t after = s->returning.dead_bytes + s->returning.compaction_bytes;
        if (MAX(before, after) - MIN(before, after) < SPACE_DRIFT_BYTES)
            break;
    }
}

/* Tables tell their memory under locks that their own threads hold meanwhile: not for the loop to wait for. */
static void look_work(struct disk_job *j)
{
    struct server *s = CONTAINER_OF(j, server, look);
    replica_stores_memory(s->stores, &s->memory_seen);
    headroom_fill(s->headroom);
    ballast_fill(s->ballast, clock_now_us());
    measure_space(s);
    if (s->space_err)
        return;
    uint64_t measured = s->space_free;
    s->space_free = wal_spares_free_bytes(s->spares, measured, s->space_total);
    wal_spares_sweep(s->spares, clock_now_us(), measured, s->space_total);
}

static void look_done(struct disk_job *j)
{
    struct server *s = CONTAINER_OF(j, server, look);
    s->looking = false;
    s->memory = s->memory_seen;
    if (s->space_err)
        return;
    step(s, &(struct node_input){.kind = NODE_DISK_SPACE, .disk_free = s->space_free, .disk_total = s->space_total});
    step(s, &(struct node_input){.kind = NODE_GARBAGE, .disk_free = s->space_free,
                                 .garbage = {s->returning.dead_bytes, s->returning.compaction_bytes, clock_now_us() - s->look_us}});
}

void data_dir_look(struct server *s)
{
    if (s->looking)
        return; /* the disk hangs: one question is enough */
    s->looking = true;
    s->look_us = clock_now_us();
    disk_run(&s->lane, &s->look);
}

void data_dir_look_now(struct server *s)
{
    if (vfs_posix_copies_on_write(s->data_dir))
        s->events.line(s->arg, "on ZFS and btrfs the node cannot hold its reserve against snapshots or a full pool: see rgkv-planning(7)");
    s->look_us = clock_now_us();
    look_work(&s->look);
    look_done(&s->look);
}

void data_dir_init(struct server *s)
{
    disk_lane_init(&s->lane, s->pool);
    s->save = (struct disk_job){.kind = DISK_ORDERED, .work = save_work, .done = save_done};
    s->look = (struct disk_job){.kind = DISK_BESIDE, .work = look_work, .done = look_done};
}
