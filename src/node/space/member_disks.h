/* The free space on the disks of a group, as its leader knows it from the members' messages (V12, V13). */
#ifndef RGKV_NODE_MEMBER_DISKS_H
#define RGKV_NODE_MEMBER_DISKS_H

#include "base/disk_marks.h"
#include "node/node.h"

struct member_disks {
    struct member_disk {
        uint64_t member;
        struct msg_disk disk;
        bool full;     /* The member refuses writes that need space. */
    } at[MEMBERS_MAX]; /* Indexed like the members of the raft configuration. */
};

struct msg_disk member_disks_report(const struct node *n, const struct replica *r); /* For a message of `r`. */
void member_disks_heard(struct replica *r, const struct msg_raft *m);
struct msg_disk member_disks_of(const struct replica *r, uint64_t member); /* The last report, or all zeros. */

/* True if the free space of any member, voter or not, is below the mark. */
bool member_disks_any_below(const struct node *n, const struct replica *r, enum disk_mark mark);

/* Each result below holds on a majority of the voters, counting only members that can store entries now. For the marks
 * below the low-water mark it also holds on the leader's own disk. At the low-water mark it need not, because a full
 * leader transfers its leadership (P29). A disk that is not measured yet counts as unlimited. */
uint64_t member_disks_room(const struct node *n, const struct replica *r, enum disk_mark mark); /* Free above `mark`. */
uint64_t member_disks_share(const struct node *n, const struct replica *r); /* A volume's room for accepted changes. */
uint64_t member_disks_promise(const struct node *n, const struct replica *r); /* A volume's room for growth. */
/* The most that returning space (P96) will add to the room above the low-water mark. */
uint64_t member_disks_returning(const struct node *n, const struct replica *r);

#endif
