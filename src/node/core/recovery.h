/* A node's part of the recovery after a lost majority (P34); ctrl/recovery.h draws it. */
#ifndef RGKV_NODE_RECOVERY_H
#define RGKV_NODE_RECOVERY_H

#include "node/node.h"

struct recovery_order { /* The last order of `rgkvfs recover` that a replica has obeyed. Kept when it halts. */
    uint64_t ticket;
    uint64_t newest_history; /* Among the copies of the group. The id of the new recovery exceeds it. */
    bool is_chosen;          /* All other members have stepped aside or are given up. It counts while `alone` is set. */
    bool gives_blocks_up;    /* As after `rgkvd --salvage` (P135). */
    bool has_failed;         /* The chosen replica has halted on damage. */
    uint64_t begun_us;       /* When the replica became the only member. */
};

/* Makes the replica the only member of its group. The entries that begin the recovery are logged together with that. */
void recovery_go_on_alone(struct node *n, struct replica *r);

/* Clears the order to continue alone, in the manifest too. */
void recovery_end(struct node *n, struct replica *r);
/* Notes in the manifest the last recovery that the state machine has applied, if the replica has one open. */
void recovery_follow_history(struct node *n, struct replica *r);

uint64_t recovery_ids_sum(const struct ctrl_view *v); /* It changes whenever a group is recovered or abandoned. */

#endif
