/* What the files of this folder share. Times are mount_boot_us(), as those of leases. */
#ifndef RGKV_FUSE_KERNEL_STATE_H
#define RGKV_FUSE_KERNEL_STATE_H

#include "fuse/shared/kernel/grants.h"
#include "fuse/shared/kernel/timeouts.h"
#include "fuse/core/call/notifier.h"
#include "fuse/shared/open/state.h"
#include "kv/cache/read_lease.h"

struct open_recalls {
    uint64_t newest_id; /* To acknowledge. 0: no recall is open. */
    uint64_t lapse_us;  /* The acknowledgement must not come earlier. */
    uv_timer_t timer;
};

/* The timeouts in the reply that is about to be sent. */
struct unsent_reply {
    uint64_t given_us; /* When the leases were checked. 0: the reply has no timeout. */
    uint64_t ino;      /* The file whose attributes have a timeout, or 0. */
    bool is_root;      /* The attributes are those of the cluster's root, which has no grant. */
    bool names_file;
    uint64_t name_key;                      /* The lease key of `name`. */
    char name[KEY_COMPONENT_BYTES_MAX + 1]; /* "": no name has a timeout. */
};

struct timeouts {
    struct mount *m;
    struct unsent_reply reply;
    struct grants grants;
    uint64_t until_us; /* The latest end of any timeout. 0: none was ever given. */
    struct notifier *notifier;
    unsigned batches; /* That the notifier has not finished. */
    struct open_recalls recalls;
    unsigned removals; /* Calls in progress that remove names. */
    uint64_t moved_us; /* The last timeouts_directory_moved(). */
    bool suspended, closed;
};

/* The lease that covers a name. */
static inline uint64_t lease_key_of_name(const struct inode *dir, struct bytes name)
{
    return inode_is_top(dir) ? lease_key_of_root_name(name) : dir->ino;
}

static inline struct grant *grant_of_name(const struct timeouts *t, const struct inode *dir, const char *name)
{
    return grants_find(&t->grants, lease_key_of_name(dir, bytes_str(name)), bytes_str(name));
}

/* The time by which even a timeout that the kernel started late is over. */
static inline uint64_t lapse_of(uint64_t until_us) { return until_us ? until_us + READ_LEASE_KERNEL_MARGIN_US : 0; }

/* Never blocks. It is enough for an inode that a call in progress keeps in the kernel. */
static inline void drop_attributes_now(const struct timeouts *t, uint64_t ino)
{
    struct grant *g = grants_find(&t->grants, ino, BYTES_EMPTY);
    if (!g || !g->timed)
        return;
    (void)fuse_lowlevel_notify_inval_inode(t->m->fuse, g->node_id, -1, 0); /* ENOENT: the kernel has forgotten it. */
    g->timed = false;
    g->lookup_dir = 0;
}

void recall_late_reply(struct timeouts *t, const struct unsent_reply *r); /* Takes back the timeouts of a sent reply. */
void recall_send_batch(struct timeouts *t); /* Sends what was collected in the notifier. */

#endif
