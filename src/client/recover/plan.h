/* Decides for each group whether it needs a recovery, which copy continues, and what is lost (P147). Pure. */
#ifndef RGKV_CLIENT_RECOVER_PLAN_H
#define RGKV_CLIENT_RECOVER_PLAN_H

#include "client/recover/census.h"

enum recover_verdict {
    RECOVER_WORKS,
    RECOVER_STARTS,      /* A copy on `blocker` is still opening its files. */
    RECOVER_UNINSPECTED, /* A copy on `blocker` has not been inspected yet. */
    RECOVER_HAS_QUORUM,  /* Enough healthy members run, so the group needs only time or a network. */
    RECOVER_UNUSABLE,    /* `blocker` has answered, but takes no orders. */
    RECOVER_IS_HEARD,    /* `blocker` does not answer this command, but answers a node. */
    RECOVER_NO_COPY,
    /* From here on `survivor` is set. */
    RECOVER_NEEDS_SPACE,
    RECOVER_NEEDS_NAMES, /* The user has not named all unreachable members. */
    RECOVER_CONTINUES,
};

struct missing_member {
    uint64_t node;
    const struct recover_machine *machine; /* It has a state if another node has replaced the member's node there. */
};

struct group_recovery {
    uint64_t gid, incarnation;
    enum recover_verdict verdict;
    const struct recover_machine *blocker;
    struct copy_at survivor;
    bool has_all_changes; /* The survivor has every change that a quorum has stored. */
    unsigned n_missing;
    struct missing_member missing[RECOVER_LOST_MAX]; /* The nodes that the recovery gives up. */
};

struct recover_plan { /* It borrows the census, and is valid until that changes. The controller comes first. */
    struct group_recovery *groups;
    unsigned n;
    bool has_current_view; /* The controller works, and `groups` are all the groups that it knows. */
};

enum discard_verdict {
    DISCARD_NOT_ASKED,     /* The copy is not old, has no files, or is on a machine that the user has not named. */
    DISCARD_REFUSED,       /* Nothing shows that the cluster can do without the copy. */
    DISCARD_GROUP_WORKS,   /* The copy may go. */
    DISCARD_GROUP_IS_GONE, /* The copy may go, but it may be the last one: a working controller lacks its group. */
};

void recover_plan(const struct recover_census *c, struct recover_plan *ret_p);
void recover_plan_release(struct recover_plan *p);
unsigned recover_plan_count(const struct recover_plan *p, enum recover_verdict verdict);
bool recover_plan_loses_nothing(const struct recover_plan *p);
enum discard_verdict recover_judge_discard(const struct recover_plan *p, const struct copy_at *at);
/* Visits the copies that could take part in the group: those that have files, unless they are both removed and old. */
bool recover_next_copy(const struct recover_census *c, const struct group_recovery *g, struct copy_at *at);
/* True if the two copies are known to have one history, so that positions in their logs can be compared. */
bool recover_copies_are_comparable(const struct copy_state *copy, const struct copy_state *survivor);
/* True if `copy` may have a change that `survivor` would lack. */
bool recover_copy_is_ahead(const struct copy_state *copy, const struct copy_state *survivor);

/* ---- plan_text.c ---- */

void recover_plan_print(const struct recover_census *c, const struct recover_plan *p, struct buf *out);
/* Appends the addresses of the unreachable machines that the plan would give up, separated by commas. */
void recover_plan_print_lost(const struct recover_census *c, const struct recover_plan *p, struct buf *out);
/* Says which copies `recover --discard` would delete, and which stay. */
void recover_plan_print_discards(const struct recover_census *c, const struct recover_plan *p, struct buf *out);
void recover_print_clusters(const struct recover_census *c, struct buf *out); /* For an ambiguous census. */
void recover_print_machine(const struct recover_machine *m, struct buf *out);

#endif
