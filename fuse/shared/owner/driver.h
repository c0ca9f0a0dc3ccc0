/* Runs the owner of the mount's ephemeral files (client/owner/owner.h) on the loop, and reports their loss. */
#ifndef RGKV_FUSE_OWNER_DRIVER_H
#define RGKV_FUSE_OWNER_DRIVER_H

#include "client/owner/owner.h"
#include "fuse/core/state/mount.h"

void owner_driver_start(struct mount *m); /* Sets m->shared->owner_driver. The client must exist. */
void owner_driver_arm(struct mount *m);   /* owner_arm */
void owner_driver_note_file(struct mount *m, uint32_t shard, uint64_t version);
void owner_driver_stop(struct mount *m); /* For the end of the mount, after its commits: its files are removed. */
bool owner_driver_has_stopped(const struct mount *m);
void owner_driver_free(struct mount *m); /* After the loop has ended. */
/* A mount that never had such a file saves nothing. */
void owner_driver_archive(struct archive *a, unsigned tag, struct mount *m);

void owner_value_add_host(struct buf *value); /* Completes a user's value of the owner attribute. */

#endif
