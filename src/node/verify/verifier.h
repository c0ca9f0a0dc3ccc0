/* The controller's leader carries out verification (ctrl/verify/verify.h): one check at a time, then its verdicts. */
#ifndef RGKV_NODE_VERIFIER_H
#define RGKV_NODE_VERIFIER_H

#include "base/progress.h"
#include "node/verify/checker.h"

struct verifier {
    uint64_t run;
    struct checker checker;
    uint64_t next_us;        /* Next round of requests. */
    uint64_t proposed_index; /* Of the last command. Nothing is decided until it is applied. */
    uint64_t trust_clock_us; /* Till then a wall clock that is far behind starts no run. 0: it is not behind. */
    struct progress_meter meter;
};

void verifier_tick(struct node *n, struct replica *r); /* For group 0; also after it has applied entries. */
void verifier_reply(struct node *n, const struct msg_verify_reply *m);
void verifier_step_down(struct node *n, struct replica *r);

#endif
