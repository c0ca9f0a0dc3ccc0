/* A delta view has only the shards that changed since the receiver's view. A whole view of 4,096
 * shards takes 160 kB, and each step of a move sends a view to every node and mount.
 *
 * A delta is a struct ctrl_view whose `shards` and `nshards` cover the changed shards, together with a struct
 * view_changes. A digest of all shards verifies the result. So correctness depends neither on the sender's memory nor
 * on a shared history (P34): after a mismatch the receiver requests a whole view. */
#ifndef RGKV_CTRL_VIEW_CHANGES_H
#define RGKV_CTRL_VIEW_CHANGES_H

#include "ctrl/ctrl.h"

struct view_changes {
    uint64_t digest;   /* Greater than 1 in a delta. 0: the view is whole. */
    uint32_t *numbers; /* The shard number for each element of the delta's `shards`. */
};

/* A controller's record of the views that it has sent. {0} is empty. */
struct view_history {
    uint64_t version, digest;
    struct ctrl_shard *shards; /* The shards as of `version`. */
    uint64_t *changed_in;      /* For each shard, the version of its last change. */
    struct ctrl_shard *delta;  /* The last delta, with `numbers`. */
    uint32_t *numbers;
};
void view_history_release(struct view_history *h);

/* Turns *v, a shallow copy of the newest view, into a delta for a receiver that has version `since`. The delta borrows
 * from `h` until the next call. */
struct view_changes view_make_delta(struct view_history *h, struct ctrl_view *v, uint64_t since);
/* Replaces *own ({0}: none) with a copy of a received view, delta or whole. Returns false if the delta does not fit;
 * *own is then unchanged. */
MUST_USE bool view_adopt(struct ctrl_view *own, const struct ctrl_view *received, const struct view_changes *changes);

#endif
