/* Finds out which paths the caller's mount table hides or makes read-only: its *view* (caller/mount_view.h). */
#ifndef RGKV_FUSE_CALL_CALLER_VIEW_H
#define RGKV_FUSE_CALL_CALLER_VIEW_H

#include "fuse/core/call/call.h"
#include "fuse/core/caller/mount_view.h"

/* Reads the view of the call's thread. `written` is as for mount_view_parse(). An error sets `*ret_why` to a sentence.
 *
 *   PENDING   The kernel is busy with the mount table. `again` is called after a pause, or with CANCELLED.
 *   NO_DATA   /proc does not show the caller.
 *   DENIED    The table is too large or stayed busy until the call's timeout, or it lacks the mount point.
 *
 * If `written` is NULL, the thread must be a waiter (caller/procfs.h). A thread in our user namespace then need not see
 * the mount point, because only the administrator can have given it a bind mount of a virtual tree alone. In another
 * user namespace, the thread could have hidden the mount point itself. */
MUST_USE enum rgkv_err caller_view_read(struct call *c, const char *written, call_then *again, struct mount_view *ret_v,
                                        const char **ret_why);
/* The same for a reader that must see the mount point in any case. The thread need not be a waiter. */
MUST_USE enum rgkv_err caller_view_read_rooted(struct call *c, call_then *again, struct mount_view *ret_v,
                                               const char **ret_why);
/* True if the calling thread has CAP_SYS_ADMIN and shares this process's mount namespace. Such a thread is not in a
 * sandbox, so its reads are not checked against a view. The thread must be a waiter (caller/procfs.h). */
bool caller_administers_mounts(const struct call *c, const struct identity *caller);

#endif
