/* The controller's record of damaged copies, its audits, and what its leader decides from reports. */
#include "tests/unit/unit.h"

#include <stdio.h>

#include "base/health.h"
#include "ctrl/repair/repair_text.h"
#include "ctrl/status/remedy.h"
#include "ctrl/status/status.h"
#include "tests/unit/ctrl_world.h"

#define GID 101u
#define OTHER_GID 102u
#define NSHARDS 4u
#define DAY UINT64_C(86400)
#define NOW_S UINT64_C(1801353600)
#define SECOND_US UINT64_C(1000000)

enum { A = 1000, B, C, OTHER_A }; /* The members of GID, on the nodes 1 to 3, and the first one of OTHER_GID. */

struct fixture {
    struct world w;
    struct ctrl_plan *plan;
    uint64_t now_us;
    uint64_t silent, without_room, damaged; /* Members, or 0. */
    bool c_is_alone;                        /* The others are lost, and have left the raft configuration. */
    bool c_is_new;                          /* C has committed no entry of its term. */
    bool a_is_damaged, has_no_leader;
    uint64_t disk_free; /* Of each node. 0: not reported. */
    struct buf text;
};

static const struct ctrl_view *view(const struct fixture *f) { return ctrl_view(f->w.c); }
static struct fleet fleet(const struct fixture *f) { return fleet_of(view(f), f->plan, f->now_us); }
static struct copy_damage *damage_of(struct fixture *f, uint64_t member)
{
    return damages_find(ctrl_damages(f->w.c), member);
}

/* Sends the reports of the three nodes, with C as the leader. */
static void report(struct fixture *f)
{
    for (uint64_t member = A; member <= C; member++) {
        struct ctrl_report_replica r = {GID,       ctrl_view_group(view(f), GID)->incarnation,
                                        member,    member == C && !f->has_no_leader,
                                        .term = 1, .configured = !f->c_is_new};
        bool is_damaged = member == f->damaged || (member == A && f->a_is_damaged);
        r.disk_flags = is_damaged ? DISK_DAMAGED : 0;
        struct ctrl_report_metric must_go = {1, CTRL_METRIC_COPY_MUST_GO, .value = member == f->without_room};
        for (uint64_t id = f->c_is_alone ? C : A; r.leader && id <= C; id++)
            r.members[r.n_members++] = (struct ctrl_report_member){id, true, id != f->silent};
        struct ctrl_report all = {.node = member - A + 1, .n_replicas = 1, &r, .n_metrics = 1, &must_go};
        all.disk_free = f->disk_free;
        all.disk_total = f->disk_free ? UINT64_C(1) << 30 : 0;
        snprintf(all.addr, sizeof(all.addr), "%c:1", (int)('a' + member - A));
        ctrl_plan_report(f->plan, &all, f->now_us);
    }
}

static void borrow(struct fixture *f)
{
    struct ctrl_command ignored;
    ctrl_plan_repairs(f->plan)->damages = ctrl_damages(f->w.c);
    ctrl_plan_next(f->plan, f->w.c, f->now_us, &ignored, 1);
}

/* Each command is followed by a restart, so all tests also show that the row has the whole record. */
static enum rgkv_err run(struct fixture *f, struct ctrl_command k)
{
    enum rgkv_err err = world_do(&f->w, k).err;
    world_restart(&f->w);
    borrow(f);
    return err;
}

static int set_up(void **state)
{
    struct fixture *f = *state = mem_zalloc(sizeof(*f));
    world_init(&f->w, NSHARDS);
    assert_int_equal(world_join(&f->w, GID, "a:1 b:1 c:1").err, RGKV_OK);
    world_bind(&f->w, GID, 1);
    world_give_wanted(&f->w);
    assert_int_equal(world_join(&f->w, OTHER_GID, "a:1 b:1 c:1").err, RGKV_OK);
    world_bind(&f->w, OTHER_GID, 1);
    f->plan = ctrl_plan_new(f->now_us = SECOND_US);
    ctrl_plan_repairs(f->plan)->wall_s = NOW_S;
    assert_int_equal(run(f, (struct ctrl_command){.op = CTRL_FORMAT, .epoch = FORMAT_HEALTH}), RGKV_OK);
    report(f);
    return 0;
}

static int tear_down(void **state)
{
    struct fixture *f = *state;
    ctrl_plan_free(f->plan);
    world_release(&f->w);
    buf_release(&f->text);
    mem_free(f);
    return 0;
}

static void heal(struct fixture *f)
{
    struct ctrl_command k = {.op = CTRL_MACHINES, .machines = {.action = MACHINES_SET_HEAL, .heal_s = HEAL_S_DEFAULT}};
    assert_int_equal(run(f, k), RGKV_OK);
}

static enum rgkv_err note(struct fixture *f, uint64_t gid, uint64_t member, enum damage_cause cause, uint64_t wall_s)
{
    return run(f, (struct ctrl_command){CTRL_REPAIR, .gid = gid, .member = member,
                                        .repair = {REPAIR_NOTE, cause, wall_s}});
}

static enum rgkv_err order(struct fixture *f, uint64_t member, struct member_set witnesses)
{
    struct ctrl_command k = {CTRL_REPAIR, .gid = GID, .member = member,
                             .repair = {REPAIR_ORDER, .witnesses = witnesses}};
    return run(f, k);
}

static enum rgkv_err request(struct fixture *f)
{
    return run(f, (struct ctrl_command){.op = CTRL_VERIFY, .verify.action = VERIFY_REPAIR});
}

static enum repair_stage stage(struct fixture *f, uint64_t member)
{
    struct fleet all = fleet(f);
    return repair_stage(&all, damage_of(f, member));
}

static bool may_retire(struct fixture *f, uint64_t member)
{
    struct fleet all = fleet(f);
    return repair_may_retire(&all, damage_of(f, member));
}

static struct ctrl_command next_command(struct fixture *f)
{
    struct fleet all = fleet(f);
    return repair_next_command(&all);
}

static bool status_has(struct fixture *f, enum problem_kind kind)
{
    struct status s;
    status_init(&s, view(f), f->plan, f->now_us);
    bool found = problem_find(&s.problems, kind) != NULL;
    status_release(&s);
    return found;
}

static void pass_seconds(struct fixture *f, uint64_t seconds)
{
    f->now_us += seconds * SECOND_US;
    report(f);
}

/* Returns the successor, which is on node 1. */
static uint64_t replace(struct fixture *f, uint64_t gid, uint64_t member)
{
    const struct ctrl_group *g = ctrl_view_group(view(f), gid);
    struct ctrl_command k = {CTRL_RENEW, .gid = gid, .incarnation = g->incarnation, .member = member};
    assert_int_equal(run(f, k), RGKV_OK);
    uint64_t successor = ctrl_view_group(view(f), gid)->members[3].id;
    struct ctrl_command bind = {CTRL_BIND,
                                .gid = gid,
                                .member = successor,
                                .node = 1,
                                .addr = "a:1",
                                .epoch = FORMAT_HEALTH,
                                .incarnation = k.incarnation};
    assert_int_equal(run(f, bind), RGKV_OK);
    k.op = CTRL_PROMOTED;
    k.member = successor;
    assert_int_equal(run(f, k), RGKV_OK);
    k.op = CTRL_REMOVED;
    k.member = member;
    assert_int_equal(run(f, k), RGKV_OK);
    k.op = CTRL_BURIED;
    assert_int_equal(run(f, k), RGKV_OK);
    return successor;
}

static void an_order_needs_a_request_and_a_sound_majority(void **state)
{
    struct fixture *f = *state;
    assert_int_equal(note(f, GID, A, DAMAGE_CORRUPT, NOW_S), RGKV_OK);
    assert_true(ctrl_view_group(view(f), GID)->members[0].unsound);
    assert_true(status_has(f, PROBLEM_REPLICA_FAULTY));
    assert_int_equal(stage(f, A), REPAIR_NEEDS_REQUEST);
    assert_int_equal(order(f, A, (struct member_set){2, {B, C}}), RGKV_STALE);
    assert_int_equal(request(f), RGKV_OK);
    assert_int_equal(stage(f, A), REPAIR_AUDITS);
    assert_int_equal(order(f, A, (struct member_set){2, {A, B}}), RGKV_STALE);
    assert_int_equal(order(f, A, (struct member_set){2, {B, B}}), RGKV_STALE);
    assert_false(may_retire(f, A));
    assert_int_equal(order(f, A, (struct member_set){2, {B, C}}), RGKV_OK);
    assert_true(may_retire(f, A));
}

static void an_order_waits_for_its_witnesses_and_expires(void **state)
{
    struct fixture *f = *state;
    heal(f);
    assert_int_equal(note(f, GID, A, DAMAGE_CORRUPT, NOW_S), RGKV_OK);
    assert_int_equal(order(f, A, (struct member_set){2, {B, C}}), RGKV_OK);
    f->silent = B;
    report(f);
    assert_false(may_retire(f, A));
    assert_int_equal(stage(f, A), REPAIR_AWAITS_OTHERS);
    f->silent = 0;
    pass_seconds(f, 3600);
    assert_false(may_retire(f, A));
    assert_int_equal(stage(f, A), REPAIR_AUDITS);
}

static void a_second_damage_stops_the_repair(void **state)
{
    struct fixture *f = *state;
    struct fleet all;
    heal(f);
    assert_int_equal(note(f, GID, A, DAMAGE_CORRUPT, NOW_S), RGKV_OK);
    assert_int_equal(order(f, A, (struct member_set){2, {B, C}}), RGKV_OK);
    f->damaged = B;
    report(f);
    assert_int_equal(note(f, GID, B, DAMAGE_CORRUPT, NOW_S), RGKV_OK);
    assert_false(may_retire(f, A));
    assert_int_equal(request(f), RGKV_CONFLICT);
    all = fleet(f);
    repair_print(&all, &f->text);
    assert_non_null(
        strstr(buf_string(&f->text), "damaged group=101 member=1001 addr=b:1 repair=impossible cause=corrupt"));
}

static void a_damage_is_listed_before_it_is_recorded(void **state)
{
    struct fixture *f = *state;
    f->damaged = B;
    report(f);
    struct fleet all = fleet(f);
    repair_print(&all, &f->text);
    assert_string_equal(buf_string(&f->text), "reported group=101 member=1001 addr=b:1\n");

    assert_int_equal(run(f, next_command(f)), RGKV_OK);
    all = fleet(f);
    buf_clear(&f->text);
    repair_print(&all, &f->text);
    assert_non_null(strstr(buf_string(&f->text), "damaged group=101 member=1001 addr=b:1 repair=possible"));
    assert_null(strstr(buf_string(&f->text), "reported"));
}

static void a_member_without_room_is_no_damage_of_the_disk(void **state)
{
    struct fixture *f = *state;
    heal(f);
    f->without_room = A;
    report(f);
    assert_int_equal(run(f, next_command(f)), RGKV_OK);
    assert_int_equal(damage_of(f, A)->cause, DAMAGE_NO_ROOM);
    assert_int_equal(stage(f, A), REPAIR_AUDITS);
    assert_int_equal(damages_incidents(ctrl_damages(f->w.c), 1, 0), 0);
    assert_int_equal(next_command(f).op, 0);
    f->without_room = 0;
    report(f);
    assert_int_equal(run(f, next_command(f)), RGKV_OK);
    assert_null(damage_of(f, A));
    assert_false(ctrl_view_group(view(f), GID)->members[0].unsound);
}

static void errors_delete_no_copy_and_failed_audits_back_off(void **state)
{
    struct fixture *f = *state;
    struct repair_audit failed = {GID}, passed = {GID, {3, {A, B, C}}};
    heal(f);
    assert_int_equal(note(f, GID, A, DAMAGE_IO_ERRORS, NOW_S), RGKV_OK);
    assert_int_equal(order(f, A, (struct member_set){2, {B, C}}), RGKV_STALE);
    for (uint64_t seconds = 2; seconds <= 8; seconds *= 2) {
        repair_audit_ended(f->plan, damage_of(f, A), &failed, false, f->now_us);
        pass_seconds(f, seconds - 1);
        assert_int_equal(stage(f, A), REPAIR_AWAITS_RETRY);
        pass_seconds(f, 1);
        assert_int_equal(stage(f, A), REPAIR_AUDITS);
    }
    assert_int_equal(next_command(f).op, 0);
    repair_audit_ended(f->plan, damage_of(f, A), &passed, true, f->now_us);
    assert_int_equal(run(f, next_command(f)), RGKV_OK);
    assert_null(damage_of(f, A));
}

static void an_audit_that_succeeds_delays_no_later_repair(void **state)
{
    struct fixture *f = *state;
    struct repair_audit passed = {GID, {3, {A, B, C}}};
    for (unsigned i = 0; i < 3; i++) {
        assert_int_equal(note(f, GID, A, DAMAGE_IO_ERRORS, NOW_S), RGKV_OK);
        assert_int_equal(stage(f, A), REPAIR_AUDITS);
        repair_audit_ended(f->plan, damage_of(f, A), &passed, true, f->now_us);
        assert_int_equal(run(f, next_command(f)), RGKV_OK);
        repair_forget_audits(f->plan, A);
    }
}

static void incidents_count_once_and_for_30_days(void **state)
{
    struct fixture *f = *state;
    assert_int_equal(note(f, GID, A, DAMAGE_CORRUPT, NOW_S - 20 * DAY), RGKV_OK);
    assert_int_equal(note(f, OTHER_GID, OTHER_A, DAMAGE_CORRUPT, NOW_S - 19 * DAY), RGKV_OK);
    assert_int_equal(damages_incidents(ctrl_damages(f->w.c), 1, NOW_S), 1);
    uint64_t member = replace(f, GID, A), other = replace(f, OTHER_GID, OTHER_A);
    assert_false(status_has(f, PROBLEM_REPLICA_REPAIRED));
    assert_int_equal(note(f, GID, member, DAMAGE_CORRUPT, NOW_S - DAY), RGKV_OK);
    replace(f, GID, member);
    assert_true(status_has(f, PROBLEM_REPLICA_REPAIRED));
    assert_false(status_has(f, PROBLEM_DISK_UNRELIABLE) || status_has(f, PROBLEM_REPLICA_FAULTY));
    assert_int_equal(note(f, OTHER_GID, other, DAMAGE_CORRUPT, NOW_S), RGKV_OK);
    assert_true(status_has(f, PROBLEM_DISK_UNRELIABLE));
    assert_int_equal(damages_incidents(ctrl_damages(f->w.c), 1, NOW_S + 10 * DAY), 2);
}

static void check_shards(struct repair_audit *a, const struct ctrl_view *v, uint32_t count, const uint64_t digests[3])
{
    struct verify_readings readings = {3, {A, B, C}};
    uint32_t first;
    assert_true(repair_audit_next(a, v, &first));
    repair_audit_begin_check(a, v, first, count);
    for (unsigned i = 0; i < readings.n; i++) {
        readings.of[i] = (struct verify_reading){READING_DONE, .index = 7};
        readings.of[i].digests[count - 1] = digests[i];
    }
    repair_audit_end_check(a, &readings, &(struct verify_end){count});
}

static void witnesses_are_equal_in_every_shard(void **state)
{
    struct fixture *f = *state;
    struct repair_audit a;
    repair_audit_begin(&a, view(f), GID, (struct member_set){3, {A, B, C}});
    check_shards(&a, view(f), 2, (uint64_t[]){1, 2, 2});
    assert_true(a.whole.n == 2 && !member_set_has(&a.whole, A));
    check_shards(&a, view(f), 2, (uint64_t[]){3, 3, 4});
    assert_true(a.whole.n == 1 && a.differed);
    repair_audit_release(&a);
}

static void a_saved_audit_keeps_its_cursor_its_members_and_its_damages(void **state)
{
    struct fixture *f = *state;
    struct verify_readings readings = {3, {A, B, C}, {{READING_DONE}, {READING_DONE}, {READING_DONE}}};
    struct copy_damage damage = {.member = A, .wall_s = NOW_S}, later = {.member = A, .wall_s = NOW_S + 1};
    struct repair_audit a;
    struct buf saved = {0};
    uint32_t shard;
    readings.of[0].range = (struct reading_range){.bad_rows = 1, .has_unmended = true};
    readings.of[1].range.bad_rows = 1;
    repair_audit_begin(&a, view(f), GID, (struct member_set){3, {A, B, C}});
    repair_audit_add_subject(&a, &damage);
    repair_audit_begin_check(&a, view(f), 0, 3);
    repair_audit_end_check(&a, &readings, &(struct verify_end){1, {.len = 3, .key = "key"}});
    repair_audit_encode(&a, view(f), &saved);
    repair_audit_release(&a);
    assert_false(repair_audit_is_valid(bytes_of(saved.data, saved.len - 1), view(f)));
    assert_true(repair_audit_decode(buf_bytes(&saved), view(f), &a));
    assert_true(a.whole.n == 2 && !member_set_has(&a.whole, A));
    assert_true(repair_audit_is_for(&a, &damage) && !repair_audit_is_for(&a, &later));
    assert_true(repair_audit_has_checked(&a, view(f), 0) && repair_audit_next(&a, view(f), &shard) && shard == 1);
    assert_int_equal(repair_audit_cursor(&a, view(f), 1).len, 3);
    assert_int_equal(world_move(&f->w, 1, OTHER_GID).err, RGKV_OK);
    world_give(&f->w, 1, OTHER_GID);
    assert_int_equal(repair_audit_cursor(&a, view(f), 1).len, 0);
    repair_audit_release(&a);
    buf_release(&saved);
}

static void a_shard_that_has_moved_is_checked_again(void **state)
{
    struct fixture *f = *state;
    struct repair_audit a;
    uint32_t shard;
    repair_audit_begin(&a, view(f), GID, (struct member_set){2, {B, C}});
    check_shards(&a, view(f), NSHARDS, (uint64_t[]){1, 2, 2});
    assert_int_equal(world_move(&f->w, 1, OTHER_GID).err, RGKV_OK);
    world_give(&f->w, 1, OTHER_GID);
    assert_false(repair_audit_next(&a, view(f), &shard));
    assert_int_equal(world_move(&f->w, 1, GID).err, RGKV_OK);
    assert_int_equal(world_shard(&f->w, CTRL_DROPPED, 1, world_at(&f->w, 1)->epoch, GID).err, RGKV_OK);
    world_give(&f->w, 1, GID);
    assert_true(repair_audit_next(&a, view(f), &shard) && shard == 1);
    repair_audit_release(&a);
}

static void the_repair_of_a_lone_survivor_awaits_no_lost_member(void **state)
{
    struct fixture *f = *state;
    heal(f);
    assert_int_equal(note(f, GID, C, DAMAGE_CORRUPT, NOW_S), RGKV_OK);
    assert_int_equal(stage(f, C), REPAIR_AWAITS_OTHERS);
    f->c_is_alone = true;
    report(f);
    assert_int_equal(stage(f, C), REPAIR_IMPOSSIBLE);
}

/* ---- rescues (P133) ---- */

static void damage_a_and_b(struct fixture *f)
{
    assert_int_equal(run(f, (struct ctrl_command){.op = CTRL_FORMAT, .epoch = FORMAT_MENDING}), RGKV_OK);
    heal(f);
    assert_int_equal(note(f, GID, A, DAMAGE_CORRUPT, NOW_S), RGKV_OK);
    assert_int_equal(order(f, A, (struct member_set){1, {C}}), RGKV_STALE);
    assert_int_equal(note(f, GID, B, DAMAGE_CORRUPT, NOW_S), RGKV_OK);
    f->a_is_damaged = true;
    f->damaged = B;
    pass_seconds(f, 30);
}

static bool may_delete_table(struct fixture *f, uint64_t member)
{
    struct fleet all = fleet(f);
    return repair_may_delete_table(&all, damage_of(f, member));
}

static void a_rescue_needs_an_audited_leader_with_all_entries(void **state)
{
    struct fixture *f = *state;
    f->c_is_new = true;
    f->disk_free = UINT64_C(1) << 29;
    damage_a_and_b(f);
    struct fleet all = fleet(f);
    assert_int_equal(stage(f, A), REPAIR_AUDITS);
    assert_true(repair_audit_may_succeed(&all, ctrl_view_group(view(f), GID), 1, false));
    assert_false(repair_audit_may_succeed(&all, ctrl_view_group(view(f), GID), 1, true));
    assert_int_equal(order(f, A, (struct member_set){1, {C}}), RGKV_OK);
    assert_int_equal(order(f, B, (struct member_set){1, {C}}), RGKV_OK);
    assert_int_equal(next_command(f).op, 0);
    f->c_is_new = false;
    report(f);
    assert_int_equal(next_command(f).op, CTRL_RENEW);
    assert_int_equal(run(f, next_command(f)), RGKV_OK);
    assert_int_equal(stage(f, B), REPAIR_AWAITS_TURN);
    assert_false(next_command(f).op || may_retire(f, A) || may_retire(f, B));
}

static void force_deletes_one_table_and_only_while_the_witness_is_whole(void **state)
{
    struct fixture *f = *state;
    struct ctrl_command deletion = {CTRL_REPAIR, .gid = GID, .member = B, .repair.action = REPAIR_DELETE_TABLE};
    f->disk_free = 1;
    damage_a_and_b(f);
    assert_int_equal(order(f, B, (struct member_set){1, {C}}), RGKV_OK);
    assert_int_equal(request(f), RGKV_OK);
    assert_int_equal(stage(f, A), REPAIR_NEEDS_FORCE);
    assert_int_equal(run(f, deletion), RGKV_STALE);
    assert_int_equal(run(f, (struct ctrl_command){.op = CTRL_VERIFY, .verify.action = VERIFY_FORCE_REPAIR}), RGKV_OK);
    assert_int_equal(next_command(f).op, 0);
    assert_int_equal(order(f, A, (struct member_set){1, {C}}), RGKV_OK);
    assert_false(may_delete_table(f, A));
    assert_int_equal(run(f, next_command(f)), RGKV_OK);
    assert_true(may_delete_table(f, A));
    assert_int_equal(run(f, deletion), RGKV_STALE);
    f->damaged = C;
    report(f);
    assert_false(may_delete_table(f, A));
}

static bool advice_has(struct fixture *f, const char *words)
{
    struct status s;
    status_init(&s, view(f), f->plan, f->now_us);
    struct buf advice = {0};
    ARRAY_FOR_EACH(const struct problem, p, s.problems.all, s.problems.n)
        if (p->kind == PROBLEM_REPLICA_FAULTY || p->kind == PROBLEM_GROUP_DOWN)
            problem_print_advice(p, &advice);
    bool found = strstr(buf_string(&advice), words);
    buf_release(&advice);
    status_release(&s);
    return found;
}

static void a_rescue_that_cannot_go_on_names_a_way(void **state)
{
    struct fixture *f = *state;
    f->disk_free = UINT64_C(1) << 29;
    f->has_no_leader = true;
    damage_a_and_b(f);
    assert_true(advice_has(f, "Wait a minute"));
    for (unsigned i = 0; i < 20; i++) {
        struct ctrl_command commands[64];
        f->now_us += 500000;
        report(f);
        ctrl_plan_next(f->plan, f->w.c, f->now_us, commands, ARRAY_LEN(commands));
    }
    assert_true(advice_has(f, "continue with the best copy"));
    f->has_no_leader = false;
    report(f);
    assert_false(advice_has(f, "continue with the best copy"));
    assert_int_equal(order(f, A, (struct member_set){1, {C}}), RGKV_OK);
    assert_int_equal(run(f, next_command(f)), RGKV_OK);
    const struct ctrl_group *g = ctrl_view_group(view(f), GID);
    struct ctrl_command bind = {.op = CTRL_BIND,
                                .gid = GID,
                                .incarnation = g->incarnation,
                                .member = g->members[3].id,
                                .node = 1,
                                .addr = "a:1",
                                .epoch = FORMAT_MENDING};
    assert_int_equal(run(f, bind), RGKV_OK);
    assert_int_equal(stage(f, A), REPAIR_REPLACES);
    f->disk_free = 1;
    report(f);
    assert_int_equal(stage(f, A), REPAIR_NEEDS_FORCE);
    assert_true(advice_has(f, "On a:1: Free "));
    assert_true(advice_has(f, "Or replace that machine"));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(an_order_needs_a_request_and_a_sound_majority),
        TEST(an_order_waits_for_its_witnesses_and_expires),
        TEST(a_second_damage_stops_the_repair),
        TEST(a_damage_is_listed_before_it_is_recorded),
        TEST(a_member_without_room_is_no_damage_of_the_disk),
        TEST(errors_delete_no_copy_and_failed_audits_back_off),
        TEST(an_audit_that_succeeds_delays_no_later_repair),
        TEST(incidents_count_once_and_for_30_days),
        TEST(witnesses_are_equal_in_every_shard),
        TEST(a_saved_audit_keeps_its_cursor_its_members_and_its_damages),
        TEST(a_shard_that_has_moved_is_checked_again),
        TEST(the_repair_of_a_lone_survivor_awaits_no_lost_member),
        TEST(a_rescue_needs_an_audited_leader_with_all_entries),
        TEST(force_deletes_one_table_and_only_while_the_witness_is_whole),
        TEST(a_rescue_that_cannot_go_on_names_a_way),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
