/* The changes of the model, with the errors and the times of ext4. */
#include "tests/sim/volumes/files.h"

struct model *model_copy(const struct model *m)
{
    struct model *copy = mem_alloc(sizeof *copy);
    *copy = *m;
    for (unsigned i = 0; i < MODEL_FILES; i++)
        blob_ref(copy->files[i].data);
    return copy;
}

void model_free(struct model *m)
{
    for (unsigned i = 0; m && i < MODEL_FILES; i++)
        blob_unref(m->files[i].data);
    mem_free(m);
}

const char *model_name(unsigned name)
{
    static const char *const names[MODEL_NAMES + 1] = {"a", "b", "c", "d", "e", "f", ""};
    return names[name];
}

const char *model_xattr_name(unsigned xattr) { return xattr ? "user.b" : "user.a"; }

unsigned model_slot_of(const struct model *m, uint64_t ino)
{
    unsigned slot = 0;
    while (slot < MODEL_FILES && m->files[slot].stat.ino != ino)
        slot++;
    return slot;
}

unsigned model_count(const struct model *m, uint32_t type)
{
    unsigned n = 0;
    for (const struct model_file *f = m->files; f < m->files + MODEL_FILES; f++)
        n += f->stat.links && (!type || (f->stat.mode & S_IFMT) == type);
    return n;
}

static void touch(struct model_file *f, int64_t now_ns) { f->stat.mtime_ns = f->stat.ctime_ns = now_ns; }

/* ---- names ---- */

static void name_add(struct model *m, unsigned dir, unsigned name, unsigned slot, int64_t now_ns)
{
    struct model_file *d = &m->files[dir], *f = &m->files[slot];
    d->children[name] = (uint8_t)slot;
    d->stat.links += S_ISDIR(f->stat.mode);
    touch(d, now_ns);
    f->parent = (uint8_t)dir;
    f->stat.links += S_ISDIR(f->stat.mode) ? 2 : 1;
    f->stat.ctime_ns = now_ns;
    f->linkable = false;
}

static void name_remove(struct model *m, unsigned dir, unsigned name, int64_t now_ns)
{
    struct model_file *d = &m->files[dir], *f = &m->files[d->children[name]];
    d->children[name] = MODEL_ROOT;
    d->stat.links -= S_ISDIR(f->stat.mode);
    touch(d, now_ns);
    f->stat.links -= S_ISDIR(f->stat.mode) ? 2 : 1;
    f->stat.ctime_ns = now_ns;
}

static enum rgkv_err create(struct model *m, const struct model_call *c)
{
    const struct model_file *dir = &m->files[c->file];
    const struct volume_call *q = &c->call;
    struct model_file *f = &m->files[c->created];
    bool inherits = dir->stat.mode & S_ISGID, is_named = q->op == VOLUME_CREATE;
    if (is_named && dir->children[c->name])
        return RGKV_EXISTS;
    blob_unref(f->data);
    *f = (struct model_file){.data = blob_ref(c->data), .linkable = true};
    f->stat = (struct volume_stat){.mode = q->mode | (inherits && S_ISDIR(q->mode) ? S_ISGID : 0),
                                   .uid = q->uid,
                                   .gid = inherits ? dir->stat.gid : q->gid,
                                   .size = q->data.len,
                                   .atime_ns = q->now_ns};
    touch(f, q->now_ns);
    if (is_named)
        name_add(m, c->file, c->name, c->created, q->now_ns);
    return RGKV_OK;
}

static enum rgkv_err link_file(struct model *m, const struct model_call *c)
{
    if (m->files[c->dir2].children[c->name2])
        return RGKV_EXISTS;
    name_add(m, c->dir2, c->name2, c->file, c->call.now_ns);
    return RGKV_OK;
}

static enum rgkv_err removal_error(const struct model_file *f, bool as_dir)
{
    static const uint8_t none[MODEL_NAMES];
    if (as_dir != S_ISDIR(f->stat.mode))
        return as_dir ? RGKV_NOT_DIR : RGKV_IS_DIR;
    return memcmp(f->children, none, sizeof none) != 0 ? RGKV_NOT_EMPTY : RGKV_OK;
}

static enum rgkv_err remove_name(struct model *m, const struct model_call *c)
{
    unsigned slot = m->files[c->file].children[c->name];
    enum rgkv_err err = slot ? removal_error(&m->files[slot], c->call.op == VOLUME_RMDIR) : RGKV_NOT_FOUND;
    if (!err)
        name_remove(m, c->file, c->name, c->call.now_ns);
    return err;
}

static bool is_within(const struct model *m, unsigned dir, unsigned ancestor)
{
    while (dir != ancestor && dir != MODEL_ROOT)
        dir = m->files[dir].parent;
    return dir == ancestor;
}

static enum rgkv_err rename_error(const struct model *m, const struct model_call *c, unsigned source, unsigned target)
{
    bool exchanges = c->call.flags & VOLUME_EXCHANGE;
    if (!source || (exchanges && !target))
        return RGKV_NOT_FOUND;
    if (target && c->call.flags & VOLUME_NOREPLACE)
        return RGKV_EXISTS;
    if (is_within(m, c->dir2, source))
        return RGKV_LOOP;
    if (target && is_within(m, c->file, target))
        return exchanges ? RGKV_LOOP : RGKV_NOT_EMPTY;
    if (!target || exchanges || source == target)
        return RGKV_OK;
    return removal_error(&m->files[target], S_ISDIR(m->files[source].stat.mode));
}

static enum rgkv_err rename_name(struct model *m, const struct model_call *c)
{
    unsigned source = m->files[c->file].children[c->name], target = m->files[c->dir2].children[c->name2];
    int64_t now_ns = c->call.now_ns;
    enum rgkv_err err = rename_error(m, c, source, target);
    if (err || source == target)
        return err;
    name_remove(m, c->file, c->name, now_ns);
    if (target)
        name_remove(m, c->dir2, c->name2, now_ns);
    name_add(m, c->dir2, c->name2, source, now_ns);
    if (c->call.flags & VOLUME_EXCHANGE)
        name_add(m, c->file, c->name, target, now_ns);
    return RGKV_OK;
}

/* ---- contents and attributes ---- */

/* Older states share the old bytes, so the file gets a copy, which is returned. */
static uint8_t *rewrite(struct model_file *f, uint64_t size, const struct volume_call *q)
{
    struct blob *data = blob_alloc(size);
    uint64_t kept = MIN(size, f->stat.size);
    if (kept)
        memcpy(data->data, f->data->data, kept);
    memset(data->data + kept, 0, size - kept);
    blob_unref(f->data);
    f->data = data;
    f->stat.size = size;
    f->stat.mode &= ~q->clear_mode;
    touch(f, q->now_ns);
    return data->data;
}

static enum rgkv_err write_file(struct model_file *f, const struct volume_call *q)
{
    uint64_t offset = q->flags & VOLUME_APPEND ? f->stat.size : q->offset;
    memcpy(rewrite(f, MAX(f->stat.size, offset + q->data.len), q) + offset, q->data.data, q->data.len);
    return RGKV_OK;
}

static enum rgkv_err allocate(struct model_file *f, const struct volume_call *q)
{
    uint64_t end = q->offset + q->length, size = q->flags & VOLUME_KEEP_SIZE ? f->stat.size : MAX(f->stat.size, end);
    uint8_t *data = rewrite(f, size, q);
    if (q->flags & VOLUME_PUNCH && q->offset < size)
        memset(data + q->offset, 0, MIN(end, size) - q->offset);
    return RGKV_OK;
}

static enum rgkv_err set_attributes(struct model_file *f, const struct volume_call *q)
{
    struct volume_stat *a = &f->stat;
    if (q->set & VOLUME_SET_SIZE)
        rewrite(f, q->size, q);
    a->mode = q->set & KV_SET_MODE ? (a->mode & S_IFMT) | q->mode : a->mode & ~q->clear_mode;
    a->uid = q->set & KV_SET_UID ? q->uid : a->uid;
    a->gid = q->set & KV_SET_GID ? q->gid : a->gid;
    a->atime_ns = q->set & KV_SET_ATIME ? q->atime_ns : a->atime_ns;
    a->mtime_ns = q->set & KV_SET_MTIME ? q->mtime_ns : a->mtime_ns;
    a->ctime_ns = q->now_ns;
    return RGKV_OK;
}

static enum rgkv_err set_xattr(struct model_file *f, const struct model_call *c)
{
    bool removes = c->call.op == VOLUME_REMOVEXATTR;
    if (f->xattrs[c->name] && c->call.flags & VOLUME_NOREPLACE)
        return RGKV_EXISTS;
    if (!f->xattrs[c->name] && (removes || c->call.flags & VOLUME_REPLACE))
        return RGKV_NO_DATA;
    uint32_t value = removes ? 0 : (uint32_t)le_read(c->call.data.data, 4);
    if (value != f->xattrs[c->name])
        f->stat.ctime_ns = c->call.now_ns;
    f->xattrs[c->name] = value;
    return RGKV_OK;
}

bool model_call_changes(const struct model_call *c)
{
    enum volume_op op = c->call.op;
    return (op >= VOLUME_SETATTR && op <= VOLUME_RENAME) || op == VOLUME_WRITE || op == VOLUME_FALLOCATE ||
           op == VOLUME_SETXATTR || op == VOLUME_REMOVEXATTR;
}

enum rgkv_err model_change(struct model *m, const struct model_call *c)
{
    struct model_file *f = &m->files[c->file];
    switch (c->call.op) {
    case VOLUME_SETATTR:
        return set_attributes(f, &c->call);
    case VOLUME_CREATE:
    case VOLUME_TMPFILE:
        return create(m, c);
    case VOLUME_LINK:
        return link_file(m, c);
    case VOLUME_UNLINK:
    case VOLUME_RMDIR:
        return remove_name(m, c);
    case VOLUME_RENAME:
        return rename_name(m, c);
    case VOLUME_WRITE:
        return write_file(f, &c->call);
    case VOLUME_FALLOCATE:
        return allocate(f, &c->call);
    default:
        ASSERT(c->call.op == VOLUME_SETXATTR || c->call.op == VOLUME_REMOVEXATTR);
        return set_xattr(f, c);
    }
}
