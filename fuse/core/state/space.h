/* How much room the cluster has, for statfs: from the nodes' reports (ctrl_print_disks()). The room includes the
 * space that deleted data will give back (node/space/returning.h). Pure. */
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

/* The disks of the nodes that hold data, or that growth may use. {0} is empty. */
struct space_disks {
    struct space_disk *disks;
    unsigned n, room;
    struct space_replica *replicas; /* Sorted by group. */
    unsigned n_replicas, replicas_room;
    unsigned growth_copies; /* The copies that growth keeps. 0: growth is off. */
    uint64_t missing_bytes; /* With growth: the size of the copies that groups still lack. */
};
bool space_disks_parse(struct bytes nodes, struct space_disks *d); /* False: it names no disk, and `d` is unchanged. */
void space_disks_copy(const struct space_disks *d, struct space_disks *ret_copy);
void space_disks_release(struct space_disks *d);
/* Appends the data of a KV_TIME that asks the group for newer deletions. Nothing if no node has a stamp for it. */
void space_disks_stamps(const struct space_disks *d, uint64_t gid, struct buf *out);
void space_disks_add(struct space_disks *d, uint64_t gid, struct bytes reply); /* Takes the data of the reply. */

/* Sets `total` and `free` for the group `gid`, unless there is no disk. A group without reports, such as 0, stands for
 * the whole cluster. `copies` is the number of a group's members, at least 1.
 *
 * If each node has all data, the disk that completes a majority with room counts, because writes end there. Otherwise
 * only room for all copies counts: in the groups as they are, or for the whole cluster as growth can arrange them. */
void space_count(const struct space_disks *d, unsigned copies, uint64_t gid, struct space *ret_s);
/* space_disks_parse(), then space_count(). False: nothing is set. */
bool space_parse(struct bytes nodes, unsigned copies, uint64_t gid, struct space *ret_s);

struct group_room {
    enum group_fill {
        FILL_UNKNOWN,     /* No majority of the members reports. */
        FILL_FULL,        /* The group refuses writes. */
        FILL_NEARLY_FULL, /* Each majority has a nearly full disk. */
        FILL_AMPLE,
    } fill;
    uint64_t bytes; /* The room on the fullest disk of the members that report. */
};
struct group_room space_of_group(const struct space_disks *d, unsigned members, uint64_t gid);

#endif
