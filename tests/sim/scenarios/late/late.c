#include "tests/sim/scenarios/late/late.h"

#include <limits.h>
#include <stdio.h>

void deliver_again(struct sim *s)
{
    struct bed_late *late = &s->bed->late;
    check(s, late->parcel, "a frame was recorded");
    if (s->failed)
        return;
    sim_at(s, 1, (struct sim_event){.kind = SIM_FRAME, .who = late->to, .from = late->from, .parcel = late->parcel});
    late->parcel = NULL;
    pass(s, 100);
}

void record(struct sim *s, unsigned from, unsigned to, struct sim_parcel *p)
{
    struct bed_late *late = &s->bed->late;
    if (late->parcel)
        return;
    p->refs++;
    late->parcel = p;
    late->from = from;
    late->to = to;
}

bool idle_group(struct sim *s)
{
    struct bed_late *late = &s->bed->late;
    join(s, GIDS(GROUP));
    settled(s);
    keys_choose(s, 1);
    keys_put(s, 10);
    pass(s, 1000);
    late->leader = leader_machine(s, GROUP);
    check(s, late->leader != UINT_MAX, "the group has a leader");
    late->follower = 3 + (late->leader + 1) % 3;
    return !s->failed;
}

bool is_of_group(const struct sim_parcel *p) { return p->msg.kind == MSG_RAFT && p->msg.raft.envelope.gid == GROUP; }

struct node_replica_info replica_of(const struct sim *s, unsigned machine)
{
    struct node_replica_info i;
    for (unsigned k = 0; s->machines[machine].node && node_replica_info(s->machines[machine].node, k, &i); k++)
        if (i.gid == GROUP)
            return i;
    return (struct node_replica_info){0};
}

bool has_leader(struct sim *s) { return leader_machine(s, GROUP) != UINT_MAX; }

void replace_leader(struct sim *s)
{
    machine_down(s, s->bed->late.leader);
    within(s, 20000, has_leader, "another leader is elected");
}

bool nothing_commits(struct sim *s, unsigned from, unsigned to, struct sim_parcel *p)
{
    if (is_of_group(p) && to == s->bed->late.follower && p->msg.raft.message.n_entries)
        record(s, from, to, p);
    return !is_of_group(p) || to != s->bed->late.leader;
}

bool group_is_silent(struct sim *s, unsigned from, unsigned to, struct sim_parcel *p) { return !is_of_group(p); }

uint64_t last_index(const struct sim *s, unsigned machine)
{
    struct raft_status status;
    raft_status(replica_of(s, machine).raft, &status);
    return status.last_index;
}

const struct sim_durable *log_of(struct sim *s, unsigned machine)
{
    return &disk_stored(&s->machines[machine], replica_of(s, machine).replica)->durable;
}

bool followers_get_no_views(struct sim *s, unsigned from, unsigned to, struct sim_parcel *p)
{
    return p->msg.kind != MSG_VIEW || to < 3 || to >= 6 || to == s->bed->late.leader;
}

bool leader_has(struct sim *s, uint32_t shard, enum kv_shard_state state)
{
    struct kv_shard_status status;
    if (!has_leader(s))
        return false;
    kv_shard_status(replica_of(s, leader_machine(s, GROUP)).kv, shard, &status);
    return status.state == state;
}

bool leader_is_cut_off(struct sim *s, unsigned from, unsigned to, struct sim_parcel *p)
{
    unsigned leader = s->bed->late.leader;
    return is_of_group(p) ? from != leader && to != leader : followers_get_no_views(s, from, to, p);
}

bool has_other_leader(struct sim *s) { return has_leader(s) && leader_machine(s, GROUP) != s->bed->late.leader; }

bool entries_are_lost(struct sim *s, unsigned from, unsigned to, struct sim_parcel *p)
{
    return !is_of_group(p) || p->msg.raft.message.kind != RAFT_APPEND;
}

bool only_follower_campaigns(struct sim *s, unsigned from, unsigned to, struct sim_parcel *p)
{
    return !is_of_group(p) || p->msg.raft.message.kind != RAFT_PRE_VOTE || from == s->bed->late.follower;
}

bool follower_gets_no_entries(struct sim *s, unsigned from, unsigned to, struct sim_parcel *p)
{
    return to != s->bed->late.follower || entries_are_lost(s, from, to, p);
}

bool has_recorded(struct sim *s) { return s->bed->late.parcel; }

void name_in_shard(const struct sim *s, uint32_t shard, char name[NAME_BYTES])
{
    unsigned n = 0;
    do
        snprintf(name, NAME_BYTES, "n%u", n++);
    while (kv_key_shard(bytes_str(name), s->nshards) != shard);
}

void expect_op(struct sim *s, unsigned caller, enum kv_op op, const char *key, const char *key2, enum rgkv_err want)
{
    struct kv_request q = {.op = op, .key = bytes_str(key), .key2 = bytes_str(key2), .mode = 0755};
    enum rgkv_err err = bed_request(s, caller, &q);
    if (err != want)
        sim_fail(s, "%s %s %s: %s, expected %s", kv_op_name(op), key, key2, rgkv_err_name(err), rgkv_err_name(want));
}

static bool records_request(struct sim *s, unsigned from, unsigned to, struct sim_parcel *p)
{
    const struct msg *m = &p->msg;
    if (m->kind == MSG_KV_REQUEST && m->kv_request.request.op == s->bed->late.op && to == leader_machine(s, GROUP))
        record(s, from, to, p);
    return true;
}

void record_next(struct sim *s, enum kv_op op)
{
    s->bed->late.op = op;
    s->bed->late.passes = records_request;
}

bool has_newest_format(struct sim *s)
{
    unsigned leader = leader_machine(s, GROUP);
    return leader != UINT_MAX && kv_format(replica_of(s, leader).kv) == FORMAT_NEWEST;
}
