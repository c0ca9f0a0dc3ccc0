/* An extended attribute that a file answers without the cluster. Its value describes the locks that the programs of
 * this mount hold on the file:
 *
 *     unlocked
 *     leased AGE_MS   they hold across machines, and the last confirmed renewal is that old
 *     lost
 *     local           they hold only on this mount: the file is gone
 *     local option    the mount has -o locks=local; also for a file without locks
 *
 * The kernel checks no permission in the namespace `system`, so it needs no attributes from the cluster first. */
#ifndef RGKV_FUSE_LOCK_STATE_H
#define RGKV_FUSE_LOCK_STATE_H

#define LOCK_STATE_XATTR "system.rgkvfs.lock"

#endif
