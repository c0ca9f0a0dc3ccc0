/* A buffered creation that races with another mount for its name. core/inode/creation.h says which files it may join.
 *
 * The kernel checks permissions against the attributes that it was given for the creation, and does not notice that the
 * node has become another file. If that file has other rights, the mount therefore checks each caller itself. */
#ifndef RGKV_FUSE_RACE_H
#define RGKV_FUSE_RACE_H

#include "fuse/core/call/call.h"

/* Allocates the record of a creation by the caller, in the call's directory. `flags` are those of the open. */
struct creation *race_creation_new(const struct call *c, int flags, uint32_t mode, uint32_t gid);

/* Takes the reply to a write of `n` through call_ask_node. True: the write was to create the file, and found its name
 * taken. `again` is then called to repeat the write, once the node's fate is decided (core/call/join.h). */
MUST_USE bool race_retries(struct call *c, struct inode *n, const struct client_effect *e, call_then *again);

/* These check the caller of a call on `c->node`, right before the call takes effect. True: the call has ended. */
MUST_USE bool race_refuses_access(struct call *c, unsigned access); /* R_OK, W_OK or both. */
MUST_USE bool race_refuses_non_owner(struct call *c);

#endif
