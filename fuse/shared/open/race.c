#include "fuse/shared/open/race.h"

#include <linux/capability.h>
#include <stdio.h>

#include "fuse/core/call/join.h"
#include "fuse/core/caller/record.h"
#include "fuse/core/inode/creation.h"

/* True if the kernel would refuse to open another user's file in this directory with O_CREAT: see `protected_regular`
 * in proc(5). If the setting cannot be read, its strictest value applies. */
static bool protects_regular_files(const struct kv_attr *dir)
{
    if (!(dir->mode & S_ISVTX))
        return false;
    FILE *setting = fopen("/proc/sys/fs/protected_regular", "re");
    int level = setting ? fgetc(setting) : EOF;
    if (setting)
        (void)fclose(setting);
    uint32_t writers = level == '0' ? 0 : level == '1' ? S_IWOTH : S_IWOTH | S_IWGRP;
    return security_mode(dir->mode, dir->security) & writers;
}

static struct identity caller_identity(const struct call *c)
{
    const struct fuse_ctx *who = fuse_req_ctx(c->req);
    return identity_of_thread(who->pid, who->uid, who->gid);
}

struct creation *race_creation_new(const struct call *c, int flags, uint32_t mode, uint32_t gid)
{
    const struct fuse_ctx *who = fuse_req_ctx(c->req);
    struct creation *new = mem_alloc(sizeof *new);
    *new = (struct creation){.creator = caller_identity(c),
                             .access = access_of_open(flags),
                             .mode = mode,
                             .uid = who->uid,
                             .gid = gid,
                             .is_protected = protects_regular_files(&c->node->last)};
    /* Through an idmapped mount, the groups and capabilities in /proc are not those that count. */
    if (new->creator.uid != who->uid || new->creator.gid != who->gid) {
        identity_release(&new->creator);
        new->creator = identity_of_thread(0, who->uid, who->gid);
    }
    return new;
}

bool race_retries(struct call *c, struct inode *n, const struct client_effect *e, call_then *again)
{
    if (e->err != RGKV_EXISTS || !c->about_creation)
        return false;
    join_winner(c, n, again);
    return true;
}

/* Checks the caller's access to a joined file. This check knows neither access control lists nor idmapped mounts, so it
 * refuses with ESTALE. The kernel then repeats the call, and checks it against the joined file's attributes. That
 * second attempt is therefore accepted here. */
bool race_refuses_access(struct call *c, unsigned access)
{
    if (!c->node->joined)
        return false;
    struct attempt attempt = {RETRY_JOINED, call_thread(c), c->node->id, NULL};
    struct identity user = caller_identity(c);
    const struct stored_rights file = {.attr = c->node->last};
    bool allowed = access_is_granted(&user, &file, access) || retry_of(attempt, mount_now_us(c->m));
    identity_release(&user);
    if (!allowed) {
        retry_begin(attempt, mount_now_us(c->m));
        call_reply_errno(c, ESTALE);
    }
    return !allowed;
}

/* Refuses a caller who neither owns the joined file nor has CAP_FOWNER or CAP_CHOWN. A retry after ESTALE would prove
 * nothing here, because the kernel does not refresh the attributes before it compares the owner. */
bool race_refuses_non_owner(struct call *c)
{
    if (!c->node->joined)
        return false;
    struct identity user = caller_identity(c);
    bool allowed = user.uid == c->node->last.uid || identity_can(&user, CAP_FOWNER) || identity_can(&user, CAP_CHOWN);
    identity_release(&user);
    if (!allowed)
        call_reply_errno(c, EPERM);
    return !allowed;
}
