/* One check (ctrl/verify/verify.h), as the controller's leader carries it out: it sends the requests, collects the
 * readings, and notices a stall. A member reads for one check at a time, so only one checker may be at work. */
#ifndef RGKV_NODE_CHECKER_H
#define RGKV_NODE_CHECKER_H

#include "ctrl/verify/pace.h"
#include "node/node.h"

#define CHECKER_ROUND_US 250000u /* Between two calls of checker_send(). */

struct replica;

struct checker {
    uint64_t gid, incarnation;
    struct verify_check check; /* Id 0: no check is running. */
    struct verify_readings readings;
    unsigned attempts;    /* The number of attempts to check this range. */
    uint64_t advanced_us; /* Start of the attempt, or the last time that a reading changed. */
    /* End of the wait for a rebooting machine. Until then `attempts` has no limit. 0: no wait has begun. */
    uint64_t patient_until_us;
    struct check_pace pace;
};

enum checker_outcome { CHECKER_WAITS, CHECKER_REPEATS, CHECKER_ENDED };

/* Begins an attempt with a new id, in which `members` of `g` read. For the same start as before, `attempts` grows,
 * unless a move or a change of members has made the last attempt void. The budget is chosen here. */
void checker_begin(struct node *n, struct checker *c, const struct ctrl_view *v, const struct ctrl_group *g,
                   struct verify_check check, const struct member_set *members);
/* False if there is no check, or if a shard or a member has left the group. The next two functions need true. */
bool checker_is_current(const struct checker *c, const struct ctrl_view *v);
void checker_send(struct node *n, const struct checker *c, const struct ctrl_view *v);
/* True if the node is silent, but may just be rebooting: it went silent a few minutes ago at most, and less than
 * `age_us` ago. That is the age of the run. */
bool checker_node_may_return(const struct node *n, const struct replica *r, uint64_t node, uint64_t age_us);
/* CHECKER_REPEATS asks for another checker_begin(). Only `awaited` members delay the end. `r` is the controller. */
enum checker_outcome checker_outcome(const struct node *n, const struct replica *r, struct checker *c,
                                     const struct member_set *awaited, uint64_t age_us);
struct verify_end checker_end(struct checker *c);     /* After CHECKER_ENDED. No check is running afterwards. */
uint64_t checker_bytes_done(const struct checker *c); /* Since the start of the check's first shard. */
bool checker_take_reply(const struct node *n, struct checker *c, const struct msg_verify_reply *m); /* False: stale. */

#endif
