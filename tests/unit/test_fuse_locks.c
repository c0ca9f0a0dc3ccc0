/* File locks follow the rules of Linux: examples, and a comparison with a model that tracks each byte. */
#include "tests/unit/unit.h"

#include "base/prng.h"
#include "fuse/open/locks.h"

static struct lock range(uint64_t owner, enum lock_type type, int64_t first, int64_t last)
{
    return (struct lock){.file = 1,
                         .kind = LOCK_RANGES,
                         .type = type,
                         .first = first,
                         .last = last,
                         .owner = owner,
                         .through = owner + 100,
                         .pid = (int)owner};
}

static struct lock whole(uint64_t owner, enum lock_type type)
{
    return (struct lock){
        .file = 1, .kind = LOCK_FILES, .type = type, .last = LOCK_END, .owner = owner, .through = owner + 100};
}

static int set(struct locks *t, struct lock l) { return locks_set(t, &l, NULL); }
static int wait_for(struct locks *t, struct lock l, struct lock_wait *w) { return locks_set(t, &l, w); }

static void assert_held(const struct locks *t, struct lock probe, uint64_t owner, int64_t first, int64_t last)
{
    const struct lock *l = locks_test(t, &probe);
    assert_non_null(l);
    assert_int_equal(l->owner, owner);
    assert_int_equal(l->pid, owner);
    assert_int_equal(l->first, first);
    assert_int_equal(l->last, last);
}

static void assert_free(const struct locks *t, struct lock probe) { assert_null(locks_test(t, &probe)); }

static void assert_ended(struct locks *t, struct lock_wait *w, int err)
{
    assert_ptr_equal(locks_ended(t), w);
    assert_int_equal(w->err, err);
}

static void assert_nothing_left(struct locks *t)
{
    assert_null(locks_ended(t));
    assert_null(t->files);
    assert_null(t->waiting);
    assert_int_equal(t->held, 0);
}

/* ---- ranges ---- */

static void neighbours_of_one_type_become_one_lock(void **state)
{
    struct locks t = {0};
    assert_int_equal(set(&t, range(1, LOCK_EXCLUSIVE, 0, 9)), 0);
    assert_int_equal(set(&t, range(1, LOCK_EXCLUSIVE, 20, 29)), 0);
    assert_held(&t, range(2, LOCK_SHARED, 25, 25), 1, 20, 29);
    assert_int_equal(set(&t, range(1, LOCK_EXCLUSIVE, 10, 19)), 0);
    assert_held(&t, range(2, LOCK_SHARED, 25, 25), 1, 0, 29);
    assert_int_equal(t.held, 1);
    locks_closed(&t, 1, 1);
    assert_nothing_left(&t);
}

static void unlocking_the_middle_leaves_both_ends(void **state)
{
    struct locks t = {0};
    assert_int_equal(set(&t, range(1, LOCK_SHARED, 0, LOCK_END)), 0);
    assert_int_equal(set(&t, range(1, LOCK_NONE, 10, 19)), 0);
    assert_held(&t, range(2, LOCK_EXCLUSIVE, 0, LOCK_END), 1, 0, 9);
    assert_free(&t, range(2, LOCK_EXCLUSIVE, 10, 19));
    assert_held(&t, range(2, LOCK_EXCLUSIVE, 10, 20), 1, 20, LOCK_END);
    locks_released(&t, 1, 101);
    assert_nothing_left(&t);
}

static void an_upgrade_that_fails_keeps_the_shared_lock(void **state)
{
    struct locks t = {0};
    assert_int_equal(set(&t, range(1, LOCK_SHARED, 0, 9)), 0);
    assert_int_equal(set(&t, range(2, LOCK_SHARED, 5, 5)), 0);
    assert_int_equal(set(&t, range(1, LOCK_EXCLUSIVE, 0, 9)), EAGAIN);
    assert_held(&t, range(3, LOCK_EXCLUSIVE, 0, 0), 1, 0, 9);
    assert_int_equal(set(&t, range(1, LOCK_EXCLUSIVE, 0, 4)), 0);
    assert_held(&t, range(3, LOCK_SHARED, 0, 9), 1, 0, 4);
    locks_closed(&t, 1, 1);
    locks_closed(&t, 1, 2);
    assert_nothing_left(&t);
}

static void a_downgrade_lets_readers_go_on_and_no_writer(void **state)
{
    struct locks t = {0};
    struct lock_wait reader, writer;
    assert_int_equal(set(&t, range(1, LOCK_EXCLUSIVE, 0, 9)), 0);
    assert_int_equal(wait_for(&t, range(2, LOCK_EXCLUSIVE, 5, 5), &writer), EINPROGRESS);
    assert_int_equal(wait_for(&t, range(3, LOCK_SHARED, 5, 5), &reader), EINPROGRESS);
    assert_int_equal(set(&t, range(1, LOCK_SHARED, 0, 9)), 0);
    assert_ended(&t, &reader, 0);
    assert_null(locks_ended(&t));
    locks_closed(&t, 1, 1);
    assert_null(locks_ended(&t));
    locks_closed(&t, 1, 3);
    assert_ended(&t, &writer, 0);
    locks_closed(&t, 1, 2);
    assert_nothing_left(&t);
}

static void the_oldest_waiter_is_granted_first(void **state)
{
    struct locks t = {0};
    struct lock_wait waits[3];
    assert_int_equal(set(&t, range(9, LOCK_EXCLUSIVE, 0, 9)), 0);
    for (uint64_t i = 0; i < 3; i++)
        assert_int_equal(wait_for(&t, range(i, LOCK_EXCLUSIVE, 5, 5), &waits[i]), EINPROGRESS);
    locks_closed(&t, 1, 9);
    for (uint64_t i = 0; i < 3; i++) {
        assert_ended(&t, &waits[i], 0);
        assert_null(locks_ended(&t));
        locks_closed(&t, 1, i);
    }
    assert_nothing_left(&t);
}

static void a_cycle_over_several_files_is_refused(void **state)
{
    struct locks t = {0};
    struct lock_wait waits[3];
    for (uint64_t i = 0; i < 3; i++) {
        struct lock l = range(i, LOCK_EXCLUSIVE, 0, 0);
        l.file = i;
        assert_int_equal(set(&t, l), 0);
    }
    for (uint64_t i = 0; i < 3; i++) {
        struct lock l = range(i, LOCK_EXCLUSIVE, 0, 0);
        l.file = (i + 1) % 3;
        assert_int_equal(wait_for(&t, l, &waits[i]), i < 2 ? EINPROGRESS : EDEADLK);
    }
    locks_closed(&t, 2, 2);
    assert_ended(&t, &waits[1], 0);
    locks_cancel(&t, &waits[0]);
    for (uint64_t i = 0; i < 3; i++)
        locks_closed(&t, i, i), locks_closed(&t, (i + 1) % 3, i);
    assert_nothing_left(&t);
}

static void closing_releases_the_ranges_of_that_owner_in_that_file_only(void **state)
{
    struct locks t = {0};
    struct lock elsewhere = range(1, LOCK_EXCLUSIVE, 0, 0);
    elsewhere.file = 2;
    assert_int_equal(set(&t, elsewhere), 0);
    assert_int_equal(set(&t, range(1, LOCK_EXCLUSIVE, 0, 0)), 0);
    assert_int_equal(set(&t, range(2, LOCK_EXCLUSIVE, 1, 1)), 0);
    assert_int_equal(set(&t, whole(1, LOCK_EXCLUSIVE)), 0);
    locks_closed(&t, 1, 1);
    assert_int_equal(t.held, 3);
    assert_free(&t, range(3, LOCK_EXCLUSIVE, 0, 0));
    assert_held(&t, range(3, LOCK_EXCLUSIVE, 0, 9), 2, 1, 1);
    locks_free(&t);
    assert_nothing_left(&t);
}

static void a_limit_refuses_new_locks_and_lets_all_be_given_up(void **state)
{
    struct locks t = {0};
    struct lock_wait w;
    assert_int_equal(set(&t, range(2, LOCK_EXCLUSIVE, 0, 9)), 0);
    for (uint64_t file = 2; t.held + 2 <= LOCKS_HELD_MAX; file++) {
        struct lock l = range(1, LOCK_SHARED, 0, 0);
        l.file = file;
        assert_int_equal(set(&t, l), 0);
    }
    assert_int_equal(set(&t, range(1, LOCK_SHARED, 11, 11)), ENOLCK);
    assert_int_equal(set(&t, range(2, LOCK_NONE, 5, 5)), ENOLCK);
    assert_int_equal(wait_for(&t, range(3, LOCK_SHARED, 5, 5), &w), EINPROGRESS);
    assert_int_equal(set(&t, range(2, LOCK_NONE, 0, LOCK_END)), 0);
    assert_ended(&t, &w, 0);
    locks_free(&t);
    assert_nothing_left(&t);
}

/* ---- whole files ---- */

static void flock_releases_the_old_type_before_it_requests_the_new_one(void **state)
{
    struct locks t = {0};
    struct lock_wait w;
    assert_int_equal(set(&t, whole(1, LOCK_SHARED)), 0);
    assert_int_equal(set(&t, whole(2, LOCK_SHARED)), 0);
    assert_int_equal(wait_for(&t, whole(1, LOCK_EXCLUSIVE), &w), EINPROGRESS);
    assert_int_equal(set(&t, whole(2, LOCK_EXCLUSIVE)), 0);
    assert_int_equal(set(&t, whole(3, LOCK_SHARED)), EAGAIN);
    assert_int_equal(set(&t, range(3, LOCK_EXCLUSIVE, 0, LOCK_END)), 0);
    locks_released(&t, 1, 102);
    assert_ended(&t, &w, 0);
    assert_int_equal(set(&t, whole(1, LOCK_NONE)), 0);
    locks_closed(&t, 1, 3);
    assert_nothing_left(&t);
}

/* ---- at random, beside a table of bytes ---- */

#define FILES 2
#define OWNERS 5
#define BYTES 12 /* the last one stands for all behind it */

struct model {
    enum lock_type ranges[FILES][OWNERS][BYTES], files[FILES][OWNERS];
};
struct world {
    struct locks t;
    struct model m;
    struct lock_wait waits[OWNERS];
    bool waiting[OWNERS];
    unsigned granted, cycles;
};

static enum lock_type *model_byte(struct model *m, const struct lock *l, uint64_t owner, int64_t byte)
{
    return l->kind == LOCK_FILES ? &m->files[l->file][owner] : &m->ranges[l->file][owner][byte];
}

static int64_t last_byte(const struct lock *l) { return MIN(l->last, BYTES - 1); }

static bool model_blocks(struct model *m, const struct lock *l, uint64_t other)
{
    for (int64_t b = l->first; b <= last_byte(l) && l->type && other != l->owner; b++) {
        enum lock_type held = *model_byte(m, l, other, b);
        if (held && (held == LOCK_EXCLUSIVE || l->type == LOCK_EXCLUSIVE))
            return true;
    }
    return false;
}

static bool model_blocked(struct model *m, const struct lock *l)
{
    bool blocked = false;
    for (uint64_t o = 0; o < OWNERS; o++)
        blocked |= model_blocks(m, l, o);
    return blocked;
}

static void model_set(struct model *m, const struct lock *l)
{
    for (int64_t b = l->first; b <= last_byte(l); b++)
        *model_byte(m, l, l->owner, b) = l->type;
}

/* True if `from` would wait for `to`, directly or through other owners. */
static bool model_reaches(struct world *w, const struct lock *from, uint64_t to, unsigned depth)
{
    for (uint64_t o = 0; o < OWNERS && depth; o++)
        if (model_blocks(&w->m, from, o) && (o == to || (w->waiting[o] && w->waits[o].want.kind == LOCK_RANGES &&
                                                         model_reaches(w, &w->waits[o].want, to, depth - 1))))
            return true;
    return false;
}

static unsigned model_count(const struct model *m)
{
    unsigned n = 0;
    for (unsigned f = 0; f < FILES; f++)
        for (unsigned o = 0; o < OWNERS; o++) {
            n += m->files[f][o] != LOCK_NONE;
            for (unsigned b = 0; b < BYTES; b++)
                n += m->ranges[f][o][b] && (!b || m->ranges[f][o][b] != m->ranges[f][o][b - 1]);
        }
    return n;
}

static void take_ended(struct world *w)
{
    struct lock_wait *ended;
    while ((ended = locks_ended(&w->t))) {
        uint64_t o = ended->want.owner;
        assert_true(w->waiting[o]);
        w->waiting[o] = false;
        if (ended->err) {
            assert_int_equal(ended->err, EDEADLK);
            w->cycles++;
            continue;
        }
        assert_false(model_blocked(&w->m, &ended->want));
        model_set(&w->m, &ended->want);
        w->granted++;
    }
}

static void compare(struct world *w)
{
    assert_int_equal(w->t.held, model_count(&w->m));
    for (unsigned o = 0; o < OWNERS; o++)
        assert_true(!w->waiting[o] || model_blocked(&w->m, &w->waits[o].want));
    for (uint64_t f = 0; f < FILES; f++)
        for (int64_t b = 0; b < BYTES; b++)
            for (uint64_t o = 0; o < OWNERS; o++) {
                struct lock probe = {
                    .file = f, .kind = LOCK_RANGES, .type = LOCK_NONE, .first = b, .last = b, .owner = o};
                const struct lock *l = locks_test(&w->t, &probe);
                assert_int_equal(l ? l->type : LOCK_NONE, w->m.ranges[f][o][b]);
            }
}

static struct lock any_lock(struct prng *r, uint64_t owner)
{
    struct lock l = {.file = prng_below(r, FILES),
                     .kind = prng_below(r, 5) ? LOCK_RANGES : LOCK_FILES,
                     .type = (enum lock_type)prng_below(r, 3),
                     .last = LOCK_END,
                     .owner = owner,
                     .through = owner + 100};
    if (l.kind == LOCK_RANGES) {
        l.first = (int64_t)prng_below(r, BYTES);
        l.last = l.first + (int64_t)prng_below(r, BYTES);
        l.last = l.last >= BYTES - 1 ? LOCK_END : l.last;
    }
    return l;
}

static void request(struct world *w, const struct lock *l, bool waits)
{
    enum lock_type *old = l->kind == LOCK_FILES ? &w->m.files[l->file][l->owner] : NULL;
    if (old && *old != l->type)
        *old = LOCK_NONE;
    bool blocked = model_blocked(&w->m, l), cycle = l->kind == LOCK_RANGES && model_reaches(w, l, l->owner, OWNERS);
    int err = locks_set(&w->t, l, waits ? &w->waits[l->owner] : NULL);
    if (!blocked) {
        assert_int_equal(err, 0);
        model_set(&w->m, l);
    } else if (!waits)
        assert_int_equal(err, EAGAIN);
    else if (err == EDEADLK) {
        assert_true(cycle);
        w->cycles++;
    } else {
        assert_int_equal(err, EINPROGRESS);
        w->waiting[l->owner] = true;
    }
    take_ended(w);
}

static void let_all_go(struct world *w, uint64_t file, uint64_t owner)
{
    memset(w->m.ranges[file][owner], 0, sizeof w->m.ranges[file][owner]);
    w->m.files[file][owner] = LOCK_NONE;
    locks_released(&w->t, file, owner + 100);
    take_ended(w);
}

static void step(struct world *w, struct prng *r)
{
    uint64_t owner = prng_below(r, OWNERS);
    if (w->waiting[owner]) {
        if (prng_below(r, 8))
            return;
        locks_cancel(&w->t, &w->waits[owner]);
        w->waiting[owner] = false;
    } else if (!prng_below(r, 12))
        let_all_go(w, prng_below(r, FILES), owner);
    else {
        struct lock l = any_lock(r, owner);
        request(w, &l, prng_below(r, 2));
    }
}

/* Owners that do not wait release all their locks, until none is left. A remaining waiter was forgotten, or is in a
 * cycle. Cycles through flock are not detected, by design. */
static void end(struct world *w)
{
    for (uint64_t o = 0; o < OWNERS; o++)
        if (w->waiting[o] && w->waits[o].want.kind == LOCK_FILES) {
            locks_cancel(&w->t, &w->waits[o]);
            w->waiting[o] = false;
        }
    for (unsigned round = 0; round < 2 * OWNERS; round++)
        for (uint64_t o = 0; o < OWNERS; o++)
            for (uint64_t f = 0; f < FILES && !w->waiting[o]; f++)
                let_all_go(w, f, o);
}

static void random_locks_are_those_of_a_table_of_bytes(void **state)
{
    unsigned granted = 0, cycles = 0;
    for (uint64_t seed = 1; seed <= 300; seed++) {
        struct world w = {0};
        struct prng r;
        prng_init(&r, seed);
        for (unsigned i = 0; i < 300; i++) {
            step(&w, &r);
            compare(&w);
        }
        end(&w);
        assert_nothing_left(&w.t);
        granted += w.granted;
        cycles += w.cycles;
    }
    assert_true(granted > 1000 && cycles > 100);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(neighbours_of_one_type_become_one_lock),
        cmocka_unit_test(unlocking_the_middle_leaves_both_ends),
        cmocka_unit_test(an_upgrade_that_fails_keeps_the_shared_lock),
        cmocka_unit_test(a_downgrade_lets_readers_go_on_and_no_writer),
        cmocka_unit_test(the_oldest_waiter_is_granted_first),
        cmocka_unit_test(a_cycle_over_several_files_is_refused),
        cmocka_unit_test(closing_releases_the_ranges_of_that_owner_in_that_file_only),
        cmocka_unit_test(a_limit_refuses_new_locks_and_lets_all_be_given_up),
        cmocka_unit_test(flock_releases_the_old_type_before_it_requests_the_new_one),
        cmocka_unit_test(random_locks_are_those_of_a_table_of_bytes),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
