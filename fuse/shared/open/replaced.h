/* Handles calls whose file is removed or replaced between the kernel's LOOKUP and the request that follows it.
 *
 * The first attempt fails with ESTALE, so that the kernel looks the name up again. The kernel does that only once. **A
 * repeated call therefore acts on the file that it has found, even if that file has lost its name**, as on a local
 * disk. The mount never redirects a call to the name's new file, whose permissions the kernel has not checked.
 *
 * The store keeps a removed file for a minute (kv/pin/protocol.h), so the request is sent again, to the removed file.
 * The store keeps no removed directory or symbolic link, so a change to either succeeds without a request. For a while
 * after a readlink has missed its link, lookups in that directory also fetch the targets of links. */
#ifndef RGKV_FUSE_REPLACED_H
#define RGKV_FUSE_REPLACED_H

#include "fuse/core/call/call.h"
#include "fuse/core/caller/record.h"
#include "fuse/shared/open/state.h"

/* Fails the call with ESTALE, and records that its thread will repeat it. An attempt that opens or truncates the
 * file may need its own node id (version.h). */
void replaced_again(struct call *c, enum retry_use use);
/* Returns the retry of the caller's call on this name, or NULL. `dir` may be NULL. */
struct retry *replaced_retry(const struct call *c, const struct inode *dir, const char *name);
/* Records that a LOOKUP has found `n` under this name in the call's directory. */
void replaced_found(const struct call *c, const char *name, const struct inode *n);

/* Examines the reply to call_ask_node for c->node. True if the caller must repeat the request, which then reaches the
 * removed file. A call with `changes` must end with replaced_end. */
bool replaced_retries(struct call *c, const struct client_effect *e);
/* The same for a request that only reads attributes, and may reach the removed file at the first attempt. */
bool replaced_retries_read(struct call *c, const struct client_effect *e);
/* True if the reply shows that a repeated call has missed the file which its own lookup has just found. */
bool replaced_is_moot(const struct call *c, const struct client_effect *e);
/* Replies with the error of a change. A file that is gone gives ESTALE, by replaced_again. */
void replaced_fail(struct call *c, enum rgkv_err err, const char *why);
/* Releases a change's pin on the removed file, and ends its retry. Call it from the call's `release`. */
void replaced_end(struct call *c);

/* ---- the targets of symbolic links ---- */

/* Records that a readlink has found the link `n` gone. */
void replaced_missed(struct mount *m, const struct inode *n);
/* True if a lookup in this directory should fetch the target. */
bool replaced_expected(const struct mount *m, const struct inode *dir);
void replaced_remember(struct mount *m, const struct kv_attr *a, struct bytes target);
/* Returns the target of `n` that a lookup has fetched, or empty bytes. The result is valid until the next
 * replaced_remember. */
struct bytes replaced_target(const struct mount *m, const struct inode *n);
void replaced_free(struct replaced *r); /* NULL is fine. */

#endif
