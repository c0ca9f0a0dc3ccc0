/* Applies committed entries to the state machine, and replies to their waiters. */
#ifndef RGKV_NODE_APPLY_H
#define RGKV_NODE_APPLY_H

#include "node/node.h"

struct applied { /* The last applied entry. */
    uint64_t index, term;
    struct raft_config config; /* The configuration in force there. */
    struct buf row;            /* All of it, encoded as the table's row `applied`. */
};
struct apply_queue { /* Committed entries that are not applied yet. The queue holds a reference to each payload. */
    struct raft_entry *entries;
    unsigned head, n, cap;
    uint64_t bytes; /* Size of the payloads. */
};

enum rgkv_err apply_read_position(struct replica *r); /* Reads the row `applied`. */
/* Reads the row `applied` and opens the state machine over r->table. Takes `opened`, which may be NULL. */
enum rgkv_err apply_open_machine(struct node *n, struct replica *r, struct kv *opened);
void apply_enqueue(struct replica *r, const struct raft_ready *ready);
bool apply_ready(const struct replica *r);          /* True if the next entry can be applied now. */
void apply_turn(struct node *n, struct replica *r); /* Applies a bounded run of entries. Requires apply_ready(). */
bool apply_overflows(const struct replica *r);      /* True if the queue is so long that new entries must be dropped. */
void apply_tick(struct node *n, struct replica *r); /* Tells pipeline_tick() whether the table holds entries up. */
void apply_drop_queue(struct replica *r);           /* For a state machine that is being closed. */
void apply_release(struct replica *r);
void applied_row_encode(struct buf *out, uint64_t index, uint64_t term, const struct raft_config *config);
enum rgkv_err applied_row_decode(struct bytes row, uint64_t *ret_index, uint64_t *ret_term,
                                 struct raft_config *ret_config);

#endif
