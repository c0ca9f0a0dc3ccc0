/* The users of a volume's mount, as the engines have named them. The caller holds the slot's lock. Errors are IO. */
#ifndef RGKV_FUSE_PLUGIN_ATTACH_USERS_H
#define RGKV_FUSE_PLUGIN_ATTACH_USERS_H

#include "fuse/plugin/attach/slot.h"

struct users {
    bool any;
    bool engine_runs; /* An engine's process that has added one of these users still exists. */
    uint64_t used_us; /* When a user last came, went or was seen, by clock_now_us(). */
    uint64_t ino;     /* The inode number of the mounted directory. */
};

struct users users_of(const struct slot *s);
MUST_USE enum rgkv_err users_reset(const struct slot *s, uint64_t ino, struct buf *why); /* For a new mount. */
/* `id` is any UTF-8. Without `counted`, one users_remove() undoes all additions of that ID. `engine` 0: unknown. */
MUST_USE enum rgkv_err users_add(const struct slot *s, const char *id, bool counted, pid_t engine, struct buf *why);
bool users_remove(const struct slot *s, const char *id); /* Returns true if no user is left. */
void users_note_use(const struct slot *s);

#endif
