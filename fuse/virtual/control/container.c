#include "fuse/virtual/control/container.h"

#include <linux/capability.h>
#include <unistd.h>

#include "fuse/core/caller/identity.h"
#include "fuse/core/caller/proc.h"

bool container_confines(fuse_req_t req)
{
    const struct mount *m = fuse_req_userdata(req);
    const struct fuse_ctx *who = fuse_req_ctx(req);
    struct identity user = identity_of_thread(who->pid, who->uid, who->gid);
    bool is_privileged = identity_can(&user, CAP_SYS_ADMIN), is_ordinary_owner = m->uid && user.uid == m->uid;
    identity_release(&user);
    if (is_privileged)
        return false;
    if (is_ordinary_owner &&
        answer_equal(task_namespace(who->pid, "pid"), task_namespace(getpid(), "pid")) == ANSWER_YES)
        return false;
    return !believe(CALLER_SHARES_MOUNTS, process_shares_mounts(who->pid));
}
