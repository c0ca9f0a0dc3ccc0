/* An inspection reports what an opening would recover, and changes no file (P145). */
#include "store/wal/internal.h"
#include "store/wal/walk.h"
#include "tests/unit/wal_world.h"

#define ENTRIES 30u

static void ignore(void *arg, const struct wal_sighting *s) {}

/* Writes a sealed log of several segments on a new disk. With `p`, new leaders overwrite some of its entries. */
static void write_log(struct world *w, struct prng *p, uint64_t segment_bytes)
{
    wal_close(w->wal);
    w->wal = NULL;
    vfs_mem_free(w->vfs);
    w->vfs = vfs_mem_new();
    w->options = (struct wal_options){.segment_bytes = segment_bytes, .must_have_seal = true};
    reopen(w);
    for (uint64_t term = 1, next = 1; next <= ENTRIES; next++) {
        struct wal_batch b = {0};
        if (p && next > 3 && prng_chance(p, 1, 8)) {
            term++;
            next -= prng_below(p, 3);
        }
        wal_model_append(&w->model, &b, next, 1, term);
        wal_batch_add(&b, NULL, 0, &(struct raft_hard_state){term}, true);
        assert_int_equal(wal_commit(w->wal, &b), RGKV_OK);
        wal_batch_release(&b);
    }
    wal_seal(w->wal);
    w->options.must_exist = true;
}

static uint64_t changes(const struct world *w)
{
    return vfs_mem_calls(w->vfs, VFS_MEM_WRITE) + vfs_mem_calls(w->vfs, VFS_MEM_TRUNCATE) +
           vfs_mem_calls(w->vfs, VFS_MEM_UNLINK) + vfs_mem_calls(w->vfs, VFS_MEM_RENAME);
}

/* Inspects the log, then opens it as a recovery does, and compares the two results. */
static struct wal_findings inspect_and_open(struct world *w)
{
    struct wal_findings f;
    const uint64_t before = changes(w);
    assert_int_equal(wal_inspect(w->vfs, DIR, &identity, &w->options, &(struct wal_walk){.visit = ignore}, &f, &w->why),
                     RGKV_OK);
    assert_int_equal(changes(w), before);
    assert_int_equal(open_log(w) != RGKV_OK, f.is_damaged);
    w->options.salvages = true;
    reopen(w);
    assert_int_equal(f.reach.index, w->wal->terms.last_index);
    assert_int_equal(f.reach.term, wal_terms_at(&w->wal->terms, f.reach.index));
    return f;
}

static void the_reach_is_what_survives_any_damage(void **state)
{
    static const enum vfs_mem_damage kinds[] = {DAMAGE_GARBAGE, DAMAGE_ZEROS, DAMAGE_CUT, DAMAGE_MISSING};
    struct world *w = *state;
    struct buf path = {0};
    struct prng p;
    unsigned cut = 0;
    prng_init(&p, 1);
    for (unsigned run = 0; run < 1000; run++) {
        write_log(w, &p, 700 + prng_below(&p, 3000));
        w->options.wanted_after = prng_below(&p, ENTRIES);
        ARRAY_FOR_EACH(const struct wal_segment, s, w->wal->segments, w->wal->n_segments)
            if (prng_chance(&p, 1, 3))
                vfs_mem_damage(w->vfs, wal_file_path(DIR, s->number, &path), kinds[prng_below(&p, ARRAY_LEN(kinds))],
                               prng_below(&p, s->bytes), 1 + prng_below(&p, 200));
        const struct wal_findings f = inspect_and_open(w);
        assert_int_equal(f.promise.index, ENTRIES);
        cut += f.reach.index < ENTRIES;
    }
    assert_in_range(cut, 100, 900);
    buf_release(&path);
}

static void damage_in_an_entry_that_the_table_has_loses_nothing(void **state)
{
    struct world *w = *state;
    write_log(w, NULL, 0);
    w->options.wanted_after = ENTRIES / 2;
    vfs_mem_damage(w->vfs, FIRST_SEGMENT, DAMAGE_GARBAGE, WAL_SEGMENT_HEADER_BYTES, 100);
    const struct wal_findings f = inspect_and_open(w);
    assert_true(f.is_damaged);
    assert_int_equal(f.reach.index, ENTRIES);
    assert_true(wal_model_is_prefix(&w->model, &w->recovered));
}

static void without_a_seal_the_promise_is_unknown(void **state)
{
    struct world *w = *state;
    write_log(w, NULL, 0);
    vfs_mem_damage(w->vfs, DIR "/" WAL_SEAL_NAME, DAMAGE_MISSING, 0, 0);
    assert_int_equal(inspect_and_open(w).promise.term, WAL_PROMISE_UNKNOWN.term);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)
int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(the_reach_is_what_survives_any_damage),
        TEST(damage_in_an_entry_that_the_table_has_loses_nothing),
        TEST(without_a_seal_the_promise_is_unknown),
    };
    return cmocka_run_group_tests_name("wal_inspect", tests, NULL, NULL);
}
