/* Finds the volume that a request concerns, and refuses foreign changes (V3, V15). A shard without owners and marks
 * reads no row. */
#include "base/mutant.h"
#include "kv/lock/locks.h"
#include "kv/pin/pins.h"
#include "kv/private.h"
#include "kv/txn/parts.h"
#include "kv/usage/names.h"
#include "kv/volume/owners.h"

/* ---- top-level directories ---- */

/* No file of a volume has a name outside, so any of its names will do. */
uint64_t volume_dir_of(struct op *o, struct bytes dentry)
{
    uint8_t name_room[KEY_BYTES_MAX], top_room[KEY_BYTES_MAX];
    struct bytes below;
    struct meta top;
    uint64_t ino;
    if (dentry_is_shared(dentry) && key_number(dentry, &ino, &below))
        dentry = location_first_name(o, ino, name_room);
    bool found = op_find(o, bytes_of(top_room, dentry_top(o, dentry, top_room)), &top);
    return found && top.attr.type == KV_DIR ? top.attr.ino : 0;
}

static uint64_t dir_of_name(struct op *o, const struct dentry *p)
{
    return volume_dir_of(o, p->err ? p->parent : p->key);
}

uint64_t volume_dir_of_key(struct op *o) { return dir_of_name(o, &o->at); }

bool volume_is_of_sender(struct op *o)
{
    const struct lock_session *s = volume_session(o->k, o->q->shard, volume_dir_of_key(o));
    return s && s->client == o->q->client;
}

uint64_t volume_dir_of_file(struct op *o, uint64_t ino)
{
    uint8_t room[KEY_BYTES_MAX];
    struct removed r;
    struct op copy = *o; /* A lookup by number may set `moved`. */
    struct bytes dentry = dentry_of_ino(&copy, ino, room);
    if (dentry.len)
        return volume_dir_of(&copy, dentry);
    return removed_read(o->k, o->q->shard, ino, &r) ? r.origin.top : 0;
}

/* ---- the guard ---- */

static bool is_setting(const struct op *o)
{
    const struct kv_request *q = o->q;
    return (q->op == KV_XATTR_SET || q->op == KV_XATTR_REMOVE) &&
           ((o->k->format >= usage_xattr_format(q->xattr_name) && usage_is_setting(q->xattr_name)) ||
            (o->k->format >= FORMAT_RESERVES && private_is_xattr(q->xattr_name)));
}

/* No file has that version. Clients settle their requests with it (client/no_change.h). */
static bool can_never_apply(const struct kv_request *q)
{
    return q->op == KV_SETATTR && q->flags & KV_IF_VERSION && q->version == UINT64_MAX;
}

static bool leaves_files_alone(const struct op *o)
{
    const struct kv_request *q = o->q;
    if (kv_op_reads(q->op))
        return !q->asks_margin; /* A probe fails where the write would fail (usage/margin.h). */
    return kv_op_is_pin(q->op) || kv_op_is_watch(q->op) || kv_op_is_volume(q->op) || q->op == KV_NUMBERS ||
           q->op == KV_UPLOAD_DROP || is_setting(o) || can_never_apply(q);
}

/* A volume with a mark can be deleted, which needs no room; the next rollback restores what is missing. It can also be
 * renamed, but stays a top-level directory, because only those have marks. */
static bool mark_allows(struct op *o, uint64_t dir)
{
    uint8_t room[KEY_BYTES_MAX];
    const struct kv_request *q = o->q;
    if (q->op == KV_RENAME)
        return bytes_eq(o->at.key, dentry_of_ino(o, dir, room)) && !memchr(q->key2.data, '/', q->key2.len);
    return q->op == KV_DELETE || q->op == KV_RMDIR;
}

static bool mark_refuses(const struct op *o, uint64_t dir, bool is_line)
{
    struct op copy = *o;
    if (!volume_mark_read(o->k, o->q->shard, dir).len || leaves_files_alone(o))
        return false;
    return is_line || !mark_allows(&copy, dir);
}

static enum rgkv_err dir_check(const struct op *o, uint64_t dir, bool is_line)
{
    const struct lock_session *s = volume_session(o->k, o->q->shard, dir);
    if (mark_refuses(o, dir, is_line))
        return RGKV_OWNED;
    if (!s)
        return RGKV_OK;
    if (s->volume.taking)
        return is_line || o->q->op == KV_RENAME ? RGKV_MOVING : RGKV_OK;
    return leaves_files_alone(o) ? RGKV_OK : RGKV_OWNED;
}

enum rgkv_err volume_guard(const struct op *o, bool is_line)
{
    const struct kv_request *q = o->q;
    bool has_borders =
        shard_has_volumes(o->k, q->shard) || (o->k->shards[q->shard].has_marks && !MUTANT(mark_needs_owner));
    if (!has_borders || (is_line ? MUTANT(foreign_line) : leaves_files_alone(o)))
        return RGKV_OK;
    if (q->flags & KV_IF_INO ? MUTANT(foreign_by_number) : !is_line && MUTANT(foreign_by_name))
        return RGKV_OK;
    struct op copy = *o;
    enum rgkv_err err = q->flags & KV_IF_INO ? dir_check(o, volume_dir_of_file(&copy, q->ino), is_line) : RGKV_OK;
    bool key_is_a_hint = op_by_number(o) && index_has(&copy, q->ino);
    if (!err && !key_is_a_hint && !(op_by_number(o) && copy.moved.known))
        err = dir_check(o, volume_dir_of_key(&copy), is_line);
    if (!err && kv_op_info(q->op)->keys == KV_KEYS_TWO) /* The source of a clone is only read. */
        err = dir_check(o, dir_of_name(&copy, &o->at2), is_line);
    return err;
}

/* ---- open transactions ---- */

static bool path_is_in(struct op *o, struct bytes path, uint64_t dir)
{
    struct dentry_room room;
    struct dentry at;
    path_lookup(o, path, &room, &at);
    return dir_of_name(o, &at) == dir;
}

static bool has_line_in(struct op *o, struct txn t, uint64_t dir)
{
    for (struct txn_line l; txn_next(&t.lines, &l);)
        if (l.shard == o->q->shard &&
            (path_is_in(o, l.key, dir) || (l.verb == TXN_RENAME && path_is_in(o, l.key2, dir))))
            return true;
    return false;
}

bool volume_has_open_txn(struct op *o, uint64_t dir)
{
    struct op lookup = {.k = o->k, .rows = o->rows, .q = &(struct kv_request){.shard = o->q->shard}};
    unsigned cursor = 0;
    for (const struct txn_part *p; (p = txn_part_next(o->k, o->q->shard, &cursor));)
        if (p->txn.len && has_line_in(&lookup, txn_of(buf_bytes(&p->txn)), dir))
            return true;
    return false;
}

bool volume_batch_waits(struct op *o)
{
    if (!o->k->txns->n_in_shard[o->q->shard])
        return false;
    const struct lock_session *s = volume_session(o->k, o->q->shard, volume_dir_of_key(o));
    return s && volume_has_open_txn(o, s->volume.dir);
}
