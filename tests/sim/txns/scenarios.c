/* The hard cases of transactions. Account i is in shard i. The shards 0, 1 and 2 begin in three different groups, and
 * the lowest shard of a transaction coordinates it. The tellers read all the time. */
#include <limits.h>
#include <stdio.h>

#include "kv/lifetime.h"
#include "kv/lock/protocol.h"
#include "tests/sim/bed.h"
#include "tests/sim/outages.h"
#include "tests/sim/snapshots/model.h"
#include "tests/sim/txns/model.h"
#include "tests/sim/watches/watches.h"

#define GROUP_OF(shard) (BED_FIRST_GROUP + (shard))
#define MACHINES_OF(shard) (7u << 3 * (1 + (shard)))
#define THREE 7u /* The accounts 0, 1 and 2, or their shards. */
#define UNCACHED (TELLERS - 1)
#define TIMEOUT_MS (TXN_TIMEOUT_US / 1000)

/* ---- the filter of frames ---- */

static void strike_if_due(struct sim *s)
{
    struct step_script *script = &s->bank->script;
    if (!script->steps_left || --script->steps_left)
        return;
    unsigned victim = leader_machine(s, script->victim_gid);
    if (victim != UINT_MAX)
        machine_end_soon(s, &s->machines[victim], draw(s, 2));
}

static bool step_passes(struct sim *s, unsigned from, unsigned to, struct sim_parcel *p)
{
    struct step_script *script = &s->bank->script;
    const struct kv_request *q = &p->msg.kv_request.request;
    struct txn_step step;
    if (p->msg.kind == MSG_KV_REPLY && to < SIM_MACHINES_MAX)
        strike_if_due(s);
    if (p->msg.kind == MSG_KV_REQUEST && q->op == KV_TXN)
        script->asked_us = s->now_us;
    if (p->msg.kind != MSG_KV_REQUEST || q->op != KV_TXN_STEP || !txn_step_parse(q->data, &step))
        return true;
    strike_if_due(s);
    if (script->records && script->n_recorded < RECORDED_MAX) {
        script->recorded[script->n_recorded++] = (struct sim_event){.kind = SIM_FRAME, .from = from, .parcel = p};
        p->refs++;
    }
    return step.kind != script->blocked || !(script->blocked_shards >> q->shard & 1);
}

static void block(struct sim *s, enum txn_step_kind kind, unsigned shards)
{
    s->bank->script.blocked = kind;
    s->bank->script.blocked_shards = shards;
}

static void unblock(struct sim *s) { block(s, 0, 0); }

/* Each recorded step of this kind reaches the leader of its group once more. Kind 0 stands for all. */
static void replay(struct sim *s, enum txn_step_kind kind)
{
    struct step_script *script = &s->bank->script;
    for (unsigned i = 0, n = script->n_recorded; i < n && !s->failed; i++) {
        struct sim_event e = script->recorded[i];
        struct txn_step step;
        e.who = leader_machine(s, e.parcel->msg.kv_request.gid);
        if (e.who == UINT_MAX || !txn_step_parse(e.parcel->msg.kv_request.request.data, &step) ||
            (kind && step.kind != kind))
            continue;
        e.parcel->refs++;
        sim_at(s, 1, e);
        pass(s, 15);
    }
}

/* ---- steps, which do nothing after a failure ---- */

static void transfer_begin(struct sim *s, unsigned accounts, unsigned conditions, uint64_t timeout_ms)
{
    if (!s->failed)
        teller_transfer(s, UNCACHED, accounts, conditions, timeout_ms * 1000);
}

static void expect(struct sim *s, enum rgkv_err err)
{
    within(s, 2 * TIMEOUT_MS, transfers_have_outcomes, "the request has an outcome");
    enum rgkv_err outcome = s->bank->errands[UNCACHED][SLOT_TRANSFER].err;
    if (outcome != err)
        sim_fail(s, "expected %s, not %s", rgkv_err_name(err), rgkv_err_name(outcome));
}

static void transfer_now(struct sim *s, unsigned accounts)
{
    transfer_begin(s, accounts, 0, 0);
    expect(s, RGKV_OK);
}

static void all_end(struct sim *s) { within(s, 5000, no_part_is_open, "all transactions end"); }

/* The tellers read intensely for this time. */
static void audit(struct sim *s, uint64_t ms)
{
    s->bank->busy_until_us = s->now_us + ms * 1000;
    pass(s, ms);
}

static struct book *open_book(struct sim *s)
{
    struct book *book = book_new(s, (const uint32_t[ACCOUNTS]){0, 1, 2, 3});
    transfer_now(s, ALL_ACCOUNTS);
    all_end(s);
    return book;
}

static struct book *begin(struct sim *s)
{
    join(s, GIDS(GROUP_OF(0), GROUP_OF(1), GROUP_OF(2)));
    for (uint32_t shard = 0; shard < 3; shard++)
        move(s, shard, GROUP_OF(shard));
    settled(s);
    bank_new(s);
    s->bed->late.passes = step_passes;
    return open_book(s);
}

/* The client has its reply, and the participants are still prepared. */
static void commit_without_finish(struct sim *s)
{
    block(s, TXN_FINISH, THREE);
    transfer_now(s, THREE);
    check(s, open_parts(s, 0) && open_parts(s, 1) && open_parts(s, 2), "each shard has its part");
}

static bool shard_1_is_prepared(struct sim *s) { return open_parts(s, 1) > 0; }

/* Shard 1 is prepared, and shard 2 has heard nothing. */
static void prepare_one_of_two(struct sim *s, uint64_t timeout_ms)
{
    block(s, TXN_PREPARE, 1u << 2);
    transfer_begin(s, THREE, 0, timeout_ms);
    within(s, 1000, shard_1_is_prepared, "shard 1 is prepared");
    audit(s, 200);
}

/* ---- two-phase commit ---- */

static void txn_killed(struct sim *s)
{
    begin(s);
    struct step_script *script = &s->bank->script;
    for (unsigned step = 1; step <= 8; step++) { /* Two requests and two replies for each participant. */
        if (newest_book(s->bank)->n_transfers == BOOK_TRANSFERS)
            open_book(s);
        script->steps_left = step;
        script->victim_gid = GROUP_OF((step + s->seed) % 3);
        transfer_now(s, THREE);
        within(s, 15000, no_part_is_open, "the transaction ends");
        check(s, !script->steps_left, "the step has come");
        pass(s, 2500);
    }
    bank_end(s);
}

static void late_and_twice(struct sim *s)
{
    begin(s);
    s->bank->script.records = true;
    for (unsigned i = 0; i < 3; i++) {
        transfer_now(s, THREE);
        all_end(s);
        replay(s, TXN_PREPARE);
        check(s, no_part_is_open(s), "a late PREPARE reserves nothing");
        replay(s, 0);
    }
    bank_end(s);
}

static void abort_before_prepare(struct sim *s)
{
    struct book *book = begin(s);
    audit(s, 300);
    struct reading old = book->readings[UNCACHED][1];
    transfer_now(s, 1u << 1);
    s->bank->script.records = true;
    block(s, TXN_PREPARE, 1u << 2);
    book->readings[UNCACHED][1] = old;
    transfer_begin(s, THREE, 1u << 1, 0);
    expect(s, RGKV_CONDITION);
    all_end(s);
    replay(s, TXN_PREPARE);
    check(s, no_part_is_open(s), "a PREPARE after its abort reserves nothing");
    bank_end(s);
}

static void forged_decision(struct sim *s)
{
    struct buf data = {0};
    struct txn_step step = {0};
    begin(s);
    s->bank->script.records = true;
    prepare_one_of_two(s, 0);
    const struct sim_parcel *prepare = s->bank->script.recorded[0].parcel;
    check(s, prepare && txn_step_parse(prepare->msg.kv_request.request.data, &step), "a PREPARE is recorded");
    if (s->failed)
        return;
    struct msg m = {.kind = MSG_KV_REQUEST, .id = 1, .cluster = prepare->msg.cluster, .kv_request.gid = GROUP_OF(0)};
    m.kv_request.request = txn_step_request(0, &(struct txn_step){.kind = TXN_DECIDE, .id = step.id}, &data);
    network_forge(s, 0, leader_machine(s, GROUP_OF(0)), &m);
    buf_release(&data);
    audit(s, 300);
    check(s, !transfers_have_outcomes(s), "the transaction is still open");
    unblock(s);
    expect(s, RGKV_OK);
    bank_end(s);
}

static void circle(struct sim *s)
{
    static const unsigned accounts[TELLERS] = {1u << 0 | 1u << 1, 1u << 1 | 1u << 2, 1u << 2 | 1u << 0};
    begin(s);
    for (unsigned round = 0; round < 3 && !s->failed; round++) {
        for (unsigned i = 0; i < TELLERS; i++)
            teller_transfer(s, i, accounts[i], 0, 0);
        within(s, TIMEOUT_MS / 2, transfers_have_outcomes, "all three transactions have an outcome");
        for (unsigned i = 0; i < TELLERS; i++)
            check(s, !s->bank->errands[i][SLOT_TRANSFER].err, "all three commit");
    }
    bank_end(s);
}

static bool timeout_is_counted(struct sim *s)
{
    char line[ADDR_BYTES_MAX + 64];
    unsigned leader = leader_machine(s, GROUP_OF(0));
    if (leader == UINT_MAX)
        return false;
    snprintf(line, sizeof(line), "rgkv_node_txn_timeouts_total{node=\"%s\"} 1", s->machines[leader].addr);
    pass(s, 2500);
    return text_has(s, CTRL_READ_METRICS, line);
}

/* The client repeats a refused request. It cannot know the outcome of a copy that is in flight at the deadline. */
static void expect_refusals_until(struct sim *s, uint64_t deadline_us)
{
    within(s, 2 * TIMEOUT_MS, transfers_have_outcomes, "the request has an outcome");
    bool may_be_in_flight = s->bank->script.asked_us + 2 * s->network.delay_max_us >= deadline_us;
    if (!may_be_in_flight || s->bank->errands[UNCACHED][SLOT_TRANSFER].err != RGKV_UNKNOWN)
        expect(s, RGKV_UNREACHABLE);
}

static void silent_participant(struct sim *s)
{
    struct book *book = begin(s);
    uint64_t began_us = s->now_us;
    prepare_one_of_two(s, 1000);
    expect(s, RGKV_UNKNOWN);
    group_crash(s, GIDS(GROUP_OF(2)));
    transfer_now(s, 1u << 0);
    transfer_now(s, 1u << 1);
    check(s, s->now_us < began_us + TXN_TIMEOUT_US + 1000000, "the names are free soon after the timeout");
    uint64_t deadline_us = s->now_us + 1000000;
    transfer_begin(s, THREE, 0, 1000);
    pass(s, 500);
    check(s, !open_parts(s, 1), "the next one reserves nothing while the participant is down");
    expect_refusals_until(s, deadline_us);
    unblock(s);
    group_start(s, GIDS(GROUP_OF(2)));
    transfer_now(s, THREE);
    check(s, timeout_is_counted(s), "a metric counts the timeout");
    bank_end(s);
    check(s, !book->transfers[1].seen_at, "the transaction was aborted");
}

static void moves(struct sim *s)
{
    begin(s);
    commit_without_finish(s);
    move(s, 1, GROUP_OF(2));
    move(s, 0, GROUP_OF(1));
    settled(s);
    audit(s, 200);
    unblock(s);
    all_end(s);
    prepare_one_of_two(s, 0);
    move(s, 1, GROUP_OF(1));
    move(s, 0, GROUP_OF(0));
    settled(s);
    unblock(s);
    expect(s, RGKV_OK);
    bank_end(s);
}

/* ---- between prepare and finish ---- */

static void must_wait(struct sim *s, struct kv_request q)
{
    if (!s->failed)
        teller_submit(s, UNCACHED, SLOT_TRANSFER, &q, 200000);
    within(s, 1000, transfers_have_outcomes, "the request ends at its deadline");
    enum rgkv_err err = s->bank->errands[UNCACHED][SLOT_TRANSFER].err;
    if (err != RGKV_UNREACHABLE && err != RGKV_UNKNOWN)
        sim_fail(s, "%s of a reserved name does not wait: %s", kv_op_name(q.op), rgkv_err_name(err));
}

static void reserved_names(struct sim *s)
{
    struct book *book = begin(s);
    struct bytes account = bytes_str(book->accounts[1]), receipt = bytes_str(book->receipts[1]);
    struct buf other = {0};
    buf_printf(&other, "%s/other", book->dirs[1]);
    check(s, !bed_request(s, 1, &(struct kv_request){.op = KV_PUT, .key = buf_bytes(&other)}), "a file is created");
    commit_without_finish(s);
    must_wait(s, (struct kv_request){.op = KV_DELETE, .key = account});
    must_wait(s, (struct kv_request){.op = KV_MKDIR, .key = receipt});
    must_wait(s, (struct kv_request){.op = KV_RENAME, .key = buf_bytes(&other), .key2 = account});
    must_wait(s, (struct kv_request){.op = KV_RENAME, .key = account, .key2 = buf_bytes(&other)});
    must_wait(s, (struct kv_request){.op = KV_RENAME, .key = bytes_str(book->dirs[1]), .key2 = bytes_str("moved")});
    check(s, !bed_request(s, 1, &(struct kv_request){.op = KV_DELETE, .key = buf_bytes(&other)}),
          "other names in the directory do not wait");
    buf_release(&other);
    unblock(s);
    bank_end(s);
}

static void create_with(struct sim *s, struct bytes path, const char *attribute, const char *value)
{
    struct kv_request set = {.op = KV_XATTR_SET, .key = path, .data = bytes_str(value)};
    set.xattr_name = bytes_str(attribute);
    check(s, !bed_request(s, 1, &(struct kv_request){.op = KV_PUT, .key = path}) && !bed_request(s, 1, &set),
          "a file gets a lifetime");
}

static void end_mount(struct sim *s, uint32_t shard)
{
    struct buf data = {0};
    lock_target_put(&data, &(struct lock_target){.client = client_id(s->callers[1].client)});
    check(s, !bed_request(s, 2, &(struct kv_request){.op = KV_LOCK_END, .shard = shard, .data = buf_bytes(&data)}),
          "an operator's end does not wait for a transaction");
    buf_release(&data);
}

/* A transaction sets an attribute of each file in shard 1, and shard 0 coordinates it. */
static void mark_files(struct sim *s, const struct book *book, const struct bytes *paths, unsigned n)
{
    struct buf data = {0};
    txn_caller_put(&data, &(struct txn_caller){0});
    for (unsigned i = 0; i <= n; i++) {
        struct txn_line l = {.verb = TXN_SET_XATTR, .number = i + 1, .shard = i > 0};
        l.key = i ? paths[i - 1] : bytes_str(book->accounts[0]);
        l.xattr_name = bytes_str("user.mark");
        txn_line_put(&data, &l);
    }
    if (!s->failed)
        teller_submit(s, UNCACHED, SLOT_TRANSFER, &(struct kv_request){.op = KV_TXN, .data = buf_bytes(&data)}, 0);
    expect(s, RGKV_OK);
    buf_release(&data);
}

static bool exists(struct sim *s, struct bytes path)
{
    return bed_request(s, 2, &(struct kv_request){.op = KV_STAT, .key = path}) != RGKV_NOT_FOUND;
}

static void reserved_files_expire(struct sim *s)
{
    enum { TIMED, OWNED, UNRESERVED, FILES };
    struct book *book = begin(s);
    char names[FILES][2 * BANK_PATH_BYTES];
    struct bytes paths[FILES];
    for (unsigned i = 0; i < FILES; i++) {
        snprintf(names[i], sizeof(names[i]), "%s/mortal%u", book->dirs[1], i);
        paths[i] = bytes_str(names[i]);
        create_with(s, paths[i], i == TIMED ? LIFETIME_TTL_XATTR : LIFETIME_OWNER_XATTR, i == TIMED ? "2" : "mount");
    }
    block(s, TXN_FINISH, THREE);
    mark_files(s, book, paths, UNRESERVED);
    end_mount(s, 1);
    pass(s, 4000);
    check(s, open_parts(s, 1) && !exists(s, paths[UNRESERVED]), "a file beside the reserved ones goes");
    unblock(s);
    all_end(s);
    pass(s, 500);
    check(s, exists(s, paths[TIMED]), "the removal has waited, and the transaction has renewed the TTL");
    check(s, !exists(s, paths[OWNED]), "the ephemeral file goes after the finish");
    pass(s, 4000);
    check(s, !exists(s, paths[TIMED]), "the renewed TTL runs out");
    bank_end(s);
}

static void txn_on_full_disk(struct sim *s)
{
    begin(s);
    commit_without_finish(s);
    for (unsigned i = 0; i < s->n_machines; i++)
        if (MACHINES_OF(1) >> i & 1)
            vfs_mem_set_capacity(s->machines[i].disk, vfs_mem_used(s->machines[i].disk) + DISK_LOW_WATER_BYTES / 2);
    pass(s, 2500);
    unblock(s);
    all_end(s);
    transfer_begin(s, THREE, 0, 0);
    expect(s, RGKV_FULL);
    all_end(s);
    transfer_now(s, 1u << 0 | 1u << 2);
    bank_end(s);
}

/* ---- caches and snapshots ---- */

static void warm_caches(struct sim *s)
{
    uint64_t hits = s->counts.bank_reads_cached;
    open_book(s);
    audit(s, 700);
    check(s, s->counts.bank_reads_cached > hits + 100, "the accounts are cached");
}

static void caches(struct sim *s)
{
    begin(s);
    warm_caches(s);
    commit_without_finish(s);
    audit(s, 300);
    unblock(s);
    for (uint32_t shard = 0; shard < 2; shard++) { /* A teller misses the recalls of one group. */
        all_end(s);
        warm_caches(s);
        outage_cut(s, s->bank->tellers[shard], MACHINES_OF(shard), MACHINES_OF(shard));
        transfer_begin(s, THREE, 0, 0);
        audit(s, 1200);
        expect(s, RGKV_OK);
        outage_cut(s, s->bank->tellers[shard], 0, 0);
    }
    bank_end(s);
}

static void snapshot_begin(struct sim *s, unsigned name)
{
    if (!s->failed)
        snapshots_command(s, CTRL_SNAPSHOT_TAKE, name);
}

static void expect_snapshot(struct sim *s)
{
    snapshots_await(s);
    check(s, !s->snapshots->result.err, "the snapshot is taken");
}

static bool writers_have_begun(struct sim *s) { return s->snapshots->writers.mover_exists; }

static void begin_with_snapshots(struct sim *s)
{
    begin(s);
    snapshots_new(s, true);
    within(s, 5000, writers_have_begun, "the writers begin");
}

static void snapshot_between_steps(struct sim *s)
{
    begin_with_snapshots(s);
    prepare_one_of_two(s, 0);
    snapshot_begin(s, 0);
    expect_snapshot(s);
    unblock(s);
    expect(s, RGKV_OK);
    all_end(s);
    commit_without_finish(s);
    snapshot_begin(s, 1);
    pass(s, 500);
    unblock(s);
    expect_snapshot(s);
    bank_end(s);
    snapshots_end(s);
    check(s, s->counts.books_in_snapshots == 2, "both snapshots were checked");
}

/* The links between groups are slow, so that a commit is on its way for most of the time. */
static void snapshot_under_load(struct sim *s)
{
    begin_with_snapshots(s);
    struct sim_bank *b = s->bank;
    b->transfers_on = true;
    b->books_max = UINT_MAX;
    b->gap_us = 1000;
    for (unsigned from = 0; from < s->n_machines; from++)
        for (unsigned to = 0; to < s->n_machines; to++)
            s->network.slow_us[from][to] = from / 3 == to / 3 ? 0 : 15000;
    for (unsigned i = 0; i < SNAPSHOT_NAMES; i++) {
        pass(s, 300);
        snapshot_begin(s, i);
        expect_snapshot(s);
        uint64_t previous_id = i ? s->snapshots->listed[i - 1].snapshot.id : 0; /* Each attempt has a new id. */
        check(s, s->snapshots->listed[i].snapshot.id <= previous_id + 2, "a snapshot needs at most two attempts");
    }
    bank_end(s);
    snapshots_end(s);
}

/* ---- abandon ---- */

static void abandon_group_of(struct sim *s, uint32_t shard)
{
    struct book *book = begin(s);
    commit_without_finish(s);
    book->is_lost = true;
    group_crash(s, GIDS(GROUP_OF(shard)));
    unblock(s);
    pass(s, 4000);
    check(s, abandon(s, GROUP_OF(shard)) == RGKV_OK, "the group is abandoned");
    settled(s);
    within(s, 2 * TIMEOUT_MS, no_part_is_open, "the other shards free their names");
    transfer_now(s, 1u << 2);
    open_book(s);
    transfer_now(s, THREE);
    bank_end(s);
}

static void abandoned_coordinator(struct sim *s) { abandon_group_of(s, 0); }
static void abandoned_participant(struct sim *s) { abandon_group_of(s, 1); }

/* One name is the source of a rename and the target of the next. The watches are drawn, so that is repeated. */
static void watched_rotation(struct sim *s)
{
    static const char *const names[] = {"d/old", "d/current", "d/new"};
    struct buf data = {0};
    struct kv_request put = {.op = KV_PUT, .key = bytes_str(names[1]), .mode = 0644};
    s->watches = watches_new(s);
    join(s, GIDS(BED_FIRST_GROUP));
    settled(s);
    check(s, !bed_request(s, 2, &(struct kv_request){.op = KV_MKDIR, .key = bytes_str("d"), .mode = 0755}), "mkdir");
    check(s, !bed_request(s, 2, &put), "the first file is made");
    watches_begin(s);
    put.key = bytes_str(names[2]);
    txn_caller_put(&data, &(struct txn_caller){0});
    for (unsigned i = 1; i < ARRAY_LEN(names); i++) {
        struct txn_line line = {.verb = TXN_RENAME, .number = i, .key = bytes_str(names[i])};
        line.key2 = bytes_str(names[i - 1]);
        txn_line_put(&data, &line);
    }
    for (unsigned i = 0; i < 50 && !s->failed; i++) {
        pass(s, 200);
        check(s, !bed_request(s, 2, &put), "the next file is made");
        check(s, !bed_request(s, 2, &(struct kv_request){.op = KV_TXN, .data = buf_bytes(&data)}), "both are renamed");
    }
    buf_release(&data);
    watches_finish(s);
    check(s, s->counts.watch_events, "the watches have had events");
}

static enum rgkv_err check_value(struct sim *s, const char *value)
{
    struct buf data = {0};
    struct txn_line line = {.verb = TXN_IF_VALUE, .number = 1, .key = bytes_str("f"), .data = bytes_str(value)};
    txn_caller_put(&data, &(struct txn_caller){0});
    txn_line_put(&data, &line);
    enum rgkv_err err = bed_request(s, 2, &(struct kv_request){.op = KV_TXN, .data = buf_bytes(&data)});
    buf_release(&data);
    return err;
}

static void prefix_of_value(struct sim *s)
{
    struct kv_request put = {.op = KV_PUT, .key = bytes_str("f"), .data = bytes_str("12"), .mode = 0644};
    join(s, GIDS(BED_FIRST_GROUP));
    settled(s);
    pass(s, 2000);
    check(s, !bed_request(s, 2, &put), "the file is made");
    check(s, check_value(s, "12") == RGKV_OK, "the condition holds for the whole value");
    check(s, check_value(s, "1") != RGKV_OK, "the condition fails for a prefix");
}

const struct scenario scenarios_txns[] = {
    {"X1", "A transaction happens once although a leader dies at any step", 12, 4000, SCRIPT(txn_killed)},
    {"X2", "Steps that come late and twice do no harm", 12, -1, SCRIPT(late_and_twice)},
    {"X3", "An abort may arrive before its PREPARE", 12, -1, SCRIPT(abort_before_prepare)},
    {"X4", "Transactions that want each other's files all end", 12, -1, SCRIPT(circle)},
    {"X5", "A transaction is aborted if a participant stays silent", 12, -1, SCRIPT(silent_participant)},
    {"X6", "Coordinator and participant move between the steps", 12, 4000, SCRIPT(moves)},
    {"X7", "Ordinary changes of reserved names wait for the finish", 12, -1, SCRIPT(reserved_names)},
    {"X8", "A full disk refuses a PREPARE, and takes a FINISH", 12, -1, SCRIPT(txn_on_full_disk)},
    {"X9", "No cache shows half a transaction", 12, -1, SCRIPT(caches), .caches = true},
    {"X10", "No snapshot holds half a transaction", 12, -1, SCRIPT(snapshot_between_steps), true},
    {"X11", "Constant transactions do not keep a snapshot from being taken", 12, -1, SCRIPT(snapshot_under_load), true},
    {"X12", "Participants free their names after the coordinator is abandoned", 12, -1, SCRIPT(abandoned_coordinator)},
    {"X13", "A transaction ends after a participant is abandoned", 12, -1, SCRIPT(abandoned_participant)},
    {"X14", "Only the coordinator's leader decides", 12, -1, SCRIPT(forged_decision)},
    {"X15", "A file that is due to expire waits for its reservation", 12, -1, SCRIPT(reserved_files_expire)},
    {"X16", "Two renames at one name are two events", 6, -1, SCRIPT(watched_rotation)},
    {"X17", "A condition on a value does not hold for a longer value", 6, -1, SCRIPT(prefix_of_value)},
    {0},
};
