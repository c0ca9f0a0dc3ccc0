/* One attempt of `rgkvfs recover` (P147). Pure: the command and the simulator supply the time and the network.
 *
 *     the run                                        each node (node/recover.h)
 *     RECOVER_DESCRIBE ────────────────────────────▶ replies with its state, as it does to each message below
 *     RECOVER_INSPECT, for groups that are down ───▶ reads the copy's files
 *        the user confirms the plan (plan.h)
 *     RECOVER_STEP_ASIDE, to each other copy ──────▶ marks the copy as old, durably
 *     RECOVER_CONTINUE, to the survivor ───────────▶ gives the missing nodes up, and continues alone
 *
 * A run inspects all copies before its first order, and each order changes the stamp that the next order to that copy
 * must name. So of two runs that both reach their RECOVER_CONTINUE, one has seen all effects of the other. A run that
 * is interrupted leaves only old copies behind, which the next run can still choose.
 *
 * A run may instead delete old copies, with RECOVER_DISCARD. The stamp of an old copy does not show whether its group
 * still works, so the run observes the group again after the confirmation, and before each such message (P152). */
#ifndef RGKV_CLIENT_RECOVER_RUN_H
#define RGKV_CLIENT_RECOVER_RUN_H

#include "client/recover/plan.h"

#define RECOVER_TICK_US 200000u

enum recover_phase {
    RECOVER_SURVEYING,
    RECOVER_SURVEYED, /* The census stands still until the caller confirms a plan. */
    RECOVER_ORDERING,
    RECOVER_DONE,
    RECOVER_OVERTAKEN, /* A copy or its group has changed, or a missing machine has returned. A new run may succeed. */
    RECOVER_STUCK,     /* The machine of the next order has not obeyed it. */
    RECOVER_AMBIGUOUS, /* The survey has ended without a plan: see recover_census_is_ambiguous(). */
};

struct recover_order {
    unsigned machine; /* Its index in the census. */
    struct msg_recover message;
    enum discard_verdict confirmed; /* For RECOVER_DISCARD: the reason that the user has read. */
    unsigned n_missing;
    struct {
        uint64_t node;
        char addr[ADDR_BYTES_MAX]; /* "": a new node runs there. */
    } missing[RECOVER_LOST_MAX];
};

struct recover_run {
    /* The caller sets these, zeroes the rest, and adds the first addresses to the census: */
    uint64_t ticket; /* Random, and not 0. */
    void (*send)(void *arg, const char *addr, const struct msg *m);
    void *arg;

    enum recover_phase phase;
    struct recover_census census;
    uint64_t begun_us;    /* Of the survey, or of the current order. */
    uint64_t observed_us; /* For RECOVER_DISCARD: the start of the current observation of the groups. */
    uint64_t requests;
    struct recover_order *orders;
    unsigned n_orders, n_obeyed;
};

void recover_run_tick(struct recover_run *r, uint64_t now_us); /* Call it every RECOVER_TICK_US. */
/* `m` is NULL if the machine has only ended a handshake. */
void recover_run_receive(struct recover_run *r, const char *addr, const struct msg *m, uint64_t now_us);
/* In RECOVER_SURVEYED: begins the orders for all groups of the plan that have RECOVER_CONTINUES. */
void recover_run_confirm(struct recover_run *r, const struct recover_plan *p, uint64_t now_us);
/* In RECOVER_SURVEYED: begins to delete the copies that may go, by recover_judge_discard(). */
void recover_run_discard(struct recover_run *r, const struct recover_plan *p, uint64_t now_us);
void recover_run_release(struct recover_run *r);

#endif
