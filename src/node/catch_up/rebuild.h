/* Receives a raft snapshot range by range, and replaces the replica's table in place (P63, P64). */
#ifndef RGKV_NODE_REBUILD_H
#define RGKV_NODE_REBUILD_H

#include "node/space/rebuild_room.h"

enum rebuild_phase {
    REBUILD_NONE,
    REBUILD_CLOSING, /* Raft takes no more entries. The state machine finishes its work. */
    REBUILD_MARKING, /* The mark of a new pass is being written. */
    REBUILD_REPLACING,
    REBUILD_WAITING,    /* No pass runs: the member has restarted, or has refused one. */
    REBUILD_UNMARKING,  /* All ranges match. */
    REBUILD_INSTALLING, /* The table is whole. The log must begin after it. */
};

enum slot_state { SLOT_FREE, SLOT_LISTED, SLOT_DIFFERS, SLOT_HAS_ROWS, SLOT_TO_EMPTY, SLOT_FINISHED };

struct rebuild_slot {
    enum slot_state state;
    struct range range;
};

struct rebuild {
    enum rebuild_phase phase;
    struct mark mark; /* As last written, or about to be. */
    uint64_t leader;  /* The sender of mark.pass. */
    struct buf applied;
    uint64_t attempt, probe, next; /* These five are as in struct msg_range_reply. */
    struct buf cursor;
    bool empty;
    struct rebuild_slot *slots; /* A ring of RANGE_WINDOW, from the first pass on. */
    unsigned n_slots;           /* The slots from range `next` + n_slots on are free. */
    struct range_job job;
    uint64_t job_number;     /* 0: no job runs. */
    uint64_t again_us;       /* No job starts before this time. */
    uint64_t cursor_due_us;  /* Earliest time for the next cursor. */
    uint64_t received_bytes; /* Rows that were sent since the rebuild began, or the node started. */
    struct rebuild_room room;
};

/* Reads the mark. NOT_FOUND: the table is whole. */
MUST_USE enum rgkv_err rebuild_load(struct node *n, struct replica *r);
void rebuild_receive(struct node *n, struct replica *r, const struct msg_range *m); /* Raft has accepted it. */
void rebuild_job_done(struct node *n, struct replica *r, const struct node_input *i);
void rebuild_installed(struct node *n, struct replica *r, const struct node_input *i);
void rebuild_tick(struct node *n, struct replica *r); /* In any state of the replica. */
uint64_t rebuild_deadline_us(const struct node *n, const struct replica *r);
void rebuild_release(struct replica *r);

#endif
