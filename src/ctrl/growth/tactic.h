/* A *tactic* is a rule that chooses the next step of the drains from the layout alone. Tactics are numbered, and
 * drain.h tries them in that order. Tactic 0 is greedy, and the later tactics are more and more random. A tactic may
 * run into a dead end.
 *
 * A step either *drains*: it takes data off a draining disk. Or it *makes room*: it moves data between the other disks.
 * The room of a disk follows from its limit, its size and its groups; its free bytes are ignored. */
#ifndef RGKV_CTRL_GROWTH_TACTIC_H
#define RGKV_CTRL_GROWTH_TACTIC_H

#include "ctrl/growth/layout.h"

#define TACTIC_FIRST_RANDOM 4u

/* `l` lists only the shards that may move. Returns STEP_NONE if the tactic has no step. Sets *ret_drains to
 * false if the step only makes room. */
struct growth_step tactic_step(const struct layout *l, unsigned number, bool *ret_drains);

/* True if the group has a draining disk, and steps may take data from the group now. */
bool tactic_can_drain(const struct layout *l, const struct layout_group *g);

/* True if a drain may put `disk` into the group in the place of `replaced`, given enough room. Disks are indexes, and
 * `replaced` may be LAYOUT_NO_DISK. */
bool tactic_may_join(const struct layout *l, const struct layout_group *g, unsigned disk, unsigned replaced);

/* True if `step`, which a tactic chose for the same groups and shards, has room in `l` and touches no busy group. */
bool tactic_step_fits(const struct layout *l, const struct growth_step *step);

#endif
