#include "kv/txn/modes.h"

#include "kv/acl.h"
#include "kv/private.h"

#define MODE_SETGID 02000u
#define MODE_STICKY 01000u

static bool is_member(const struct txn_caller *c, uint32_t gid)
{
    bool member = c->gid == gid;
    for (struct reader r = reader_of(c->groups); !member && r.rest.len;)
        member = read_le32(&r) == gid;
    return member;
}

enum rgkv_err modes_allow(const struct txn_caller *c, const struct kv_attr *a, uint32_t wanted)
{
    if (!c->checks_modes || c->powers & TXN_DAC_OVERRIDE || (c->powers & TXN_DAC_READ_SEARCH && !(wanted & MAY_WRITE)))
        return RGKV_OK;
    uint32_t granted = a->mode;
    if (c->uid == a->uid)
        granted >>= 6;
    else if (is_member(c, a->gid))
        granted >>= 3;
    else if (c->groups_unknown)
        granted &= granted >> 3;
    return (granted & wanted) == wanted ? RGKV_OK : RGKV_DENIED;
}

static bool has_group(const void *caller, uint32_t gid) { return is_member(caller, gid); }

uint32_t modes_of_acl(const struct txn_caller *c, const struct kv_attr *a, struct bytes list)
{
    if (c->groups_unknown)
        return a->mode;
    return 0111 * acl_granted(list, a->uid, a->gid, &(struct acl_user){c->uid, has_group, c});
}

static bool acts_as_owner(const struct txn_caller *c, const struct kv_attr *a)
{
    return !c->checks_modes || c->powers & TXN_FOWNER || c->uid == a->uid;
}

struct kv_attr modes_root(const struct txn_caller *c)
{
    return (struct kv_attr){.type = KV_DIR, .mode = c->root_mode, .uid = c->root_uid, .gid = c->root_gid};
}

/* `*dentry` and `*dir` go from a directory to its child. False: that is no directory, or does not exist. */
static bool descend(struct op *o, struct bytes name, uint8_t room[KEY_BYTES_MAX], struct bytes *dentry,
                    struct meta *dir)
{
    size_t len = dentry->len ? dir_prefix(dir, *dentry, room).len : 0;
    if (len + 1 + name.len > KEY_BYTES_MAX)
        return false;
    if (len)
        room[len++] = '/';
    memcpy(room + len, name.data, name.len);
    *dentry = bytes_of(room, len + name.len);
    return op_find(o, *dentry, dir) && dir->attr.type == KV_DIR;
}

enum rgkv_err modes_allow_path(struct op *o, const struct txn_caller *c, struct bytes key)
{
    uint8_t room[KEY_BYTES_MAX];
    struct bytes dentry = BYTES_EMPTY, path = key;
    struct meta dir;
    uint64_t ino;
    uint32_t unchecked = c->mount_depth;
    if (!c->checks_modes)
        return RGKV_OK;
    dir.attr = modes_root(c);
    bool is_barred = o->k->format >= FORMAT_RESERVES && !c->mount_depth && modes_allow(c, &PRIVATE_GATE, MAY_SEARCH);
    if (key_number(key, &ino, &path)) {
        dentry = confine_allows_number(o, ino) ? dentry_of_ino(o, ino, room) : BYTES_EMPTY;
        unchecked = 0;
        is_barred = false;
        if (!op_find(o, dentry, &dir) || dir.attr.type != KV_DIR)
            return RGKV_OK;
    }
    for (uint32_t depth = 0;; depth++) {
        struct bytes name = key_top(path);
        if (depth >= unchecked && modes_allow(c, &dir.attr, MAY_SEARCH))
            return RGKV_DENIED;
        if ((name.len == path.len && !is_barred) || !descend(o, name, room, &dentry, &dir))
            return RGKV_OK;
        if (is_barred && attr_is_private(&dir.attr))
            return RGKV_DENIED;
        if (name.len == path.len)
            return RGKV_OK;
        path = bytes_from(path, name.len + 1);
    }
}

enum rgkv_err modes_allow_name(const struct txn_caller *c, const struct kv_attr *dir, const struct kv_attr *old)
{
    enum rgkv_err err = modes_allow(c, dir, MAY_WRITE | MAY_SEARCH);
    if (err || !old || !(dir->mode & MODE_STICKY))
        return err;
    return acts_as_owner(c, dir) || acts_as_owner(c, old) ? RGKV_OK : RGKV_NOT_PERMITTED;
}

/* These are the rules of xattr(7) for the namespace `user`. */
enum rgkv_err modes_allow_xattr(const struct txn_caller *c, const struct kv_attr *a)
{
    if (a->type == KV_LINK || (a->type == KV_DIR && a->mode & MODE_STICKY && !acts_as_owner(c, a)))
        return RGKV_NOT_PERMITTED;
    return modes_allow(c, a, MAY_WRITE);
}

struct kv_attr modes_parent(struct op *o, const struct txn_caller *c, const struct dentry *p)
{
    struct meta dir;
    return op_find(o, p->parent, &dir) ? dir.attr : modes_root(c);
}

void modes_for_request(const struct txn_caller *c, const struct kv_attr *dir, struct kv_request *q)
{
    bool inherits = dir->mode & MODE_SETGID;
    q->mode = q->op == KV_MKDIR ? 0777u : 0666u;
    q->umask = c->umask & 0777u;
    if (q->op == KV_MKDIR && inherits)
        q->mode |= MODE_SETGID;
    q->uid = c->uid;
    q->gid = inherits ? dir->gid : c->gid;
    if (c->uid)
        q->flags |= KV_CLEAR_SUID;
}
