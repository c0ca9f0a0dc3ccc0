/* The decisions of inotify: steps for events, replies to the helper, and which callers are probed and scanned. */
#include <errno.h>
#include <linux/fuse.h>
#include <sys/sysmacros.h>

#include "fuse/shared/inotify/visits.h"
#include "fuse/shared/inotify/script.h"
#include "tests/unit/unit.h"

#define STORED(i) (INODE_STORED_MIN + (i))
#define DIR_INO STORED(1)

static struct inodes t;
static struct inode *dir;
static struct steps queue;
static struct script script;
static struct order order;
static struct step *step;

static struct inode *seen(struct inode *parent, const char *name, uint64_t ino, enum kv_type type)
{
    struct inode *n = inode_lookup(&t, parent, name, ino, type);
    n->last = (struct kv_attr){.type = type, .ino = ino};
    return n;
}

static int set_up(void **state)
{
    inodes_init(&t);
    dir = seen(t.root, "d", DIR_INO, KV_DIR);
    queue = (struct steps){0};
    script = (struct script){.inodes = &t};
    step = NULL;
    return 0;
}

static int tear_down(void **state)
{
    if (step)
        step_free(step);
    steps_release(&queue);
    inodes_release(&t);
    return 0;
}

static struct watch_place place(const char *name)
{
    return (struct watch_place){.path = bytes_str(name), .name = bytes_str(name), .parent = DIR_INO, .watched = true};
}

static struct watch_event event(enum watch_op op, uint64_t ino, enum kv_type type, const char *at, const char *to)
{
    static uint64_t revision;
    struct watch_file file = {ino, type, op == WATCH_REMOVE || op == WATCH_RMDIR};
    return (struct watch_event){.op = op, .revision = ++revision, .file = file, .at = place(at), .to = place(to)};
}

static void add(struct watch_event e) { assert_true(steps_add_event(&queue, &e)); }

static void begin(struct watch_event e)
{
    add(e);
    step = steps_take(&queue);
    assert_true(script_begin(&script, step, &order));
}

static struct script_reply request(uint32_t opcode, const char *name, const char *to_name)
{
    return script_answer(&script, &(struct script_request){opcode, dir->id, dir->id, name, to_name});
}

static struct script_reply lookup(const char *name) { return request(FUSE_LOOKUP, name, ""); }

static void assert_errno(struct script_reply reply, int error)
{
    assert_int_equal(reply.verdict, SCRIPT_ERRNO);
    assert_int_equal(reply.error, error);
}

static void assert_ghost(struct script_reply reply)
{
    assert_int_equal(reply.verdict, SCRIPT_ENTRY);
    assert_null(reply.node);
    assert_null(inode_find(&t, reply.id));
}

/* ---- steps ---- */

static void an_own_change_and_a_second_report_give_no_step(void **state)
{
    struct watch_event e = event(WATCH_REMOVE, STORED(2), KV_FILE, "f", ""), own = e;
    own.own = true;
    add(own);
    assert_int_equal(queue.count, 0);
    add(e);
    add(e);
    assert_int_equal(queue.count, 1);
}

static void writes_merge_but_not_across_a_change_of_names(void **state)
{
    for (unsigned i = 0; i < 10; i++)
        add(event(WATCH_WRITE, STORED(2 + i % 2), KV_FILE, i % 2 ? "f" : "g", ""));
    assert_int_equal(queue.count, 2);
    add(event(WATCH_REMOVE, STORED(9), KV_FILE, "lock", ""));
    add(event(WATCH_WRITE, STORED(2), KV_FILE, "g", ""));
    assert_int_equal(queue.count, 4);
}

static void add_unclosed(enum watch_op op, uint64_t size)
{
    struct watch_event e = event(op, STORED(2), KV_FILE, "f", "");
    e.unclosed = true;
    e.size = size;
    add(e);
}

static void add_close(void) { add(event(WATCH_CLOSE, STORED(2), KV_FILE, "f", "")); }

/* The list ends with 0. */
static void take_steps(const enum step_kind *kinds)
{
    for (; *kinds; kinds++) {
        struct step *s = steps_take(&queue);
        assert_non_null(s);
        assert_int_equal(s->kind, *kinds);
        step_free(s);
    }
    assert_int_equal(queue.count, 0);
}

static void only_a_close_gives_a_step_that_closes(void **state)
{
    add_unclosed(WATCH_CREATE, 0);
    take_steps((enum step_kind[]){STEP_CREATE, 0});
    add_unclosed(WATCH_CREATE, 1);
    add_unclosed(WATCH_WRITE, 2);
    take_steps((enum step_kind[]){STEP_CREATE, STEP_MODIFY, 0});
    add_close();
    take_steps((enum step_kind[]){STEP_CLOSE, 0});
}

static void queued_closes_merge_and_keep_their_order_with_other_steps(void **state)
{
    for (unsigned i = 0; i < 10; i++) {
        add_unclosed(WATCH_WRITE, 1);
        add_close();
    }
    add_unclosed(WATCH_WRITE, 1);
    add(event(WATCH_ATTR, STORED(2), KV_FILE, "f", ""));
    add_close();
    add_unclosed(WATCH_WRITE, 1);
    add_close();
    take_steps((enum step_kind[]){STEP_WRITE, STEP_MODIFY, STEP_ATTR, STEP_CLOSE, STEP_WRITE, 0});
}

static void a_full_queue_refuses_events(void **state)
{
    for (unsigned i = 0; i < STEPS_MAX; i++)
        add(event(WATCH_REMOVE, STORED(2), KV_FILE, "f", ""));
    struct watch_event e = event(WATCH_REMOVE, STORED(2), KV_FILE, "f", "");
    assert_false(steps_add_event(&queue, &e));
    assert_int_equal(queue.count, STEPS_MAX);
}

/* ---- replies ---- */

static void no_call_that_changes_anything_is_passed_on(void **state)
{
    static const uint32_t changes[] = {FUSE_SETATTR,  FUSE_SYMLINK,     FUSE_MKNOD,     FUSE_MKDIR,  FUSE_UNLINK,
                                       FUSE_RMDIR,    FUSE_RENAME,      FUSE_RENAME2,   FUSE_LINK,   FUSE_OPEN,
                                       FUSE_SETXATTR, FUSE_REMOVEXATTR, FUSE_FALLOCATE, FUSE_CREATE, 4000};
    for (enum step_kind kind = 0; kind <= STEP_CLOSE; kind++) {
        struct step any = {kind, {STORED(2), KV_FILE}, .at = {DIR_INO, "f"}, .to = {DIR_INO, "g"}};
        if (kind)
            assert_true(script_begin(&script, &any, &order));
        for (size_t i = 0; i < ARRAY_LEN(changes); i++) {
            struct script_reply reply = request(changes[i], "f", "g");
            assert_int_not_equal(reply.verdict, SCRIPT_PASS);
            assert_int_not_equal(reply.error, ENOSYS);
        }
        script_end(&script);
    }
}

static void a_creation_leaves_no_name_behind(void **state)
{
    begin(event(WATCH_CREATE, STORED(2), KV_FILE, "f", ""));
    assert_string_equal(order.at.dir, "/d");
    assert_errno(lookup("f"), ENOENT);
    assert_ghost(request(FUSE_MKNOD, "f", ""));
    assert_true(order.tidy);
    assert_errno(lookup("f"), ENOENT);
    assert_null(inode_child(&t, dir, "f"));
}

static void a_removal_needs_a_lookup_of_its_own(void **state)
{
    struct inode *f = seen(dir, "f", STORED(2), KV_FILE);
    begin(event(WATCH_REMOVE, STORED(2), KV_FILE, "f", ""));
    assert_errno(request(FUSE_UNLINK, "f", ""), ESTALE);
    assert_ptr_equal(lookup("f").node, f);
    assert_int_equal(f->lookups, 2);
    assert_errno(request(FUSE_UNLINK, "other", ""), ESTALE);
    assert_errno(request(FUSE_UNLINK, "f", ""), 0);
    assert_null(inode_child(&t, dir, "f"));
}

static void a_late_removal_spares_the_directory_that_has_the_name_now(void **state)
{
    struct inode *newer = seen(dir, "x", STORED(3), KV_DIR);
    begin(event(WATCH_RMDIR, STORED(2), KV_DIR, "x", ""));
    assert_ghost(lookup("x"));
    assert_errno(request(FUSE_RMDIR, "x", ""), 0);
    assert_ptr_equal(lookup("x").node, newer);
}

static void a_file_with_another_name_does_not_lose_its_last_link(void **state)
{
    struct watch_event e = event(WATCH_REMOVE, STORED(2), KV_FILE, "f", "");
    seen(dir, "f", STORED(2), KV_FILE);
    e.file.gone = false;
    begin(e);
    assert_int_equal(lookup("f").links, 2);
}

static void a_renamed_directory_keeps_its_node(void **state)
{
    struct inode *x = seen(dir, "x", STORED(2), KV_DIR);
    begin(event(WATCH_RENAME, STORED(2), KV_DIR, "x", "y"));
    assert_ptr_equal(lookup("x").node, x);
    assert_errno(lookup("y"), ENOENT);
    assert_errno(request(FUSE_RENAME, "x", "y"), 0);
    assert_ptr_equal(inode_child(&t, dir, "y"), x);
    assert_null(inode_child(&t, dir, "x"));
}

static void a_directory_that_has_moved_already_is_not_moved_back(void **state)
{
    struct inode *y = seen(dir, "y", STORED(2), KV_DIR);
    begin(event(WATCH_RENAME, STORED(2), KV_DIR, "x", "y"));
    assert_ghost(lookup("x"));
    assert_errno(lookup("y"), ENOENT);
    assert_errno(request(FUSE_RENAME, "x", "y"), 0);
    assert_ptr_equal(lookup("y").node, y);
}

static bool always(void *arg, uint64_t ino) { return true; }

static void each_version_of_a_watched_file_gets_the_event(void **state)
{
    struct inode *f = seen(dir, "f", STORED(2), KV_FILE);
    uint64_t alias = inode_alias_new(&t, f);
    begin(event(WATCH_WRITE, STORED(2), KV_FILE, "f", ""));
    script_fan_out(&script, &queue, always, NULL);
    assert_int_equal(lookup("f").id, alias);
    assert_int_equal(queue.count, 1);
    assert_int_equal(queue.list->node_id, f->id);
}

/* ---- finding watches ---- */

static void a_mark_names_its_node_on_this_device_only(void **state)
{
    const char *line = "inotify wd:1 ino:2a sdev:100039 mask:2 ignored_mask:0 fhandle-bytes:c fhandle-type:81 "
                       "f_handle:000008002a00000001000000\n";
    assert_int_equal(scan_parse_mark(line, makedev(1, 0x39)), (uint64_t)le32toh(0x80000) << 32 | le32toh(0x2a));
    assert_int_equal(scan_parse_mark(line, makedev(0, 0x39)), 0);
    assert_int_equal(scan_parse_mark("inotify wd:1 ino:2a sdev:39 f_handle:00\n", makedev(0, 0x39)), 0);
    assert_int_equal(scan_parse_mark("pos:\t0\n", makedev(0, 0x39)), 0);
}

static unsigned probes(struct visits *c, int tid, uint64_t now_ms)
{
    unsigned count = 0;
    visits_note(c, caller_of(tid, 1), now_ms, 1);
    while (visits_take_probe(c, caller_of(tid, 1), now_ms))
        count++;
    return count;
}

static void busy_threads_use_up_the_probes_but_not_those_of_a_watcher(void **state)
{
    static struct visits c;
    unsigned total = probes(&c, 1, 100000);
    assert_int_equal(total, PROBES_PER_THREAD);
    visits_saw_watch(&c, caller_of(1, 1));
    for (int tid = 2; tid < 100; tid++)
        total += probes(&c, tid, 100000);
    assert_int_equal(total, PROBES_SAVED_MAX);
    assert_int_equal(probes(&c, 1, 100000), PROBES_PER_WATCHER);
    assert_int_equal(probes(&c, 200, 100000 + 3 * PROBE_INTERVAL_MS), 3);
}

static void a_caller_is_scanned_three_times_and_then_no_tick_is_needed(void **state)
{
    static struct visits c;
    static struct tid_set due[4];
    assert_true(visits_note(&c, caller_of(7, 1), 1000, 1));
    assert_false(visits_note(&c, caller_of(7, 1), 1001, 1));
    visits_take_soon(&c, &due[0]);
    for (unsigned i = 1; i < ARRAY_LEN(due); i++) {
        assert_int_equal(visits_need_tick(&c), i < 3);
        visits_tick(&c, &due[i]);
    }
    for (unsigned i = 0; i < ARRAY_LEN(due); i++)
        assert_int_equal(due[i].count, i < 3);
}

static long tens(int tid) { return tid / 10; }

static void a_gap_begins_at_the_first_request_of_any_thread_since_the_last_ticks(void **state)
{
    static struct visits c;
    static struct tid_set due;
    visits_note(&c, caller_of(20, 1), 900, 900000007);
    visits_note(&c, caller_of(11, 1), 1000, 1000999999);
    visits_tick(&c, &due);
    visits_note(&c, caller_of(12, 1), 2000, 2000000001);
    assert_int_equal(visits_first_request_ns(&c, 1, 1, tens), 1000999999);
    visits_tick(&c, &due);
    assert_int_equal(visits_first_request_ns(&c, 2, 1, tens), 1000999999);
    assert_int_equal(visits_first_request_ns(&c, 1, 1, tens), 2000000001);
    assert_int_equal(visits_first_request_ns(&c, 1, 2, tens), 0);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(an_own_change_and_a_second_report_give_no_step),
        TEST(writes_merge_but_not_across_a_change_of_names),
        TEST(only_a_close_gives_a_step_that_closes),
        TEST(queued_closes_merge_and_keep_their_order_with_other_steps),
        TEST(a_full_queue_refuses_events),
        TEST(no_call_that_changes_anything_is_passed_on),
        TEST(a_creation_leaves_no_name_behind),
        TEST(a_removal_needs_a_lookup_of_its_own),
        TEST(a_late_removal_spares_the_directory_that_has_the_name_now),
        TEST(a_file_with_another_name_does_not_lose_its_last_link),
        TEST(a_renamed_directory_keeps_its_node),
        TEST(a_directory_that_has_moved_already_is_not_moved_back),
        TEST(each_version_of_a_watched_file_gets_the_event),
        TEST(a_mark_names_its_node_on_this_device_only),
        TEST(busy_threads_use_up_the_probes_but_not_those_of_a_watcher),
        TEST(a_caller_is_scanned_three_times_and_then_no_tick_is_needed),
        TEST(a_gap_begins_at_the_first_request_of_any_thread_since_the_last_ticks),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
