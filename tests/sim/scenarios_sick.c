/* Sick disks (sickness.h). */
#include "tests/sim/bed.h"

#define GROUP 100u
#define FIRST_MACHINE 3u /* Of GROUP. */

static void group_with_keys(struct sim *s)
{
    join(s, GIDS(GROUP));
    settled(s);
    keys_choose(s, 1);
    keys_put(s, 300);
    keys_leave_memory(s, GROUP);
}

static bool all_keys_answered(struct sim *s) { return keys_answered(s) == s->bed->n_keys; }

static void reads_wait_for_hanging_disks(struct sim *s)
{
    group_with_keys(s);
    for (unsigned i = 0; i < 3; i++)
        sickness_delay_reads(s, &s->machines[FIRST_MACHINE + i], SICKNESS_HANGS);
    keys_ask(s, 1);
    pass(s, 20000);
    check(s, !keys_answered(s) && !keys_failed(s), "the reads wait");
    for (unsigned i = 0; i < 3; i++)
        sickness_cure(s, &s->machines[FIRST_MACHINE + i]);
    within(s, 15000, all_keys_answered, "the reads are answered after the cure");
}

const struct scenario scenarios_sick[] = {
    {"I1", "Reads wait while all disks hang", 6, 2000, reads_wait_for_hanging_disks, .few_rows_cached = true},
    {0},
};
