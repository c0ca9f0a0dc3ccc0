/* A *slot* is a directory in /run through which the plug-in's processes coordinate one volume. It has these files:
 *
 *     lock       Its holder handles a request for the volume. Only that process writes `order` and `users`.
 *     order      The controllers, the key file and the options for the next supervisor.
 *     controllers  The addresses and the cluster of the mount (readdress.h). The holder of `lock` writes it.
 *     users      The IDs of the Mount requests, with their counts (users.h).
 *     release    It asks the supervisor to end an unused mount. The supervisor removes it when it has tried.
 *     running    The supervisor locks it for its life. Only the holder writes `mount` and `failure`.
 *     mount      The source of the mount, whether the supervisor is stopping, and whether it supports `release`.
 *     failure    Why the mount has failed.
 *     log        The supervisor's standard error, on a machine without systemd.
 *
 * A slot has the name of its volume. A shared volume can have a second one, the *writer's slot* VOLUME:writer, whose
 * mount owns the volume (kubernetes/writer.h).
 *
 * A supervisor outlives upgrades of the plug-in, even several of them, so the meaning of these files never changes. */
#ifndef RGKV_FUSE_PLUGIN_ATTACH_SLOT_H
#define RGKV_FUSE_PLUGIN_ATTACH_SLOT_H

#include <sys/types.h>

#include "fuse/host/local.h"

#define SLOT_POLL_US 10000u /* Between two checks of a slot. */
#define SLOT_WRITER ":writer"

struct slot {
    const char *name;          /* Valid, and borrowed. */
    char volume[NAME_MAX + 1]; /* The name without SLOT_WRITER. */
    struct local_path dir, mountpoint;
    int lock; /* The descriptor of the file `lock`. -1: this process does not hold the lock. */
};

struct slot_name {
    char text[NAME_MAX + 1];
};
struct slot_name slot_name_of(const char *volume, bool is_writer);
bool slot_is_writer(const struct slot *s);
bool slot_name_is_valid(const char *name); /* True for a valid name of a volume (spec.h), also with SLOT_WRITER. */

void slot_init(struct slot *s, const char *name);
/* Makes the directory, and waits for the lock until that time of clock_now_us(). BUSY, IO. */
MUST_USE enum rgkv_err slot_lock(struct slot *s, uint64_t until_us, struct buf *why);
bool slot_try_lock(struct slot *s, const char *name, uint64_t until_us); /* slot_init(), then slot_lock(). */
void slot_unlock(struct slot *s);                                        /* It does nothing for an unlocked slot. */
void slot_discard(struct slot *s); /* Removes the directory of a locked slot without a supervisor. */

/* Locks the file `running`. Returns a descriptor whose close releases the lock, or -1 with errno. */
int slot_lock_running(const struct slot *s, bool wait);
pid_t slot_supervisor(const struct slot *s);     /* 0: none runs. A call by the holder of `running` drops its lock. */
void slot_stop_supervisor(const struct slot *s); /* Sends SIGTERM to the supervisor, if one runs. */
bool slot_await_end(const struct slot *s, uint64_t until_us);     /* False: a supervisor is still there. */
bool slot_await_release(const struct slot *s, uint64_t until_us); /* False: the supervisor has yet to answer. */
/* Gives the source (NAME@RANDOM) of the present or the last mount. False: the slot records no mount. */
bool slot_source(const struct slot *s, char ret_source[static NAME_MAX + 1]);
bool slot_is_mounted(const struct slot *s); /* True if a mount with that source is at the mount point. */
bool slot_serves(const struct slot *s);     /* True if mounted, and the supervisor is not ending the mount. */

#endif
