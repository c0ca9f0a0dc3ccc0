#include "fuse/shared/ops/lifetime.h"

#include "fuse/core/call/txn_caller.h"
#include "fuse/shared/owner/driver.h"
#include "kv/txn/txn.h"

static int refuse(struct call *c, int number, const char *sentence)
{
    call_record(c, number, sentence);
    return number;
}

/* The kernel has checked only that the caller may write the file, so the shard checks the directories. */
static int add_caller(struct call *c, struct buf *value)
{
    const struct fuse_ctx *who = fuse_req_ctx(c->req);
    struct key top;
    if (tree_key(c->m->inodes.root, &top))
        return ESTALE;
    struct identity user = identity_of_thread(who->pid, who->uid, who->gid);
    bool checks = txn_checks_modes(c->m, &user), fits = user.groups.len <= TXN_GROUPS_MAX * sizeof(uint32_t);
    if (checks && fits) {
        buf_put_u8(value, '\0');
        txn_request_caller(c->m, &user, key_bytes_of(&top), value);
    }
    identity_release(&user);
    return checks && !fits ? refuse(c, EPERM, "a user in more than 256 groups cannot let a file expire") : 0;
}

int lifetime_prepare_set(struct call *c, const char *name, struct buf *value)
{
    bool owner = lifetime_is_owner_xattr(bytes_str(name));
    if (!lifetime_value_normalize(bytes_str(name), value))
        return refuse(c, EINVAL,
                      owner ? LIFETIME_OWNER_XATTR " has only one value: " LIFETIME_OWNER_VALUE
                            : LIFETIME_TTL_XATTR " is a whole number of seconds or a time, from 1s to 3650d");
    if (c->node->type == KV_DIR)
        return refuse(c, EISDIR, "only files can expire, not directories");
    if (owner) {
        owner_value_add_host(value);
        owner_driver_arm(c->m);
    }
    return add_caller(c, value);
}

void lifetime_set_replied(struct call *c, const char *name, const struct client_effect *e)
{
    if (!e->err && lifetime_is_owner_xattr(bytes_str(name)))
        owner_driver_note_file(c->m, e->shard, e->reply->attr.version);
    if (e->err == RGKV_DENIED || e->err == RGKV_NOT_PERMITTED)
        call_record(c, rgkv_err_errno(e->err), "only a user who may remove all names of a file can let it expire");
}
