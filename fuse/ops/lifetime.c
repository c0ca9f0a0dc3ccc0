#include "fuse/ops/lifetime.h"

#include <sys/stat.h>

#include "fuse/owner/driver.h"

static bool is_in_group(fuse_req_t req, uint32_t gid)
{
    if (fuse_req_ctx(req)->gid == gid)
        return true;
    int room = MAX(fuse_req_getgroups(req, 0, NULL), 1);
    gid_t *groups = mem_zalloc((size_t)room * sizeof *groups);
    int count = fuse_req_getgroups(req, room, groups);
    bool found = false;
    for (int i = 0; i < MIN(count, room); i++)
        found |= groups[i] == gid;
    mem_free(groups);
    return found;
}

/* The kernel has checked only that the caller may write the file. It has just read the attributes for its path walk. */
static int check_may_unlink(const struct call *c)
{
    const struct inode *parent = inode_parent(c->node);
    uint32_t uid = fuse_req_ctx(c->req)->uid;
    if (uid == 0)
        return 0;
    if (!parent)
        return EACCES;
    const struct kv_attr *dir = &parent->last;
    uint32_t needed = uid == dir->uid ? S_IWUSR : is_in_group(c->req, dir->gid) ? S_IWGRP : S_IWOTH;
    if (!(dir->mode & needed))
        return EACCES;
    return dir->mode & S_ISVTX && uid != dir->uid && uid != c->node->last.uid ? EPERM : 0;
}

static int refuse(struct call *c, int number, const char *sentence)
{
    call_record(c, number, sentence);
    return number;
}

int lifetime_prepare_set(struct call *c, const char *name, struct buf *value)
{
    bool owner = lifetime_is_owner_xattr(bytes_str(name));
    if (call_format(c) < FORMAT_WATCHES)
        return refuse(c, EOPNOTSUPP,
                      "files cannot expire until all nodes are upgraded; .ctrl/status names those that are not");
    if (!lifetime_value_valid(bytes_str(name), buf_bytes(value)))
        return refuse(c, EINVAL,
                      owner ? LIFETIME_OWNER_XATTR " has only one value: " LIFETIME_OWNER_VALUE
                            : LIFETIME_TTL_XATTR " is a whole number of seconds, from 1 to 315360000");
    if (c->node->type == KV_DIR)
        return refuse(c, EISDIR, "only files can expire, not directories");
    int denied = check_may_unlink(c);
    if (denied)
        return refuse(c, denied, "only a user who may remove a file can let it expire");
    if (owner) {
        owner_value_add_host(value);
        owner_driver_arm(c->m);
    }
    return 0;
}

void lifetime_set_succeeded(struct call *c, const char *name, const struct client_effect *e)
{
    if (lifetime_is_owner_xattr(bytes_str(name)))
        owner_driver_note_file(c->m, e->shard, e->reply->attr.version);
}
