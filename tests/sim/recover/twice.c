/* Two recoveries from one ancestor (P151): at once on both sides of a partition, and one after the other. Machines 0
 * and 1 are the survivors. The controller and the first group are on the machines 0 to 2. */
#include <stdio.h>

#include "node/internal.h"
#include "tests/sim/recover/model.h"

#define FIRST BED_FIRST_GROUP
#define SECOND (BED_FIRST_GROUP + 1) /* It has one member, and the second shard. */
#define THIRD (BED_FIRST_GROUP + 2)  /* It has one member, and at first no shard. */
#define SHARDS 2u /* As in the table of scenarios. */
#define ADMIN 0u      /* The caller of bed_command(). */
#define APART 1000u   /* Numbers that are closer would soon be given out by both histories. */
#define NAME_BYTES 16u
#define SETTLE_MS 20000u

struct identities { /* What one history has given out. */
    uint64_t history, view_version, member, snapshot;
    struct kv_attr files[SHARDS];
};

/* ---- the cluster ---- */

static void join_on(struct sim *s, uint64_t gid, unsigned first, unsigned n)
{
    struct ctrl_join_group g = {.gid = gid, .n = n};
    for (unsigned i = 0; i < n; i++)
        memcpy(g.addrs[i], s->machines[first + i].addr, ADDR_BYTES_MAX);
    check(s, !bed_command(s, &(struct ctrl_command){.op = CTRL_JOIN, .n_groups = 1, .groups = &g}), "a group joins");
    settled(s);
    pass(s, 2000);
}

/* Returns the machine's copy of the group that takes part, or NULL. */
static struct replica *current_copy(const struct sim *s, unsigned machine, uint64_t gid)
{
    const struct node *n = s->machines[machine].node;
    for (unsigned i = 0; n && i < n->n_replicas; i++)
        if (n->replicas[i]->desc.gid == gid && !n->replicas[i]->desc.old && n->replicas[i]->state == REPLICA_RUNNING)
            return n->replicas[i];
    return NULL;
}

static uint64_t member_on(const struct sim *s, unsigned machine, uint64_t gid)
{
    const struct replica *r = current_copy(s, machine, gid);
    return r ? r->desc.member : 0;
}

static uint64_t history_on(const struct sim *s, unsigned machine)
{
    const struct replica *r = current_copy(s, machine, FIRST);
    return r ? r->desc.history.id : 0;
}

static bool stores_member(const struct sim *s, unsigned machine, uint64_t member)
{
    ARRAY_FOR_EACH(const struct sim_stored, st, s->machines[machine].stored, s->machines[machine].n_stored)
        if (st->member == member && st->table && !st->table_is_deleted)
            return true;
    return false;
}

static void stop_all(struct sim *s)
{
    for (unsigned i = 0; i < s->n_machines; i++)
        machine_down(s, i);
    pass(s, 3000);
    s->histories_fork = s->bed->is_abandoned = true; /* The simulator's other checks know only one history. */
}

static void recover_on(struct sim *s, unsigned survivor)
{
    if (!s->failed)
        machine_give_up(s, &s->machines[survivor], 0, 3, survivor);
    machine_up(s, survivor);
}

static void abandon_second_group(struct sim *s)
{
    check(s, !bed_command(s, &(struct ctrl_command){.op = CTRL_ABANDON, .gid = SECOND}), "a group is abandoned");
}

static void set_cut(struct sim *s, unsigned a, unsigned b, bool is_cut)
{
    s->network.cut[a][b] = s->network.cut[b][a] = is_cut;
}

/* ---- files ---- */

static struct kv_request request_for(enum kv_op op, const char *stem, uint32_t shard, char name[static NAME_BYTES])
{
    unsigned salt = 0;
    do
        snprintf(name, NAME_BYTES, "%s%u", stem, salt++);
    while (kv_key_shard(bytes_str(name), SHARDS) != shard);
    return (struct kv_request){.op = op, .key = bytes_str(name), .mode = op == KV_MKDIR ? 0755 : 0};
}

static struct kv_attr create(struct sim *s, unsigned caller, const char *stem, uint32_t shard)
{
    char name[NAME_BYTES];
    const struct kv_request q = request_for(KV_MKDIR, stem, shard, name);
    check(s, !bed_request(s, caller, &q), "a directory is created");
    return s->bed->request_attr;
}

static bool exists(struct sim *s, unsigned caller, const char *stem)
{
    char name[NAME_BYTES];
    const struct kv_request q = request_for(KV_STAT, stem, 0, name);
    return !bed_request(s, caller, &q);
}

/* ---- on both sides ---- */

static const char *const side_stems[] = {"left", "right"};

/* Works on one side. The second group is lost, so its shard begins empty there. */
static struct identities use_side(struct sim *s, unsigned side)
{
    struct identities used = {.history = history_on(s, side)};
    const unsigned caller = caller_new(s, LIE_NONE);
    struct ctrl_command add = {.op = CTRL_ADD_MEMBER, .gid = FIRST, .addr = "absent:1"};
    set_cut(s, SIM_MACHINES_MAX + caller, !side, true);
    set_cut(s, SIM_MACHINES_MAX + ADMIN, !side, true);
    abandon_second_group(s);
    for (uint32_t shard = 0; shard < SHARDS; shard++)
        used.files[shard] = create(s, caller, side_stems[side], shard);
    check(s, !bed_command(s, &(struct ctrl_command){.op = CTRL_SNAPSHOT_TAKE, .snapshot.name = "s"}), "a snapshot");
    check(s, !bed_command(s, &add), "a member is added");
    set_cut(s, SIM_MACHINES_MAX + ADMIN, !side, false);
    if (s->failed)
        return used;
    const struct ctrl *c = current_copy(s, side, 0)->ctrl;
    const struct ctrl_group *g = ctrl_view_group(ctrl_view(c), FIRST);
    used.view_version = ctrl_view(c)->version;
    used.snapshot = ctrl_snapshots(c)->last_id;
    used.member = g->members[g->n - 1].id;
    add.op = CTRL_REMOVE_MEMBER;
    add.member = used.member;
    set_cut(s, SIM_MACHINES_MAX + ADMIN, !side, true);
    check(s, !bed_command(s, &add), "the member is removed again");
    set_cut(s, SIM_MACHINES_MAX + ADMIN, !side, false);
    return used;
}

static bool are_apart(uint64_t a, uint64_t b) { return MAX(a, b) - MIN(a, b) > APART; }

static void check_identities(struct sim *s, const struct identities *a, const struct identities *b)
{
    check(s, a->history != b->history, "two recoveries have two ids");
    check(s, a->member != b->member && are_apart(a->snapshot, b->snapshot), "the controllers give out different ids");
    check(s, a->view_version != b->view_version, "the views have different versions");
    for (uint32_t shard = 0; shard < SHARDS; shard++) {
        check(s, are_apart(a->files[shard].version, b->files[shard].version), "the revisions differ");
        check(s, are_apart(a->files[shard].ino, b->files[shard].ino), "the inode numbers differ");
    }
}

/* Asks as a descriptor does: by the number, with the name as a hint. */
static enum rgkv_err stat_by_number(struct sim *s, unsigned caller, const char *stem, uint64_t ino)
{
    char name[NAME_BYTES];
    struct kv_request q = request_for(KV_STAT, stem, kv_ino_shard(ino, SHARDS), name);
    q.flags = KV_IF_INO | KV_MUST_EXIST;
    q.ino = ino;
    return bed_request(s, caller, &q);
}

/* Both survivors start in the same microsecond. When the network returns, the later id continues. */
void recovery_on_both_sides(struct sim *s)
{
    join_on(s, FIRST, 0, 3);
    join_on(s, SECOND, 2, 1);
    stop_all(s);
    set_cut(s, 0, 1, true);
    recover_on(s, 0);
    recover_on(s, 1);
    pass(s, SETTLE_MS);
    const struct identities sides[] = {use_side(s, 0), use_side(s, 1)};
    check_identities(s, &sides[0], &sides[1]);

    const unsigned later = sides[1].history > sides[0].history, caller = caller_new(s, LIE_NONE);
    const uint64_t continues = member_on(s, later, FIRST), yields = member_on(s, !later, FIRST);
    set_cut(s, 0, 1, false);
    pass(s, 2 * SETTLE_MS);
    check(s, member_on(s, later, FIRST) == continues, "the later history continues");
    check(s, history_on(s, !later) == sides[later].history, "the other machine gets a copy of it");
    check(s, stores_member(s, !later, yields), "and keeps its own copy");
    check(s, exists(s, caller, side_stems[later]) && !exists(s, caller, side_stems[!later]), "no history is merged");
    for (uint32_t shard = 0; shard < SHARDS; shard++) {
        const uint64_t kept = sides[later].files[shard].ino, lost = sides[!later].files[shard].ino;
        check(s, !stat_by_number(s, caller, side_stems[later], kept), "a surviving file is found by its number");
        check(s, stat_by_number(s, caller, side_stems[!later], lost), "the number of a lost file finds no other");
    }
}

/* ---- one after the other ---- */

/* Sends the order with which a controller on machine 0 would retire the copy on machine 2, if that one is back. */
static void check_order_is_ignored(struct sim *s)
{
    const struct replica *r = current_copy(s, 2, FIRST);
    struct buf frame = {0};
    if (!r)
        return;
    const uint64_t member = r->desc.member;
    msg_encode(&(struct msg){.kind = MSG_RETIRE,
                             .cluster = node_cluster(s->machines[1].node),
                             .retire = {r->desc.gid, r->desc.incarnation, member}},
               &frame);
    network_send(s, 0, 2, buf_bytes(&frame));
    buf_release(&frame);
    pass(s, 1000);
    check(s, member_on(s, 2, FIRST) == member, "no order of a node that was given up is obeyed");
}

/* Machine 1 recovers, although machine 0 has done so before. Returns the member that continues. */
static uint64_t recover_again(struct sim *s)
{
    stop_all(s);
    recover_on(s, 1);
    pass(s, SETTLE_MS);
    create(s, caller_new(s, LIE_NONE), "second", 0);
    if (draw(s, 2))
        machine_up(s, 2);
    pass(s, SETTLE_MS);
    return member_on(s, 1, FIRST);
}

static void check_return_of_machine_0(struct sim *s, uint64_t continues, uint64_t yields)
{
    machine_up(s, 0);
    pass(s, 2 * SETTLE_MS);
    check(s, member_on(s, 1, FIRST) == continues, "the later history continues");
    check(s, history_on(s, 0) == history_on(s, 1), "the machine that has returned gets a copy of it");
    check(s, stores_member(s, 0, yields), "and keeps its own copy");
    const unsigned caller = caller_new(s, LIE_NONE);
    check(s, exists(s, caller, "second") && !exists(s, caller, "first"), "no history is merged");
    for (uint32_t shard = 0; shard < SHARDS; shard++)
        create(s, caller, "third", shard);
}

/* Machine 1 also has the second group, which needs no recovery there. Its history is older than machine 0's marks. */
void given_up_machine_returns(struct sim *s)
{
    join_on(s, FIRST, 0, 3);
    join_on(s, SECOND, 1, 1);
    const uint64_t yields = member_on(s, 0, FIRST);
    stop_all(s);
    recover_on(s, 0);
    pass(s, SETTLE_MS);
    abandon_second_group(s);
    create(s, caller_new(s, LIE_NONE), "first", 0);
    const uint64_t continues = recover_again(s);
    check_order_is_ignored(s);
    check_return_of_machine_0(s, continues, yields);
}

/* Machine 3 learns the marks of the first recovery, and the second one does not know that machine. */
void machine_of_lost_history_returns(struct sim *s)
{
    struct ctrl_command add = {.op = CTRL_ADD_MEMBER, .gid = FIRST};
    machine_down(s, 3);
    machine_lose_disk(&s->machines[3]);
    join_on(s, FIRST, 0, 3);
    const uint64_t yields = member_on(s, 0, FIRST);
    stop_all(s);
    recover_on(s, 0);
    machine_up(s, 3);
    pass(s, SETTLE_MS);
    create(s, caller_new(s, LIE_NONE), "first", 0);
    memcpy(add.addr, s->machines[3].addr, sizeof(add.addr));
    check(s, !bed_command(s, &add), "a member is added");
    pass(s, SETTLE_MS);
    machine_down(s, 0); /* At its start it announces the marks to the new member. */
    machine_up(s, 0);
    pass(s, SETTLE_MS);
    check(s, !s->failed && boot_epoch_is_lost(s->machines[3].node, s->machines[1].id), "its node learns the marks");
    const uint64_t continues = recover_again(s);
    machine_up(s, 3);
    pass(s, SETTLE_MS);
    check_return_of_machine_0(s, continues, yields);
}

/* ---- a shard that the other history has moved to a group that both know ---- */

static enum kv_shard_state first_shard_on(const struct sim *s, unsigned machine, uint64_t gid)
{
    const struct replica *r = current_copy(s, machine, gid);
    struct kv_shard_status status = {0};
    if (r)
        kv_shard_status(r->kv, 0, &status);
    return status.state;
}

/* Moves the first shard to `gid`, and returns as soon as the copy of `watched` on `machine` has this state. */
static void move_until(struct sim *s, uint64_t gid, unsigned machine, uint64_t watched, enum kv_shard_state state)
{
    check(s, !bed_command(s, &(struct ctrl_command){.op = CTRL_MOVE, .gid = gid}), "the shard is moved");
    for (unsigned ms = 0; ms < 4 * SETTLE_MS && !s->failed && first_shard_on(s, machine, watched) != state; ms++)
        pass(s, 1);
    check(s, first_shard_on(s, machine, watched) == state, "the move gets that far");
}

/* Machine 0 is recovered, reaches the second group on machine 3, and writes to the first shard. */
static void begin_other_history(struct sim *s)
{
    stop_all(s);
    recover_on(s, 0);
    machine_up(s, 3);
    pass(s, SETTLE_MS);
    if (s->n_machines > 4)
        check(s, !bed_command(s, &(struct ctrl_command){.op = CTRL_ABANDON, .gid = THIRD}), "a group is abandoned");
    create(s, caller_new(s, LIE_NONE), "first", 0);
}

static void found_groups(struct sim *s)
{
    join_on(s, FIRST, 0, 3);
    join_on(s, SECOND, 3, 1);
    if (s->n_machines > 4)
        join_on(s, THIRD, 4, 1);
}

/* The machines that the other history has given up still have their quorum, and write to the first shard. */
static void continue_without_recovery(struct sim *s)
{
    stop_all(s);
    for (unsigned i = 1; i < s->n_machines; i++)
        if (i != 3)
            machine_up(s, i);
    pass(s, SETTLE_MS);
    create(s, caller_new(s, LIE_NONE), "second", 0);
}

static void recover_with_second_group(struct sim *s)
{
    stop_all(s);
    recover_on(s, 1);
    machine_up(s, 3);
    pass(s, 2 * SETTLE_MS);
}

static enum rgkv_err give_up_rivals(struct sim *s, uint64_t version)
{
    return bed_command(s, &(struct ctrl_command){.op = CTRL_ACKNOWLEDGE, .epoch = version});
}

/* The survivor's copy must continue, and the second group must keep its own until the user gives that up. */
static void check_rival_is_kept(struct sim *s)
{
    const unsigned caller = caller_new(s, LIE_NONE);
    check(s, exists(s, caller, "second"), "the survivor keeps its acknowledged file");
    check(s, !exists(s, caller, "first"), "no history is merged");
    check(s, first_shard_on(s, 3, SECOND) != KV_NONE, "the other history's copy is kept");
    check(s, first_shard_on(s, 3, SECOND) != KV_SERVING, "but not served");
    if (s->failed)
        return;
    const struct ctrl_view *v = ctrl_view(current_copy(s, 1, 0)->ctrl);
    const uint64_t version = ctrl_recovery_version(v);
    check(s, give_up_rivals(s, 0) && give_up_rivals(s, version - 1), "only the order for this recovery counts");
    check(s, !bed_command(s, &(struct ctrl_command){.op = CTRL_MOVE, .gid = SECOND}), "the shard is to move there");
    pass(s, SETTLE_MS);
    check(s, first_shard_on(s, 3, SECOND) != KV_NONE && v->shards[0].holder != SECOND, "no move overwrites the rival");
    check(s, !give_up_rivals(s, version), "the user gives the rival up");
    move_until(s, SECOND, 3, SECOND, KV_SERVING);
    check(s, exists(s, caller, "second") && !exists(s, caller, "first"), "the survivor's files have moved");
}

void other_history_has_moved(struct sim *s)
{
    found_groups(s);
    begin_other_history(s);
    move_until(s, SECOND, 3, SECOND, KV_SERVING);
    continue_without_recovery(s);
    recover_with_second_group(s);
    check_rival_is_kept(s);
}

void other_history_was_moving(struct sim *s)
{
    found_groups(s);
    begin_other_history(s);
    move_until(s, SECOND, 3, SECOND, KV_PREPARED);
    continue_without_recovery(s);
    recover_with_second_group(s);
    check_rival_is_kept(s);
}

void other_history_was_moving_back(struct sim *s)
{
    found_groups(s);
    begin_other_history(s);
    move_until(s, SECOND, 3, SECOND, KV_SERVING);
    move_until(s, FIRST, 3, SECOND, KV_FROZEN);
    continue_without_recovery(s);
    recover_with_second_group(s);
    check_rival_is_kept(s);
}

/* The second group has dropped its copy again, at an epoch that the survivor has never seen. */
void other_history_has_moved_back(struct sim *s)
{
    found_groups(s);
    begin_other_history(s);
    move_until(s, SECOND, 3, SECOND, KV_SERVING);
    move_until(s, FIRST, 3, SECOND, KV_NONE);
    pass(s, 2000);
    continue_without_recovery(s);
    recover_with_second_group(s);
    check(s, !s->failed && !ctrl_recovery_runs(&s->machines[1].node->view), "the recovery ends by itself");
    check(s, !bed_command(s, &(struct ctrl_command){.op = CTRL_MOVE, .gid = SECOND}), "the shard is moved");
    pass(s, 2000);
    check(s, first_shard_on(s, 3, SECOND) == KV_SERVING, "the first attempt succeeds");
    check(s, exists(s, caller_new(s, LIE_NONE), "second"), "the survivor keeps its acknowledged file");
}

/* Both histories have revived the shard at the same epoch. */
void twin_history_has_moved(struct sim *s)
{
    found_groups(s);
    recover_with_second_group(s);
    create(s, caller_new(s, LIE_NONE), "second", 0);
    machine_up(s, 2); /* It gets a vote, so that machine 1 needs another recovery later. */
    pass(s, 2 * SETTLE_MS);
    begin_other_history(s);
    move_until(s, SECOND, 3, SECOND, KV_SERVING);
    recover_with_second_group(s);
    check_rival_is_kept(s);
}

static void move_in_both_histories(struct sim *s)
{
    found_groups(s);
    begin_other_history(s);
    move_until(s, SECOND, 3, SECOND, KV_SERVING);
    continue_without_recovery(s);
    move_until(s, THIRD, 1, FIRST, KV_NONE);
    pass(s, 2000);
}

/* The survivor's copy is served, so it is placed before the second group has reported its higher epoch. */
void both_histories_have_moved(struct sim *s)
{
    move_in_both_histories(s);
    stop_all(s);
    recover_on(s, 1);
    machine_up(s, 4);
    pass(s, SETTLE_MS);
    machine_up(s, 3);
    pass(s, 2 * SETTLE_MS);
    check_rival_is_kept(s);
}

void only_other_history_has_shard(struct sim *s)
{
    move_in_both_histories(s);
    recover_with_second_group(s);
    check(s, !bed_command(s, &(struct ctrl_command){.op = CTRL_ABANDON, .gid = THIRD}), "a group is abandoned");
    pass(s, SETTLE_MS);
    check(s, exists(s, caller_new(s, LIE_NONE), "first"), "the only copy continues");
    check(s, !s->failed && !ctrl_recovery_runs(&s->machines[1].node->view), "the recovery ends by itself");
}
