/* A client's extent reads (V17), from the disks of the simulated machines. */
#include "client/extents/extents.h"
#include "client/extents/plan.h"
#include "node/request/local_reads.h"
#include "store/extents/extent_table.h"
#include "tests/sim/extents/tables.h"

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

void caller_allow_extent_reads(const struct sim *s, struct sim_caller *c, uint64_t cache_bytes)
{
    c->extents.hung_plan = NULL; /* It was that of an earlier engine. */
    client_extents_set(c->client, &(struct extent_options){sim_has_extents(s), true, cache_bytes});
}

static void read_now(struct sim *s, struct sim_caller *c, unsigned slot, const struct extent_plan *plan)
{
    static uint8_t buffer[PLAN_BUFFER_BYTES];
    bool is_verified = false;
    for (unsigned i = 0; i < s->n_machines && !is_verified; i++)
        is_verified = read_plan(&s->machines[i], plan, buffer);
    sim_trace(s, "client %u reads extents: %s", c->index, is_verified ? "verified" : "failed");
    c->extents.n_verified += is_verified;
    s->counts.extent_reads += is_verified;
    client_extents_read(c->client, slot, is_verified ? buffer : NULL, s->now_us);
}

void caller_read_extents(struct sim *s, struct sim_caller *c, const struct client_effect *e)
{
    struct sim_extent_reads *x = &c->extents;
    if (sim_below(s, "an extent read hangs", x->n_begun++ * SIM_CALLERS_MAX + c->index, HANGS_ONE_IN)) {
        read_now(s, c, e->slot, e->plan);
        return;
    }
    if (x->hung_plan)
        read_now(s, c, x->hung_slot, x->hung_plan);
    x->hung_slot = e->slot;
    x->hung_plan = e->plan;
}
