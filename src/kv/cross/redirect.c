/* Top-level directories that were renamed.
 *
 * A path is looked up in the shard that its first name hashes to, but a directory's contents stay in the shard where it
 * was made. So a directory that gets a top-level name of another shard leaves a redirect there:
 *
 *     shard of the name        the redirect row of the name, with the shard of the contents
 *     shard of the contents    the directory's meta row under the name, and the same redirect row
 *
 * A client that asks the wrong one of the two shards gets ELSEWHERE, with the other one. Between the steps of a rename
 * both may reply so, and the client alternates for some milliseconds. That result is recorded like any other, so that
 * no late copy of the request is executed there.
 *
 * A rename of a to b, where C is the shard of the contents:
 *
 *     RENAME          in C, source.c       a is locked; everything below it works
 *     RENAME_TARGET   in the shard of b    one entry stores the redirect b → C and the result (target.c)
 *     SETTLE          in C                 one entry turns a into b, and opens an intent to release a's redirect
 *     RELEASE         in the shard of a    that redirect is deleted, and the name is free again
 *
 * A redirect has the number of the intent that made it, and RELEASE names that number. So a late RELEASE cannot delete
 * a newer redirect. */
#include "base/mutant.h"
#include "kv/cross/cross.h"
#include "kv/watch/record.h"

struct redirect {
    uint32_t shard;  /* Of the contents. */
    uint64_t number; /* Of the intent there that made the redirect. */
};

/* ---- rows ---- */

void redirects_find(struct kv *k, uint32_t shard, struct scan *s)
{
    struct rowkey from = row_redirect(shard, BYTES_EMPTY), to = rowkey_end(from);
    scan_seek(s, rowkey_bytes(&from), rowkey_bytes(&to));
    k->shards[shard].has_redirects = scan_next(s);
}

/* Most shards have no redirects, and need not read a row. */
static bool redirect_read(struct op *o, struct bytes name, struct redirect *ret_p)
{
    if (!o->k->shards[o->q->shard].has_redirects || !row_get(o->k, row_redirect(o->q->shard, name)))
        return false;
    struct reader r = reader_of(buf_bytes(&o->k->row));
    ret_p->shard = read_le32(&r);
    ret_p->number = read_le64(&r);
    if (!r.ok || ret_p->shard >= o->k->nshards)
        o->rows->err = RGKV_DAMAGED;
    return r.ok;
}

static void redirect_write(struct op *o, struct bytes name, const struct redirect *p)
{
    struct buf b = {.data = row_put(o->k, row_redirect(o->q->shard, name), REDIRECT_BYTES), .cap = REDIRECT_BYTES};
    buf_put_le32(&b, p->shard);
    buf_put_le64(&b, p->number);
    o->k->shards[o->q->shard].has_redirects = true;
}

/* ---- requests ---- */

static bool is_path(struct bytes key) { return key.len && key.data[0] != '/'; }

/* `has_redirects` stays set after the last redirect has gone, until the next start. So it differs between replicas, and
 * must not decide whether a change notices that its file has moved. */
static bool must_look_for_file(const struct op *o)
{
    return o->k->format >= FORMAT_RECOVERY && o->q->flags & KV_IF_INO && !op_by_number(o) && !kv_op_reads(o->q->op);
}

/* A removed file is in no index, and its old path may lead to a shard that it has left. */
static bool locks_claimed_file(const struct op *o)
{
    return o->k->format >= FORMAT_RESERVES && o->q->op == KV_LOCK && o->q->flags & KV_IF_INO &&
           locked_file_find(o->k->locks, o->q->shard, o->q->ino);
}

enum rgkv_err redirect_check(struct op *o, struct bytes key)
{
    struct redirect p = {.number = 1};
    bool plain = !o->k->shards[o->q->shard].has_redirects && !(o->q->flags & KV_NAME_REDIRECTED); /* The common case. */
    if (o->q->within)
        return confine_route(o);
    if ((plain && !must_look_for_file(o)) || !is_path(key) || (o->q->flags & KV_IF_INO && index_has(o, o->q->ino)))
        return RGKV_OK;
    if (o->moved.known) /* The history of the file is still here. */
        return op_by_number(o) ? RGKV_OK : op_redirect_if_moved(o, RGKV_NOT_FOUND);
    if (!redirect_read(o, key_top(key), &p))
        p.shard = o->q->flags & KV_NUMBER_REDIRECTED ? o->q->shard : kv_key_shard(key, o->k->nshards);
    if (p.shard == o->q->shard || locks_claimed_file(o))
        return RGKV_OK;
    if (!(o->q->flags & KV_FOLLOWS_REDIRECTS))
        return RGKV_NOT_PERMITTED;
    o->attr = (struct kv_attr){.version = p.number, .size = p.shard};
    return RGKV_ELSEWHERE;
}

/* The hint may be out of date. The shard that it names then redirects the request. */
static bool has_usable_hint(const struct op *o)
{
    const struct kv_request *q = o->q;
    return q->op == KV_RENAME && q->flags & KV_FOLLOWS_REDIRECTS && q->key2_hint.known &&
           q->key2_hint.shard < o->k->nshards && q->key2_hint.shard != q->shard;
}

uint32_t redirect_shard(struct op *o, struct bytes key)
{
    struct redirect p;
    uint32_t own = kv_key_shard(key, o->k->nshards);
    if (!is_path(key))
        return own;
    if (redirect_read(o, key_top(key), &p))
        return p.shard;
    return own != o->q->shard && has_usable_hint(o) ? (uint32_t)o->q->key2_hint.shard : own;
}

/* ---- creation ---- */

/* One entry can only replace an empty directory whose contents are in this shard. */
enum rgkv_err redirect_may_replace(struct op *o, const struct meta *old)
{
    bool here = kv_key_shard(o->at.key, o->k->nshards) == o->q->shard;
    if (old->attr.type != KV_DIR)
        return RGKV_NOT_DIR;
    return here && op_dir_empty(o, o->at.key, old) ? RGKV_OK : RGKV_NOT_EMPTY;
}

void redirect_make(struct op *o)
{
    const struct redirect p = {.shard = (uint32_t)o->q->intent.source, .number = o->q->intent.number};
    redirect_write(o, o->at.key, &p);
    recorder_name(o->k->recorder, 0, o->at.key, o->q->target.ino);
}

void redirect_arrive(struct op *o, struct bytes name, uint64_t number)
{
    const struct redirect p = {.shard = o->q->shard, .number = number};
    redirect_write(o, name, &p);
}

/* ---- after a group was recovered (P34) or abandoned (P19) ----
 *
 * The shard of a name may lack its redirect, which would hide the directory. So the shard of the contents renames each
 * such directory to the name that it has, without a client. The target refuses that if nothing is missing. */

static void announce(struct kv *k, uint32_t shard, struct bytes name)
{
    const struct kv_request q = {.shard = shard, .key2 = name, .flags = KV_CREATE_ONLY | KV_FOLLOWS_REDIRECTS};
    struct op o = op_begin(k, &q);
    o.at.key = name;
    struct redirect p;
    struct meta m;
    if (!redirect_read(&o, name, &p) || p.shard != shard || !op_find(&o, name, &m) || m.attr.type != KV_DIR ||
        intent_locks(k, shard, name) || intent_is_about(k, shard, name))
        return;
    intent_begin(&o, kv_key_shard(name, k->nshards));
    op_advance(&o);
}

void redirects_announce(struct kv *k, uint32_t shard)
{
    struct rowkey from = row_redirect(shard, BYTES_EMPTY), to = rowkey_end(from);
    struct buf names = {0};
    struct scan s;
    if (!k->announced_id || !k->shards[shard].has_redirects || MUTANT(lost_redirects_missing))
        return;
    for (scan_open(&s, &k->rows, rowkey_bytes(&from), rowkey_bytes(&to)); scan_next(&s);) {
        buf_put_le16(&names, (uint16_t)(s.key.len - from.len));
        buf_put(&names, bytes_from(s.key, from.len));
    }
    scan_close(&s);
    for (struct reader r = reader_of(buf_bytes(&names)); r.rest.len;)
        announce(k, shard, read_bytes(&r, read_le16(&r)));
    buf_release(&names);
}

enum rgkv_err redirects_announce_all(struct kv *k, uint64_t id)
{
    if (k->format < FORMAT_RECOVERY)
        return RGKV_INVALID;
    k->announced_id = id;
    k->time_dirty = true;
    for (uint32_t i = 0; i < k->nshards; i++)
        if (k->shards[i].state == KV_SERVING)
            redirects_announce(k, i);
    return RGKV_OK;
}

/* ---- release ---- */

void redirect_name_removed(struct op *o, struct bytes dentry)
{
    struct redirect p;
    struct meta m;
    if (!o->k->shards[o->q->shard].has_redirects || memchr(dentry.data, '/', dentry.len) ||
        !redirect_read(o, dentry, &p) || p.shard != o->q->shard || op_find(o, dentry, &m))
        return;
    row_delete(o->k, row_redirect(o->q->shard, dentry));
    intent_release(o, dentry, p.number);
}

/* An abandoned shard (P19) begins empty, at revisions that other shards never reach. Redirects to it stay and block
 * their names, so each is released when a request follows it. But while an intent has the name as its target, the
 * redirect may be valid. After a recovery (P34) any shard may be the end of a redirect whose release was lost. */
#define GIVEN_UP (1ull << LIFE_SHIFT)

bool kv_redirect_dangles(const struct kv *k, const struct kv_request *q)
{
    return (k->shards[q->shard].revision >= GIVEN_UP || k->announced_id) && is_path(q->key) &&
           kv_key_shard(q->key, k->nshards) != q->shard && !intent_is_about(k, q->shard, key_top(q->key));
}

static void release_older(struct op *o)
{
    intent_release(o, key_top(o->q->key), 0);
    op_advance(o);
}

void redirect_sent(struct op *o)
{
    struct redirect p;
    if (o->k->format >= FORMAT_INODES && (o->q->within || o->moved.known || redirect_read(o, key_top(o->q->key), &p)))
        return; /* No dangling redirect caused it. */
    if (kv_redirect_dangles(o->k, o->q))
        release_older(o);
}

static bool is_released(const struct redirect *p, const struct kv_request *q)
{
    const struct kv_intent_ref *i = &q->intent;
    return p->shard == i->source && (i->redirect ? p->number == i->redirect : p->number < i->number);
}

/* Only an event needs a new revision, and older formats have none. */
static void redirect_delete(struct op *o)
{
    o->at.key = key_top(o->q->key);
    row_delete(o->k, row_redirect(o->q->shard, o->at.key));
    if (!shard_is_watched(o->k, o->q->shard))
        return;
    watch_note_crossing(o, WATCH_MOVED_OUT, &(struct kv_attr){.type = KV_DIR}, NULL);
    op_advance(o);
}

enum rgkv_err redirect_release(struct kv *k, const struct kv_request *q, struct kv_reply *r)
{
    struct op o = op_begin(k, q);
    struct redirect p;
    bool found = redirect_read(&o, key_top(q->key), &p);
    if (!found && kv_redirect_dangles(k, q))
        release_older(&o);
    else if (found && p.shard != q->shard && (is_released(&p, q) || MUTANT(pointer_any)))
        redirect_delete(&o);
    return RGKV_OK;
}
