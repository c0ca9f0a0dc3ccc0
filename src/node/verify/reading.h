/* A member's part of a check (ctrl/verify/verify.h): it snapshots its table at the check's entry, and computes the
 * digests at the rate that the controller's leader asks for. */
#ifndef RGKV_NODE_READING_H
#define RGKV_NODE_READING_H

#include "node/node.h"

enum reading_phase {
    PHASE_IDLE,
    PHASE_AWAITS_SAVE, /* The entry is applied. The next one waits until a save has begun. */
    PHASE_SAVING,      /* That save brings the table exactly to the entry. */
    PHASE_READING,     /* `digest` has the snapshot. */
    PHASE_MENDING,     /* The snapshot is freed. The result waits until the mender has tried each bad row. */
};

struct reading {
    enum reading_phase phase;
    uint64_t id;                 /* Of the last check whose entry was applied. */
    struct verify_check request; /* The last request. It may come before its entry. */
    uint64_t conn;               /* Connection of that request. */
    uint64_t expires_us;         /* Without a request by then, the snapshot is freed. */
    struct verify_reading result;
    struct digest *digest;
    struct digest *stepping; /* In a NODE_DIGEST. It differs from `digest` if its check was dropped meanwhile. */
    uint64_t next_step_us;   /* It outlasts a check, so that small checks keep the rate, too. */
    uint64_t paced_bytes;    /* The digest's `disk_bytes` that `next_step_us` includes. */
    uint64_t snapshot_us;    /* When the snapshot was taken. */
    uint64_t mend_job;       /* PHASE_MENDING: the number of the mender's job at the last tick. */
    bool found_damage;
    uint64_t proposed_id, proposed_term; /* The leader's last KV_VERIFY or REPAIR_CHECK. */
};

void reading_request(struct node *n, struct replica *r, uint64_t conn, const struct verify_check *check);
void reading_applied(struct node *n, struct replica *r, uint64_t id, uint64_t index); /* The entry ends its run. */
static inline bool reading_holds_apply(const struct reading *g) { return g->phase == PHASE_AWAITS_SAVE; }
void reading_tick(struct node *n, struct replica *r); /* Also after a run of entries, and after a save. */
void reading_stepped(struct node *n, struct replica *r, const struct node_input *i);
uint64_t reading_deadline_us(const struct node *n, const struct replica *r);
void reading_conn_closed(struct replica *r, uint64_t conn);
void reading_release(struct replica *r); /* Before the table is closed, and with no NODE_DIGEST in flight. */

#endif
