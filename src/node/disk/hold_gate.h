/* Decides which changes must wait for a hold before the leader logs them (P154). precheck.c keeps their queue.
 *
 * A hold counts from the moment at which its entry is logged, so that no other change gets in before it is applied.
 * Until then the file may have no number, so the leader also notes its name.
 *
 * A barrier, a leased snapshot or a freeze *closes* the gate: no new hold begins, and the open holds continue to their
 * end. */
#ifndef RGKV_NODE_HOLD_GATE_H
#define RGKV_NODE_HOLD_GATE_H

#include "kv/hold.h"
#include "node/disk/prefetch.h"

/* After the gate has been closed this long, the remaining holds are ignored. A hold lasts that long only if its client
 * always has another entry with the hold in flight, or keeps moving the file between shards. */
#define HOLD_CLOSED_US_MAX (3 * HOLD_LAPSE_US)

struct hold_closure {
    uint64_t since_us, until_us;
};

struct hold_gate_shard {
    struct hold_closure closure;
    uint64_t logged_index; /* The last entry with a hold. */
};

struct hold_gate {
    struct logged_hold *logged;     /* The holds of unapplied entries, in the order of the log. */
    struct hold_gate_shard every;   /* For EVERY_SHARD. */
    struct hold_gate_shard *shards; /* NULL until it is needed. */
    struct hold_wait *waits;        /* In the order of arrival. */
    uint64_t n_wakes;
    struct hold_subject *subjects; /* The files of the change that was checked last. */
    unsigned n_subjects, cap_subjects;
    bool is_retry; /* That change is a retry, whose result its session has recorded. */
};

enum hold_verdict { HOLD_PASSES, HOLD_WAITS, HOLD_PREFETCHES };

/* Checks a change that may be proposed. `*wait` is NULL at first, and keeps the change's place while it waits. */
enum hold_verdict hold_gate_check(struct node *n, struct replica *r, const struct kv_request *q,
                                  struct prefetch_wait *prefetch, struct hold_wait **wait);
void hold_gate_leave(struct replica *r, struct hold_wait **wait); /* Gives up that place, if there is one. */
/* Records that the change which has just passed has become the entry `index`. */
void hold_gate_logged(struct replica *r, const struct kv_request *q, uint64_t index);
/* Called for each command, before `r->applied` advances. */
void hold_gate_applied(struct node *n, struct replica *r, const struct kv_command *c);

/* In these three functions, the shard may be EVERY_SHARD. A closed gate opens by itself after `for_us`. */
void hold_gate_close(const struct node *n, struct replica *r, uint32_t shard, uint64_t for_us);
void hold_gate_open(const struct node *n, struct replica *r, uint32_t shard, uint64_t after_us);
/* True if no hold is left, so that a barrier or a freeze may be the next entry. */
bool hold_gate_is_clear(const struct node *n, const struct replica *r, uint32_t shard);

void hold_gate_step_down(struct node *n, struct replica *r);

#endif
