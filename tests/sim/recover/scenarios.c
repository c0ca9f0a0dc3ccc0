/* The course of a run: see recover.h. */
#include <limits.h>
#include <stdio.h>

#include "ctrl/status/remedy.h"
#include "node/internal.h"
#include "tests/sim/recover/model.h"

#define PHASE_US 150000000u
#define PATIENCE_US 5000000u /* A problem lasts this long before the administrator follows its remedy. */

static const struct shape {
    unsigned machines, copies, groups;
} shapes[] = {{3, 3, 1}, {3, 3, 1}, {3, 3, 1}, {3, 3, 2}, {5, 5, 1}, {5, 3, 2}, {4, 3, 1}};

static void vary(struct scenario *what, uint64_t seed)
{
    const struct shape *shape = &shapes[seed % ARRAY_LEN(shapes)];
    what->machines = shape->machines;
    what->controllers = shape->copies;
    what->nshards = shape->groups;
    what->has_extents = sim_one_in(seed, "has extents", 3);
    what->snapshot_bytes = what->has_extents || sim_one_in(seed, "short log", 2) ? 2000 : -1;
}

/* The controller has the first machines, and the last group has the last ones. */
static void join_groups(struct sim *s)
{
    struct sim_recovery *r = s->recovery;
    struct ctrl_join_group joins[RECOVERY_GROUPS_MAX];
    const unsigned copies = s->n_controllers;
    r->groups[r->n_groups++] = (struct known_group){.n = copies};
    for (unsigned i = 0; i < s->nshards; i++) {
        const unsigned first = i + 1 == s->nshards ? s->n_machines - copies : 0;
        r->groups[r->n_groups++] = (struct known_group){BED_FIRST_GROUP + i, first, copies};
        joins[i] = (struct ctrl_join_group){.gid = BED_FIRST_GROUP + i, .n = copies};
        for (unsigned k = 0; k < copies; k++)
            memcpy(joins[i].addrs[k], s->machines[first + k].addr, ADDR_BYTES_MAX);
    }
    check(s, !bed_command(s, &(struct ctrl_command){.op = CTRL_JOIN, .n_groups = s->nshards, .groups = joins}),
          "the groups join");
    settled(s);
    check(s, shards_at(s, BED_FIRST_GROUP) == 1, "the first group has the first shard");
    pass(s, 1000);
}

/* ---- until all groups work ---- */

/* A backup is needed if no copy with an intact table can continue the group. While the group works, it is not
 * recovered, so former copies and those that have halted on their logs do not count. */
static bool needs_backup(struct sim *s, uint64_t gid)
{
    const bool works = known_group(s, gid)->works_since_us;
    for (struct stored_at at = {0}; next_stored(s, gid, &at);) {
        const struct known_copy *c = known_copy(s, at.machine, at.stored);
        const bool has_halted = c->log_is_struck && at.machine->node && !at.stored->wal;
        if (!at.stored->damage.rows && !(works && (c->left_at || has_halted)) &&
            !trial_manifest_entry(at.machine, at.stored).kept && trial_open(s, at.machine, at.stored).can_continue)
            return false;
    }
    sim_trace(s, "group %lu needs a backup", gid);
    return true;
}

static bool goes_on(const struct sim *s) { return !s->failed && !s->bed->is_abandoned; }

/* Lets one tick pass. Returns true if all groups work and no order is outstanding. */
static bool tick(struct sim *s)
{
    struct sim_recovery *r = s->recovery;
    pass(s, RECOVER_TICK_US / 1000);
    const bool all_work = all_groups_work(s);
    troubles_tick(s);
    admins_tick(s, !all_work);
    if (r->keeps_writing && !draw(s, 8))
        changes_write(s);
    if (++r->ticks % 64 == 0)
        ARRAY_FOR_EACH(const struct known_group, g, r->groups, r->n_groups)
            s->bed->is_abandoned |= needs_backup(s, g->gid);
    return all_work && !admins_have_plan(s);
}

static void recover_groups(struct sim *s)
{
    const uint64_t until_us = s->now_us + PHASE_US;
    for (unsigned ticks = 3 + draw(s, 20); ticks && goes_on(s); ticks -= tick(s))
        check(s, s->now_us < until_us, "the administrators make all groups work");
}

/* ---- until the cluster is healthy ---- */

static bool read_status(struct sim *s, struct status *ret_status)
{
    ARRAY_FOR_EACH(const struct sim_machine, m, s->machines, s->n_machines)
        for (unsigned i = 0; m->node && i < m->node->n_replicas; i++) {
            const struct replica *r = m->node->replicas[i];
            if (r->plan && r->state == REPLICA_RUNNING) {
                status_init(ret_status, ctrl_view(r->ctrl), r->plan, machine_clock_us(s, m));
                return true;
            }
        }
    return false;
}

/* True if each of the group's machines runs one copy, which is current and counts all of them as voters. A
 * controller that has lost even its first setting may have lost the join, too. It then knows only the members that were
 * up during its recovery, and `status` asks for more. */
static bool has_all_copies(struct sim *s, const struct known_group *g)
{
    const struct ctrl_group *known = ctrl_view_group(caller_newest_view(s), g->gid);
    const unsigned wanted = known && changes_first_setting_is_lost(s) ? known->n : g->n;
    unsigned n = 0;
    for (struct stored_at at = {0}; next_stored(s, g->gid, &at);) {
        struct node *node = at.machine->node;
        const struct replica *r = node ? node_member(node, g->gid, at.stored->incarnation, at.stored->member) : NULL;
        if (!r || !replica_votes(r))
            continue;
        if (r->state != REPLICA_RUNNING || known_copy(s, at.machine, at.stored)->left_at ||
            raft_config_voters(raft_config(r->raft)) != wanted)
            return false;
        n++;
    }
    return n == wanted;
}

static void follow_remedies(struct sim *s, const struct problems *problems)
{
    const struct problem *p = problem_find(problems, PROBLEM_OLD_COPY_NEEDS_SPACE);
    const struct problem *low = problem_find(problems, PROBLEM_DISK_LOW);
    if (!p && low && problem_find(problems, PROBLEM_OLD_COPY_KEPT))
        s->recovery->half_full &= ~(1u << sim_machine_at(s, low->machine));
    changes_switch_healing_on(s);
    if (problem_find(problems, PROBLEM_FILES_DAMAGED))
        changes_remove_damaged(s);
    else if (p && p->remedies[0].action != REMEDY_WAIT && draw(s, 2))
        s->recovery->half_full &= ~(1u << sim_machine_at(s, p->machine));
    else if (p && p->remedies[0].action != REMEDY_WAIT)
        admins_discard(s, &s->machines[sim_machine_at(s, p->machine)]);
}

/* Sets `lack` to what the cluster lacks for its health, or clears it. */
static void look_at_status(struct sim *s, bool acts, struct buf *lack)
{
    struct status status;
    buf_set(lack, bytes_str("a group is down"));
    if (!all_groups_work(s) || !read_status(s, &status))
        return;
    buf_clear(lack);
    if (problems_state(&status.problems) != CLUSTER_SOUND)
        problems_print_summary(&status.problems, lack);
    ARRAY_FOR_EACH(const struct known_group, g, s->recovery->groups, s->recovery->n_groups)
        if (!lack->len && !has_all_copies(s, g))
            buf_printf(lack, "group %lu lacks a copy", g->gid);
    if (!lack->len && needless_copy_exists(s))
        buf_printf(lack, "an old copy without later changes is kept");
    for (unsigned i = 0; acts && i < status.problems.n; i++)
        sim_trace(s, "status: %s", buf_string(&status.problems.all[i].text));
    if (acts)
        follow_remedies(s, &status.problems);
    status_release(&status);
}

static void end_troubles(struct sim *s)
{
    const uint64_t until_us = s->now_us + PHASE_US;
    uint64_t acted_us = s->now_us;
    struct buf lack = {0};
    s->network.loss_percent = 0;
    ARRAY_FOR_EACH(struct sim_machine, m, s->machines, s->n_machines) {
        troubles_bring_back(s, m->index);
        troubles_free_space(s, m);
    }
    for (unsigned healthy_ticks = 0; healthy_ticks < 2 && goes_on(s);) {
        const bool is_calm = tick(s), acts = s->now_us > acted_us + PATIENCE_US;
        acted_us = acts ? s->now_us : acted_us;
        look_at_status(s, acts, &lack);
        healthy_ticks = is_calm && !lack.len ? healthy_ticks + 1 : 0;
        if (s->now_us > until_us)
            sim_fail(s, "the cluster does not become healthy: %s", buf_string(&lack));
    }
    buf_release(&lack);
}

static void have_troubles(struct sim *s)
{
    admins_stop(s);
    changes_await(s);
    troubles_let_members_lag(s);
    troubles_begin(s);
    recover_groups(s);
}

static void run(struct sim *s, enum focus focus)
{
    struct sim_recovery *r = s->recovery = mem_zalloc(sizeof(*r));
    r->focus = focus;
    r->keeps_writing = draw(s, 2);
    join_groups(s);
    changes_begin(s);
    admins_begin(s);
    have_troubles(s);
    if (!draw(s, 4)) {
        if (draw(s, 2))
            end_troubles(s);
        if (goes_on(s))
            have_troubles(s);
    }
    end_troubles(s);
    admins_stop(s);
    if (goes_on(s))
        changes_check_all_read(s);
    changes_await(s);
    ARRAY_FOR_EACH(const struct known_group, g, r->groups, r->n_groups)
        if (s->histories_fork)
            truth_rewind(s, g->gid);
    s->histories_fork = false;
    call_release(&r->call);
    mem_free(r);
    s->recovery = NULL;
}

static void any_troubles(struct sim *s) { run(s, FOCUS_NONE); }
static void damaged_logs(struct sim *s) { run(s, FOCUS_LOGS); }
static void bad_blocks(struct sim *s) { run(s, FOCUS_BLOCKS); }

#define WITH .nshards = 1, .as_daemons = true, .extra_s = 600
#define TWICE .nshards = 2, .extra_s = 120
const struct scenario scenarios_guided[] = {
    {"GU1", "Administrators recover a cluster from several troubles", .run = SCRIPT(any_troubles), .vary = vary, WITH},
    {"GU2", "Two administrators choose among three damaged logs", 3, -1, SCRIPT(damaged_logs), WITH},
    {"GU3", "Old copies on half-full disks repair the survivor", 3, 2000, SCRIPT(bad_blocks), .has_extents = true,
     WITH},
    {"GU4", "Recoveries on both sides of a partition share no identity", 3, -1, SCRIPT(recovery_on_both_sides), TWICE},
    {"GU5", "The survivor of an earlier recovery returns", 3, -1, SCRIPT(given_up_machine_returns), TWICE},
    {"GU6", "A machine that has joined only the lost history returns", 4, -1, SCRIPT(machine_of_lost_history_returns),
     TWICE},
    {"GU7", "Another history has moved a shard to a known group", 4, -1, SCRIPT(other_history_has_moved), TWICE},
    {"GU8", "Another history has half moved a shard", 4, -1, SCRIPT(other_history_was_moving), TWICE},
    {"GU9", "Another history was moving a shard back", 4, -1, SCRIPT(other_history_was_moving_back), TWICE},
    {"GU10", "Two histories revive a shard, and one moves it", 4, -1, SCRIPT(twin_history_has_moved), TWICE},
    {"GU11", "Two histories move a shard to two groups", 5, -1, SCRIPT(both_histories_have_moved), TWICE},
    {"GU12", "Only another history's copy of a shard is left", 5, -1, SCRIPT(only_other_history_has_shard), TWICE},
    {"GU13", "Another history has moved a shard there and back", 4, -1, SCRIPT(other_history_has_moved_back), TWICE},
    {0},
};
