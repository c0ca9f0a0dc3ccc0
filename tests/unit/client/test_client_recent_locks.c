/* Compares a mount's holdings in the cluster with the locks that its programs use (client/lock/recent.c). Unused
 * holdings are harmful: another mount can recall them, and a recall ends the session of an unreachable mount. */
#include "tests/unit/locker_rig.h"

#include "base/prng.h"

#define RECENT_US (5 * SECOND) /* The manual promises this, so it is not taken from the product's header. */
#define FILE_KEY "d/f"

static struct lock_range byte_at(uint64_t position, enum lock_type type)
{
    return (struct lock_range){position, position, type};
}

static struct mount *mount_at(void **state, unsigned i) { return &((struct world *)*state)->mounts[i]; }

/* The claim as the shard has it. The result is valid until the next call. */
static const struct lock_status *claim_of(const struct mount *m, uint64_t ino)
{
    static struct lock_status status;
    struct buf bytes = {0};
    kv_lock_status(m->w->rig->kv, 0, mount_id(m), ino, &bytes);
    struct reader r = reader_of(buf_bytes(&bytes));
    range_set_release(&status.holdings);
    lock_status_read(&r, &status);
    assert_true(r.ok);
    buf_release(&bytes);
    return &status;
}

static const struct lock_status *claim_now(struct mount *m) { return claim_of(m, file_of(m->w, FILE_KEY).id); }
static bool holds(struct mount *m, struct lock_range range) { return range_set_covers(&claim_now(m)->holdings, range); }
static bool is_delegated(struct mount *m) { return holds(m, lock_everything(LOCK_EXCLUSIVE)); }

static void lock_briefly(struct mount *m, struct lock_range range)
{
    assert_int_equal(try_lock(m, FILE_KEY, 1, range), 0);
    range.type = LOCK_NONE;
    assert_int_equal(try_lock(m, FILE_KEY, 1, range), 0);
}

static enum lock_type conflict_with(struct mount *m, struct lock_range range)
{
    struct outcome o;
    assert_int_equal(finish(m, LOCK_CALL_TEST, call_of(m->w, FILE_KEY, 9, range), &o), 0);
    return o.result.conflict.range.type;
}

static void only_a_real_conflict_recalls_an_absent_mount(void **state)
{
    struct mount *a = mount_at(state, 0), *b = mount_at(state, 1);
    assert_int_equal(try_lock(a, FILE_KEY, 1, byte_at(100, LOCK_SHARED)), 0);
    a->cut_off = true;
    assert_int_equal(try_lock(b, FILE_KEY, 1, byte_at(100, LOCK_SHARED)), 0);
    assert_int_equal(try_lock(b, FILE_KEY, 1, byte_at(LOCK_FLOCK, LOCK_EXCLUSIVE)), 0);
    assert_int_equal(conflict_with(b, byte_at(101, LOCK_EXCLUSIVE)), LOCK_NONE);
    assert_int_equal(claim_now(a)->n_recalls, 0);
    release(b, FILE_KEY, 1);
    pass(a->w, 2 * LOCK_IDLE_US);
    assert_int_equal(claim_now(b)->token, 0);
    assert_false(holds(a, byte_at(101, LOCK_SHARED))); /* It is alone again, and has gained nothing by that. */

    struct outcome o;
    assert_int_equal(begin(b, LOCK_CALL_TEST, call_of(b->w, FILE_KEY, 1, byte_at(100, LOCK_EXCLUSIVE)), &o), WAITING);
    assert_int_equal(claim_now(a)->n_recalls, 1);
    resume(a);
    assert_int_equal(o.result.conflict.range.type, LOCK_SHARED);
}

static void a_mount_that_waits_while_it_is_absent_gets_only_that_lock(void **state)
{
    struct mount *a = mount_at(state, 0), *b = mount_at(state, 1);
    struct outcome o;
    assert_int_equal(try_lock(b, FILE_KEY, 1, byte_at(7, LOCK_EXCLUSIVE)), 0);
    assert_int_equal(begin(a, LOCK_CALL_WAIT, call_of(a->w, FILE_KEY, 1, byte_at(7, LOCK_SHARED)), &o), WAITING);
    a->cut_off = true;
    release(b, FILE_KEY, 1);
    pass(a->w, 2 * RECENT_US);
    assert_true(holds(a, byte_at(7, LOCK_SHARED)));
    assert_false(holds(a, byte_at(8, LOCK_SHARED)));
    resume(a);
    pass(a->w, SECOND);
    assert_int_equal(o.err, 0);
}

static void a_repeated_lock_needs_no_request(void **state)
{
    struct mount *a = mount_at(state, 0);
    lock_briefly(a, byte_at(1, LOCK_EXCLUSIVE));
    for (unsigned i = 0; i < 100; i++) {
        pass(a->w, i % 2 ? SECOND / 100 : 2 * SECOND);
        lock_briefly(a, byte_at(1, LOCK_EXCLUSIVE));
    }
    assert_int_equal(stats_of(a).updates, 1);
    assert_false(holds(a, byte_at(2, LOCK_SHARED)));
}

static void a_program_that_locks_ever_new_records_gets_the_file_until_it_stops(void **state)
{
    struct mount *a = mount_at(state, 0);
    assert_int_equal(try_lock(a, FILE_KEY, 2, byte_at(LOCK_FLOCK, LOCK_SHARED)), 0);
    for (unsigned i = 0; i < 3000; i++) {
        lock_briefly(a, byte_at(2ull * i, LOCK_EXCLUSIVE));
        pass(a->w, SECOND / 100);
    }
    assert_true(stats_of(a).updates <= 5);
    assert_true(is_delegated(a));
    pass(a->w, RECENT_US);
    assert_int_equal(claim_now(a)->holdings.n, 1);
    assert_false(holds(a, byte_at(LOCK_FLOCK, LOCK_EXCLUSIVE)));
}

static void a_program_that_tests_all_the_time_gets_the_file_too(void **state)
{
    struct mount *a = mount_at(state, 0);
    assert_int_equal(try_lock(a, FILE_KEY, 1, byte_at(0, LOCK_SHARED)), 0);
    for (unsigned i = 0; i < 3000; i++) {
        assert_int_equal(conflict_with(a, byte_at(1, LOCK_EXCLUSIVE)), LOCK_NONE);
        assert_int_equal(is_delegated(a), i >= 30);
        pass(a->w, SECOND / 100);
    }
    assert_true(stats_of(a).updates <= 33);
}

static void a_mapped_file_stays_delegated_while_it_is_locked(void **state)
{
    struct mount *a = mount_at(state, 0);
    struct lock_call call = call_of(a->w, FILE_KEY, 1, byte_at(1, LOCK_SHARED));
    struct outcome o;
    call.mapped = true;
    assert_int_equal(finish(a, LOCK_CALL_TRY, call, &o), 0);
    pass(a->w, 3 * RECENT_US);
    assert_true(is_delegated(a));
    release(a, FILE_KEY, 1);
    pass(a->w, RECENT_US);
    assert_int_equal(claim_now(a)->holdings.n, 0);
}

static void unused_holdings_go_back_only_after_the_writes_under_them(void **state)
{
    struct mount *a = mount_at(state, 0);
    lock_briefly(a, byte_at(1, LOCK_EXCLUSIVE));
    a->flushes_wait = true;
    pass(a->w, 3 * RECENT_US);
    assert_true(holds(a, byte_at(1, LOCK_EXCLUSIVE)));
    resume(a);
    assert_int_equal(claim_now(a)->holdings.n, 0);
}

static void a_removed_file_can_be_locked_for_a_minute_after_its_last_lock(void **state)
{
    struct mount *a = mount_at(state, 0), *b = mount_at(state, 1);
    struct lock_call late = call_of(a->w, FILE_KEY, 1, byte_at(1, LOCK_EXCLUSIVE));
    struct outcome o;
    lock_briefly(a, late.want.range);
    assert_int_equal(on(a->w->rig, KV_DELETE, FILE_KEY), RGKV_OK);
    pass(a->w, 55 * SECOND);
    assert_int_equal(finish(b, LOCK_CALL_TRY, late, &o), 0);
    pass(a->w, 10 * SECOND);
    assert_int_equal(claim_of(a, late.file.id)->token, 0);
}

static enum rgkv_err move_key(struct world *w, const char *from, const char *to)
{
    struct kv_request q = ask(KV_RENAME, from);
    q.key2 = bytes_str(to);
    return rig_do(w->rig, q);
}

static void a_rename_needs_no_answer_from_a_mount_that_holds_nothing(void **state)
{
    struct mount *a = mount_at(state, 0);
    uint64_t ino = file_of(a->w, FILE_KEY).id;
    lock_briefly(a, byte_at(1, LOCK_EXCLUSIVE));
    pass(a->w, 2 * RECENT_US);
    uint64_t old_token = claim_of(a, ino)->token;
    assert_int_not_equal(old_token, 0);
    a->cut_off = true;
    assert_int_equal(move_key(a->w, FILE_KEY, "e/moved"), RGKV_MOVING);
    assert_int_equal(move_key(a->w, FILE_KEY, "e/moved"), RGKV_OK);
    resume(a);
    assert_int_equal(try_lock(a, "e/moved", 1, byte_at(1, LOCK_EXCLUSIVE)), 0);
    assert_int_equal(claim_of(a, ino)->dir, file_of(a->w, "e").id);
    assert_int_equal(stats_of(a).losses, 0);
}

/* ---- against a model ---- */

enum { POSITIONS = 6, OWNERS = 2 };

struct model {
    enum lock_type held[MOUNTS][OWNERS][POSITIONS];
    uint64_t used_us[MOUNTS][POSITIONS][LOCK_EXCLUSIVE + 1]; /* When a lock of that type was last held or tried. */
    uint64_t exclusive_us[MOUNTS][3]; /* The times of the last three calls for exclusive locks, the oldest first. */
};

static void model_note_use(struct model *model, unsigned i, unsigned position, enum lock_type type, uint64_t now_us)
{
    for (enum lock_type weaker = LOCK_SHARED; weaker <= type; weaker++)
        model->used_us[i][position][weaker] = now_us;
}

/* The shard has every lock that is held, and no position that was not used recently. */
static void model_check(struct model *model, struct world *w, unsigned i)
{
    const struct range_set *holdings = &claim_now(&w->mounts[i])->holdings;
    assert_true(!holdings->n || holdings->ranges[holdings->n - 1].last < POSITIONS);
    for (unsigned position = 0; position < POSITIONS; position++) {
        for (unsigned owner = 0; owner < OWNERS; owner++) {
            enum lock_type type = model->held[i][owner][position];
            model_note_use(model, i, position, type, w->now_us);
            assert_true(!type || range_set_covers(holdings, byte_at(position, type)));
        }
        for (enum lock_type type = LOCK_SHARED; type <= LOCK_EXCLUSIVE; type++) {
            uint64_t used_us = model->used_us[i][position][type];
            assert_true(!range_set_covers(holdings, byte_at(position, type)) ||
                        (used_us && w->now_us - used_us <= RECENT_US));
        }
    }
}

static void model_call(struct model *model, struct world *w, struct prng *p)
{
    unsigned i = (unsigned)prng_below(p, MOUNTS), owner = (unsigned)prng_below(p, OWNERS);
    unsigned first = (unsigned)prng_below(p, POSITIONS), last = first + (unsigned)prng_below(p, POSITIONS - first);
    enum lock_type type = prng_below(p, 2) ? LOCK_NONE : prng_below(p, 3) ? LOCK_SHARED : LOCK_EXCLUSIVE;
    uint64_t *times_us = model->exclusive_us[i];
    if (type == LOCK_EXCLUSIVE) {
        if (w->now_us - times_us[0] <= RECENT_US) /* A fourth one might make the file busy, and the rule void. */
            return;
        memmove(times_us, times_us + 1, 2 * sizeof(*times_us));
        times_us[2] = w->now_us;
    }
    int err = try_lock(&w->mounts[i], FILE_KEY, owner + 1, (struct lock_range){first, last, type});
    assert_true(err == 0 || err == EAGAIN);
    for (unsigned position = first; position <= last; position++) {
        /* A refused call counts as a use, because the mount may get its positions in expectation of a retry. */
        model_note_use(model, i, position, MAX(type, model->held[i][owner][position]), w->now_us);
        if (!err)
            model->held[i][owner][position] = type;
    }
}

static void a_mount_holds_only_what_its_programs_have_used_recently(void **state)
{
    struct world *w = *state;
    struct model model = {0};
    struct prng p;
    prng_init(&p, 1);
    for (unsigned step = 0; step < 20000; step++) {
        if (prng_below(&p, 2))
            model_call(&model, w, &p);
        pass(w, SECOND / 10 + prng_below(&p, SECOND));
        for (unsigned i = 0; i < MOUNTS; i++)
            model_check(&model, w, i);
    }
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, world_setup, world_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(only_a_real_conflict_recalls_an_absent_mount),
        TEST(a_mount_that_waits_while_it_is_absent_gets_only_that_lock),
        TEST(a_repeated_lock_needs_no_request),
        TEST(a_program_that_locks_ever_new_records_gets_the_file_until_it_stops),
        TEST(a_program_that_tests_all_the_time_gets_the_file_too),
        TEST(a_mapped_file_stays_delegated_while_it_is_locked),
        TEST(unused_holdings_go_back_only_after_the_writes_under_them),
        TEST(a_removed_file_can_be_locked_for_a_minute_after_its_last_lock),
        TEST(a_rename_needs_no_answer_from_a_mount_that_holds_nothing),
        TEST(a_mount_holds_only_what_its_programs_have_used_recently),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
