/* The last phase of a seed. It runs after all other checks, so its faults cannot disturb them.
 *
 *   1. In some seeds one machine falls sick, sometimes after it got a new address. If the state said that one machine
 *      may fail, the calls must go on.
 *   2. If the state now lets N machines fail, N are killed, and the calls must go on.
 *   3. Otherwise some seeds kill another machine beside the sick one. Calls may then wait, and state.c checks that the
 *      state is not sound meanwhile.
 *   4. If calls wait in step 3 and no data is damaged, all machines are cured and booted, and calls must work again. */
#include "node/internal.h"
#include "raft/internal.h"
#include "tests/sim/health/model.h"

#define SICK_ONE_IN 2u
#define MOVES_ONE_IN 5u
#define OUTAGE_ONE_IN 3u
#define STEADY_US 3000000u /* The state counts as a promise once it has lasted this long. */
#define SETTLE_US 6000000u
#define ROUND_MAX_US (PROBE_STEPS * (uint64_t)PAUSE_MAX_US)
#define STEP_US 500000u
#define SLOW_US 300000u

static void restart(struct sim *s, struct sim_machine *m)
{
    machine_kill(s, m);
    machine_boot(s, m);
    sickness_meet(s, m);
}

/* Restores the daemon's default limit on the entries of a raft message, which the option value 0 selects. Some seeds
 * allow only one to six entries. A lagging member receives the next message only after it has written the previous
 * one, so with a slow disk it would catch up far more slowly than a real node. */
static void allow_full_appends(struct sim *s)
{
    sim_trace(s, "the limit of %u entries in a message ends", s->append_entries_max);
    s->append_entries_max = 0;
    for (unsigned i = 0; i < s->n_machines; i++) {
        struct node *n = s->machines[i].node;
        if (!n)
            continue;
        n->options.append_entries_max = 0;
        for (unsigned k = 0; k < n->n_replicas; k++)
            if (n->replicas[k]->raft)
                n->replicas[k]->raft->options.append_entries_max = 0;
    }
}

void trouble_begin(struct sim *s, struct sim_machine *m, enum trouble trouble, uint64_t gid)
{
    switch (trouble) {
    case TROUBLE_DAMAGED_ROWS:
        sickness_damage_rows(s, m, gid, "probe");
        break;
    case TROUBLE_DAMAGED_TABLE:
        sickness_damage_table(s, m, gid);
        restart(s, m);
        break;
    case TROUBLE_DAMAGED_LOG:
        machine_kill(s, m);
        sickness_damage_log(s, m, gid, BATCH_BEFORE_OTHERS);
        restart(s, m);
        break;
    case TROUBLE_READS_FAIL:
        sickness_fail_reads(s, m);
        break;
    case TROUBLE_WRITES_FAIL:
        sickness_fail_writes(s, m);
        break;
    case TROUBLE_READS_HANG:
        sickness_delay_reads(s, m, SICKNESS_HANGS);
        break;
    case TROUBLE_WRITES_HANG:
        sickness_delay_writes(s, m, SICKNESS_HANGS);
        break;
    case TROUBLE_SLOW_READS:
        sickness_delay_reads(s, m, SLOW_US);
        break;
    case TROUBLE_SLOW_WRITES:
        sickness_delay_writes(s, m, SLOW_US);
        break;
    case TROUBLE_FULL:
        sickness_fill(s, m);
        break;
    case TROUBLE_DEAD:
        machine_crash(s, m);
        sickness_meet(s, m);
        break;
    case TROUBLES:
        ASSERT(false);
    }
}

/* ---- victims ---- */

static bool is_member(const struct sim_machine *m, uint64_t gid)
{
    struct node_replica_info info;
    for (unsigned k = 0; m->node && node_replica_info(m->node, k, &info); k++)
        if (info.gid == gid)
            return true;
    return false;
}

/* Returns a running machine other than `but`, or NULL. Prefers members of group `gid`, sometimes the leader. */
static struct sim_machine *draw_machine(struct sim *s, struct prng *p, uint64_t gid, const struct sim_machine *but)
{
    struct sim_machine *best = NULL;
    unsigned first = (unsigned)prng_below(p, s->n_machines), best_rank = 0;
    bool wants_leader = prng_chance(p, 1, 3);
    for (unsigned i = 0; i < s->n_machines; i++) {
        struct sim_machine *m = &s->machines[(first + i) % s->n_machines];
        unsigned rank = 1u + is_member(m, gid) + (wants_leader && gid && machine_leads(m, gid));
        if (m->node && m != but && rank > best_rank) {
            best = m;
            best_rank = rank;
        }
    }
    return best;
}

/* Returns 0 for the controller, or the id of a group that a probe calls. */
static uint64_t draw_group(struct sim *s, struct prng *p)
{
    const struct sim_health *h = s->health;
    if (prng_chance(p, 1, 6))
        return 0;
    return caller_newest_view(s)->shards[h->probes[prng_below(p, h->n_probes)].shard].holder;
}

static void kill_machines(struct sim *s, struct prng *p, unsigned n, uint64_t gid, const struct sim_machine *but)
{
    for (struct sim_machine *m; n && (m = draw_machine(s, p, gid, but)); n--)
        (prng_chance(p, 1, 2) ? machine_crash : machine_kill)(s, m);
}

/* ---- the steps ---- */

/* The last report from a lost disk still counts for a while, so the state may not show that loss yet. */
static bool is_steady(const struct sim *s)
{
    const struct sim_state *now = health_state(s);
    uint64_t since_us = MAX(MAX(now->state_since_us, now->may_fail_since_us), s->members.wiped_us + 2ull * STEP_US);
    return now->state != CLUSTER_DOWN && s->now_us >= since_us + STEADY_US;
}

static bool is_sound(const struct sim *s) { return is_steady(s) && health_state(s)->state == CLUSTER_SOUND; }

static void wait_until_steady(struct sim *s)
{
    for (uint64_t end_us = s->now_us + SETTLE_US; !s->failed && !is_steady(s) && s->now_us < end_us;)
        probes_run(s, STEP_US);
}

static void run_round(struct sim *s, const char *why)
{
    probes_must_work(s, why);
    if (!probes_run_round(s, ROUND_MAX_US))
        sim_fail(s, "%s, but the calls do not end", why);
}

static void move_machine(struct sim *s, struct sim_machine *m)
{
    struct sim_health *h = s->health;
    probes_must_work(s, "one machine has a new address, and one may fail");
    machine_kill(s, m);
    machine_move(m);
    h->prober->wanted[m->index] = false; /* The probes' client must ask to connect to the new address. */
    machine_boot(s, m);
    h->moved_us = s->now_us;
    s->counts.new_addresses++;
    probes_run(s, MOVE_NOTICED_US);
    while (!s->failed && h->now.first_problem == PROBLEM_NEW_ADDRESS && s->now_us < h->moved_us + ROUND_MAX_US)
        probes_run(s, STEP_US);
    wait_until_steady(s);
}

static void fall_sick(struct sim *s, struct sim_machine *m, enum trouble trouble, uint64_t gid)
{
    const struct sim_state *now = health_state(s);
    bool was_sound = is_sound(s), tolerated = is_steady(s) && now->may_fail;
    probes_must_work(s, tolerated ? "only one machine is sick, and one may fail" : NULL);
    if (trouble == TROUBLE_SLOW_WRITES && s->append_entries_max)
        allow_full_appends(s);
    trouble_begin(s, m, trouble, gid);
    probes_run(s, STEADY_US);
    if (!m->sickness.met_us) { /* The node has not met the fault, so the state need not show it. */
        sickness_cure(s, m);
        return;
    }
    s->counts.sicknesses++;
    probes_run(s, m->sickness.met_us + NOTICED_US - s->now_us);
    if (tolerated)
        run_round(s, "only one machine is sick, and one may fail");
    if (!was_sound || now->state != CLUSTER_DEGRADED || !is_steady(s))
        return;
    s->counts.sick_named++;
    if (!health_line_names(s, m))
        sim_fail(s, "only %s is sick, but the state is \"%s\"", m->addr, now->line);
}

static void recover(struct sim *s, struct sim_machine *sick)
{
    if (sickness_is_damaged(sick))
        return;
    sickness_cure(s, sick);
    for (unsigned i = 0; i < s->n_machines; i++)
        machine_boot(s, &s->machines[i]);
    if (!probes_run_round(s, ROUND_MAX_US))
        sim_fail(s, "all machines run and are cured, but calls do not work; the state is \"%s\"",
                 health_state(s)->line);
}

void health_last_phase(struct sim *s)
{
    struct prng p = sim_stream(s, "last_phase", 0);
    struct sim_machine *sick = NULL;
    /* Stop the workloads' clients, because the checks of mounts do not allow for sick disks. Callers with `on_done`,
     * such as the gates' clients, keep running. */
    for (unsigned i = 0; i < s->n_callers; i++)
        s->callers[i].outage.dead |= !s->callers[i].on_done;
    probes_begin(s);
    if (!s->health->n_probes)
        return;
    uint64_t gid = draw_group(s, &p);
    probes_run(s, STEP_US);
    wait_until_steady(s);
    if (sim_one_in(s->seed, "falls sick", SICK_ONE_IN)) {
        sick = draw_machine(s, &p, gid, NULL);
        if (is_sound(s) && health_state(s)->may_fail && sim_one_in(s->seed, "moves first", MOVES_ONE_IN))
            move_machine(s, sick);
        fall_sick(s, sick, (enum trouble)sim_below(s, "trouble", 0, TROUBLES), gid);
    }
    unsigned may_fail = is_steady(s) ? health_state(s)->may_fail : 0;
    if (may_fail) {
        sim_trace(s, "%u may fail, says the state \"%s\"", may_fail, health_state(s)->line);
        s->counts.promised_kills += may_fail;
        s->counts.kills_beside_sick += sick && sick->sickness.met_us;
        kill_machines(s, &p, may_fail, gid, sick);
        run_round(s, "only as many machines were killed as the state allowed");
        /* Keep probing: a leader counts on a killed member's free space for a moment, so NO_SPACE comes late. */
        probes_run(s, sick ? STEADY_US : 0);
    } else if (sick && prng_chance(&p, 1, OUTAGE_ONE_IN)) {
        probes_must_work(s, NULL);
        kill_machines(s, &p, 1, gid, sick);
        if (!probes_run_round(s, PAUSE_MAX_US + STEADY_US))
            recover(s, sick);
    }
}
