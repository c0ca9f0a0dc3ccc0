#include "kv/fs/file_rights.h"

#include "kv/mode.h"

static struct bytes xattrs_of(struct op *o, uint64_t ino)
{
    return row_get(o->k, row_xattr(o->q->shard, ino)) ? buf_bytes(&o->k->row) : BYTES_EMPTY;
}

static struct rights *edit_begin(struct op *o, struct file_rights *f, const struct kv_attr *a)
{
    if (!f->changed && a->xattrs)
        buf_set(&f->rights.xattrs, xattrs_of(o, a->ino));
    f->changed = true;
    f->rights.mode = a->mode;
    f->rights.security = a->security;
    f->rights.is_dir = a->type == KV_DIR;
    return &f->rights;
}

static void edit_end(const struct file_rights *f, struct kv_attr *a)
{
    a->mode = f->rights.mode;
    a->security = f->rights.security;
    a->xattrs = f->rights.xattrs.len > 0;
}

void file_rights_chmod(struct op *o, struct file_rights *f, struct kv_attr *a, uint32_t mode)
{
    a->mode = mode;
    if (!(a->security & SECURITY_ACCESS_ACL))
        return;
    rights_chmod(edit_begin(o, f, a), mode);
    edit_end(f, a);
}

void file_rights_drop_capability(struct op *o, struct file_rights *f, struct kv_attr *a)
{
    if (!(a->security & SECURITY_CAPABILITY) || a->type == KV_DIR)
        return;
    rights_drop_capability(edit_begin(o, f, a));
    edit_end(f, a);
}

/* The number of the directory of o->at, if that has a default list; otherwise 0. */
static uint64_t dir_with_default(struct op *o)
{
    struct meta dir;
    bool found = o->k->format >= FORMAT_APPLICATIONS && op_find(o, o->at.parent, &dir);
    return found && dir.attr.security & SECURITY_DEFAULT_ACL ? dir.attr.ino : 0;
}

void file_rights_inherit(struct op *o, struct file_rights *f, struct kv_attr *a)
{
    uint64_t dir = dir_with_default(o);
    if (!dir) {
        a->mode &= ~o->q->umask;
        return;
    }
    struct rights *r = edit_begin(o, f, a);
    rights_inherit(r, xattrs_of(o, dir), o->q->umask);
    edit_end(f, a);
}

size_t file_rights_inherited_bytes(struct op *o, enum kv_type type)
{
    struct file_rights f = {0};
    file_rights_inherit(o, &f, &(struct kv_attr){.type = type});
    size_t bytes = f.rights.xattrs.len;
    buf_release(&f.rights.xattrs);
    return bytes;
}

void file_rights_store(struct op *o, struct file_rights *f, uint64_t ino)
{
    const struct buf *row = &f->rights.xattrs;
    if (row->len)
        memcpy(row_put(o->k, row_xattr(o->q->shard, ino), row->len), row->data, row->len);
    else if (f->changed)
        row_delete(o->k, row_xattr(o->q->shard, ino));
    buf_release(&f->rights.xattrs);
}

/* A link with attributes is not new, and its row may have no room for a list. */
bool file_becomes_special(const struct kv_request *q, const struct kv_attr *a)
{
    const struct kv_attr after = {.type = a->type, .mode = q->mode};
    return q->op == KV_SETATTR && q->set & KV_SET_MODE && !a->xattrs && !mode_is_special(a) && mode_is_special(&after);
}

void file_rights_probe(struct op *o, const struct kv_attr *a)
{
    uint64_t dir = !a || file_becomes_special(o->q, a) ? dir_with_default(o) : 0;
    if (dir)
        xattrs_of(o, dir);
    if (a && a->security & (o->q->set & KV_SET_MODE ? SECURITY_ACCESS_ACL | SECURITY_CAPABILITY : SECURITY_CAPABILITY))
        xattrs_of(o, a->ino);
}
