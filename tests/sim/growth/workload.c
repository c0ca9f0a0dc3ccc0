/* The faults of faults.c follow each other so closely that balancing hardly ever begins among them. So a random run
 * first has some rounds in which one fault waits for a step, and starts the other faults during a further step. */
#include <limits.h>
#include <stdarg.h>
#include <stdio.h>

#include "base/disk_marks.h"
#include "ctrl/machines/admin.h"
#include "tests/sim/growth/model.h"
#include "tests/sim/health/health.h"
#include "tests/sim/scenario.h"

#define ROUNDS 2u
#define POLL_US 2000u
#define STEP_DUE_US (6 * US_PER_S)
#define FAULT_US_MAX (8 * US_PER_S) /* Longer than the healing time, so some faults cause a drain. */
#define DISK_MIB 8000u
#define AMPLE_MIB 1000000u

static unsigned below(struct sim *s, uint64_t n) { return (unsigned)prng_below(&s->growth->prng, n); }
static void run_for(struct sim *s, uint64_t us) { sim_until(s, s->now_us + us, NULL); }

void growth_sim_init(struct sim *s, unsigned connected)
{
    struct sim_growth *z = s->growth = mem_zalloc(sizeof(*z));
    z->prng = sim_stream(s, "growth", 0);
    z->admin = call_caller_new(s, NULL);
    s->host_names = true; /* The inventory remembers the machine of a silent node. */
    for (unsigned i = 0; i < s->n_machines; i++) {
        s->machines[i].host = i + 1;
        s->machines[i].unplugged = i >= connected;
        z->disks[i].total_bytes = MIB(DISK_MIB);
    }
}

void growth_sim_free(struct sim_growth *z)
{
    if (z)
        call_release(&z->call);
    mem_free(z);
}

/* ---- the administrator ---- */

enum rgkv_err fleet_command(struct sim *s, const char *format, ...)
{
    char line[2 * MACHINE_NAME_BYTES_MAX];
    struct ctrl_command k;
    struct buf why = {0};
    va_list args;
    va_start(args, format);
    (void)vsnprintf(line, sizeof(line), format, args);
    va_end(args);
    enum rgkv_err err = machines_parse(bytes_str(line), &k, &why);
    ASSERT(!err);
    err = call_admin_and_wait(s, s->growth->admin, &s->growth->call, &k);
    sim_trace(s, "growth: %s: %s", line, rgkv_err_name(err));
    return err;
}

void fleet_order(struct sim *s, const char *line)
{
    enum rgkv_err err = fleet_command(s, "%s", line);
    if (err)
        sim_fail(s, "growth: `%s` gives %s", line, rgkv_err_name(err));
}

void fleet_connect(struct sim *s, unsigned machine)
{
    sim_trace(s, "growth: n%u connects with %lu MiB", machine, s->growth->disks[machine].total_bytes / MIB(1));
    s->machines[machine].unplugged = false;
    machine_boot(s, &s->machines[machine]);
}

void fleet_unplug(struct sim *s, unsigned machine)
{
    sim_trace(s, "growth: n%u is unplugged", machine);
    s->machines[machine].unplugged = true;
    machine_crash(s, &s->machines[machine]);
}

static bool connect_next(struct sim *s)
{
    for (unsigned i = 0; i < s->n_machines; i++)
        if (s->machines[i].unplugged) {
            fleet_connect(s, i);
            return true;
        }
    return false;
}

/* ---- steps ---- */

bool step_await(struct sim *s, uint64_t us)
{
    unsigned before = s->growth->steps;
    for (uint64_t end_us = s->now_us + us; !s->failed && s->growth->steps == before && s->now_us < end_us;)
        run_for(s, POLL_US);
    return !s->failed && s->growth->steps != before;
}

/* Returns a machine that sends or receives the data of the last step. */
static struct sim_machine *draw_participant(struct sim *s)
{
    const struct growth_step *step = &s->growth->last_step;
    const struct ctrl_view *v = caller_newest_view(s);
    uint64_t gid = step->n_shards && below(s, 2) ? v->shards[step->shards[0]].holder : step->gid;
    const struct ctrl_group *g = ctrl_view_group(v, gid);
    uint64_t node = g ? g->members[below(s, g->n)].node : 0;
    if (step->kind == STEP_REPLACE && below(s, 2))
        node = step->nodes[1];
    ARRAY_FOR_EACH(struct sim_machine, m, s->machines, s->n_machines)
        if (node && m->id == node)
            return m;
    return s->machines;
}

static void fault_begin(struct sim *s, enum step_fault fault, struct sim_machine *m)
{
    switch (fault) {
    case STEP_FAULT_CRASH:
    case STEP_FAULT_NEW_LEADER:
        machine_crash(s, m);
        break;
    case STEP_FAULT_SICKNESS:
        trouble_begin(s, m, prng_between(&s->growth->prng, TROUBLE_READS_FAIL, TROUBLE_FULL), 0);
        break;
    case STEP_FAULT_FILL:
        disk_fill_up(s, m->index, MIB(below(s, 400)));
        break;
    case STEP_FAULT_CONNECT:
        connect_next(s);
        break;
    case STEP_FAULT_GROW_OFF:
        fleet_order(s, "grow off");
        break;
    case STEP_FAULTS:
        ASSERT(false);
    }
}

void step_disturb(struct sim *s, enum step_fault fault)
{
    run_for(s, below(s, below(s, 2) ? 50000 : 500000));
    unsigned leader = leader_machine(s, 0);
    struct sim_machine *m =
        fault == STEP_FAULT_NEW_LEADER && leader != UINT_MAX ? &s->machines[leader] : draw_participant(s);
    sim_trace(s, "growth: fault %d at %s", fault, m->addr);
    s->counts.steps_disturbed += s->growth->step_runs;
    fault_begin(s, fault, m);
    run_for(s, below(s, FAULT_US_MAX));
    sickness_cure(s, m);
    s->growth->disks[m->index].foreign_bytes = 0;
    machine_boot(s, m);
    if (fault == STEP_FAULT_GROW_OFF)
        fleet_order(s, "grow on");
}

/* ---- a random run ---- */

static unsigned copies_of(const struct sim *s) { return MAX(s->groups[0].n, 3u); }

/* The data fills 40 to 85 % of DISK_MIB. Later disks may be too small for it, and one may be on an earlier machine. */
void growth_sim_draw(struct sim *s)
{
    unsigned connected = MAX(s->n_controllers, copies_of(s));
    uint64_t shares = 0;
    growth_sim_init(s, connected);
    struct sim_growth *z = s->growth;
    s->upgrades = (struct sim_upgrades){0};
    for (unsigned i = 0; i < s->n_machines; i++)
        z->disks[i].total_bytes = MIB((i < connected ? DISK_MIB : DISK_MIB / 4) + below(s, DISK_MIB));
    if (s->n_machines > connected + 1 && !below(s, 3))
        s->machines[connected + 1].host = s->machines[below(s, connected + 1)].host;
    for (uint32_t shard = 0; shard < s->nshards; shard++)
        shares += z->weights[shard] = shard && !below(s, 4) ? 0 : 1 + below(s, 10);
    uint64_t data_bytes = MIB(DISK_MIB) / 100 * (40 + below(s, 46));
    for (uint32_t shard = 0; shard < s->nshards; shard++)
        z->weights[shard] *= data_bytes / shares;
}

void growth_sim_begin(struct sim *s)
{
    fleet_order(s, copies_of(s) == 5 ? "copies 5" : "copies 3");
    fleet_order(s, "heal 5s");
    fleet_order(s, "grow on");
}

/* A removal may be refused. Machine 0 stays, because new clients may know no other. */
static void change_fleet(struct sim *s, bool may_remove)
{
    if (may_remove && below(s, 2) && !fleet_command(s, "remove host%u", 1 + below(s, copies_of(s))))
        return;
    connect_next(s);
}

void growth_sim_run_steps(struct sim *s)
{
    if (s->n_machines == copies_of(s))
        return;
    s->faults_on = true;
    for (unsigned round = 0; round <= ROUNDS; round++) {
        change_fleet(s, round > 0);
        if (step_await(s, STEP_DUE_US) && round < ROUNDS)
            step_disturb(s, below(s, STEP_FAULTS));
    }
}

static bool has_non_voter(const struct ctrl_group *g)
{
    ARRAY_FOR_EACH(const struct ctrl_member, m, g->members, g->n)
        if (m->non_voter)
            return true;
    return false;
}

static bool is_too_small(const struct sim *s, const struct ctrl_view *v, const struct sim_machine *m, uint64_t gid)
{
    uint64_t total_bytes = s->growth->disks[m->index].total_bytes;
    uint64_t wanted_bytes = machine_weight(s, v, m->index) + group_weight(s, v, gid);
    return wanted_bytes + disk_mark_bytes(total_bytes, MARK_STEP) > total_bytes;
}

void growth_sim_enlarge_disks(struct sim *s)
{
    const struct ctrl_view *v = caller_newest_view(s);
    ARRAY_FOR_EACH(const struct ctrl_group, g, v->groups, v->n_groups)
        ARRAY_FOR_EACH(struct sim_machine, m, s->machines, s->n_machines)
            if (has_non_voter(g) && m->node && !ctrl_group_has_node(g, m->id) && is_too_small(s, v, m, g->gid)) {
                sim_trace(s, "growth: n%u gets a larger disk for group %lu", m->index, g->gid);
                s->growth->disks[m->index].total_bytes = MIB(AMPLE_MIB);
            }
}

/* The later phases move shards by hand and kill machines, and expect that nothing else changes the groups. */
void growth_sim_end(struct sim *s)
{
    steps_end(s);
    fleet_order(s, "grow off");
    fleet_order(s, "heal off");
    for (unsigned i = 0; i < s->n_machines; i++) {
        s->growth->disks[i].total_bytes = MIB(AMPLE_MIB);
        if (s->machines[i].node)
            fleet_command(s, "keep host%u", i); /* Cancels a removal that waits for room. */
    }
}
