/* Describes a caller to the store, for requests whose permissions the kernel cannot check. */
#ifndef RGKV_FUSE_CALL_TXN_CALLER_H
#define RGKV_FUSE_CALL_TXN_CALLER_H

#include "fuse/core/caller/identity.h"
#include "fuse/core/state/mount.h"
#include "kv/txn/txn.h"

/* True if the kernel would check modes for the caller's ordinary calls. */
bool txn_checks_modes(const struct mount *m, const struct identity *caller);
/* Appends a struct txn_caller. `top` is the key of the mount's root. If modes are checked, the caller must have at most
 * TXN_GROUPS_MAX groups. */
void txn_request_caller(const struct mount *m, const struct identity *caller, struct bytes top, struct buf *out);
/* Like txn_request_caller(), but returns the struct instead of encoding it. It borrows the groups of `caller`. */
struct txn_caller txn_caller_of(const struct mount *m, const struct identity *caller, struct bytes top);

#endif
