/* The moments that seeds rarely meet. The checks of lifetimes.h hold throughout. */
#include "kv/lock/protocol.h"
#include "tests/sim/bed.h"
#include "tests/sim/lifetimes/model.h"
#include "tests/sim/outages.h"

static struct sim_owner *begin(struct sim *s)
{
    join(s, GIDS(100));
    settled(s);
    owners_new(s);
    pass(s, 2000);
    s->lifetimes->calm_us = s->now_us;
    return &s->lifetimes->mounts[0];
}

static void await_reply(struct mortal_file *f)
{
    struct sim *s = f->mount->sim;
    caller_drain(s, f->mount->caller);
    for (unsigned ms = 0; f->step && ms < 10000 && !s->failed; ms++)
        pass(s, 1);
    check(s, !f->step && !f->unsure, "a request for a file with a lifetime is answered");
}

static struct mortal_file *create(struct sim_owner *m, uint32_t ttl_s)
{
    struct mortal_file *f = mortal_create(m, ttl_s);
    await_reply(f);
    return f;
}

static void change(struct mortal_file *f, enum life_step step)
{
    mortal_send(f, step);
    await_reply(f);
}

/* The log index of the group's leader. */
static uint64_t last_index(struct sim *s, uint64_t gid)
{
    struct node_replica_info info;
    struct raft_status status = {0};
    unsigned machine = leader_machine(s, gid);
    for (unsigned i = 0; machine < s->n_machines && node_replica_info(s->machines[machine].node, i, &info); i++)
        if (info.gid == gid && info.raft)
            raft_status(info.raft, &status);
    return status.last_index;
}

static void leader_dies(struct sim *s)
{
    struct mortal_file *f = create(begin(s), 20);
    pass(s, 15000 + draw(s, 1000));
    unsigned leader = leader_machine(s, 100);
    machine_down(s, leader);
    pass(s, 8000);
    check(s, f->removed_us, "the new leader removes the file");
    machine_up(s, leader);
    lifetimes_sim_end(s);
}

/* A jump of the clock must not count towards a TTL. The leader steps down soon after a jump, so appends run meanwhile:
 * only a write that arrives just then puts the leader's time into the log. */
static void clocks_jump(struct sim *s)
{
    struct mortal_file *f = create(begin(s), 20);
    keys_choose(s, 1);
    s->lifetimes->calm_us = UINT64_MAX;
    for (unsigned round = 0; round < 3; round++) {
        pass(s, 2000);
        appenders_start(s, 10000);
        for (unsigned machine = 3; machine < 6; machine++)
            machine_suspend(s, &s->machines[machine], 5000, (4 + draw(s, 600)) * US_PER_S);
        appenders_stop(s);
    }
    pass(s, 8000);
    check(s, !f->removed_us, "the file outlives the jumps");
    lifetimes_sim_end(s);
}

static void set_wall_clocks(struct sim *s, uint64_t wall_s)
{
    for (unsigned machine = 0; machine < s->n_machines; machine++)
        machine_step(s, &s->machines[machine],
                     &(struct node_input){.kind = NODE_WALL_CLOCK, .wall_us = wall_s * US_PER_S});
}

/* No kernel sets a monotonic clock back, but a process that is restored on another machine sees that. */
static void clocks_jump_back(struct sim *s)
{
    struct sim_owner *m = begin(s);
    struct mortal_file *f = create(m, 6), *ephemeral = create(m, 0);
    for (unsigned round = 0; round < 4; round++) {
        set_wall_clocks(s, round == 2 ? 1900000000 : 1000000 + draw(s, 1700000000));
        pass(s, 2100);
    }
    check(s, f->removed_us, "the file goes in time while the wall clocks jump");
    s->lifetimes->calm_us = UINT64_MAX;
    f = create(m, 6);
    pass(s, 2000);
    unsigned leader = leader_machine(s, 100);
    check(s, leader < s->n_machines, "the group has a leader");
    if (!s->failed)
        s->machines[leader].clock_zero_us -= (1 + draw(s, 10)) * US_PER_S;
    pass(s, 10000);
    check(s, f->removed_us, "the file goes although the leader's monotonic clock was set back");
    check(s, !ephemeral->removed_us, "the ephemeral file stays");
    lifetimes_sim_end(s);
}

static void shards_move(struct sim *s)
{
    struct sim_owner *m = begin(s);
    struct mortal_file *ephemeral = create(m, 0);
    for (uint32_t ttl_s = 1; ttl_s <= 16; ttl_s++)
        create(m, ttl_s);
    join(s, GIDS(101));
    pass(s, 3000);
    leave(s, GIDS(100));
    pass(s, 20000);
    check(s, !ephemeral->removed_us, "the ephemeral file outlives the moves");
    lifetimes_sim_end(s);
}

/* The network is slow, so that a touch and the leader's KV_EXPIRE pass each other. */
static void touched_at_the_end(struct sim *s)
{
    struct sim_owner *m = begin(s);
    s->network.delay_min_us = 20000;
    s->network.delay_max_us = 30000;
    for (unsigned ms = 1200; ms < 1600; ms += 20) {
        struct mortal_file *f = create(m, 1);
        pass(s, ms);
        change(f, LIFE_TOUCH);
    }
    lifetimes_sim_end(s);
}

static void renamed(struct sim *s)
{
    struct sim_owner *m = begin(s);
    struct mortal_file *files[] = {create(m, 3), create(m, 0)};
    for (unsigned i = 0; i < 24; i++) {
        change(files[i % 2], LIFE_RENAME);
        pass(s, 500);
    }
    check(s, !files[0]->removed_us && !files[1]->removed_us, "renames keep both files alive");
    lifetimes_sim_end(s);
}

static void mount_is_lost(struct sim *s)
{
    struct sim_owner *m = begin(s);
    struct mortal_file *lost = create(m, 0), *kept = create(m + 1, 0);
    outage_freeze(s, m->caller, LEASE_EXPIRY_US + 3 * US_PER_S);
    sim_owner_upgrade(m + 1);
    pass(s, (LEASE_EXPIRY_US + LATE_US) / 1000);
    check(s, lost->removed_us && !kept->removed_us, "only the frozen mount loses its file");
    pass(s, 3000);
    check(s, m->reported_us, "the mount reports its loss");
    struct mortal_file *again = create(m, 0);
    pass(s, 12000);
    check(s, !again->removed_us, "its new file stays");
    sim_owner_stop(m);
    pass(s, 500);
    check(s, again->removed_us && !kept->removed_us, "an unmount removes its file at once");
    lifetimes_sim_end(s);
}

/* The model excuses the loss of files only for a mount that was silent. */
static void operator_ends(struct sim_owner *m)
{
    struct sim *s = m->sim;
    struct buf data = {0};
    lock_target_put(&data, &(struct lock_target){.client = client_id(m->caller->client)});
    m->silent_us = s->now_us;
    for (uint32_t shard = 0; shard < s->nshards; shard++) {
        struct kv_request q = {.op = KV_LOCK_END, .shard = shard, .data = buf_bytes(&data)};
        check(s, !bed_request(s, 1, &q), "the operator's request succeeds");
    }
    buf_release(&data);
}

static void mount_is_ended(struct sim *s)
{
    struct sim_owner *m = begin(s);
    struct mortal_file *first = create(m, 0), *second = create(m, 0), *timed = create(m, 30), *kept = create(m + 1, 0);
    operator_ends(m);
    pass(s, 500);
    check(s, first->removed_us && second->removed_us, "the mount's files go at once");
    pass(s, 3000);
    check(s, m->reported_us, "the mount reports its loss");
    struct mortal_file *again = create(m, 0);
    pass(s, 12000);
    check(s, !again->removed_us, "its new file stays");
    operator_ends(m);
    unsigned leader = leader_machine(s, 100);
    machine_down(s, leader);
    pass(s, 4000);
    check(s, again->removed_us, "the end counts although the leader dies");
    check(s, !timed->removed_us && !kept->removed_us, "a file with a TTL stays, and so does another mount's");
    machine_up(s, leader);
    lifetimes_sim_end(s);
}

static void idle_group(struct sim *s)
{
    struct sim_owner *m = begin(s);
    create(m, 0);
    change(create(m, 5), LIFE_UNSET);
    pass(s, 1000);
    uint64_t before = last_index(s, 100);
    pass(s, 15000);
    check(s, before && last_index(s, 100) == before, "a group without a TTL logs nothing");
    lifetimes_sim_end(s);
}

const struct scenario scenarios_lifetimes[] = {
    {"E1", "a TTL runs on when the leader of an idle group dies", 6, -1, SCRIPT(leader_dies)},
    {"E2", "a TTL ignores jumps of all clocks", 6, -1, SCRIPT(clocks_jump)},
    {"E3", "files expire in time while their shards move", 9, -1, SCRIPT(shards_move)},
    {"E4", "a file is touched just as its TTL runs out", 6, -1, SCRIPT(touched_at_the_end)},
    {"E5", "lifetimes follow renames to other shards", 6, -1, SCRIPT(renamed)},
    {"E6", "a mount is lost, comes back and ends", 6, -1, SCRIPT(mount_is_lost)},
    {"E7", "ephemeral files and ended TTLs cost no entries", 6, -1, SCRIPT(idle_group)},
    {"E8", "a TTL ignores clocks that jump back", 6, -1, SCRIPT(clocks_jump_back)},
    {"E9", "an operator ends a mount", 6, -1, SCRIPT(mount_is_ended)},
    {0},
};
