/* Local reads (V14, P150). A *probe* is one local read that bypasses the client engine, so the test chooses the
 * machine. */
#include <limits.h>

#include "ctrl/verify/record.h"
#include "kv/lock/fence.h"
#include "kv/volume/batch.h"
#include "rows/rows.h"
#include "store/table_mem.h"
#include "tests/sim/bed.h"
#include "tests/sim/credentials/gates.h"
#include "tests/sim/credentials/model.h"
#include "tests/sim/extents/rig.h"
#include "tests/sim/outages.h"
#include "tests/sim/verification.h"
#include "tests/sim/volumes/model.h"

#define GROUP 100u
#define FIRST_MACHINE 3u /* Of GROUP. */
#define DELAY_US 200u    /* Of a frame, at most. */
#define FILE_SLOT 1u

static void quicken(struct sim *s)
{
    s->network.delay_min_us = DELAY_US / 2;
    s->network.delay_max_us = DELAY_US;
}

static unsigned follower_of(struct sim *s, uint64_t gid)
{
    unsigned first = FIRST_MACHINE + 3 * (unsigned)(gid - GROUP), leader = leader_machine(s, gid);
    check(s, leader != UINT_MAX, "the group has a leader");
    return s->failed ? first : first + (leader - first + 1 + draw(s, 2)) % 3;
}

/* Cuts or restores the links between the machine and all other nodes. Clients still reach the machine. */
static void cut_from_nodes(struct sim *s, unsigned machine, bool cut)
{
    for (unsigned i = 0; i < s->n_machines; i++)
        s->network.cut[i][machine] = s->network.cut[machine][i] = cut && i != machine;
}

/* ---- probes ---- */

struct owner { /* A client that sends the requests of an owner, and no renewals. */
    struct sim_caller *caller;
    uint64_t gid, client, dir;
    uint32_t shard;
    struct kv_local_read local;
};

static struct prober {
    struct sim_caller *caller;
    uint64_t id;
    enum rgkv_err err; /* PENDING: there is no reply yet. */
} prober;

static void probe_replied(struct sim *s, struct sim_caller *c, unsigned from, const struct msg *m)
{
    if (m->id == prober.id)
        prober.err = m->kind == MSG_REFUSED ? m->refused.err : m->kv_reply.err;
}

static void prober_new(struct sim *s, const uint8_t *key)
{
    prober = (struct prober){.caller = call_caller_new(s, key), .id = UINT32_MAX};
    prober.caller->on_frame = probe_replied;
}

static enum rgkv_err probe(struct sim *s, unsigned machine, uint64_t gid, const struct kv_request *q)
{
    struct buf frame = {0};
    struct msg m = {.kind = MSG_KV_REQUEST, .id = ++prober.id, .kv_request = {gid, *q}};
    msg_encode(&m, &frame);
    prober.err = RGKV_PENDING;
    network_send(s, SIM_MACHINES_MAX + prober.caller->index, machine, buf_bytes(&frame));
    buf_release(&frame);
    for (unsigned i = 0; i < 2000 && !s->failed && prober.err == RGKV_PENDING; i++)
        sim_until(s, s->now_us + DELAY_US / 4, NULL);
    check(s, prober.err != RGKV_PENDING, "a local read gets a reply within 100 ms");
    return prober.err;
}

static bool is_served(struct sim *s, unsigned machine, const struct owner *o)
{
    uint8_t key[KEY_NUMBER_BYTES];
    const struct kv_request q = {
        .op = KV_LIST, .client = o->client, .shard = o->shard, .key = key_for_ino(o->dir, key), .local = o->local};
    return !probe(s, machine, o->gid, &q);
}

/* Unlike bed_request(), this returns right after the reply, before a heartbeat can have told the followers of the
 * commit. */
static struct kv_attr request(struct sim *s, const struct owner *o, const struct kv_request *q, const char *what)
{
    struct call call = {0};
    if (!s->failed)
        call_begin(s, o->caller, &call, q, 10 * US_PER_S);
    while (!s->failed && call.busy)
        sim_until(s, s->now_us + DELAY_US, NULL);
    check(s, !call.err, what);
    struct kv_attr attr = call.attr;
    call_release(&call);
    return attr;
}

static void store_batch(struct sim *s, struct owner *o)
{
    uint8_t key[KEY_NUMBER_BYTES];
    struct buf data = {0};
    batch_head_put(&data, &(struct batch_head){.token = o->local.token, .number = ++o->local.batch});
    struct kv_request q = {.op = KV_VOLUME_BATCH, .key = key_for_ino(o->dir, key), .data = buf_bytes(&data)};
    request(s, o, &q, "a batch is stored");
    buf_release(&data);
}

static struct kv_attr on_volume(struct sim *s, const struct owner *o, enum kv_op op, const char *what)
{
    return request(s, o, &(struct kv_request){.op = op, .key = bytes_str(VOLUME_NAME), .mode = 0755}, what);
}

static struct owner take(struct sim *s)
{
    struct owner o = {.caller = call_caller_new(s, NULL), .shard = kv_key_shard(bytes_str(VOLUME_NAME), s->nshards)};
    struct kv_attr taken = on_volume(s, &o, KV_VOLUME_TAKE, "the volume is taken");
    o.client = client_id(o.caller->client);
    o.dir = taken.ino;
    o.local.token = taken.version;
    o.gid = s->failed ? GROUP : caller_newest_view(s)->shards[o.shard].holder;
    store_batch(s, &o);
    return o;
}

static struct owner begin_with_probes(struct sim *s)
{
    join(s, s->n_machines > 6 ? GIDS(GROUP, GROUP + 1) : GIDS(GROUP));
    settled(s);
    pass(s, 2000);
    quicken(s);
    prober_new(s, NULL);
    struct kv_request q = {.op = KV_MKDIR, .key = bytes_str(VOLUME_NAME), .mode = 0755};
    check(s, !bed_request(s, 1, &q), "the directory is made");
    struct owner o = take(s);
    pass(s, 200);
    return o;
}

/* ---- the replica's conditions ---- */

static void replica_lags(struct sim *s)
{
    struct owner o = begin_with_probes(s), other = o;
    unsigned follower = follower_of(s, GROUP);
    for (unsigned i = 0; i < 20; i++) {
        store_batch(s, &o);
        check(s, is_served(s, follower, &o), "a follower learns of a commit without waiting for a heartbeat");
    }
    other.client++;
    check(s, !is_served(s, follower, &other), "a token counts only for its client");
    cut_from_nodes(s, follower, true);
    check(s, is_served(s, follower, &o), "a follower needs no other node");
    store_batch(s, &o);
    check(s, !is_served(s, follower, &o), "a follower without the last batch refuses");
    on_volume(s, &o, KV_VOLUME_RELEASE, "the volume is released");
    struct owner next = take(s);
    check(s, !is_served(s, follower, &next), "a follower without the take refuses");
    cut_from_nodes(s, follower, false);
    pass(s, 2000);
    check(s, is_served(s, follower, &next), "the follower serves again");
    check(s, !is_served(s, follower, &o), "a token that has ended is refused");
    unsigned leader = leader_machine(s, GROUP);
    check(s, leader != UINT_MAX, "the group has a leader");
    if (s->failed)
        return;
    cut_from_nodes(s, leader, true);
    check(s, is_served(s, leader, &next), "a leader needs no round of heartbeats");
    cut_from_nodes(s, leader, false);
}

/* One follower of the source group is cut off, and never hears of the move. It must refuse reads that need a batch
 * which the target group has stored. */
static void shard_moves(struct sim *s)
{
    struct owner source = begin_with_probes(s), target = source;
    target.gid = 2 * GROUP + 1 - source.gid;
    unsigned absent = follower_of(s, source.gid), of_target = follower_of(s, target.gid);
    cut_from_nodes(s, absent, true);
    check(s, !is_served(s, of_target, &target), "a group without the shard refuses");
    move(s, source.shard, target.gid);
    for (unsigned i = 0; i < 5000 && !s->failed && !is_served(s, of_target, &target); i++)
        pass(s, 1);
    check(s, !prober.err, "the target serves");
    check(s, s->failed || !is_served(s, leader_machine(s, source.gid), &source), "the source has ceased by then");
    store_batch(s, &target);
    source.local = target.local;
    check(s, is_served(s, of_target, &target), "the target serves later batches");
    check(s, !is_served(s, absent, &source), "a replica that has missed the move does not");
    cut_from_nodes(s, absent, false);
    settled(s);
}

static void replica_is_rebuilt(struct sim *s)
{
    struct owner o = begin_with_probes(s);
    unsigned follower = follower_of(s, GROUP), closed = 0;
    struct owner early = o;
    struct node_replica_info r;
    machine_down(s, follower);
    keys_choose(s, 3);
    for (unsigned i = 0; i < 20; i++)
        keys_put(s, 3000);
    store_batch(s, &o);
    pass(s, 3000);
    machine_up(s, follower);
    for (unsigned i = 0; i < 20000 && !s->failed; i++) {
        bool was_closed = node_replica_info(s->machines[follower].node, 0, &r) && r.raft && !r.kv;
        bool served = is_served(s, follower, closed ? &o : &early);
        bool is_closed = node_replica_info(s->machines[follower].node, 0, &r) && r.raft && !r.kv;
        check(s, !(was_closed && is_closed && served), "a replica refuses while its table is replaced");
        closed += is_closed;
        if (closed && served)
            return;
    }
    sim_fail(s, "the replica %s", closed ? "does not serve after its rebuild" : "is not rebuilt");
}

static bool run_has_ended(struct sim *s) { return verification_record(s) && !verification_record(s)->running; }

static void verify(struct sim *s, uint64_t damaged_member)
{
    s->damaged_member = damaged_member;
    check(s, !bed_command(s, &(struct ctrl_command){.op = CTRL_VERIFY, .verify.action = VERIFY_START}), "a run starts");
    within(s, 120000, run_has_ended, "the run ends");
    pass(s, 500);
}

static void replica_is_faulty(struct sim *s)
{
    struct owner o = begin_with_probes(s);
    unsigned follower = follower_of(s, GROUP);
    struct node_replica_info r = {0};
    check(s, !s->failed && node_replica_info(s->machines[follower].node, 0, &r), "the machine has a replica");
    verify(s, r.member);
    for (unsigned i = FIRST_MACHINE; i < FIRST_MACHINE + 3; i++)
        check(s, is_served(s, i, &o) == (i != follower), "only the faulty replica refuses");
    for (unsigned i = 0; i < FIRST_MACHINE; i++)
        machine_down(s, i);
    s->damaged_member = 0; /* A start may repeat the checks, and a node reports damage that it has seen itself. */
    machine_down(s, follower);
    machine_up(s, follower);
    pass(s, 2000);
    check(s, !is_served(s, follower, &o), "it refuses after a restart without the controller");
    for (unsigned i = 0; i < FIRST_MACHINE; i++)
        machine_up(s, i);
    pass(s, 8000);
    check(s, !is_served(s, follower, &o), "the controller has stored the mark");
    verify(s, 0);
    check(s, is_served(s, follower, &o), "it serves once a run has found it sound");
}

/* Two of three members are lost, and the survivor lacks the last batch. The group is recovered from the survivor, and
 * must never serve a read that needs the lost batch. The recovery also ends the old owner's token. */
static void majority_is_lost(struct sim *s)
{
    struct owner old = begin_with_probes(s), lost = old;
    unsigned survivor = follower_of(s, GROUP);
    pass(s, 2000);
    machine_down(s, survivor);
    store_batch(s, &lost);
    for (unsigned i = FIRST_MACHINE; i < FIRST_MACHINE + 3; i++)
        if (i != survivor)
            machine_down(s, i);
    pass(s, 3000);
    if (s->failed)
        return;
    truth_rewind(s, GROUP);
    machine_give_up(s, &s->machines[survivor], FIRST_MACHINE, 3, survivor);
    machine_up(s, survivor);
    for (unsigned i = 0; i < 1000; i++) {
        check(s, !is_served(s, survivor, &lost), "the survivor never serves a lost batch");
        pass(s, 10);
    }
    settled(s);
    check(s, !is_served(s, survivor, &old), "the new life has ended the token");
    struct owner next = take(s);
    check(s, next.local.token != old.local.token && is_served(s, survivor, &next), "a new owner is served");
}

/* ---- reads that name a version ---- */

#define SHARED_DIR "shared"
#define SHARED_FILE SHARED_DIR "/file"

/* Changes SHARED_FILE, and returns a local read of the new version. The store keeps no old versions of an inline value,
 * so the file is larger than that. */
static struct kv_request change_shared_file(struct sim *s, const struct owner *o, enum kv_op op)
{
    static const uint8_t data[VALUE_INLINE_BYTES + 1];
    const struct bytes key = bytes_str(SHARED_FILE);
    const struct kv_request change = {.op = op, .key = key, .data = bytes_of(data, sizeof data)};
    const struct kv_attr a = request(s, o, &change, "a file is written");
    return (struct kv_request){.op = KV_GET,
                               .flags = KV_IF_INO | KV_MUST_EXIST,
                               .shard = kv_key_shard(key, s->nshards),
                               .key = key,
                               .ino = a.ino,
                               .length = 1,
                               .local.version = a.version};
}

static struct owner begin_with_shared_dir(struct sim *s)
{
    const struct owner o = begin_with_probes(s);
    request(s, &o, &(struct kv_request){.op = KV_MKDIR, .key = bytes_str(SHARED_DIR)}, "the shared directory is made");
    return o;
}

static void version_is_exact(struct sim *s)
{
    const struct owner o = begin_with_shared_dir(s);
    const unsigned follower = follower_of(s, GROUP);
    const struct kv_request replaced = change_shared_file(s, &o, KV_PUT);
    check(s, !probe(s, follower, GROUP, &replaced), "a follower learns of a commit without waiting for a heartbeat");
    const struct kv_request extended = change_shared_file(s, &o, KV_PUT), newest = change_shared_file(s, &o, KV_APPEND);
    check(s, !probe(s, follower, GROUP, &newest), "it serves the newest version");
    check(s, !probe(s, follower, GROUP, &replaced), "it serves a replaced version");
    check(s, probe(s, follower, GROUP, &extended) == RGKV_STALE, "it does not serve a longer version instead");

    struct buf fence = {0};
    struct kv_request fenced = newest;
    fence_put(&fence, &(struct fence){.client = o.client, .file_token = 1});
    fenced.fence = buf_bytes(&fence);
    check(s, probe(s, follower, GROUP, &fenced) == RGKV_FENCED, "it refuses a read under a lock that it does not know");
    buf_release(&fence);

    cut_from_nodes(s, follower, true);
    const struct kv_request missed = change_shared_file(s, &o, KV_PUT);
    check(s, probe(s, follower, GROUP, &missed) == RGKV_BUSY, "a follower that lags says so");
    check(s, !probe(s, follower, GROUP, &newest), "it still serves the versions that it has");
    cut_from_nodes(s, follower, false);
}

/* ---- credentials ---- */

static void prober_connects(struct sim *s, unsigned machine, const uint8_t *key)
{
    prober_new(s, key);
    while (!s->failed && gate_connect(s, &s->machines[machine], prober.caller) == GATE_PENDING)
        pass(s, 1);
    check(s, gate_is_connected(s, &s->machines[machine], prober.caller), "the credential is admitted");
}

static void gate_of_follower(struct sim *s)
{
    struct owner o = begin_with_shared_dir(s);
    const struct kv_request versioned = change_shared_file(s, &o, KV_PUT);
    struct sim_caller *of_nodes = &s->callers[s->n_callers];
    credentials_begin(s);
    struct sim_credentials *z = s->credentials;
    z->requests_left = 0;
    for (unsigned kind = 0; kind < CHORES; kind++)
        z->chores[kind].over = true;
    unsigned follower = follower_of(s, GROUP);
    prober_connects(s, follower, z->tenants[WRITER].key);
    for (unsigned i = 0; i < 3; i++) { /* The first read only starts the search for the credential's directory. */
        check(s, !is_served(s, follower, &o), "a follower confines a credential to its directory");
        check(s, probe(s, follower, GROUP, &versioned), "it also confines a read that names a version");
        pass(s, 100);
    }
    prober_connects(s, follower, credentials_key_for_all(s));
    pass(s, 3000);
    check(s, is_served(s, follower, &o), "a credential reads locally");
    check(s, !probe(s, follower, GROUP, &versioned), "it also reads a version locally");
    outage_cut(s, &of_nodes[follower], ALL_MACHINES, ALL_MACHINES);
    pass(s, 1001);
    check(s, !is_served(s, follower, &o), "a node that cannot read the list of keys refuses");
    outage_cut(s, &of_nodes[follower], 0, 0);
    pass(s, 5000);
    check(s, is_served(s, follower, &o), "it serves again with a new list");
}

/* ---- the owner ---- */

/* Returns how many of the reads were local. The model checks their bytes. */
static uint64_t read_often(struct volume_mount *m, unsigned times, uint64_t within_us, const char *what)
{
    struct sim *s = m->sim;
    uint64_t before = s->counts.local_reads, began_us = s->now_us;
    for (unsigned i = 0; i < times; i++)
        owner_calls(m, (struct model_call){{VOLUME_READ, .length = 3}, .file = FILE_SLOT});
    check(s, s->now_us - began_us <= within_us, what);
    return s->counts.local_reads - before;
}

static void write_and_sync(struct volume_mount *m, const char *three_bytes)
{
    struct blob *data = blob_new(bytes_str(three_bytes));
    owner_calls(m, (struct model_call){{VOLUME_WRITE, .length = 3}, .file = FILE_SLOT, .data = data});
    owner_calls(m, (struct model_call){{VOLUME_SYNC}, .file = FILE_SLOT});
}

static void local_node_fails(struct sim *s)
{
    struct volume_mount *m = begin_with_idle_owner(s);
    unsigned follower = follower_of(s, GROUP);
    struct node_replica_info r = {0};
    quicken(s);
    m->caller->local_machines = 1u << follower;
    mount_upgrade_in_place(m); /* Reconnects, so that `local_machines` takes effect. */
    owner_calls(m, (struct model_call){{VOLUME_CREATE, .mode = S_IFREG | 0644}, .created = FILE_SLOT});
    write_and_sync(m, "one");
    read_often(m, 3, US_PER_S, "the owner finds its node");
    check(s, read_often(m, 20, 40000, "reads are quick") == 20, "reads are local");

    outage_hold_frames(s, m->caller, 1u << follower, US_PER_S);
    read_often(m, 20, 60000, "a frozen node delays only three reads, and briefly");
    pass(s, 2000);
    check(s, read_often(m, 20, 40000, "reads are quick again") == 20, "the node is tried again");

    cut_from_nodes(s, follower, true);
    write_and_sync(m, "two");
    check(s, !read_often(m, 20, 60000, "a node that lags delays few reads"), "it serves none");
    cut_from_nodes(s, follower, false);

    check(s, !s->failed && node_replica_info(s->machines[follower].node, 0, &r), "the machine has a replica");
    verify(s, r.member);
    pass(s, 3000);
    check(s, !read_often(m, 20, 60000, "a refusal delays no read"), "a faulty replica serves none");
    volumes_end(s);
}

/* ---- extent reads (V17) ---- */

static void write_noise(struct volume_mount *m, uint64_t name)
{
    struct buf noise = {0};
    rig_put_noise(&noise, name, 2ul * VALUE_INLINE_BYTES);
    struct blob *data = blob_new(buf_bytes(&noise));
    buf_release(&noise);
    owner_calls(m, (struct model_call){{VOLUME_WRITE, .length = data->len}, .file = FILE_SLOT, .data = data});
    owner_calls(m, (struct model_call){{VOLUME_SYNC}, .file = FILE_SLOT});
}

static bool reads_extents(struct volume_mount *m)
{
    uint64_t before = m->caller->extents.n_verified;
    read_often(m, 20, US_PER_S, "the reads end");
    return m->caller->extents.n_verified > before;
}

/* A save may store the row whole, so this writes until the follower has an extent. A table whose cache keeps nothing
 * would give only empty maps. */
static void await_extent_reads(struct volume_mount *m, const char *what)
{
    struct sim *s = m->sim;
    bool has_read = false;
    for (unsigned i = 0; i < 20 && !has_read && !s->failed; i++) {
        for (unsigned machine = FIRST_MACHINE; machine < s->n_machines; machine++)
            table_mem_cold(s->machines[machine].stored[0].table, 0);
        write_noise(m, s->now_us);
        reads_extents(m);
        pass(s, 1500);
        has_read = reads_extents(m);
    }
    check(s, has_read, what);
}

static void extent_reads_end(struct sim *s)
{
    struct volume_mount *m = begin_with_idle_owner(s);
    unsigned follower = follower_of(s, GROUP);
    struct node_replica_info r = {0};
    quicken(s);
    m->caller->local_machines = 1u << follower;
    mount_upgrade_in_place(m);
    owner_calls(m, (struct model_call){{VOLUME_CREATE, .mode = S_IFREG | 0644}, .created = FILE_SLOT});
    await_extent_reads(m, "the owner reads extents");
    await_extent_reads(m, "it reads the new ones after an overwrite");

    cut_from_nodes(s, follower, true);
    owner_calls(m, (struct model_call){{VOLUME_SETATTR, .set = KV_SET_UID, .uid = 7}, .file = FILE_SLOT});
    owner_calls(m, (struct model_call){{VOLUME_SYNC}, .file = FILE_SLOT});
    pass(s, 1000);
    check(s, !reads_extents(m), "a replica that lags ends extent reads within a second");
    cut_from_nodes(s, follower, false);
    await_extent_reads(m, "they return with the replica");

    check(s, !s->failed && node_replica_info(s->machines[follower].node, 0, &r), "the machine has a replica");
    verify(s, r.member);
    pass(s, 1000);
    check(s, !reads_extents(m), "a failed verification ends them, too");
    volumes_end(s);
}

const struct scenario scenarios_local_reads[] = {
    {"W-local-lag", "a replica serves a local read only with its token and its batch", 6, -1, SCRIPT(replica_lags)},
    {"W-local-move", "local reads follow a shard that moves", 9, -1, SCRIPT(shard_moves)},
    {"W-local-rebuild", "a replica that is rebuilt serves no local read", 6, 2000, SCRIPT(replica_is_rebuilt)},
    {"W-local-faulty", "a replica that has failed verification serves no local read", 6, -1, SCRIPT(replica_is_faulty)},
    {"W-local-lost", "a new life of the shard ends local reads", 6, -1, SCRIPT(majority_is_lost)},
    {"W-local-version", "a replica serves exactly the named version, within the fence", 6, -1,
     SCRIPT(version_is_exact)},
    {"W-local-keys", "a follower confines local reads, and needs a new list of keys", 6, -1, SCRIPT(gate_of_follower),
     true},
    {"W-local-slow", "a local node that is frozen, lags or refuses holds no read up", 6, -1, SCRIPT(local_node_fails)},
    {"W-local-extents", "extent reads end with local reads", 6, 2000, SCRIPT(extent_reads_end), .has_extents = true},
    {0},
};
