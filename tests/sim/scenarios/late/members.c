/* The leader changes while a member is added. */
#include "tests/sim/scenarios/late/late.h"

static bool only_learner_gets_entries(struct sim *s, unsigned from, unsigned to, struct sim_parcel *p)
{
    bool is_append = is_of_group(p) && p->msg.raft.message.kind == RAFT_APPEND;
    return is_append ? to == LEARNER : followers_get_no_views(s, from, to, p);
}

static bool learner_has_caught_up(struct sim *s)
{
    return replica_of(s, LEARNER).raft && last_index(s, LEARNER) == last_index(s, s->bed->late.leader);
}

static const struct raft_config *old_leaders_config(struct sim *s)
{
    return raft_config(replica_of(s, s->bed->late.leader).raft);
}

/* The entry that adds a learner reaches only the learner. The next leader has not heard of the change, so no new
 * configuration follows the truncation. */
static void uncommitted_config(struct sim *s)
{
    struct bed_late *late = &s->bed->late;
    struct ctrl_command add = {.op = CTRL_ADD_MEMBER, .gid = GROUP};
    if (!idle_group(s))
        return;
    late->passes = only_learner_gets_entries;
    memcpy(add.addr, s->machines[LEARNER].addr, sizeof(add.addr));
    check(s, !bed_command(s, &add), "a member is added");
    within(s, 20000, learner_has_caught_up, "the learner has the leader's log");
    pass(s, 200);
    check(s, old_leaders_config(s)->n == 4 && raft_config_voters(old_leaders_config(s)) == 3,
          "a learner does not vote before its entry is committed");
    late->passes = leader_is_cut_off;
    within(s, 20000, has_other_leader, "another leader is elected");
    late->passes = followers_get_no_views;
    pass(s, 1000);
    check(s, old_leaders_config(s)->n == 3, "a truncated configuration does not count");
    late->passes = NULL;
}

static bool learner_does_not_campaign(struct sim *s, unsigned from, unsigned to, struct sim_parcel *p)
{
    if (is_of_group(p))
        return from != LEARNER || p->msg.raft.message.kind != RAFT_PRE_VOTE;
    return followers_get_no_views(s, from, to, p);
}

static bool has_four_voters(struct sim *s)
{
    return has_leader(s) && raft_config_voters(raft_config(replica_of(s, leader_machine(s, GROUP)).raft)) == 4;
}

/* The next leader has the new member in its log, but not in its view. */
static void old_view_and_new_member(struct sim *s)
{
    struct bed_late *late = &s->bed->late;
    struct ctrl_command add = {.op = CTRL_ADD_MEMBER, .gid = GROUP};
    if (!idle_group(s))
        return;
    late->passes = learner_does_not_campaign;
    memcpy(add.addr, s->machines[LEARNER].addr, sizeof(add.addr));
    check(s, !bed_command(s, &add), "a member is added");
    within(s, 20000, has_four_voters, "the member votes");
    pass(s, 200);
    replace_leader(s);
    machine_up(s, late->leader);
    pass(s, 3000);
    check(s, has_four_voters(s), "a leader that does not know of the new member keeps it");
    late->passes = NULL;
}

const struct scenario scenarios_late_members[] = {
    {"L10", "An uncommitted configuration is not followed, and is undone", 9, -1, SCRIPT(uncommitted_config), true},
    {"L17", "A leader with an old view removes no member", 9, -1, SCRIPT(old_view_and_new_member), true},
    {0},
};
