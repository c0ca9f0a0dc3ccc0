/* The small pure parts of the mount: the error ring, signals, the control tree's table. */
#include "tests/unit/unit.h"

#include <fcntl.h>
#include <pthread.h>
#include <semaphore.h>
#include <signal.h>
#include <stdio.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "fuse/cli/command/text_rows.h"
#include "fuse/virtual/control/control_tree.h"
#include "fuse/core/state/errlog.h"
#include "fuse/core/inode/inode.h"
#include "fuse/core/caller/proc.h"
#include "fuse/core/caller/procfs.h"
#include "fuse/core/caller/reader.h"
#include "fuse/core/caller/record.h"
#include "fuse/core/state/opstats.h"
#include "fuse/core/state/fail_fast.h"

/* ---- errlog ---- */

static void a_reader_with_unknown_groups_may_be_in_the_group_that_a_mode_shuts_out(void **state)
{
    struct inode root = {.id = INODE_ROOT, .type = KV_DIR, .last = {.type = KV_DIR, .mode = 0705, .uid = 1, .gid = 2}};
    struct audience a = audience_of(&root, UID_UNKNOWN);
    assert_true(audience_includes(&a, &(struct identity){.uid = 3, .gid = 3}));
    assert_false(audience_includes(&a, &(struct identity){.uid = 3, .gid = 2}));
    assert_false(audience_includes(&a, &(struct identity){.uid = 3, .gid = 3, .groups_unknown = true}));
    audience_release(&a);
}

static struct errlog_entry entry(const char *path, const char *sentence)
{
    return (struct errlog_entry){.time_ns = 1000000000ll * 86400 + 5000000, .op = "write", .path = path, .number = EHOSTDOWN, .sentence = sentence};
}

static void a_failure_is_one_line_with_its_errno_by_name(void **state)
{
    struct errlog l = {0};
    struct buf out = {0};
    struct errlog_entry e = entry("/a\nb", "no leader");
    errlog_record(&l, &e);
    errlog_print(&l, NULL, &out);
    assert_true(bytes_eq(buf_bytes(&out), bytes_str("1970-01-02T00:00:00.005Z write \"/a\\nb\" EHOSTDOWN no leader\n")));
    buf_release(&out);
    errlog_clear(&l);
}

static void the_ring_keeps_the_newest_failures_in_order(void **state)
{
    struct errlog l = {0};
    struct buf out = {0};
    char path[32];
    for (unsigned i = 0; i < ERRLOG_LINES_MAX + 3; i++) {
        snprintf(path, sizeof path, "/p%u.", i);
        struct errlog_entry e = entry(path, "x");
        errlog_record(&l, &e);
    }
    errlog_print(&l, NULL, &out);
    buf_put_u8(&out, 0);
    assert_null(strstr((char *)out.data, "/p2."));
    snprintf(path, sizeof path, "/p%u.", ERRLOG_LINES_MAX + 2);
    assert_true(strstr((char *)out.data, "/p3.") < strstr((char *)out.data, path));
    assert_int_equal(l.total, ERRLOG_LINES_MAX + 3);
    errlog_clear(&l);
    buf_clear(&out);
    errlog_print(&l, NULL, &out);
    assert_int_equal(out.len, 0);
    buf_release(&out);
}

/* ---- signals ---- */

/* The strongest effect of the pending signals. */
enum signals { HARMLESS, ASK_TO_END, KILL };

static enum signals effect_of(const char *status)
{
    struct task_status s = proc_status(status);
    return believe(CALLER_IS_KILLED, s.killed) ? KILL : believe(CALLER_IS_ASKED_TO_END, s.asked_to_end) ? ASK_TO_END : HARMLESS;
}

static enum signals signal_of(uint64_t pending, uint64_t blocked, uint64_t ignored, uint64_t caught)
{
    char status[512];
    snprintf(status, sizeof status, "Name:\tx\nTgid:\t1\nSigPnd:\t%016llx\nShdPnd:\t%016llx\nSigBlk:\t%016llx\nSigIgn:\t%016llx\nSigCgt:\t%016llx\n",
             0ull, (unsigned long long)pending, (unsigned long long)blocked, (unsigned long long)ignored, (unsigned long long)caught);
    return effect_of(status);
}
static uint64_t bit(int s) { return 1ull << (s - 1); }

static void a_signal_kills_if_it_has_no_handler_and_means_to(void **state)
{
    assert_int_equal(signal_of(bit(SIGKILL), bit(SIGKILL), 0, 0), KILL);
    assert_int_equal(signal_of(bit(SIGTERM), 0, 0, 0), KILL);
    assert_int_equal(signal_of(bit(SIGSEGV) | bit(SIGALRM), 0, 0, bit(SIGALRM)), KILL);
    assert_int_equal(signal_of(bit(SIGCHLD) | bit(SIGWINCH) | bit(SIGCONT) | bit(SIGTSTP), 0, 0, 0), HARMLESS);
}

static void a_caught_signal_asks_a_program_to_end_or_is_its_own_business(void **state)
{
    int asks[] = {SIGINT, SIGTERM, SIGHUP, SIGQUIT}, own[] = {SIGALRM, SIGCHLD, SIGURG, SIGWINCH, SIGUSR1, SIGPROF, SIGIO, 40};
    for (size_t i = 0; i < ARRAY_LEN(asks); i++)
        assert_int_equal(signal_of(bit(asks[i]), 0, 0, bit(asks[i])), ASK_TO_END);
    for (size_t i = 0; i < ARRAY_LEN(own); i++)
        assert_int_equal(signal_of(bit(own[i]), 0, 0, bit(own[i])), HARMLESS);
}

static void a_signal_that_is_blocked_or_ignored_does_nothing(void **state)
{
    assert_int_equal(signal_of(0, 0, 0, 0), HARMLESS);
    assert_int_equal(signal_of(bit(SIGINT), bit(SIGINT), 0, bit(SIGINT)), HARMLESS);
    assert_int_equal(signal_of(bit(SIGTERM), 0, bit(SIGTERM), 0), HARMLESS);
}

static void a_status_without_its_signals_is_believed_to_ask_for_an_end(void **state)
{
    assert_int_equal(effect_of(""), ASK_TO_END);
    assert_int_equal(effect_of("Name:\tx\nTgid:\t1\nGroups:\t1000000000 1000000001 10"), ASK_TO_END);
    assert_int_equal(effect_of("Name:\tx\nSigPnd:\t0000000000000000\nShdPnd:\t0000000000000000\nSigBlk:\t0000000000000000\nSigIgn:\t00000000000"),
                     ASK_TO_END);
}

static void the_status_tells_why_a_thread_closes_files(void **state)
{
    struct task_status closes = proc_status("Name:\tx\nFDSize:\t256\nVmExe:\t      20 kB\nThreads:\t1\n");
    struct task_status executes = proc_status("Name:\tx\nFDSize:\t256\nVmExe:\t       0 kB\nThreads:\t1\n");
    struct task_status exits = proc_status("Name:\tx\nFDSize:\t0\nThreads:\t1\n");
    assert_true(closes.exits == ANSWER_NO && closes.executes == ANSWER_NO);
    assert_true(executes.exits == ANSWER_NO && executes.executes == ANSWER_YES);
    assert_true(exits.exits == ANSWER_YES && !believe(CALLER_EXECUTES, exits.executes));
    assert_true(proc_status("").exits == ANSWER_UNKNOWN && proc_status("").executes == ANSWER_UNKNOWN);
}

static struct task_call call_of(long number)
{
    char line[64];
    snprintf(line, sizeof line, "%ld 0x3 0x0\n", number);
    return proc_call(line);
}

static void renames_and_copies_are_told_from_other_calls(void **state)
{
    assert_int_equal(call_of(SYS_renameat2).renames, ANSWER_YES);
    assert_int_equal(call_of(SYS_linkat).renames, ANSWER_NO);
    assert_int_equal(call_of(SYS_sendfile).copies, ANSWER_YES);
    assert_int_equal(call_of(SYS_splice).copies, ANSWER_YES);
    assert_int_equal(call_of(SYS_copy_file_range).copies, ANSWER_YES);
    assert_int_equal(call_of(SYS_read).copies, ANSWER_NO);
    assert_int_equal(call_of(SYS_chdir).enters_directory, ANSWER_YES);
    assert_int_equal(call_of(SYS_inotify_add_watch).adds_watch, ANSWER_YES);
    assert_true(call_of(-1).renames == ANSWER_UNKNOWN && call_of(-1).copies == ANSWER_UNKNOWN);
    assert_true(proc_call("running\n").enters_directory == ANSWER_UNKNOWN && proc_call("").adds_watch == ANSWER_UNKNOWN);
}

static void a_descriptor_with_the_same_number_on_another_device_does_not_count(void **state)
{
    int fds[2];
    struct stat st;
    assert_int_equal(pipe(fds), 0);
    assert_int_equal(fstat(fds[1], &st), 0);
    assert_int_equal(process_has_open(getpid(), st.st_dev, st.st_ino, O_WRONLY, 128), ANSWER_YES);
    assert_int_equal(process_has_open(getpid(), st.st_dev + 1, st.st_ino, O_WRONLY, 128), ANSWER_NO);
    assert_int_equal(process_has_open(0, st.st_dev, st.st_ino, O_WRONLY, 128), ANSWER_UNKNOWN);
    close(fds[0]);
    close(fds[1]);
}

static void another_descriptor_counts_if_it_was_opened_alike(void **state)
{
    const char *fdinfo = "pos:\t0\nflags:\t0100001\nmnt_id:\t33\nino:\t77\n";
    assert_true(proc_opened(fdinfo, 77, O_WRONLY));
    assert_false(proc_opened(fdinfo, 77, O_RDONLY) || proc_opened(fdinfo, 77, O_RDWR) || proc_opened(fdinfo, 7, O_WRONLY) || proc_opened("", 0, O_RDONLY));
}

static void who_cannot_be_seen_is_known_by_the_open_file(void **state)
{
    assert_int_equal(proc_user(7, 100), 7);
    assert_int_equal(proc_user(0, 100), proc_user(0, 100));
    assert_true(proc_user(0, 100) < 0 && proc_user(0, 100) != proc_user(0, 101));
    assert_true(proc_user(0, INT32_MAX) < 0 && proc_user(0, UINT64_MAX) < 0);
    assert_int_equal(task_process(proc_user(0, 100)), 0);
}

struct opener {
    const char *fifo;
    _Atomic int tid;
};

static void *opens_fifo(void *arg)
{
    struct opener *o = arg;
    o->tid = (int)syscall(SYS_gettid);
    close(open(o->fifo, O_RDONLY | O_CLOEXEC)); /* waits for a writer */
    return NULL;
}

static void a_proc_of_an_outer_pid_namespace_is_not_local(void **state)
{
    assert_true(procfs_status_is_local("Pid:\t7\nNSpid:\t7\nNSpgid:\t7\n"));
    assert_true(procfs_status_is_local("Pid:\t7\nVmPeak:\t1 kB\n"));
    assert_false(procfs_status_is_local("Pid:\t7\nNSpid:\t7\t7\nNSpgid:\t7\t7\n"));
}

static sem_t woken;

static enum answer sleep_until_woken(const void *arg, struct buf *out)
{
    buf_put_u8(out, 's');
    return answer_of(!sem_wait(&woken));
}

static enum answer work_for_long(const void *arg, struct buf *out)
{
    struct timespec used = {0};
    while (!used.tv_sec && used.tv_nsec < 50000000)
        clock_gettime(CLOCK_THREAD_CPUTIME_ID, &used);
    buf_put_u8(out, 'w');
    return ANSWER_YES;
}

static void a_reader_that_sleeps_is_given_up_and_one_that_works_is_not(void **state)
{
    enum { HANGS = 1 << 30, OTHER };
    struct buf out = {0};
    assert_int_equal(sem_init(&woken, 0, 0), 0);
    assert_int_equal(reader_run(HANGS, sleep_until_woken, bytes_str(""), &out), ANSWER_UNKNOWN);
    assert_true(readers_are_blocked());
    assert_int_equal(reader_run(HANGS, work_for_long, bytes_str(""), &out), ANSWER_UNKNOWN);
    assert_int_equal(reader_run(OTHER, work_for_long, bytes_str(""), &out), ANSWER_YES);
    sem_post(&woken);
    while (readers_are_blocked())
        sched_yield();
    assert_int_equal(reader_run(OTHER, work_for_long, bytes_str(""), &out), ANSWER_YES);
    assert_string_equal(buf_string(&out), "ww");
    buf_release(&out);
}

static void a_waiting_thread_shows_its_call_and_its_process(void **state)
{
    struct opener o = {.fifo = "parts-fifo"};
    pthread_t thread;
    assert_int_equal(mkfifo(o.fifo, 0600), 0);
    assert_int_equal(pthread_create(&thread, NULL, opens_fifo, &o), 0);
    while (!task_call(o.tid).hash)
        usleep(1000);
    caller_of(o.tid, 0);
    for (int i = 0; i < 2; i++) /* from /proc, then remembered */
        assert_int_equal(task_process(o.tid), getpid());
    close(open(o.fifo, O_WRONLY | O_CLOEXEC));
    assert_int_equal(pthread_join(thread, NULL), 0);
    assert_true(!task_call(0).hash && !task_call(-5).hash);
    assert_int_equal(caller_find(o.tid)->process, getpid());
    callers_release();
    unlink(o.fifo);
}

/* ---- fail-fast ---- */

static void who_comes_from_behind_a_timeout_asks_and_is_given_up_soon(void **state)
{
    static struct fail_fast v;
    const uint64_t t = 5000000;
    assert_false(fail_fast_applies(&v, 7, t));
    fail_fast_timed_out(&v, 7, t);
    assert_true(fail_fast_applies(&v, 7, t + 1000));
    assert_false(fail_fast_applies(&v, 8, t + 1000));
    assert_false(fail_fast_applies(&v, 7 + FAIL_FAST_SLOTS, t + 1000)); /* another one with the same slot */
    assert_false(fail_fast_gives_up(&v, 7, t + 1000, t + 10000)); /* the first is given time to be answered */
    assert_true(fail_fast_gives_up(&v, 7, t + 1000, t + 1000 + FAIL_FAST_FIRST_US));
    assert_true(fail_fast_gives_up(&v, 7, t + 310000, t + 320000)); /* and the others behind it not */
    assert_false(fail_fast_gives_up(&v, 7, t + 500000, t + 510000)); /* that was asked too long ago to be true still */
}

static void who_comes_later_waits_its_own_time(void **state)
{
    static struct fail_fast v;
    fail_fast_timed_out(&v, 7, 1000);
    assert_true(fail_fast_gives_up(&v, 7, 2000, 2000 + FAIL_FAST_FIRST_US));
    assert_false(fail_fast_applies(&v, 7, 1001 + FAIL_FAST_WINDOW_US));
}

/* ---- opstats ---- */

static void an_answer_is_counted_in_every_bucket_that_it_is_within(void **state)
{
    static struct opstats s;
    struct buf out = {0};
    opstats_answered(&s, "read", 50, false);
    opstats_answered(&s, "read", 51, true);
    opstats_answered(&s, "read", 99000000, false);
    opstats_asked(&s, "read");
    opstats_print(&s, &out);
    buf_put_u8(&out, 0);
    const char *text = (const char *)out.data;
    assert_non_null(strstr(text, "_bucket{op=\"read\",le=\"5e-05\"} 1\n"));
    assert_non_null(strstr(text, "_bucket{op=\"read\",le=\"0.0001\"} 2\n"));
    assert_non_null(strstr(text, "_bucket{op=\"read\",le=\"30\"} 2\n"));
    assert_non_null(strstr(text, "_bucket{op=\"read\",le=\"+Inf\"} 3\n"));
    assert_non_null(strstr(text, "_sum{op=\"read\"} 99.000101\n"));
    assert_non_null(strstr(text, "failures_total{op=\"read\"} 1\n"));
    assert_non_null(strstr(text, "round_trips_total{op=\"read\"} 1\n"));
    buf_release(&out);
}

static void operations_beyond_the_table_are_left_out(void **state)
{
    static struct opstats s;
    static char names[OPSTATS_OPS_MAX + 5][8];
    for (unsigned i = 0; i < OPSTATS_OPS_MAX + 5; i++) {
        snprintf(names[i], sizeof names[i], "op%u", i);
        opstats_answered(&s, names[i], 1, false);
    }
    assert_int_equal(s.n, OPSTATS_OPS_MAX);
}

/* ---- the control tree ---- */

static void every_control_file_is_found_by_the_name_that_it_shows(void **state)
{
    uint64_t top = control_id(CONTROL_TOP, 0), id;
    unsigned n = 0;
    for (; (id = control_fixed_child(top, n)); n++) {
        char name[32];
        control_print_name(id, name);
        assert_true(control_child(top, name) == id);
        assert_true(control_is(id));
        assert_int_equal(control_row(id)->parent, CONTROL_TOP);
    }
    assert_true(n >= 16);
    assert_int_equal(control_child(top, "nothing"), 0);
}

static void no_number_of_the_store_is_a_control_file(void **state)
{
    for (uint64_t shard = 0; shard < NSHARDS_MAX; shard++)
        assert_false(control_is((shard + 1) * INODE_STORED_MIN + 7));
    assert_false(control_is(INODE_ROOT) || control_is(INODE_MADE_MIN));
    assert_true(control_is(control_id(CONTROL_GROUP_BYTES, CONTROL_NUMBER_MAX)));
}

static void a_control_file_has_a_path_for_people(void **state)
{
    char path[CONTROL_PATH_BYTES_MAX];
    control_print_path(control_id(CONTROL_TOP, 0), path);
    assert_string_equal(path, ".ctrl");
    control_print_path(control_id(CONTROL_GROUP_LEADER, 101), path);
    assert_string_equal(path, ".ctrl/groups/101/leader");
    control_print_path(control_id(CONTROL_CONFIG_N, 7), path);
    assert_string_equal(path, ".ctrl/configs/7");
    control_print_path(control_id(CONTROL_MOUNT_ABORT, 0), path);
    assert_string_equal(path, ".ctrl/mount/abort");
}

static void assert_rows(const char *file, const char *text, const char *wanted)
{
    struct buf json = {0};
    json_print(text_rows_json(file, bytes_str(text)), &json);
    buf_put_u8(&json, 0);
    assert_string_equal((char *)json.data, wanted);
    buf_release(&json);
}

static void lines_of_control_files_become_json(void **state)
{
    assert_rows("moves", "", "[]\n");
    assert_rows("shards", "0 101 serving 7\n", "[{\"shard\": 0, \"group\": 101, \"state\": \"serving\", \"epoch\": 7}]\n");
    assert_rows("moves", "3 from=101 why=\"the disk of \\x is full\" n=1\n",
                "[{\"shard\": 3, \"from\": 101, \"why\": \"the disk of \\\\x is full\", \"n\": 1}]\n");
    assert_rows("nodes", "a:1 node=00ab state=up\nb:1 node=1234567890123456\n",
                "[{\"addr\": \"a:1\", \"node\": \"00ab\", \"state\": \"up\"}, {\"addr\": \"b:1\", \"node\": \"1234567890123456\"}]\n");
}

static void numbers_are_names_only_in_their_one_form(void **state)
{
    uint64_t configs = control_child(control_id(CONTROL_TOP, 0), "configs"), groups = control_child(control_id(CONTROL_TOP, 0), "groups");
    assert_int_equal(control_number(control_child(configs, "17")), 17);
    assert_int_equal(control_row(control_child(configs, "0"))->kind, CONTROL_CONFIG_N);
    assert_int_equal(control_child(configs, "017"), 0);
    assert_int_equal(control_child(configs, "-1"), 0);
    assert_int_equal(control_child(configs, "1x"), 0);
    assert_int_equal(control_child(configs, ""), 0);
    assert_int_equal(control_child(configs, "99999999999999999999"), 0);
    assert_int_equal(control_child(groups, "0"), 0);
    uint64_t ctl = control_child(groups, "ctl"), members = control_child(control_child(groups, "101"), "members");
    assert_int_equal(control_number(ctl), 0);
    assert_int_equal(control_number(members), 101);
    assert_int_equal(control_row(members)->kind, CONTROL_GROUP_MEMBERS);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_reader_with_unknown_groups_may_be_in_the_group_that_a_mode_shuts_out),
        cmocka_unit_test(a_failure_is_one_line_with_its_errno_by_name),
        cmocka_unit_test(the_ring_keeps_the_newest_failures_in_order),
        cmocka_unit_test(a_signal_kills_if_it_has_no_handler_and_means_to),
        cmocka_unit_test(a_caught_signal_asks_a_program_to_end_or_is_its_own_business),
        cmocka_unit_test(a_signal_that_is_blocked_or_ignored_does_nothing),
        cmocka_unit_test(a_status_without_its_signals_is_believed_to_ask_for_an_end),
        cmocka_unit_test(the_status_tells_why_a_thread_closes_files),
        cmocka_unit_test(another_descriptor_counts_if_it_was_opened_alike),
        cmocka_unit_test(who_cannot_be_seen_is_known_by_the_open_file),
        cmocka_unit_test(who_comes_from_behind_a_timeout_asks_and_is_given_up_soon),
        cmocka_unit_test(who_comes_later_waits_its_own_time),
        cmocka_unit_test(an_answer_is_counted_in_every_bucket_that_it_is_within),
        cmocka_unit_test(operations_beyond_the_table_are_left_out),
        cmocka_unit_test(every_control_file_is_found_by_the_name_that_it_shows),
        cmocka_unit_test(lines_of_control_files_become_json),
        cmocka_unit_test(numbers_are_names_only_in_their_one_form),
        cmocka_unit_test(a_control_file_has_a_path_for_people),
        cmocka_unit_test(renames_and_copies_are_told_from_other_calls),
        cmocka_unit_test(a_descriptor_with_the_same_number_on_another_device_does_not_count),
        cmocka_unit_test(a_proc_of_an_outer_pid_namespace_is_not_local),
        cmocka_unit_test(a_reader_that_sleeps_is_given_up_and_one_that_works_is_not),
        cmocka_unit_test(a_waiting_thread_shows_its_call_and_its_process),
        cmocka_unit_test(no_number_of_the_store_is_a_control_file),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
