/* A rename to another shard (P6): the source's side. A file goes there. A directory stays here, and only gets a
 * top-level name there (redirect.c).
 *
 *     RENAME ──▶ an intent locks the source, and the client gets PENDING until the rename has ended
 *                  │  the leader sends the file to the target's shard (target.c), and retries until it has a result
 *                  ▼
 *     SETTLE ──▶ one entry removes the source (or keeps it), unlocks it and records the result in the client's session
 *
 * The result ELSEWHERE means that the target's directory is in yet another shard. The rename then continues with a new
 * intent, because the first target has recorded the end of the old one.
 *
 * Reads of a locked key pass; a change of it, or of the path to it, waits (MOVING). One entry of the target's shard
 * replaces the target, so that name is never missing or torn. For a moment both names exist. An intent is a row of its
 * shard: it survives leaders and moves, and only a serving shard works on it (P9).
 *
 * Claims do not follow a file to another shard, so the rename recalls them first (lock/). The intent keeps the fence of
 * the request, and each shard that the rename reaches checks it. The target cannot check the lock sessions of this
 * shard, so their locks pass on only after the SETTLE.
 *
 * A redirect that must be removed after a rename is an intent too, without a lock or a client. */
#include "kv/cross/cross.h"
#include "kv/expiry/lifetimes.h"
#include "kv/guard.h"
#include "kv/pin/pins.h"
#include "kv/watch/record.h"

#define INTENTS_PER_SHARD_MAX 64u

/* ---- begin ---- */

/* A directory stays in its shard, and only a top-level name can be in another one. */
static bool may_cross(struct op *o, const struct meta *m)
{
    bool top = !memchr(o->q->key2.data, '/', o->q->key2.len);
    if (m->attr.type == KV_DIR)
        return top && o->k->format >= FORMAT_REDIRECTS && o->q->flags & KV_FOLLOWS_REDIRECTS;
    return !m->attr.alias || (o->k->format >= FORMAT_INODES && link_attr(o, m).links <= 1);
}

static enum rgkv_err intent_open(struct op *o, uint32_t target)
{
    struct meta m;
    bool found = op_find(o, o->at.key, &m);
    enum rgkv_err err = o->k->format >= FORMAT_INODES ? op_name_conditions(o, found, &m) : op_conditions(o, found, &m);
    if (err)
        return err;
    if (!found)
        return op_missing(&o->at);
    if (!may_cross(o, &m))
        return RGKV_CROSS_SHARD;
    err = m.attr.type == KV_DIR ? RGKV_OK : lock_recall_for_rename(o, m.attr.ino);
    if (err)
        return err;
    if (intents_of(o->k, o->q->shard) >= INTENTS_PER_SHARD_MAX)
        return RGKV_BUSY;
    link_unshare(o, o->at.key, &m);
    if (o->k->format >= FORMAT_INODES && !m.attr.indexed) {
        index_put(o, o->at.key, &m);
        op_store(o, o->at.key, &m);
    }
    intent_begin(o, target);
    if (m.attr.type != KV_DIR)
        recorder_gone(o->k->recorder, m.attr.ino); /* The target may change it before this shard settles. */
    return RGKV_PENDING;
}

enum rgkv_err intent_rename(struct op *o, enum limit_reply reply)
{
    uint32_t target = redirect_shard(o, o->q->key2);
    if (target != o->q->shard)
        return intent_open(o, target);
    enum rgkv_err err = lock_before_local_rename(o);
    return err ? err : limit_execute(o, op_rename, reply);
}

/* ---- settle ---- */

/* A file has arrived at the target, and is removed here. A directory has a redirect there, and is renamed here. */
static void source_goes(struct op *o, const struct kv_intent *i, struct meta *m)
{
    if (m->attr.type == KV_DIR) {
        o->at2 = (struct dentry){.key = i->key2};
        lock_before_local_rename(o);
        watch_note_rename(o, WATCH_RENAME, &m->attr, NULL);
        op_move(o, m);
        redirect_arrive(o, i->key2, i->number);
        op_touch_parent(o, &o->at2);
    } else {
        uint64_t ino = m->attr.ino;
        watch_note_crossing(o, WATCH_MOVED_OUT, &m->attr, NULL);
        op_drop(o, i->key, m);
        removed_forget(o->k, o->q->shard, ino);
        index_put_moved(o, ino, i->target);
    }
    op_touch_parent(o, &o->at);
    redirect_name_removed(o, i->key);
}

/* Executes the rename again, from where the source is now. */
static enum rgkv_err rename_anew(struct op *o)
{
    path_lookup(o, o->q->key2, &o->k->rooms[1], &o->at2);
    enum rgkv_err err = guard_change(o, CHANGE_OWN);
    if (!err)
        err = intent_rename(o, LIMIT_LATE_REPLY);
    if (!err)
        redirect_name_removed(o, o->at.key);
    return err == RGKV_BUSY || err == RGKV_MOVING ? RGKV_CONFLICT : err;
}

/* Returns PENDING if the rename continues with a new intent. */
static enum rgkv_err settled(struct op *o, const struct kv_intent *i, enum rgkv_err err)
{
    struct meta m;
    if (err && err != RGKV_ELSEWHERE)
        return err;
    dentry_find_parent(o, &o->at, &o->k->rooms[0]);
    if (err)
        return rename_anew(o);
    o->guarded = true; /* The rename has passed when it began, and its lock has kept the file there. */
    if (op_find(o, i->key, &m))
        source_goes(o, i, &m);
    return RGKV_OK;
}

/* A KV_SETTLE whose intent is not open is a repeated one. */
enum rgkv_err intent_settle(struct kv *k, const struct kv_request *settle, struct kv_reply *r)
{
    struct intent *found = intent_find(k, settle->shard, settle->intent.number);
    if (!found)
        return RGKV_OK;
    struct intent i = intent_take(k, found);
    const struct kv_intent *h = &i.head;
    struct kv_request rename = {.op = KV_RENAME,
                                .client = h->client,
                                .seq = h->seq,
                                .floor = h->floor,
                                .shard = h->shard,
                                .key = h->key,
                                .key2 = h->key2,
                                .fence = h->fence,
                                .flags = h->flags,
                                .now_ns = h->now_ns,
                                .key2_hint = settle->key2_hint};
    struct op o = op_begin(k, &rename);
    o.at.key = h->key;
    enum rgkv_err err = settle->intent.outcome < RGKV_ERR_COUNT ? (enum rgkv_err)settle->intent.outcome : RGKV_DAMAGED;
    bool has_client = !h->releases && h->seq;
    if (has_client)
        err = settled(&o, h, err);
    else if (!h->releases && !err) /* The announcement has made a missing redirect. */
        redirect_arrive(&o, h->key2, h->number);
    lock_after_settle(&o);
    op_advance(&o);
    if (has_client && err != RGKV_PENDING)
        dedup_record_late(k, &rename, err);
    buf_release(&i.keys);
    return RGKV_OK;
}

/* ---- the requests that the leader sends ---- */

static uint64_t lowest_open(const struct kv *k, uint32_t shard, uint32_t target)
{
    uint64_t lowest = UINT64_MAX;
    for (unsigned n = 0; n < k->n_intents; n++)
        if (k->intents[n].head.shard == shard && k->intents[n].head.target == target)
            lowest = MIN(lowest, k->intents[n].head.number);
    return lowest;
}

static struct kv_request release_request(const struct kv_intent *i)
{
    return (struct kv_request){.op = KV_RELEASE,
                               .intent = {.source = i->shard, .number = i->number, .redirect = i->seq},
                               .shard = i->target,
                               .key = i->key2};
}

static void describe_file(const struct kv_attr *a, struct kv_request *q)
{
    q->mode = a->mode & 07777; /* A pipe from a volume loses its own setuid and setgid. */
    q->uid = a->uid;
    q->gid = a->gid;
    q->atime_ns = a->atime_ns;
    q->mtime_ns = a->mtime_ns;
    q->target = (struct kv_target){.type = a->type, .ino = a->ino, .size = a->size};
}

enum rgkv_err kv_rename_target_request(struct kv *k, const struct kv_intent *i, uint64_t offset, uint32_t bytes_max,
                                       struct buf *out, struct kv_range *ret_range, struct kv_request *ret_q)
{
    struct kv_request q = {.op = KV_RENAME_TARGET,
                           .intent = {.source = i->shard, .number = i->number},
                           .shard = i->target,
                           .key = i->key2,
                           .flags = i->flags |
                                    (k->format >= FORMAT_REDIRECTS ? KV_FOLLOWS_REDIRECTS | KV_NAME_REDIRECTED : 0),
                           .fence = i->fence,
                           .now_ns = i->now_ns,
                           .n_ranges = 1,
                           .ranges = ret_range};
    const struct kv_request at = {.shard = i->shard, .key = i->key};
    struct op o = {.k = k, .rows = &k->rows, .q = &at};
    struct meta m;
    ASSERT(k->finished);
    if (i->releases) {
        *ret_q = release_request(i);
        return RGKV_OK;
    }
    q.intent.floor = lowest_open(k, i->shard, i->target);
    buf_clear(out);
    if (!op_find(&o, i->key, &m)) {
        enum rgkv_err err = kv_take_read_error(k);
        return err ? err : RGKV_NOT_FOUND;
    }
    describe_file(&m.attr, &q);
    q.target.client = k->format >= FORMAT_WATCHES ? i->client : 0;
    struct kv_span data = value_extent(&k->rows, i->shard, &m, offset, bytes_max);
    q.large = meta_is_large(&m);
    q.acls = m.attr.security != 0; /* The target must have the format. */
    q.target.skipped = data.from - MIN(offset, data.from);
    offset = data.from;
    *ret_range = (struct kv_range){offset, (uint32_t)(data.to - offset)};
    if (m.attr.type == KV_DIR) { /* Its contents stay here. */
        *ret_q = q;
        return RGKV_OK;
    }
    if (k->format >= FORMAT_INODES) {
        q.target.version = m.attr.version;
        q.target.base = m.attr.base;
        q.target.origin = m.attr.origin;
    }
    const bool has_lost = value_read(&k->rows, i->shard, &m, m.attr.version, offset, ret_range->len, out).to;
    if (offset + ret_range->len == m.attr.size && m.attr.xattrs) {
        if (row_get(k, row_xattr(i->shard, m.attr.ino)))
            buf_put(out, buf_bytes(&k->row));
    }
    if (offset + ret_range->len == m.attr.size)
        lifetime_carry_put(k, i->shard, m.attr.ino, out, &q);
    q.data = buf_bytes(out);
    enum rgkv_err err = kv_take_read_error(k);
    if (!err && has_lost)
        err = RGKV_CROSS_SHARD;
    if (!err)
        *ret_q = q;
    return err;
}
