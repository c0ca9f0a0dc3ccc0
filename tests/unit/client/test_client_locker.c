/* The locker against the real state machine. The simulator adds lost messages, elections and moves. */
#include "tests/unit/locker_rig.h"

#include "kv/txn/txn.h"

static struct lock_range shared(uint64_t first, uint64_t last) { return (struct lock_range){first, last, LOCK_SHARED}; }

static struct lock_range exclusive(uint64_t first, uint64_t last)
{
    return (struct lock_range){first, last, LOCK_EXCLUSIVE};
}

static struct lock_range unlocked(uint64_t first, uint64_t last) { return (struct lock_range){first, last, LOCK_NONE}; }

#define FLOCK_SH shared(LOCK_FLOCK, LOCK_FLOCK)
#define FLOCK_EX exclusive(LOCK_FLOCK, LOCK_FLOCK)

static struct mount *mount_at(void **state, unsigned i) { return &((struct world *)*state)->mounts[i]; }

static int wait_for(struct mount *m, const char *key, uint64_t owner, struct lock_range range, struct outcome *o)
{
    return begin(m, LOCK_CALL_WAIT, call_of(m->w, key, owner, range), o);
}

/* ---- the programs of one mount ---- */

static void a_downgrade_admits_readers_in_order_and_no_writer(void **state)
{
    struct mount *a = mount_at(state, 0);
    struct outcome writer, reader, later;
    assert_int_equal(try_lock(a, "d/f", 1, exclusive(0, 9)), 0);
    assert_int_equal(wait_for(a, "d/f", 2, exclusive(0, 9), &writer), WAITING);
    assert_int_equal(wait_for(a, "d/f", 3, shared(0, 9), &reader), WAITING);
    assert_int_equal(wait_for(a, "d/f", 4, exclusive(0, 9), &later), WAITING);
    assert_int_equal(try_lock(a, "d/f", 1, shared(0, 9)), 0);
    assert_int_equal(reader.err, 0);
    assert_int_equal(writer.err, WAITING);
    release(a, "d/f", 1);
    release(a, "d/f", 3);
    assert_int_equal(writer.err, 0);
    assert_int_equal(later.err, WAITING);
}

static void shared_fallback_grants_the_first_waiter_an_exclusive_lock(void **state)
{
    struct mount *a = mount_at(state, 0), *b = mount_at(state, 1);
    struct lock_call call = call_of(a->w, "d/f", 0, exclusive(0, 0));
    struct outcome o[3];
    call.mapped = call.shared_fallback = true;
    assert_int_equal(try_lock(b, "d/f", 1, shared(0, 0)), 0);
    for (unsigned i = 0; i < ARRAY_LEN(o); i++) {
        call.want.owner = call.want.handle = i + 1;
        assert_int_equal(begin(a, LOCK_CALL_WAIT, call, &o[i]), WAITING);
    }
    release(b, "d/f", 1);
    pass(a->w, LOCK_TRY_US);
    assert_int_equal(o[0].err, 0);
    assert_int_equal(o[1].err, WAITING);
    release(a, "d/f", 1);
    assert_int_equal(o[1].err, 0);
    assert_true(locker_holds_exclusive(a->locker, call.file, 0, 0));
    assert_int_equal(try_lock(a, "d/f", 2, shared(0, 0)), 0);
    assert_int_equal(o[2].err, 0);
    assert_false(locker_holds_exclusive(a->locker, call.file, 0, 0));
}

static void a_cycle_over_two_files_is_refused(void **state)
{
    struct mount *a = mount_at(state, 0);
    struct outcome first, second;
    assert_int_equal(try_lock(a, "d/f", 1, exclusive(0, 0)), 0);
    assert_int_equal(try_lock(a, "e/f", 2, exclusive(0, 0)), 0);
    assert_int_equal(wait_for(a, "e/f", 1, exclusive(0, 0), &first), WAITING);
    assert_int_equal(wait_for(a, "d/f", 2, exclusive(0, 0), &second), EDEADLK);
}

/* Owner i holds byte i, and waits for the next one. Returns the result of the last wait, which closes the cycle. */
static int close_cycle(struct mount *m, const char *key, const uint32_t pids[3], uint64_t first_owner)
{
    static struct outcome outcomes[3];
    for (unsigned step = 0; step < 6; step++) {
        unsigned i = step % 3, byte = (i + step / 3) % 3;
        struct lock_call call = call_of(m->w, key, first_owner + i, exclusive(byte, byte));
        call.want.pid = pids[i];
        begin(m, LOCK_CALL_WAIT, call, &outcomes[i]);
    }
    return outcomes[2].err;
}

static void a_cycle_with_two_owners_in_one_process_is_no_deadlock(void **state)
{
    struct mount *a = mount_at(state, 0);
    assert_int_equal(close_cycle(a, "d/f", (uint32_t[]){7, 8, 9}, 10), EDEADLK);
    assert_int_equal(close_cycle(a, "d/g", (uint32_t[]){7, 7, 9}, 20), WAITING);
    assert_int_equal(close_cycle(a, "e/f", (uint32_t[]){7, 9, 9}, 30), WAITING);
    assert_int_equal(close_cycle(a, "top", (uint32_t[]){0, 0, 0}, 40), EDEADLK);
}

static void a_failed_upgrade_keeps_a_range_but_not_a_flock(void **state)
{
    struct mount *a = mount_at(state, 0);
    for (uint64_t owner = 1; owner <= 2; owner++) {
        assert_int_equal(try_lock(a, "d/f", owner, FLOCK_SH), 0);
        assert_int_equal(try_lock(a, "d/f", owner, shared(0, 0)), 0);
    }
    assert_int_equal(try_lock(a, "d/f", 1, FLOCK_EX), EAGAIN);
    assert_int_equal(try_lock(a, "d/f", 1, exclusive(0, 0)), EAGAIN);
    assert_int_equal(try_lock(a, "d/f", 2, FLOCK_EX), 0);
    assert_int_equal(try_lock(a, "d/f", 2, exclusive(0, 0)), EAGAIN);
}

static void the_limit_refuses_new_locks_and_lets_all_be_released(void **state)
{
    struct mount *a = mount_at(state, 0);
    struct lock_call call = call_of(a->w, "d/f", 1, exclusive(0, 2));
    struct outcome o;
    while (finish(a, LOCK_CALL_TRY, call, &o) == 0)
        call.want.range = exclusive(call.want.range.first + 4, call.want.range.last + 4);
    assert_int_equal(o.err, ENOLCK);
    assert_int_equal(stats_of(a).held, LOCKS_HELD_MAX - 1);
    assert_int_equal(try_lock(a, "d/f", 1, unlocked(1, 1)), ENOLCK);
    assert_int_equal(try_lock(mount_at(state, 1), "d/f", 1, exclusive(4003, 4003)), 0);
    assert_int_equal(try_lock(mount_at(state, 1), "d/f", 1, exclusive(4004, 4004)), EAGAIN);
    assert_int_equal(try_lock(a, "d/f", 1, unlocked(0, LOCK_BYTE_LAST)), 0);
    assert_int_equal(stats_of(a).held, 0);
}

static void a_local_file_and_one_that_was_removed_here_need_no_claim(void **state)
{
    struct mount *a = mount_at(state, 0);
    struct lock_call local = call_of(a->w, "d/f", 1, FLOCK_EX), removed = call_of(a->w, "d/g", 1, FLOCK_EX);
    struct outcome o;
    uint64_t confirmed_us;
    local.file.local = removed.removed_here = true;
    assert_int_equal(on(a->w->rig, KV_DELETE, "d/g"), RGKV_OK);
    assert_int_equal(begin(a, LOCK_CALL_TRY, local, &o), 0);
    assert_int_equal(begin(a, LOCK_CALL_TRY, removed, &o), 0);
    assert_true(o.result.from_cluster);
    assert_int_equal(locker_health(a->locker, removed.file, &confirmed_us), LOCK_LOCAL);
    assert_int_equal(kv_lock_counts(a->w->rig->kv).claims, 0);
}

/* ---- several mounts ---- */

static void a_file_that_was_removed_elsewhere_is_locked_only_while_it_has_claims(void **state)
{
    struct mount *a = mount_at(state, 0), *b = mount_at(state, 1);
    struct lock_call call = call_of(a->w, "d/f", 1, FLOCK_EX);
    struct outcome o;
    assert_int_equal(finish(a, LOCK_CALL_TRY, call, &o), 0);
    assert_int_equal(on(a->w->rig, KV_DELETE, "d/f"), RGKV_OK);
    assert_int_equal(finish(b, LOCK_CALL_TRY, call, &o), EAGAIN);
    locker_released(a->locker, call.file, 1, a->w->now_us);
    assert_int_equal(finish(b, LOCK_CALL_WAIT, call, &o), 0);
    locker_released(b->locker, call.file, 1, a->w->now_us);
    pass(a->w, LOCK_IDLE_US + SECOND);
    for (enum lock_call_kind kind = LOCK_CALL_TRY; kind <= LOCK_CALL_TEST; kind++)
        assert_int_equal(finish(b, kind, call, &o), ESTALE);
    assert_int_equal(stats_of(b).held, 0);
}

static void only_the_first_lock_of_each_unwanted_range_needs_a_request(void **state)
{
    struct mount *a = mount_at(state, 0);
    for (unsigned i = 0; i < 100; i++) {
        assert_int_equal(try_lock(a, "d/f", i, i % 2 ? FLOCK_EX : shared(0, 9)), 0);
        release(a, "d/f", i);
    }
    assert_int_equal(stats_of(a).updates, 2);
}

static void readers_on_two_mounts_soon_need_no_requests(void **state)
{
    uint64_t updates = 0;
    for (unsigned i = 0; i < 100; i++) {
        if (i == 66) /* Both files are busy by now (recent.c). */
            updates = stats_of(mount_at(state, 0)).updates + stats_of(mount_at(state, 1)).updates;
        assert_int_equal(try_lock(mount_at(state, i % 2), "d/f", 1, shared(i, i)), 0);
        release(mount_at(state, i % 2), "d/f", 1);
    }
    assert_int_equal(stats_of(mount_at(state, 0)).updates + stats_of(mount_at(state, 1)).updates, updates);
}

static void ranges_conflict_across_mounts_and_a_test_names_the_lock(void **state)
{
    struct mount *a = mount_at(state, 0), *b = mount_at(state, 1);
    struct outcome o;
    assert_int_equal(try_lock(a, "d/f", 1, shared(10, 19)), 0);
    assert_int_equal(finish(b, LOCK_CALL_TEST, call_of(a->w, "d/f", 1, exclusive(0, 99)), &o), 0);
    assert_memory_equal(&o.result.conflict.range, &((uint64_t[]){10, 19}), 2 * sizeof(uint64_t));
    assert_int_equal(o.result.conflict.range.type, LOCK_SHARED);
    assert_int_equal(try_lock(b, "d/f", 1, exclusive(19, 29)), EAGAIN);
    assert_int_equal(try_lock(b, "d/f", 1, exclusive(20, 29)), 0);
    assert_int_equal(try_lock(b, "d/f", 1, shared(0, 19)), 0);
    assert_int_equal(try_lock(b, "d/f", 1, FLOCK_EX), 0);
    release(a, "d/f", 1);
    assert_int_equal(try_lock(b, "d/f", 1, exclusive(0, 99)), 0);
}

static void a_lock_passes_on_only_after_the_flush(void **state)
{
    struct mount *a = mount_at(state, 0), *b = mount_at(state, 1);
    struct outcome o;
    assert_int_equal(try_lock(a, "d/f", 1, FLOCK_EX), 0);
    assert_int_equal(wait_for(b, "d/f", 1, FLOCK_EX, &o), WAITING);
    pass(a->w, SECOND);
    assert_int_equal(a->n_flushes, 0);
    a->flushes_wait = true;
    release(a, "d/f", 1);
    pass(a->w, SECOND);
    assert_int_equal(o.err, WAITING);
    resume(a);
    assert_int_equal(o.err, 0);
    assert_true(o.result.from_cluster);
}

static void a_change_without_an_outcome_is_settled_before_the_lock_passes_on(void **state)
{
    struct mount *a = mount_at(state, 0);
    assert_int_equal(try_lock(a, "top", 1, FLOCK_EX), 0);
    locker_fenced_done(a->locker, &(struct client_effect){.err = RGKV_UNKNOWN}, a->w->now_us);
    release(a, "top", 1);
    assert_int_equal(try_lock(mount_at(state, 1), "top", 1, FLOCK_EX), 0);
    assert_int_equal(a->n_closes, 1);
}

static void pass_on(struct mount *a, const char *key)
{
    struct mount *b = a + 1;
    release(a, key, 1);
    assert_int_equal(try_lock(b, key, 1, FLOCK_EX), 0);
    release(b, key, 1);
}

static void a_lock_in_a_directory_waits_for_no_call_in_another_shard(void **state)
{
    struct mount *a = mount_at(state, 0);
    assert_int_equal(try_lock(a, "d/f", 1, FLOCK_EX), 0);
    uint64_t held = locker_stamp(a->locker);
    pass_on(a, "d/f");
    assert_true(flush_awaits_call(&a->scope, held, true));
    assert_false(flush_awaits_call(&a->scope, held, false));
    assert_false(flush_awaits_call(&a->scope, locker_stamp(a->locker), true));
}

static void a_lock_in_the_root_waits_for_all_calls_that_began_under_it(void **state)
{
    struct mount *a = mount_at(state, 0);
    uint64_t before = locker_stamp(a->locker);
    assert_int_equal(try_lock(a, "top", 1, FLOCK_EX), 0);
    uint64_t held = locker_stamp(a->locker);
    release(a, "top", 1);
    assert_int_equal(try_lock(a, "top", 1, FLOCK_EX), 0);
    pass_on(a, "top");
    assert_true(flush_awaits_call(&a->scope, held, false));
    assert_false(flush_awaits_call(&a->scope, before, false));
}

static void only_the_writes_of_others_to_a_dead_group_are_left_behind(void **state)
{
    struct mount *a = mount_at(state, 0);
    assert_int_equal(try_lock(a, "d/f", 1, FLOCK_EX), 0);
    pass_on(a, "d/f");
    for (unsigned bits = 0; bits < 8; bits++) {
        struct buffered_writes w = {.in_shard = bits & 1, .of_holder = bits & 2, .is_blocked = bits & 4};
        assert_int_equal(flush_awaits_writes(&a->scope, w), bits != 4);
    }
}

/* The request times out in shard 1, and the lock is in shard 0. True if the hand-over waits for it. */
static bool delays_hand_over(struct mount *a, const struct kv_request *q)
{
    struct outcome o;
    assert_int_equal(try_lock(a, "d/f", 1, FLOCK_EX), 0);
    struct client_effect done = {.err = RGKV_UNKNOWN, .op = q->op, .shard = 1, .request = q};
    locker_fenced_done(a->locker, &done, a->w->now_us);
    release(a, "d/f", 1);
    wait_for(a + 1, "d/f", 1, FLOCK_EX, &o);
    locker_cancel(a[1].locker, o.id, a->w->now_us);
    release(a + 1, "d/f", 1);
    return a->n_closes > 0;
}

static void a_timed_out_rename_delays_only_the_shards_that_it_may_reach(void **state)
{
    struct kv_request q = {.op = KV_RENAME, .key = bytes_str("far/a"), .key2 = bytes_str("far/b")};
    assert_false(delays_hand_over(mount_at(state, 0), &q));
    q.key2 = bytes_str("d/b");
    assert_true(delays_hand_over(mount_at(state, 0), &q));
}

static void a_timed_out_transaction_delays_the_shards_of_its_lines(void **state)
{
    struct buf data = {0};
    txn_caller_put(&data, &(struct txn_caller){0});
    for (uint32_t shard = 2; shard-- > 0;) {
        txn_line_put(&data,
                     &(struct txn_line){.verb = TXN_PUT, .number = 2 - shard, .shard = shard, .key = bytes_str("x")});
        struct kv_request q = {.op = KV_TXN, .data = buf_bytes(&data)};
        assert_int_equal(delays_hand_over(mount_at(state, 0), &q), shard == 0);
    }
    buf_release(&data);
}

static void a_mount_with_old_waiters_does_not_keep_the_lock(void **state)
{
    struct mount *a = mount_at(state, 0), *b = mount_at(state, 1), *c = mount_at(state, 2);
    struct outcome at_a, at_b, at_c;
    assert_int_equal(try_lock(a, "d/f", 1, FLOCK_EX), 0);
    wait_for(a, "d/f", 2, FLOCK_EX, &at_a);
    wait_for(c, "d/f", 1, FLOCK_EX, &at_c);
    wait_for(b, "d/f", 1, FLOCK_EX, &at_b);
    pass(a->w, 5 * SECOND);
    release(a, "d/f", 1);
    assert_true(at_c.err == 0 && at_b.err == WAITING && at_a.err == WAITING);
    pass(a->w, 5 * SECOND);
    release(c, "d/f", 1);
    assert_true(at_b.err == 0 && at_a.err == WAITING);
    release(b, "d/f", 1);
    assert_int_equal(at_a.err, 0);
}

static void a_reader_queues_behind_a_writer_but_not_for_ever(void **state)
{
    struct mount *a = mount_at(state, 0), *b = mount_at(state, 1);
    struct outcome writer, reader;
    assert_int_equal(try_lock(a, "d/f", 1, FLOCK_SH), 0);
    wait_for(b, "d/f", 1, FLOCK_EX, &writer);
    pass(a->w, SECOND);
    wait_for(a, "d/f", 2, FLOCK_SH, &reader);
    pass(a->w, LOCK_TRY_US - 1);
    assert_int_equal(reader.err, WAITING);
    pass(a->w, 1);
    assert_true(reader.err == 0 && writer.err == WAITING);
}

static void a_program_that_polls_gets_its_turn(void **state)
{
    struct mount *a = mount_at(state, 0), *b = mount_at(state, 1);
    struct outcome again;
    assert_int_equal(try_lock(a, "d/f", 1, exclusive(0, 0)), 0);
    assert_int_equal(try_lock(b, "d/f", 1, exclusive(0, 0)), EAGAIN);
    release(a, "d/f", 1);
    assert_int_equal(begin(a, LOCK_CALL_TRY, call_of(a->w, "d/f", 1, exclusive(0, 0)), &again), WAITING);
    pass(a->w, SECOND / 10);
    assert_int_equal(try_lock(b, "d/f", 1, exclusive(0, 0)), 0);
    pass(a->w, SECOND / 10);
    assert_int_equal(again.err, EAGAIN);
    release(b, "d/f", 1); /* The first program does not poll again, and delays the second only briefly. */
    assert_int_equal(try_lock(b, "d/f", 1, exclusive(0, 0)), 0);
    assert_int_equal(stats_of(a).waiting, 0);
}

static void a_cancelled_call_leaves_the_queue(void **state)
{
    struct mount *a = mount_at(state, 0), *b = mount_at(state, 1);
    struct outcome o;
    assert_int_equal(try_lock(a, "d/f", 1, FLOCK_EX), 0);
    wait_for(b, "d/f", 1, FLOCK_EX, &o);
    assert_true(locker_cancel(b->locker, o.id, a->w->now_us));
    pass(a->w, SECOND);
    uint64_t updates = stats_of(a).updates;
    release(a, "d/f", 1);
    assert_int_equal(try_lock(a, "d/f", 1, FLOCK_EX), 0);
    assert_int_equal(stats_of(a).updates, updates); /* Nobody wanted the lock, so it stayed with the mount. */
    pass(a->w, LOCK_IDLE_US + SECOND);
    assert_int_equal(kv_lock_counts(a->w->rig->kv).claims, 1);
}

static void a_mapped_file_is_locked_by_one_mount_at_a_time(void **state)
{
    struct mount *a = mount_at(state, 0), *b = mount_at(state, 1);
    struct lock_call mapped = call_of(a->w, "d/f", 1, shared(0, 0));
    struct outcome o;
    mapped.mapped = true;
    assert_int_equal(finish(a, LOCK_CALL_TRY, mapped, &o), 0);
    assert_int_equal(try_lock(b, "d/f", 1, shared(7, 7)), EAGAIN);
    release(a, "d/f", 1);
    assert_int_equal(try_lock(b, "d/f", 1, shared(7, 7)), 0);
    assert_int_equal(finish(a, LOCK_CALL_TRY, mapped, &o), EAGAIN);
    assert_int_equal(try_lock(a, "d/f", 1, shared(0, 0)), 0);
    assert_int_equal(finish(a, LOCK_CALL_MAP, mapped, &o), EAGAIN);
    release(b, "d/f", 1);
    assert_int_equal(finish(a, LOCK_CALL_MAP, mapped, &o), 0);
    assert_int_equal(try_lock(b, "d/f", 1, shared(7, 7)), EAGAIN);
}

static void beside_other_locks_one_mount_at_a_time_maps_a_file(void **state)
{
    struct mount *a = mount_at(state, 0), *b = mount_at(state, 1);
    struct lock_call map = call_of(a->w, "d/f", 1, shared(0, 0));
    struct outcome first, second;
    assert_int_equal(try_lock(a, "d/f", 1, shared(0, 0)), 0);
    assert_int_equal(try_lock(b, "d/f", 1, shared(0, 0)), 0);
    assert_int_equal(finish(a, LOCK_CALL_MAP, map, &first), EAGAIN);
    assert_int_equal(finish(a, LOCK_CALL_MAP_BESIDE, map, &first), 0);
    assert_int_equal(locker_delegation(a->locker, map.file), DELEGATION_SHARED);
    assert_int_equal(try_lock(b, "d/f", 1, exclusive(9, 9)), EAGAIN);
    assert_int_equal(begin(b, LOCK_CALL_MAP_BESIDE, map, &second), WAITING);
    pass(a->w, 2 * LOCK_TRY_US);
    assert_int_equal(second.err, WAITING);
    assert_int_equal(locker_delegation(b->locker, map.file), DELEGATION_MISSING);
    release(a, "d/f", 1);
    pass(a->w, LOCK_TRY_US);
    assert_int_equal(second.err, 0);
}

static void a_mapping_beside_an_exclusive_lock_is_only_read(void **state)
{
    struct mount *a = mount_at(state, 0), *b = mount_at(state, 1);
    struct lock_call map = call_of(a->w, "d/f", 1, shared(0, 0));
    struct outcome o;
    assert_int_equal(try_lock(a, "d/f", 1, shared(0, 0)), 0);
    assert_int_equal(try_lock(b, "d/f", 1, exclusive(9, 9)), 0);
    assert_int_equal(finish(a, LOCK_CALL_MAP_BESIDE, map, &o), EAGAIN);
    assert_int_equal(locker_delegation(a->locker, map.file), DELEGATION_REFUSED);
}

/* Each record leaves a hole in the other mount's holdings. */
static void record_locks_on_two_mounts_never_run_out_of_ranges(void **state)
{
    struct mount *a = mount_at(state, 0), *b = mount_at(state, 1);
    for (uint64_t i = 0; i < 300; i++)
        assert_int_equal(try_lock(a, "d/f", 1, exclusive(2 * i, 2 * i)), 0);
    assert_int_equal(try_lock(b, "d/f", 2, FLOCK_SH), 0);
    for (uint64_t i = 1000; i < 1000 + 2 * (LOCK_HOLDINGS_MAX + 100); i += 2) {
        assert_int_equal(try_lock(b, "d/f", 1, exclusive(i, i)), 0);
        release(b, "d/f", 1);
    }
    assert_int_equal(try_lock(b, "d/f", 1, exclusive(598, 598)), EAGAIN);
}

/* ---- leases and fences ---- */

static void a_mount_that_is_cut_off_grants_nothing_after_its_lease(void **state)
{
    struct mount *a = mount_at(state, 0);
    assert_int_equal(try_lock(a, "d/f", 1, shared(0, 0)), 0);
    a->cut_off = true;
    pass(a->w, LEASE_TRUST_US - 1);
    assert_int_equal(try_lock(a, "d/f", 2, shared(0, 0)), 0);
    assert_int_equal(try_lock(mount_at(state, 1), "d/f", 1, exclusive(0, 0)), EAGAIN);
    assert_int_equal(try_lock(a, "d/f", 3, shared(0, 0)), EHOSTDOWN);
    resume(a);
    assert_int_equal(try_lock(a, "d/f", 3, shared(0, 0)), 0);
}

static void a_lost_lock_fails_its_directory_until_it_is_released(void **state)
{
    struct mount *a = mount_at(state, 0);
    assert_int_equal(try_lock(a, "d/f", 1, FLOCK_EX), 0);
    assert_int_equal(try_lock(a, "e/f", 1, FLOCK_EX), 0);
    expire(a, "d/f");
    assert_int_equal(write_now(a, "d/new"), RGKV_FENCED);
    pass(a->w, 100 * SECOND);
    assert_true(a->n_lost == 1 && stats_of(a).lost == 1);
    assert_int_equal(write_now(a, "d/new"), RGKV_FENCED);
    assert_int_equal(try_lock(a, "d/g", 2, FLOCK_EX), EIO);
    assert_int_equal(try_lock(a, "d/f", 2, shared(0, 0)), EIO);
    assert_int_equal(write_now(a, "e/new"), RGKV_OK);
    assert_int_equal(write_now(a, "top"), RGKV_OK);
    release(a, "d/f", 1);
    assert_int_equal(write_now(a, "d/new"), RGKV_OK);
    assert_int_equal(try_lock(a, "d/f", 1, FLOCK_EX), 0);
    assert_int_equal(stats_of(a).lost, 0);
}

static void a_write_that_was_buffered_under_a_lock_stays_fenced(void **state)
{
    struct mount *a = mount_at(state, 0);
    assert_int_equal(try_lock(a, "d/f", 1, FLOCK_EX), 0);
    a->oldest_stamp = locker_stamp(a->locker);
    release(a, "d/f", 1);
    expire(a, "d/f");
    pass(a->w, 100 * SECOND);
    assert_int_equal(try_lock(a, "d/f", 1, FLOCK_EX), 0);
    assert_int_equal(write_at(a, a->oldest_stamp, "d/f"), RGKV_FENCED);
    assert_int_equal(write_now(a, "d/f"), RGKV_OK);
    assert_int_equal(a->n_lost, 0);
}

static void a_lost_lock_in_the_root_fails_the_whole_mount(void **state)
{
    struct mount *a = mount_at(state, 0);
    assert_int_equal(try_lock(a, "top", 1, FLOCK_EX), 0);
    expire(a, "top");
    assert_int_equal(write_now(a, "d/f"), RGKV_FENCED);
    pass(a->w, SECOND);
    assert_int_equal(write_now(a, "e/f"), RGKV_FENCED);
    assert_int_equal(try_lock(a, "d/f", 2, FLOCK_EX), EIO);
    release(a, "top", 1);
    assert_int_equal(try_lock(a, "top", 1, FLOCK_EX), 0);
    assert_int_equal(write_now(a, "d/f"), RGKV_OK);
}

static void an_epoch_that_was_barred_unnoticed_is_replaced(void **state)
{
    struct mount *a = mount_at(state, 0);
    leader_step(a->w, KV_LOCK_BAR, (struct lock_target){.client = mount_id(a), .root_epoch = 1});
    assert_int_equal(try_lock(a, "top", 1, FLOCK_EX), 0);
    assert_int_equal(write_now(a, "d/f"), RGKV_OK);
}

static void an_idle_mount_gives_all_back_and_sleeps(void **state)
{
    struct mount *a = mount_at(state, 0);
    assert_int_equal(try_lock(a, "d/f", 1, FLOCK_EX), 0);
    release(a, "d/f", 1);
    pass(a->w, LOCK_IDLE_US + 3 * SECOND);
    assert_int_equal(kv_lock_counts(a->w->rig->kv).sessions, 0);
    assert_int_equal(locker_deadline_us(a->locker), UINT64_MAX);
}

static size_t reports_in_rounds(struct mount *m, unsigned rounds)
{
    m->n_reports = 0;
    pass(m->w, (uint64_t)rounds * LEASE_RENEW_US);
    return m->n_reports;
}

static void locks_are_reported_again_only_after_a_change_or_to_another_leader(void **state)
{
    struct mount *a = mount_at(state, 0), *b = mount_at(state, 1);
    struct outcome o;
    assert_int_equal(try_lock(a, "d/f", 1, FLOCK_EX), 0);
    assert_int_equal(try_lock(a, "e/f", 1, FLOCK_EX), 0);
    assert_int_equal(try_lock(b, "d/g", 1, FLOCK_EX), 0);
    pass(a->w, SECOND);
    assert_int_equal(reports_in_rounds(a, 10), 0);
    wait_for(a, "d/f", 2, FLOCK_EX, &o);
    assert_int_equal(reports_in_rounds(a, 10), 3);
    assert_true(locker_cancel(a->locker, o.id, a->w->now_us));
    assert_int_equal(reports_in_rounds(a, 10), 2);
    wait_for(a, "d/g", 2, FLOCK_EX, &o); /* Its claim is new. */
    assert_int_equal(reports_in_rounds(a, 10), 3);
    release(a, "e/f", 1);
    assert_int_equal(reports_in_rounds(a, 10), 2);
    a->reports_version = 0;
    assert_int_equal(reports_in_rounds(a, 1), 2);
    a->w->old_leader = true;
    assert_int_equal(reports_in_rounds(a, 10), 20);
}

static void a_change_during_a_renewal_is_in_the_next_one(void **state)
{
    struct mount *a = mount_at(state, 0);
    assert_int_equal(try_lock(a, "d/f", 1, FLOCK_EX), 0);
    assert_int_equal(try_lock(a, "d/g", 1, FLOCK_EX), 0);
    a->cut_off = true;
    pass(a->w, LEASE_RENEW_US);
    release(a, "d/g", 1);
    resume(a);
    assert_int_equal(reports_in_rounds(a, 10), 1);
}

static void the_renewals_of_idle_locks_soon_bring_no_statuses(void **state)
{
    struct mount *a = mount_at(state, 0), *b = mount_at(state, 1);
    assert_int_equal(try_lock(a, "d/f", 1, FLOCK_EX), 0);
    assert_int_equal(try_lock(a, "d/g", 1, FLOCK_EX), 0);
    release(a, "d/g", 1);
    pass(a->w, 2 * SECOND);
    assert_true(a->status_bytes > 0 && stats_of(a).updates == 2);
    pass(a->w, 20 * SECOND);
    assert_int_equal(a->status_bytes, 0);
    assert_int_equal(try_lock(a, "d/g", 1, FLOCK_EX), 0);
    assert_true(stats_of(a).updates == 5 && a->n_flushes == 1); /* The unused range was given back meanwhile. */
    assert_int_equal(try_lock(b, "d/f", 1, FLOCK_EX), EAGAIN);
}

static void an_unmount_passes_its_locks_on_at_once(void **state)
{
    struct mount *a = mount_at(state, 0);
    struct outcome o;
    assert_int_equal(try_lock(a, "top", 1, FLOCK_EX), 0);
    wait_for(mount_at(state, 1), "top", 1, FLOCK_EX, &o);
    locker_stop(a->locker, a->w->now_us);
    assert_false(locker_is_idle(a->locker));
    settle(a->w);
    assert_true(locker_is_idle(a->locker));
    assert_int_equal(o.err, 0);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, world_setup, world_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_downgrade_admits_readers_in_order_and_no_writer),
        TEST(shared_fallback_grants_the_first_waiter_an_exclusive_lock),
        TEST(a_cycle_over_two_files_is_refused),
        TEST(a_cycle_with_two_owners_in_one_process_is_no_deadlock),
        TEST(a_failed_upgrade_keeps_a_range_but_not_a_flock),
        TEST(the_limit_refuses_new_locks_and_lets_all_be_released),
        TEST(a_local_file_and_one_that_was_removed_here_need_no_claim),
        TEST(a_file_that_was_removed_elsewhere_is_locked_only_while_it_has_claims),
        TEST(only_the_first_lock_of_each_unwanted_range_needs_a_request),
        TEST(readers_on_two_mounts_soon_need_no_requests),
        TEST(ranges_conflict_across_mounts_and_a_test_names_the_lock),
        TEST(a_lock_passes_on_only_after_the_flush),
        TEST(a_change_without_an_outcome_is_settled_before_the_lock_passes_on),
        TEST(a_lock_in_a_directory_waits_for_no_call_in_another_shard),
        TEST(a_lock_in_the_root_waits_for_all_calls_that_began_under_it),
        TEST(only_the_writes_of_others_to_a_dead_group_are_left_behind),
        TEST(a_timed_out_rename_delays_only_the_shards_that_it_may_reach),
        TEST(a_timed_out_transaction_delays_the_shards_of_its_lines),
        TEST(a_mount_with_old_waiters_does_not_keep_the_lock),
        TEST(a_reader_queues_behind_a_writer_but_not_for_ever),
        TEST(a_program_that_polls_gets_its_turn),
        TEST(a_cancelled_call_leaves_the_queue),
        TEST(a_mapped_file_is_locked_by_one_mount_at_a_time),
        TEST(beside_other_locks_one_mount_at_a_time_maps_a_file),
        TEST(a_mapping_beside_an_exclusive_lock_is_only_read),
        TEST(record_locks_on_two_mounts_never_run_out_of_ranges),
        TEST(a_mount_that_is_cut_off_grants_nothing_after_its_lease),
        TEST(a_lost_lock_fails_its_directory_until_it_is_released),
        TEST(a_write_that_was_buffered_under_a_lock_stays_fenced),
        TEST(a_lost_lock_in_the_root_fails_the_whole_mount),
        TEST(an_epoch_that_was_barred_unnoticed_is_replaced),
        TEST(an_idle_mount_gives_all_back_and_sleeps),
        TEST(locks_are_reported_again_only_after_a_change_or_to_another_leader),
        TEST(a_change_during_a_renewal_is_in_the_next_one),
        TEST(the_renewals_of_idle_locks_soon_bring_no_statuses),
        TEST(an_unmount_passes_its_locks_on_at_once),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
