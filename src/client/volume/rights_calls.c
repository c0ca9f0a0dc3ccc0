/* The owner follows the rules of kv/rights.h in its memory, so a change needs no word about lists or capabilities. Only
 * a file whose `security` asks for it needs its extended attributes. */
#include "client/volume/calls.h"

struct rights rights_of_file(const struct file *f)
{
    struct rights r = {.mode = f->stat.mode, .security = f->stat.security, .is_dir = file_is_dir(f)};
    buf_put(&r.xattrs, file_xattr_rows(f));
    return r;
}

void file_take_rights(struct memory *m, struct file *f, struct rights *r)
{
    f->stat.mode = r->mode;
    f->stat.security = r->security;
    file_set_xattrs(m, f, buf_bytes(&r->xattrs), BYTES_EMPTY);
    buf_release(&r->xattrs);
}

/* The flags of the attributes that the change touches. */
static uint16_t touched(const struct file *f, const struct change *change)
{
    bool writes = change->kind != CHANGE_SETATTR, chowns = change->set & (KV_SET_UID | KV_SET_GID);
    return f->stat.security & ((change->set & KV_SET_MODE ? SECURITY_ACCESS_ACL : 0) |
                               ((writes || chowns) && !file_is_dir(f) ? SECURITY_CAPABILITY : 0));
}

enum rgkv_err need_rights(struct volume *v, struct call *c, const struct change *change)
{
    return touched(c->file, change) ? need_xattrs(v, c, c->file) : RGKV_OK;
}

void rights_follow(struct memory *m, struct file *f, const struct change *change)
{
    uint16_t flags = touched(f, change);
    if (!flags)
        return;
    struct rights r = rights_of_file(f);
    if (flags & SECURITY_ACCESS_ACL)
        rights_chmod(&r, r.mode);
    if (flags & SECURITY_CAPABILITY)
        rights_drop_capability(&r);
    file_take_rights(m, f, &r);
}

void rights_follow_creation(struct memory *m, struct file *f, const struct file *dir)
{
    struct rights r = rights_of_file(f);
    rights_inherit(&r, file_xattr_rows(dir), 0);
    file_take_rights(m, f, &r);
}
