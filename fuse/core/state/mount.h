/* What the core, the virtual trees and both file systems share. Each file system has a struct of its own for the rest.
 * main.c makes it and tears it down; everything runs on the one thread of the loop. */
#ifndef RGKV_FUSE_MOUNT_H
#define RGKV_FUSE_MOUNT_H

#define FUSE_USE_VERSION 314
#include <fuse_lowlevel.h>
#include <uv.h>

#include "client/lock/locker.h"
#include "fuse/core/state/errlog.h"
#include "fuse/core/inode/inode.h"
#include "fuse/core/state/opstats.h"
#include "fuse/host/options.h"
#include "fuse/core/state/fail_fast.h"
#include "fuse/core/state/kernel_cache.h"
#include "fuse/core/state/dir_offsets.h"
#include "fuse/core/state/space.h"
#include "net/net_client.h"

#define XATTR_CLEARS_SETGID (1 << 16) /* Beside XATTR_CREATE and XATTR_REPLACE (init_acls.h). */

struct mount_stats {
    uint64_t requests, replies, errors, interrupted;
    uint64_t extent_reads, extent_read_failures; /* V17 */
    uint64_t round_trips;          /* questions to the cluster on behalf of operations */
    uint64_t reads, read_bytes, writes, write_bytes, commits, commit_failures;
    uint64_t kernel_requests;      /* all that was read from /dev/fuse */
    uint64_t polls, poll_hits;     /* polling.h */
    uint64_t lock_visits;          /* Open files without pages that locks have visited (lock/refresh.c). */
};

struct mount {
    uv_loop_t *loop;
    struct options *options;       /* main.c's */
    struct net_client *client;
    struct session *session;
    struct fuse_session *fuse;     /* the session's, for notifications */
    struct inodes inodes;
    struct errlog errors;
    struct mount_stats stats;
    struct opstats opstats;
    struct events *events;
    struct health *health;
    struct fail_fast fail_fast;
    struct space space;
    struct space_disks disks;      /* as of space.heard_us */
    uint64_t space_waited_us;      /* when the last wait for disk space ended */
    struct dir_offsets dir_offsets;
    uint32_t nshards;              /* of the cluster, known before anything is mounted */
    uint64_t started_us;
    int64_t started_ns;            /* wall clock */
    uid_t uid;                     /* who mounted it: administers the cluster, whoever owns the root */
    gid_t gid;
    dev_t device;                  /* that stat shows for this mount */
    uint32_t generation;           /* random: of the ids that are valid during this mount only (inode/inode.h) */
    uint32_t stored_generation;    /* of the store's numbers; 0 until mount_stored_generation() has chosen it */
    bool request_clears_suid;      /* the kernel asks that the request being dispatched clear setuid and setgid */
    struct root *root;             /* the attributes of the root (call/root.h) */
    struct snapshots *snapshots;   /* snapshot/snapshot.h; NULL until it is needed */
    struct watch_nodes *watch_nodes; /* watch/watch.h; NULL until it is needed */
    struct call *calls;            /* under way; a list by call.h */
    struct invites *invites;       /* control/invite_file.h; NULL until it is needed */
    uint64_t last_call;
    struct interrupts *interrupts;
    struct notifier *notifier;     /* call/notifier.h; NULL when the mount ends */
    struct locker *locker;         /* flock and fcntl, of all files */
    struct kernel_cache cache;
    struct shared_mount *shared;   /* shared/open/state.h; a volume's mount has it, too */
    struct volume_mount *volume;   /* volume/driver.h; NULL on a shared mount */
    char *volume_loss;             /* Why the volume was lost, or NULL. */
    struct extent_reader *extent_reader; /* extents/extent_reader.h */
    const char *extent_reason;     /* client/extents/extents.h; NULL before the first large read. */
    struct buf embedded_death;     /* The last log line of the embedded node when it last died, or empty. */
    bool lists_attributes;         /* The kernel sends READDIRPLUS in place of READDIR. */
    struct parked *parked;         /* calls that wait for what others do (park.h) */
    bool control_forgotten;        /* the kernel must learn the names of the control tree again (session.c) */
    bool stopping;
};

uint32_t mount_format(const struct mount *m);  /* of the cluster (base/format.h) */
uint64_t mount_now_us(const struct mount *m);  /* monotonic */
void mount_record(struct mount *m, const char *op, int number, const char *sentence); /* into /.ctrl/error, no path */
uint64_t mount_boot_us(void);                  /* for the locker: it also runs while the machine is suspended */
int64_t mount_wall_ns(void);

#define GENERATION_OF_OLD_CLUSTERS 1u /* Of the clusters that were founded before release 0.16.0. */

/* Returns the generation of all files of the store. It never changes during a mount, not even at an upgrade in place,
 * because the kernel fails the open files of an inode whose generation has changed. */
uint32_t mount_stored_generation(struct mount *m);

/* Returns the generation that goes with a node id in replies. A file handle consists of the id and the generation, and
 * must never match another file. An id that this mount made up names another file after a remount, so it gets the
 * mount's generation. An inode number of the store names another file in another cluster, so it gets the cluster's
 * generation. The kernel fixes the root's generation at 0. */
static inline uint64_t mount_generation_of(struct mount *m, uint64_t id)
{
    return id == INODE_ROOT ? 0 : id >= INODE_STORED_MIN ? mount_stored_generation(m) : m->generation;
}

/* Makes the client's cache follow the options. A mount that is stopping gives its read leases back. */
void mount_configure_cache(struct mount *m);
struct cache_stats mount_cache_stats(const struct mount *m);

/* True if the kernel checks permissions (default_permissions). False only for root's mount without allow_other, if a
 * release before 0.17.0 has mounted it. */
static inline bool mount_kernel_checks_modes(const struct mount *m)
{
    const struct options *o = m->options;
    return o->checks_modes || o->allow_other || m->uid != 0 || strstr(o->kernel, ",default_permissions");
}

#endif
