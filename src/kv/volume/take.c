/* A mount takes a volume when nothing else can change it any more (V3). Each copy of the request checks everything
 * again, so no state but the bar on new transactions and renames lasts between two copies. */
#include "base/mutant.h"
#include "kv/cross/cross.h"
#include "kv/usage/usage.h"
#include "kv/volume/owners.h"

/* ---- what may be in the way ---- */

/* The rename of a directory recalls its claims, and those with locks stay in the session of its old place. A claim
 * also stays in the root's session when its file no longer has names in several directories. */
static bool claim_is_in(struct op *o, const struct claim *c, uint64_t dir)
{
    bool in_root = o->k->format >= FORMAT_RESERVES && c->holder->session.dir == LOCK_ROOT;
    uint64_t top = c->n_renames || in_root ? volume_dir_of_file(o, c->head.ino) : 0;
    return (top ? top : c->holder->session.dir) == dir;
}

static bool file_is_in(struct op *o, const struct locked_file *f, uint64_t dir)
{
    for (unsigned i = 0; i < f->n_claims; i++)
        if (claim_is_in(o, f->claims[i], dir))
            return true;
    return false;
}

static const struct locked_file *claimed_file_after(struct op *o, uint64_t dir, uint64_t ino)
{
    struct tree_node *all = o->k->locks->shards[o->q->shard].files;
    for (struct tree_node *n = tree_after(all, (struct tree_key){.major = ino}); n; n = tree_after(all, n->key))
        if (file_is_in(o, CONTAINER_OF(n, locked_file, by_ino), dir))
            return CONTAINER_OF(n, locked_file, by_ino);
    return NULL;
}

/* MOVING: claims are recalled. CONFLICT: a mount has kept one. */
static enum rgkv_err claims_recall(struct op *o, uint64_t dir)
{
    enum rgkv_err err = RGKV_OK;
    uint64_t ino = 0;
    for (const struct locked_file *f; (f = claimed_file_after(o, dir, ino));) {
        ino = f->by_ino.key.major;
        err = lock_recall_for_rename(o, ino);
        if (err == RGKV_CROSS_SHARD)
            return RGKV_CONFLICT;
    }
    return err;
}

static bool has_open_rename(struct op *o, uint64_t dir)
{
    const struct kv_intent *i;
    for (unsigned n = 0; (i = kv_intent_at(o->k, n)); n++)
        if (i->shard == o->q->shard && !i->releases && volume_dir_of(o, i->key) == dir)
            return true;
    return false;
}

static bool has_open_changes(struct op *o, uint64_t dir)
{
    return has_open_rename(o, dir) || volume_has_open_txn(o, dir);
}

/* ---- the commands ---- */

static enum rgkv_err dir_find(struct op *o, struct meta *ret_dir)
{
    if (!op_find(o, o->at.key, ret_dir))
        return op_missing(&o->at);
    if (ret_dir->attr.type != KV_DIR)
        return RGKV_NOT_DIR;
    return o->at.parent.len ? RGKV_INVALID : RGKV_OK;
}

static enum rgkv_err reply_with_token(struct op *o, const struct lock_session *s)
{
    if (!s)
        return RGKV_NO_LOCKS;
    o->attr = (struct kv_attr){.version = s->token, .ino = s->volume.dir};
    return RGKV_OK;
}

/* The leader ends the session of an owner that is wanted and has been silent for long enough (node/lock/leases.c). */
static enum rgkv_err want(struct op *o, const struct lock_session *owner)
{
    volume_note_wanted(o, owner);
    return owner->silence_us == LEASE_EXPIRY_US ? RGKV_MOVING : RGKV_OWNED;
}

/* The session expires unless the take succeeds in time, because nobody renews it. */
static enum rgkv_err bar_new_changes(struct op *o, uint64_t dir)
{
    if (!volume_session_begin(o, dir, true))
        return RGKV_NO_LOCKS;
    op_advance(o);
    return RGKV_MOVING;
}

/* A mount finishes its renames before it gives up a claim, so new ones are barred only when no claim is left. */
static enum rgkv_err take(struct op *o, struct meta *dir, const struct lock_session *taking)
{
    uint64_t ino = dir->attr.ino;
    enum rgkv_err err = claims_recall(o, ino);
    if (!err)
        err = spread_check(o, o->at.key, dir);
    bool waits = !err && has_open_changes(o, ino) && !MUTANT(take_early);
    if (waits)
        return taking ? RGKV_MOVING : bar_new_changes(o, ino);
    if (taking)
        volume_session_end(o, taking);
    if (err)
        return err;
    location_index(o, dir);
    return reply_with_token(o, volume_session_begin(o, ino, false));
}

static enum rgkv_err end(struct op *o, const struct lock_session *s)
{
    if (!s || s->volume.taking)
        return RGKV_NO_DATA;
    if (o->q->flags & KV_IF_VERSION && o->q->version != s->token)
        return RGKV_VERSION;
    volume_session_end(o, s);
    return RGKV_OK;
}

enum rgkv_err volume_command_execute(struct op *o)
{
    struct meta dir;
    enum rgkv_err err = dir_find(o, &dir);
    if (err)
        return err;
    const struct lock_session *s = volume_session(o->k, o->q->shard, dir.attr.ino);
    bool is_own = s && s->client == o->q->client;
    if (o->q->op == KV_VOLUME_END)
        return end(o, s);
    if (o->q->op == KV_VOLUME_RELEASE) {
        if (is_own)
            volume_session_end(o, s);
        return RGKV_OK;
    }
    if (o->q->op == KV_VOLUME_TAKE && volume_mark_read(o->k, o->q->shard, dir.attr.ino).len && !MUTANT(mark_taken))
        return RGKV_NOT_PERMITTED; /* Mounts of older releases give up at once after this error. */
    if (s && !s->volume.taking)
        return is_own ? reply_with_token(o, s) : want(o, s);
    return take(o, &dir, s);
}

void probe_volume_take(struct op *o)
{
    struct meta dir;
    if (dir_find(o, &dir))
        return;
    volume_mark_read(o->k, o->q->shard, dir.attr.ino);
    const struct lock_session *s = volume_session(o->k, o->q->shard, dir.attr.ino);
    if (s && !s->volume.taking)
        return;
    for (const struct locked_file *f = claimed_file_after(o, dir.attr.ino, 0); f;)
        f = claimed_file_after(o, dir.attr.ino, f->by_ino.key.major);
    spread_probe(o, o->at.key, &dir);
    has_open_changes(o, dir.attr.ino);
    usage_probe(o, o->at.key);
}
