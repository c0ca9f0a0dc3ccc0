/* The room on the disks of a group, as its leader knows it from the members' messages (V12, V13). */
#ifndef RGKV_NODE_MEMBER_DISKS_H
#define RGKV_NODE_MEMBER_DISKS_H

#include "base/disk_marks.h"
#include "node/node.h"

struct member_disks {
    struct member_disk {
        uint64_t member;
        struct msg_disk disk;
        bool full;     /* Older releases report only this. */
    } at[MEMBERS_MAX]; /* By the member's place in the configuration. */
};

struct msg_disk member_disks_report(const struct node *n, const struct replica *r); /* For a message of `r`. */
void member_disks_heard(struct replica *r, const struct msg_raft *m);
struct msg_disk member_disks_of(const struct replica *r, uint64_t member); /* Its last report, or all zeros. */

/* Only members that store now count.
 * Each result holds for the disks of a majority. Below the low-water mark it also holds for the leader's own: above it,
 * a full leader would hand over (P29). A disk that is not measured yet has no bound. */
uint64_t member_disks_room(const struct node *n, const struct replica *r, enum disk_mark mark); /* Bytes above it. */
uint64_t member_disks_share(const struct node *n, const struct replica *r); /* A volume's room for accepted changes. */
uint64_t member_disks_promise(const struct node *n, const struct replica *r); /* The same, as far as it may grow. */

#endif
