/* connect --fresh: sets the identity of a machine aside. Nothing is deleted, because no machine can know whether its
 * copy is the last one. The data stays within its directory, which may be a mount point:
 *
 *     DATA/NAME ──one by one──▶ DATA/former-partial/NAME ──▶ DATA/former-N/NAME */
#ifndef RGKV_FUSE_SETUP_FRESH_H
#define RGKV_FUSE_SETUP_FRESH_H

#include "fuse/cli/setup/host.h"
#include "fuse/cli/setup/services.h"

bool fresh_is_unfinished(const char *dir); /* An interruption has left a part of the data in place. */
MUST_USE enum rgkv_err fresh_check_finished(const struct host *h, struct buf *why); /* EXISTS in that case. */
bool fresh_is_set_aside(const char *name); /* For an entry of the data directory. */
/* Stops the node, moves its data, and removes its place from /etc/default. */
MUST_USE enum rgkv_err fresh_retire_node(const struct host *h, const struct services *s, struct buf *why);
/* Removes the controllers from /etc/default, and renames the key file. */
MUST_USE enum rgkv_err fresh_retire_mount(const struct host *h, struct buf *why);
MUST_USE enum rgkv_err fresh_retire_key(const struct host *h, struct buf *why); /* Only renames the key file, if any. */
/* Prints a line for each directory and key file that was set aside. */
void fresh_print_leftovers(const struct host *h);

#endif
