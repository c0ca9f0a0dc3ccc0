/* A copy of a file in constant time (KV_CLONE).
 *
 *     before      file ──▶ rows of generation g
 *     after       file ──▶ rows of a new generation, none yet ──┐
 *                 copy ──▶ rows of a new generation, none yet ──┴──▶ g, now immutable
 *
 * Later writes to either file go into its own generation, over g (value.c). The rows of g that those hide stay for as
 * long as the file has g. So a file that shares rows and has been changed is not cloned: its own rows would become one
 * more shared generation, and each removed copy would leave one behind. The client copies the bytes instead.
 * A file could get up to SHARED_MAX generations by clones before FORMAT_PAGES, and by restores before FORMAT_RESTORES
 * (restore.c). Pinning a removed file may still give that file one more (pin_commands.c).
 *
 * Since FORMAT_RESTORES the meta row of a file that shares rows stores the size of each generation. A snapshot that
 * holds a generation is charged with that size. An estimate from `high` would be far too large for a few pages that
 * were written over shared rows.
 *
 * A row counts the references to a shared generation (sharers.c). The garbage collector drops a value's reference with
 * its old versions (gc.c), and deletes the generation's rows with the last one. */
#include "kv/fs/fs.h"

bool clone_may_freeze(const struct kv *k, const struct meta *m)
{
    return m->n_shared < (k->format >= FORMAT_PAGES ? 1 : SHARED_MAX);
}

enum rgkv_err clone_find(struct op *o, const struct meta *m, struct meta *ret_source)
{
    const struct kv_clone want = o->q->clone;
    bool found = op_find(o, o->at2.key, ret_source) && link_follow(o, o->k->rooms[1].key, &o->at2.key, ret_source);
    if (!found || ret_source->attr.type != KV_FILE || ret_source->attr.ino != want.ino ||
        ret_source->attr.version != want.version)
        return RGKV_STALE;
    bool itself = m && m->attr.ino == want.ino, full = ret_source->high && !clone_may_freeze(o->k, ret_source);
    return itself || full ? RGKV_STALE : RGKV_OK;
}

static void own_rows_begin(const struct kv *k, struct meta *m)
{
    m->high = 0;
    m->own_bytes = 0;
    m->counts_own = k->format >= FORMAT_RESTORES;
}

void clone_share_own_rows(const struct kv *k, struct meta *m)
{
    const struct shared own = sharers_own_rows(k, m);
    memmove(m->shared + 1, m->shared, m->n_shared * sizeof(own));
    m->shared[0] = own;
    m->n_shared++;
    own_rows_begin(k, m);
}

/* Turns the source's own rows into a shared generation. */
static void freeze(struct op *o, struct meta *source)
{
    sharers_begin(o->k, o->q->shard, source);
    clone_share_own_rows(o->k, source);
    source->generation = ++o->revision;
    op_store(o, o->at2.key, source);
}

void clone_become(struct op *o, struct meta *source, struct meta *m)
{
    struct value v = op_value(o, m);
    m->generation = m->attr.base = o->revision;
    own_rows_begin(o->k, m);
    value_take(m, source);
    if (source->high)
        freeze(o, source);
    m->n_shared = source->n_shared;
    memcpy(m->shared, source->shared, source->n_shared * sizeof(m->shared[0]));
    for (uint32_t i = 0; i < m->n_shared; i++)
        hold_sharer_joins(o->k, o->q->shard, m->shared[i].generation);
    if (kv_clones_prefix(o->q) && o->q->new_size < m->attr.size)
        value_shrink(&v, o->q->new_size);
    m->reserved.end = MIN(m->reserved.end, m->attr.size);
}
