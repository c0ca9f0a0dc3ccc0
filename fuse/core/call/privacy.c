#include "fuse/core/call/privacy.h"

#include <linux/capability.h>
#include <sys/wait.h>
#include <unistd.h>

#include "fuse/core/call/later.h"
#include "fuse/core/inode/tree.h"

#define FORGET_MS 10u /* The kernel reports within moments that it has forgotten a directory. */

/* Prefers the request's uid, which is right even for a thread that acts for another user. On a mount that allows
 * idmapping the kernel sends no uid, so the thread's own counts. */
struct identity privacy_caller(const struct call *c)
{
    struct identity user = identity_of_program(call_thread(c), c->uid, fuse_req_ctx(c->req)->gid);
    if (c->uid != UID_UNKNOWN && c->uid != user.uid) {
        user.uid = c->uid;
        user.capabilities = 0;
    }
    return user;
}

bool privacy_admits(const struct identity *user)
{
    return user->uid == 0 || identity_can(user, CAP_DAC_READ_SEARCH) || identity_can(user, CAP_DAC_OVERRIDE);
}

bool privacy_reads_trusted(const struct call *c)
{
    struct identity user = privacy_caller(c);
    bool reads = identity_can(&user, CAP_SYS_ADMIN);
    identity_release(&user);
    return reads;
}

/* Lists the flag only to callers that may read it, because copying programs fail at an unreadable attribute. A mount of
 * the directory itself hides the flag: a restore there would remove a listed flag that its backup lacks. */
bool privacy_lists_mark(const struct call *c, const struct kv_attr *a)
{
    return attr_is_private(a) && inode_is_top(c->m->inodes.root) && privacy_reads_trusted(c);
}

/* ---- the refusal ----
 *
 * After a failed lookup the kernel drops the name for everybody. Binds of the directory go on, but getcwd(3) fails in
 * it until root has looked the name up again. So the mount does that for a directory that the kernel still holds. */

/* The lookup runs in a grandchild, which closes all descriptors: they would keep a dead mount's connection open. */
static void look_up(const char *path)
{
    pid_t pid = fork();
    if (pid > 0)
        (void)waitpid(pid, NULL, 0);
    if (pid)
        return;
    closefrom(0);
    _exit(!fork() && access(path, F_OK));
}

static void restore_name(struct call *c)
{
    struct buf path = {0};
    struct key key;
    if (c->node->lookups && !c->m->stopping && !tree_path(c->node, &key)) {
        buf_printf(&path, "%s/", c->m->options->mountpoint);
        buf_put(&path, key_bytes_of(&key));
        look_up(buf_string(&path));
    }
    buf_release(&path);
    call_end(c);
}

static void restore_name_soon(struct mount *m, struct inode *dir)
{
    static const char op[] = "relookup";
    for (const struct call *c = m->calls; c; c = c->next)
        if (c->op == op && c->node == dir)
            return;
    struct call *c = call_begin(m, NULL, op, sizeof *c);
    call_node(c, dir);
    (void)later(c, FORGET_MS, restore_name);
}

bool privacy_refuses(struct call *c, struct inode *known)
{
    struct identity user = privacy_caller(c);
    bool refuses = !privacy_admits(&user);
    identity_release(&user);
    if (refuses && known && !c->m->uid && user.uid != UID_UNKNOWN) /* Otherwise our own lookup might be refused. */
        restore_name_soon(c->m, known);
    if (refuses)
        call_reply_errno(c, EACCES);
    return refuses;
}
