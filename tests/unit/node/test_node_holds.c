/* Holds at a node (P154): what waits for them, and how long they last. Alice is the holder. */
#include "tests/unit/node_site.h"

#include "kv/hold.h"
#include "kv/scan/protocol.h"
#include "kv/snapshot/fs_snapshot.h"
#include "kv/txn/steps.h"

#define GID 3u
#define HOLD 7u
#define MOMENT_US 20000u

/* ---- requests ---- */

static struct kv_request by_name(enum kv_op op, const char *key, uint64_t hold)
{
    const struct bytes name = bytes_str(key);
    return (struct kv_request){.op = op, .key = name, .shard = kv_key_shard(name, SHARDS), .mode = 0644, .hold = hold};
}

static struct kv_request by_number(enum kv_op op, struct test_file f, uint64_t hold)
{
    struct kv_request q = by_name(op, f.key, hold);
    q.flags = KV_IF_INO | KV_MUST_EXIST;
    q.ino = f.ino;
    return q;
}

static struct kv_request rename_of(const char *from, const char *to, uint64_t hold)
{
    struct kv_request q = by_name(KV_RENAME, from, hold);
    q.key2 = bytes_str(to);
    return q;
}

/* Returns a top-level name that is, or is not, in the shard of "f". The number tells such names apart. */
static const char *name_near(bool is_in_shard, unsigned number)
{
    static char names[2][4][8];
    char *name = names[is_in_shard][number];
    for (unsigned i = 0;; i++) {
        snprintf(name, sizeof(names[0][0]), "n%u", i % 1000);
        if ((by_name(KV_GET, name, 0).shard == by_name(KV_GET, "f", 0).shard) == is_in_shard && !number--)
            return name;
    }
}

static struct test_file hold_as(struct site *s, uint64_t client, const char *key, uint64_t hold)
{
    const struct kv_request q = by_name(KV_PUT, key, hold);
    assert_int_equal(mount_request(s, client, q), RGKV_OK);
    return (struct test_file){key, s->mounts[client].attr.ino, q.shard};
}

static struct test_file hold(struct site *s, const char *key) { return hold_as(s, ALICE, key, HOLD); }

/* Says that the client's holds below `below` have ended, except `open`, unless that is 0. */
static enum rgkv_err notify(struct site *s, uint64_t client, uint64_t below, uint64_t open)
{
    uint8_t data[16];
    le_write(data, below, 8);
    le_write(data + 8, open, 8);
    return mount_request(s, client, (struct kv_request){.op = KV_HOLD_NOTICE, .data = bytes_of(data, open ? 16 : 8)});
}

static void end_hold(struct site *s) { assert_int_equal(notify(s, ALICE, HOLD + 1, 0), RGKV_OK); }

/* Carol reads the file, and waits until she has a reply. */
static bool is_held(struct site *s, struct test_file f)
{
    if (mount_request(s, CAROL, by_number(KV_GET, f, 0)) == RGKV_OK)
        return false;
    site_wait(s, HOLD_WAIT_US);
    assert_int_equal(s->mounts[CAROL].err, RGKV_MOVING);
    return true;
}

static void assert_lapses_after(struct site *s, struct test_file f, uint64_t us)
{
    site_wait(s, us - MOMENT_US);
    assert_int_equal(mount_request(s, CAROL, by_number(KV_GET, f, 0)), NO_REPLY);
    site_wait(s, MOMENT_US);
    assert_int_equal(s->mounts[CAROL].err, RGKV_OK);
}

static struct raft_status raft_of(struct site *s)
{
    struct raft_status status;
    raft_status(site_replica(s)->raft, &status);
    return status;
}

/* ---- reads ---- */

static void a_read_waits_for_the_notice_and_sees_the_whole_value(void **state)
{
    struct site *s = *state;
    const struct test_file f = hold(s, "f");
    assert_int_equal(mount_request(s, BOB, by_name(KV_GET, "f", 0)), NO_REPLY);
    assert_int_equal(mount_request(s, CAROL, by_number(KV_STAT, f, 0)), NO_REPLY);
    struct kv_request rest = by_number(KV_APPEND, f, HOLD);
    rest.data = bytes_str("rest");
    assert_int_equal(mount_request(s, ALICE, rest), RGKV_OK);
    assert_true(s->mounts[BOB].err == NO_REPLY && s->mounts[CAROL].err == NO_REPLY);
    s->holds_rounds = s->holds_entries = true; /* The notice needs neither. */
    end_hold(s);
    assert_true(s->mounts[BOB].err == RGKV_OK && s->mounts[BOB].attr.size == 4);
    assert_true(s->mounts[CAROL].err == RGKV_OK && s->mounts[CAROL].attr.size == 4);
}

static void lookups_listings_old_versions_and_the_holders_stat_pass(void **state)
{
    struct site *s = *state;
    const struct test_file f = mount_create(s, KV_PUT, "f");
    struct kv_request old = by_number(KV_PUT, f, 0);
    static const uint8_t kept[2 * VALUE_INLINE_BYTES]; /* A shorter value leaves no old version. */
    old.data = bytes_of(kept, sizeof(kept));
    assert_int_equal(mount_request(s, CAROL, old), RGKV_OK);
    old = by_number(KV_GET, f, 0);
    old.flags |= KV_IF_VERSION;
    old.version = s->mounts[CAROL].attr.version;
    hold(s, "f");
    assert_int_equal(mount_request(s, BOB, old), RGKV_OK);
    assert_int_equal(mount_request(s, BOB, by_name(KV_STAT, "f", 0)), RGKV_OK);
    assert_int_equal(mount_request(s, BOB, (struct kv_request){.op = KV_LIST, .shard = f.shard}), RGKV_OK);
    assert_int_equal(mount_request(s, ALICE, by_number(KV_STAT, f, 0)), RGKV_OK);
    assert_int_equal(mount_request(s, ALICE, by_number(KV_GET, f, 0)), NO_REPLY);
}

static void the_leader_serves_no_local_read_of_a_held_version(void **state)
{
    struct site *s = *state;
    struct kv_request q = by_number(KV_GET, hold(s, "f"), 0);
    q.local.version = s->mounts[ALICE].attr.version;
    assert_int_equal(mount_request(s, BOB, q), RGKV_BUSY);
    end_hold(s);
    assert_int_equal(mount_request(s, BOB, q), RGKV_OK);
}

static void a_notice_ends_only_the_holds_that_it_names(void **state)
{
    struct site *s = *state;
    const struct test_file ended = hold_as(s, ALICE, "a", 1), open = hold_as(s, ALICE, "b", 2);
    const struct test_file newer = hold_as(s, ALICE, "c", 3), foreign = hold_as(s, BOB, "d", 1);
    assert_int_equal(notify(s, ALICE, 3, 2), RGKV_OK);
    assert_false(is_held(s, ended));
    assert_true(is_held(s, open) && is_held(s, newer) && is_held(s, foreign));
    const struct kv_request malformed = {.op = KV_HOLD_NOTICE, .data = bytes_str("123456789")};
    assert_int_equal(mount_request(s, ALICE, malformed), RGKV_INVALID);
}

static void a_hold_lapses_although_its_writer_continues(void **state)
{
    struct site *s = *state;
    const struct test_file f = hold(s, "f");
    site_wait(s, HOLD_LAPSE_US / 2);
    assert_int_equal(mount_request(s, ALICE, by_number(KV_APPEND, f, HOLD)), RGKV_OK);
    assert_lapses_after(s, f, HOLD_LAPSE_US / 2);
}

/* ---- read leases ---- */

static void begin_caching(struct site *s, uint64_t client)
{
    struct test_mount *m = &s->mounts[client];
    m->stream = (struct stream_renewal){.gid = GID};
    for (unsigned i = 0; i < 2; i++) {
        struct buf data = {0};
        struct recalls_head head;
        stream_renewal_put(&data, &m->stream);
        mount_request(s, client, (struct kv_request){.op = KV_CACHE_RENEW, .data = buf_bytes(&data)});
        buf_release(&data);
        struct reader in = reader_of(bytes_from(buf_bytes(&m->data), 1));
        recalls_head_read(&in, &head);
        m->stream.stream = head.stream;
    }
    assert_int_equal(m->data.data[0], STREAM_CONFIRMED);
}

static bool gets_lease(struct site *s, uint64_t client, struct kv_request q, uint64_t ino)
{
    struct buf lease = {0};
    struct facts_head head;
    lease_request_put(&lease, &(struct lease_request){.stream = s->mounts[client].stream.stream});
    q.lease = buf_bytes(&lease);
    assert_int_equal(mount_request(s, client, q), RGKV_OK);
    buf_release(&lease);
    struct reader in = reader_of(buf_bytes(&s->mounts[client].facts));
    facts_head_read(&in, &head);
    for (struct fact f; in.ok && in.rest.len;) {
        fact_read(&in, &f);
        if (f.kind == (q.batch_files ? FACT_VALUE : FACT_ATTR) && f.key == ino)
            return true;
    }
    return false;
}

static void only_the_holder_gets_a_read_lease(void **state)
{
    struct site *s = *state;
    mount_create(s, KV_MKDIR, "d");
    begin_caching(s, ALICE);
    begin_caching(s, BOB);
    const struct test_file f = hold(s, "d/f");
    assert_false(gets_lease(s, BOB, by_name(KV_STAT, "d/f", 0), f.ino));
    assert_false(gets_lease(s, BOB, by_name(KV_LIST, "d", 0), f.ino));
    assert_true(gets_lease(s, ALICE, by_name(KV_STAT, "d/f", 0), f.ino));
    end_hold(s);
    assert_true(gets_lease(s, BOB, by_name(KV_LIST, "d", 0), f.ino));
}

static void no_batch_has_the_value_of_a_held_file(void **state)
{
    struct site *s = *state;
    mount_create(s, KV_MKDIR, "d");
    begin_caching(s, ALICE);
    begin_caching(s, BOB);
    struct kv_request put = by_name(KV_PUT, "d/f", HOLD), list = by_name(KV_LIST, "d", 0);
    put.data = bytes_str("unfinished");
    list.batch_files = 1;
    assert_int_equal(mount_request(s, ALICE, put), RGKV_OK);
    const uint64_t ino = s->mounts[ALICE].attr.ino;
    assert_false(gets_lease(s, BOB, list, ino) || gets_lease(s, ALICE, list, ino));
    end_hold(s);
    assert_true(gets_lease(s, BOB, list, ino));
}

static void a_hold_pauses_while_its_reply_is_held_back(void **state)
{
    struct site *s = *state;
    const struct test_file f = mount_create(s, KV_PUT, "f");
    begin_caching(s, BOB);
    assert_true(gets_lease(s, BOB, by_name(KV_STAT, "f", 0), f.ino));
    assert_int_equal(mount_request(s, ALICE, by_number(KV_PUT, f, HOLD)), NO_REPLY);
    site_wait(s, READ_LEASE_US + READ_LEASE_MARGIN_US);
    assert_int_equal(s->mounts[ALICE].err, RGKV_OK);
    assert_lapses_after(s, f, HOLD_LAPSE_US);
}

/* ---- changes ---- */

static void other_writes_wait_and_attributes_and_names_do_not(void **state)
{
    struct site *s = *state;
    const struct test_file f = hold(s, "f");
    const struct {
        uint64_t client;
        struct kv_request q;
    } writes[] = {{BOB, by_name(KV_PUT, "f", 0)},
                  {BOB, by_number(KV_APPEND, f, HOLD)},
                  {ALICE, by_number(KV_PATCH, f, 0)},
                  {ALICE, by_name(KV_PUT, "f", HOLD + 1)}};
    for (unsigned i = 0; i < ARRAY_LEN(writes); i++) {
        assert_int_equal(mount_request(s, writes[i].client, writes[i].q), NO_REPLY);
        site_wait(s, HOLD_WAIT_US);
        assert_int_equal(s->mounts[writes[i].client].err, RGKV_MOVING);
    }
    struct kv_request exclusive = by_name(KV_PUT, "f", 1);
    exclusive.flags = KV_CREATE_ONLY;
    assert_int_equal(mount_request(s, BOB, exclusive), RGKV_EXISTS);
    assert_int_equal(mount_request(s, BOB, by_name(KV_PUT, name_near(true, 0), 0)), RGKV_OK);
    assert_int_equal(mount_request(s, BOB, by_name(KV_SETATTR, "f", 0)), RGKV_OK);
    assert_int_equal(mount_request(s, BOB, rename_of("f", name_near(true, 0), 0)), RGKV_OK);
    assert_int_equal(mount_request(s, BOB, by_name(KV_DELETE, name_near(true, 0), 0)), RGKV_OK);
}

static void a_clone_waits_for_its_source(void **state)
{
    struct site *s = *state;
    const struct test_file f = hold(s, "f");
    struct kv_request q = by_name(KV_PUT, name_near(true, 0), 0);
    q.flags = KV_CLONE;
    q.key2 = bytes_str("f");
    q.clone = (struct kv_clone){f.ino, s->mounts[ALICE].attr.version};
    assert_int_equal(mount_request(s, BOB, q), NO_REPLY);
    end_hold(s);
    assert_int_not_equal(s->mounts[BOB].err, NO_REPLY);
}

static void a_waiting_read_comes_before_the_next_writer(void **state)
{
    struct site *s = *state;
    const struct test_file f = hold(s, "f");
    const uint64_t version = s->mounts[ALICE].attr.version;
    assert_int_equal(mount_request(s, BOB, by_number(KV_PUT, f, 1)), NO_REPLY);
    assert_int_equal(mount_request(s, CAROL, by_number(KV_GET, f, 0)), NO_REPLY);
    end_hold(s);
    assert_true(s->mounts[CAROL].err == RGKV_OK && s->mounts[CAROL].attr.version == version);
    assert_int_equal(s->mounts[BOB].err, RGKV_OK);
    assert_true(is_held(s, f));
}

static void a_hold_counts_once_it_is_logged(void **state)
{
    struct site *s = *state;
    s->holds_entries = true;
    mount_request(s, ALICE, by_name(KV_PUT, "f", HOLD));
    mount_request(s, CAROL, rename_of("f", name_near(true, 0), 0));
    const uint64_t last_index = raft_of(s).last_index;
    mount_request(s, BOB, by_name(KV_PUT, "f", 1));
    mount_request(s, BOB, by_name(KV_PUT, name_near(true, 0), 0));
    assert_int_equal(raft_of(s).last_index, last_index);
}

static void a_failed_entry_leaves_no_hold(void **state)
{
    struct site *s = *state;
    struct kv_request q = by_name(KV_PUT, "f", HOLD);
    q.flags = KV_MUST_EXIST;
    s->holds_entries = true;
    mount_request(s, ALICE, q);
    mount_request(s, BOB, by_name(KV_PUT, "f", 0));
    s->holds_entries = false;
    site_settle(s);
    assert_true(s->mounts[ALICE].err == RGKV_NOT_FOUND && s->mounts[BOB].err == RGKV_OK);
}

static void a_retry_neither_waits_nor_holds_again(void **state)
{
    struct site *s = *state;
    const struct test_file f = hold_as(s, BOB, "f", 1);
    assert_int_equal(notify(s, BOB, 2, 0), RGKV_OK);
    hold(s, "f");
    s->mounts[BOB].seq[f.shard]--;
    assert_int_equal(mount_request(s, BOB, by_name(KV_PUT, "f", 1)), RGKV_OK);
    end_hold(s);
    assert_false(is_held(s, f));
}

/* ---- transactions ---- */

/* Returns the data of a transaction with one line for each key. The second key may be NULL. */
static struct buf txn_with(enum txn_verb verb, const char *key, const char *second_key)
{
    struct buf data = {0};
    const char *keys[] = {key, second_key};
    txn_caller_put(&data, &(struct txn_caller){0});
    for (unsigned i = 0; i < 2 && keys[i]; i++) {
        const struct kv_request q = by_name(KV_GET, keys[i], 0);
        txn_line_put(&data, &(struct txn_line){.verb = verb, .number = i + 1, .shard = q.shard, .key = q.key});
    }
    return data;
}

static enum rgkv_err bob_runs(struct site *s, struct buf txn)
{
    const struct kv_request q = {.op = KV_TXN, .shard = by_name(KV_GET, "f", 0).shard, .data = buf_bytes(&txn)};
    const enum rgkv_err err = mount_request(s, BOB, q);
    buf_release(&txn);
    return err;
}

static void a_transaction_waits_only_for_the_contents_that_it_names(void **state)
{
    struct site *s = *state;
    hold(s, "f");
    assert_int_equal(bob_runs(s, txn_with(TXN_PUT, name_near(true, 0), NULL)), RGKV_OK);
    assert_int_equal(bob_runs(s, txn_with(TXN_IF_EXISTS, "f", NULL)), RGKV_OK);
    assert_int_equal(bob_runs(s, txn_with(TXN_IF_VALUE, "f", NULL)), NO_REPLY);
    end_hold(s);
    assert_int_equal(s->mounts[BOB].err, RGKV_OK);
}

static void a_participant_waits_before_it_prepares(void **state)
{
    struct site *s = *state;
    const struct test_file f = hold(s, "f");
    struct buf txn = txn_with(TXN_APPEND, "f", NULL), data = {0};
    const struct txn_step step = {TXN_PREPARE, {(f.shard + 1) % SHARDS, 5}, .txn = buf_bytes(&txn)};
    const struct kv_request q = txn_step_request(f.shard, &step, &data);
    receive(&s->w, &(struct msg){.kind = MSG_KV_REQUEST, .id = 1, .cluster = CLUSTER, .kv_request = {GID, q}});
    site_settle(s);
    assert_null(kv_txn_at(site_replica(s)->kv, 0));
    end_hold(s);
    assert_non_null(kv_txn_at(site_replica(s)->kv, 0));
    buf_release(&txn);
    buf_release(&data);
}

static void new_holds_do_not_overtake_a_waiting_transaction(void **state)
{
    struct site *s = *state;
    hold(s, "f");
    assert_int_equal(bob_runs(s, txn_with(TXN_PUT, "f", name_near(true, 0))), NO_REPLY);
    assert_int_equal(mount_request(s, CAROL, by_name(KV_PUT, name_near(true, 0), 1)), NO_REPLY);
    end_hold(s);
    assert_true(s->mounts[BOB].err == RGKV_OK && s->mounts[CAROL].err == RGKV_OK);
}

/* ---- renames to another shard ---- */

static struct {
    void (*site_watch)(struct outside *w, uint64_t conn, const struct msg *m);
    struct blob *piece; /* The last KV_RENAME_TARGET that the node has sent, as a command. */
} relay;

static void keep_piece(struct outside *w, uint64_t conn, const struct msg *m)
{
    if (m->kind == MSG_KV_REQUEST && m->kv_request.request.op == KV_RENAME_TARGET && !relay.piece)
        relay.piece = kv_command_encode(&(struct kv_command){.kind = KV_REQUEST, .request = m->kv_request.request});
    relay.site_watch(w, conn, m);
}

static void a_rename_to_another_shard_waits_or_takes_the_hold_along(void **state)
{
    struct site *s = *state;
    const char *target = name_near(false, 0);
    const struct test_file f = hold(s, "f");
    assert_int_equal(mount_request(s, BOB, rename_of("f", target, HOLD)), NO_REPLY);
    site_wait(s, HOLD_WAIT_US);
    assert_int_equal(s->mounts[BOB].err, RGKV_MOVING);

    relay.site_watch = s->w.watch;
    s->w.watch = keep_piece;
    assert_int_equal(mount_request(s, ALICE, rename_of("f", target, HOLD)), RGKV_PENDING);
    assert_non_null(relay.piece);
    struct arena arena = {0};
    struct kv_command c;
    assert_int_equal(kv_command_decode(blob_bytes(relay.piece), &arena, &c), RGKV_OK);
    receive(&s->w, &(struct msg){.kind = MSG_KV_REQUEST, .id = 1, .cluster = CLUSTER, .kv_request = {GID, c.request}});
    site_settle(s);
    const struct test_file arrived = {target, f.ino, c.request.shard};
    assert_true(is_held(s, arrived));
    assert_int_equal(mount_request(s, ALICE, by_number(KV_APPEND, arrived, HOLD)), RGKV_OK);
    end_hold(s);
    assert_false(is_held(s, arrived));
    arena_release(&arena);
    blob_unref(relay.piece);
}

/* ---- elections ---- */

/* The other member leads in `term`, and commits Alice's held write of a new file, which it logs at `time_us`. */
static struct test_file other_leader_holds(struct site *s, uint64_t term, const char *key, uint64_t time_us)
{
    const struct raft_status before = raft_of(s);
    struct kv_command c = {.kind = KV_REQUEST, .time_us = time_us, .request = by_name(KV_PUT, key, HOLD)};
    c.request.client = ALICE;
    c.request.seq = c.request.floor = ++s->mounts[ALICE].seq[c.request.shard];
    c.request.born_us = time_us;
    struct raft_entry e = {before.last_index + 1, term, RAFT_COMMAND, kv_command_encode(&c)};
    other_says(&s->w, (struct raft_message){.kind = RAFT_APPEND,
                                            .term = term,
                                            .log_index = before.last_index,
                                            .log_term = before.last_term,
                                            .commit = e.index,
                                            .n_entries = 1,
                                            .entries = &e});
    blob_unref(e.payload);
    struct kv_reply reply;
    struct buf out = {0};
    c.request = by_name(KV_STAT, key, 0);
    c.request.client = ALICE;
    assert_int_equal(kv_read(site_replica(s)->kv, &c.request, &out, &reply), RGKV_OK);
    assert_int_equal(reply.err, RGKV_OK);
    buf_release(&out);
    return (struct test_file){key, reply.attr.ino, c.request.shard};
}

static void other_leads_for(struct site *s, uint64_t term, uint64_t us)
{
    for (uint64_t passed_us = 0; passed_us <= us; passed_us += MOMENT_US) {
        other_says(&s->w, (struct raft_message){.kind = RAFT_HEARTBEAT, .term = term});
        tick(&s->w, MOMENT_US);
    }
}

static uint64_t logged_us(struct site *s) { return kv_time_us(site_replica(s)->kv); }

static void a_followers_hold_survives_a_long_election(void **state)
{
    struct site *s = *state;
    const uint64_t term = raft_of(s).term + 1;
    const struct test_file f = other_leader_holds(s, term, "f", logged_us(s));
    other_leads_for(s, term, HOLD_LAPSE_US * 3 / 4);
    ticks_for(&s->w, 5 * HOLD_LAPSE_US);
    other_says(&s->w, (struct raft_message){.kind = RAFT_PRE_VOTE_REPLY, .term = term + 1});
    other_says(&s->w, (struct raft_message){.kind = RAFT_VOTE_REPLY, .term = term + 1});
    assert_true(replica_is_leader(site_replica(s)));
    site_settle(s);
    assert_lapses_after(s, f, HOLD_GRACE_US);
}

static void a_follower_lets_holds_lapse_while_it_has_a_leader(void **state)
{
    struct site *s = *state;
    const uint64_t term = raft_of(s).term + 1;
    const struct test_file f = other_leader_holds(s, term, "f", logged_us(s));
    other_leads_for(s, term, HOLD_LAPSE_US);
    lead_after(&s->w, term);
    site_settle(s);
    assert_false(is_held(s, f));
}

static void a_replay_revives_only_the_holds_of_the_last_seconds(void **state)
{
    struct site *s = *state;
    const uint64_t term = raft_of(s).term + 1;
    const struct test_file old = other_leader_holds(s, term, "a", logged_us(s));
    const struct test_file recent = other_leader_holds(s, term, "b", logged_us(s) + HOLD_LAPSE_US);
    lead_after(&s->w, term);
    site_settle(s);
    assert_false(is_held(s, old));
    assert_true(is_held(s, recent));
}

static void a_new_leader_applies_its_log_before_it_takes_notices_and_writes(void **state)
{
    struct site *s = *state;
    s->holds_entries = true;
    mount_request(s, ALICE, by_name(KV_PUT, "f", HOLD));
    mount_request(s, CAROL, by_name(KV_PUT, "g", HOLD));
    site_reelect(s);
    assert_int_equal(mount_request(s, BOB, by_name(KV_PUT, "f", 0)), NO_REPLY);
    assert_int_equal(notify(s, CAROL, HOLD + 1, 0), NO_REPLY);
    s->holds_entries = false;
    site_settle(s);
    assert_true(s->mounts[BOB].err == NO_REPLY && s->mounts[CAROL].err == RGKV_OK);
    assert_int_equal(mount_request(s, CAROL, by_name(KV_GET, "g", 0)), RGKV_OK);
    end_hold(s);
    assert_int_equal(s->mounts[BOB].err, RGKV_OK);
}

/* ---- barriers and freezes ---- */

static void controller_asks(struct site *s, enum fs_snapshot_step step, enum kv_cover cover, uint32_t shard)
{
    struct msg m = {.kind = MSG_FS_SNAPSHOT, .id = step, .cluster = CLUSTER};
    m.fs_snapshot = (struct msg_fs_snapshot){GID, 1, step, .id = 1, .pause_us = 1000, .cover = cover, .shard = shard};
    receive(&s->w, &m);
    site_settle(s);
}

static bool has_snapshot(struct site *s) { return kv_fs_snapshot_at(site_replica(s)->kv, 0); }

static void a_barrier_waits_for_open_holds_and_admits_no_new_one(void **state)
{
    struct site *s = *state;
    const struct test_file f = hold(s, "f");
    controller_asks(s, FS_SNAPSHOT_BARRIER, KV_COVER_ALL, 0);
    assert_int_equal(mount_request(s, BOB, by_name(KV_PUT, name_near(false, 0), 1)), NO_REPLY);
    assert_int_equal(mount_request(s, CAROL, by_name(KV_PUT, name_near(false, 1), 0)), RGKV_OK);
    assert_int_equal(mount_request(s, ALICE, by_number(KV_APPEND, f, HOLD)), RGKV_OK);
    assert_false(has_snapshot(s));
    end_hold(s);
    site_wait(s, MOMENT_US);
    assert_true(has_snapshot(s));
    assert_int_equal(s->mounts[BOB].err, RGKV_OK);
}

static void a_barrier_waits_for_a_logged_hold(void **state)
{
    struct site *s = *state;
    s->holds_entries = true;
    mount_request(s, ALICE, by_name(KV_PUT, "f", HOLD));
    controller_asks(s, FS_SNAPSHOT_BARRIER, KV_COVER_ALL, 0);
    s->holds_entries = false;
    site_wait(s, MOMENT_US);
    assert_false(has_snapshot(s));
}

static void a_scoped_barrier_ignores_other_shards(void **state)
{
    struct site *s = *state;
    const struct test_file f = hold(s, "f");
    controller_asks(s, FS_SNAPSHOT_BARRIER, KV_COVER_SHARD, (f.shard + 1) % SHARDS);
    assert_true(has_snapshot(s));
}

static enum rgkv_err carol_leases(struct site *s, uint32_t shard, enum snapshot_lease_action action)
{
    struct buf data = {0};
    snapshot_lease_put(&data, &(struct snapshot_lease){action, LEASED_SNAPSHOT_BIT});
    const enum rgkv_err err =
        mount_request(s, CAROL, (struct kv_request){.op = KV_SNAPSHOT_LEASE, .shard = shard, .data = buf_bytes(&data)});
    buf_release(&data);
    return err;
}

static void a_leased_snapshot_waits_for_the_holds_of_its_shard_and_admits_no_new_one(void **state)
{
    struct site *s = *state;
    const struct test_file f = hold(s, "f");
    assert_int_equal(carol_leases(s, (f.shard + 1) % SHARDS, SNAPSHOT_LEASE_TAKE), RGKV_OK);
    assert_int_equal(carol_leases(s, f.shard, SNAPSHOT_LEASE_TAKE), NO_REPLY);
    assert_int_equal(mount_request(s, BOB, by_name(KV_PUT, name_near(true, 0), 1)), NO_REPLY);
    assert_int_equal(mount_request(s, ALICE, by_number(KV_APPEND, f, HOLD)), RGKV_OK);
    assert_int_equal(s->mounts[CAROL].err, NO_REPLY);
    end_hold(s);
    site_wait(s, MOMENT_US);
    assert_true(s->mounts[CAROL].err == RGKV_OK && s->mounts[BOB].err == RGKV_OK);
    assert_int_equal(carol_leases(s, f.shard, SNAPSHOT_LEASE_RENEW), RGKV_OK); /* Bob's hold is open. */
    assert_int_equal(carol_leases(s, f.shard, SNAPSHOT_LEASE_DROP), RGKV_OK);
}

static void a_scan_of_a_held_file_waits(void **state)
{
    struct site *s = *state;
    struct buf data = {0};
    struct kv_request q = by_name(KV_SCAN, "f", 0);
    scan_request_put(&data, &(struct scan_request){.has_values = true, .names_max = 1, .bytes_max = DATA_BYTES_MAX});
    q.data = buf_bytes(&data);
    hold(s, "f");
    assert_int_equal(mount_request(s, BOB, q), NO_REPLY);
    end_hold(s);
    assert_int_equal(s->mounts[BOB].err, RGKV_OK);
    buf_release(&data);
}

static unsigned n_snapshot_replies;

static void count_snapshot_replies(struct outside *w, uint64_t conn, const struct msg *m)
{
    n_snapshot_replies += m->kind == MSG_FS_SNAPSHOT_REPLY;
    relay.site_watch(w, conn, m);
}

static void a_drain_waits_and_the_gate_opens_if_no_barrier_follows(void **state)
{
    struct site *s = *state;
    relay.site_watch = s->w.watch;
    s->w.watch = count_snapshot_replies;
    hold(s, "f");
    controller_asks(s, FS_SNAPSHOT_DRAIN, KV_COVER_ALL, 0);
    site_wait(s, MOMENT_US);
    assert_int_equal(n_snapshot_replies, 0);
    end_hold(s);
    site_wait(s, MOMENT_US);
    assert_int_equal(n_snapshot_replies, 1);
    assert_int_equal(mount_request(s, BOB, by_name(KV_PUT, "g", 1)), NO_REPLY);
    site_wait(s, 3000000);
    hold_as(s, BOB, "g", 1);
}

/* Alice's entries are always in flight, so the next one renews her hold whenever that lapses. */
static void an_endless_hold_delays_a_barrier_only_for_seconds(void **state)
{
    struct site *s = *state;
    const struct test_file f = hold(s, "f");
    for (uint64_t us = 0; us <= HOLD_CLOSED_US_MAX + 2 * HOLD_WAIT_US && !has_snapshot(s); us += HOLD_WAIT_US) {
        s->holds_entries = true;
        mount_request(s, ALICE, by_number(KV_APPEND, f, HOLD));
        controller_asks(s, FS_SNAPSHOT_BARRIER, KV_COVER_ALL, 0);
        site_wait(s, HOLD_WAIT_US);
        s->holds_entries = false;
        site_settle(s);
    }
    assert_true(has_snapshot(s));
}

static void a_freeze_waits_for_the_holds_of_its_shard(void **state)
{
    struct site *s = *state;
    const struct test_file f = hold(s, "f");
    site_take_view(s, (struct ctrl_shard){.holder = GID, .target = GID + 1, .epoch = 2});
    struct msg pull = {.kind = MSG_PULL, .id = 1, .cluster = CLUSTER};
    pull.pull = (struct msg_pull){.gid = GID, .incarnation = 1, .shard = f.shard, .epoch = 2};
    receive(&s->w, &pull);
    site_wait(s, MOMENT_US);
    assert_int_equal(status_of(&s->w, f.shard).state, KV_SERVING);
    assert_int_equal(mount_request(s, BOB, by_name(KV_PUT, name_near(true, 0), 1)), NO_REPLY);
    hold_as(s, CAROL, name_near(false, 0), 1);
    end_hold(s);
    site_wait(s, MOMENT_US);
    assert_int_equal(status_of(&s->w, f.shard).state, KV_FROZEN);
    assert_int_equal(s->mounts[BOB].err, RGKV_MOVING);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, site_setup, site_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_read_waits_for_the_notice_and_sees_the_whole_value),
        TEST(lookups_listings_old_versions_and_the_holders_stat_pass),
        TEST(the_leader_serves_no_local_read_of_a_held_version),
        TEST(a_notice_ends_only_the_holds_that_it_names),
        TEST(a_hold_lapses_although_its_writer_continues),
        TEST(only_the_holder_gets_a_read_lease),
        TEST(no_batch_has_the_value_of_a_held_file),
        TEST(a_hold_pauses_while_its_reply_is_held_back),
        TEST(other_writes_wait_and_attributes_and_names_do_not),
        TEST(a_clone_waits_for_its_source),
        TEST(a_waiting_read_comes_before_the_next_writer),
        TEST(a_hold_counts_once_it_is_logged),
        TEST(a_failed_entry_leaves_no_hold),
        TEST(a_retry_neither_waits_nor_holds_again),
        TEST(a_transaction_waits_only_for_the_contents_that_it_names),
        TEST(a_participant_waits_before_it_prepares),
        TEST(new_holds_do_not_overtake_a_waiting_transaction),
        TEST(a_rename_to_another_shard_waits_or_takes_the_hold_along),
        TEST(a_followers_hold_survives_a_long_election),
        TEST(a_follower_lets_holds_lapse_while_it_has_a_leader),
        TEST(a_replay_revives_only_the_holds_of_the_last_seconds),
        TEST(a_new_leader_applies_its_log_before_it_takes_notices_and_writes),
        TEST(a_barrier_waits_for_open_holds_and_admits_no_new_one),
        TEST(a_barrier_waits_for_a_logged_hold),
        TEST(a_scoped_barrier_ignores_other_shards),
        TEST(a_leased_snapshot_waits_for_the_holds_of_its_shard_and_admits_no_new_one),
        TEST(a_scan_of_a_held_file_waits),
        TEST(a_drain_waits_and_the_gate_opens_if_no_barrier_follows),
        TEST(an_endless_hold_delays_a_barrier_only_for_seconds),
        TEST(a_freeze_waits_for_the_holds_of_its_shard),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
