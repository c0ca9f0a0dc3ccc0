/* The logged time under a leader that applies entries late. */
#include "tests/sim/scenarios/late/late.h"

static uint64_t time_of_put_us(struct sim *s)
{
    key_put(s, 0, 10);
    return s->failed ? 0 : kv_time_us(replica_of(s, leader_machine(s, GROUP)).kv);
}

/* The new leader has entries that are much later than those that it has applied. */
static void late_time(struct sim *s)
{
    struct bed_late *late = &s->bed->late;
    if (!idle_group(s))
        return;
    pass(s, 20000);
    late->passes = nothing_commits;
    appenders_start(s, 10000);
    pass(s, 20);
    check(s, late->parcel, "the follower has got an entry");
    replace_leader(s);
    late->passes = NULL;
    appenders_stop(s);
    uint64_t before_us = time_of_put_us(s);
    pass(s, 2000);
    check(s, time_of_put_us(s) > before_us + 1800000, "the logged time goes on under the new leader");
    machine_up(s, late->leader);
}

const struct scenario scenarios_late_logged_time[] = {
    {"L14", "Entries that a new leader applies late do not stop the time", 6, -1, SCRIPT(late_time), true},
    {0},
};
