/* A mount's extent reads (V17), from the disks of the simulated machines. */
#include "client/volume/extent_plan.h"
#include "node/request/local_reads.h"
#include "store/extents/extent_table.h"
#include "tests/sim/volumes/model.h"

#define HANGS_ONE_IN 16u

static bool read_run(struct vfs *disk, struct table *t, const struct plan_run *run, uint8_t *buffer)
{
    char path[VFS_PATH_BYTES];
    struct vfs_file *f;
    struct buf got = {0};
    extent_table_path(t, run->segment, path);
    if (disk->ops->open_to_read(disk, path, &f))
        return false;
    bool has_read = !disk->ops->read(f, run->offset, run->len, &got) && got.len;
    memset(buffer + run->at, 0, run->len);
    if (has_read)
        memcpy(buffer + run->at, got.data, got.len);
    disk->ops->close(f);
    buf_release(&got);
    return has_read;
}

static bool read_plan(const struct sim_machine *machine, const struct extent_plan *p, uint8_t *buffer)
{
    struct table *t = machine->node ? local_reads_table(machine->node, p->source.gid, p->source.member) : NULL;
    bool has_read = t && t->ops->unresolved;
    for (unsigned i = 0; has_read && i < p->n_runs; i++)
        has_read = read_run(machine->disk, t, &p->runs[i], buffer);
    return has_read && extent_plan_verify(p, buffer);
}

void mount_read_extents(struct volume_mount *m, const struct volume_effect *e)
{
    static uint8_t buffer[PLAN_BUFFER_BYTES];
    struct sim *s = m->sim;
    bool is_verified = false;
    if (!volumes_draw(s->volumes, HANGS_ONE_IN))
        return;
    for (unsigned i = 0; i < s->n_machines && !is_verified; i++)
        is_verified = read_plan(&s->machines[i], e->plan, buffer);
    sim_trace(s, "volume: client %u reads extents: %s", m->caller->index, is_verified ? "verified" : "failed");
    m->extent_reads += is_verified;
    volume_extents_read(m->volume, e->slot, is_verified ? buffer : NULL, s->now_us);
}
