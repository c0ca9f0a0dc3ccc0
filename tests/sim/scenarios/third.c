/* Two machines and a small third: nodes that avoid leading, and a member with a slow disk, a thin link or a stopped
 * process. Group 100 has the machines 3, 4 and 5. --verbose prints the figures. */
#include <limits.h>

#include "store/table_mem.h"
#include "tests/sim/bed.h"

#define GROUP 100u
#define SMALL 5u
#define VALUE_BYTES 200000u
#define THIN_BYTES_PER_SECOND 200000u
#define REQUEST_US_MAX 10000u /* A request takes a few milliseconds on the good machines. */

static struct raft_status status_at(const struct sim *s, unsigned machine, uint64_t gid)
{
    struct node_replica_info info;
    struct raft_status status = {0};
    const struct node *node = machine < s->n_machines ? s->machines[machine].node : NULL;
    for (unsigned i = 0; node && node_replica_info(node, i, &info); i++)
        if (info.raft && info.gid == gid)
            raft_status(info.raft, &status);
    return status;
}

static uint64_t term_of(const struct sim *s, uint64_t gid) { return status_at(s, leader_machine(s, gid), gid).term; }

static bool led_willingly(const struct sim *s, uint64_t gid)
{
    unsigned leader = leader_machine(s, gid);
    return leader != UINT_MAX && !s->machines[leader].avoids_leading;
}

static bool all_led_willingly(struct sim *s) { return led_willingly(s, 0) && led_willingly(s, GROUP); }

static void avoid_leading(struct sim *s, unsigned machine)
{
    machine_down(s, machine);
    s->machines[machine].avoids_leading = true;
    machine_up(s, machine);
    pass(s, 2000);
}

static void one_group(struct sim *s)
{
    s->network.delay_min_us = 50;
    s->network.delay_max_us = 300;
    join(s, GIDS(GROUP));
    settled(s);
    keys_choose(s, 1);
    keys_put(s, 30);
}

static enum rgkv_err transfer_to(struct sim *s, unsigned machine)
{
    return transfer(s, GROUP, status_at(s, machine, GROUP).id);
}

static void leadership_stays(struct sim *s)
{
    pass(s, 2000);
    uint64_t terms = term_of(s, 0) + term_of(s, GROUP);
    pass(s, 40000);
    check(s, term_of(s, 0) + term_of(s, GROUP) == terms, "leadership stays where it is");
}

/* ---- avoiding to lead ---- */

/* The third machine of `first` has an entry that the second one lacks when the first one dies. */
static void only_the_small_one_can_lead(struct sim *s, unsigned first, uint64_t gid)
{
    machine_down(s, first + 1);
    move(s, 0, GROUP);
    keys_put(s, 30);
    machine_down(s, first);
    uint64_t term = status_at(s, first + 2, gid).term;
    machine_up(s, first + 1);
    within(s, 5000, all_led_willingly, "the big machine leads");
    check(s, term_of(s, gid) >= term + 2, "the small machine led in between");
    machine_up(s, first);
    keys_check_append(s);
    pass(s, 2000);
}

static void avoider_hands_over(struct sim *s)
{
    one_group(s);
    avoid_leading(s, 2);
    avoid_leading(s, SMALL);
    only_the_small_one_can_lead(s, 0, 0);
    only_the_small_one_can_lead(s, 3, GROUP);
    uint64_t term = term_of(s, GROUP);
    check(s, transfer_to(s, SMALL) == RGKV_BUSY && term_of(s, GROUP) == term, "a transfer to it is refused");
    leadership_stays(s);
}

static void all_avoid_leading(struct sim *s)
{
    one_group(s);
    for (unsigned machine = 1; machine <= 4; machine++)
        avoid_leading(s, machine);
    within(s, 5000, all_led_willingly, "the one willing machine of each group leads");
    machine_down(s, 0);
    machine_down(s, 5);
    keys_check_append(s);
    leadership_stays(s);
    machine_up(s, 0);
    machine_up(s, 5);
    within(s, 5000, all_led_willingly, "the willing machines lead again");
    avoid_leading(s, 0);
    avoid_leading(s, 5);
    leadership_stays(s);
    check(s, transfer_to(s, 3) == RGKV_OK, "a transfer is allowed if all members avoid leading");
    keys_check_append(s);
}

static bool leader_stopped(struct sim *s) { return !s->machines[3].node || !s->machines[4].node; }

static void stop_skips_avoider(struct sim *s)
{
    one_group(s);
    avoid_leading(s, SMALL);
    for (unsigned i = 0; i < 4 && !s->failed; i++) {
        within(s, 5000, all_led_willingly, "a big machine leads");
        unsigned leader = leader_machine(s, GROUP);
        uint64_t term = term_of(s, GROUP);
        if (s->failed)
            return;
        s->machines[leader].stays_off = true; /* A quick restart would hide the stop. */
        machine_stop(s, &s->machines[leader]);
        within(s, 5000, leader_stopped, "the leader stops");
        keys_check_append(s);
        check(s, led_willingly(s, GROUP) && term_of(s, GROUP) == term + 1, "the other big machine took over directly");
        machine_up(s, leader);
        pass(s, 3000);
    }
}

/* ---- a slow third ---- */

static void small_third(struct sim *s)
{
    one_group(s);
    avoid_leading(s, SMALL);
    within(s, 5000, all_led_willingly, "a big machine leads");
    for (unsigned big = 3; big < SMALL && !s->failed; big++) /* Random cache misses can exceed REQUEST_US_MAX. */
        table_mem_cold(s->machines[big].stored[0].table, 0);
    keys_check(s);
}

static void write_and_read(struct sim *s, unsigned key, unsigned bytes)
{
    unsigned first = s->history.n;
    key_put(s, key % 10, bytes);
    key_check(s, key % 10);
    for (const struct history_op *op = s->history.ops + first; op < s->history.ops + s->history.n; op++)
        check(s, op->end - op->begin < REQUEST_US_MAX, "no request waits for the small machine");
}

static bool small_caught_up(struct sim *s)
{
    return status_at(s, SMALL, GROUP).applied >= status_at(s, leader_machine(s, GROUP), GROUP).commit;
}

/* The writes take a third of the link, and go on until the small machine has caught up. */
static void catches_up_under_load(struct sim *s, unsigned seconds_max)
{
    unsigned seconds = 0;
    for (; !s->failed && !small_caught_up(s) && seconds < seconds_max; seconds += 3) {
        write_and_read(s, seconds, VALUE_BYTES);
        pass(s, 3000);
    }
    sim_trace(s, "caught up within %u s", seconds);
    check(s, small_caught_up(s), "the small machine catches up by itself");
}

/* The burst is more than raft keeps in flight. The link needs 45 s for it, and 68 s beside the further writes. */
static void thin_link_log(struct sim *s)
{
    small_third(s);
    uint64_t term = term_of(s, GROUP), installs = s->counts.installs;
    s->machines[SMALL].link.bytes_per_second = THIN_BYTES_PER_SECOND;
    write_and_read(s, 0, VALUE_BYTES);
    pass(s, 2000); /* The leader learns how slow the link is. */
    for (unsigned i = 0; i < 45; i++)
        write_and_read(s, i, VALUE_BYTES);
    uint64_t queued_bytes = (s->machines[SMALL].link.busy_until_us - s->now_us) * THIN_BYTES_PER_SECOND / 1000000;
    check(s, queued_bytes < INFLIGHT_BYTES_MAX + VALUE_BYTES, "the bytes in flight are bounded");
    catches_up_under_load(s, 90);
    check(s, s->counts.installs == installs, "the log was kept for it");
    check(s, term_of(s, GROUP) == term, "there was no election");
}

/* The link needs 10 s for the snapshot, and more for the old versions in it. */
static void thin_link_snapshot(struct sim *s)
{
    small_third(s);
    machine_down(s, SMALL);
    pass(s, 1000);
    for (unsigned i = 0; i < 50; i++) /* The log passes its bound. */
        write_and_read(s, i, VALUE_BYTES);
    pass(s, 70000);
    uint64_t installs = s->counts.installs;
    s->machines[SMALL].link.bytes_per_second = THIN_BYTES_PER_SECOND;
    machine_up(s, SMALL);
    catches_up_under_load(s, 45);
    check(s, s->counts.installs == installs + 1, "one snapshot was enough");
}

static void slow_stopped_third(struct sim *s)
{
    small_third(s);
    uint64_t term = term_of(s, GROUP);
    s->machines[SMALL].slow_disk = true;
    for (unsigned i = 0; i < 200 && !s->failed; i++) {
        if (i % 50 == 10)
            machine_pause(s, &s->machines[SMALL], 1500000);
        write_and_read(s, i, 20000);
        pass(s, draw(s, 100));
    }
    within(s, 10000, small_caught_up, "the small machine catches up by itself");
    check(s, term_of(s, GROUP) == term, "there was no election");
}

const struct scenario scenarios_third[] = {
    {"A1", "a node that avoids leading leads only until another one can", 6, -1, SCRIPT(avoider_hands_over), true},
    {"A2", "nodes that avoid leading do not pass leadership around", 6, -1, SCRIPT(all_avoid_leading), true},
    {"A3", "a leader that stops passes over the node that avoids leading", 6, -1, SCRIPT(stop_skips_avoider), true},
    {"A4", "a member behind a thin link slows nobody, and catches up from the log", 6, 1000000, SCRIPT(thin_link_log),
     true},
    {"A5", "a member behind a thin link needs only one snapshot", 6, 500000, SCRIPT(thin_link_snapshot), true},
    {"A6", "a member with a slow disk and a stopped process slows nobody", 6, 500000, SCRIPT(slow_stopped_third), true},
    {0},
};
