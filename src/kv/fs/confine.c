/* Confinement: a request with `within` sees only that directory and what is below it.
 *
 * A directory and everything below it are in the shard of its number. A dentry is inside if the walk up from it meets
 * the directory; a file with several names is inside if one of them is. A dentry outside becomes NOT_FOUND before the
 * operation sees it, so no operation needs rules of its own. The other ways to reach a file are checked here too: its
 * number, its history, and the directories of KV_PATH_LOOKUP. */
#include "base/mutant.h"
#include "kv/fs/fs.h"

bool confine_allows(struct op *o, struct bytes dentry)
{
    uint8_t room[KEY_BYTES_MAX];
    uint64_t ino;
    struct bytes below;
    if (!o->q->within)
        return true;
    struct bytes dir = dentry_of_ino(o, o->q->within, room);
    if (!dir.len || !dentry.len)
        return false;
    if (dentry_is_shared(dentry) && key_number(dentry, &ino, &below))
        return link_has_name_below(o, ino, dir);
    return dentry_below(o, dentry, dir);
}

bool confine_allows_number(struct op *o, uint64_t ino)
{
    uint8_t room[KEY_BYTES_MAX];
    return !o->q->within || MUTANT(number_unconfined) || confine_allows(o, dentry_of_ino(o, ino, room));
}

/* A failed lookup reports its reason only if it failed inside. */
void confine_dentry(struct op *o, struct dentry *p)
{
    if (!confine_allows(o, p->err ? p->parent : p->key) && !(MUTANT(target_unconfined) && p == &o->at2))
        *p = (struct dentry){.err = RGKV_NOT_FOUND};
}

/* The reply of another shard depends on nothing that is stored, so it reveals nothing. */
enum rgkv_err confine_route(struct op *o)
{
    const struct kv_request *q = o->q;
    uint32_t shard = kv_ino_shard(q->within, o->k->nshards);
    if (!q->key.len)
        return q->op == KV_TIME ? RGKV_OK : RGKV_NOT_FOUND;
    if (shard == q->shard)
        return RGKV_OK;
    return q->flags & KV_FOLLOWS_REDIRECTS ? op_elsewhere(o, shard) : RGKV_NOT_FOUND;
}

enum rgkv_err confine_check(struct op *o)
{
    uint8_t room[KEY_BYTES_MAX];
    const struct kv_request *q = o->q;
    if (!q->within)
        return RGKV_OK;
    struct bytes dir = dentry_of_ino(o, q->within, room);
    if (!dir.len)
        return q->op == KV_TIME ? RGKV_OK : RGKV_NOT_FOUND;
    if (q->flags & KV_PARENT && bytes_eq(o->at.key, dir))
        return RGKV_NOT_FOUND;
    if ((kv_op_renames(q->op) || q->op == KV_RMDIR) && (bytes_eq(o->at.key, dir) || bytes_eq(o->at2.key, dir)))
        return RGKV_NOT_PERMITTED;
    return RGKV_OK;
}
