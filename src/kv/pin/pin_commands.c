/* Pins begin and end. A file is nameless exactly while it has a pin (P73). */
#include "base/mutant.h"
#include "kv/fs/file_rights.h"
#include "kv/pin/pins.h"
#include "kv/usage/limits.h"
#include "kv/volume/owners.h"
#include "kv/watch/record.h"

#define FILE_DROP_COST 16u /* Of the collector's budget. */

/* ---- a removed file becomes nameless, and back ---- */

/* Snapshots may have made the file's own generation a shared one. */
static bool rows_are_shared(struct op *o, const struct meta *m)
{
    return m->high && sharers_read(o->k, o->q->shard, m->generation).count;
}

/* If its own generation is shared, the file writes into a new one from now on, as a clone does. A file that has
 * SHARED_MAX shared generations already keeps writing into its own. That is safe, because restore_find() gives such a
 * generation to no other file. */
static void rows_take_back(struct op *o, struct meta *m, uint64_t due_us)
{
    bool shared = rows_are_shared(o, m);
    if (!MUTANT(revived_collected))
        gc_unqueue_removed(o->k, o->q->shard, m, due_us);
    if (!shared)
        return;
    hold_sharer_joins(o->k, o->q->shard, m->generation);
    if (m->n_shared == SHARED_MAX)
        return;
    clone_share_own_rows(o->k, m);
    m->generation = o->revision;
}

static enum rgkv_err revive(struct op *o, struct meta *m)
{
    uint32_t shard = o->q->shard;
    struct removed r;
    struct meta other;
    struct op copy = *o;                                                /* The lookup may set `moved`. */
    if (index_has(&copy, m->attr.ino) || op_find(o, o->at.key, &other)) /* Another file has taken the number. */
        return RGKV_NOT_FOUND;
    if (o->k->format < FORMAT_RESTORES && rows_are_shared(o, m) && m->n_shared == SHARED_MAX)
        return RGKV_STALE;
    if (!removed_read(o->k, shard, m->attr.ino, &r))
        return RGKV_NOT_FOUND;
    if (r.row.xattrs.len)
        memcpy(row_put(o->k, row_xattr(shard, m->attr.ino), r.row.xattrs.len), r.row.xattrs.data, r.row.xattrs.len);
    removed_write(o->k, shard, m->attr.ino, &(struct removed){.origin = r.origin});
    rows_take_back(o, m, r.due_us);
    m->attr.version = o->revision;
    usage_adopt(o, m->attr.ino, r.origin.top);
    op_store(o, o->at.key, m);
    o->shard->keys++;
    o->shard->bytes += meta_allocated(m);
    return RGKV_OK;
}

/* The file begins another grace period, because other mounts may have yet to pin it. */
static void unpin(struct op *o, const struct pin_record *p)
{
    uint8_t room[KEY_NUMBER_BYTES + 1];
    struct pin_target t = p->target;
    struct bytes dentry = shared_dentry(t.ino, room);
    struct meta m;
    pin_remove(o->k, o->q->shard, p);
    if (!t.version && !file_is_nameless(o->k, o->q->shard, t.ino) && op_find(o, dentry, &m))
        op_drop(o, dentry, &m);
}

/* ---- requests ---- */

static struct pin_record record_of(const struct op *o, uint64_t version)
{
    return (struct pin_record){o->revision, o->q->client, {o->q->ino, version}, o->q->within};
}

/* After op_find_file has found a removed or nameless file. */
static enum rgkv_err pin_file(struct op *o, struct meta *m)
{
    const struct pin_record p = record_of(o, 0);
    uint32_t shard = o->q->shard;
    if (pin_find(o->k, shard, p.client, p.target))
        return RGKV_OK;
    if (!o->batched && !pin_fits(o->k, shard, p.client))
        return RGKV_FULL;
    enum rgkv_err err = file_is_nameless(o->k, shard, p.target.ino) ? RGKV_OK : revive(o, m);
    if (err)
        return err;
    pin_add(o->k, shard, &p, NULL);
    op_advance(o); /* The change that follows may fail. */
    o->revision++;
    return RGKV_OK;
}

/* Old versions are in no usage counter, so a credential with a limit gets that much again for them. The last one may
 * exceed it, so that two mounts can read one version of a file that fills the directory. */
static bool version_fits_limit(const struct op *o)
{
    return !o->q->max_bytes || pinned_version_bytes(o->k, o->q->shard, o->q->within) < o->q->max_bytes;
}

static enum rgkv_err pin_version(struct op *o)
{
    const struct pin_record p = record_of(o, o->q->version);
    struct meta m;
    bool old;
    if (pin_find(o->k, o->q->shard, p.client, p.target))
        return RGKV_OK;
    enum rgkv_err err = read_find_version(o, &m, &old);
    if (err || !old)
        return err ? err : RGKV_EXISTS;
    if (!pin_fits(o->k, o->q->shard, p.client) || !version_fits_limit(o))
        return RGKV_FULL;
    pin_add(o->k, o->q->shard, &p, &m);
    return RGKV_OK;
}

static enum rgkv_err op_pin(struct op *o)
{
    struct meta m;
    enum rgkv_err err;
    if (o->q->flags & KV_IF_VERSION)
        err = pin_version(o);
    else if (!op_find_file(o, &m))
        err = RGKV_NOT_FOUND;
    else
        err = o->nameless ? pin_file(o, &m) : RGKV_EXISTS;
    if (err)
        return err;
    pin_session_renew(o->k, o->q->shard, o->q->client);
    o->attr = (struct kv_attr){.version = o->revision, .size = o->q->shard};
    return RGKV_OK;
}

static const struct pin_record *pin_to_end(const struct op *o)
{
    struct reader r = reader_of(o->q->data);
    struct pin_target t = {.ino = read_le64(&r)};
    t.version = read_le64(&r);
    return pin_find(o->k, o->q->shard, o->q->client, t);
}

/* The file begins as a removed one, so it does not stay if the reply is lost. */
static enum rgkv_err op_tmpfile(struct op *o)
{
    const struct kv_request *q = o->q;
    struct meta m;
    if (o->at.err || !o->at.parent.len)
        return o->at.err ? o->at.err : RGKV_INVALID;
    m = (struct meta){.generation = o->revision,
                      .attr = {.type = KV_FILE, .mode = q->mode, .uid = q->uid, .gid = q->gid, .ino = number_take(o)}};
    m.attr.version = m.attr.base = o->revision;
    m.attr.atime_ns = m.attr.mtime_ns = m.attr.ctime_ns = q->now_ns;
    struct file_rights rights = {0};
    file_rights_inherit(o, &rights, &m.attr);
    file_rights_store(o, &rights, m.attr.ino);
    removed_keep(o, o->at.key, &m); /* It takes the attributes into its own row. */
    o->attr = m.attr;
    xattrs_drop(o, &m);
    return RGKV_OK;
}

/* The file stays in its top-level directory, as for any link. All pins on the file itself end. */
static enum rgkv_err nameless_link(struct op *o, struct meta *m)
{
    struct kv *k = o->k;
    uint32_t shard = o->q->shard;
    struct removed r;
    struct meta there;
    if (o->at2.err)
        return o->at2.err;
    if (op_find(o, o->at2.key, &there))
        return RGKV_EXISTS;
    if (!removed_read(k, shard, m->attr.ino, &r) || r.origin.top != origin_of(o, o->at2.key).top)
        return RGKV_CROSS_SHARD;
    enum rgkv_err err = limit_check_name(o, o->at2.key);
    if (err)
        return err;
    op_remove(o, o->at.key);
    for (const struct pin_record *p; (p = pin_of_nameless(k, shard, m->attr.ino));)
        pin_remove(k, shard, p);
    removed_forget(k, shard, m->attr.ino);
    m->attr.version = o->revision;
    m->attr.ctime_ns = o->q->now_ns;
    index_put(o, o->at2.key, m);
    op_store(o, o->at2.key, m);
    op_touch_parent(o, &o->at2);
    watch_note(o, WATCH_LINK, o->at2.key, &m->attr);
    o->attr = m->attr;
    return RGKV_OK;
}

static enum rgkv_err nameless_change(struct op *o)
{
    struct meta m;
    if (!op_find_file(o, &m) || !o->nameless)
        return limit_execute(o, op_execute, LIMIT_FIRST_REPLY);
    enum rgkv_err err = pin_file(o, &m);
    if (err)
        return err;
    return o->q->op == KV_HARD_LINK ? nameless_link(o, &m) : limit_execute(o, op_execute, LIMIT_FIRST_REPLY);
}

static enum rgkv_err dispatch(struct op *o)
{
    if (o->q->op == KV_PIN)
        return op_pin(o);
    if (o->q->op == KV_TMPFILE)
        return op_tmpfile(o);
    if (o->q->op == KV_PIN_RENEW)
        return pin_session_renew(o->k, o->q->shard, o->q->client) ? RGKV_OK : RGKV_NOT_FOUND;
    if (o->q->op != KV_UNPIN)
        return nameless_change(o);
    const struct pin_record *p = pin_to_end(o);
    if (p)
        unpin(o, p);
    return RGKV_OK;
}

/* No cache may learn the attributes of a nameless file: it would give them to requests without KV_NAMELESS. */
enum rgkv_err pin_execute(struct op *o)
{
    enum rgkv_err err = dispatch(o);
    if (o->nameless && file_is_nameless(o->k, o->q->shard, o->q->ino))
        recorder_gone(o->k->recorder, o->q->ino);
    return err;
}

uint64_t kv_nameless_bytes(struct kv *k, uint64_t within)
{
    const struct kv_request q = {.op = KV_STAT, .shard = kv_ino_shard(within, k->nshards)};
    struct op o = {.k = k, .rows = &k->rows, .q = &q};
    uint8_t room[KEY_NUMBER_BYTES + 1];
    uint64_t bytes = 0;
    struct meta m;
    for (const struct pin_record *p = NULL; (p = pin_within(k, q.shard, within, p));)
        if (!p->target.version && op_find(&o, shared_dentry(p->target.ino, room), &m))
            bytes += m.attr.size;
    return kv_take_read_error(k) ? 0 : bytes;
}

/* ---- sessions expire ---- */

/* The files that a volume's owner holds stay as long as the ownership, however long the owner is silent. */
static bool holds_for_volume(const struct kv *k, uint32_t shard, uint64_t client)
{
    const struct pin_record *p = pin_of_session(k, shard, client);
    const struct lock_session *owner = p && p->within ? volume_session(k, shard, p->within) : NULL;
    return owner && owner->client == client;
}

void pin_session_check(struct kv *k, uint32_t shard, uint64_t client, unsigned *budget)
{
    if (holds_for_volume(k, shard, client))
        pin_session_renew(k, shard, client);
    const struct kv_request q = {.op = KV_UNPIN, .shard = shard};
    uint64_t expiry_us = pin_session_expiry_us(k, shard, client), now_us = kv_shard_time(k, &k->shards[shard]);
    const struct pin_record *p;
    if (!expiry_us)
        return;
    while (expiry_us <= now_us && *budget && (p = pin_of_session(k, shard, client))) {
        struct op o = op_begin(k, &q);
        o.guarded = true; /* No name leads to the file, so nothing can have reserved it. */
        unpin(&o, p);
        op_advance(&o);
        *budget -= MIN(*budget, FILE_DROP_COST);
    }
    if (expiry_us > now_us || pin_of_session(k, shard, client))
        gc_queue_pin_session(k, shard, MAX(expiry_us, now_us + 1), client);
    else
        pin_session_remove(k, shard, client);
}

/* ---- probes ---- */

static void probe_nameless(struct op *o, uint64_t ino)
{
    uint8_t room[KEY_NUMBER_BYTES + 1];
    struct bytes dentry = shared_dentry(ino, room);
    struct removed r;
    struct meta m;
    if (removed_read(o->k, o->q->shard, ino, &r))
        usage_probe_top(ledger_of(o), r.origin.top);
    usage_probe(o, dentry);
    bool found = op_find(o, dentry, &m);
    if (found && m.attr.xattrs)
        row_get(o->k, row_xattr(o->q->shard, ino));
    if (found)
        sharers_include_writer(o->k, o->q->shard, &m);
    watch_probe(o, dentry);
}

void probe_pin(struct op *o)
{
    const struct pin_record *ended = o->q->op == KV_UNPIN ? pin_to_end(o) : NULL;
    struct meta *m = &o->k->import_scratch;
    bool old;
    if (ended)
        probe_nameless(o, ended->target.ino);
    if (o->q->op == KV_TMPFILE || o->q->op == KV_HARD_LINK)
        origin_of(o, o->q->op == KV_TMPFILE ? o->at.key : o->at2.key);
    if (!(o->q->flags & KV_NAMELESS))
        return;
    if (op_find_file(o, m) && o->nameless) {
        if (m->high)
            hold_sharer_probe(o->k, o->q->shard, m->generation);
        probe_nameless(o, o->q->ino);
    }
    if (o->q->op == KV_PIN && o->q->flags & KV_IF_VERSION)
        read_find_version(o, m, &old);
}
