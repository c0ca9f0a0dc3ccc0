/* Machines shut down (client/shutdown/stop_hold.h). Each machine goes through the steps of its systemd units:
 *
 *     RUNNING ──poweroff──▶ UNMOUNTING ──its last change is stored──▶ HOLDING ──the verdict──▶ STOPPING ──▶ OFF
 *
 * While a machine unmounts, it sends all nodes a *notice* that it still needs the cluster. Its *hold* then delays the
 * stop of its own node, and ends with a *verdict*. The checks compare each verdict with the phases of all machines.
 * A set of machines is a bit mask. */
#include <limits.h>
#include <stdio.h>

#include "base/disk_marks.h"
#include "client/shutdown/stop_hold.h"
#include "kv/volume/protocol.h"
#include "tests/sim/bed.h"
#include "tests/sim/calls.h"

#define GROUP 100u
#define MACHINES_MAX 6u
#define ROUNDS 6u
#define SECOND_US UINT64_C(1000000)
#define ALL_OFF_US (10 * SECOND_US)
#define NOTICE_DELAY_US SECOND_US /* A notice may take this long to reach the nodes. */
#define VOLUME "db"
#define ON(machine) (1u << (machine))

enum phase { RUNNING, UNMOUNTING, HOLDING, STOPPING, OFF };

struct system {
    enum phase phase;
    uint64_t poweroff_us;    /* UINT64_MAX: never. */
    uint64_t programs_us;    /* Time that the machine's programs need to end. */
    struct sim_caller *line; /* Sends the machine's notices and the requests of its hold. */
    struct stop_hold hold;
    enum hold_verdict verdict;
};

struct site {
    struct sim *s;
    unsigned voters[2]; /* Sets of machines: [0] of the controller, [1] of the group. */
    struct system systems[MACHINES_MAX];
    struct sim_caller *mount; /* It owns the volume. */
    struct call renewal, release;
    unsigned owner; /* UINT_MAX: the volume is released, or its machine has died. */
    bool releasing;
    uint64_t token, renewed_us;
    uint64_t last_event_us; /* The last poweroff, or the last end of a machine's programs. */
};
static struct site site;

static unsigned count(unsigned set) { return (unsigned)__builtin_popcount(set); }
static unsigned entity(const struct system *m) { return SIM_MACHINES_MAX + m->line->index; }

static unsigned serving(void)
{
    unsigned set = 0;
    for (unsigned i = 0; i < site.s->n_machines; i++)
        set |= site.systems[i].phase < STOPPING ? ON(i) : 0;
    return set;
}

static bool has_majority(unsigned set, unsigned voters) { return 2 * count(set & voters) > count(voters); }
static bool has_majorities(unsigned set)
{
    return has_majority(set, site.voters[0]) && has_majority(set, site.voters[1]);
}

/* ---- messages ---- */

static void send_request(void *arg, const char *addr, uint64_t id, uint64_t number)
{
    struct buf frame = {0};
    msg_encode(&(struct msg){.kind = MSG_CTRL_READ, .id = id, .ctrl_read = {CTRL_READ_NODES, number}}, &frame);
    network_send(site.s, entity(arg), sim_machine_at(site.s, addr), buf_bytes(&frame));
    buf_release(&frame);
}

static void on_frame(struct sim *s, struct sim_caller *c, unsigned from, const struct msg *msg)
{
    for (struct system *m = site.systems; m < site.systems + s->n_machines; m++)
        if (m->line == c && m->phase == HOLDING && msg->kind == MSG_CTRL_TEXT)
            stop_hold_add_reply(&m->hold, s->machines[from].addr, msg->id, msg->ctrl_text.text, s->now_us);
}

static void send_notices(struct sim *s, unsigned from)
{
    struct system *m = &site.systems[from];
    const struct msg hello = {.kind = MSG_HELLO, .hello = {.client = entity(m), .version = PACKAGE_VERSION}};
    for (struct sim_machine *to = s->machines; to < s->machines + s->n_machines; to++) {
        if (!to->node)
            continue;
        struct node_input in = {.kind = NODE_RECEIVED,
                                .conn = entity(m) + 1,
                                .addr = s->machines[from].addr,
                                .message = &hello};
        machine_step(s, to, &in);
        send_request(m, to->addr, s->now_us, SHUTDOWN_GOING_DOWN);
    }
}

/* ---- the volume ---- */

static void take_volume(struct sim *s, unsigned owner)
{
    const struct kv_request q = {.op = KV_VOLUME_TAKE, .key = bytes_str(VOLUME), .data = bytes_str("owner")};
    enum rgkv_err err = call_and_wait(s, site.mount, &site.release, &q);
    check(s, !err, "the volume is taken");
    site.token = site.release.attr.version;
    site.owner = owner;
    site.releasing = false;
}

static void renew_volume(struct sim *s)
{
    if (site.owner == UINT_MAX || site.renewal.busy || s->now_us < site.renewed_us + LEASE_RENEW_US)
        return;
    uint32_t shard = client_key_shard(site.mount->client, bytes_str(VOLUME));
    site.renewed_us = s->now_us;
    call_begin(s, site.mount, &site.renewal,
               &(struct kv_request){.op = KV_VOLUME_RENEW, .shard = shard, .version = site.token}, SECOND_US);
}

static bool release_volume(struct sim *s)
{
    const struct kv_request q = {.op = KV_VOLUME_RELEASE, .key = bytes_str(VOLUME)};
    if (!site.releasing)
        call_begin(s, site.mount, &site.release, &q, ALL_OFF_US);
    site.releasing = true;
    if (site.release.busy)
        return false;
    check(s, !site.release.err, "the owner stores its last change");
    site.owner = UINT_MAX;
    return true;
}

/* ---- the machines ---- */

static bool is_needed(const struct sim *s)
{
    for (const struct system *m = site.systems; m < site.systems + s->n_machines; m++)
        if (m->phase == UNMOUNTING && s->now_us >= m->poweroff_us + NOTICE_DELAY_US)
            return true;
    return site.owner != UINT_MAX && !site.releasing;
}

static void check_verdict(struct sim *s, unsigned i)
{
    const struct system *m = &site.systems[i];
    unsigned before = serving(), after = before & ~ON(i);
    bool is_useless = m->verdict == HOLD_USELESS && !has_majority(before, site.voters[1]); /* No file can be stored. */
    bool is_needless = m->verdict == HOLD_EXPIRED || is_useless || !is_needed(s);
    sim_trace(s, "%s ends its hold: verdict %d", s->machines[i].addr, (int)m->verdict);
    for (unsigned g = 0; g < ARRAY_LEN(site.voters); g++)
        check(s, is_needless || !has_majority(before, site.voters[g]) || has_majority(after, site.voters[g]),
              "a node that stops takes no majority from a machine that needs it");
}

static void hold(struct sim *s, unsigned i)
{
    struct system *m = &site.systems[i];
    m->verdict = stop_hold_tick(&m->hold, s->now_us, send_request, m);
    if (m->verdict == HOLD_WAITS)
        return;
    check_verdict(s, i);
    stop_hold_release(&m->hold);
    m->phase = STOPPING;
    s->machines[i].stays_off = true;
    machine_stop(s, &s->machines[i]);
}

static void unmount(struct sim *s, unsigned i)
{
    struct system *m = &site.systems[i];
    if (s->now_us < m->poweroff_us + m->programs_us || (site.owner == i && !release_volume(s))) {
        send_notices(s, i);
        return;
    }
    for (struct sim_machine *to = s->machines; to < s->machines + s->n_machines; to++)
        if (to->node)
            machine_step(s, to, &(struct node_input){.kind = NODE_CONN_CLOSED, .conn = entity(m) + 1});
    site.last_event_us = s->now_us;
    stop_hold_init(&m->hold, s->machines[i].addr, s->now_us);
    m->phase = HOLDING;
}

static void step_machine(struct sim *s, unsigned i)
{
    struct system *m = &site.systems[i];
    if (m->phase == RUNNING && s->now_us >= m->poweroff_us)
        m->phase = UNMOUNTING;
    if (m->phase == UNMOUNTING)
        unmount(s, i);
    if (m->phase == HOLDING)
        hold(s, i);
    if (m->phase == STOPPING && !s->machines[i].node)
        m->phase = OFF;
}

static void cut_power(struct sim *s, unsigned i)
{
    if (site.systems[i].phase == HOLDING)
        stop_hold_release(&site.systems[i].hold);
    if (site.owner == i)
        site.owner = UINT_MAX;
    site.systems[i].phase = OFF;
    machine_down(s, i);
}

/* Runs until the machines of `set` are off, or for `us`. Returns true in the first case. */
static bool run_until_off(struct sim *s, unsigned set, uint64_t us)
{
    for (uint64_t end_us = s->now_us + us; s->now_us < end_us && !s->failed; pass(s, HOLD_TICK_US / 1000)) {
        unsigned off = 0;
        renew_volume(s);
        for (unsigned i = 0; i < s->n_machines; i++) {
            step_machine(s, i);
            off |= site.systems[i].phase == OFF ? ON(i) : 0;
        }
        if ((off & set) == set)
            return true;
    }
    return false;
}

static void boot_all(struct sim *s)
{
    for (unsigned i = 0; i < s->n_machines; i++) {
        struct system *m = &site.systems[i];
        if (m->phase == HOLDING)
            stop_hold_release(&m->hold);
        *m = (struct system){.poweroff_us = UINT64_MAX, .line = m->line};
        s->machines[i].stays_off = false;
        if (!s->machines[i].node)
            machine_up(s, i);
    }
    pass(s, 3000);
}

/* ---- the stories ---- */

static unsigned everybody(const struct sim *s) { return ON(s->n_machines) - 1; }

static void power_off(struct sim *s, unsigned set, unsigned spread_ms)
{
    for (unsigned i = 0; i < s->n_machines; i++)
        if (set & ON(i)) {
            site.systems[i].poweroff_us = s->now_us + draw(s, spread_ms + 1) * UINT64_C(1000);
            site.systems[i].programs_us = i == site.owner || !draw(s, 4) ? draw(s, 20000) * UINT64_C(1000) : 0;
        }
}

static void all_shut_down(struct sim *s)
{
    unsigned dead = draw(s, 3 * s->n_machines);
    if (dead < s->n_machines && dead != site.owner && has_majorities(everybody(s) & ~ON(dead)))
        cut_power(s, dead);
    power_off(s, everybody(s), draw(s, 3) ? 0 : 60000);
    check(s, run_until_off(s, everybody(s), 100 * SECOND_US), "all machines go off");
    check(s, s->now_us <= site.last_event_us + ALL_OFF_US, "all are off within 10 s of the last program's end");
}

static void one_reboots(struct sim *s)
{
    unsigned i = draw(s, s->n_machines);
    if (i == site.owner || !has_majorities(everybody(s) & ~ON(i)))
        return;
    site.systems[i].poweroff_us = s->now_us;
    run_until_off(s, ON(i), SECOND_US / 2);
    check(s, site.systems[i].verdict == HOLD_DISPENSABLE, "a reboot that leaves a majority does not wait");
    run_until_off(s, ON(i), ALL_OFF_US);
}

/* All machines but the owner's begin their holds within a few ticks. check_verdict() checks that they do not all stop
 * and leave the owner without a majority. */
static void others_race(struct sim *s)
{
    for (unsigned i = 0; i < s->n_machines; i++)
        if (i != site.owner)
            site.systems[i].poweroff_us = s->now_us + draw(s, 2) * (uint64_t)HOLD_TICK_US;
    run_until_off(s, everybody(s), HOLD_QUIET_US);
    site.systems[site.owner].poweroff_us = s->now_us;
    check(s, run_until_off(s, everybody(s), 30 * SECOND_US), "all machines follow the owner");
}

/* Shuts down all machines but the owner's, and checks that majorities stay for the owner. Does nothing and returns
 * false if the owner's machine alone is a majority of the controller and of the group. */
static bool others_wait(struct sim *s)
{
    unsigned others = everybody(s) & ~ON(site.owner);
    if (has_majorities(ON(site.owner)))
        return false;
    power_off(s, others, 0);
    check(s, !run_until_off(s, others, 30 * SECOND_US) && has_majorities(serving()), "the nodes wait for the owner");
    return true;
}

static void owner_dies(struct sim *s)
{
    if (!others_wait(s))
        return;
    cut_power(s, site.owner);
    check(s, run_until_off(s, everybody(s), LEASE_EXPIRY_US + ALL_OFF_US), "nobody waits for a dead owner");
}

static void owner_stays(struct sim *s)
{
    if (others_wait(s))
        check(s, run_until_off(s, everybody(s) & ~ON(site.owner), HOLD_BOUND_US), "the wait has a bound");
}

static void set_room(struct sim *s, unsigned set, uint64_t bytes)
{
    for (unsigned i = 0; i < s->n_machines; i++)
        if (set & ON(i))
            vfs_mem_set_capacity(s->machines[i].disk, bytes ? vfs_mem_used(s->machines[i].disk) + bytes : 0);
}

/* One voter's disk is full to the last byte, so that voter cannot acknowledge writes. The machines that shut down first
 * must leave a majority without it, so that the owner can still store its last change. */
static void one_disk_is_full(struct sim *s)
{
    unsigned full = ON(1 + draw(s, 2));
    if (full == ON(site.owner) || !has_majorities(everybody(s) & ~full))
        return;
    set_room(s, full, 1);
    run_until_off(s, everybody(s), 3 * SECOND_US);
    power_off(s, everybody(s) & ~full & ~ON(site.owner), 0);
    run_until_off(s, everybody(s), 30 * SECOND_US);
    check(s, has_majority(serving() & ~full, site.voters[1]), "no hold counts on a full disk");
    power_off(s, full | ON(site.owner), 0);
    check(s, run_until_off(s, everybody(s), 40 * SECOND_US), "all machines follow the owner");
    set_room(s, full, 0);
}

/* A leader whose disk is below its low-water mark does not log that the owner is silent. The holds must still stop
 * waiting for the dead owner. */
static void owner_dies_unlogged(struct sim *s)
{
    set_room(s, everybody(s), DISK_LOW_WATER_BYTES / 2);
    owner_dies(s);
    set_room(s, everybody(s), 0);
}

static void tell(struct sim *s, void (*story)(struct sim *s))
{
    take_volume(s, draw(s, s->n_machines));
    story(s);
    boot_all(s);
    const struct kv_request q = {.op = KV_VOLUME_RELEASE, .key = bytes_str(VOLUME)};
    check(s, !call_and_wait(s, site.mount, &site.release, &q), "the cluster serves after the boot");
}

static void set_up(struct sim *s, unsigned members)
{
    struct ctrl_join_group g = {.gid = GROUP};
    site = (struct site){.s = s, .voters = {ON(s->n_controllers) - 1, members}};
    for (unsigned i = 0; i < s->n_machines; i++)
        if (members & ON(i))
            memcpy(g.addrs[g.n++], s->machines[i].addr, ADDR_BYTES_MAX);
    check(s, !bed_command(s, &(struct ctrl_command){.op = CTRL_JOIN, .n_groups = 1, .groups = &g}), "a group joins");
    settled(s);
    site.mount = call_caller_new(s, NULL);
    for (unsigned i = 0; i < s->n_machines; i++) {
        site.systems[i].line = caller_add(s);
        site.systems[i].line->on_frame = on_frame;
    }
    const struct kv_request q = {.op = KV_MKDIR, .key = bytes_str(VOLUME), .mode = 0755};
    check(s, !call_and_wait(s, site.mount, &site.release, &q), "the directory is made");
    boot_all(s);
}

static void shutdowns(struct sim *s, unsigned members)
{
    set_up(s, members);
    tell(s, one_reboots);
    tell(s, one_disk_is_full);
    tell(s, owner_dies_unlogged);
    for (unsigned i = 0; i < ROUNDS && !s->failed; i++) {
        tell(s, all_shut_down);
        tell(s, others_race);
        tell(s, others_race);
    }
    if (!s->failed) /* Waiting for the bound takes long, so few seeds do it. ../all-seeds.sh runs seed 3. */
        tell(s, s->seed % 8 == 3 ? owner_stays : owner_dies);
    call_release(&site.renewal);
    call_release(&site.release);
}

static void first_three(struct sim *s) { shutdowns(s, ON(3) - 1); }
static void last_five(struct sim *s) { shutdowns(s, ON(6) - 2); }
static void first_one(struct sim *s) { shutdowns(s, ON(0)); }

#define LONG .host_names = true, .extra_s = 1200
const struct scenario scenarios_shutdown[] = {
    {"U1", "three voters and a spare shut down", 4, 20000, SCRIPT(first_three), LONG},
    {"U2", "a group of five and other controllers shut down", 6, 20000, SCRIPT(last_five), LONG},
    {"U3", "one voter and a second machine shut down", 2, 20000, SCRIPT(first_one), LONG, .one_founder = true},
    {0},
};
