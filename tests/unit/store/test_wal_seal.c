/* A log notices each loss of what it has sealed (P117), and can be salvaged (P119). */
#include <stdio.h>

#include "store/wal/internal.h"
#include "tests/unit/wal_world.h"

#define SEAL DIR "/" WAL_SEAL_NAME
#define TERM 3u
#define ENTRIES 20u

static void must(enum rgkv_err err) { assert_int_equal(err, RGKV_OK); }

static enum rgkv_err try_append(struct world *w, uint64_t entry_term, uint64_t term)
{
    struct wal_batch b = {0};
    wal_model_append(&w->model, &b, w->wal->terms.last_index + 1, 1, entry_term);
    wal_batch_add(&b, NULL, 0, &(struct raft_hard_state){term, 7}, true);
    enum rgkv_err err = wal_commit(w->wal, &b);
    wal_batch_release(&b);
    return err;
}

/* Begins a new disk. Returns the length of the newest segment. */
static uint64_t sealed_log(struct world *w)
{
    wal_close(w->wal);
    w->wal = NULL;
    vfs_mem_free(w->vfs);
    w->vfs = vfs_mem_new();
    w->options = (struct wal_options){.segment_bytes = w->options.segment_bytes, .must_have_seal = true};
    reopen(w);
    for (unsigned i = 0; i < ENTRIES; i++)
        must(try_append(w, TERM, TERM));
    wal_seal(w->wal);
    return wal_last_segment(w->wal)->bytes;
}

static uint64_t changes(const struct world *w)
{
    return vfs_mem_calls(w->vfs, VFS_MEM_WRITE) + vfs_mem_calls(w->vfs, VFS_MEM_TRUNCATE) +
           vfs_mem_calls(w->vfs, VFS_MEM_UNLINK) + vfs_mem_calls(w->vfs, VFS_MEM_RENAME);
}

static void assert_opens_with_loss(struct world *w)
{
    reopen(w);
    assert_true(w->recovered.lost.index == ENTRIES && w->recovered.lost.term == TERM);
    assert_true(w->recovered.hard_state.term > TERM + RAFT_TERM_MARGIN);
    assert_true(wal_model_is_prefix(&w->model, &w->recovered));
}

static void a_lost_tail_is_noticed_at_each_start_and_no_file_changes(void **state)
{
    static const enum vfs_mem_damage kinds[] = {DAMAGE_GARBAGE, DAMAGE_ZEROS, DAMAGE_CUT};
    struct world *w = *state;
    for (uint64_t at = WAL_SEGMENT_HEADER_BYTES; at + 8 < sealed_log(w); at += 8) {
        vfs_mem_damage(w->vfs, FIRST_SEGMENT, kinds[at % ARRAY_LEN(kinds)], at, UINT32_MAX);
        uint64_t before = changes(w);
        for (unsigned start = 0; start < 2; start++) {
            assert_opens_with_loss(w);
            wal_seal(w->wal);
            wal_release_slack(w->wal);
        }
        assert_int_equal(changes(w), before);
    }
}

static void a_loss_outlasts_a_power_cut_at_each_call_until_the_entries_are_back(void **state)
{
    struct world *w = *state;
    struct prng p;
    prng_init(&p, 1);
    for (unsigned run = 0; run < 200; run++) {
        uint64_t end = sealed_log(w);
        vfs_mem_damage(w->vfs, FIRST_SEGMENT, DAMAGE_GARBAGE, end / 4, end);
        assert_opens_with_loss(w);
        vfs_mem_halt_after(w->vfs, run % 20);
        while (!try_append(w, TERM, w->recovered.hard_state.term))
            ;
        vfs_mem_crash(w->vfs, &p);
        assert_opens_with_loss(w);
        while (w->wal->terms.last_index < ENTRIES)
            must(try_append(w, TERM, w->recovered.hard_state.term));
        wal_seal(w->wal);
        reopen(w);
        assert_true(w->recovered.n_entries == ENTRIES && !w->recovered.lost.term);
    }
}

static void a_vote_that_was_lost_before_its_seal_is_not_given_again(void **state)
{
    struct world *w = *state;
    for (uint64_t term = TERM + 1; term < (uint64_t)3 * RAFT_TERM_MARGIN; term++) {
        uint64_t end = sealed_log(w), syncs = vfs_mem_syncs(w->vfs);
        must(try_append(w, term, term));
        assert_true(vfs_mem_syncs(w->vfs) == syncs + 1 || term > TERM + RAFT_TERM_MARGIN);
        vfs_mem_damage(w->vfs, FIRST_SEGMENT, DAMAGE_CUT, end - 1, 0);
        vfs_mem_damage(w->vfs, SEAL, DAMAGE_GARBAGE, term % WAL_SEAL_SLOTS * WAL_BLOCK_BYTES, WAL_BLOCK_BYTES);
        assert_opens_with_loss(w);
        assert_true(w->recovered.hard_state.term > term);
    }
}

static void a_loss_that_raft_has_found_outlasts_a_restart(void **state)
{
    struct world *w = *state;
    struct wal_batch b = {.lost = {ENTRIES + 5, TERM}};
    sealed_log(w);
    wal_batch_add(&b, NULL, 0, &(struct raft_hard_state){TERM + RAFT_TERM_MARGIN + 1}, true);
    must(wal_commit(w->wal, &b));
    reopen(w);
    assert_int_equal(w->recovered.lost.index, ENTRIES + 5);
}

static void a_failed_write_seals_the_entries_before_it(void **state)
{
    struct world *w = *state;
    for (unsigned is_full = 0; is_full < 2; is_full++) {
        uint64_t end = sealed_log(w);
        must(try_append(w, TERM, TERM));
        vfs_mem_fail(w->vfs, VFS_MEM_WRITE, 1, is_full ? RGKV_NO_SPACE : RGKV_IO);
        assert_int_not_equal(try_append(w, TERM, TERM), RGKV_OK);
        vfs_mem_damage(w->vfs, FIRST_SEGMENT, DAMAGE_CUT, end, 0);
        reopen(w);
        assert_int_equal(w->recovered.lost.index, ENTRIES + 1);
    }
}

static void one_bad_slot_is_written_anew_and_two_are_damage(void **state)
{
    struct world *w = *state;
    for (enum vfs_mem_damage how = DAMAGE_GARBAGE; how <= DAMAGE_MISSING; how++) {
        sealed_log(w);
        for (uint64_t slot = WAL_SEAL_SLOTS; how != DAMAGE_MISSING && slot-- > 0;) {
            vfs_mem_damage(w->vfs, SEAL, slot ? how : DAMAGE_ZEROS, slot * WAL_BLOCK_BYTES, WAL_BLOCK_BYTES);
            reopen(w);
            wal_seal(w->wal);
        }
        vfs_mem_damage(w->vfs, SEAL, how, 0, UINT32_MAX);
        assert_int_equal(open_log(w), how == DAMAGE_UNREADABLE ? RGKV_IO : RGKV_DAMAGED);
        assert_non_null(strstr(buf_string(&w->why), SEAL));
    }
    w->options.must_have_seal = false; /* As for the log of an older release. */
    reopen(w);
    assert_int_equal(w->recovered.n_entries, ENTRIES);
}

static void an_unreadable_block_matters_only_before_the_sealed_end(void **state)
{
    struct world *w = *state;
    uint64_t end = sealed_log(w), block = end + wal_block_rest(end);
    while (wal_bytes(w->wal) <= block)
        must(try_append(w, TERM, TERM));
    vfs_mem_damage(w->vfs, FIRST_SEGMENT, DAMAGE_UNREADABLE, block, WAL_BLOCK_BYTES);
    reopen(w);
    assert_int_equal(w->recovered.n_entries, wal_model_last(&w->model) - 1);
    must(try_append(w, TERM, TERM));
    wal_seal(w->wal);
    vfs_mem_damage(w->vfs, FIRST_SEGMENT, DAMAGE_UNREADABLE, block, WAL_BLOCK_BYTES);
    assert_int_equal(open_log(w), RGKV_IO);
}

/* Returns the last entry before that segment. */
static uint64_t lose_segment(struct world *w, size_t at, enum vfs_mem_damage how)
{
    struct buf path = {0};
    const struct wal_segment s = w->wal->segments[at];
    uint64_t before = changes(w);
    vfs_mem_damage(w->vfs, wal_file_path(DIR, s.number, &path), how, 0, 1);
    buf_release(&path);
    assert_int_equal(open_log(w), RGKV_DAMAGED);
    assert_int_equal(changes(w), before);
    return s.base_index;
}

static void a_salvage_keeps_the_entries_before_the_damage_through_a_power_cut_at_each_call(void **state)
{
    struct world *w = *state;
    struct prng p;
    prng_init(&p, 1);
    w->options.segment_bytes = 700;
    for (unsigned run = 0; run < 400; run++) {
        sealed_log(w);
        uint64_t kept = lose_segment(w, prng_below(&p, w->wal->n_segments), run % 3 ? DAMAGE_MISSING : DAMAGE_GARBAGE);
        w->options.salvages = true;
        vfs_mem_halt_after(w->vfs, run % 40);
        (void)open_log(w);
        vfs_mem_crash(w->vfs, &p);
        assert_opens_with_loss(w);
        assert_int_equal(w->recovered.n_entries, kept);
    }
}

/* The header of the segment before the missing one still asks for segments that were dropped since. */
static void a_missing_newest_segment_is_named(void **state)
{
    struct world *w = *state;
    char name[32];
    w->options.segment_bytes = 700;
    sealed_log(w);
    must(wal_compact(w->wal, w->wal->segments[2].base_index + 1, NULL));
    wal_seal(w->wal);
    snprintf(name, sizeof(name), "%016lx.wal", wal_last_segment(w->wal)->number);
    lose_segment(w, w->wal->n_segments - 1, DAMAGE_MISSING);
    assert_non_null(strstr(buf_string(&w->why), name));
}

static void a_salvage_loses_no_entry_for_damage_that_the_table_covers(void **state)
{
    struct world *w = *state;
    w->options.segment_bytes = 700;
    sealed_log(w);
    w->options.wanted_after = w->wal->segments[2].base_index + 1;
    lose_segment(w, 1, DAMAGE_MISSING);
    w->options.salvages = true;
    reopen(w);
    assert_int_equal(w->recovered.compacted_index + w->recovered.n_entries, ENTRIES);
    assert_true(wal_model_is_prefix(&w->model, &w->recovered));
}

static void a_salvage_without_a_seal_vouches_for_no_old_term(void **state)
{
    struct world *w = *state;
    sealed_log(w);
    vfs_mem_damage(w->vfs, SEAL, DAMAGE_MISSING, 0, 0);
    w->options.salvages = true;
    reopen(w);
    assert_int_equal(w->recovered.n_entries, ENTRIES);
    assert_true(w->recovered.lost.term > TERM + RAFT_TERM_MARGIN);
    assert_int_equal(w->recovered.lost.term, w->recovered.hard_state.term);
}

static void a_damaged_table_is_no_reason_to_salvage_the_log(void **state)
{
    struct world *w = *state;
    sealed_log(w);
    must(wal_compact(w->wal, ENTRIES, NULL));
    w->options.salvages = true;
    w->options.table = "table";
    assert_int_equal(open_log(w), RGKV_DAMAGED);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_lost_tail_is_noticed_at_each_start_and_no_file_changes),
        TEST(a_loss_outlasts_a_power_cut_at_each_call_until_the_entries_are_back),
        TEST(a_vote_that_was_lost_before_its_seal_is_not_given_again),
        TEST(a_loss_that_raft_has_found_outlasts_a_restart),
        TEST(a_failed_write_seals_the_entries_before_it),
        TEST(one_bad_slot_is_written_anew_and_two_are_damage),
        TEST(a_missing_newest_segment_is_named),
        TEST(an_unreadable_block_matters_only_before_the_sealed_end),
        TEST(a_salvage_keeps_the_entries_before_the_damage_through_a_power_cut_at_each_call),
        TEST(a_salvage_loses_no_entry_for_damage_that_the_table_covers),
        TEST(a_salvage_without_a_seal_vouches_for_no_old_term),
        TEST(a_damaged_table_is_no_reason_to_salvage_the_log),
    };
    return cmocka_run_group_tests_name("wal_seal", tests, NULL, NULL);
}
