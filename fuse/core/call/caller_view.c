#include "fuse/core/call/caller_view.h"

#include <linux/capability.h>
#include <unistd.h>

#include "fuse/core/call/sleep.h"
#include "fuse/core/caller/proc.h"

#define BUSY_PAUSE_MS 20u

/* True if the caller is known to be in this process's namespace of that kind. */
static bool shares_namespace(const struct call *c, const char *kind)
{
    return answer_equal(task_namespace(call_thread(c), kind), task_namespace(getpid(), kind)) == ANSWER_YES;
}

static enum rgkv_err read_view(struct call *c, const char *written, bool needs_root, call_then *again,
                               struct mount_view *ret_v, const char **ret_why)
{
    struct buf table = {0};
    enum rgkv_err err = RGKV_OK;
    enum answer was_read = task_read_mounts(call_thread(c), &table);
    if (was_read == ANSWER_UNKNOWN && call_has_time(c)) {
        call_sleep(c, BUSY_PAUSE_MS, again);
        err = RGKV_PENDING;
    } else if (was_read == ANSWER_UNKNOWN) {
        *ret_why = "reading the caller's mount table in /proc timed out";
        err = RGKV_DENIED;
    } else if (was_read == ANSWER_NO) {
        *ret_why = "the mount cannot see the caller in /proc, so it cannot check permissions";
        err = RGKV_NO_DATA;
    } else if (!mount_view_parse(buf_bytes(&table), c->m->device, written, ret_v)) {
        *ret_why = "the caller's mount table is too large, so the mount cannot check permissions";
        err = RGKV_DENIED;
    } else if (!mount_view_has_root(ret_v) && (needs_root || !shares_namespace(c, "user"))) {
        *ret_why = "the caller does not see the mount point, so the mount cannot check which paths it may use";
        err = RGKV_DENIED;
    }
    buf_release(&table);
    return err;
}

enum rgkv_err caller_view_read(struct call *c, const char *written, call_then *again, struct mount_view *ret_v,
                               const char **ret_why)
{
    return read_view(c, written, written != NULL, again, ret_v, ret_why);
}

enum rgkv_err caller_view_read_rooted(struct call *c, call_then *again, struct mount_view *ret_v, const char **ret_why)
{
    return read_view(c, NULL, true, again, ret_v, ret_why);
}

bool caller_administers_mounts(const struct call *c, const struct identity *caller)
{
    return identity_can(caller, CAP_SYS_ADMIN) && shares_namespace(c, "mnt");
}
