/* How well each member keeps up with its group's leader. One report says little, because a busy member is often a
 * moment late. So the controller's leader samples the reports twice a second, and concludes from their history. */
#ifndef RGKV_CTRL_PLAN_LAG_H
#define RGKV_CTRL_PLAN_LAG_H

#include "ctrl/plan/plan.h"

#define LAG_SAMPLE_US 500000u
#define LAG_WINDOW_SAMPLES 30u

struct plan_round;

struct plan_lags {
    struct lag_history *by_member; /* A hash table. */
    uint64_t sampled_us;
};
void plan_lags_follow(struct plan_round *r);
void plan_lags_release(struct plan_lags *lags);

/* {0} is a member that keeps up, or about which nothing is known. */
struct member_lag {
    uint64_t cut_off_us;     /* Its node reports, but its leader has heard nothing of it for so long. */
    unsigned missed_percent; /* It is slow: its leader missed it repeatedly, for this share of the window. */
    uint64_t lag_us;         /* It lags: it lacks entries that the leader had so long ago. */
    bool is_stalled;         /* It lags, and has acknowledged no entry for some seconds. */
};
struct member_lag plan_member_lag(const struct ctrl_plan *p, uint64_t gid, uint64_t member);

/* True if the group has had no leader for longer than an election or a transfer takes. */
bool plan_stays_leaderless(const struct ctrl_plan *p, uint64_t gid);

#endif
