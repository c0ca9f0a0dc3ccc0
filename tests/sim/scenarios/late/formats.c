/* The previous release meets the entry of a newer format before the view with that format. */
#include "tests/sim/scenarios/late/late.h"

#include <limits.h>

static void restart_with(struct sim *s, unsigned machine, enum sim_release release)
{
    machine_down(s, machine);
    s->machines[machine].installed = release;
    machine_up(s, machine);
}

static bool leader_is_upgraded(struct sim *s)
{
    unsigned leader = leader_machine(s, GROUP);
    const struct kv *kv = leader == UINT_MAX ? NULL : replica_of(s, leader).kv;
    return kv && kv_format(kv) == FORMAT_NEWEST;
}

static bool follower_needs_upgrade(struct sim *s)
{
    return s->machines[s->bed->late.follower].installed == RELEASE_THIS;
}

static bool follower_gets_no_log(struct sim *s, unsigned from, unsigned to, struct sim_parcel *p)
{
    return to != s->bed->late.follower || !is_of_group(p);
}

static bool follower_gets_no_view(struct sim *s, unsigned from, unsigned to, struct sim_parcel *p)
{
    return to != s->bed->late.follower || p->msg.kind != MSG_VIEW;
}

static bool follower_gets_neither(struct sim *s, unsigned from, unsigned to, struct sim_parcel *p)
{
    return follower_gets_no_log(s, from, to, p) && follower_gets_no_view(s, from, to, p);
}

/* The node gives up in the middle of a run of entries, so its rows are those of no applied index. */
static void late_format(struct sim *s)
{
    struct bed_late *late = &s->bed->late;
    if (!idle_group(s))
        return;
    restart_with(s, late->follower, RELEASE_THIS);
    pass(s, 3000);
    late->passes = follower_gets_neither;
    keys_put(s, 10);
    for (unsigned i = 0; i < s->n_machines; i++)
        if (i != late->follower)
            restart_with(s, i, RELEASE_THIS);
    within(s, 20000, leader_is_upgraded, "the group gets the newest format");
    late->passes = follower_gets_no_view;
    restart_with(s, late->follower, RELEASE_PREVIOUS);
    s->compares_all_states = true;
    within(s, 20000, follower_needs_upgrade, "the previous release gives up");
    s->compares_all_states = false;
    late->passes = NULL;
}

const struct scenario scenarios_late_formats[] = {
    {"L16", "The previous release gives up at the entry of a newer format", 6, -1, SCRIPT(late_format), true,
     .previous_release = true},
    {0},
};
