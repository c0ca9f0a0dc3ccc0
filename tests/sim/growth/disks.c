#include "kv/move/table_bytes.h"
#include "tests/sim/growth/model.h"

/* ---- the truth ---- */

uint64_t group_weight(const struct sim *s, const struct ctrl_view *v, uint64_t gid)
{
    uint64_t bytes = 0;
    for (uint32_t shard = 0; shard < v->nshards; shard++)
        bytes += v->shards[shard].holder == gid ? s->growth->weights[shard] : 0;
    return bytes;
}

uint64_t machine_weight(const struct sim *s, const struct ctrl_view *v, unsigned machine)
{
    uint64_t bytes = 0;
    ARRAY_FOR_EACH(const struct ctrl_group, g, v->groups, v->n_groups)
        ARRAY_FOR_EACH(const struct ctrl_member, m, g->members, g->n)
            if (m->node == s->machines[machine].id && m->state != CTRL_MEMBER_LEAVING)
                bytes += group_weight(s, v, g->gid);
    return bytes;
}

/* ---- free space ---- */

static uint64_t bytes_beside_tables(const struct sim *s, const struct sim_machine *m)
{
    uint64_t bytes = s->growth->disks[m->index].total_bytes;
    ARRAY_FOR_EACH(const struct sim_stored, st, m->stored, m->n_stored)
        bytes -= st->table ? MIN(bytes, st->weight) : 0;
    return bytes;
}

void growth_sim_limit_space(const struct sim *s, const struct sim_machine *m, struct node_input *in)
{
    const struct growth_disk *d = &s->growth->disks[m->index];
    uint64_t bytes = bytes_beside_tables(s, m);
    bytes -= MIN(bytes, d->foreign_bytes);
    in->disk_free = MIN(in->disk_free, bytes);
    in->disk_total = d->total_bytes;
}

void disk_fill_up(struct sim *s, unsigned machine, uint64_t free_bytes)
{
    struct growth_disk *d = &s->growth->disks[machine];
    uint64_t bytes = bytes_beside_tables(s, &s->machines[machine]);
    d->foreign_bytes = bytes - MIN(bytes, free_bytes);
    d->foreign_since_us = s->now_us;
    sim_trace(s, "growth: another program leaves %lu MiB on n%u", free_bytes / MIB(1), machine);
}

/* ---- the sizes of tables ---- */

struct weighted_table {
    struct table table; /* It has only range_bytes. */
    struct table *inner;
    uint64_t weights[SIM_NSHARDS_MAX];
};

/* The rows of a shard begin with its number, as be16. */
static uint64_t weighted_range_bytes(struct table *t, struct bytes from, struct bytes to)
{
    const struct weighted_table *w = (const struct weighted_table *)t;
    uint64_t bytes = w->inner->ops->range_bytes(w->inner, from, to);
    for (unsigned shard = 0; shard < SIM_NSHARDS_MAX; shard++) {
        const uint8_t prefix[] = {0, (uint8_t)shard};
        struct bytes key = bytes_of(prefix, sizeof(prefix));
        bytes += bytes_cmp(from, key) <= 0 && bytes_cmp(key, to) < 0 ? w->weights[shard] : 0;
    }
    return bytes;
}

/* A shard's weight arrives with its last row. */
static bool holds_shard(const struct sim_machine *m, uint32_t replica, uint32_t shard)
{
    struct node_replica_info info;
    struct kv_shard_status status = {.state = KV_NONE};
    for (unsigned i = 0; node_replica_info(m->node, i, &info); i++)
        if (info.replica == replica && info.kv)
            kv_shard_status(info.kv, shard, &status);
    return status.state != KV_NONE && status.state != KV_IMPORTING;
}

void growth_sim_measure(struct sim *s, struct sim_machine *m, struct sim_stored *st, struct buf *sizes)
{
    static const struct table_ops ops = {.range_bytes = weighted_range_bytes};
    struct weighted_table w = {{&ops}, st->table};
    uint64_t before = st->weight;
    st->weight = 0;
    for (uint32_t shard = 0; shard < s->nshards; shard++) {
        w.weights[shard] = holds_shard(m, st->replica, shard) ? s->growth->weights[shard] : 0;
        st->weight += w.weights[shard];
    }
    table_bytes_measure(&w.table, s->nshards, NULL, sizes);
    if (st->weight != before)
        machine_tell_space(s, m);
}
