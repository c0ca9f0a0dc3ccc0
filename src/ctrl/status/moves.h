/* Shards that are not where the config wants them, and what each waits for. */
#ifndef RGKV_CTRL_STATUS_MOVES_H
#define RGKV_CTRL_STATUS_MOVES_H

#include "base/progress.h"
#include "ctrl/plan/plan.h"

bool shard_settled(const struct ctrl_shard *s);
bool ctrl_settled(const struct ctrl_view *v); /* True if a group has joined, and each shard is in its place. */
const char *shard_state_word(const struct ctrl_shard *s); /* "virgin", "moving", "activating", "serving" or "parked" */

struct status_move {
    uint32_t shard;
    uint64_t from, to; /* Group ids. `from` is 0 for a shard that is being created. */
    const char *state; /* "waiting", "copying", "prepared" or "activating" */
    uint64_t bytes, age_us;
    struct buf why;     /* A sentence for people. */
    unsigned aborts;    /* Failed attempts in a row. */
    const char *reason; /* A word for the last abort. */
    bool slows_writers; /* Programs that write into the shard are slowed, so that the move can end (P16). */
    bool has_progress;
    struct progress progress;
};

/* Describes a shard that is not settled. The plan may be NULL. */
void status_move_init(struct status_move *m, const struct ctrl_view *v, const struct ctrl_plan *p, uint32_t shard,
                      uint64_t now_us);
void status_move_release(struct status_move *m);

struct status;
/* Appends a line for the first move that slows its writers, if there is one. */
void moves_print_slowed(const struct status *s, struct buf *out);

#endif
