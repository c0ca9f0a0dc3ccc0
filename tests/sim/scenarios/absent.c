/* The log that members keep for an absent voter (P61). Group 100 has the machines 3, 4 and 5, and 5 is the absent one.
 * The simulator's tables take no disk space, so a disk holds only logs. */
#include <limits.h>
#include <stdio.h>

#include "tests/sim/bed.h"
#include "tests/sim/vfs_mem.h"

#define GROUP 100u
#define ABSENT 5u
#define SNAPSHOT_BYTES 50000u
#define BOUND_BYTES (16 * SNAPSHOT_BYTES)
#define SHORT_BYTES (4 * SNAPSHOT_BYTES) /* Above the files of a log that is kept for nobody. */
#define VALUE_BYTES 10000u
#define RESERVE_BYTES (2 * DISK_LOW_WATER_BYTES)

static uint64_t used_bytes(const struct sim *s, unsigned machine) { return vfs_mem_used(s->machines[machine].disk); }
static uint64_t most_bytes(const struct sim *s) { return MAX(used_bytes(s, 3), used_bytes(s, 4)); }
static uint64_t least_bytes(const struct sim *s) { return MIN(used_bytes(s, 3), used_bytes(s, 4)); }
static bool logs_are_short(struct sim *s) { return MAX(most_bytes(s), used_bytes(s, ABSENT)) < SHORT_BYTES; }
static bool has_leader(struct sim *s) { return leader_machine(s, GROUP) != UINT_MAX; }

/* Overwrites the keys from `first` on, in turns. Returns the most that a survivor's disk held meanwhile. */
static uint64_t write_keys(struct sim *s, unsigned first, unsigned n_keys, unsigned bytes)
{
    uint64_t most = 0;
    for (unsigned i = 0; i < bytes / VALUE_BYTES && !s->failed; i++) {
        key_put(s, first + i % n_keys, VALUE_BYTES);
        pass(s, 100);
        most = MAX(most, most_bytes(s));
    }
    return most;
}

static uint64_t write_bytes(struct sim *s, unsigned bytes) { return write_keys(s, 0, 10, bytes); }

static void begin(struct sim *s)
{
    join(s, GIDS(GROUP));
    settled(s);
    keys_choose(s, 1);
    check(s, write_bytes(s, BOUND_BYTES / 2) < SHORT_BYTES, "a sound group keeps short logs");
    machine_down(s, ABSENT);
}

static void restart(struct sim *s, unsigned machine)
{
    machine_down(s, machine);
    machine_up(s, machine);
    within(s, 20000, has_leader, "the group has a leader again");
}

static void change_leader(struct sim *s)
{
    within(s, 20000, has_leader, "the group has a leader");
    unsigned next = leader_machine(s, GROUP) == 3 ? 4 : 3;
    struct node_replica_info info;
    if (s->failed || !node_replica_info(s->machines[next].node, 0, &info))
        return;
    check(s, transfer(s, GROUP, info.member) == RGKV_OK, "leadership is transferred");
    pass(s, 500);
    check(s, leader_machine(s, GROUP) == next, "the other survivor leads");
}

/* Returns the number of snapshots that the absent member needed. */
static uint64_t come_back(struct sim *s)
{
    uint64_t installs = s->counts.installs;
    machine_up(s, ABSENT);
    pass(s, 2000); /* A replica that is not open yet would count as caught up. */
    within(s, 20000, truth_caught_up, "the absent member catches up");
    return s->counts.installs - installs;
}

static void leaders_change(struct sim *s)
{
    begin(s);
    write_bytes(s, 3 * SNAPSHOT_BYTES);
    change_leader(s);
    write_bytes(s, 3 * SNAPSHOT_BYTES);
    for (unsigned machine = 3; machine <= 4; machine++) {
        restart(s, machine);
        write_bytes(s, SNAPSHOT_BYTES);
    }
    machine_down(s, 3);
    machine_down(s, 4);
    machine_up(s, 3);
    machine_up(s, 4);
    write_bytes(s, 3 * SNAPSHOT_BYTES);
    if (draw(s, 2))
        change_leader(s);
    check(s, least_bytes(s) > 11 * SNAPSHOT_BYTES, "both survivors have kept the log");
    check(s, come_back(s) == 0, "it needs no snapshot");
    within(s, 3000, logs_are_short, "all members release the log, without further writes");
}

static void bound_is_reached(struct sim *s)
{
    begin(s);
    uint64_t most = write_bytes(s, BOUND_BYTES + SHORT_BYTES);
    check(s, most > BOUND_BYTES && most < BOUND_BYTES + SHORT_BYTES, "the log grows to its bound");
    check(s, write_bytes(s, BOUND_BYTES / 2) < SHORT_BYTES, "a log that the member cannot use is not kept");
    change_leader(s);
    check(s, write_bytes(s, BOUND_BYTES / 2) < SHORT_BYTES, "nor does the next leader keep one");
    check(s, come_back(s) == 1, "it gets a snapshot");
}

/* Two groups share the disks. Each log would fit alone, and only the longer one has to go. */
static void disk_fills(struct sim *s)
{
    struct ctrl_join_group second = {.gid = GROUP + 1, .n = 3};
    for (unsigned i = 0; i < 3; i++) {
        snprintf(second.addrs[i], sizeof(second.addrs[i]), "%s", s->machines[3 + i].addr);
        vfs_mem_set_capacity(s->machines[3 + i].disk, RESERVE_BYTES + 2 * BOUND_BYTES);
    }
    join(s, GIDS(GROUP));
    struct ctrl_command command = {.op = CTRL_JOIN, .n_groups = 1, .groups = &second};
    check(s, bed_command(s, &command) == RGKV_OK, "a second group joins");
    move(s, 0, GROUP);
    move(s, 1, GROUP + 1);
    settled(s);
    keys_choose(s, 1);
    keys_put(s, 10);
    pass(s, 2000);
    machine_down(s, ABSENT);
    write_keys(s, 0, 1, BOUND_BYTES * 3 / 4);
    check(s, least_bytes(s) > BOUND_BYTES * 3 / 4, "one log is kept");
    uint64_t most = write_keys(s, 1, 1, BOUND_BYTES / 2);
    pass(s, 3000);
    check(s, most < BOUND_BYTES + SHORT_BYTES && most_bytes(s) < BOUND_BYTES, "the logs leave half of the room free");
    check(s, come_back(s) == 1, "only one group sends a snapshot");
}

const struct scenario scenarios_absent[] = {
    {"P61", "an absent voter gets the log after new leaders and restarts", 6, SNAPSHOT_BYTES, SCRIPT(leaders_change),
     true},
    {"P61-bound", "the log for an absent voter ends at its bound", 6, SNAPSHOT_BYTES, SCRIPT(bound_is_reached), true},
    {"P61-disk", "the logs for an absent voter do not fill the disk", 6, SNAPSHOT_BYTES, SCRIPT(disk_fills), true},
    {0},
};
