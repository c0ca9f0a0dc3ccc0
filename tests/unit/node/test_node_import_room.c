/* A large import leaves the last free space of a disk to other writers (P103). The node imports shard 0 from group 4,
 * which never answers, so the node repeats its request unless it pauses. */
#include "tests/unit/node_site.h"

#include "base/disk_marks.h"

#define MIB (UINT64_C(1) << 20)
#define DISK_BYTES (1024 * MIB)
#define WAIT_US 2000000u /* Longer than the gap between two requests. */

static void (*site_watch)(struct outside *w, uint64_t conn, const struct msg *m);
static unsigned pulls;
static uint64_t pretended_import_bytes;

typeof(kv_shard_status) __real_kv_shard_status, __wrap_kv_shard_status;

void __wrap_kv_shard_status(const struct kv *k, uint32_t shard, struct kv_shard_status *ret_status)
{
    __real_kv_shard_status(k, shard, ret_status);
    ret_status->import_bytes = pretended_import_bytes;
}

static void watch(struct outside *w, uint64_t conn, const struct msg *m)
{
    pulls += m->kind == MSG_PULL;
    site_watch(w, conn, m);
}

static void begin_import(struct site *s)
{
    struct ctrl_view view = s->w.n->view;
    struct ctrl_shard shards[SHARDS];
    struct ctrl_group groups[] = {
        view.groups[0], {.gid = 4, .incarnation = 1, .n = 1, .members = {{.id = 3, .node = 6, .addr = OTHER}}}};
    memcpy(shards, view.shards, sizeof(shards));
    shards[0] = (struct ctrl_shard){.holder = 4, .target = 3, .epoch = 3};
    view.version++;
    view.shards = shards;
    view.groups = groups;
    view.n_groups = ARRAY_LEN(groups);
    site_propose(s, (struct kv_command){.kind = KV_FREEZE, .epoch = 2});
    site_propose(s, (struct kv_command){.kind = KV_DROP, .epoch = 2});
    answer_poll(&s->w, view);
    site_wait(s, WAIT_US);
    assert_int_equal(status_of(&s->w, 0).state, KV_IMPORTING);
    site_watch = s->w.watch;
    s->w.watch = watch;
}

/* `room_bytes` is the free space above the low-water mark. */
static bool goes_on(struct site *s, uint64_t imported_bytes, uint64_t room_bytes)
{
    pretended_import_bytes = imported_bytes;
    step(&s->w, (struct node_input){.kind = NODE_DISK_SPACE,
                                    .disk_free = disk_low_water_bytes(DISK_BYTES) + room_bytes,
                                    .disk_total = DISK_BYTES});
    pulls = 0;
    site_wait(s, WAIT_US);
    return pulls > 0;
}

static void P103_only_a_large_import_pauses_above_the_low_water_mark(void **state)
{
    struct site *s = *state;
    begin_import(s);
    assert_true(goes_on(s, MIB, 3 * MIB));
    assert_false(goes_on(s, 10 * MIB, 3 * MIB));
    assert_true(goes_on(s, 10 * MIB, 5 * MIB));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(P103_only_a_large_import_pauses_above_the_low_water_mark, site_setup,
                                        site_teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
