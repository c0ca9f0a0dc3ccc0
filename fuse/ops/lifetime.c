#include "fuse/ops/lifetime.h"

#include <linux/capability.h>
#include <sys/stat.h>

#include "fuse/caller/identity.h"
#include "fuse/owner/driver.h"

static int check_directory(const struct identity *user, const struct kv_attr *dir, const struct kv_attr *file)
{
    uint32_t needed = user->uid == dir->uid ? S_IWUSR : identity_in_group(user, dir->gid) ? S_IWGRP : S_IWOTH;
    if (!(dir->mode & needed) && !identity_can(user, CAP_DAC_OVERRIDE))
        return EACCES;
    bool owns = user->uid == dir->uid || user->uid == file->uid || identity_can(user, CAP_FOWNER);
    return dir->mode & S_ISVTX && !owns ? EPERM : 0;
}

/* The kernel has checked only that the caller may write the file. It has read the attributes for its path walk. */
static int check_may_unlink(const struct call *c)
{
    const struct fuse_ctx *who = fuse_req_ctx(c->req);
    const struct inode *parent = inode_parent(c->node);
    struct identity user;
    if (!c->m->options->allow_other && c->m->uid == 0)
        return 0; /* Only root can use this mount. */
    if (!identity_of_thread(call_thread(c), &user))
        user = (struct identity){.uid = who->uid, .gid = who->gid};
    int number = parent ? check_directory(&user, &parent->last, &c->node->last) : EACCES;
    identity_release(&user);
    return number;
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
