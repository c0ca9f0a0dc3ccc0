/* A copy of a file in constant time (KV_CLONE).
 *
 *     before      file ──▶ rows of generation g
 *     after       file ──▶ rows of a new generation, none yet ──┐
 *                 copy ──▶ rows of a new generation, none yet ──┴──▶ g, now immutable
 *
 * Later writes to either file go into its own generation, over g (value.c). If a file that shares rows is changed and
 * cloned again, its own rows become one more shared generation. Beyond SHARED_MAX the client copies the bytes.
 *
 * A row counts the references to a shared generation. The garbage collector drops a value's reference with its old
 * versions (gc.c), and deletes the generation's rows with the last one. */
#include "kv/fs/fs.h"

#include <endian.h>

/* ---- how many values share a generation ---- */

static uint32_t sharers(struct kv *k, uint32_t shard, uint64_t generation)
{
    if (!row_get(k, row_shared(shard, generation)))
        return 0;
    struct reader r = reader_of(buf_bytes(&k->row));
    return read_le32(&r);
}

static void sharers_store(struct kv *k, uint32_t shard, uint64_t generation, uint32_t n)
{
    struct rowkey key = row_shared(shard, generation);
    uint32_t le = htole32(n);
    if (n)
        memcpy(overlay_put(&k->rows, rowkey_bytes(&key), sizeof(le)), &le, sizeof(le));
    else
        overlay_delete(&k->rows, rowkey_bytes(&key));
}

bool clone_left(struct kv *k, uint32_t shard, uint64_t generation)
{
    uint32_t n = sharers(k, shard, generation);
    if (n == 0)
        k->rows.err = k->rows.err ? k->rows.err : RGKV_DAMAGED;
    else
        sharers_store(k, shard, generation, n - 1);
    return n == 1;
}

/* ---- the request ---- */

enum rgkv_err clone_find(struct op *o, const struct meta *m, struct meta *ret_source)
{
    const struct kv_clone want = o->q->clone;
    bool found = op_find(o, o->at2.key, ret_source) && link_follow(o, o->k->rooms[1].key, &o->at2.key, ret_source);
    if (!found || ret_source->attr.type != KV_FILE || ret_source->attr.ino != want.ino ||
        ret_source->attr.version != want.version)
        return RGKV_STALE;
    bool itself = m && m->attr.ino == want.ino, full = ret_source->high && ret_source->n_shared == SHARED_MAX;
    return itself || full ? RGKV_STALE : RGKV_OK;
}

/* Turns the source's own rows into a shared generation. */
static void freeze(struct op *o, struct meta *source)
{
    struct shared own = {.generation = source->generation, .high = source->high, .one_put = value_is_one_put(source)};
    memmove(source->shared + 1, source->shared, source->n_shared * sizeof(own));
    source->shared[0] = own;
    source->n_shared++;
    source->generation = ++o->revision;
    source->high = 0;
    op_store(o, o->at2.key, source);
    sharers_store(o->k, o->q->shard, own.generation, 1);
}

void clone_become(struct op *o, struct meta *source, struct meta *m)
{
    m->generation = m->attr.base = o->revision;
    m->high = 0;
    m->attr.size = source->attr.size;
    m->tail_len = source->tail_len;
    memcpy(m->tail, source->tail, source->tail_len);
    if (source->high)
        freeze(o, source);
    m->n_shared = source->n_shared;
    memcpy(m->shared, source->shared, source->n_shared * sizeof(m->shared[0]));
    for (uint32_t i = 0; i < m->n_shared; i++)
        sharers_store(o->k, o->q->shard, m->shared[i].generation,
                      sharers(o->k, o->q->shard, m->shared[i].generation) + 1);
}
