/* The moments that seeds rarely meet. The checks of volumes.h hold throughout.
 *
 * A *sweep* lets a fault strike at each moment of a few batches. The seed selects their numbers, so that the seeds 1 to
 * 25 together cover the first hundred. */
#include <stdio.h>

#include "client/cache/caching.h"
#include "kv/lifetime.h"
#include "kv/lock/protocol.h"
#include "kv/machine.h"
#include "kv/usage/names.h"
#include "tests/sim/bed.h"
#include "tests/sim/outages.h"
#include "tests/sim/volumes/model.h"

#define SWEEP_BATCHES 4u
#define SWEEP_ROUNDS (SWEEP_BATCHES * MOMENTS)
#define SWEEP_SEEDS 25u
#define SLOW_TAKEOVER_US (13 * US_PER_S) /* With faults of the cluster. */
#define WAIT_US (15 * US_PER_S)

static void begin(struct sim *s)
{
    join(s, s->n_machines > 6 ? GIDS(100, 101) : GIDS(100));
    settled(s);
    volumes_new(s);
    s->volumes->gap_us = 15000;
    pass(s, 2000);
}

static struct volume_mount *owner_start(struct sim *s)
{
    struct volume_mount *m = mount_start(s, NEVER);
    volumes_await_owner(m, s->now_us + US_PER_S);
    return m;
}

/* The owner must still have the volume at the end, although another mount waits all the time. */
static struct volume_mount *begin_with_keeper(struct sim *s)
{
    begin(s);
    s->volumes->keeper = owner_start(s);
    mount_start(s, NEVER);
    return s->volumes->keeper;
}

static uint64_t volume_gid(struct sim *s) { return caller_newest_view(s)->shards[s->volumes->shard].holder; }

/* ---- faults of the cluster ---- */

static void shard_moves(struct volume_mount *m)
{
    struct sim *s = m->sim;
    struct ctrl_command command = {.op = CTRL_MOVE, .shard = s->volumes->shard, .gid = 201 - volume_gid(s)};
    struct other_client *o = &s->volumes->admin;
    if (!o->call.busy)
        call_admin_begin(s, o->caller, &o->call, &command);
}

static void leader_dies(struct volume_mount *m)
{
    struct sim *s = m->sim;
    unsigned leader = leader_machine(s, volume_gid(s));
    if (leader < s->n_machines)
        machine_end_soon(s, &s->machines[leader], draw(s, 2));
}

static void set_room(struct sim *s, uint64_t bytes)
{
    for (unsigned i = s->n_controllers; i < s->n_machines; i++)
        vfs_mem_set_capacity(s->machines[i].disk, vfs_mem_used(s->machines[i].disk) + bytes);
}

static void disks_fill(struct volume_mount *m)
{
    static const unsigned divisors[] = {1, 2, 4, 4}; /* Near the low-water mark, in the reserve, and below that. */
    uint64_t bytes = DISK_LOW_WATER_BYTES / divisors[draw(m->sim, ARRAY_LEN(divisors))];
    m->sim->volumes->roomy_us = NEVER;
    set_room(m->sim, bytes + draw(m->sim, 30000));
}

/* ---- sweeps ---- */

static unsigned sweep_batch(const struct sim *s, unsigned round)
{
    return 1 + SWEEP_BATCHES * (unsigned)((s->seed - 1) % SWEEP_SEEDS) + round / MOMENTS;
}

static void any_fault(struct volume_mount *m)
{
    static void (*const faults[])(struct volume_mount *) = {fault_kill, fault_freeze, fault_cut, fault_delay};
    faults[draw(m->sim, ARRAY_LEN(faults))](m);
}

/* Each round has a new owner. `meanwhile` is a fault of the cluster, or NULL. */
static void sweep_owners(struct sim *s, void (*fault)(struct volume_mount *), void (*meanwhile)(struct volume_mount *))
{
    begin(s);
    s->volumes->sound_us = meanwhile ? NEVER : s->now_us;
    struct volume_mount *next = mount_start(s, NEVER);
    for (unsigned round = 0; round < SWEEP_ROUNDS && !s->failed; round++) {
        struct volume_mount *m = next;
        strike_at(m, round % MOMENTS, sweep_batch(s, round), fault);
        volumes_await_owner(m, s->now_us + (meanwhile ? SLOW_TAKEOVER_US : TAKEOVER_US));
        set_room(s, 100 * DISK_LOW_WATER_BYTES);
        next = mount_start(s, NEVER);
        if (meanwhile == shard_moves)
            meanwhile(m);
        volumes_await_strike(s);
        if (meanwhile)
            meanwhile(m);
    }
    set_room(s, 100 * DISK_LOW_WATER_BYTES);
    volumes_await_owner(s->volumes->keeper = next, s->now_us + SLOW_TAKEOVER_US);
    pass(s, 6000);
    volumes_end(s);
}

static void owner_is_killed(struct sim *s) { sweep_owners(s, fault_kill, NULL); }
static void owner_is_frozen(struct sim *s) { sweep_owners(s, fault_freeze, NULL); }
static void owner_is_cut_off(struct sim *s) { sweep_owners(s, s->seed % 2 ? fault_delay : fault_cut, NULL); }
static void owner_fails_in_moves(struct sim *s) { sweep_owners(s, any_fault, shard_moves); }
static void owner_fails_with_leader(struct sim *s) { sweep_owners(s, any_fault, leader_dies); }
static void owner_fails_on_full_disks(struct sim *s) { sweep_owners(s, any_fault, disks_fill); }

/* One owner outlasts all rounds. */
static void sweep_one_owner(struct volume_mount *m, void (*fault)(struct volume_mount *), unsigned pause_ms)
{
    struct sim *s = m->sim;
    for (unsigned round = 0; round < SWEEP_ROUNDS && !s->failed; round++) {
        strike_at(m, round % MOMENTS, m->batches + 1 + draw(s, SWEEP_BATCHES), fault);
        volumes_await_strike(s);
        pass(s, pause_ms);
        set_room(s, 100 * DISK_LOW_WATER_BYTES);
    }
}

static void owner_is_upgraded(struct sim *s)
{
    struct volume_mount *m = begin_with_keeper(s);
    sweep_one_owner(m, mount_upgrade_in_place, 0);
    sweep_one_owner(m, mount_upgrade_in_place, 700);
    check(s, s->counts.volume_upgrades == 2 * SWEEP_ROUNDS, "each upgrade has taken place");
    volumes_end(s);
}

static void cluster_is_disturbed(struct sim *s)
{
    struct volume_mount *m = begin_with_keeper(s);
    s->volumes->gap_us = 100000;
    sweep_one_owner(m, leader_dies, 1500);
    sweep_one_owner(m, shard_moves, 500);
    for (unsigned sweeps = 0; sweeps < 3 && !s->counts.volume_refusals; sweeps++) /* The calls are random. */
        sweep_one_owner(m, disks_fill, 1500);
    check(s, s->counts.volume_refusals, "a full disk has refused a call");
    volumes_end(s);
}

/* ---- outages ---- */

static void cluster_is_down(struct sim *s)
{
    struct volume_mount *m = begin_with_keeper(s);
    for (unsigned round = 0; round < 3; round++) {
        pass(s, 500 + draw(s, 500));
        for (unsigned machine = round ? 3 : 0; machine < 6 - round / 2; machine++)
            machine_down(s, machine);
        pass(s, 9000 + draw(s, 20000));
        check(s, m->state == VOLUME_UNCONFIRMED, "calls wait while the lease is not confirmed");
        for (unsigned machine = 0; machine < 6; machine++)
            if (!s->machines[machine].node)
                machine_up(s, machine);
        pass(s, 4000);
        check(s, m->state == VOLUME_OWNED, "the owner goes on after an outage of the cluster");
    }
    volumes_end(s);
}

static void nobody_wants_it(struct sim *s)
{
    begin(s);
    struct volume_mount *m = s->volumes->keeper = owner_start(s);
    pass(s, 500);
    fault_freeze(m);
    pass(s, 15000);
    fault_cut(m);
    pass(s, 18000);
    check(s, m->state == VOLUME_OWNED, "a silent owner keeps a volume that nobody wants");
    volumes_end(s);
}

static void volume_is_passed_on(struct sim *s)
{
    begin(s);
    s->volumes->gap_us = 200000;
    struct volume_mount *m = owner_start(s), *impatient = mount_start(s, WAIT_US);
    pass(s, WAIT_US / 1000 + 1000);
    check(s, impatient->state == VOLUME_REFUSED && !impatient->token, "a second mount gives up after its time");
    s->volumes->gap_us = 15000;
    for (unsigned round = 0; round < 2 * MOMENTS && !s->failed; round++) {
        struct volume_mount *next = mount_start(s, NEVER);
        strike_at(m, round % MOMENTS, m->batches + 1 + draw(s, 20),
                  round / MOMENTS ? operator_take_away : mount_unmount);
        volumes_await_strike(s);
        volumes_await_owner(m = next, s->now_us + US_PER_S);
    }
    volumes_end(s);
}

/* ---- other clients ---- */

static enum rgkv_err request(struct sim *s, enum kv_op op, const char *key, const char *key2, const char *data)
{
    struct kv_request q = {.op = op, .key = bytes_str(key), .key2 = bytes_str(key2), .data = bytes_str(data)};
    q.mode = 0755;
    q.set = op == KV_SETATTR ? KV_SET_MODE : 0;
    return bed_request(s, 1, &q);
}

static void check_refused(struct sim *s, enum rgkv_err err, const char *what)
{
    if (err != RGKV_OWNED && err != RGKV_NOT_PERMITTED)
        sim_fail(s, "%s gives %s", what, rgkv_err_name(err));
}

static enum rgkv_err lock_file(struct sim *s, const char *key, uint64_t ino)
{
    struct buf data = {0};
    struct lock_want want = {.id = 1, .range = {0, 9, LOCK_EXCLUSIVE}};
    lock_update_put(&data, &(struct lock_update){.ino = ino, .root_epoch = 1, .n_wants = 1, .wants = {want}});
    struct kv_request q = {.op = KV_LOCK, .key = bytes_str(key), .flags = KV_IF_INO, .ino = ino};
    q.data = buf_bytes(&data);
    enum rgkv_err err = bed_request(s, 1, &q);
    buf_release(&data);
    return err;
}

/* Tries other names until one lies in the volume's shard, because only such a name can be exchanged with the volume. */
static void directory_stays(struct sim *s)
{
    bool is_near = false;
    for (unsigned n = 0; !is_near; n++) {
        char other[16];
        snprintf(other, sizeof(other), "top%u", n);
        is_near = kv_key_shard(bytes_str(other), s->nshards) == s->volumes->shard;
        check_refused(s, request(s, KV_RENAME, VOLUME_NAME, other, ""), "a rename of the volume");
        check(s, !request(s, KV_MKDIR, other, "", ""), "another directory is made");
        check(s, request(s, KV_RENAME, other, VOLUME_NAME, ""), "a rename onto the volume fails");
        check(s, request(s, KV_RENAME, other, VOLUME_NAME "/b", ""), "a rename into the volume fails");
        if (is_near)
            check_refused(s, request(s, KV_EXCHANGE, other, VOLUME_NAME, ""), "an exchange with the volume");
    }
    check(s, request(s, KV_RMDIR, VOLUME_NAME, "", ""), "the volume is not removed");
    check_refused(s, request(s, KV_SETATTR, VOLUME_NAME, "", ""), "a chmod of the volume");
}

static void others_are_refused(struct sim *s)
{
    begin(s);
    s->volumes->paused = true;
    struct volume_mount *m = owner_start(s);
    directory_stays(s);
    mount_unmount(m);
    pass(s, 500);
    check(s, !request(s, KV_PUT, VOLUME_NAME "/a", "", "value"), "a directory without an owner is an ordinary one");
    uint64_t ino = s->bed->request_attr.ino;
    check(s, !request(s, KV_XATTR_SET, VOLUME_NAME "/a", LIFETIME_TTL_XATTR, "2"), "a file gets a TTL");
    m = owner_start(s);
    check_refused(s, lock_file(s, VOLUME_NAME "/a", ino), "a lock");
    check_refused(s, request(s, KV_RENAME, VOLUME_NAME "/a", "top0/a", ""), "a rename out of the volume");
    check(s, request(s, KV_HARD_LINK, VOLUME_NAME "/a", "top0/a", ""), "a link out of the volume fails");
    pass(s, 5000);
    check(s, !request(s, KV_GET, VOLUME_NAME "/a", "", ""), "a file does not expire in a volume");
    volumes_end(s);
    pass(s, 5000);
    check(s, request(s, KV_GET, VOLUME_NAME "/a", "", "") == RGKV_NOT_FOUND, "it expires afterwards");
}

/* The target's group is down, so the rename stays open. */
static void take_waits_for_rename(struct sim *s)
{
    char target[] = "topa";
    begin(s);
    s->volumes->paused = true;
    uint64_t other = 201 - volume_gid(s);
    while (caller_newest_view(s)->shards[kv_key_shard(bytes_str(target), s->nshards)].holder != other)
        target[3]++;
    check(s, !request(s, KV_MKDIR, VOLUME_NAME, "", ""), "the directory is made");
    check(s, !request(s, KV_PUT, VOLUME_NAME "/a", "", "value"), "a file is made");
    group_crash(s, GIDS(other));
    struct kv_request q = {.op = KV_RENAME, .key = bytes_str(VOLUME_NAME "/a"), .key2 = bytes_str(target)};
    struct other_client *o = &s->volumes->admin;
    call_begin(s, o->caller, &o->call, &q, 0);
    pass(s, 300);
    struct volume_mount *m = s->volumes->keeper = mount_start(s, NEVER);
    pass(s, 500 + draw(s, 1000));
    group_start(s, GIDS(other));
    volumes_await_owner(m, s->now_us + TAKEOVER_US);
    pass(s, 3000);
    check(s, !o->call.busy && !o->call.err, "the rename ends");
    volumes_end(s);
}

/* ---- room and time ---- */

static void limit_is_reached(struct sim *s)
{
    begin(s);
    s->volumes->limited = true;
    s->volumes->file_bytes = 6000;
    check(s, !request(s, KV_MKDIR, VOLUME_NAME, "", ""), "the directory is made");
    check(s, !request(s, KV_XATTR_SET, VOLUME_NAME, USAGE_MAX_XATTR, "24K"), "it gets a limit");
    struct volume_mount *m = s->volumes->keeper = owner_start(s);
    for (unsigned sweeps = 0; sweeps < 5 && !s->counts.volume_refusals; sweeps++)
        sweep_one_owner(m, mount_upgrade_in_place, 300);
    check(s, s->counts.volume_refusals, "the limit has refused a call");
    volumes_end(s);
}

/* Not even the reserve for batches that are under way is left. */
static void disks_overflow(struct volume_mount *m)
{
    m->sim->volumes->roomy_us = NEVER;
    set_room(m->sim, DISK_LOW_WATER_BYTES / 256);
}

static void batches_find_no_space(struct sim *s)
{
    struct volume_mount *m = begin_with_keeper(s);
    s->volumes->syncs = false;
    sweep_one_owner(m, disks_overflow, 1500);
    volumes_end(s);
}

static void steady_writer(struct sim *s)
{
    begin(s);
    s->volumes->syncs = false;
    s->volumes->gap_us = 3000;
    s->volumes->file_bytes = s->seed % 2 ? 300000 : 300;
    s->volumes->keeper = owner_start(s);
    s->volumes->sound_us = s->now_us;
    pass(s, 1500);
    check(s, s->counts.volume_timed_changes > 200, "the writer makes progress");
    volumes_end(s);
}

/* ---- beside readers that die with their read leases ---- */

#define NEIGHBOUR_BYTES 8u

/* Makes a file outside the volume, in its shard. */
static void neighbour_make(struct sim *s, char name[NEIGHBOUR_BYTES], unsigned round)
{
    unsigned number = 1000 * round;
    do
        snprintf(name, NEIGHBOUR_BYTES, "n%u", number++ % 100000);
    while (kv_key_shard(bytes_str(name), s->nshards) != s->volumes->shard);
    check(s, !request(s, KV_PUT, name, "", "old"), "a neighbour is made");
}

/* A reader caches the file until `until_us`, and dies. A change of the file then holds the shard's replies (P44). */
static void replies_are_held(struct sim *s, const char *name, uint64_t until_us)
{
    struct other_client *admin = &s->volumes->admin;
    struct sim_caller *reader = call_caller_new(s, NULL);
    struct call call = {0};
    client_cache_set(reader->client, &(struct cache_options){.bytes_max = 1u << 20, .kernel = true}, s->now_us);
    while (!s->failed && (call.busy || s->now_us < until_us)) {
        if (!call.busy)
            call_begin(s, reader, &call, &(struct kv_request){.op = KV_STAT, .key = bytes_str(name)}, 0);
        pass(s, 20);
    }
    outage_kill(s, reader);
    call_release(&call);
    call_begin(s, admin->caller, &admin->call, &(struct kv_request){.op = KV_PUT, .key = bytes_str(name)}, 0);
    pass(s, 100);
    check(s, admin->call.busy, "the change waits for the dead reader");
}

static void steady_writer_beside_dead_reader(struct sim *s)
{
    char name[NEIGHBOUR_BYTES];
    begin(s);
    s->volumes->syncs = false;
    s->volumes->file_bytes = 300;
    neighbour_make(s, name, 0);
    s->volumes->keeper = owner_start(s);
    s->volumes->sound_us = s->now_us;
    replies_are_held(s, name, s->now_us + US_PER_S);
    pass(s, 3000);
    volumes_end(s);
}

/* The rounds hold the replies from 7.4 s to 9.4 s after the owner's death on. */
static void takeover_beside_dead_reader(struct sim *s)
{
    char name[NEIGHBOUR_BYTES];
    begin(s);
    struct volume_mount *m = owner_start(s);
    for (unsigned round = 0; round < 5 && !s->failed; round++) {
        struct volume_mount *next = mount_start(s, NEVER);
        neighbour_make(s, name, round);
        fault_kill(m);
        uint64_t killed_us = s->now_us;
        s->volumes->paused = true; /* The reader can delay a transaction, for which a take waits (V3). */
        replies_are_held(s, name, killed_us + 7400000 + 400000 * (uint64_t)round + draw(s, 400000));
        volumes_await_owner(m = next, killed_us + TAKEOVER_US);
        s->volumes->paused = false;
        pass(s, 2500);
    }
    volumes_end(s);
}

/* ---- beside the disk and the network ---- */

void owner_calls(struct volume_mount *m, struct model_call c)
{
    if (!m->sim->failed)
        program_begin(m, m->programs, &c);
    while (!m->sim->failed && m->programs->busy) {
        mount_run(m);
        pass(m->sim, 1);
    }
}

struct volume_mount *begin_with_idle_owner(struct sim *s)
{
    begin(s);
    s->volumes->paused = true;
    s->volumes->syncs = false;
    struct volume_mount *m = owner_start(s);
    while (!s->failed && m->options.cache_bytes < 64u << 10) { /* A call that loads a file would end the batch. */
        mount_unmount(m);
        m = owner_start(s);
    }
    return m;
}

static void table_cache_first_row(struct sim *s, struct table *t, struct rowkey prefix)
{
    struct rowkey end = rowkey_end(prefix);
    cache_remove(t);
    cache_add(t);
    struct table_iter *i = table_iter(t, NULL, rowkey_bytes(&prefix), rowkey_bytes(&end));
    check(s, t->ops->iter_next(i), "the table has the names");
    t->ops->iter_free(i);
}

/* Each table gets a guard (cache.c) that has cached the first row with the prefix, and nothing behind it. */
static void cache_first_row(struct volume_mount *m, struct rowkey prefix)
{
    struct sim *s = m->sim;
    struct node_replica_info r;
    mount_run(m);
    pass(s, 1000);
    keys_choose(s, 1);
    for (unsigned i = 0; i < 20; i++) /* The nodes save their rows. */
        keys_put(s, 1000);
    pass(s, 2000);
    for (unsigned i = s->n_controllers; i < s->n_machines && !s->failed; i++)
        if (node_replica_info(s->machines[i].node, 0, &r))
            table_cache_first_row(s, r.kv->rows.table, prefix);
}

static void owner_sends_both(struct volume_mount *m, struct model_call first, struct model_call second)
{
    uint64_t batches = m->batches;
    owner_calls(m, first);
    owner_calls(m, second);
    mount_run(m);
    pass(m->sim, 1000);
    check(m->sim, m->batches == batches + 1, "one batch has both changes");
}

/* The probe of the second change needs only the first name. The change itself finds that one gone. */
static void first_name_goes(struct sim *s)
{
    const unsigned file = 1;
    struct volume_mount *m = begin_with_idle_owner(s);
    owner_calls(m, (struct model_call){{VOLUME_CREATE, .mode = S_IFREG | 0644}, .created = file});
    owner_calls(m, (struct model_call){{VOLUME_LINK}, .file = file, .name2 = 1});
    cache_first_row(m, row_alias(s->volumes->shard, mount_files(m)->files[file].stat.ino, BYTES_EMPTY));
    owner_sends_both(m, (struct model_call){{VOLUME_RENAME}, .name2 = 2},
                     (struct model_call){{VOLUME_FALLOCATE, .length = 100}, .file = file});
    volumes_end(s);
}

/* The probe of the second change stops at the directory's child. The seed selects how the two of them go. */
static void last_child_goes(struct sim *s)
{
    const unsigned dir = 1;
    const struct model_call of_child[] = {{{VOLUME_UNLINK}, .file = dir}, {{VOLUME_RENAME}, .file = dir, .name2 = 2}};
    const struct model_call of_dir[] = {{{VOLUME_RMDIR}}, {{VOLUME_RENAME}, .name = 1}};
    uint8_t prefix[KEY_NUMBER_BYTES];
    struct volume_mount *m = begin_with_idle_owner(s);
    owner_calls(m, (struct model_call){{VOLUME_CREATE, .mode = S_IFDIR | 0755}, .created = dir});
    owner_calls(m, (struct model_call){{VOLUME_CREATE, .mode = S_IFDIR | 0755}, .name = 1, .created = 2});
    owner_calls(m, (struct model_call){{VOLUME_CREATE, .mode = S_IFREG | 0644}, .file = dir, .created = 3});
    cache_first_row(m, row_children(s->volumes->shard, key_for_ino(mount_files(m)->files[dir].stat.ino, prefix)));
    owner_sends_both(m, of_child[s->seed % 2], of_dir[s->seed / 2 % 2]);
    volumes_end(s);
}

/* The pieces are as small, and the frames as slow, as a seed with volumes can draw them. */
static void slowest_move(struct sim *s)
{
    s->chunk_bytes = SIM_BUSY_CHUNK_BYTES_MIN;
    group_crash(s, GIDS(100, 101));
    group_start(s, GIDS(100, 101));
    begin(s);
    s->network.delay_max_us = 5300;
    s->volumes->file_bytes = 300;
    s->volumes->keeper = owner_start(s);
    pass(s, 40000);
    move(s, s->volumes->shard, 201 - volume_gid(s));
    settled(s);
    volumes_end(s);
}

/* Another program takes nearly all of the disks, so the removal waits behind the write-back. */
static void room_is_taken(struct sim *s)
{
    const unsigned file = 1;
    struct volume_mount *m = begin_with_idle_owner(s); /* With a tiny cache the kernel would forget the file. */
    owner_calls(m, (struct model_call){{VOLUME_CREATE, .mode = S_IFREG | 0644}, .created = file});
    owner_calls(m, (struct model_call){{VOLUME_FALLOCATE, VOLUME_RESERVE, .length = 100}, .file = file});
    owner_calls(m, (struct model_call){{VOLUME_SYNC}});
    set_room(s, DISK_LOW_WATER_BYTES / 8);
    pass(s, 3000);
    s->volumes->starved_us = s->now_us;
    struct blob *page = blob_new(bytes_str("x"));
    owner_calls(m, (struct model_call){{VOLUME_WRITE, VOLUME_WRITE_BACK, .length = 1}, .file = file, .data = page});
    owner_calls(m, (struct model_call){{VOLUME_UNLINK}});
    mount_run(m);
    pass(s, 62000);
    check(s, m->state == VOLUME_LOST && !s->volumes->owner, "the volume is lost and released");
    check(s, !request(s, KV_DELETE, VOLUME_NAME "/a", "", ""), "another client can delete");
    set_room(s, 100 * DISK_LOW_WATER_BYTES);
    s->volumes->keeper = owner_start(s);
    volumes_end(s);
}

const struct scenario scenarios_volumes[] = {
    {"W1", "the owner of a volume is killed at each batch", 6, -1, SCRIPT(owner_is_killed), .extra_s = 150},
    {"W2", "the owner is frozen at each batch", 6, -1, SCRIPT(owner_is_frozen), .caches = true, .extra_s = 150},
    {"W3", "the owner is cut off at each batch, or its frames come late", 6, -1, SCRIPT(owner_is_cut_off),
     .extra_s = 150},
    {"W4", "the owner fails at each batch while its shard moves", 9, -1, SCRIPT(owner_fails_in_moves), .extra_s = 250},
    {"W5", "the owner and the leader fail at each batch", 6, 20000, SCRIPT(owner_fails_with_leader), .extra_s = 250},
    {"W6", "the owner fails at each batch, and the disks fill", 6, -1, SCRIPT(owner_fails_on_full_disks),
     .extra_s = 250},
    {"W7", "the owner is upgraded at each batch", 6, -1, SCRIPT(owner_is_upgraded), .caches = true},
    {"W8", "the owner outlasts dead leaders, moves and full disks", 9, -1, SCRIPT(cluster_is_disturbed),
     .extra_s = 100},
    {"W9", "an outage of the cluster costs nobody a volume", 6, -1, SCRIPT(cluster_is_down)},
    {"W10", "a silent owner keeps a volume that nobody wants", 6, -1, SCRIPT(nobody_wants_it)},
    {"W11", "an unmount or an operator passes a volume on at once", 6, -1, SCRIPT(volume_is_passed_on)},
    {"W12", "other clients neither rename, lock nor expire what is in a volume", 9, -1, SCRIPT(others_are_refused)},
    {"W13", "a limit refuses the call that exceeds it", 6, -1, SCRIPT(limit_is_reached)},
    {"W14", "the changes of a steady writer are safe within 100 ms", 6, -1, SCRIPT(steady_writer), .as_daemons = true},
    {"W15", "a volume is taken only when a rename out of it has ended", 9, -1, SCRIPT(take_waits_for_rename)},
    {"W16", "a batch that finds no space is sent again", 6, -1, SCRIPT(batches_find_no_space)},
    {"W17", "a dead reader delays no change of the owner", 6, -1, SCRIPT(steady_writer_beside_dead_reader),
     .caches = true},
    {"W18", "a dead reader does not delay a takeover", 6, -1, SCRIPT(takeover_beside_dead_reader), .caches = true},
    {"W19", "a volume whose changes find no room for a minute is released", 6, -1, SCRIPT(room_is_taken),
     .extra_s = 60},
    {"W-names", "a batch changes a file after one of its names", 6, 1000, SCRIPT(first_name_goes)},
    {"W-emptied", "a batch empties a directory and removes it", 6, 1000, SCRIPT(last_child_goes)},
    {"W-move", "the slowest copy of a seed outruns the owner", 9, -1, SCRIPT(slowest_move)},
    {0},
};
