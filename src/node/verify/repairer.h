/* The controller's leader repairs damaged copies (ctrl/repair/damages.h): it logs what the nodes report, audits one
 * group at a time, and sends the committed orders. */
#ifndef RGKV_NODE_REPAIRER_H
#define RGKV_NODE_REPAIRER_H

#include "ctrl/repair/repair_audit.h"
#include "node/verify/checker.h"

struct repairer {
    struct repair_audit audit;
    struct checker checker;
    struct progress_meter meter;
    bool has_audited;        /* This leader has worked on an audit. */
    uint64_t save_us;        /* The audit is saved after the next check that ends from then on. */
    uint64_t next_us;        /* Next round. */
    uint64_t proposed_index; /* Log index of the last command. Nothing is decided until that entry is applied. */
};

static inline bool repairer_audits(const struct repairer *p) { return p->audit.checked != NULL; }
void repairer_elected(struct node *n, struct replica *r);
void repairer_tick(struct node *n, struct replica *r); /* For group 0; also after it has applied entries. */
void repairer_reply(struct node *n, const struct msg_verify_reply *m);
void repairer_step_down(struct node *n, struct replica *r);

#endif
