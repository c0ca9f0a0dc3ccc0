/* Reports to `rgkvfs umount` and to the helper of umount(8). umount(2) does not wait for the mount's process, and the
 * control files are gone after it. So a command connects to a socket (socket.h) first, and sends a packet of one byte:
 *
 *     UNMOUNT_AWAIT_END      UNMOUNT_IN_USE comes if the file system is still in use, for example through a bind.
 *     UNMOUNT_AWAIT_STORED   UNMOUNT_DONE comes when the changes so far are stored, and UNMOUNT_FAILED if the ownership
 *                            ends meanwhile. UNMOUNT_LOST: it ended before.
 *
 * At its end the mount replies on all connections, also on those without a packet: UNMOUNT_DONE if the volume is stored
 * and released, UNMOUNT_UNRELEASED if the volume is only stored, and otherwise UNMOUNT_FAILED.
 *
 * The reply is one packet: a byte of enum unmount_outcome, then a sentence. All releases must understand each other
 * here. The listener has no saved state: the program after an upgrade makes a new one. */
#ifndef RGKV_FUSE_HANDOVER_UNMOUNT_H
#define RGKV_FUSE_HANDOVER_UNMOUNT_H

enum unmount_request { UNMOUNT_AWAIT_END = '?', UNMOUNT_AWAIT_STORED = 's' };
enum unmount_outcome {
    UNMOUNT_DONE = '0',
    UNMOUNT_FAILED = '1',
    UNMOUNT_IN_USE = '2',
    UNMOUNT_LOST = '3',
    UNMOUNT_UNRELEASED = '4',
};

struct mount;
struct unmount_listener;

/* Creates the socket on which unmount commands wait for the end of the mount `m`, which must already be serving.
 * `lookups_running` returns true while the mount's own child process looks up control files. That child keeps the file
 * system busy, so the reply UNMOUNT_IN_USE is delayed until the child has ended. Returns NULL if the socket cannot be
 * created, and records that in `.ctrl/error`. */
struct unmount_listener *unmount_listen(struct mount *m, bool (*lookups_running)(const struct mount *));
/* Replies to all commands. `sentence` is "" for UNMOUNT_DONE. The loop frees `l`, which may be NULL. */
void unmount_finish(struct unmount_listener *l, enum unmount_outcome outcome, const char *sentence);

#endif
