/* Reports the end of a volume's mount to `rgkvfs umount`. umount(2) does not wait for the mount's process, and the
 * control files are gone after it. So the command uses a socket (socket.h):
 *
 *     the command                     the mount
 *     connects, and unmounts
 *     sends a packet of one byte ──▶  replies UNMOUNT_IN_USE at once if the kernel still has the file system
 *                                ◀──  replies UNMOUNT_DONE or UNMOUNT_FAILED at its end, also without that packet
 *
 * The reply is one packet: a byte of enum unmount_outcome, then a sentence. All releases must understand each other
 * here. The listener has no saved state: the program after an upgrade makes a new one. */
#ifndef RGKV_FUSE_HANDOVER_UNMOUNT_H
#define RGKV_FUSE_HANDOVER_UNMOUNT_H

enum unmount_outcome { UNMOUNT_DONE = '0', UNMOUNT_FAILED = '1', UNMOUNT_IN_USE = '2' };

struct mount;
struct unmount_listener;

/* For a mount that serves. NULL: the socket cannot be made, and `.ctrl/error` says so. */
struct unmount_listener *unmount_listen(struct mount *m);
/* Replies to all commands. `failure` is a sentence, or NULL if the volume is stored and released. The loop frees `l`,
 * which may be NULL. */
void unmount_finish(struct unmount_listener *l, const char *failure);

#endif
