/* When the controller lets an old copy go (P146). C has survived a recovery, and A and B have old copies. */
#include "tests/unit/unit.h"

#include <stdio.h>

#include "base/history_id.h"
#include "ctrl/repair/old_copies.h"
#include "ctrl/repair/repair_plan.h"
#include "ctrl/status/remedy.h"
#include "tests/unit/ctrl_world.h"

#define GID 101u
#define RECOVERY 5000u
#define FORK_INDEX 40u
#define FORK_TERM 3u
#define NOW_US UINT64_C(1000000)
#define GIB (UINT64_C(1) << 30)

enum { A = 1000, B, C };

struct fixture {
    struct world w;
    struct ctrl_plan *plan;
    struct old_copy copies[2]; /* Of A and B. Member 0: its files are gone. */
    uint64_t disk_free, bad_rows;
};

static const struct ctrl_group *group(const struct fixture *f) { return ctrl_view_group(ctrl_view(f->w.c), GID); }

/* Sends the reports of the three nodes. The group has 4 GiB, and each disk 10. */
static struct fleet report(struct fixture *f)
{
    struct ctrl_command ignored;
    for (uint64_t member = A; member <= C; member++) {
        struct ctrl_report_shard shard = {0, KV_SERVING, .bytes = 4 * GIB};
        struct ctrl_report_replica r = {GID,
                                        group(f)->incarnation,
                                        member,
                                        member == C,
                                        .term = 4,
                                        .configured = true,
                                        .lost = member != C,
                                        .n_members = 1,
                                        .members = {{C, true, true}},
                                        .n_shards = 1,
                                        .shards = &shard};
        struct ctrl_report_metric rows[] = {{1, CTRL_METRIC_RECOVERED, .value = group(f)->recovery.id},
                                            {1, CTRL_METRIC_SHARDS_EXACT, .value = 1},
                                            {1, CTRL_METRIC_BAD_ROWS, .value = f->bad_rows}};
        struct ctrl_report all = {.node = member - A + 1, .n_replicas = 1, &r, .n_metrics = member == C ? 3 : 0, rows};
        all.old_copies = &f->copies[member - A];
        all.n_old_copies = member != C && all.old_copies->member;
        all.disk_free = f->disk_free;
        all.disk_total = 10 * GIB;
        snprintf(all.addr, sizeof(all.addr), "%c:1", (int)('a' + member - A));
        ctrl_plan_report(f->plan, &all, NOW_US);
    }
    ctrl_plan_repairs(f->plan)->damages = ctrl_damages(f->w.c);
    ctrl_plan_repairs(f->plan)->mends = ctrl_mends(f->w.c);
    ctrl_plan_next(f->plan, f->w.c, NOW_US, &ignored, 1);
    return fleet_of(ctrl_view(f->w.c), f->plan, NOW_US);
}

/* The restart shows that the fork is stored. */
static struct fixture *recovered(uint64_t parent, uint64_t id)
{
    struct fixture *f = mem_zalloc(sizeof(*f));
    world_init(&f->w, 1);
    assert_int_equal(world_join(&f->w, GID, "a:1 b:1 c:1").err, RGKV_OK);
    world_bind(&f->w, GID, 1);
    assert_int_equal(world_do(&f->w, (struct ctrl_command){CTRL_FORMAT, .epoch = FORMAT_GUIDED}).err, RGKV_OK);
    struct ctrl_command k = {CTRL_RECOVER,
                             .gid = GID,
                             .incarnation = group(f)->incarnation,
                             .recovery_id = id,
                             .fork_parent = parent,
                             .fork_index = FORK_INDEX,
                             .fork_term = FORK_TERM};
    assert_int_equal(world_do(&f->w, k).err, RGKV_OK);
    k.op = CTRL_RECOVERED;
    assert_int_equal(world_do(&f->w, k).err, RGKV_OK);
    world_give_wanted(&f->w);
    world_restart(&f->w);
    f->plan = ctrl_plan_new(NOW_US);
    f->disk_free = 3 * GIB;
    for (unsigned i = 0; i < 2; i++)
        f->copies[i] = (struct old_copy){GID,
                                         group(f)->incarnation,
                                         A + i,
                                         .change_index = FORK_INDEX,
                                         .change_term = FORK_TERM,
                                         .flags = OLD_COPY_INSPECTED | OLD_COPY_USABLE};
    return f;
}

static int set_up(void **state)
{
    *state = recovered(0, RECOVERY);
    return 0;
}

static int tear_down(void **state)
{
    struct fixture *f = *state;
    ctrl_plan_free(f->plan);
    world_release(&f->w);
    mem_free(f);
    return 0;
}

static enum old_copy_verdict verdict(struct fixture *f, uint64_t member)
{
    const struct fleet all = report(f);
    struct old_copy_cursor c = {0};
    while (c.copy.member != member)
        assert_true(old_copies_next(&all, &c));
    return old_copy_verdict(&all, &c);
}

static void audit(struct fixture *f, bool passes)
{
    const struct fleet all = report(f);
    struct repair_audit a = {0};
    old_copies_begin_audit(&all, &a);
    assert_true(a.n_subjects == 1 && a.whole.n == 1 && a.whole.ids[0] == C);
    old_copies_audit_ended(f->plan, &all, &a, passes);
    repair_audit_release(&a);
}

static void with_free_space_a_new_copy_grows_beside_the_old_one(void **state)
{
    struct fixture *f = *state;
    struct fleet all = report(f);
    assert_true(old_copy_blocks_successor(&all, A));
    f->disk_free = 6 * GIB;
    assert_int_equal(verdict(f, A), OLD_COPY_WAITS);
    assert_false(old_copy_blocks_successor(&all, A));
}

static void without_free_space_one_copy_goes_after_an_audit_and_the_other_stays(void **state)
{
    struct fixture *f = *state;
    assert_int_equal(verdict(f, A), OLD_COPY_NEEDS_AUDIT);
    audit(f, true);
    assert_int_equal(verdict(f, A), OLD_COPY_MAY_GO);
    assert_int_equal(verdict(f, B), OLD_COPY_IS_SECOND);
    f->copies[0].member = 0;
    assert_int_equal(verdict(f, B), OLD_COPY_IS_SECOND);
}

static void a_copy_that_could_not_continue_goes_first(void **state)
{
    struct fixture *f = *state;
    f->copies[1].flags = OLD_COPY_INSPECTED;
    assert_int_equal(verdict(f, A), OLD_COPY_IS_SECOND);
    assert_int_equal(verdict(f, B), OLD_COPY_NEEDS_AUDIT);
}

static void no_copy_goes_while_the_survivor_has_damage(void **state)
{
    struct fixture *f = *state;
    f->bad_rows = 1;
    assert_int_equal(verdict(f, A), OLD_COPY_HAS_BLOCKS);
    f->bad_rows = 0;
    audit(f, false);
    assert_int_equal(verdict(f, A), OLD_COPY_HAS_BLOCKS);
}

static void a_copy_stays_unless_its_last_change_is_known_to_precede_the_fork(void **state)
{
    static const struct {
        uint64_t history, index, term;
        enum old_copy_verdict verdict;
    } cases[] = {
        {0, FORK_INDEX + 1, FORK_TERM, OLD_COPY_IS_AHEAD},   {0, FORK_INDEX - 1, FORK_TERM + 1, OLD_COPY_IS_AHEAD},
        {0, FORK_INDEX + 1, FORK_TERM - 1, OLD_COPY_MAY_GO}, /* That entry was never committed. */
        {0, 0, UINT64_MAX, OLD_COPY_MAY_BE_AHEAD},           {RECOVERY - 1, 1, 1, OLD_COPY_MAY_BE_AHEAD},
    };
    struct fixture *f = *state;
    audit(f, true);
    for (unsigned i = 0; i < ARRAY_LEN(cases); i++) {
        f->copies[0].history = cases[i].history;
        f->copies[0].change_index = cases[i].index;
        f->copies[0].change_term = cases[i].term;
        assert_int_equal(verdict(f, A), cases[i].verdict);
    }
    f->copies[0] = (struct old_copy){GID, group(f)->incarnation, A};
    assert_int_equal(verdict(f, A), OLD_COPY_WAITS);
}

/* A copy with a clock id may be the survivor of another recovery in the same second. */
static void P151_a_copy_can_be_compared_by_a_random_id_but_not_by_a_clock_id(void **state)
{
    const uint64_t first = history_next(0, 0, 1), second = history_next(first, 0, 1);
    const struct {
        uint64_t parent, group, copy;
        enum old_copy_verdict verdict;
    } cases[] = {
        {0, RECOVERY, RECOVERY, OLD_COPY_MAY_BE_AHEAD}, {RECOVERY, first, RECOVERY, OLD_COPY_MAY_BE_AHEAD},
        {0, first, first + 1, OLD_COPY_MAY_BE_AHEAD},   {first, second, first + 1, OLD_COPY_MAY_BE_AHEAD},
        {0, first, first, OLD_COPY_NEEDS_AUDIT},        {first, second, first, OLD_COPY_NEEDS_AUDIT},
    };
    for (unsigned i = 0; i < ARRAY_LEN(cases); i++) {
        struct fixture *f = recovered(cases[i].parent, cases[i].group);
        f->copies[0].history = cases[i].copy;
        assert_int_equal(verdict(f, A), cases[i].verdict);
        tear_down((void **)&f);
    }
}

static void the_status_offers_to_free_space_before_it_offers_to_discard(void **state)
{
    struct fixture *f = *state;
    struct status s;
    f->copies[0].change_index++;
    report(f);
    status_init(&s, ctrl_view(f->w.c), f->plan, NOW_US);
    const struct problem *p = problem_find(&s.problems, PROBLEM_OLD_COPY_NEEDS_SPACE);
    assert_string_equal(p->machine, "a:1");
    const enum remedy_action actions[] = {REMEDY_FREE_SPACE, REMEDY_ADD_MACHINE, REMEDY_INSPECT, REMEDY_RUN};
    assert_int_equal(p->n_remedies, ARRAY_LEN(actions));
    for (unsigned i = 0; i < p->n_remedies; i++) {
        assert_int_equal(p->remedies[i].action, actions[i]);
        assert_int_equal(p->remedies[i].loses_data, actions[i] == REMEDY_RUN);
    }
    status_release(&s);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)
int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(with_free_space_a_new_copy_grows_beside_the_old_one),
        TEST(without_free_space_one_copy_goes_after_an_audit_and_the_other_stays),
        TEST(a_copy_that_could_not_continue_goes_first),
        TEST(no_copy_goes_while_the_survivor_has_damage),
        TEST(a_copy_stays_unless_its_last_change_is_known_to_precede_the_fork),
        TEST(P151_a_copy_can_be_compared_by_a_random_id_but_not_by_a_clock_id),
        TEST(the_status_offers_to_free_space_before_it_offers_to_discard),
    };
    return cmocka_run_group_tests_name("ctrl_old_copies", tests, NULL, NULL);
}
