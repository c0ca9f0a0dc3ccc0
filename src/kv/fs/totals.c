/* A shard's totals since FORMAT_INODES: its next inode number and its part of the root's attributes (kv/root.h).
 *
 * They change with most creations, so they are stored in the shard's own row, which is written anyway. That row does
 * not move with the shard. So the holder of a frozen shard sends them as one more row after all others (move/pull.c),
 * and the destination takes that row out again (move/shard.c). */
#include "kv/fs/fs.h"

void root_name_changed(struct op *o)
{
    struct shard_totals *t = &o->shard->totals;
    if (o->k->format < FORMAT_INODES)
        return;
    t->root_changes++;
    t->root_changed_ns = MAX(t->root_changed_ns, name_change_ns(o->q));
}

enum rgkv_err root_setattr(struct op *o)
{
    const struct kv_request *q = o->q;
    struct kv_root_attrs *a = &o->shard->totals.root;
    if (q->flags & KV_IF_VERSION && q->version != a->version)
        return RGKV_VERSION;
    a->version = o->revision;
    a->set |= q->set;
    a->ctime_ns = q->now_ns;
    a->mode = q->set & KV_SET_MODE ? q->mode : a->mode;
    a->uid = q->set & KV_SET_UID ? q->uid : a->uid;
    a->gid = q->set & KV_SET_GID ? q->gid : a->gid;
    a->atime_ns = q->set & KV_SET_ATIME ? q->atime_ns : a->atime_ns;
    if (q->set & KV_SET_MTIME) {
        a->mtime_ns = q->mtime_ns;
        a->changes = q->root_changes;
    }
    return RGKV_OK;
}

#define ROOT_CHANGES_BYTES 20u
static_assert(sizeof(struct kv_root_attrs) + (size_t)NSHARDS_MAX * ROOT_CHANGES_BYTES <= DATA_BYTES_MAX,
              "the root's attributes fit into a reply");

/* Moving shards count too, or a change would be hidden for as long as a move takes. */
void root_read(const struct kv *k, struct buf *out)
{
    kv_root_attrs_encode(&k->shards[KV_ROOT_SHARD].totals.root, out);
    for (uint32_t s = 0; s < k->nshards; s++) {
        const struct shard_totals *t = &k->shards[s].totals;
        if (!t->root_changes)
            continue;
        buf_put_le32(out, s);
        buf_put_le64(out, t->root_changes);
        buf_put_le64(out, (uint64_t)t->root_changed_ns);
    }
}
