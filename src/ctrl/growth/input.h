/* Turns the view and the nodes' reports into the planner's input. */
#ifndef RGKV_CTRL_GROWTH_INPUT_H
#define RGKV_CTRL_GROWTH_INPUT_H

#include "base/disk_marks.h"
#include "ctrl/machines/roles.h"

#define GROWTH_REST_US 1500000u /* Delay after a step, so that the reports show its result. */

struct layout;
void growth_build_layout(const struct fleet *f, struct layout *ret_l); /* The caller releases the layout. */
/* The layout for forecasts: all running copies and moves have ended, and deleted data has freed its space. */
void growth_build_final_layout(const struct fleet *f, struct layout *ret_l);

/* True if balancing may use the node: it is no spare, no dedicated controller, and does not depart. It may be
 * silent. */
bool growth_uses_node(const struct fleet *f, uint64_t node);

/* The mark of free space that the step must leave on a node that receives data (P100, P136). */
enum disk_mark growth_step_mark(const struct fleet *f, const struct growth_step *s, uint64_t node);

/* True if the group has a leader, and no member is missing or sick. A full or slow disk does not count as sick. */
bool growth_group_is_whole(const struct fleet *f, const struct ctrl_group *g);

/* The copies that groups lack, compared with the setting `copies`. Groups that were sized by hand do not count. */
struct missing_copies {
    unsigned fewest; /* The number of members in the smallest group, but at most `copies`. */
    uint64_t bytes;  /* The size of all missing copies. */
};

struct missing_copies growth_missing_copies(const struct fleet *f);

/* Returns why nothing may be balanced now, as a phrase like "a recovery is open"; or NULL. It ignores the mode. */
const char *growth_obstacle(const struct fleet *f);

/* True for some seconds while a node has no record, or its port is being probed. No step begins meanwhile, because the
 * planner would overlook that node. */
bool growth_awaits_node(const struct fleet *f, const struct layout *l);

#endif
