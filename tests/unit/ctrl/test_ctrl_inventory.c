/* The inventory: a leader's reconciliations, second by second, applied to a real controller. */
#include <stdio.h>

#include "ctrl/inventory/records.h"
#include "ctrl/inventory/reconcile.h"
#include "tests/unit/ctrl_world.h"
#include "tests/unit/unit.h"

#define SECOND_US UINT64_C(1000000)
#define SILENCE_S 12
#define NODES 4 /* Nodes 1 to 3 are group 101. */

static struct fixture {
    struct world w;
    struct ctrl_plan *plan;
    struct sightings sightings;
    uint64_t now_us;
    const char *addrs[NODES + 1];    /* NULL: the node is off. */
    struct mount_sighting mounts[2]; /* Those with a client id poll. */
    unsigned entries;
} f;

static const struct inventory *stored(void) { return ctrl_inventory(f.w.c); }
static const struct inventory_event *last_event(void) { return &stored()->events[stored()->n_events - 1]; }

static enum rgkv_err apply(struct bytes changes)
{
    return world_do(&f.w, (struct ctrl_command){.op = CTRL_INVENTORY, .inventory = changes}).err;
}

/* The new leader has only what the table has. */
static void elect(void)
{
    world_restart(&f.w);
    ctrl_plan_free(f.plan);
    f.plan = ctrl_plan_new(f.now_us);
    sightings_release(&f.sightings);
    f.sightings.began_us = f.now_us;
}

static void hear_all(void)
{
    static const char *const hosts[] = {"", "one.example.org", "two", "three", "four"};
    for (unsigned node = 1; node <= NODES; node++) {
        struct ctrl_report report = {.node = node};
        if (!f.addrs[node])
            continue;
        snprintf(report.addr, sizeof(report.addr), "%s", f.addrs[node]);
        ctrl_plan_report(f.plan, &report, f.now_us);
        sightings_note_host(&f.sightings, node, hosts[node]);
    }
    for (unsigned i = 0; i < ARRAY_LEN(f.mounts); i++) {
        f.mounts[i].heard_us = f.now_us;
        if (f.mounts[i].mount.client)
            sightings_note_mount(&f.sightings, &f.mounts[i]);
    }
}

static void run(unsigned seconds)
{
    while (seconds--) {
        struct buf changes = {0};
        f.now_us += SECOND_US;
        hear_all();
        inventory_reconcile(&(struct reconcile_input){f.w.c, f.plan, &f.sightings, f.now_us, f.now_us / SECOND_US},
                            &changes);
        assert_true(changes.len <= INVENTORY_CHANGES_BYTES_MAX);
        f.entries += changes.len > 0;
        assert_int_equal(apply(buf_bytes(&changes)), RGKV_OK);
        sightings_prune(&f.sightings, f.plan, f.now_us);
        buf_release(&changes);
    }
}

static int set_up(void **state)
{
    f = (struct fixture){.now_us = 1000 * SECOND_US, .addrs = {NULL, "a:1", "b:1", "c:1", "d:1"}};
    world_init(&f.w, 4);
    assert_int_equal(world_join(&f.w, 101, "a:1 b:1 c:1").err, RGKV_OK);
    world_bind(&f.w, 101, 1);
    assert_int_equal(apply(BYTES_EMPTY), RGKV_NOT_PERMITTED);
    assert_int_equal(world_do(&f.w, (struct ctrl_command){.op = CTRL_FORMAT, .epoch = FORMAT_MACHINES}).err, RGKV_OK);
    elect();
    run(1);
    return 0;
}

static int tear_down(void **state)
{
    ctrl_plan_free(f.plan);
    sightings_release(&f.sightings);
    world_release(&f.w);
    return 0;
}

static struct mount_sighting owner(uint64_t token, const char *host)
{
    struct mount_sighting s = {.mount = {.client = token, .is_described = true}, .heard_us = f.now_us};
    s.mount.description = (struct mount_description){.directory = "db", .volume_token = token};
    snprintf(s.mount.name.host, sizeof(s.mount.name.host), "%s", host);
    return s;
}

/* A command about the member of group 101 at this index. One that names a machine names node 4. */
static void change_member(enum ctrl_op op, unsigned index)
{
    const struct ctrl_group *g = ctrl_view_group(ctrl_view(f.w.c), 101);
    struct ctrl_command k = {.op = op, .gid = 101, .node = 4, .addr = "d:1", .epoch = FORMAT_MACHINES};
    k.incarnation = g->incarnation;
    k.member = g->members[index].id;
    assert_int_equal(world_do(&f.w, k).err, RGKV_OK);
    sightings_note_view(&f.sightings, ctrl_view(f.w.c));
}

static void assert_last_event(uint64_t number, enum inventory_event_kind kind, const char *host, const char *successor)
{
    assert_int_equal(last_event()->number, number);
    assert_int_equal(last_event()->kind, kind);
    assert_string_equal(last_event()->machine.host, host);
    assert_string_equal(last_event()->successor.host, successor);
}

static void the_members_of_an_upgraded_cluster_are_not_new(void **state)
{
    assert_last_event(1, INVENTORY_ADDED, "four", "");
}

static void neither_time_nor_a_new_leader_logs_anything(void **state)
{
    f.mounts[0] = owner(1, "one");
    f.addrs[2] = NULL;
    run(SILENCE_S);
    unsigned entries = f.entries;
    run(100);
    elect();
    run(100);
    assert_int_equal(f.entries, entries);
    assert_last_event(2, INVENTORY_LOST, "two", "");
}

static void a_restart_is_no_event_but_a_new_address_is(void **state)
{
    f.addrs[2] = NULL;
    run(5);
    f.addrs[2] = "e:1";
    run(SILENCE_S);
    assert_last_event(2, INVENTORY_MOVED, "two", "two");
    assert_string_equal(last_event()->successor.addr, "e:1");
}

static void a_replacement_keeps_its_successor_through_an_election(void **state)
{
    change_member(CTRL_ADD_MEMBER, 1);
    change_member(CTRL_BIND, 3);
    change_member(CTRL_PROMOTED, 3);
    run(1);
    elect();
    change_member(CTRL_REMOVED, 1);
    run(1);
    assert_last_event(2, INVENTORY_REPLACED, "two", "four");
    f.addrs[2] = NULL;
    run(SILENCE_S);
    f.now_us += SILENT_MACHINE_KEPT_S * SECOND_US;
    run(1);
    assert_null(inventory_machine(stored(), 2));
}

static void a_quick_replacement_comes_after_the_loss(void **state)
{
    f.addrs[2] = NULL;
    run(5);
    change_member(CTRL_ADD_MEMBER, 1);
    change_member(CTRL_BIND, 3);
    change_member(CTRL_PROMOTED, 3);
    change_member(CTRL_REMOVED, 1);
    run(SILENCE_S);
    assert_last_event(3, INVENTORY_REPLACED, "two", "four");
}

static void a_removal_after_a_cancelled_replacement_has_no_successor(void **state)
{
    change_member(CTRL_ADD_MEMBER, 1);
    change_member(CTRL_BIND, 3);
    run(1);
    change_member(CTRL_REMOVE_MEMBER, 3);
    run(1);
    change_member(CTRL_REMOVED, 3);
    change_member(CTRL_REMOVE_MEMBER, 1);
    change_member(CTRL_REMOVED, 1);
    run(1);
    assert_last_event(2, INVENTORY_RELEASED, "two", "");
}

static void a_silent_member_without_a_vote_keeps_its_name(void **state)
{
    change_member(CTRL_ADD_MEMBER, 1);
    change_member(CTRL_BIND, 3);
    f.addrs[4] = NULL;
    f.now_us += SILENT_MACHINE_KEPT_S * SECOND_US;
    run(SILENCE_S);
    assert_string_equal(inventory_host(stored(), 4), "four");
}

static void only_the_latest_events_are_kept(void **state)
{
    for (unsigned i = 0; i < 2 * INVENTORY_EVENTS_MAX; i++) {
        f.addrs[3] = i % 2 ? "c:1" : NULL;
        run(SILENCE_S);
    }
    assert_last_event(1 + 2 * INVENTORY_EVENTS_MAX, INVENTORY_BACK, "three", "");
    assert_int_equal(array_table_rows(f.w.table, ROW_INVENTORY), NODES + INVENTORY_EVENTS_MAX);
}

static void an_owner_that_returns_does_not_take_its_volume_back(void **state)
{
    f.mounts[0] = owner(1, "one");
    run(1);
    elect();
    f.mounts[0] = owner(2, "two");
    run(SILENCE_S);
    f.mounts[1] = owner(1, "one");
    run(2);
    assert_last_event(2, INVENTORY_TAKEOVER, "one", "two");
    assert_true(inventory_mount(stored(), 1)->taken_over && !inventory_mount(stored(), 2)->taken_over);
}

static void a_silent_mount_stays_for_a_day_or_until_it_is_mounted_again(void **state)
{
    f.mounts[0] = owner(1, "one");
    f.mounts[1] = owner(2, "two");
    run(1);
    uint64_t heard_s = f.now_us / SECOND_US;
    f.mounts[0] = f.mounts[1] = owner(3, "one");
    run(100);
    assert_null(inventory_mount(stored(), 1));
    assert_int_equal(inventory_mount(stored(), 2)->silent_since_s, heard_s);
    f.now_us += SILENT_MOUNT_KEPT_S * SECOND_US;
    run(1);
    assert_int_equal(stored()->n_mounts, 1);
}

static void a_flood_of_mounts_is_bounded_and_passes(void **state)
{
    for (unsigned i = 1; i < 2 * INVENTORY_MOUNTS_MAX; i++)
        sightings_note_mount(&f.sightings, &(struct mount_sighting){.mount.client = i, .heard_us = f.now_us});
    run(5);
    assert_int_equal(stored()->n_mounts, INVENTORY_MOUNTS_MAX);
    run(60);
    assert_int_equal(stored()->n_mounts + f.sightings.n_mounts, 0);
}

static void a_malformed_change_never_damages_the_table(void **state)
{
    struct mount_sighting s = owner(1, "one");
    struct buf changes = {0};
    inventory_put_mount(&changes, &s.mount);
    for (size_t len = 1; len < changes.len; len++)
        assert_int_equal(apply(bytes_of(changes.data, len)), RGKV_INVALID);
    inventory_put_event(&changes, last_event());
    inventory_put_machine(&changes, &stored()->machines[0]);
    for (size_t bit = 0; bit < 8 * changes.len; bit++) {
        changes.data[bit / 8] ^= 1 << bit % 8;
        (void)apply(buf_bytes(&changes));
        changes.data[bit / 8] ^= 1 << bit % 8;
        world_restart(&f.w);
        assert_int_equal(array_table_rows(f.w.table, ROW_INVENTORY),
                         stored()->n_machines + stored()->n_mounts + stored()->n_events);
    }
    buf_release(&changes);
}

#define CASE(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        CASE(the_members_of_an_upgraded_cluster_are_not_new),
        CASE(neither_time_nor_a_new_leader_logs_anything),
        CASE(a_restart_is_no_event_but_a_new_address_is),
        CASE(a_replacement_keeps_its_successor_through_an_election),
        CASE(a_quick_replacement_comes_after_the_loss),
        CASE(a_removal_after_a_cancelled_replacement_has_no_successor),
        CASE(a_silent_member_without_a_vote_keeps_its_name),
        CASE(only_the_latest_events_are_kept),
        CASE(an_owner_that_returns_does_not_take_its_volume_back),
        CASE(a_silent_mount_stays_for_a_day_or_until_it_is_mounted_again),
        CASE(a_flood_of_mounts_is_bounded_and_passes),
        CASE(a_malformed_change_never_damages_the_table),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
