/* The overview: the text of `rgkvfs status` and .ctrl/status. It has the state, the problems, one row for each machine,
 * the room and the running work. ctrl_print_status() has the details. Pure. */
#ifndef RGKV_CTRL_TEXT_OVERVIEW_H
#define RGKV_CTRL_TEXT_OVERVIEW_H

#include "ctrl/status/status.h"

/* The lower half of `number` in a CTRL_READ_STATUS that asks for the overview. */
#define CTRL_READ_OVERVIEW 0x6f766572u

/* The limit for a sound cluster of up to OVERVIEW_MACHINES machines. Each further machine adds a line. */
#define OVERVIEW_LINES_MAX 20u
#define OVERVIEW_MACHINES 5u

/* `has_local_locks`: the locks of some mounts do not hold across machines. */
void overview_print(const struct ctrl_view *v, const struct ctrl_plan *p, uint64_t now_us, bool has_local_locks,
                    struct buf *out);
/* Appends only the state, and all problems with their remedies: as the overview has them, or with `verbose` as the
 * details have them. Of `s`, only the problems must be set. */
void status_print_head(const struct status *s, bool verbose, struct buf *out);

#endif
