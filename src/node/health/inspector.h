/* Runs the inspections of one replica (log/inspection.h), in any state of the replica, and keeps the last result. */
#ifndef RGKV_NODE_INSPECTOR_H
#define RGKV_NODE_INSPECTOR_H

#include "node/node.h"

struct inspector {          /* Kept when the replica halts. */
    struct inspection *job; /* The running or the last inspection, or NULL. */
    bool is_running;
    uint64_t begun_us, stamp, persisted; /* As of the beginning of that inspection. */
    uint64_t late_writes; /* Writes to the log that have ended after the copy became old, such as on a full disk. */
};

/* A number that changes when the node restarts, when the copy obeys an order, halts or starts, and when its log gets
 * entries from a new leader, commits one, changes the members, or is written after the copy became old. */
uint64_t inspector_stamp(const struct node *n, const struct replica *r);
/* Returns the result of an inspection that began after `since_us` and still describes the copy, or NULL. */
const struct copy_findings *inspector_findings(const struct node *n, const struct replica *r, uint64_t since_us);
/* Begins an inspection, unless one runs or inspector_findings() has a result. */
void inspector_request(struct node *n, struct replica *r, uint64_t since_us, uint64_t check_bytes);
void inspector_job_done(struct node *n, struct replica *r);

#endif
