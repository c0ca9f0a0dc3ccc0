/* Brief views: only the shards that changed since the view that the receiver has (since FORMAT_DELTAS). A whole view of 4,096 shards has 160 kB, and
 * each step of a move sends one to every node and mount.
 *
 * A brief view is a struct ctrl_view whose `shards` and `nshards` are the changed ones, with a struct view_changes. A digest of all shards proves
 * the result. So nothing depends on what the sender remembers, or on both having the same history (P34): after a mismatch the receiver asks for a
 * whole view. */
#ifndef RGKV_CTRL_VIEW_CHANGES_H
#define RGKV_CTRL_VIEW_CHANGES_H

#include "ctrl/ctrl.h"

struct view_changes {
    uint64_t digest;   /* more than 1; 0: the view is whole */
    uint32_t *numbers; /* of the shards that it has */
};

/* What a controller remembers of the views that it sent. {0} is empty. */
struct view_history {
    uint64_t version, digest;
    struct ctrl_shard *shards; /* of that version */
    uint64_t *changed_in;      /* for each of them: the first version that had it so */
    struct ctrl_shard *brief;  /* the last result */
    uint32_t *numbers;
};
void view_history_release(struct view_history *h);

/* Makes *v, a shallow copy of the newest view, brief for a receiver that has version `since`. It borrows from `h` until the next call. */
struct view_changes view_make_delta(struct view_history *h, struct ctrl_view *v, uint64_t since);
/* Replaces *own ({0}: none) by a copy of a view that came, brief or whole. False: the changes do not fit, and *own is as before. */
MUST_USE bool view_adopt(struct ctrl_view *own, const struct ctrl_view *told, const struct view_changes *changes);

#endif
