/* Recovery after a lost majority (P34), from survivors that lag. Each survivor stops at its own moment, and the cluster
 * goes on without it. Then the other machines of its group are lost. Key i is in shard i, and is only appended to. */
#include <limits.h>
#include <stdio.h>

#include "kv/snapshot/fs_snapshot.h"
#include "kv/txn/txn.h"
#include "tests/sim/bed.h"

#define TRIOS 4u /* The machines of the controller, and of the groups 100 to 102. */
#define CONTROLLER 0u
#define NSHARDS 10u
#define FILES_EACH 4u /* In each shard, for renames. */
#define NAME_BYTES 16u
#define WAIT_MS 60000u

struct disaster {
    unsigned survivor[TRIOS]; /* A machine. UINT_MAX: this trio keeps its majority. */
    unsigned round, renames[NSHARDS], snapshots;
    bool third_group;
    uint64_t revisions[NSHARDS]; /* The highest ones before the loss. */
    uint64_t snapshot_id;        /* Likewise. */
    size_t safe_bytes[NSHARDS];  /* Of each key, before the first survivor stopped. */
    unsigned endangered;         /* The shards that a losing group has held, one bit each. */
    unsigned moved;              /* Those that were sent to another group after the first survivor stopped. */
};

static uint64_t gid_of(unsigned trio) { return trio == CONTROLLER ? 0 : BED_FIRST_GROUP + trio - 1; }
static unsigned trio_of(uint64_t gid) { return (unsigned)(gid - BED_FIRST_GROUP) + 1; }

/* ---- the state of the leaders ---- */

static struct node_replica_info leader_of(const struct sim *s, uint64_t gid)
{
    struct node_replica_info i;
    unsigned m = leader_machine(s, gid);
    for (unsigned k = 0; m != UINT_MAX && node_replica_info(s->machines[m].node, k, &i); k++)
        if (i.gid == gid && i.raft)
            return i;
    return (struct node_replica_info){0};
}

/* The leader's machine of the group that serves the shard, or NULL. */
static struct kv *server_of(const struct sim *s, uint32_t shard)
{
    for (unsigned trio = 1; trio < TRIOS; trio++) {
        struct kv *k = leader_of(s, gid_of(trio)).kv;
        struct kv_shard_status status = {0};
        if (k)
            kv_shard_status(k, shard, &status);
        if (status.state == KV_SERVING)
            return k;
    }
    return NULL;
}

static bool all_are_served(struct sim *s)
{
    for (uint32_t shard = 0; shard < NSHARDS; shard++)
        if (!server_of(s, shard))
            return false;
    return leader_of(s, 0).ctrl && caller_settled(s) && !ctrl_recovery_runs(caller_newest_view(s));
}

/* Reads at the leader, past the clients and their history. */
static struct kv_reply peek(struct sim *s, const char *key, uint64_t snapshot, struct buf *out)
{
    struct kv_request q = {.op = KV_GET, .key = bytes_str(key), .length = DATA_BYTES_MAX, .fs_snapshot = snapshot};
    struct kv_reply reply = {.err = RGKV_UNKNOWN};
    q.shard = kv_key_shard(q.key, NSHARDS);
    if (!server_of(s, q.shard))
        within(s, WAIT_MS, all_are_served, "the shard is served");
    buf_clear(out);
    check(s, !s->failed && !kv_read(server_of(s, q.shard), &q, out, &reply), "a leader can be read");
    return reply;
}

/* ---- what clients do ---- */

static void name_in(uint32_t shard, const char *stem, unsigned number, char ret_name[static NAME_BYTES])
{
    unsigned salt = 0;
    do
        snprintf(ret_name, NAME_BYTES, "%s%u.%u", stem, number, salt++);
    while (kv_key_shard(bytes_str(ret_name), NSHARDS) != shard);
}

static void put_file(struct sim *s, const char *name)
{
    struct kv_request q = {.op = KV_PUT, .key = bytes_str(name), .data = bytes_str(name), .mode = 0644};
    check(s, !bed_request(s, 1, &q), "a file is written");
}

static enum rgkv_err rename_file(struct sim *s, const char *from, const char *to)
{
    return bed_request(s, 1, &(struct kv_request){.op = KV_RENAME, .key = bytes_str(from), .key2 = bytes_str(to)});
}

static void file_name(const struct disaster *d, uint32_t shard, unsigned i, char ret_name[static NAME_BYTES])
{
    name_in(shard, "f", (d->round * NSHARDS + shard) * FILES_EACH + i, ret_name);
}

static void rename_one(struct sim *s, struct disaster *d, uint32_t shard, uint32_t target)
{
    char from[NAME_BYTES], to[NAME_BYTES];
    if (d->renames[shard] == FILES_EACH)
        return;
    file_name(d, shard, d->renames[shard], from);
    name_in(target, "r", shard * FILES_EACH + d->renames[shard]++, to);
    check(s, !rename_file(s, from, to), "a file is renamed");
}

static void transact(struct sim *s, uint32_t a, uint32_t b, const char *value)
{
    char names[2][NAME_BYTES];
    struct buf data = {0};
    txn_caller_put(&data, &(struct txn_caller){0});
    for (unsigned i = 0; i < 2; i++) {
        name_in(i ? b : a, "t", i, names[i]);
        struct txn_line l = {.verb = TXN_PUT, .number = i + 1, .shard = i ? b : a, .key = bytes_str(names[i])};
        l.data = bytes_str(value);
        txn_line_put(&data, &l);
    }
    check(s, !bed_request(s, 2, &(struct kv_request){.op = KV_TXN, .data = buf_bytes(&data)}), "a transaction commits");
    pass(s, 50);
    for (unsigned i = 0; i < 2; i++) {
        check(s, !bed_request(s, 2, &(struct kv_request){.op = KV_STAT, .key = bytes_str(names[i])}), "it has ended");
        check(s, bytes_eq(peek(s, names[i], 0, &data).data, bytes_str(value)), "it has written both files");
    }
    buf_release(&data);
}

static void take_snapshot(struct sim *s, struct disaster *d)
{
    struct ctrl_command k = {.op = CTRL_SNAPSHOT_TAKE};
    snprintf(k.snapshot.name, sizeof(k.snapshot.name), "s%u", ++d->snapshots);
    check(s, !bed_command(s, &k), "a snapshot is taken");
}

/* Resumes after `revision`, unless that is 0. */
static enum rgkv_err watch_shard(struct sim *s, uint32_t shard, uint64_t revision)
{
    uint64_t after = htole64(revision);
    return bed_request(
        s, 3, &(struct kv_request){.op = KV_WATCH, .shard = shard, .data = bytes_of(&after, revision ? 8 : 0)});
}

/* ---- the disaster ---- */

static void begin_round(struct sim *s, struct disaster *d)
{
    *d = (struct disaster){.round = d->round + 1, .snapshots = d->snapshots, .third_group = d->third_group};
    memset(d->survivor, 0xff, sizeof(d->survivor));
    for (uint32_t shard = 0; shard < NSHARDS; shard++) {
        char name[NAME_BYTES];
        for (unsigned i = 0; i < FILES_EACH; i++) {
            file_name(d, shard, i, name);
            put_file(s, name);
        }
        check(s, !watch_shard(s, shard, 0), "a watch begins");
        d->safe_bytes[shard] = s->bed->keys[shard].want.len;
    }
    take_snapshot(s, d);
    pass(s, 1500);
}

static void begin(struct sim *s, struct disaster *d)
{
    join(s, GIDS(100));
    join(s, GIDS(101));
    settled(s);
    keys_choose(s, 1);
    keys_put(s, 20);
    *d = (struct disaster){0};
    begin_round(s, d);
}

static void stop_survivor(struct sim *s, struct disaster *d, unsigned trio)
{
    d->survivor[trio] = 3 * trio + draw(s, 3);
    machine_down(s, d->survivor[trio]);
}

static void note_numbers(struct sim *s, struct disaster *d)
{
    struct node_replica_info i;
    for (unsigned m = 0; m < s->n_machines; m++) {
        for (unsigned k = 0; s->machines[m].node && node_replica_info(s->machines[m].node, k, &i); k++) {
            d->snapshot_id = MAX(d->snapshot_id, i.ctrl ? ctrl_snapshots(i.ctrl)->last_id : 0);
            for (uint32_t shard = 0; i.kv && shard < NSHARDS; shard++) {
                struct kv_shard_status status;
                kv_shard_status(i.kv, shard, &status);
                d->revisions[shard] = MAX(d->revisions[shard], status.revision);
                d->endangered |= (status.state != KV_NONE && d->survivor[m / 3] != UINT_MAX) << shard;
            }
        }
    }
}

static void lose_majorities(struct sim *s, struct disaster *d)
{
    note_numbers(s, d);
    for (unsigned m = 0; m < s->n_machines; m++)
        if (d->survivor[m / 3] != UINT_MAX && m != d->survivor[m / 3])
            machine_down(s, m);
    pass(s, 3000); /* No frame of a lost machine is in flight after that. */
    for (unsigned trio = 0; trio < TRIOS; trio++)
        if (d->survivor[trio] != UINT_MAX)
            truth_rewind(s, gid_of(trio));
}

static void start_survivor(struct sim *s, const struct disaster *d, unsigned trio)
{
    if (s->failed || d->survivor[trio] == UINT_MAX)
        return;
    machine_give_up(s, &s->machines[d->survivor[trio]], 3 * trio, 3, d->survivor[trio]);
    machine_up(s, d->survivor[trio]);
}

/* ---- the promises afterwards ---- */

/* For the history it is as if somebody had written the older value. */
static void check_key(struct sim *s, const struct disaster *d, unsigned key)
{
    struct bed_key *k = &s->bed->keys[key];
    struct buf value = {0};
    struct kv_reply reply = peek(s, k->name, 0, &value);
    bool safe = !((d->endangered | d->moved) >> key & 1);
    check(s, !reply.err || reply.err == RGKV_NOT_FOUND, "a key can be read");
    check(s, bytes_starts(buf_bytes(&k->want), reply.data), "a key has a value that it had before");
    check(s, !safe || reply.data.len == k->want.len, "a group that kept its majority has lost nothing");
    check(s, d->moved >> key & 1 || reply.data.len >= d->safe_bytes[key], "what the survivor had is kept");
    k->want.len = MIN(k->want.len, reply.data.len);
    buf_put_u8(&value, 0);
    unsigned row = history_begin(&s->history, HISTORY_PUT, k->name, (const char *)value.data, s->now_us);
    history_end(&s->history, row, HISTORY_DONE, NULL, s->now_us + 1);
    pass(s, 1);
    key_append(s, key);
    check(s, k->version > d->revisions[key], "no revision is given out again");
    buf_release(&value);
}

static void check_inode_numbers(struct sim *s, const struct disaster *d)
{
    struct buf value = {0};
    for (unsigned i = 0; i < NSHARDS * FILES_EACH; i++) {
        char name[NAME_BYTES];
        file_name(d, i / FILES_EACH, i % FILES_EACH, name);
        struct kv_reply old = peek(s, name, 0, &value);
        check(s, old.err || bytes_eq(old.data, bytes_str(name)), "a file keeps its contents");
        for (uint32_t target = 0; !old.err && target < NSHARDS; target++) {
            name_in(target, "r", i, name);
            struct kv_reply renamed = peek(s, name, 0, &value);
            check(s, renamed.err || renamed.attr.ino != old.attr.ino, "two files have two inode numbers");
        }
    }
    buf_release(&value);
}

/* Each shard sends to each other, because each remembers the numbers of all others. */
static void check_renames_and_transactions(struct sim *s)
{
    struct buf value = {0};
    for (unsigned i = 0; i < NSHARDS * NSHARDS && !s->failed; i++) {
        char from[NAME_BYTES], to[NAME_BYTES];
        name_in(i / NSHARDS, "a", i, from);
        name_in(i % NSHARDS, "b", i, to);
        put_file(s, from);
        check(s, !rename_file(s, from, to), "a rename succeeds");
        check(s, bytes_eq(peek(s, to, 0, &value).data, bytes_str(from)), "the renamed file has arrived");
        if (i / NSHARDS < i % NSHARDS)
            transact(s, i / NSHARDS, i % NSHARDS, from);
    }
    buf_release(&value);
}

static bool no_rename_is_open(struct sim *s)
{
    for (uint32_t shard = 0; shard < NSHARDS; shard++)
        if (!server_of(s, shard) || kv_intent_at(server_of(s, shard), 0))
            return false;
    return true;
}

static void check_snapshots(struct sim *s, struct disaster *d)
{
    struct buf value = {0};
    take_snapshot(s, d);
    within(s, WAIT_MS, all_are_served, "the controller has a leader");
    if (s->failed)
        return;
    const struct fs_snapshots *all = ctrl_snapshots(leader_of(s, 0).ctrl);
    for (unsigned i = 0; i < all->n && !s->failed; i++) {
        const struct fs_snapshot snapshot = all->complete[i];
        bool is_new = i == all->n - 1;
        check(s, snapshot.incomplete != is_new, "the snapshots from before the recovery are incomplete, and no other");
        check(s, !is_new || snapshot.id > d->snapshot_id, "no snapshot id is given out again");
        for (unsigned key = 0; key < NSHARDS; key++) {
            const struct bed_key *k = &s->bed->keys[key];
            struct kv_reply reply = peek(s, k->name, snapshot.id, &value);
            check(s, !reply.err || reply.err == RGKV_NOT_FOUND, "a listed snapshot can be read");
            check(s, !is_new || bytes_eq(reply.data, buf_bytes(&k->want)), "a new snapshot has everything");
        }
    }
    buf_release(&value);
}

static bool no_copy_is_left_over(struct sim *s)
{
    unsigned copies = 0;
    for (unsigned i = 0; i < (TRIOS - 1) * NSHARDS; i++) {
        const struct kv *k = leader_of(s, gid_of(1 + i / NSHARDS)).kv;
        struct kv_shard_status status = {0};
        if (k)
            kv_shard_status(k, i % NSHARDS, &status);
        copies += status.state != KV_NONE;
    }
    return copies == NSHARDS;
}

static bool recoveries_are_known(struct sim *s)
{
    const struct ctrl_view *v = caller_newest_view(s);
    for (unsigned trio = 1; v && trio < TRIOS; trio++) {
        const struct kv *k = leader_of(s, gid_of(trio)).kv;
        const struct ctrl_group *g = ctrl_view_group(v, gid_of(trio));
        if (k && (!g || g->recovery.id != kv_recovery_id(k)))
            return false;
    }
    return all_are_served(s);
}

/* A survivor looks like any leader until it has applied its log. */
static void await_recovery(struct sim *s)
{
    pass(s, 1000);
    within(s, WAIT_MS, recoveries_are_known, "the recovery ends, and all shards are served");
}

static void check_all(struct sim *s, struct disaster *d)
{
    await_recovery(s);
    within(s, WAIT_MS, no_rename_is_open, "the survivors' open renames end");
    within(s, WAIT_MS, no_copy_is_left_over, "each shard has one copy");
    check_inode_numbers(s, d);
    for (unsigned key = 0; key < NSHARDS && !s->failed; key++) {
        size_t before = s->bed->keys[key].want.len;
        struct buf value = {0};
        bool lost = peek(s, s->bed->keys[key].name, 0, &value).data.len < before;
        check(s, !lost || caller_newest_view(s)->shards[key].recovery.loss, "the status names each shard with a loss");
        check_key(s, d, key);
        check(s, !lost || watch_shard(s, key, d->revisions[key]) == RGKV_STALE, "no watch resumes across a loss");
        buf_release(&value);
    }
    check_snapshots(s, d);
    check(s, text_has(s, CTRL_READ_STATUS, "lost in a recovery"), "the status reports the recovery");
    check(s, !bed_command(s, &(struct ctrl_command){.op = CTRL_ACKNOWLEDGE}), "the recovery is acknowledged");
    check(s, !text_has(s, CTRL_READ_STATUS, "lost in a recovery"), "the status no longer reports it");
}

/* ---- new machines in the place of the lost ones ---- */

static bool members_rest(struct sim *s)
{
    struct ctrl_group g;
    for (unsigned i = 0; ctrl_view_group_at(caller_newest_view(s), i, &g); i++)
        for (unsigned k = 0; k < g.n; k++)
            if (g.members[k].state != CTRL_MEMBER_IN)
                return false;
    return leader_of(s, 0).ctrl;
}

static void replace_member(struct sim *s, unsigned machine)
{
    struct ctrl_command k = {.op = CTRL_ADD_MEMBER, .gid = gid_of(machine / 3)};
    struct ctrl_group g;
    memcpy(k.addr, s->machines[machine].addr, sizeof(k.addr));
    for (unsigned i = 0; ctrl_view_group_at(caller_newest_view(s), i, &g); i++)
        for (unsigned m = 0; g.gid == k.gid && m < g.n; m++)
            k.member = strcmp(g.members[m].addr, k.addr) ? k.member : g.members[m].id;
    check(s, !bed_command(s, &k), "a lost member is replaced");
    within(s, WAIT_MS, members_rest, "the replacement ends");
}

static void replace_machines(struct sim *s, const struct disaster *d)
{
    for (unsigned m = 0; m < s->n_machines && !s->failed; m++) {
        if (s->machines[m].node)
            continue;
        machine_lose_disk(&s->machines[m]);
        if (d->survivor[CONTROLLER] != UINT_MAX)
            memcpy(s->machines[m].told, s->machines[d->survivor[CONTROLLER]].addr, ADDR_BYTES_MAX);
        machine_up(s, m);
        replace_member(s, m);
    }
    check_renames_and_transactions(s);
    keys_check_append(s);
}

/* ---- the scenarios ---- */

static void work_at_random(struct sim *s, struct disaster *d)
{
    uint32_t shard = draw(s, NSHARDS), other = (shard + 1 + draw(s, NSHARDS - 1)) % NSHARDS;
    unsigned what = draw(s, 20);
    if (what < 7) {
        rename_one(s, d, shard, other);
    } else if (what < 11) {
        transact(s, shard, other, "lost");
    } else if (what < 13) {
        keys_check_append(s);
    } else if (what < 14) {
        take_snapshot(s, d);
    } else if (what < 19 || d->third_group) {
        move(s, shard, BED_FIRST_GROUP + draw(s, 2 + d->third_group));
        d->moved |= 1u << shard;
        pass(s, draw(s, 2) ? draw(s, 40) : 1000);
    } else {
        join(s, GIDS(102));
        d->third_group = true;
        settled(s);
        d->moved = UINT_MAX;
    }
}

static void recover_at_random(struct sim *s, struct disaster *d)
{
    unsigned losers = 1 + draw(s, 7), first = draw(s, 3);
    for (unsigned i = 0; i < 3; i++) {
        if (losers >> (first + i) % 3 & 1)
            stop_survivor(s, d, (first + i) % 3);
        for (unsigned steps = draw(s, 12); steps > 0 && !s->failed; steps--)
            work_at_random(s, d);
    }
    lose_majorities(s, d);
    first = draw(s, 3);
    for (unsigned i = 0; i < 3; i++) {
        unsigned trio = (first + i) % 3;
        start_survivor(s, d, trio);
        pass(s, draw(s, 2) ? draw(s, 20) : draw(s, 8000));
        if (d->survivor[trio] != UINT_MAX && !draw(s, 3)) {
            machine_down(s, d->survivor[trio]);
            machine_up(s, d->survivor[trio]);
        }
    }
    check_all(s, d);
    replace_machines(s, d);
}

static void twice_at_random(struct sim *s)
{
    struct disaster d;
    begin(s, &d);
    recover_at_random(s, &d);
    begin_round(s, &d);
    recover_at_random(s, &d);
}

/* The shard moves one way before both survivors stop, and back afterwards. So the holder's survivor lacks the shard,
 * and the other one has it. That one starts long before the holder's. */
static void old_holders_copy(struct sim *s)
{
    struct disaster d;
    begin(s, &d);
    uint32_t shard = draw(s, NSHARDS);
    uint64_t from = caller_newest_view(s)->shards[shard].holder, to = 100 + 101 - from;
    stop_survivor(s, &d, trio_of(from));
    stop_survivor(s, &d, trio_of(to));
    move(s, shard, to);
    settled(s);
    keys_check_append(s);
    lose_majorities(s, &d);
    start_survivor(s, &d, trio_of(from));
    pass(s, 10000);
    check(s, text_has(s, CTRL_READ_STATUS, "It needs a report of group"), "the status says what the recovery awaits");
    start_survivor(s, &d, trio_of(to));
    check_all(s, &d);
    replace_machines(s, &d);
}

/* Both survivors have a copy: one from before the move, and one with the writes after it. */
static void newer_copy(struct sim *s)
{
    struct disaster d;
    begin(s, &d);
    stop_survivor(s, &d, CONTROLLER);
    stop_survivor(s, &d, trio_of(100));
    move(s, 0, 101);
    settled(s);
    key_append(s, 0);
    pass(s, 1000);
    d.safe_bytes[0] = s->bed->keys[0].want.len;
    stop_survivor(s, &d, trio_of(101));
    take_snapshot(s, &d);
    lose_majorities(s, &d);
    for (unsigned trio = 0; trio < TRIOS; trio++)
        start_survivor(s, &d, trio);
    check_all(s, &d);
    replace_machines(s, &d);
}

static void missed_group(struct sim *s)
{
    struct disaster d;
    begin(s, &d);
    stop_survivor(s, &d, CONTROLLER);
    join(s, GIDS(102));
    settled(s);
    for (unsigned m = 3; m < 5 && !s->failed; m++) {
        machine_down(s, m);
        machine_lose_disk(&s->machines[m]);
        machine_up(s, m);
        replace_member(s, m);
    }
    keys_check_append(s);
    lose_majorities(s, &d);
    start_survivor(s, &d, CONTROLLER);
    join_begin(s, 0, GIDS(102));
    bed_await(s, &s->bed->admins[0].op, "a second join");
    check(s, s->bed->admins[0].err == RGKV_EXISTS, "no new group hides the missed one");
    check_all(s, &d);
    check(s, shards_at(s, 102), "the group that the controller has missed keeps its place");
    machine_down(s, 5);
    keys_check_append(s); /* The two members that it has missed are a majority. */
    machine_up(s, 5);
    replace_machines(s, &d);
}

static bool records_append(struct sim *s, unsigned from, unsigned to, struct sim_parcel *p)
{
    struct bed_late *late = &s->bed->late;
    if (late->parcel || p->msg.kind != MSG_KV_REQUEST || p->msg.kv_request.request.op != KV_APPEND)
        return true;
    p->refs++;
    *late = (struct bed_late){.parcel = p, .from = from, .to = to};
    return true;
}

/* A request was executed in the lost changes, and a copy of it reaches the survivor. */
static void late_request(struct sim *s)
{
    struct disaster d;
    begin(s, &d);
    stop_survivor(s, &d, trio_of(100));
    s->bed->late.passes = records_append;
    key_append(s, 0);
    rename_one(s, &d, 0, NSHARDS - 1);
    lose_majorities(s, &d);
    start_survivor(s, &d, trio_of(100));
    await_recovery(s);
    check(s, s->bed->late.parcel, "the request was recorded");
    if (s->failed)
        return;
    s->bed->late.parcel->refs++;
    sim_at(s, 1,
           (struct sim_event){.kind = SIM_FRAME,
                              .who = d.survivor[trio_of(100)],
                              .from = s->bed->late.from,
                              .parcel = s->bed->late.parcel});
    pass(s, 100);
    struct buf value = {0};
    check(s, peek(s, s->bed->keys[0].name, 0, &value).data.len == d.safe_bytes[0], "it is not executed again");
    buf_release(&value);
    check_all(s, &d);
    replace_machines(s, &d);
}

/* One group loses the redirect of a directory that stays in the other group, and the release of an older redirect. */
static void lost_redirects(struct sim *s)
{
    struct disaster d;
    char made[NAME_BYTES], old[NAME_BYTES], new[NAME_BYTES];
    begin(s, &d);
    name_in(NSHARDS - 1, "d", 0, made);
    name_in(0, "d", 1, old);
    name_in(1, "d", 2, new);
    check(s, !bed_request(s, 1, &(struct kv_request){.op = KV_MKDIR, .key = bytes_str(made), .mode = 0755}), "mkdir");
    check(s, !rename_file(s, made, old), "the directory gets a name of the other group");
    pass(s, 1000);
    stop_survivor(s, &d, trio_of(100));
    check(s, !rename_file(s, old, new), "the directory gets another one");
    pass(s, 1000);
    lose_majorities(s, &d);
    start_survivor(s, &d, trio_of(100));
    check_all(s, &d);
    struct kv_request q = {.op = KV_STAT, .key = bytes_str(new)};
    check(s, !bed_request(s, 4, &q), "the directory is found by its new name");
    q.key = bytes_str(old);
    check(s, bed_request(s, 4, &q) == RGKV_NOT_FOUND, "its old name is free");
    check(s, !bed_request(s, 4, &(struct kv_request){.op = KV_RMDIR, .key = bytes_str(new)}), "it can be removed");
    put_file(s, new);
    replace_machines(s, &d);
}

/* The survivor has a rename open that has ended since. A later rename has made the target forget its outcome. */
static void reopened_rename(struct sim *s)
{
    struct disaster d;
    char from[NAME_BYTES], to[NAME_BYTES];
    begin(s, &d);
    file_name(&d, 0, d.renames[0]++, from);
    name_in(NSHARDS - 1, "r", 0, to);
    group_crash(s, GIDS(101));
    struct kv_request q = {.op = KV_RENAME, .key = bytes_str(from), .key2 = bytes_str(to)};
    struct sim_op *o = &s->bed->request_op;
    o->busy = true;
    client_submit(s->callers[1].client, &(struct client_request){.kind = CLIENT_KV, .tag = o, .kv = &q}, s->now_us);
    caller_drain(s, &s->callers[1]);
    pass(s, 1000);
    check(s, server_of(s, 0) && kv_intent_at(server_of(s, 0), 0), "the rename is open");
    stop_survivor(s, &d, trio_of(100));
    group_start(s, GIDS(101));
    bed_await(s, o, "the rename");
    rename_one(s, &d, 0, NSHARDS - 1);
    lose_majorities(s, &d);
    start_survivor(s, &d, trio_of(100));
    check_all(s, &d);
    put_file(s, from);
    replace_machines(s, &d);
}

const struct scenario scenarios_recovery[] = {
    {"M1", "Survivors that lag recover, and later others", 12, 4000, SCRIPT(twice_at_random), .extra_s = 180},
    {"M2", "A shard whose arrival was missed continues with the old holder's copy", 12, 4000, SCRIPT(old_holders_copy)},
    {"M3", "A recovery takes the newest copy of a shard", 12, 4000, SCRIPT(newer_copy)},
    {"M4", "A recovered controller adopts a group and members that it has missed", 12, 4000, SCRIPT(missed_group)},
    {"M5", "A lost request is not executed again", 12, 4000, SCRIPT(late_request)},
    {"M6", "A renamed directory is found although its redirect was lost", 12, 4000, SCRIPT(lost_redirects)},
    {"M7", "A rename that a recovery has opened again ends", 12, 4000, SCRIPT(reopened_rename)},
    {0},
};
