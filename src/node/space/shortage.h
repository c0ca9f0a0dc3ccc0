/* A follower whose disk has run out of space, and how it recovers (P95). withhold.h has the leader's side.
 *
 *     short of room ──the groups' data fits again──▶ wants a raft snapshot ──▶ rebuilt in place (P67)
 *     no free byte  ──the groups' data fits again──▶ its copy must go      ──▶ replaced by the controller (P68)
 *
 * The log cannot bring such a follower back: the deletions that would make room come after entries for which it has no
 * room. */
#ifndef RGKV_NODE_SHORTAGE_H
#define RGKV_NODE_SHORTAGE_H

#include "node/node.h"

#define SHORTAGE_WAIT_US 10000000u /* Longer than the temporary shortage that a compaction causes. */
#define SHORTAGE_STUCK_US 30000000u

struct shortage {
    uint64_t heard_us;       /* Time of the leader's last MSG_ROOM. */
    uint64_t since_us;       /* The disk has been short of room since then. 0: it is not. */
    uint64_t stuck_since_us; /* The disk has refused the replica's writes since then. 0: it does not. */
    uint64_t data_bytes;     /* This copy's data size, as in MSG_ROOM. Kept while the state machine is closed. */
    int64_t gain_bytes;      /* The disk space that replacing this copy by the leader's data would free. */
    bool copy_must_go;       /* Reported to the controller, which then replaces the member. */
};

bool shortage_on(struct msg_disk disk); /* True if the disk is too full to take further entries. */
void shortage_receive(struct node *n, struct replica *r, const struct msg_room *m);
void shortage_tick(struct node *n, struct replica *r); /* In any state of the replica. */

#endif
