/* Executes a KV_SCAN. The current state is read as a snapshot at the shard's revision, so scans with and without a
 * leased snapshot share one code path.
 *
 * A page that continues a scan descends along `after` with the same checks as the first page, so a made-up position
 * reveals nothing. A page of a snapshot shows only what the caller could read then, or can read now. */
#include "kv/scan/tree.h"

#include "kv/expiry/lifetimes.h"
#include "kv/private.h"
#include "kv/rights.h"
#include "kv/root.h"
#include "kv/scan/protocol.h"
#include "kv/snapshot/read.h"
#include "kv/txn/reserve.h"
#include "kv/txn/modes.h"

/* Once a page has opened this number of listings, it ends at its next entry. Opening a listing costs as much as dozens
 * of names, and each directory needs two: its own, and one that resumes its parent. Without the limit, many small
 * directories would delay the node's heartbeats. */
#define PAGE_LISTINGS 64u

struct walk {
    struct op *op;
    struct scan_request request;
    struct snapshot_view view;
    struct found at;  /* The file that is being visited. */
    struct buf path;  /* Its path from the request's key. */
    struct buf value; /* Scratch. */
    struct buf *out;
    size_t out_bytes_max;
    unsigned n_entries, names_max;
    unsigned n_listings;
    unsigned n_newer; /* The names that were skipped, because they are newer than the snapshot. */
    bool is_full;     /* The page has ended, and the scan has not. */
};

/* A directory whose names are being visited. */
struct directory {
    struct kv_attr attr;
    struct buf prefix;
    size_t path_len;
    struct bytes name_prefix;
};

/* ---- permissions ---- */

static enum rgkv_err allow(struct walk *w, uint32_t wanted)
{
    struct kv_attr a = w->at.meta.attr;
    struct bytes xattrs;
    struct xattr list;
    if (w->request.applies_acls && w->request.caller.checks_modes && a.security & SECURITY_ACCESS_ACL &&
        old_row_find(&w->view, w->at.dentry, &w->at.meta, &xattrs) &&
        xattr_find(xattrs, bytes_str(ACL_ACCESS_XATTR), &list))
        a.mode = modes_of_acl(&w->request.caller, &a, list.value);
    return modes_allow(&w->request.caller, &a, wanted);
}

static bool is_hidden(const struct walk *w)
{
    for (struct bytes rest = w->request.hidden; rest.len;)
        if (bytes_eq(bytes_take_field(&rest, '\0'), buf_bytes(&w->path)))
            return true;
    return false;
}

/* True if the file is a private directory, and the caller may not pass from the store's root into it. */
static bool is_barred(const struct walk *w)
{
    const struct txn_caller *c = &w->request.caller;
    return attr_is_private(&w->at.meta.attr) && !w->op->q->within && !c->mount_depth &&
           modes_allow(c, &PRIVATE_GATE, MAY_SEARCH);
}

static enum rgkv_err check_access(struct walk *w)
{
    const enum kv_type type = w->at.meta.attr.type;
    if (is_hidden(w) || is_barred(w))
        return RGKV_DENIED;
    if (type == KV_DIR && w->path.len + 1 + KEY_COMPONENT_BYTES_MAX > SCAN_PATH_BYTES_MAX)
        return RGKV_NAME_TOO_LONG;
    if (type == KV_DIR)
        return allow(w, MAY_READ | MAY_SEARCH);
    return type == KV_FILE && w->request.has_values ? allow(w, MAY_READ) : RGKV_OK;
}

/* ---- entries ---- */

/* The bytes of data that fit into the next entry, whatever its path is. */
static size_t data_room(const struct walk *w)
{
    return w->out_bytes_max - MIN(w->out_bytes_max, w->out->len + SCAN_ENTRY_HEAD_BYTES + SCAN_PATH_BYTES_MAX);
}

static void add_entry(struct walk *w, struct scan_entry e)
{
    e.path = buf_bytes(&w->path);
    scan_entry_put(w->out, &e);
    w->is_full = ++w->n_entries == w->names_max || w->n_listings >= PAGE_LISTINGS || !data_room(w);
}

static void add_file(struct walk *w, const struct kv_attr *parent, enum rgkv_err err, uint64_t offset)
{
    const struct meta *m = &w->at.meta;
    struct scan_entry e = {.err = err, .attr = m->attr, .ttl_s = lifetime_kept_s(w->op->k, w->view.shard, m->attr.ino)};
    e.is_removable = !modes_allow_name(&w->request.caller, parent, &m->attr);
    if (!err && w->request.has_values && m->attr.type != KV_DIR) {
        buf_clear(&w->value);
        e.offset = offset;
        if (value_read(w->op->rows, w->view.shard, m, m->attr.version, offset, data_room(w), &w->value).to)
            e.err = RGKV_DAMAGED;
        else
            e.data = buf_bytes(&w->value);
    }
    add_entry(w, err ? (struct scan_entry){.err = err, .attr.type = m->attr.type} : e);
}

/* ---- the request's key ---- */

/* True if the view has the directory with this number at its present path below `within`. */
static bool was_within(struct walk *w, uint64_t ino)
{
    uint8_t room[KEY_BYTES_MAX];
    struct bytes dentry = dentry_of_ino(w->op, ino, room);
    for (struct meta *m = &w->at.meta; op_find(w->op, dentry, m); dentry = dentry_parent(w->op, dentry, room)) {
        ino = m->attr.ino;
        if (ino == w->op->q->within)
            return true;
        if (!old_row_find(&w->view, dentry, m, NULL) || m->attr.ino != ino)
            return false;
    }
    return false;
}

/* Follows the request's key in the snapshot, with the checks of modes_allow_path(). Sets `w->at`, and the attributes
 * of its directory. A directory that is named by its number gets a parent that allows nothing. */
static enum rgkv_err find_top(struct walk *w, struct kv_attr *ret_parent)
{
    const struct txn_caller *c = &w->request.caller;
    struct bytes path = w->op->q->key;
    uint64_t ino;
    const bool by_number = key_number(w->op->q->key, &ino, &path);
    if (by_number ? !confine_allows_number(w->op, ino) : w->op->q->within != 0)
        return RGKV_NOT_FOUND;
    if (w->request.snapshot && w->op->q->within && !was_within(w, ino))
        return RGKV_STALE;
    w->at.meta.attr = modes_root(c);
    enum rgkv_err err = by_number ? snapshot_find_dir(w->op, &w->view, ino, &w->at) : RGKV_OK;
    *ret_parent = (struct kv_attr){.type = KV_DIR};
    for (uint32_t depth = 0; !err && path.len; depth++) {
        if (w->at.meta.attr.type != KV_DIR)
            return RGKV_NOT_DIR;
        if (is_barred(w) || ((by_number || depth >= c->mount_depth) && allow(w, MAY_SEARCH)))
            return RGKV_DENIED;
        *ret_parent = w->at.meta.attr;
        err = snapshot_find_child(&w->view, w->at.prefix, bytes_take_field(&path, '/'), &w->at);
    }
    return err;
}

/* True if the caller may now list the directory `d` of the snapshot, by the same path. */
static bool may_list_now(const struct walk *w, const struct directory *d)
{
    struct walk now = {.op = w->op, .request = w->request, .view = w->view};
    struct bytes path = bytes_first(buf_bytes(&w->path), d->path_len);
    struct kv_attr parent;
    now.view.revision = w->op->k->shards[w->view.shard].revision;
    bool may = !find_top(&now, &parent) && !check_access(&now);
    while (may && path.len)
        may = now.at.meta.attr.type == KV_DIR &&
              !snapshot_find_child(&now.view, now.at.prefix, bytes_take_field(&path, '/'), &now.at) &&
              !check_access(&now);
    return may && now.at.meta.attr.ino == d->attr.ino;
}

/* ---- the tree ---- */

static void visit_names(struct walk *w, const struct directory *d, struct bytes after);

static void enter(struct walk *w, struct bytes name_prefix, struct bytes after)
{
    struct directory d = {.attr = w->at.meta.attr, .path_len = w->path.len, .name_prefix = name_prefix};
    buf_put(&d.prefix, w->at.prefix);
    visit_names(w, &d, after);
    buf_release(&d.prefix);
}

/* Adds `w->at` and everything below it to the page. `after` is NULL, unless the scan resumes at or below this file; it
 * is then the rest of the resume position. */
static void visit(struct walk *w, const struct kv_attr *parent, struct bytes name_prefix, const struct bytes *after)
{
    const enum rgkv_err err = check_access(w);
    const bool is_dir = w->at.meta.attr.type == KV_DIR;
    if (!after)
        add_file(w, parent, err, 0);
    else if (!is_dir && !after->len && w->request.offset)
        add_file(w, parent, err, w->request.offset);
    if (is_dir && !err && !w->is_full)
        enter(w, name_prefix, after ? *after : BYTES_EMPTY);
}

/* Sets the path to that of a name in `d`. False: the scan leaves this name out. */
static bool turn_to(struct walk *w, const struct directory *d, struct bytes name)
{
    w->path.len = d->path_len;
    if (d->path_len)
        buf_put_u8(&w->path, '/');
    buf_put(&w->path, name);
    return bytes_starts(name, d->name_prefix) && (d->prefix.len || !bytes_eq(name, bytes_str(KEY_LIST_FILE)));
}

static void visit_name(struct walk *w, const struct directory *d, struct bytes name, const struct bytes *after)
{
    if (turn_to(w, d, name) && !snapshot_find_child(&w->view, buf_bytes(&d->prefix), name, &w->at))
        visit(w, &d->attr, BYTES_EMPTY, after);
}

/* Ends the page, because the names that the snapshot lacks cost time, too. A page without an entry can only make
 * progress by showing such a name, and the modes of the snapshot give no right to that. */
static void end_among_newer_names(struct walk *w, const struct directory *d)
{
    if (!w->n_entries && may_list_now(w, d))
        add_entry(w, (struct scan_entry){.err = RGKV_NOT_FOUND});
    w->is_full = true;
}

/* Visits the files that sort after `name`. Returns true if it has stopped at a directory, which is then in `w->at` and
 * `name`. The listing is closed there, so that a deep tree does not keep one listing open for each level. */
static bool visit_files(struct walk *w, const struct directory *d, struct buf *name)
{
    struct snapshot_names *names = snapshot_names_open(&w->view, buf_bytes(&d->prefix), buf_bytes(name));
    struct bytes next;
    bool exists, is_dir = false;
    w->n_listings++;
    while (!w->is_full && !is_dir && snapshot_names_next(names, &next, &exists, &w->at) &&
           bytes_starts(next, d->name_prefix)) {
        buf_set(name, next);
        if (!turn_to(w, d, next))
            continue;
        is_dir = exists && w->at.meta.attr.type == KV_DIR;
        if (exists && !is_dir)
            visit(w, &d->attr, BYTES_EMPTY, NULL);
        else if (!exists && ++w->n_newer == SCAN_PAGE_NAMES_MAX)
            end_among_newer_names(w, d);
    }
    snapshot_names_close(names);
    return is_dir;
}

static void visit_names(struct walk *w, const struct directory *d, struct bytes after)
{
    struct buf name = {0};
    buf_put(&name, bytes_take_field(&after, '/'));
    if (name.len) {
        visit_name(w, d, buf_bytes(&name), &after);
    } else if (d->name_prefix.len) { /* A listing starts after a name, so it would miss an exact match. */
        buf_put(&name, d->name_prefix);
        visit_name(w, d, d->name_prefix, NULL);
    }
    while (!w->is_full && !w->op->rows->err && visit_files(w, d, &name))
        visit(w, &d->attr, BYTES_EMPTY, NULL);
    buf_release(&name);
}

/* ---- the request ---- */

static enum rgkv_err visit_top(struct walk *w, struct kv_reply *r)
{
    const struct scan_request *s = &w->request;
    struct kv_attr parent;
    enum rgkv_err err = find_top(w, &parent);
    if (err || (err = check_access(w)))
        return err;
    if (!s->snapshot && w->at.meta.attr.type == KV_DIR && s->names_max > 1 &&
        txn_blocks_leases(w->op->k, w->view.shard))
        return RGKV_MOVING; /* That transaction may have been acknowledged already. */
    if (!s->snapshot && s->has_values && w->at.meta.attr.type == KV_FILE) {
        r->attr = w->at.meta.attr; /* The node delays the reply while the file is held (P154). */
        r->has_attr = true;
    }
    if (w->op->q->key.len)
        visit(w, &parent, s->prefix, s->continues ? &s->after : NULL);
    else
        enter(w, s->prefix, s->after);
    return w->is_full && !w->n_entries ? RGKV_STALE : RGKV_OK;
}

enum rgkv_err read_scan(struct op *o, struct buf *out, struct kv_reply *r)
{
    const uint32_t shard = o->q->shard;
    struct walk w = {.op = o, .out = out, .view = {o->k, shard, o->k->shards[shard].revision, .indexed = true}};
    if (!scan_request_parse(o->q->data, &w.request))
        return RGKV_INVALID;
    const struct shard_snapshot *snapshot = catalog_find(o->k, shard, w.request.snapshot);
    if (w.request.snapshot && !snapshot)
        return RGKV_STALE;
    if (snapshot)
        w.view.revision = snapshot->revision;
    const size_t before = out->len;
    w.out_bytes_max = before + MIN(w.request.bytes_max, DATA_BYTES_MAX);
    w.names_max = MIN(w.request.names_max, SCAN_PAGE_NAMES_MAX);
    buf_grow(out, SCAN_PAGE_HEAD_BYTES);
    const enum rgkv_err err = visit_top(&w, r);
    scan_page_put(&(struct buf){.data = out->data + before, .cap = SCAN_PAGE_HEAD_BYTES},
                  &(struct scan_page){w.view.revision, shard, o->k->nshards, .has_more = w.is_full});
    if (err)
        out->len = before;
    buf_release(&w.path);
    buf_release(&w.value);
    return err;
}
