/* The passage of a key file from `echo` to `cat`, against jobs that run in a random order. */
#include <stdio.h>

#include "base/prng.h"
#include "tests/unit/unit.h"

#include "fuse/virtual/control/invite_box.h"

#define SEEDS 20000u
#define JOBS 6u

static const struct invite_origin origins[] = {{0, 7}, {0, 8}, {1000, 7}};

static void echo(struct invite_boxes *b, int thread, const char *key)
{
    invite_boxes_answer(b, invite_boxes_ask(b, origins[0], thread), bytes_str(key));
}

/* Returns the outcome of a reader, which must get either `wanted` or no key. */
static enum invite_outcome cat(struct invite_boxes *b, struct invite_origin origin, const char *wanted)
{
    struct buf key = {0};
    enum invite_outcome outcome = invite_boxes_take(b, origin, &key);
    assert_string_equal(buf_string(&key), outcome == INVITE_TAKEN ? wanted : "");
    buf_release(&key);
    return outcome;
}

static void a_key_is_read_once_and_only_at_its_origin(void **state)
{
    struct invite_boxes b = {0};
    echo(&b, 1, "web");
    assert_int_equal(cat(&b, origins[1], ""), INVITE_NO_KEY);
    assert_int_equal(cat(&b, origins[2], ""), INVITE_NO_KEY);
    assert_int_equal(cat(&b, origins[0], "web"), INVITE_TAKEN);
    assert_int_equal(cat(&b, origins[0], ""), INVITE_NO_KEY);
    invite_boxes_release(&b);
}

static void an_overlap_lasts_until_all_its_readers_have_come(void **state)
{
    struct invite_boxes b = {0};
    echo(&b, 1, "web");
    echo(&b, 2, "mail");
    assert_int_equal(cat(&b, origins[0], ""), INVITE_AMBIGUOUS);
    echo(&b, 3, "ops");
    assert_int_equal(cat(&b, origins[0], ""), INVITE_AMBIGUOUS);
    assert_int_equal(cat(&b, origins[0], ""), INVITE_AMBIGUOUS);
    echo(&b, 3, "ops");
    assert_int_equal(cat(&b, origins[0], "ops"), INVITE_TAKEN);
    invite_boxes_release(&b);
}

static void only_a_known_thread_replaces_its_request_and_only_a_failed_one(void **state)
{
    const struct {
        const char *first_key;
        int first, second;
        enum invite_outcome outcome;
    } rows[] = {{"", 1, 1, INVITE_TAKEN},
                {"", 1, 2, INVITE_AMBIGUOUS},
                {"", 0, 0, INVITE_AMBIGUOUS},
                {"web", 1, 1, INVITE_AMBIGUOUS}};
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct invite_boxes b = {0};
        echo(&b, rows[i].first, rows[i].first_key);
        echo(&b, rows[i].second, "ops");
        assert_int_equal(cat(&b, origins[0], "ops"), rows[i].outcome);
        invite_boxes_release(&b);
    }
}

static void a_late_result_does_not_reach_the_next_request(void **state)
{
    struct invite_boxes b = {0};
    uint64_t late = invite_boxes_ask(&b, origins[0], 1);
    assert_int_equal(cat(&b, origins[0], ""), INVITE_NO_KEY);
    uint64_t next = invite_boxes_ask(&b, origins[0], 2);
    invite_boxes_answer(&b, late, bytes_str("ops"));
    invite_boxes_answer(&b, next, bytes_str("web"));
    assert_int_equal(cat(&b, origins[0], "web"), INVITE_TAKEN);
    invite_boxes_release(&b);
}

static void an_inherited_key_blocks_no_request(void **state)
{
    struct invite_boxes b = {0};
    invite_boxes_inherit(&b, origins[0], bytes_str("old"));
    assert_int_equal(cat(&b, origins[0], "old"), INVITE_TAKEN);
    invite_boxes_inherit(&b, origins[0], bytes_str("old"));
    echo(&b, 1, "web");
    assert_int_equal(cat(&b, origins[0], "web"), INVITE_TAKEN);
    invite_boxes_release(&b);
}

/* ---- the model ---- */

enum step { STEP_OPEN, STEP_WRITE, STEP_READ, STEP_DONE };

struct job {
    unsigned origin;
    int thread;
    enum step next;
    uint64_t ticket;
    char key[8];   /* The result of its last write; "" after a failure. */
    bool is_due;   /* It has asked, and has not read. */
    bool is_alone; /* No other job of its origin was due at any time since it has asked. */
};

struct world {
    struct prng prng;
    struct invite_boxes boxes;
    struct job jobs[JOBS];
    unsigned outcomes[INVITE_AMBIGUOUS + 1];
};

static void job_opens(struct world *w, struct job *j)
{
    if (!j->is_due)
        j->is_alone = true;
    for (struct job *other = w->jobs; other < w->jobs + JOBS; other++)
        if (other != j && other->is_due && other->origin == j->origin)
            other->is_alone = j->is_alone = false;
    j->is_due = true;
    j->ticket = invite_boxes_ask(&w->boxes, origins[j->origin], j->thread);
    j->next = STEP_WRITE;
}

/* A write may fail, or never happen. Afterwards the job reads, tries again, or leaves without reading. */
static void job_writes(struct world *w, struct job *j)
{
    bool fails = prng_chance(&w->prng, 1, 4), writes = !fails || prng_chance(&w->prng, 3, 4);
    j->key[0] = 0;
    if (!fails)
        snprintf(j->key, sizeof j->key, "key%d", (int)(j - w->jobs));
    if (writes)
        invite_boxes_answer(&w->boxes, j->ticket, bytes_str(j->key));
    bool retries = fails && writes && j->thread && prng_chance(&w->prng, 1, 2);
    j->next = retries ? STEP_OPEN : prng_chance(&w->prng, 1, 10) ? STEP_DONE : STEP_READ;
}

static void upgrade(struct invite_boxes *b)
{
    struct archive_pass saving, loading;
    struct archive a;
    archive_save(&saving, &a);
    invite_boxes_archive(&a, b);
    archive_leave(&a);
    invite_boxes_release(b);
    archive_load(&loading, buf_bytes(&saving.out), &a);
    invite_boxes_archive(&a, b);
    archive_leave(&a);
    assert_string_equal(loading.failure, "");
    archive_pass_release(&saving);
    archive_pass_release(&loading);
}

/* Runs all jobs to their end. A retry during an overlap announces a reader that never comes, so later jobs of
 * its origin may fail, too. */
static void run_jobs(struct world *w)
{
    bool has_surplus[ARRAY_LEN(origins)] = {0};
    unsigned stay = (unsigned)prng_below(&w->prng, 10); /* The chance, in tenths, that the same job goes on. */
    struct job *j = w->jobs;
    for (unsigned left = JOBS; left;) {
        if (j->next == STEP_DONE || !prng_chance(&w->prng, stay, 10))
            j = &w->jobs[prng_below(&w->prng, JOBS)];
        switch (j->next) {
        case STEP_OPEN:
            has_surplus[j->origin] |= j->is_due && !j->is_alone;
            job_opens(w, j);
            break;
        case STEP_WRITE:
            job_writes(w, j);
            break;
        case STEP_READ: {
            enum invite_outcome outcome = cat(&w->boxes, origins[j->origin], j->key);
            if (j->is_alone && !has_surplus[j->origin])
                assert_int_equal(outcome, j->key[0] ? INVITE_TAKEN : INVITE_NO_KEY);
            w->outcomes[outcome]++;
            j->is_due = false;
            j->next = STEP_DONE;
            break;
        }
        case STEP_DONE:
            continue;
        }
        left -= j->next == STEP_DONE;
        if (prng_chance(&w->prng, 1, 20))
            upgrade(&w->boxes);
    }
}

static void no_job_gets_another_key_and_a_job_alone_gets_its_own(void **state)
{
    struct world w = {0};
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        prng_init(&w.prng, seed);
        unsigned n_origins = 1 + (unsigned)prng_below(&w.prng, ARRAY_LEN(origins));
        for (unsigned i = 0; i < JOBS; i++)
            w.jobs[i] = (struct job){.origin = (unsigned)prng_below(&w.prng, n_origins),
                                     .thread = prng_chance(&w.prng, 1, 3) ? 0 : (int)i + 1};
        run_jobs(&w);
        invite_boxes_release(&w.boxes);
    }
    for (size_t i = 0; i < ARRAY_LEN(w.outcomes); i++)
        assert_true(w.outcomes[i] > SEEDS / 10);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_key_is_read_once_and_only_at_its_origin),
        cmocka_unit_test(an_overlap_lasts_until_all_its_readers_have_come),
        cmocka_unit_test(only_a_known_thread_replaces_its_request_and_only_a_failed_one),
        cmocka_unit_test(a_late_result_does_not_reach_the_next_request),
        cmocka_unit_test(an_inherited_key_blocks_no_request),
        cmocka_unit_test(no_job_gets_another_key_and_a_job_alone_gets_its_own),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
