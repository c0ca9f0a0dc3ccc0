/* The judgement of a cluster of three machines with one group, over simulated time. */
#include "base/disk_marks.h"
#include "ctrl/status/last_words.h"
#include "ctrl/status/outage_advice.h"
#include "tests/unit/unit.h"

#include <stdio.h>

#include "base/near_limit.h"
#include "ctrl/plan/plan_addresses.h"
#include "base/near_limit.h"
#include "ctrl/plan/plan_state.h"
#include "ctrl/status/status_json.h"
#include "ctrl/text/text.h"
#include "tests/unit/ctrl_world.h"

#define GID 101
#define FIRST_NODE 50
#define FIRST_MEMBER 1000
#define STEP_US 250000u
#define SECOND_US 1000000u
#define GIB (1ull << 30)

struct machine {
    uint64_t node, disk_free, stall_us, match, disk_wait_s;
    bool silent, missed, deaf, lost_replica; /* Missed: the leader has no reply. Deaf: it does not hear the leader. */
    bool backup_timer, disk_full, awaits_space;
    unsigned speed; /* Entries that it stores in a step. */
};

struct cluster {
    struct world w;
    struct ctrl_plan *plan;
    struct machine machines[3];
    bool leaderless;
    bool leader_runs; /* The followers still hear the leader while its node is silent. */
    uint64_t now_us, last;
    unsigned load;                          /* Entries that the leader appends in a step. */
    struct ctrl_report_directory directory; /* Each member reports it, if it has a name. */
    unsigned repeats;                       /* The reports have it so many more times. */
    struct buf text;
};

static void report(struct cluster *c, unsigned i)
{
    const struct machine *m = &c->machines[i];
    struct ctrl_report_replica replica = {.gid = GID, .incarnation = 1, .member = FIRST_MEMBER + i, .term = 2};
    struct ctrl_report_metric metrics[] = {{0, CTRL_METRIC_DISK_WAIT, 0, m->disk_wait_s},
                                           {0, CTRL_METRIC_BACKUP_TIMER, 0, m->backup_timer},
                                           {0, CTRL_METRIC_DISK_FULL, 0, m->disk_full},
                                           {1, CTRL_METRIC_LAST, 0, c->last}};
    struct ctrl_report_directory directories[8];
    struct ctrl_report r = {.node = m->node, .disk_free = m->disk_free, .disk_total = 1000 * GIB};
    replica.leader = i == 0 && !c->leaderless;
    replica.leader_member = m->deaf || (c->machines[0].silent && !c->leader_runs) ? 0 : FIRST_MEMBER;
    replica.lost = m->lost_replica;
    for (unsigned k = 0; replica.leader && k < 3; k++) {
        const struct machine *peer = &c->machines[k];
        replica.members[replica.n_members++] =
            (struct ctrl_report_member){FIRST_MEMBER + k, true, !peer->missed && !peer->silent, c->last - peer->match};
    }
    snprintf(r.addr, sizeof(r.addr), "%c:740%u", 'a' + i, i);
    r.stall_us = m->stall_us;
    r.replicas = &replica;
    r.n_replicas = m->node == FIRST_NODE + i;
    r.metrics = metrics;
    r.n_metrics = ARRAY_LEN(metrics);
    r.format = FORMAT_NEWEST;
    replica.awaits_space = m->awaits_space;
    replica.directories = directories;
    for (unsigned k = 0; *c->directory.name && k <= c->repeats; k++)
        directories[replica.n_directories++] = c->directory;
    ctrl_plan_report(c->plan, &r, c->now_us);
}

static void step(struct cluster *c)
{
    struct ctrl_command commands[64];
    c->now_us += STEP_US;
    for (struct machine *m = c->machines; m < c->machines + 3; m++)
        if (!m->silent && !m->missed)
            m->match = MIN(c->last, m->match + m->speed);
    c->last += c->load;
    for (unsigned i = 0; i < 3; i++)
        if (!c->machines[i].silent)
            report(c, i);
    ctrl_plan_next(c->plan, c->w.c, c->now_us, commands, ARRAY_LEN(commands));
}

static void run(struct cluster *c, unsigned seconds)
{
    for (unsigned i = 0; i < seconds * SECOND_US / STEP_US; i++)
        step(c);
}

static const char *printed(struct cluster *c,
                           void (*print)(const struct ctrl_view *, const struct ctrl_plan *, uint64_t, struct buf *))
{
    buf_clear(&c->text);
    print(ctrl_view(c->w.c), c->plan, c->now_us, &c->text);
    return buf_string(&c->text);
}

static void assert_begins(const char *text, const char *wanted)
{
    if (strncmp(text, wanted, strlen(wanted)) != 0)
        fail_msg("wanted \"%s\" at the beginning of\n%s", wanted, text);
}

/* Each fault has a remedy, a safe one comes first, and a mount that reads the JSON writes the same JSON again. */
static void assert_remedies(const struct problems *list)
{
    ARRAY_FOR_EACH(const struct problem, p, list->all, list->n) {
        if (problem_state(p->kind) != CLUSTER_SOUND && (!p->n_remedies || p->remedies[0].loses_data))
            fail_msg("%s has no safe remedy", problem_word(p->kind));
        for (unsigned i = 1; i < p->n_remedies; i++)
            assert_true(p->remedies[i - 1].loses_data <= p->remedies[i].loses_data);
    }
    struct problems copy = {0};
    json_t *sent = json_object(), *again = json_object();
    problems_to_json(list, sent);
    problems_from_json(sent, &copy);
    problems_to_json(&copy, again);
    assert_true(json_equal(sent, again));
    problems_release(&copy);
    json_decref(sent);
    json_decref(again);
}

/* The page, the JSON and the metrics must all agree. */
static void assert_says(struct cluster *c, const char *summary)
{
    struct status s;
    char metric[32];
    status_init(&s, ctrl_view(c->w.c), c->plan, c->now_us);
    json_t *json = status_json(&s, STATUS_JSON_ALL);
    assert_remedies(&s.problems);
    assert_begins(printed(c, ctrl_print_status), summary);
    assert_begins(json_string_value(json_object_get(json, "summary")), summary);
    assert_begins(summary, json_string_value(json_object_get(json, "state")));
    snprintf(metric, sizeof(metric), "\nrgkv_cluster_state %d\n", problems_state(&s.problems));
    assert_non_null(strstr(printed(c, ctrl_print_metrics), metric));
    json_decref(json);
    status_release(&s);
}

static void assert_stays(struct cluster *c, unsigned seconds, const char *summary)
{
    for (unsigned i = 0; i < seconds * SECOND_US / STEP_US; i++) {
        step(c);
        assert_says(c, summary);
    }
}

static bool serves(struct cluster *c) { return strstr(printed(c, ctrl_print_metrics), "\nrgkv_cluster_serves 1\n"); }

static int set_up_empty(void **state)
{
    struct cluster *c = *state = mem_zalloc(sizeof(*c));
    world_init(&c->w, 4);
    c->plan = ctrl_plan_new(0);
    for (unsigned i = 0; i < 3; i++)
        c->machines[i] = (struct machine){.node = FIRST_NODE + i, .disk_free = 500 * GIB, .speed = 1000};
    return 0;
}

static int set_up(void **state)
{
    set_up_empty(state);
    struct cluster *c = *state;
    world_join(&c->w, GID, "a:7400 b:7401 c:7402");
    world_bind(&c->w, GID, FIRST_NODE);
    world_do(&c->w, (struct ctrl_command){.op = CTRL_FORMAT, .epoch = FORMAT_NEWEST});
    world_give_wanted(&c->w);
    run(c, 4);
    assert_says(c, "sound: ");
    return 0;
}

static int tear_down(void **state)
{
    struct cluster *c = *state;
    ctrl_plan_free(c->plan);
    world_release(&c->w);
    buf_release(&c->text);
    mem_free(c);
    return 0;
}

static void a_cluster_is_down_until_its_first_group_serves(void **state)
{
    struct cluster *c = *state;
    assert_says(c, "down: no group stores files yet");
    assert_int_equal(ctrl_print_settled(ctrl_view(c->w.c), &c->text), RGKV_NO_GROUP);
    world_join(&c->w, GID, "a:7400 b:7401 c:7402");
    assert_says(c, "down: 4 of 4 shards are not served, because group 101 waits for a node at a:7400");
    assert_non_null(strstr(printed(c, ctrl_print_metrics), "rgkv_group_up{group=\"101\"} 0\n"));
    assert_int_equal(ctrl_print_settled(ctrl_view(c->w.c), &c->text), RGKV_MOVING);
    assert_false(serves(c));
}

static void a_second_group_that_never_starts_stops_nothing(void **state)
{
    struct cluster *c = *state;
    world_join(&c->w, 102, "typo:7400");
    assert_says(c, "degraded: group 102 waits for a node at typo:7400");
    assert_true(serves(c));
}

static void a_dead_machine_is_lost_and_never_blamed_on_a_firewall(void **state)
{
    struct cluster *c = *state;
    c->machines[2].silent = true;
    assert_stays(c, 3, "sound: ");
    assert_stays(c, 20, "degraded: c:7402 has been silent for ");
    assert_true(serves(c));
    c->machines[2].silent = false;
    assert_stays(c, 20, "sound: ");
}

static void a_reinstalled_machine_is_replaced_at_its_own_address(void **state)
{
    struct cluster *c = *state;
    c->machines[2].node = 99;
    run(c, 4);
    assert_says(c, "degraded: c:7402 runs with a new data directory");
    assert_non_null(strstr(printed(c, ctrl_print_status), "echo \"replace 1002 c:7402\" > .ctrl/groups/101/members\n"));
    assert_null(strstr(printed(c, ctrl_print_metrics), "rgkv_node_up{node=\"c:7402\"} 0"));
}

static unsigned count_machines(struct cluster *c)
{
    struct status s;
    status_init(&s, ctrl_view(c->w.c), c->plan, c->now_us);
    unsigned n = s.n_machines;
    status_release(&s);
    return n;
}

static void a_former_node_stays_unlisted_when_its_successor_falls_silent(void **state)
{
    struct cluster *c = *state;
    ctrl_plan_report(c->plan, &(struct ctrl_report){.node = 99, .addr = "c:7402"}, c->now_us);
    run(c, 4);
    assert_int_equal(count_machines(c), 3);
    c->machines[2].silent = true;
    run(c, 4);
    assert_int_equal(count_machines(c), 3);
}

/* The warnings must survive the way through a mount, which reads and rewrites the problems. */
static void assert_warns(struct cluster *c, const char *kind, const char *subject)
{
    struct status s;
    struct problems copy = {0};
    status_init(&s, ctrl_view(c->w.c), c->plan, c->now_us);
    json_t *json = status_json(&s, STATUS_JSON_STATE);
    problems_from_json(json, &copy);
    problems_to_json(&copy, json);
    const json_t *all = json_object_get(json, "warnings"), *first = json_array_get(all, 0);
    assert_int_equal(json_array_size(all), 1);
    assert_string_equal(json_string_value(json_object_get(first, "kind")), kind);
    assert_true(bytes_eq(json_get_text(first, "subject"), bytes_str(subject)));
    assert_true(serves(c));
    problems_release(&copy);
    json_decref(json);
    status_release(&s);
}

static void a_full_directory_is_named_only_to_those_who_may_see_it(void **state)
{
    struct cluster *c = *state;
    c->directory = (struct ctrl_report_directory){DIRECTORY_NEAR_LIMIT, 0, 19 * GIB, 20 * GIB, "ledger"};
    c->plan->inventory.shows_directories = true;
    step(c);
    assert_says(c, "sound: all files can be read and written");
    assert_warns(c, "volume_nearly_full", "ledger");
    c->directory.used_bytes = 20 * GIB - 4096;
    c->directory.fact = DIRECTORY_FULL;
    step(c);
    assert_says(c, "sound: the directory ledger is full");
    assert_warns(c, "volume_full", "ledger");
    c->plan->inventory.shows_directories = false;
    assert_warns(c, "volume_full", "");
    assert_null(strstr(printed(c, ctrl_print_status), "ledger"));
}

static void an_unfinished_rollback_is_a_warning_with_its_command(void **state)
{
    struct cluster *c = *state;
    c->directory = (struct ctrl_report_directory){DIRECTORY_ROLLBACK, .name = "my ledger", .snapshot = "before"};
    c->repeats = 1;
    c->plan->inventory.shows_directories = true;
    step(c);
    assert_says(c, "sound: the rollback of the volume \"my ledger\" is unfinished");
    assert_warns(c, "rollback_unfinished", "my ledger");
    assert_non_null(strstr(printed(c, ctrl_print_status), "rgkvfs volume rollback 'my ledger@before'\n"));
    c->plan->inventory.shows_directories = false;
    assert_warns(c, "rollback_unfinished", "");
    assert_null(strstr(printed(c, ctrl_print_status), "ledger"));
}

static void a_directory_is_listed_once_with_its_plain_name_and_useful_advice(void **state)
{
    struct cluster *c = *state;
    c->directory = (struct ctrl_report_directory){DIRECTORY_FULL, 0, 1000000, 1010000, "my photos"};
    c->repeats = 1;
    c->plan->inventory.shows_directories = true;
    step(c);
    assert_warns(c, "volume_full", "my photos");
    assert_says(c, "sound: the directory \"my photos\" is full");
    assert_non_null(strstr(printed(c, ctrl_print_status), "rgkvfs volume set 'my photos' size=2M"));
}

static void a_level_ends_at_a_lower_mark_than_it_begins(void **state)
{
    assert_int_equal(limit_level_of(89 * GIB, 100 * GIB, LIMIT_FAR), LIMIT_FAR);
    assert_int_equal(limit_level_of(91 * GIB, 100 * GIB, LIMIT_FAR), LIMIT_NEAR);
    assert_int_equal(limit_level_of(86 * GIB, 100 * GIB, LIMIT_NEAR), LIMIT_NEAR);
    assert_int_equal(limit_level_of(84 * GIB, 100 * GIB, LIMIT_FULL), LIMIT_FAR);
    assert_int_equal(limit_level_of(98000000, 100000000, LIMIT_NEAR), LIMIT_NEAR);
    assert_int_equal(limit_level_of(98000000, 100000000, LIMIT_FULL), LIMIT_FULL);
    assert_int_equal(limit_level_of(95000000, 100000000, LIMIT_FULL), LIMIT_NEAR);
    assert_int_equal(limit_level_of(0, 1024, LIMIT_FAR), LIMIT_FULL);
    assert_int_equal(limit_level_of(0, 4096, LIMIT_FULL), LIMIT_FAR);
}

static void a_list_that_may_be_cut_gives_a_lower_bound(void **state)
{
    struct problems list = {0};
    struct buf line = {0};
    while (list.n < NEAR_LIMITS_MAX) {
        problem_add(&list, PROBLEM_VOLUME_FULL, NULL, "one is full");
        buf_clear(&line);
        problems_print_summary(&list, &line);
        assert_int_equal(strstr(buf_string(&line), "so are at least 31 more") != NULL, list.n == NEAR_LIMITS_MAX);
    }
    buf_release(&line);
    problems_release(&list);
}

static void an_enabled_timer_is_a_warning_until_a_backup_has_succeeded(void **state)
{
    struct cluster *c = *state;
    struct backup_record record = {0};
    ctrl_plan_backup(c->plan)->record = &record;
    assert_null(strstr(printed(c, ctrl_print_status), "timer"));
    c->machines[1].backup_timer = true;
    step(c);
    assert_says(c, "sound: all files");
    assert_warns(c, "backup_never_succeeded", "");
    assert_non_null(strstr(printed(c, ctrl_print_status), "its timer is enabled on b:7401. "));
    record = (struct backup_record){.in_use = true, .success.exists = true};
    assert_null(strstr(printed(c, ctrl_print_status), "timer"));
}

static void the_disk_with_the_least_room_is_shown(void **state)
{
    struct cluster *c = *state;
    c->machines[1].disk_free = 7 * GIB;
    step(c);
    assert_non_null(strstr(printed(c, ctrl_print_status), "\nfree    7 GiB of "));
    assert_non_null(strstr(printed(c, ctrl_print_status), " on b:7401, which has the least\n"));
}

static void a_machine_that_announces_a_new_address_is_lost_only_if_it_never_arrives(void **state)
{
    struct cluster *c = *state;
    struct plan_addresses changes = {0};
    ctrl_plan_borrow_addresses(c->plan, &changes);
    c->machines[2].silent = true;
    run(c, 5);
    plan_addresses_add(&changes, FIRST_NODE + 2, "c:7402", "d:7402", c->now_us);
    assert_stays(c, 10, "degraded: the address of c:7402 has changed to d:7402");
    run(c, 10);
    assert_says(c, "degraded: c:7402 has been silent");
}

static void the_address_of_a_clone_does_not_explain_the_death_of_its_original(void **state)
{
    struct cluster *c = *state;
    struct plan_addresses changes = {0};
    ctrl_plan_borrow_addresses(c->plan, &changes);
    plan_addresses_add(&changes, FIRST_NODE + 2, "c:7402", "d:7402", c->now_us);
    assert_stays(c, 2, "sound");
    c->machines[2].silent = true;
    run(c, 5);
    assert_says(c, "degraded: c:7402 has been silent");
}

static void a_replica_without_its_data_is_named(void **state)
{
    struct cluster *c = *state;
    c->machines[1].lost_replica = c->machines[1].missed = true;
    assert_stays(c, 10, "degraded: group 101: member 1001 at b:7401 takes no part");
}

static void a_firewall_is_named_with_the_port_to_open(void **state)
{
    struct cluster *c = *state;
    c->machines[2].missed = c->machines[2].deaf = true;
    run(c, 6);
    assert_says(c, "degraded: c:7402 is reachable in one direction only: a:7400 cannot connect to TCP port 7402 of c:");
    c->machines[2].deaf = false;
    step(c);
    assert_says(c, "degraded: c:7402 is reachable in one direction only: c:7402 cannot connect to TCP port 7400 of a:");
    c->machines[2].stall_us = 2500000;
    step(c);
    assert_says(c, "degraded: c:7402 is slow: its process stood still for 2 s");
    for (unsigned i = 0; i < 5; i++) { /* The outage must not count towards slowness. */
        c->machines[2].missed = i % 2;
        run(c, 1);
        assert_says(c, "sound: ");
    }
}

static void a_member_that_waits_for_space_is_not_behind_a_firewall(void **state)
{
    struct cluster *c = *state;
    c->machines[2].missed = c->machines[2].disk_full = true;
    c->machines[2].disk_free = 0;
    assert_stays(c, 10, "degraded: c:7402: the disk is full");
    assert_null(strstr(printed(c, ctrl_print_status), "firewall"));
}

static void a_silent_node_that_replies_to_probes_is_behind_a_firewall(void **state)
{
    struct cluster *c = *state;
    c->machines[2].silent = true;
    run(c, 4);
    for (unsigned i = 0; i < 3; i++) {
        assert_says(c, "degraded: c:7402 has been silent");
        const struct plan_probes *probes = plan_probes_due(c->plan, ctrl_view(c->w.c), c->now_us);
        assert_int_equal(probes->n, 1);
        assert_null(plan_probes_due(c->plan, ctrl_view(c->w.c), c->now_us));
        plan_probe_replied(c->plan, probes->all[0].node, c->now_us);
        run(c, 1);
    }
    assert_says(c, "degraded: c:7402 is reachable in one direction only: it replies, but cannot connect to TCP port");
    run(c, 2);
    assert_says(c, "degraded: c:7402 has been silent");
}

static void a_silent_leader_that_a_majority_follows_still_serves(void **state)
{
    struct cluster *c = *state;
    c->machines[0].silent = c->leader_runs = c->machines[1].deaf = true;
    assert_stays(c, 3, "sound: ");
    assert_stays(c, 10, "degraded: a:7400 runs and leads a group, but it and ");
    assert_true(serves(c));
    assert_non_null(strstr(printed(c, ctrl_print_metrics), "rgkv_group_spare_members{group=\"101\"} 0\n"));
    c->machines[2].deaf = true;
    step(c);
    assert_says(c, "down: group 101 has no leader");
}

static void a_node_that_refuses_the_secret_is_not_called_silent(void **state)
{
    struct cluster *c = *state;
    c->machines[2].silent = true;
    run(c, 4);
    plan_probe_refused(c->plan, plan_probes_due(c->plan, ctrl_view(c->w.c), c->now_us)->all[0].addr, c->now_us);
    assert_stays(c, 4, "degraded: c:7402 runs with another cluster secret");
    run(c, 2);
    assert_says(c, "degraded: c:7402 has been silent");
}

static void hanging_disks_are_named_and_stop_a_group_without_a_majority(void **state)
{
    struct cluster *c = *state;
    c->machines[2].disk_wait_s = 4;
    assert_stays(c, 1, "sound: ");
    c->machines[2].disk_wait_s = 6;
    c->machines[2].missed = true;
    assert_stays(c, 10, "degraded: c:7402: the disk has not finished a write for 6 s");
    c->machines[1].disk_wait_s = 6;
    c->leaderless = true;
    assert_stays(c, 10, "down: the writes of group 101 wait: the disk hangs on 2 of its 3 machines");
    assert_null(strstr(printed(c, ctrl_print_status), "port 7400"));
}

static void a_silent_node_without_members_is_not_reported_as_down(void **state)
{
    struct cluster *c = *state;
    ctrl_plan_report(c->plan, &(struct ctrl_report){.node = 99, .addr = "d:7403"}, c->now_us);
    assert_non_null(strstr(printed(c, ctrl_print_metrics), "rgkv_node_up{node=\"d:7403\"} 1"));
    run(c, 4);
    assert_null(strstr(printed(c, ctrl_print_metrics), "rgkv_node_up{node=\"d:7403\"}"));
}

static void a_busy_member_that_keeps_up_is_sound(void **state)
{
    struct cluster *c = *state;
    c->load = 700;
    for (unsigned i = 0; i < 10; i++) {
        c->machines[2].missed = true;
        assert_stays(c, 1, "sound: ");
        c->machines[2].missed = false;
        assert_stays(c, 4, "sound: ");
    }
}

static void a_member_that_is_often_missed_is_slow_without_flapping(void **state)
{
    struct cluster *c = *state;
    for (unsigned i = 0; i < 20; i++) {
        c->machines[2].missed = i % 2;
        if (i < 6)
            run(c, 2);
        else
            assert_stays(c, 2, "degraded: c:7402 is slow: the leader of group 101 missed its replies ");
    }
    c->machines[2].missed = false;
    run(c, 6);
    assert_stays(c, 20, "sound: ");
}

static void a_node_that_stutters_in_step_with_the_reports_is_slow_and_not_cut_off(void **state)
{
    struct cluster *c = *state;
    c->machines[2].missed = true;
    for (unsigned i = 0; i < 160; i++) {
        c->machines[2].silent = i % 8 != 7;
        step(c);
        assert_null(strstr(printed(c, ctrl_print_status), "one direction"));
        if (i >= 32)
            assert_says(c, "degraded: c:7402 is slow");
    }
}

static void a_member_that_falls_behind_lags_until_it_has_caught_up(void **state)
{
    struct cluster *c = *state;
    c->load = 100;
    c->machines[2].speed = 10;
    run(c, 12);
    assert_stays(c, 30, "degraded: c:7402 lags ");
    c->machines[2].speed = 1000;
    assert_stays(c, 3, "degraded: c:7402 lags ");
    run(c, 4);
    assert_stays(c, 10, "sound: ");
}

static void a_member_that_returns_lags_at_once(void **state)
{
    struct cluster *c = *state;
    c->load = 500;
    c->machines[2].silent = true;
    run(c, 20);
    c->machines[2].silent = false;
    assert_stays(c, 10, "degraded: c:7402 lags ");
}

static void an_election_is_no_outage_unless_it_lasts(void **state)
{
    struct cluster *c = *state;
    c->leaderless = true;
    assert_stays(c, 1, "sound: ");
    run(c, 2);
    assert_says(c, "down: group 101 has no leader: 0 of 3 members are silent");
    assert_non_null(strstr(printed(c, ctrl_print_status), "\nshards  0 of 4 served\n"));
    assert_false(serves(c));
}

static void a_new_leader_of_the_controller_does_not_guess(void **state)
{
    struct cluster *c = *state;
    ctrl_plan_free(c->plan);
    c->plan = ctrl_plan_new(c->now_us);
    c->machines[1].silent = true;
    assert_stays(c, 2, "degraded: the controller has just got a new leader, which has not heard of b:7401 yet");
    c->machines[1].silent = false;
    assert_stays(c, 2, "sound: ");
}

static void a_new_leader_of_the_controller_names_the_address_that_a_machine_has_announced(void **state)
{
    struct cluster *c = *state;
    struct plan_addresses changes = {0};
    ctrl_plan_free(c->plan);
    c->plan = ctrl_plan_new(c->now_us);
    ctrl_plan_borrow_addresses(c->plan, &changes);
    plan_addresses_add(&changes, FIRST_NODE + 1, "b:7401", "d:7401", c->now_us);
    c->machines[1].silent = true;
    assert_stays(c, 2, "degraded: the controller has just got a new leader, which has not heard of d:7401 yet");
}

static bool warns_of_filling(struct cluster *c, uint64_t free_bytes, const char *summary)
{
    c->machines[1].disk_free = free_bytes;
    assert_stays(c, 1, summary);
    return strstr(printed(c, ctrl_print_metrics), "\nrgkv_problems{kind=\"disk_filling\"} 1\n");
}

static void a_disk_above_90_percent_is_a_warning_until_it_degrades_the_cluster(void **state)
{
    static const char sound[] = "sound: all files can be read and written";
    struct cluster *c = *state;
    assert_false(warns_of_filling(c, 100 * GIB, sound));
    assert_true(warns_of_filling(c, 100 * GIB - 1, sound));
    assert_non_null(strstr(printed(c, ctrl_print_status), "b:7401: the disk is 91% full"));
    assert_true(warns_of_filling(c, 4 * GIB, sound));
    assert_false(warns_of_filling(c, 4 * GIB - 1, "degraded: b:7401: the disk is nearly full"));
    assert_false(warns_of_filling(c, 0, "degraded: b:7401: the disk is full"));
}

static void writes_are_refused_when_a_majority_of_the_disks_is_full(void **state)
{
    struct cluster *c = *state;
    c->machines[1].disk_free = GIB;
    assert_stays(c, 1, "degraded: b:7401: the disk is nearly full (1 GiB of 1000 GiB free)");
    c->machines[1].disk_free = DISK_LOW_WATER_BYTES - 1;
    assert_stays(c, 1, "degraded: b:7401: the disk is full");
    assert_true(serves(c));
    c->machines[2].disk_free = 0;
    assert_stays(c, 1,
                 "degraded: group 101 refuses writes (ENOSPC): the disk is full on 2 of its 3 machines: b:7401 "
                 "c:7402 (and 2 more");
    assert_false(serves(c));
}

static void a_group_without_room_for_deletions_is_down(void **state)
{
    struct cluster *c = *state;
    for (unsigned i = 0; i < 3; i++)
        c->machines[i].disk_free = 0;
    c->machines[2].awaits_space = true;
    assert_stays(c, 1, "degraded: group 101 refuses writes");
    assert_non_null(strstr(printed(c, ctrl_print_status), "deletions still work"));
    c->machines[1].awaits_space = true;
    assert_stays(c, 1, "down: the writes of group 101 wait: the disk has no room even for deletions on b:7401 c:7402");
    assert_null(strstr(printed(c, ctrl_print_status), "still work"));
    for (unsigned i = 0; i < 3; i++)
        c->machines[i].awaits_space = i == 0; /* The leader alone applies the entries for which clients wait. */
    assert_stays(c, 1, "down: the writes of group 101 wait: the disk has no room even for deletions on a:7400");
}

static void without_a_controller_the_state_is_down(void **state)
{
    static const char controllers[][ADDR_BYTES_MAX] = {"a:1", "b:1", "c:1"};
    struct status s;
    status_init_unreached(&s, NULL, controllers, 3);
    json_t *json = status_json(&s, STATUS_JSON_ALL);
    assert_string_equal(json_string_value(json_object_get(json, "summary")),
                        "down: no controller answers at any of a:1 b:1 c:1: a majority must run, and all of them for a "
                        "new cluster");
    assert_true(json_is_false(json_object_get(json, "serves")));
    json_decref(json);
    status_release(&s);
}

static void a_problem_of_a_newer_release_keeps_its_state_and_texts(void **state)
{
    struct cluster *c = *state;
    struct problems list = {0};
    json_t *json =
        json_parse(bytes_str("{\"problems\": [{\"kind\": \"upgrade\", \"text\": \"later\"}, {\"kind\": \"new\", "
                             "\"state\": \"down\", \"text\": \"100%s\", \"machine\": 1, "
                             "\"remedies\": [{\"action\": \"new\", \"text\": \"Do:\", \"command\": \"x\"}], "
                             "\"commands\": [\"x\", 2]}]}"));
    problems_from_json(json, &list);
    ctrl_print_problems(&list, &c->text);
    assert_string_equal(buf_string(&c->text), "down: 100%s\n\nneeds attention\n- 100%s. Do:\n    x\n- later\n");
    problems_release(&list);
    json_decref(json);
}

/* ---- remedies ---- */

/* Compares the JSON of the remedies, each as "ACTION[@MACHINE][!] ARGV;". The mark means that data is lost. */
static void assert_steps_of(const struct problem *p, const char *wanted)
{
    struct buf text = {0};
    json_t *all = remedies_json(p);
    for (size_t i = 0; i < json_array_size(all); i++) {
        const json_t *r = json_array_get(all, i), *argv = json_object_get(r, "argv");
        const char *machine = json_get_string(r, "machine");
        buf_printf(&text, "%s%s%s%s", json_get_string(r, "action"), *machine ? "@" : "", machine,
                   json_is_true(json_object_get(r, "loses_data")) ? "!" : "");
        for (size_t k = 0; k < json_array_size(argv); k++)
            buf_printf(&text, " %s", json_string_value(json_array_get(argv, k)));
        buf_printf(&text, ";");
    }
    assert_string_equal(buf_string(&text), wanted);
    buf_release(&text);
    json_decref(all);
}

static void assert_steps(struct cluster *c, const char *wanted)
{
    struct status s;
    status_init(&s, ctrl_view(c->w.c), c->plan, c->now_us);
    assert_true(s.problems.n);
    assert_steps_of(&s.problems.all[0], wanted);
    status_release(&s);
}

static void turn_healing_on(struct cluster *c)
{
    world_do(&c->w, (struct ctrl_command){.op = CTRL_MACHINES, .machines = {MACHINES_SET_HEAL, .heal_s = 3600}});
}

static void a_dead_machine_is_first_awaited_and_last_removed(void **state)
{
    static const char steps[] =
        "wait;start_node@c:7402;fix_network;add_machine rgkvfs token;run rgkvfs remove --force c:7402;";
    struct cluster *c = *state;
    turn_healing_on(c);
    c->machines[2].silent = true;
    run(c, 10);
    assert_steps(c, steps);
    run(c, REBOOT_US / SECOND_US);
    assert_steps(c, steps + strlen("wait;"));
}

static void a_leader_between_a_dead_and_a_full_machine_needs_recover(void **state)
{
    struct cluster *c = *state;
    turn_healing_on(c);
    c->machines[1].silent = c->machines[2].awaits_space = true;
    c->machines[2].disk_free = 0;
    run(c, 10);
    assert_steps(c, "wait;start_node@b:7401;fix_network;free_space@c:7402;run! rgkvfs recover --lost b:7401;");
}

static void a_group_without_members_is_given_up_last(void **state)
{
    struct cluster *c = *state;
    for (unsigned i = 0; i < 3; i++)
        c->machines[i].silent = true;
    run(c, 10);
    assert_steps(c, "wait;start_node@a:7400;start_node@b:7401;start_node@c:7402;fix_network;restore_backup!;");
    world_join(&c->w, 102, "d:7403");
    assert_non_null(strstr(printed(c, ctrl_print_status), "backup: `echo \"101 101\" > .ctrl/abandon`."));
}

/* A member with a trouble from TROUBLE_NO_BYTE on stores nothing. */
enum trouble {
    TROUBLE_NONE,
    TROUBLE_FULL,
    TROUBLE_NO_BYTE,
    TROUBLE_DEAD,
    TROUBLE_MISSED,
    TROUBLE_HANGS,
    TROUBLE_NO_DATA,
    TROUBLES
};

static void afflict(struct machine *m, enum trouble t)
{
    m->disk_free = t == TROUBLE_FULL || t == TROUBLE_NO_BYTE ? 0 : m->disk_free;
    m->awaits_space = t == TROUBLE_NO_BYTE;
    m->silent = t == TROUBLE_DEAD;
    m->missed = t >= TROUBLE_MISSED;
    m->disk_wait_s = t == TROUBLE_HANGS ? 6 : 0;
    m->lost_replica = t == TROUBLE_NO_DATA;
}

static void check_troubles(enum trouble second, enum trouble third, bool leaderless, bool heals)
{
    static const char *const need_commits[] = {"rgkvfs token", "rgkvfs remove", "rgkvfs replace", "echo \"replace",
                                               "Delete files"};
    void *state;
    struct status s;
    set_up(&state);
    struct cluster *c = state;
    if (heals)
        turn_healing_on(c);
    afflict(&c->machines[1], second);
    afflict(&c->machines[2], third);
    c->leaderless = leaderless;
    run(c, 20);
    status_init(&s, ctrl_view(c->w.c), c->plan, c->now_us);
    assert_remedies(&s.problems);
    status_release(&s);
    const char *page = printed(c, ctrl_print_status);
    const bool is_stuck = leaderless || MIN(second, third) >= TROUBLE_NO_BYTE;
    if (is_stuck != (strstr(page, "rgkvfs recover") != NULL))
        fail_msg("troubles %d and %d: recover is wrong or missing in\n%s", second, third, page);
    for (size_t i = 0; is_stuck && i < ARRAY_LEN(need_commits); i++)
        if (strstr(page, need_commits[i]))
            fail_msg("%s cannot work in\n%s", need_commits[i], page);
    tear_down(&state);
}

static void all_pairs_of_troubles_get_remedies_that_can_work(void **state)
{
    for (enum trouble second = 0; second < TROUBLES; second++)
        for (enum trouble third = second; third < TROUBLES; third++)
            for (unsigned variant = 0; variant < 4; variant++)
                check_troubles(second, third, variant & 1, variant & 2);
}

static void the_last_line_of_a_private_store_becomes_its_remedies(void **state)
{
    struct problem p = {0};
    struct buf line = {0};
    last_words_put_recovery("/my store/node", &line);
    last_words_advise(buf_bytes(&line), &p);
    assert_steps_of(&p, "run! rgkvfs recover --data /my store/node;restore_backup!;");
    assert_string_equal(buf_string(&p.remedies[0].command), "rgkvfs recover --data '/my store/node'");
    last_words_advise(bytes_str("key is missing" LAST_WORDS_IDENTITY), &p);
    assert_steps_of(&p, "inspect;restore_backup!;");
    problem_release(&p);
    buf_release(&line);
}

#define ON_SOUND(test) cmocka_unit_test_setup_teardown(test, set_up, tear_down)
#define ON_EMPTY(test) cmocka_unit_test_setup_teardown(test, set_up_empty, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        ON_EMPTY(a_cluster_is_down_until_its_first_group_serves),
        ON_SOUND(a_second_group_that_never_starts_stops_nothing),
        ON_SOUND(a_dead_machine_is_lost_and_never_blamed_on_a_firewall),
        ON_SOUND(a_reinstalled_machine_is_replaced_at_its_own_address),
        ON_SOUND(a_former_node_stays_unlisted_when_its_successor_falls_silent),
        ON_SOUND(a_full_directory_is_named_only_to_those_who_may_see_it),
        ON_SOUND(an_unfinished_rollback_is_a_warning_with_its_command),
        ON_SOUND(a_directory_is_listed_once_with_its_plain_name_and_useful_advice),
        cmocka_unit_test(a_level_ends_at_a_lower_mark_than_it_begins),
        cmocka_unit_test(a_list_that_may_be_cut_gives_a_lower_bound),
        ON_SOUND(an_enabled_timer_is_a_warning_until_a_backup_has_succeeded),
        ON_SOUND(the_disk_with_the_least_room_is_shown),
        ON_SOUND(a_machine_that_announces_a_new_address_is_lost_only_if_it_never_arrives),
        ON_SOUND(the_address_of_a_clone_does_not_explain_the_death_of_its_original),
        ON_SOUND(a_replica_without_its_data_is_named),
        ON_SOUND(a_firewall_is_named_with_the_port_to_open),
        ON_SOUND(a_member_that_waits_for_space_is_not_behind_a_firewall),
        ON_SOUND(a_silent_node_that_replies_to_probes_is_behind_a_firewall),
        ON_SOUND(a_silent_leader_that_a_majority_follows_still_serves),
        ON_SOUND(a_node_that_refuses_the_secret_is_not_called_silent),
        ON_SOUND(hanging_disks_are_named_and_stop_a_group_without_a_majority),
        ON_SOUND(a_silent_node_without_members_is_not_reported_as_down),
        ON_SOUND(a_busy_member_that_keeps_up_is_sound),
        ON_SOUND(a_member_that_is_often_missed_is_slow_without_flapping),
        ON_SOUND(a_node_that_stutters_in_step_with_the_reports_is_slow_and_not_cut_off),
        ON_SOUND(a_member_that_falls_behind_lags_until_it_has_caught_up),
        ON_SOUND(a_member_that_returns_lags_at_once),
        ON_SOUND(an_election_is_no_outage_unless_it_lasts),
        ON_SOUND(a_new_leader_of_the_controller_does_not_guess),
        ON_SOUND(a_new_leader_of_the_controller_names_the_address_that_a_machine_has_announced),
        ON_SOUND(a_disk_above_90_percent_is_a_warning_until_it_degrades_the_cluster),
        ON_SOUND(writes_are_refused_when_a_majority_of_the_disks_is_full),
        ON_SOUND(a_group_without_room_for_deletions_is_down),
        cmocka_unit_test(without_a_controller_the_state_is_down),
        ON_EMPTY(a_problem_of_a_newer_release_keeps_its_state_and_texts),
        ON_SOUND(a_dead_machine_is_first_awaited_and_last_removed),
        ON_SOUND(a_leader_between_a_dead_and_a_full_machine_needs_recover),
        ON_SOUND(a_group_without_members_is_given_up_last),
        cmocka_unit_test(all_pairs_of_troubles_get_remedies_that_can_work),
        cmocka_unit_test(the_last_line_of_a_private_store_becomes_its_remedies),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
