/* Copies use the bandwidth that programs leave (P138). Moves and the copies to new members share this pacing.
 *
 * A copy consists of *pieces*. A piece is *open* from its start until its receiver has stored it. */
#ifndef RGKV_NODE_PACING_H
#define RGKV_NODE_PACING_H

#include "node/node.h"

/* ---- are programs at work? ----
 *
 * Programs are *busy* at a node while their requests wait for it more than half of the time. A copy can only lengthen
 * those waits, so programs that wait less keep at least half of their speed beside a copy that never rests. */

#define DEMAND_LASTS_US 1000000u /* Programs count as busy for this long after their last request. */

struct demand {              /* One for each node. */
    uint64_t credit_ends_us; /* When the credit from the waits at this node has run down. */
    uint64_t trial_until_us; /* The end of the present trial (pacing.c), unless another request follows. */
    uint64_t trial_limit_us; /* Its latest end. */
    uint64_t next_trial_us;
    uint64_t peers_until_us; /* Programs are busy at another node of one of its shard groups until then. */
};

void demand_note_wait(struct node *n, uint64_t waited_us); /* A program's read or write gets its reply now. */
void demand_heard(struct node *n, const struct msg_raft *m);
bool demand_is_here(const struct node *n); /* Programs are busy at this node. */
bool demand_is_near(const struct node *n); /* Programs are busy at this node, or at one that shares a group with it. */

/* ---- one copy ---- */

#define PACING_STEADY_PIECES 4u

enum pacing_mode {
    PACING_FULL,   /* No program is busy: the whole window may be open. */
    PACING_STEADY, /* Programs are busy, but the copy must not fall behind: PACING_STEADY_PIECES may be open. */
    PACING_YIELD,  /* Programs are busy: a burst, the wait until it is stored, and a rest of twice that time. */
};

struct pacing {          /* {0} is ready for a burst of one piece. */
    unsigned doublings;  /* A burst has 2^doublings pieces. */
    unsigned bursts;     /* The number of finished bursts. */
    unsigned hold;       /* Bursts until the next attempt to double. */
    bool yields;         /* The last call of pacing_allow() had PACING_YIELD. */
    unsigned started;    /* Pieces of the running burst. */
    uint64_t began_us;   /* Start of that burst. */
    uint64_t single_us;  /* The usual duration of a burst of one piece. 0: unknown. */
    uint64_t resumes_us; /* End of the rest. */
};

struct pacing_input {
    enum pacing_mode mode;
    unsigned open, window; /* Pieces that are open now, and at most. */
    unsigned other_copies; /* They share the time with this copy, so its rests are longer. */
    uint64_t now_us;
};

/* Returns how many pieces may start now. A burst ends at the first call that finds it stored. */
unsigned pacing_allow(struct pacing *p, const struct pacing_input *in);
void pacing_start(struct pacing *p, unsigned pieces, uint64_t now_us);
uint64_t pacing_rest_us(uint64_t burst_us);

#endif
