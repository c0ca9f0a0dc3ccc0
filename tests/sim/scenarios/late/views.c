/* A new leader has an older view than the leader before it. */
#include "tests/sim/scenarios/late/late.h"

/* Shard 0 is in the first group, and shard 9 in the second. The first group's followers keep this view. */
static bool followers_fall_behind(struct sim *s)
{
    if (!idle_group(s))
        return false;
    join(s, GIDS(GROUP + 1));
    settled(s);
    pass(s, 3000);
    check(s, shards_at(s, GROUP) & 1u && shards_at(s, GROUP + 1) & 1u << 9, "each group has its shard");
    s->bed->late.passes = followers_get_no_views;
    return !s->failed;
}

static bool is_frozen(struct sim *s) { return leader_has(s, 0, KV_FROZEN); }

static void old_view_and_frozen_shard(struct sim *s)
{
    if (!followers_fall_behind(s))
        return;
    lie_to_group(s, GROUP + 1, LIE_NO_PIECES);
    move(s, 0, GROUP + 1);
    within(s, 5000, is_frozen, "the shard is frozen");
    pass(s, 100);
    replace_leader(s);
    pass(s, 500);
    check(s, is_frozen(s), "a leader that does not know of the move leaves the shard frozen");
    lie_to_group(s, GROUP + 1, LIE_NONE);
    s->bed->late.passes = NULL;
}

static void old_view_and_new_shard(struct sim *s)
{
    if (!followers_fall_behind(s))
        return;
    move(s, 9, GROUP);
    settled(s);
    replace_leader(s);
    pass(s, 500);
    check(s, leader_has(s, 9, KV_SERVING), "a leader that does not know of the move keeps the shard");
    s->bed->late.passes = NULL;
}

const struct scenario scenarios_late_views[] = {
    {"L8", "A leader with an old view thaws no shard", 9, -1, SCRIPT(old_view_and_frozen_shard), true},
    {"L9", "A leader with an old view drops no shard", 9, -1, SCRIPT(old_view_and_new_shard), true},
    {0},
};
