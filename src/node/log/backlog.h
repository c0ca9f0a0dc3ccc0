/* The leader measures how many bytes each member lacks, and how fast it catches up. */
#ifndef RGKV_NODE_BACKLOG_H
#define RGKV_NODE_BACKLOG_H

#include "base/progress.h"
#include "node/node.h"

struct backlog {
    uint64_t member;
    struct progress_meter meter;
    struct progress progress;
};

struct backlogs {
    struct backlog items[MEMBERS_MAX]; /* The learners, and the voters that are far behind. */
    unsigned n;
    uint64_t next_us; /* Time of the next measurement. */
};

void backlog_tick(struct node *n, struct replica *r);

#endif
