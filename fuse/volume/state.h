/* What the files of this folder share. */
#ifndef RGKV_FUSE_VOLUME_STATE_H
#define RGKV_FUSE_VOLUME_STATE_H

#include "base/staging_name.h"
#include "client/volume/volume.h"
#include "fuse/core/call/call.h"
#include "fuse/core/state/notify.h"
#include "fuse/volume/dir_streams.h"
#include "net/net_driver.h"

#define KEPT_FOR_EVER_S 1e9 /* The kernel's timeout for names and attributes. */

/* The files that the kernel should forget (caches.c). */
struct eviction {
    uint64_t ids[PRUNE_IDS_MAX]; /* Those that are not sent yet. */
    unsigned n_ids;
};

struct volume_mount {
    struct mount *m;
    struct volume *volume;
    struct net_driver driver;
    uv_timer_t wakeup;       /* Runs only before the mount serves. main.c closes it with all other handles. */
    uint64_t cache_bytes;    /* The limit that the volume has. */
    struct writers *writers; /* setid.h */
    struct dir_streams dir_streams;
    struct eviction eviction;
};

static inline struct volume_mount *volume_mount_of(fuse_req_t req)
{
    return ((struct mount *)fuse_req_userdata(req))->volume;
}

/* The kernel's id of a file is its stored number, except for the root. */
static inline uint64_t ino_of_id(const struct volume_mount *vm, uint64_t id)
{
    return id == INODE_ROOT ? volume_root(vm->volume) : id;
}

static inline uint64_t id_of_ino(const struct volume_mount *vm, uint64_t ino)
{
    return ino == volume_root(vm->volume) ? INODE_ROOT : ino;
}

/* True if a restore extracts a backup into the volume. The mount then has no virtual trees, because the backup may have
 * any name. */
static inline bool is_of_restore(const struct volume_mount *vm)
{
    return staging_is_of_restore(bytes_str(vm->m->options->volume));
}

/* The name belongs to the control tree, whatever the store has there. */
static inline bool is_control_name(const struct volume_mount *vm, uint64_t dir_id, const char *name)
{
    return dir_id == INODE_ROOT && !strcmp(name, CONTROL_DIR) && !is_of_restore(vm);
}

#endif
