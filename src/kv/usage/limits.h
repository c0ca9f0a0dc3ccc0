/* Limits: that of a top-level directory (names.h), and that of the request's credential (`max_bytes`).
 *
 * A change is executed, and undone if it has taken a directory beyond a limit or further beyond it. So the check is
 * exact whatever the change allocates, and a change that adds nothing always passes (P70). An acknowledged
 * write also passes while the overdraft lasts (margin.h). */
#ifndef RGKV_KV_USAGE_LIMITS_H
#define RGKV_KV_USAGE_LIMITS_H

#include "kv/usage/usage.h"

/* Mounts of older releases retry a QUOTA that follows a PENDING, and those of 0.1.0 do not know it. They get FULL. */
enum limit_reply {
    LIMIT_FIRST_REPLY, /* QUOTA or FULL. MOVING: the request waits for a count, or for the space of uploads. */
    LIMIT_LATE_REPLY,  /* FULL. The request has been PENDING. */
};

/* The growth of the directories by a change in progress. */
struct limit_check {
    struct kv *k;
    const struct kv_request *q;
    enum limit_reply reply;
    struct buf growth;
    /* Set if a piece was refused only because the uploads of a directory together exceed the limit. */
    uint64_t crowded_top, excess_bytes;
};
/* `c` must stay in place until limit_check_end. */
void limit_check_begin(struct limit_check *c, struct kv *k, const struct kv_request *q, enum limit_reply reply);
MUST_USE enum rgkv_err limit_check_result(struct limit_check *c); /* For the changes so far. */
void limit_check_end(struct limit_check *c);

/* Calls `work`, which may change only what txn/undo.h takes back. */
MUST_USE enum rgkv_err limit_execute(struct op *o, enum rgkv_err (*work)(struct op *), enum limit_reply reply);
/* Returns the margin that the limits leave for the file at o->at, which a probe has looked up (margin.h). */
uint64_t limit_probe_margin(const struct op *o, bool file_exists);
/* For a change that cannot be undone, and adds only that name. */
MUST_USE enum rgkv_err limit_check_name(struct op *o, struct bytes dentry);
/* For a file that a cross-shard rename brings to o->at, as far as it has come. `replaced` may be NULL. */
bool limit_admits_arrival(struct op *o, const struct meta *file, const struct meta *replaced);

#endif
