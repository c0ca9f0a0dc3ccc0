/* One request is executed. Whatever can refuse it is asked before anything is changed: an error leaves all as it was. */
#include "kv/fs/file_rights.h"
#include "kv/snapshot/read.h"
#include "kv/watch/record.h"

#define LINK_MODE 0777u

/* ---- what several have in common ---- */

static void set_owner_and_times(const struct kv_request *q, struct kv_attr *a)
{
    if (q->set & KV_SET_UID)
        a->uid = q->uid;
    if (q->set & KV_SET_GID)
        a->gid = q->gid;
    if (q->set & KV_SET_ATIME)
        a->atime_ns = q->atime_ns;
    if (q->set & KV_SET_MTIME)
        a->mtime_ns = q->mtime_ns;
}

static void set_attrs(struct op *o, struct file_rights *rights, struct kv_attr *a)
{
    if (o->q->set & KV_SET_MODE)
        file_rights_chmod(o, rights, a, o->q->mode);
    set_owner_and_times(o->q, a);
}

static void written(struct op *o, struct file_rights *rights, struct kv_attr *a)
{
    a->mtime_ns = a->ctime_ns = o->q->now_ns;
    a->version = o->revision;
    if (o->q->flags & KV_CLEAR_SUID)
        a->mode = kv_attr_mode_cleared(a);
    file_rights_drop_capability(o, rights, a);
    set_attrs(o, rights, a);
}

static void attr_new(struct op *o, enum kv_type type, struct kv_attr *ret_a)
{
    const struct kv_request *q = o->q;
    *ret_a = (struct kv_attr){
        .type = type, .mode = q->mode, .uid = q->uid, .gid = q->gid, .version = o->revision, .base = o->revision,
        .atime_ns = q->now_ns, .mtime_ns = q->now_ns, .ctime_ns = q->now_ns,
    };
}

static void meta_new(struct op *o, enum kv_type type, struct meta *ret_m)
{
    ret_m->generation = o->revision;
    ret_m->high = ret_m->n_shared = ret_m->tail_len = 0;
    ret_m->reserved = (struct reserved_room){0};
    attr_new(o, type, &ret_m->attr);
    set_owner_and_times(o->q, &ret_m->attr);
}

static void count(struct op *o, uint64_t size_before, uint64_t size_after)
{
    o->shard->bytes += size_after - size_before;
}

/* A file at the root has no index row until it is renamed: most keys of a plain store never are. */
static void op_created(struct op *o, struct meta *m)
{
    struct file_rights rights = {0};
    if (m->attr.type != KV_LINK) {
        file_rights_inherit(o, &rights, &m->attr);
        set_attrs(o, &rights, &m->attr);
    }
    m->attr.ino = number_take(o);
    o->shard->totals.names_indexed = o->k->format >= FORMAT_INODES; /* index_backfill_begin passes over an empty shard */
    if (o->at.parent.len || m->attr.type == KV_DIR)
        index_put(o, o->at.key, m);
    op_store(o, o->at.key, m);
    file_rights_store(o, &rights, m->attr.ino);
    recorder_created(o->k->recorder, &m->attr);
    watch_note(o, m->attr.type == KV_DIR ? WATCH_MKDIR : WATCH_CREATE, o->at.key, &m->attr);
    op_touch_parent(o, &o->at);
    o->shard->keys++;
    count(o, 0, meta_allocated(m));
    o->attr = m->attr;
}

/* ---- files ---- */

static enum rgkv_err file_only(const struct meta *m)
{
    switch (m->attr.type) {
    case KV_FILE:
        return RGKV_OK;
    case KV_DIR:
        return RGKV_IS_DIR;
    case KV_LINK:
        break;
    }
    return RGKV_NOT_PERMITTED;
}

/* The file that is to be written: OK with *ret_found and either ret_m as it is or as a new, empty file. */
static enum rgkv_err file_for_write(struct op *o, struct meta *ret_m, bool *ret_found)
{
    bool found = op_find_file(o, ret_m);
    enum rgkv_err err = op_conditions(o, found, ret_m);
    *ret_found = found;
    if (err)
        return err;
    if (found)
        return file_only(ret_m);
    if (o->q->flags & KV_MUST_EXIST || o->q->op == KV_PATCH)
        return op_missing(&o->at);
    if (number_was_never_given(o))
        return RGKV_INVALID;
    if (!o->at.err)
        meta_new(o, KV_FILE, ret_m);
    return o->at.err;
}

static void file_written(struct op *o, struct meta *m, uint64_t size_before)
{
    struct file_rights rights = {0};
    written(o, &rights, &m->attr);
    op_store(o, o->at.key, m);
    file_rights_store(o, &rights, m->attr.ino);
    watch_note(o, WATCH_WRITE, o->at.key, &m->attr);
    count(o, size_before, meta_allocated(m));
    o->attr = m->attr;
}

/* True if the patch only adds bytes at or behind the end of a value of `size` bytes. */
static bool only_adds(const struct kv_request *q, uint64_t size)
{
    for (unsigned i = 0; i < q->n_ranges; i++)
        if (q->ranges[i].offset < size)
            return false;
    return q->n_ranges && !(q->flags & KV_TRUNCATE);
}

/* Applies a patch, and records whether it has replaced the value, grown it, or changed it in place (P155). */
static void patch_change(struct op *o, struct value *v)
{
    const struct kv_request *q = o->q;
    struct kv_attr *a = &v->meta->attr;
    const struct kv_attr before = *a;
    (kv_allocates(q) ? value_allocate : value_patch)(v, o->at.key, q);
    if (o->k->format < FORMAT_FOLLOWERS || (q->flags & KV_TRUNCATE && !q->new_size))
        a->origin = 0;
    else if (only_adds(q, before.size))
        a->base = before.base;
    else /* One revision may both create and change a file. */
        a->origin = kv_attr_origin(&before) < a->base ? kv_attr_origin(&before) : 0;
}

/* A patch's limits were checked with the request: every range and the new size end within the largest value. */
static void value_change(struct op *o, struct meta *m, bool found, const struct upload_row *upload, struct meta *source)
{
    struct value v = op_value(o, m);
    switch (o->q->op) {
    case KV_APPEND:
        value_append(&v, o->q->data);
        break;
    case KV_PATCH:
        patch_change(o, &v);
        break;
    default:
        if (found)
            value_keep_old(&v, o->at.key, true);
        m->reserved.end = m->attr.origin = 0;
        if (upload)
            upload_commit(o, upload, m);
        else if (source)
            clone_become(o, source, m);
        else
            (o->q->flags & KV_PUNCH ? value_put_sparse : value_put)(&v, o->q->data);
        break;
    }
}

static enum rgkv_err op_write(struct op *o)
{
    struct meta m;
    bool found;
    enum rgkv_err err = file_for_write(o, &m, &found);
    if (err)
        return err;
    uint64_t size_max = o->k->format >= FORMAT_LARGE ? VALUE_BYTES_MAX : OLD_VALUE_BYTES_MAX;
    if (o->q->op == KV_APPEND && m.attr.size + o->q->data.len > size_max)
        return RGKV_TOO_LARGE;
    struct upload_row upload;
    struct meta source;
    bool in_pieces = o->q->flags & KV_UPLOADED, cloned = o->q->flags & KV_CLONE;
    if (in_pieces)
        err = upload_find(o, &upload);
    else if (cloned)
        err = (o->q->fs_snapshot ? restore_find : clone_find)(o, found ? &m : NULL, &source);
    if (!err && kv_clones_prefix(o->q) && o->q->new_size > source.attr.size)
        return RGKV_STALE;
    if (err || o->phase == OP_CHECK)
        return err;
    uint64_t size_before = meta_allocated(&m);
    if (found && o->q->flags & KV_BASE_BEFORE)
        o->base_before = m.attr.base;
    value_change(o, &m, found, in_pieces ? &upload : NULL, cloned ? &source : NULL);
    if (found)
        file_written(o, &m, size_before);
    else
        op_created(o, &m);
    return RGKV_OK;
}

static enum rgkv_err op_setattr_file(struct op *o)
{
    struct meta m;
    bool found = op_find_file(o, &m);
    enum rgkv_err err = op_conditions(o, found, &m);
    if (err)
        return err;
    if (!found)
        return op_missing(&o->at);
    if (o->q->flags & KV_CHOWN && m.attr.type == KV_FILE)
        m.attr.mode = kv_attr_mode_cleared(&m.attr);
    struct file_rights rights = {0};
    bool is_new = file_becomes_special(o->q, &m.attr);
    if (o->q->flags & KV_CHOWN || o->q->set & (KV_SET_UID | KV_SET_GID))
        file_rights_drop_capability(o, &rights, &m.attr);
    set_attrs(o, &rights, &m.attr);
    if (is_new)
        file_rights_inherit(o, &rights, &m.attr);
    m.attr.ctime_ns = o->q->now_ns;
    m.attr.version = o->revision;
    op_store(o, o->at.key, &m);
    file_rights_store(o, &rights, m.attr.ino);
    watch_note(o, WATCH_ATTR, o->at.key, &m.attr);
    o->attr = m.attr;
    return RGKV_OK;
}

/* The event takes a revision of the shard, but the file keeps its version. */
static enum rgkv_err op_closed(struct op *o)
{
    struct meta m;
    bool found = op_find_file(o, &m);
    enum rgkv_err err = op_conditions(o, found, &m);
    if (!err)
        err = found ? file_only(&m) : op_missing(&o->at);
    if (!err)
        watch_note(o, WATCH_CLOSE, o->at.key, &m.attr);
    return err;
}

static enum rgkv_err op_setattr_root(struct op *o)
{
    enum rgkv_err err = root_setattr(o);
    if (!err)
        watch_note(o, WATCH_ATTR, BYTES_EMPTY, &(struct kv_attr){.type = KV_DIR});
    return err;
}

static enum rgkv_err op_setattr(struct op *o)
{
    if (o->q->flags & KV_CLOSED)
        return op_closed(o);
    return o->q->key.len ? op_setattr_file(o) : op_setattr_root(o);
}

/* ---- names come and go ---- */

static enum rgkv_err name_is_free(struct op *o)
{
    struct meta m;
    bool found = op_find(o, o->at.key, &m);
    enum rgkv_err err = op_conditions(o, found, &m);
    if (err)
        return err;
    return found ? RGKV_EXISTS : o->at.err;
}

static enum rgkv_err op_mkdir(struct op *o)
{
    enum rgkv_err err = name_is_free(o);
    if (err || o->phase == OP_CHECK)
        return err;
    struct meta m;
    meta_new(o, KV_DIR, &m);
    dir_prefix_init(o->k, &m);
    op_created(o, &m);
    return RGKV_OK;
}

static enum rgkv_err op_symlink(struct op *o)
{
    enum rgkv_err err = name_is_free(o);
    if (err)
        return err;
    struct meta m;
    meta_new(o, KV_LINK, &m);
    m.attr.mode = LINK_MODE;
    struct value v = op_value(o, &m);
    value_put(&v, o->q->data);
    op_created(o, &m);
    return RGKV_OK;
}

static enum rgkv_err name_is_there(struct op *o, struct meta *ret_m)
{
    bool found = op_find(o, o->at.key, ret_m);
    enum rgkv_err err = op_name_conditions(o, found, ret_m);
    return !err && !found ? op_missing(&o->at) : err;
}

static enum rgkv_err op_delete(struct op *o)
{
    struct meta m;
    enum rgkv_err err = name_is_there(o, &m);
    if (err)
        return err;
    if (m.attr.type == KV_DIR)
        return RGKV_IS_DIR;
    watch_note(o, WATCH_REMOVE, o->at.key, &m.attr);
    op_drop(o, o->at.key, &m);
    op_touch_parent(o, &o->at);
    return RGKV_OK;
}

static enum rgkv_err op_rmdir(struct op *o)
{
    struct meta m;
    enum rgkv_err err = name_is_there(o, &m);
    if (err)
        return err;
    if (m.attr.type != KV_DIR)
        return RGKV_NOT_DIR;
    if (!op_dir_empty(o, o->at.key, &m))
        return RGKV_NOT_EMPTY;
    watch_note(o, WATCH_RMDIR, o->at.key, &m.attr);
    op_drop(o, o->at.key, &m);
    op_touch_parent(o, &o->at);
    return RGKV_OK;
}

static enum rgkv_err done_above(struct op *o) { return RGKV_INVALID; }

enum rgkv_err op_execute(struct op *o)
{
#define X(op, check, work, probe) [KV_##op] = work,
    static enum rgkv_err (*const works[KV_OP_END])(struct op *) = {KV_CHANGE_FUNCTIONS(X)};
#undef X
    return works[o->q->op](o);
}
