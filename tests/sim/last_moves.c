/* At the end of a run, when the faults have stopped, every shard is moved once more, with whatever rows the run has
 * left in it. Each of these moves must succeed at its first attempt. The workload of files.c runs meanwhile, because
 * faults leave it little time. */
#include "tests/sim/sim.h"

#define MOVES_US 120000000u
#define FILES_US 1500000u

static bool admin_idle(struct sim *s) { return caller_quiet(&s->callers[0]); }

/* False while a new leader of the controller has not applied what its predecessor has, such as the order for a move. */
static bool leader_has_caught_up(const struct sim *s)
{
    const struct ctrl_view *newest = caller_newest_view(s);
    struct node_replica_info info;
    for (unsigned i = 0; i < s->n_machines; i++)
        for (unsigned k = 0; s->machines[i].node && node_replica_info(s->machines[i].node, k, &info); k++)
            if (info.ctrl && (!newest || ctrl_view(info.ctrl)->version > newest->version))
                return false;
    return true;
}

static bool moves_ended(struct sim *s) { return admin_idle(s) && leader_has_caught_up(s) && caller_settled(s); }

/* Returns a group of the newest config other than `gid`, or 0. */
static uint64_t other_group(const struct ctrl_view *v, uint64_t gid)
{
    for (unsigned i = 0; i < v->n_groups; i++)
        if (v->groups[i].in_config && v->groups[i].founded && v->groups[i].gid != gid)
            return v->groups[i].gid;
    return 0;
}

static void wait_for_moves(struct sim *s)
{
    char why[160];
    if (sim_until(s, s->now_us + MOVES_US, moves_ended) || s->failed)
        return;
    caller_unsettled(s, why, sizeof(why));
    sim_fail(s, "%u s after a move was ordered without any fault the placement is %s", MOVES_US / 1000000, why);
}

static void files_resume(struct sim *s)
{
    for (unsigned i = 0; i < s->n_callers; i++)
        s->callers[i].idle = !s->callers[i].of_files;
    sim_until(s, s->now_us + FILES_US, NULL);
}

void last_moves_run(struct sim *s)
{
    uint64_t epochs[SIM_NSHARDS_MAX] = {0}; /* Before the move; 0: the shard has no other group to go to. */
    if (s->files)
        files_resume(s);
    for (uint32_t shard = 0; shard < s->nshards && !s->failed; shard++) {
        const struct ctrl_view *v = caller_newest_view(s);
        uint64_t to = other_group(v, v->shards[shard].holder);
        if (!to || !v->shards[shard].holder)
            continue;
        epochs[shard] = v->shards[shard].epoch;
        if (!caller_admin_move(s, shard, to) || !sim_until(s, s->now_us + MOVES_US, admin_idle))
            sim_fail(s, "the order to move shard %u was not answered", shard);
    }
    wait_for_moves(s);
    for (uint32_t shard = 0; shard < s->nshards && !s->failed; shard++) {
        uint64_t epoch = caller_newest_view(s)->shards[shard].epoch;
        if (epochs[shard] && epoch != epochs[shard] + 1)
            sim_fail(s,
                     "shard %u did not move at the first attempt, without any fault: its epoch went from %llu to %llu, "
                     "in format %u",
                     shard, (unsigned long long)epochs[shard], (unsigned long long)epoch,
                     caller_newest_view(s)->format);
        s->counts.last_moves += epochs[shard] != 0;
    }
}
