/* Every line is checked before the first one is executed. The check of a line is that of the ordinary operation,
 * against the state before the transaction. That is right because lines are independent, but for the cases that txn.h
 * lists. In those the operation is shown a free name instead of the stored one.
 *
 * The entry is in the log of every replica, so a wrong check must not stop the node. If a line fails all the same, the
 * lines before it are undone. */
#include "kv/txn/lines.h"

#include "base/mutant.h"
#include "kv/cross/cross.h"
#include "kv/expiry/lifetimes.h"
#include "kv/fs/file_rights.h"
#include "kv/guard.h"
#include "kv/txn/modes.h"
#include "kv/txn/undo.h"

enum effect { WRITES, MAKES_DIR, SETS_XATTR, FREES_NAME, REPLACES };

/* What an earlier line does to a name. */
struct change {
    enum effect effect;
    uint64_t name; /* See name_id(). */
    uint64_t ino;
    struct bytes key;
    size_t xattr_bytes;
};

/* A name that has an id. */
struct known_name {
    uint32_t hash;   /* Of the key. It is compared first, to skip most key comparisons. */
    uint32_t key_at; /* In the check's `name_keys`. */
    uint16_t key_len;
    bool in_new_dir;
};

struct check {
    struct txn_caller caller;
    enum txn_role role;
    struct reservations *reserved;
    struct buf name_keys;
    unsigned n_names, n_changes;
    struct known_name names[2 * TXN_LINES_MAX]; /* By id. */
    struct change changes[2 * TXN_LINES_MAX];
};

/* A name as the earlier lines leave it. */
struct name {
    struct dentry *at;
    struct bytes key;
    uint64_t id;
    bool in_new_dir;
    bool stored; /* It still leads to the file that it had before the transaction, which is `file`. */
    struct meta file;
    unsigned effects; /* Of earlier lines, a bit each. */
    size_t xattr_bytes;
};

static bool is_probe(const struct op *o) { return o->rows->cold != NULL; }

static struct op line_op(struct kv *k, const struct kv_request *q, enum op_phase phase)
{
    struct op o = op_begin(k, q);
    o.phase = phase;
    o.guarded = phase == OP_EXECUTE; /* The line has passed in its check, and reservations have kept that true. */
    return o;
}

static bool file_find(struct op *o, const struct dentry *p, struct meta *ret_m)
{
    uint8_t room[KEY_BYTES_MAX];
    struct bytes dentry = p->key;
    return op_find(o, dentry, ret_m) && link_follow(o, room, &dentry, ret_m);
}

/* ---- reservations ---- */

static enum rgkv_err reserve(struct check *c, struct op *o, const struct dentry *p, enum reservation_use use)
{
    struct meta m;
    if (c->role == TXN_ALONE && !o->k->txns->n_in_shard[o->q->shard])
        return RGKV_OK;
    struct reservation r = reservation_of(o, p, use);
    if (reservation_is_taken(o, &r))
        return RGKV_ABORTED;
    if (c->role == TXN_ALONE)
        return RGKV_OK;
    bool found = file_find(o, p, &m);
    reservations_add(o, c->reserved, r, found && m.attr.links > 1);
    if (found && use != RESERVED_TO_CHECK && c->role == TXN_PARTICIPANT && !is_probe(o))
        recorder_attr(o->k->recorder, &m.attr);
    return RGKV_OK;
}

/* For a line that creates or removes the name. */
static enum rgkv_err reserve_parent(struct check *c, struct op *o, const struct name *n)
{
    struct dentry_room room;
    struct dentry dir = {.key = n->at->parent};
    struct bytes last;
    if (n->in_new_dir || (c->role == TXN_ALONE && !o->k->txns->n_in_shard[o->q->shard]))
        return RGKV_OK;
    if (c->role == TXN_PARTICIPANT && !is_probe(o) && key_last(n->key, 1, &last))
        recorder_name(o->k->recorder, modes_parent(o, &c->caller, n->at).ino, last, n->stored ? n->file.attr.ino : 0);
    if (!dir.key.len)
        return RGKV_OK;
    dentry_find_parent(o, &dir, &room);
    return reserve(c, o, &dir, RESERVED_AS_PARENT);
}

/* The end of a cross-shard rename cannot wait, so it must not meet a reservation. */
static bool meets_open_rename(struct kv *k, uint32_t shard, const struct reservations *reserved)
{
    const struct kv_request rename = {.op = KV_RENAME, .shard = shard};
    const struct kv_intent *i;
    for (unsigned n = 0; (i = kv_intent_at(k, n)); n++) {
        if (i->shard != shard || i->releases)
            continue;
        struct op o = line_op(k, &rename, OP_CHECK);
        o.at.key = i->key;
        dentry_find_parent(&o, &o.at, &k->rooms[0]);
        if (reservations_meet_change(reserved, &o))
            return true;
    }
    return false;
}

/* ---- conditions ---- */

static enum rgkv_err check_value(struct op *o, const struct meta *m, struct bytes value)
{
    if (m->attr.type != KV_FILE || (m->attr.size != value.len && !MUTANT(txn_value_prefix)))
        return RGKV_CONDITION;
    buf_clear(&o->k->data);
    const struct kv_span lost = value_read(o->rows, o->q->shard, m, m->attr.version, 0, value.len, &o->k->data);
    if (lost.to && o->k->format >= FORMAT_HISTORIES) /* Older members compare the bytes that stand in for lost ones. */
        return RGKV_DAMAGED;
    return bytes_eq(buf_bytes(&o->k->data), value) ? RGKV_OK : RGKV_CONDITION;
}

/* The store follows no symlink, so it cannot tell whether a name behind one is absent. */
static bool is_behind_symlink(struct op *o)
{
    struct meta m;
    return o->at.err == RGKV_NOT_DIR && op_find(o, o->at.failed, &m) && m.attr.type == KV_LINK;
}

static enum rgkv_err condition_check(struct check *c, struct op *o, const struct txn_line *l)
{
    char etag[TXN_ETAG_BYTES_MAX];
    struct meta m;
    bool found = file_find(o, &o->at, &m), holds;
    if (is_behind_symlink(o) || (l->names_dir && found && m.attr.type != KV_DIR))
        return RGKV_NOT_DIR;
    if (l->verb == TXN_IF_ABSENT || l->verb == TXN_IF_EXISTS)
        holds = found == (l->verb == TXN_IF_EXISTS);
    else if (found && modes_allow(&c->caller, &m.attr, MAY_READ))
        return RGKV_DENIED;
    else if (l->verb == TXN_IF_VERSION)
        holds = (found ? m.attr.version : 0) == l->version;
    else if (l->verb == TXN_IF_ETAG)
        holds = found && bytes_eq(txn_etag(&m.attr, etag), l->data);
    else
        return found ? check_value(o, &m, l->data) : RGKV_CONDITION;
    return holds ? RGKV_OK : RGKV_CONDITION;
}

/* ---- the names of a change ---- */

static bool makes_dir(const struct check *c, struct bytes key)
{
    for (unsigned i = 0; i < c->n_changes; i++)
        if (c->changes[i].effect == MAKES_DIR && bytes_eq(c->changes[i].key, key))
            return true;
    return false;
}

static void name_follow_changes(const struct check *c, struct name *n)
{
    for (unsigned i = 0; i < c->n_changes; i++) {
        const struct change *e = &c->changes[i];
        if (e->name == n->id && e->effect == FREES_NAME) {
            n->stored = false;
        } else if (e->name == n->id || (n->stored && e->ino == n->file.attr.ino)) {
            n->effects |= 1u << e->effect;
            n->xattr_bytes += e->xattr_bytes;
        }
    }
}

/* Equal names get equal ids. A name in a new directory has no dentry key yet, so its path identifies it.
 *
 * Release 0.8.0 takes names with equal hashes for one name, and the replicas of its groups must decide alike. */
static uint64_t name_id(struct check *c, const struct op *o, const struct name *n)
{
    struct bytes key = n->in_new_dir ? n->key : n->at->key;
    if (o->k->format < FORMAT_RECOVERY)
        return n->in_new_dir ? hash64_seeded(key, 1) : hash64(key);
    const uint32_t hash = (uint32_t)hash64(key);
    for (unsigned id = 0; id < c->n_names; id++) {
        const struct known_name *known = &c->names[id];
        if (known->hash == hash && known->in_new_dir == n->in_new_dir &&
            bytes_eq(bytes_first(bytes_from(buf_bytes(&c->name_keys), known->key_at), known->key_len), key))
            return id;
    }
    c->names[c->n_names] = (struct known_name){hash, (uint32_t)c->name_keys.len, (uint16_t)key.len, n->in_new_dir};
    buf_put(&c->name_keys, key);
    return c->n_names++;
}

static enum rgkv_err name_find(struct check *c, struct op *o, struct dentry *at, struct bytes key, struct name *n)
{
    n->at = at;
    n->key = key;
    n->in_new_dir = at->err && makes_dir(c, key_parent(key));
    n->id = name_id(c, o, n);
    n->stored = file_find(o, at, &n->file);
    n->effects = 0;
    n->xattr_bytes = 0;
    if (at->err && !n->in_new_dir)
        return at->err;
    name_follow_changes(c, n);
    if (!n->stored)
        *at = (struct dentry){.parent = at->parent}; /* No row has the empty key. */
    return RGKV_OK;
}

static enum rgkv_err name_change(struct check *c, const struct name *n, enum effect effect, size_t xattr_bytes)
{
    unsigned tolerated = 0;
    if (effect == SETS_XATTR)
        tolerated = 1u << SETS_XATTR | 1u << WRITES | 1u << MAKES_DIR;
    else if (effect == WRITES)
        tolerated = 1u << SETS_XATTR;
    if (n->effects & ~tolerated)
        return RGKV_REPEATED;
    c->changes[c->n_changes++] = (struct change){effect, n->id, n->stored ? n->file.attr.ino : 0, n->key, xattr_bytes};
    return RGKV_OK;
}

/* For a line that creates, removes or replaces the name. */
static enum rgkv_err entry_check(struct check *c, struct op *o, const struct name *n)
{
    enum rgkv_err err = reserve_parent(c, o, n);
    if (err || !c->caller.checks_modes || n->in_new_dir)
        return err;
    struct kv_attr dir = modes_parent(o, &c->caller, n->at);
    return modes_allow_name(&c->caller, &dir, n->stored ? &n->file.attr : NULL);
}

/* ---- changes ---- */

static enum rgkv_err write_check(struct check *c, struct op *o, const struct name *n)
{
    enum rgkv_err err = name_change(c, n, o->q->op == KV_MKDIR ? MAKES_DIR : WRITES, 0);
    if (!err)
        err = op_execute(o);
    if (err)
        return err;
    return n->stored ? modes_allow(&c->caller, &n->file.attr, MAY_WRITE) : entry_check(c, o, n);
}

static enum rgkv_err removal_check(struct check *c, struct op *o, const struct name *n)
{
    enum rgkv_err err = name_change(c, n, FREES_NAME, 0);
    if (err)
        return err;
    if (!n->stored)
        return RGKV_NOT_FOUND;
    return n->file.attr.type == KV_DIR ? RGKV_IS_DIR : entry_check(c, o, n);
}

/* A lifetime will remove this name, and all others of the file. */
static enum rgkv_err lifetime_line_check(struct check *c, struct op *o, const struct name *n)
{
    enum rgkv_err err = entry_check(c, o, n);
    return err ? err : lifetime_caller_check(o, &c->caller, &n->file.attr);
}

/* Earlier lines are taken to add their attributes, although they may replace some. */
static enum rgkv_err xattr_line_check(struct check *c, struct op *o, struct name *n)
{
    size_t bytes = XATTR_HEAD_BYTES + o->q->xattr_name.len + o->q->data.len;
    enum rgkv_err err = name_change(c, n, SETS_XATTR, bytes);
    if (err)
        return err;
    if (n->stored)
        err = modes_allow_xattr(&c->caller, &n->file.attr);
    else if (n->effects & (1u << WRITES | 1u << MAKES_DIR))
        n->file = (struct meta){.attr.type = n->effects & 1u << MAKES_DIR ? KV_DIR : KV_FILE};
    else
        err = RGKV_NOT_FOUND;
    if (!err && n->stored && lifetime_is_xattr(o->q->xattr_name) && !lifetime_is_remaining_xattr(o->q->xattr_name))
        err = lifetime_line_check(c, o, n);
    if (!err && !n->stored)
        n->xattr_bytes += file_rights_inherited_bytes(o, n->file.attr.type);
    return err ? err : xattr_check_after(o, &n->file, n->xattr_bytes);
}

static enum rgkv_err claims_recall(struct op *o, const struct name *from, const struct name *to)
{
    if (is_probe(o))
        return RGKV_OK;
    bool to_new_top = to->in_new_dir && !to->at->parent.len;
    enum rgkv_err err = to_new_top ? lock_recall_for_rename(o, from->file.attr.ino) : lock_before_local_rename(o);
    return err == RGKV_CROSS_SHARD ? RGKV_CONFLICT : err;
}

static enum rgkv_err rename_line_check(struct check *c, struct op *o, const struct name *from)
{
    struct name to;
    enum rgkv_err err = removal_check(c, o, from);
    if (!err)
        err = name_find(c, o, &o->at2, o->q->key2, &to);
    if (!err)
        err = name_change(c, &to, REPLACES, 0);
    if (!err)
        err = op_execute(o);
    if (!err)
        err = entry_check(c, o, &to);
    return err ? err : claims_recall(o, from, &to);
}

/* True if the line would change something that is no directory. */
static bool changes_file(enum kv_op op, const struct name *n)
{
    if (op == KV_MKDIR)
        return false;
    return n->stored ? n->file.attr.type != KV_DIR : op == KV_PUT || op == KV_APPEND || n->effects & 1u << WRITES;
}

static enum rgkv_err change_check(struct check *c, struct op *o, const struct txn_line *l)
{
    struct name n;
    enum rgkv_err err = name_find(c, o, &o->at, o->q->key, &n);
    if (err)
        return err;
    if (l->names_dir && changes_file(o->q->op, &n))
        return RGKV_NOT_DIR;
    if (o->q->op == KV_RENAME)
        return rename_line_check(c, o, &n);
    if (o->q->op == KV_XATTR_SET)
        return xattr_line_check(c, o, &n);
    return o->q->op == KV_DELETE ? removal_check(c, o, &n) : write_check(c, o, &n);
}

/* ---- a line ---- */

static enum rgkv_err route_check(struct op *o)
{
    const struct kv_request *q = o->q;
    enum rgkv_err err = redirect_check(o, q->key);
    if (err == RGKV_ELSEWHERE && !is_probe(o))
        redirect_sent(o);
    if (!err && q->op == KV_RENAME && !q->within && redirect_shard(o, q->key2) != q->shard)
        return RGKV_CROSS_SHARD;
    return err;
}

/* Reservations come first, because a reserved name may be out of date. */
static enum rgkv_err path_check(struct check *c, struct op *o, const struct dentry *p, struct bytes key)
{
    enum rgkv_err err = reserve(c, o, p, kv_op_reads(o->q->op) ? RESERVED_TO_CHECK : RESERVED_TO_CHANGE);
    bool outside = o->q->within && p->err && !p->parent.len; /* Its modes must not show. */
    return err || outside ? err : modes_allow_path(o, &c->caller, key);
}

static uint64_t file_token_of(const struct txn_line *l) { return l->verb == TXN_IF_VERSION ? 0 : l->file_token; }

static enum rgkv_err line_check(struct check *c, struct op *o, const struct txn_line *l)
{
    enum rgkv_err err = route_check(o);
    if (err)
        return err;
    op_lookup(o);
    err = guard_change(o, CHANGE_LINE);
    if (err == RGKV_MOVING)
        return RGKV_ABORTED;
    if (!err)
        err = fencing_check_token(o, file_token_of(l));
    if (!err)
        err = path_check(c, o, &o->at, l->key);
    if (!err && l->verb == TXN_RENAME)
        err = path_check(c, o, &o->at2, l->key2);
    if (err)
        return err;
    return txn_verb_changes(l->verb) ? change_check(c, o, l) : condition_check(c, o, l);
}

/* ---- all lines ---- */

static bool own_line_next(struct txn *t, uint32_t shard, struct txn_line *ret_l)
{
    while (txn_next(&t->lines, ret_l))
        if (ret_l->shard == shard)
            return true;
    return false;
}

/* Checks either the conditions or the changes. */
static struct txn_result lines_check(struct check *c, struct kv *k, const struct kv_request *q, bool changes)
{
    struct txn t = txn_of(q->data);
    for (struct txn_line l; own_line_next(&t, q->shard, &l);) {
        if (txn_verb_changes(l.verb) != changes)
            continue;
        struct kv_request line = txn_line_request(q, &l);
        struct op o = line_op(k, &line, OP_CHECK);
        enum rgkv_err err = line_check(c, &o, &l);
        if (err && !is_probe(&o))
            return (struct txn_result){err, l.number, err == RGKV_ELSEWHERE ? (uint32_t)o.attr.size : 0};
    }
    return (struct txn_result){0};
}

struct txn_result txn_check(struct kv *k, const struct kv_request *q, enum txn_role role, struct reservations *reserved)
{
    struct check c; /* It is large, and its arrays need no zeros. */
    c.caller = txn_of(q->data).caller;
    c.caller.groups_unknown &= k->format >= FORMAT_RECOVERY;
    c.role = role;
    c.reserved = reserved;
    c.name_keys = (struct buf){0};
    c.n_names = c.n_changes = 0;
    struct txn_result result = lines_check(&c, k, q, false);
    if (!result.err)
        result = lines_check(&c, k, q, true);
    if (!result.err && role != TXN_ALONE && meets_open_rename(k, q->shard, reserved))
        result.err = RGKV_ABORTED;
    buf_release(&c.name_keys);
    return result;
}

struct txn_result txn_check_fence(struct kv *k, const struct kv_request *q)
{
    struct txn t = txn_of(q->data);
    for (struct txn_line l; own_line_next(&t, q->shard, &l);) {
        if (!q->fence.len && !file_token_of(&l))
            continue;
        struct kv_request line = txn_line_request(q, &l);
        struct op o = line_op(k, &line, OP_CHECK);
        op_lookup(&o);
        if (fencing_check_names(&o) || fencing_check_token(&o, file_token_of(&l)))
            return (struct txn_result){.err = RGKV_FENCED, .line = l.number};
    }
    return (struct txn_result){0};
}

/* ---- execution ---- */

/* An error leaves all as it was before the line. `undo` may be NULL. */
static enum rgkv_err line_execute(struct kv *k, const struct kv_request *q, const struct txn_caller *caller,
                                  const struct txn_line *l, struct txn_undo *undo)
{
    struct kv_request line = txn_line_request(q, l);
    struct op o = line_op(k, &line, OP_EXECUTE);
    op_lookup(&o);
    struct kv_attr dir = modes_parent(&o, caller, &o.at);
    modes_for_request(caller, &dir, &line);
    if (undo)
        txn_undo_note_line(undo, &o);
    enum rgkv_err err = op_execute(&o);
    if (err)
        return err;
    op_advance(&o);
    return RGKV_OK;
}

/* Returns the first failure. With `undo` that ends the execution; without, the line is left out. */
static struct txn_result lines_execute(struct kv *k, const struct kv_request *q, struct txn_undo *undo,
                                       enum limit_reply reply)
{
    struct txn t = txn_of(q->data);
    struct txn_result first = {0}, over = {0}; /* A later line may free the space that an earlier one takes. */
    struct limit_check limits;
    limit_check_begin(&limits, k, q, reply);
    for (struct txn_line l; !k->rows.err && !(first.err && undo) && own_line_next(&t, q->shard, &l);) {
        enum rgkv_err err = txn_verb_changes(l.verb) ? line_execute(k, q, &t.caller, &l, undo) : RGKV_OK;
        if (err && !first.err)
            first = (struct txn_result){.err = err, .line = l.number};
        err = undo ? limit_check_result(&limits) : RGKV_OK;
        if (err != over.err)
            over = (struct txn_result){.err = err, .line = err == RGKV_QUOTA ? l.number : 0};
    }
    limit_check_end(&limits);
    if (first.err) {
        k->txns->failures.count++;
        k->txns->failures.last = (struct txn_failure){q->shard, first, .left_out = !undo};
    }
    return first.err ? first : over;
}

struct txn_result txn_execute(struct kv *k, const struct kv_request *q, enum limit_reply reply)
{
    struct txn_undo undo;
    txn_undo_begin(&undo, k, q);
    struct txn_result result = lines_execute(k, q, &undo, reply);
    if (!result.err) {
        txn_undo_release(&undo, k);
        return result;
    }
    txn_undo_rollback(&undo, k);
    recorder_begin_command(k->recorder);
    return result;
}

struct txn_result txn_rehearse(struct kv *k, const struct kv_request *q)
{
    struct txn_undo undo;
    bool reports_changes = k->recorder->reports_changes;
    kv_report_changes(k, false);
    txn_undo_begin(&undo, k, q);
    struct txn_result result = lines_execute(k, q, &undo, LIMIT_LATE_REPLY);
    txn_undo_rollback(&undo, k);
    kv_report_changes(k, reports_changes);
    return result;
}

void txn_execute_committed(struct kv *k, const struct kv_request *q) { lines_execute(k, q, NULL, LIMIT_LATE_REPLY); }
