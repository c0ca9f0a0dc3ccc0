/* A group leader's list of the directories that are near their limits, for its reports (base/near_limit.h).
 *
 * A round reads all limits, one page at a time. The next round begins only after the table has changed. */
#ifndef RGKV_NODE_CTRL_LIMIT_MONITOR_H
#define RGKV_NODE_CTRL_LIMIT_MONITOR_H

#include "kv/usage/limit_scan.h"
#include "node/node.h"

struct near_limits { /* The fullest comes first. */
    struct near_limit *all;
    unsigned n;
    struct unfinished_rollbacks unfinished;
    struct largest_directory largest; /* Of the group's largest shard. */
};

struct limit_monitor {
    struct near_limits result;  /* Of the last complete round. */
    struct near_limits growing; /* Of the running round. */
    bool running;
    struct limit_cursor cursor;
    struct limit_page *page;    /* Valid only within a tick. */
    uint64_t began_index;       /* The applied index at the beginning of the last round. */
    uint64_t began_table_bytes; /* The table's size at that time. */
    uint64_t next_us;           /* The earliest time of the next page. */
};

void limit_monitor_tick(struct node *n, struct replica *r);
void limit_monitor_step_down(struct node *n, struct replica *r);

#endif
