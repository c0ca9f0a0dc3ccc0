/* No request may stop a node. Two replicas get the same arbitrary requests, and the steps that their leader would add.
 * Neither may fail an assertion, hang, or take its rows for damaged, and both must decide alike. One keeps all in
 * memory. The other has another hash secret and is opened again and again, so it knows only what the rows say.
 *
 * SEED=N runs one seed, and prints its requests. */
#include <signal.h>
#include <unistd.h>

#include "base/secret_hash.h"
#include "kv/cache/facts.h"
#include "kv/expiry/state.h"
#include "kv/machine.h"
#include "kv/txn/steps.h"
#include "tests/unit/arbitrary_requests.h"
#include "tests/unit/kv_help.h"
#include "tests/unit/usage_recount.h"
#include "wire/msg.h"

#define SEEDS 30u
#define FULL_SEEDS 1000u
#define ROUNDS 2000u
#define HANG_S 120u

struct world {
    struct arbitrary requests;
    struct rig *steady, *restarted;
    struct hash_secret secret;
    struct arena arena;
    struct buf scratch;
};

static unsigned seed;
static uint64_t succeeded[KV_OP_END], failures_after_check;

static bool one_in(struct world *w, uint64_t n) { return prng_between(&w->requests.prng, 1, n) == 1; }

/* The tables of a machine must always see the same secret. */
static struct rig *use(struct world *w, struct rig *r)
{
    secret_hash_use(r == w->steady ? NULL : &w->secret);
    return r;
}

static void print_lines(struct bytes txn)
{
    struct txn t;
    struct txn_line l;
    for (bool valid = txn_parse(txn, &t); valid && txn_next(&t.lines, &l);)
        print_message("  verb %u, shard %u: %.*s %.*s\n", l.verb, l.shard, (int)l.key.len, (const char *)l.key.data,
                      (int)l.key2.len, (const char *)l.key2.data);
}

static void print_request(const struct kv_request *q)
{
    if (getenv("SEED"))
        print_message("op %u, shard %u, flags %#x, ino %#llx, new %#llx, within %#llx: %.*s %.*s\n", q->op, q->shard,
                      q->flags, (unsigned long long)q->ino, (unsigned long long)(q->new_ino | q->target.ino),
                      (unsigned long long)q->within, (int)q->key.len, q->key.len ? (const char *)q->key.data : "",
                      (int)q->key2.len, q->key2.len ? (const char *)q->key2.data : "");
    if (getenv("SEED") && q->op == KV_TXN)
        print_lines(q->data);
}

static void assert_same_reply(const struct kv_reply *a, const struct kv_reply *b)
{
    assert_int_equal(a->err, b->err);
    assert_true(a->attr.ino == b->attr.ino && a->attr.version == b->attr.version && a->attr.size == b->attr.size);
    assert_true(bytes_eq(a->data, b->data));
}

static void learn(struct world *w, const struct kv_request *q, const struct kv_reply *r)
{
    if (getenv("SEED"))
        print_message("    %s, ino %#llx\n", rgkv_err_name(r->err), (unsigned long long)r->attr.ino);
    succeeded[q->op] += !r->err;
    arbitrary_learn(&w->requests, q, r);
}

static void apply_at(struct world *w, struct rig *r, struct kv_command *c)
{
    buf_clear(&w->scratch);
    c->time_us = r->time_us;
    kv_is_cached(use(w, r)->kv, c, 0, &w->scratch);
    rig_apply(r, c);
}

/* The command goes through the log, because fields share their places there. */
static const struct kv_reply *apply(struct world *w, struct kv_command c)
{
    struct blob *entry = kv_command_encode(&c);
    uint64_t failures = kv_txn_failures(w->steady->kv)->count;
    arena_reset(&w->arena);
    assert_int_equal(kv_command_decode(blob_bytes(entry), &w->arena, &c), RGKV_OK);
    print_request(&c.request);
    apply_at(w, w->restarted, &c);
    apply_at(w, w->steady, &c);
    assert_same_reply(&w->steady->last.reply, &w->restarted->last.reply);
    failures = kv_txn_failures(w->steady->kv)->count - failures;
    failures_after_check += failures;
    if (failures && kv_format(w->steady->kv) >= FORMAT_RECOVERY && !w->requests.forges) {
        const struct txn_result *last = &kv_txn_failures(w->steady->kv)->last.result;
        fail_msg("line %u has failed after its check: %s", last->line, rgkv_err_name(last->err));
    }
    if (c.kind == KV_REQUEST && !w->steady->last.duplicate)
        learn(w, &c.request, &w->steady->last.reply);
    blob_unref(entry);
    return &w->steady->last.reply;
}

static const struct kv_reply *change(struct world *w, struct kv_request q)
{
    return apply(w, (struct kv_command){.kind = KV_REQUEST, .request = q});
}

static void read_at(struct world *w, struct rig *r, const struct kv_request *q)
{
    buf_clear(&r->out);
    assert_int_equal(kv_read(use(w, r)->kv, q, &r->out, &r->reply), RGKV_OK);
    assert_in_range(r->reply.data.len, 0, DATA_BYTES_MAX);
}

static void send_request(struct world *w)
{
    struct kv_request q = arbitrary_request(&w->requests, w->steady->kv);
    if (!kv_op_reads(q.op)) {
        change(w, q);
        return;
    }
    print_request(&q);
    read_at(w, w->restarted, &q);
    read_at(w, w->steady, &q);
    /* These reads may fail in two ways, by whether the shard knows that it has no redirects. A poll has hints. */
    if (q.op != KV_TIME && q.op != KV_PIN_POLL && (!(q.flags & KV_IF_INO) || kv_by_number(&q)))
        assert_same_reply(&w->steady->reply, &w->restarted->reply);
    learn(w, &q, &w->steady->reply);
}

/* ---- the leader ---- */

static void drive_rename(struct world *w, const struct kv_intent *i)
{
    struct buf piece = {0};
    struct kv_range range;
    struct kv_request q;
    enum rgkv_err err = kv_rename_target_request(w->steady->kv, i, 0, DATA_BYTES_MAX / 2, &piece, &range, &q);
    assert_true(err == RGKV_OK || err == RGKV_NOT_FOUND);
    const struct kv_reply *r = err ? NULL : change(w, q);
    if (r && r->more) { /* One piece must do. */
        q.n_ranges = 0;
        q.intent.outcome = RGKV_FULL;
        r = change(w, q);
    }
    if (!r || r->err != RGKV_MOVING)
        change(w, (struct kv_request){.op = KV_SETTLE,
                                      .shard = i->shard,
                                      .flags = KV_NAME_REDIRECTED,
                                      .key = i->key,
                                      .intent = {.number = i->number, .outcome = r ? r->err : err},
                                      .key2_hint = {r && r->has_attr, r && r->has_attr ? r->attr.size : 0}});
    buf_release(&piece);
}

/* Other requests come between the steps. */
static void drive_txn(struct world *w, const struct kv_txn *t)
{
    struct buf data = {0};
    struct txn_step last = {.kind = t->state == TXN_OPEN ? TXN_DECIDE : TXN_FORGET, .id = t->id};
    for (unsigned i = 0; i < t->n_participants; i++) {
        const struct kv_reply *r = change(w, kv_txn_step_for(w->steady->kv, t, t->participants[i], &data));
        last.result = txn_votes_merge(last.result, txn_result_of(r));
    }
    if (t->state == TXN_PREPARED)
        last = (struct txn_step){.kind = TXN_FINISH, .id = t->id, .result.err = RGKV_ABORTED};
    if (t->state == TXN_PREPARED ? one_in(w, 10) : !one_in(w, 3))
        change(w, txn_step_request(t->shard, &last, &data));
    buf_release(&data);
}

static void pass_time(struct world *w)
{
    struct due_file file;
    w->restarted->time_us = w->steady->time_us += one_in(w, 40) ? 2 * SESSION_TTL_US : 10 * SECOND;
    apply(w, (struct kv_command){.kind = KV_CLOCK});
    if (kv_due_files(w->steady->kv, w->steady->time_us, &file, 1))
        change(w, (struct kv_request){.op = KV_EXPIRE, .flags = KV_IF_INO, .shard = file.shard, .ino = file.ino});
}

static void take_snapshot(struct world *w)
{
    uint64_t id = ++w->requests.snapshot;
    apply(w, (struct kv_command){.kind = KV_BARRIER, .fs_snapshot = id});
    if (id > 2)
        apply(w, (struct kv_command){.kind = KV_DROP_SNAPSHOT, .fs_snapshot = id - 2});
}

static void lead(struct world *w)
{
    const struct kv *k = w->steady->kv;
    unsigned which = one_in(w, 2);
    if (kv_intent_at(k, which) && one_in(w, 3))
        drive_rename(w, kv_intent_at(k, which));
    if (kv_txn_at(k, which) && one_in(w, 2))
        drive_txn(w, kv_txn_at(k, which));
    if (one_in(w, 30))
        pass_time(w);
    if (kv_format(k) >= FORMAT_SNAPSHOTS && one_in(w, 200))
        take_snapshot(w);
}

/* ---- a seed ---- */

static struct rig *replica_new(uint32_t format)
{
    struct rig *r = rig_new_first(ARBITRARY_SHARDS);
    rig_apply(r, &(struct kv_command){.kind = KV_FORMAT, .epoch = format});
    rig_serve_all(r);
    return r;
}

/* Release 0.8.0 lets `has_redirects` decide some replies, although a start may clear that flag (kv/cross/redirect.c).
 * The formats of 0.8.0 keep that defect, to agree with old replicas. So the test copies the flag. */
static void keep_flags_of_0_8_0(struct world *w)
{
    for (uint32_t shard = 0; shard < ARBITRARY_SHARDS && kv_format(w->steady->kv) < FORMAT_RECOVERY; shard++)
        w->restarted->kv->shards[shard].has_redirects = w->steady->kv->shards[shard].has_redirects;
}

static void assert_replicas_equal(struct world *w)
{
    rig_reopen(use(w, w->restarted));
    keep_flags_of_0_8_0(w);
    uint64_t restarted = checksum(w->restarted);
    assert_int_equal(checksum(use(w, w->steady)), restarted);
    for (uint32_t shard = 0; shard < ARBITRARY_SHARDS && !w->requests.forges; shard++)
        assert_int_not_equal(usage_recount(w->steady->kv, shard), RECOUNT_DIFFERS);
}

/* The receiver checks each row. */
static void assert_shard_can_move(struct world *w)
{
    struct rig *from = use(w, w->steady), *to = rig_new_first(ARBITRARY_SHARDS);
    struct kv_shard_status moved;
    rig_apply(to, &(struct kv_command){.kind = KV_FORMAT, .epoch = kv_format(from->kv)});
    assert_int_equal(rig_shard(to, KV_IMPORT, 0, 2, 1), RGKV_OK);
    rig_copy(from, to, 2, PULL_CHUNK_BYTES);
    kv_shard_status(to->kv, 0, &moved);
    assert_int_equal(moved.state, KV_PREPARED);
    rig_free(to);
}

static void run_seed(uint32_t format, uint32_t later_format, bool forges)
{
    struct world w = {0};
    alarm(HANG_S);
    arbitrary_init(&w.requests, seed, forges);
    for (size_t i = 0; i < sizeof(w.secret.random); i++)
        w.secret.random[i] = (uint8_t)prng_between(&w.requests.prng, 0, UINT8_MAX);
    secret_hash_use(&w.secret);
    w.restarted = replica_new(format);
    secret_hash_use(NULL);
    w.steady = replica_new(format);
    kv_report_changes(w.steady->kv, true);
    for (unsigned round = 1; round <= ROUNDS; round++) {
        if (round == ROUNDS / 2)
            apply(&w, (struct kv_command){.kind = KV_FORMAT, .epoch = later_format});
        send_request(&w);
        lead(&w);
        if (round % 100 == 0)
            assert_replicas_equal(&w);
    }
    assert_shard_can_move(&w);
    rig_free(use(&w, w.restarted));
    rig_free(use(&w, w.steady));
    arbitrary_release(&w.requests);
    arena_release(&w.arena);
    buf_release(&w.scratch);
}

static void run_seeds(uint32_t format, uint32_t later_format, bool forges)
{
    const char *only = getenv("SEED");
    unsigned last = only ? (unsigned)strtoul(only, NULL, 10) : getenv("RGKVFS_FULL") ? FULL_SEEDS : SEEDS;
    failures_after_check = 0;
    memset(succeeded, 0, sizeof(succeeded));
    for (seed = only ? last : 1; seed <= last; seed++)
        run_seed(format, later_format, forges);
    seed = 0;
}

static void print_seed(void)
{
    if (seed)
        print_error("repeat it with SEED=%u\n", seed);
}

/* cmocka takes this signal for a failure of the test, and the teardown names the seed. */
static void on_hang(int number) { (void)raise(SIGILL); }

static int teardown(void **state)
{
    print_seed();
    return 0;
}

static void every_change_succeeds_at_times_and_no_line_fails_after_its_check(void **state)
{
    run_seeds(FORMAT_NEWEST, FORMAT_NEWEST, false);
    for (unsigned op = KV_PUT; op < KV_OP_END && !getenv("SEED"); op++)
        if (kv_op_known(op) && !kv_op_reads(op) && !succeeded[op])
            fail_msg("operation %u has never succeeded", op);
}

static void lines_that_fail_after_the_check_of_0_8_0_stop_no_replica(void **state)
{
    run_seeds(FORMAT_WATCHES, FORMAT_WATCHES, false);
    assert_true(failures_after_check || getenv("SEED"));
}

static void requests_on_the_rows_of_the_first_format_stop_no_replica(void **state)
{
    run_seeds(FORMAT_FIRST, FORMAT_NEWEST, false);
}

static void forged_steps_and_reused_numbers_stop_no_replica(void **state)
{
    run_seeds(FORMAT_NEWEST, FORMAT_NEWEST, true);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(every_change_succeeds_at_times_and_no_line_fails_after_its_check, teardown),
        cmocka_unit_test_teardown(lines_that_fail_after_the_check_of_0_8_0_stop_no_replica, teardown),
        cmocka_unit_test_teardown(requests_on_the_rows_of_the_first_format_stop_no_replica, teardown),
        cmocka_unit_test_teardown(forged_steps_and_reused_numbers_stop_no_replica, teardown),
    };
    base_fail_hook = print_seed;
    (void)signal(SIGALRM, on_hang);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
