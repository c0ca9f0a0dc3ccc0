/* Frames are held back, or a copy arrives long after the original, at the moment when that would do harm. Random faults
 * hardly ever build these situations. Each scenario checks that it has built its own.
 *
 * Each file of this folder has one subject. This header has what they share; their state is `struct bed_late`. */
#ifndef RGKV_TESTS_SIM_SCENARIOS_LATE_H
#define RGKV_TESTS_SIM_SCENARIOS_LATE_H

#include "tests/sim/bed.h"

#define GROUP 100u
#define LEARNER 6u /* Its machine. */
#define NAME_BYTES 16u

/* ---- the group ---- */

/* One group has all keys, and nothing is in flight. False: the run has failed. */
bool idle_group(struct sim *s);
void replace_leader(struct sim *s);
struct node_replica_info replica_of(const struct sim *s, unsigned machine);
const struct sim_durable *log_of(struct sim *s, unsigned machine);
uint64_t last_index(const struct sim *s, unsigned machine);
bool has_leader(struct sim *s);
bool has_other_leader(struct sim *s);
bool has_newest_format(struct sim *s);
bool leader_has(struct sim *s, uint32_t shard, enum kv_shard_state state);

/* ---- requests ---- */

void name_in_shard(const struct sim *s, uint32_t shard, char name[NAME_BYTES]);
void expect_op(struct sim *s, unsigned caller, enum kv_op op, const char *key, const char *key2, enum rgkv_err want);

/* ---- the recorded frame ---- */

/* Keeps the frame, unless one is recorded already. */
void record(struct sim *s, unsigned from, unsigned to, struct sim_parcel *p);
/* Records the next request of that kind to the group's leader. */
void record_next(struct sim *s, enum kv_op op);
bool has_recorded(struct sim *s);
void deliver_again(struct sim *s);

/* ---- filters for `passes` of struct bed_late ---- */

bool is_of_group(const struct sim_parcel *p);
bool nothing_commits(struct sim *s, unsigned from, unsigned to, struct sim_parcel *p);
bool group_is_silent(struct sim *s, unsigned from, unsigned to, struct sim_parcel *p);
bool entries_are_lost(struct sim *s, unsigned from, unsigned to, struct sim_parcel *p);
bool leader_is_cut_off(struct sim *s, unsigned from, unsigned to, struct sim_parcel *p);
bool followers_get_no_views(struct sim *s, unsigned from, unsigned to, struct sim_parcel *p);
bool follower_gets_no_entries(struct sim *s, unsigned from, unsigned to, struct sim_parcel *p);
bool only_follower_campaigns(struct sim *s, unsigned from, unsigned to, struct sim_parcel *p);

#endif
