/* Holds a change back until the leader has read the stored bytes that the change may need (kv/bad_chunks.h).
 *
 * A change waits for a prefetch, for the repair of a bad row, for an unapplied entry that diverts it, or for a hold
 * (hold_gate.h). It is then checked again from the start, and logged in the same step. Other changes may
 * therefore overtake it. */
#ifndef RGKV_NODE_PRECHECK_H
#define RGKV_NODE_PRECHECK_H

#include "node/core/pending.h"
#include "node/disk/prefetch.h"

struct precheck {
    struct unapplied *ahead; /* NULL unless the replica leads. */
    struct pending_list held;
    uint64_t held_bytes;
    enum rgkv_err verdict; /* Of the last check. */
};

typedef enum rgkv_err precheck_proposer(struct node *n, struct replica *r, uint64_t conn, uint64_t request_id,
                                        const struct kv_request *q);

/* Calls `propose` now or after the check. The caller sends a returned error; this file sends a later error. */
enum rgkv_err precheck_propose(struct node *n, struct replica *r, uint64_t conn, uint64_t request_id,
                               const struct kv_request *q, precheck_proposer *propose);
prefetch_reader precheck_stat_file; /* Reads the attributes of the file that a change addresses. */
/* Records a step of a rename or a transaction that the leader has just logged on its own. */
void precheck_note_step(struct replica *r, const struct kv_request *q);
void precheck_prefetched(struct replica *r, uint64_t job);
void precheck_resume(struct node *n, struct replica *r); /* Tries the held changes again. */
void precheck_elected(struct node *n, struct replica *r);
void precheck_step_down(struct node *n, struct replica *r);

#endif
