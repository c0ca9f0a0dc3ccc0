/* Renaming a file to another shard (P6): the target's side.
 *
 * A file lands under (source shard, number of the intent there), piece after piece and without its holes; the last one replaces the target, or finds why not.
 * Either is written down as the outcome, and told to everyone who asks again, until the source says (`floor`) that it knows. So whoever
 * carries the rename out may be anybody, several at once, or begin again: it is done once. What comes late for a number below the floor is
 * refused. These rows never expire; there are no more of them than open intents, and the last ones of each pair of shards.
 *
 * Of a directory only the name comes, as a redirect (redirect.c), in one piece without bytes.
 *
 *   incoming row  l source number   what has come so far, as a meta row: the bytes are its tail and the rows of its generation
 *   outcome row  o source number   u8 error
 *   floor row    o source          le64 floor */
#include "base/mutant.h"
#include "kv/cross/cross.h"
#include "kv/expiry/lifetimes.h"
#include "kv/guard.h"
#include "kv/rights.h"
#include "kv/watch/record.h"

struct incoming {
    struct op op;
    uint32_t source;
    uint64_t number;
    struct meta file;          /* so far */
    bool begun;
};

/* ---- outcomes ---- */

static bool outcome_find(struct incoming *l, enum rgkv_err *ret_err)
{
    struct rowkey key = row_outcome(l->op.q->shard, l->source, l->number);
    struct buf *row = &l->op.k->row;
    if (!overlay_get(l->op.rows, rowkey_bytes(&key), row))
        return false;
    *ret_err = row->len == 1 && row->data[0] < RGKV_ERR_COUNT ? (enum rgkv_err)row->data[0] : RGKV_DAMAGED;
    return true;
}

static uint64_t floor_of(struct incoming *l)
{
    if (!row_get(l->op.k, row_outcome_floor(l->op.q->shard, l->source)))
        return 0;
    struct reader r = reader_of(buf_bytes(&l->op.k->row));
    return read_le64(&r);
}

/* Their source was given up for ever in mid-way (P19): nobody sends the rest. */
static void incoming_forget(struct incoming *l, uint64_t since, uint64_t floor)
{
    struct rowkey from = row_incoming(l->op.q->shard, l->source, since), to = row_incoming(l->op.q->shard, l->source, floor);
    struct scan s;
    struct meta file;
    scan_open(&s, l->op.rows, rowkey_bytes(&from), rowkey_bytes(&to));
    while (scan_next(&s)) {
        if (!meta_decode(s.value, &file))
            l->op.rows->err = RGKV_DAMAGED;
        else if (file.high)
            gc_queue_value(l->op.k, l->op.q->shard, &file);
        overlay_delete(l->op.rows, s.key);
    }
    scan_close(&s);
}

static void outcomes_forget(struct incoming *l, uint64_t since, uint64_t floor)
{
    struct rowkey from = row_outcome(l->op.q->shard, l->source, since), to = row_outcome(l->op.q->shard, l->source, floor);
    struct scan s;
    scan_open(&s, l->op.rows, rowkey_bytes(&from), rowkey_bytes(&to));
    while (scan_next(&s))
        overlay_delete(l->op.rows, s.key);
    scan_close(&s);
}

static void floor_raise(struct incoming *l)
{
    uint64_t floor = l->op.q->intent.floor, before = floor_of(l);
    if (floor <= before)
        return;
    struct buf b = {.data = row_put(l->op.k, row_outcome_floor(l->op.q->shard, l->source), 8), .cap = 8};
    buf_put_le64(&b, floor);
    outcomes_forget(l, before, floor); /* below that all went before, and lies there as deletions: a table walks over them one by one */
    incoming_forget(l, before, floor);
}

static void outcome_write(struct incoming *l, enum rgkv_err err)
{
    *row_put(l->op.k, row_outcome(l->op.q->shard, l->source, l->number), 1) = (uint8_t)err;
}

/* ---- what has come ---- */

static struct rowkey incoming_key(const struct incoming *l) { return row_incoming(l->op.q->shard, l->source, l->number); }

static void incoming_find(struct incoming *l)
{
    l->begun = row_get(l->op.k, incoming_key(l));
    if (!l->begun)
        l->file = (struct meta){.generation = l->op.revision, .attr = {.type = KV_FILE}};
    else if (!meta_decode(buf_bytes(&l->op.k->row), &l->file))
        l->op.rows->err = RGKV_DAMAGED;
}

static void incoming_store(struct incoming *l)
{
    meta_encode(&l->file, row_put(l->op.k, incoming_key(l), meta_size(&l->file)));
}

static void incoming_end(struct incoming *l)
{
    if (l->begun)
        row_delete(l->op.k, incoming_key(l));
}

static struct bytes piece_data(const struct kv_request *q) { return bytes_first(q->data, q->ranges[0].len); }

static struct bytes piece_xattrs(const struct kv_request *q)
{
    return bytes_from(bytes_first(q->data, q->data.len - lifetime_carry_bytes(q)), q->ranges[0].len);
}

static void incoming_add(struct incoming *l)
{
    struct value v = op_value(&l->op, &l->file);
    if (l->op.q->target.skipped)
        value_lengthen(&v, l->op.q->ranges[0].offset);
    value_append(&v, piece_data(l->op.q));
}

/* ---- the end ---- */

static enum rgkv_err may_replace(struct op *o, struct meta *ret_old, bool *ret_found)
{
    *ret_found = op_find(o, o->at.key, ret_old);
    if (intent_locks(o->k, o->q->shard, o->at.key))
        return RGKV_CONFLICT;
    if (!*ret_found)
        return o->at.err;
    if (o->k->format >= FORMAT_RECOVERY && dentry_is_shared(o->at.key))
        return RGKV_INVALID; /* The key is the number of a file with several names, and all of them lead to this row. */
    if (o->q->flags & KV_CREATE_ONLY)
        return RGKV_EXISTS;
    if (o->q->target.type == KV_DIR)
        return redirect_may_replace(o, ret_old);
    return ret_old->attr.type == KV_DIR ? RGKV_IS_DIR : RGKV_OK;
}

static void take_xattrs(struct op *o, struct meta *m)
{
    struct bytes all = piece_xattrs(o->q);
    m->attr.xattrs = all.len && xattr_row_shaped(all);
    m->attr.security = m->attr.xattrs && o->q->acls ? rights_security_of(all) : 0;
    if (m->attr.xattrs)
        memcpy(row_put(o->k, row_xattr(o->q->shard, m->attr.ino), all.len), all.data, all.len);
}

/* The shard's revision rises above the file's version, so that the file's versions go on growing. But it must stay below the revision with which the shard
 * would begin if it were given up (shard.c); only the versions of a shard that was given up itself can be that high. */
static bool keeps_versions(const struct op *o) { return o->q->target.version && o->q->target.version >> LIFE_SHIFT < o->shard->epoch; }

static void take_attrs(struct op *o, struct meta *m, uint64_t ino)
{
    const struct kv_request *q = o->q;
    m->attr = (struct kv_attr){
        .type = (enum kv_type)q->target.type, .mode = q->mode, .uid = q->uid, .gid = q->gid, .size = m->attr.size,
        .hole_bytes = m->attr.hole_bytes, .origin = keeps_versions(o) ? q->target.origin : 0,
        .version = o->revision, .base = keeps_versions(o) ? q->target.base : o->revision, .ino = ino,
        .atime_ns = q->atime_ns, .mtime_ns = q->mtime_ns, .ctime_ns = q->now_ns,
    };
}

static void replace(struct incoming *l, struct meta *old, bool found)
{
    struct op *o = &l->op;
    take_attrs(o, &l->file, number_take_arriving(o, found ? old : NULL));
    watch_note_crossing(o, WATCH_MOVED_IN, &l->file.attr, found ? &old->attr : NULL);
    if (found)
        op_drop(o, o->at.key, old);
    take_xattrs(o, &l->file);
    lifetime_carry_take(o, l->file.attr.ino);
    index_put(o, o->at.key, &l->file);
    op_store(o, o->at.key, &l->file);
    op_touch_parent(o, &o->at);
    o->shard->keys++;
    o->shard->bytes += meta_allocated(&l->file);
    o->attr = l->file.attr;
}

/* Of a directory only the name is here. */
static void take_name(struct op *o, struct meta *old, bool found)
{
    const struct kv_attr dir = {.type = KV_DIR, .ino = o->q->target.ino};
    watch_note_crossing(o, WATCH_MOVED_IN, &dir, found ? &old->attr : NULL);
    if (found)
        op_drop(o, o->at.key, old);
    redirect_make(o);
    root_name_changed(o);
}

static enum rgkv_err finish(struct incoming *l, enum rgkv_err err)
{
    if (err && l->file.high)
        gc_queue_value(l->op.k, l->op.q->shard, &l->file);
    incoming_end(l);
    if (err != RGKV_ELSEWHERE || !MUTANT(elsewhere_unrecorded))
        outcome_write(l, err);
    return err;
}

/* Told by `more`: it is not over, and this many bytes are here. */
static enum rgkv_err reply_progress(struct incoming *l, struct kv_reply *r)
{
    r->more = true;
    r->attr = (struct kv_attr){.type = KV_FILE, .version = l->op.revision, .size = l->file.attr.size};
    r->has_attr = true;
    return RGKV_OK;
}

/* `err` is that of guard_change. */
static enum rgkv_err take_piece(struct incoming *l, enum rgkv_err err, struct kv_reply *r)
{
    const struct kv_request *q = l->op.q;
    struct meta old;
    bool found;
    r->attr = l->op.attr; /* says where */
    r->has_attr = err == RGKV_ELSEWHERE;
    if (!err)
        err = may_replace(&l->op, &old, &found);
    incoming_find(l);
    if (err)
        return finish(l, err);
    if (q->target.type == KV_DIR) {
        take_name(&l->op, &old, found);
        return finish(l, RGKV_OK);
    }
    if (q->ranges[0].offset - q->target.skipped != l->file.attr.size)
        return reply_progress(l, r);
    incoming_add(l);
    if (!limit_admits_arrival(&l->op, &l->file, found ? &old : NULL))
        return finish(l, RGKV_FULL);
    if (l->file.attr.size < q->target.size) {
        incoming_store(l);
        return reply_progress(l, r);
    }
    replace(l, &old, found);
    return finish(l, RGKV_OK);
}

/* The source gives up, for a reason: unless it is done, it is not done. */
static enum rgkv_err take_abort(struct incoming *l)
{
    incoming_find(l);
    uint64_t why = l->op.q->intent.outcome;
    return finish(l, why && why < RGKV_ERR_COUNT ? (enum rgkv_err)why : RGKV_CONFLICT);
}

enum rgkv_err rename_target(struct kv *k, const struct kv_request *q, struct kv_reply *r)
{
    struct incoming l = {.op = op_begin(k, q), .source = (uint32_t)q->intent.source, .number = q->intent.number};
    enum rgkv_err err;
    if (l.number < floor_of(&l))
        return RGKV_STALE;
    if (outcome_find(&l, &err) && !MUTANT(land_twice))
        return err;
    if (keeps_versions(&l.op) && !MUTANT(versions_restart))
        l.op.revision = MAX(l.op.revision, q->target.version + 1);
    op_lookup(&l.op);
    err = q->n_ranges ? guard_change(&l.op, CHANGE_ARRIVAL) : RGKV_OK;
    if (err == RGKV_MOVING)
        return err;
    floor_raise(&l);
    err = q->n_ranges ? take_piece(&l, err, r) : take_abort(&l);
    op_advance(&l.op);
    return err;
}
