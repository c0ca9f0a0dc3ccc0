/* How much room the cluster has, for statfs: from the nodes' reports (the lines of /.ctrl/nodes). The room includes the
 * space that deleted data will give back (node/disk/returning.h). Pure. */
#ifndef RGKV_FUSE_SPACE_H
#define RGKV_FUSE_SPACE_H

#include "base/bytes.h"

#define SPACE_FRESH_US 1000000u /* An older report is asked for again. */

struct space {
    uint64_t total, free; /* In bytes of values. 0: no report has arrived yet. */
    uint64_t max, used;   /* Of the directory that is mounted, if it has a limit; else 0. */
    uint64_t heard_us;
};
/* What statfs tells: the smaller of both rooms. */
void space_seen(const struct space *s, uint64_t *ret_total, uint64_t *ret_free);

/* The disks of the nodes that hold data. {0} is empty. */
struct space_disks {
    struct space_disk *disks;
    unsigned n, room;
    struct space_stamp *stamps;
    unsigned n_stamps, stamps_room;
};
bool space_disks_parse(struct bytes nodes, struct space_disks *d); /* False: it names no disk, and `d` is unchanged. */
void space_disks_copy(const struct space_disks *d, struct space_disks *ret_copy);
void space_disks_release(struct space_disks *d);
/* Appends the data of a KV_TIME that asks the group for newer deletions. Nothing if no node has a stamp for it. */
void space_disks_stamps(const struct space_disks *d, uint64_t gid, struct buf *out);
void space_disks_add(struct space_disks *d, uint64_t gid, struct bytes reply); /* Takes the data of the reply. */

/* Sets `total` and `free`, unless there is no disk. `copies` is the number of a group's members, at least 1. If each
 * node has all data, writes end when no majority of the members answers and has room, so the disk that completes that
 * majority counts. With more nodes, the sum is divided by `copies`. */
void space_count(const struct space_disks *d, unsigned copies, struct space *ret_s);
bool space_parse(struct bytes nodes, unsigned copies, struct space *ret_s); /* Both steps. False: nothing is set. */

#endif
