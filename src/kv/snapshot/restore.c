/* Clones of a file in a snapshot.
 *
 * A clone may share only a generation that no longer changes, and reads all its rows. So the generation must still be
 * as the snapshot has it: it has the same `base` and size. The count row of a shared generation records these. If the
 * generation is still a live file's own, that file is cloned. In all other cases the client copies the bytes.
 * The client also copies a file that shares rows and has been changed, as it does for a live source (clone.c). */
#include "base/mutant.h"
#include "kv/snapshot/read.h"

static bool is_unchanged(const struct meta *source, uint64_t base, uint64_t size)
{
    return (source->attr.base == base && source->attr.size == size) || MUTANT(restoreany);
}

/* Sets `at2` to the live file that still writes into the source's generation. */
static bool owner_find(struct op *o, const struct found *source, struct meta *ret_owner)
{
    struct kv_shard_hint moved = o->moved;
    uint8_t *room = o->k->rooms[1].key;
    struct bytes dentry = dentry_of_ino(o, source->meta.attr.ino, room);
    o->moved = moved; /* The request does not follow its source. */
    if (!dentry.len)  /* A file in the root may have no index row. */
        dentry = bytes_of(memcpy(room, source->dentry.data, source->dentry.len), source->dentry.len);
    o->at2 = (struct dentry){.key = dentry};
    return op_find(o, dentry, ret_owner) && ret_owner->generation == source->meta.generation &&
           is_unchanged(&source->meta, ret_owner->attr.base, ret_owner->attr.size);
}

static bool source_find(struct op *o, struct found *ret_f)
{
    const struct kv_request *q = o->q;
    const struct kv_attr *a = &ret_f->meta.attr;
    struct snapshot_view v;
    return !snapshot_view_open(o, &v) && !snapshot_walk(o, &v, q->key2, BYTES_EMPTY, ret_f) && ret_f->dentry.len &&
           a->type == KV_FILE && a->ino == q->clone.ino && a->version == q->clone.version;
}

/* True if a clone may get the source's own rows as one more shared generation. */
static bool may_share_own_rows(const struct kv *k, const struct meta *source)
{
    if (k->format < FORMAT_RESTORES || MUTANT(restores_pile_up))
        return source->n_shared < SHARED_MAX;
    return clone_may_freeze(k, source);
}

enum rgkv_err restore_find(struct op *o, const struct meta *m, struct meta *ret_source)
{
    struct found f;
    if (!source_find(o, &f) || (f.meta.high && !may_share_own_rows(o->k, &f.meta)))
        return RGKV_STALE;
    if (f.meta.high) {
        struct sharers s = sharers_read(o->k, o->q->shard, f.meta.generation);
        if (s.count ? !is_unchanged(&f.meta, s.base, s.size) : !owner_find(o, &f, ret_source))
            return RGKV_STALE;
        /* If the clone replaces the owner, hold_value makes the generation a shared one. */
        if (!s.count && !(m && m->generation == f.meta.generation))
            return clone_may_freeze(o->k, ret_source) ? RGKV_OK : RGKV_STALE;
        clone_share_own_rows(o->k, &f.meta);
    }
    *ret_source = f.meta;
    return RGKV_OK;
}
