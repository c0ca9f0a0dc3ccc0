/* A replica's log writes, one batch at a time. */
#ifndef RGKV_NODE_PIPELINE_H
#define RGKV_NODE_PIPELINE_H

#include "node/node.h"

struct batch { /* One write of the log, and the messages that may be sent once it is durable. */
    struct wal_batch wal;
    struct buf frames;
    struct held_frame *held;
    unsigned n_held, held_cap;
};
struct pipeline {
    struct batch batches[2];
    unsigned filling; /* Index of the batch that takes new entries. */
    bool committing;  /* The other batch is being written, since committing_us. */
    bool disk_full;   /* That write waits for space. */
    uint64_t committing_us;
    unsigned stale_slots;               /* The slots of the seal that lack the last batch. */
    uint64_t seal_us;                   /* Time to write the next such slot. */
    uint64_t stalled_us, stalled_index; /* Time (0: none) since which the table blocks the entry after this index. */
    bool drops_entries;                 /* So many entries wait for the table that no more are taken. */
};

/* Sends the messages that need no sync. Adds the entries and the other messages to the filling batch. */
void pipeline_take(struct node *n, struct replica *r, const struct raft_ready *ready);
void pipeline_commit(struct node *n, struct replica *r); /* Writes the filling batch, unless a write is in flight. */
void pipeline_committed(struct node *n, struct replica *r, const struct node_input *i);
bool pipeline_is_idle(const struct replica *r); /* True if no write is in flight or due. */
void pipeline_tick(struct node *n, struct replica *r, bool apply_stalled, bool drops_entries);
void pipeline_seal_tick(struct node *n, struct replica *r);
uint64_t pipeline_seal_deadline_us(const struct node *n, const struct replica *r);
void pipeline_release(struct replica *r);

#endif
