/* Reads the view (caller/mount_view.h) of the thread that has made a call. */
#ifndef RGKV_FUSE_CALL_CALLER_VIEW_H
#define RGKV_FUSE_CALL_CALLER_VIEW_H

#include "fuse/core/call/call.h"
#include "fuse/core/caller/mount_view.h"

/* `written` is as for mount_view_parse(). An error comes with a sentence in `*ret_why`.
 *
 *   PENDING   The kernel is busy with the mount table. `again` is called after a pause, or with CANCELLED.
 *   NO_DATA   /proc does not show the caller.
 *   DENIED    The table is too large or stayed busy until the call's timeout, or the caller lacks a root.
 *
 * Without `written` the caller must be a waiter (caller/procfs.h). It needs no root then, if it shares the mount's user
 * namespace: the administrator has given it a bind mount of a virtual tree. In another user namespace it could have
 * hidden its roots itself. */
MUST_USE enum rgkv_err caller_view_read(struct call *c, const char *written, call_then *again, struct mount_view *ret_v,
                                        const char **ret_why);
/* True if the caller, which must be a waiter (caller/procfs.h), may mount in the namespace of the mount's own process.
 * Nobody has restricted such a caller, so its reads need no view. */
bool caller_administers_mounts(const struct call *c, const struct identity *caller);

#endif
