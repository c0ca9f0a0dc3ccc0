/* Two live processes with one node id, as after a machine was cloned: the accepted one stays, the other stops (P60). */
#ifndef RGKV_NODE_IDENTITY_H
#define RGKV_NODE_IDENTITY_H

#include "ctrl/plan/plan_addresses.h"
#include "ctrl/plan/plan_duplicates.h"
#include "node/node.h"

struct identity_claim {         /* A process that claims a node id, and is neither accepted nor refused yet. */
    struct boot_epoch epoch;    /* Its newest epoch. */
    char known[ADDR_BYTES_MAX]; /* The address at which the node is known. The probes go there. */
    char from[ADDR_BYTES_MAX];  /* The claimant's address, as `status` names it. */
    uint64_t conn;              /* The connection of its last announcement. 0: the claimant is this process. */
    uint64_t request_id;        /* The id of the probes. */
    uint64_t probe_next_us;
    unsigned probes_left;
};

struct identity {
    struct identity_claim *claims;
    unsigned n_claims, claims_cap;
    bool moved;                        /* The data directory was last used at another address. */
    char holder[ADDR_BYTES_MAX];       /* The address of the process that this one yields to, or "". */
    struct plan_duplicates duplicates; /* The refused processes that this node has heard of, for `status`. */
    struct plan_addresses addresses;   /* The same for new addresses. */
};

/* Prepares the start of a data directory that was last used at another address, and updates the manifest's
 * controllers. */
void identity_move(struct node *n);
/* True if the process is about to end or restart. It then takes only MSG_IDENTITY and MSG_BOOT_EPOCHS. */
bool identity_stands_by(const struct node *n);
void identity_receive(struct node *n, uint64_t conn, const struct msg *m);
void identity_receive_epochs(struct node *n, const struct node_input *i); /* Takes a MSG_BOOT_EPOCHS. */
/* False if the poll with this report must be ignored, because its sender may be a copy. */
bool identity_admit_report(struct node *n, uint64_t conn, const struct ctrl_report *r);
void identity_manifest_saved(struct node *n);
void identity_tick(struct node *n);
uint64_t identity_deadline_us(const struct node *n);
void identity_release(struct identity *id);

#endif
