/* One machine: a process that drives the node engine as the daemon does, with a clock of its own. */
#include "base/disk_marks.h"
#include "tests/sim/credentials/credentials.h"
#include "tests/sim/credentials/gates.h"
#include "tests/sim/extents/tables.h"
#include "tests/sim/growth/growth.h"
#include "tests/sim/recover/recover.h"
#include "tests/sim/reuse.h"
#include "tests/sim/verification.h"

#include <limits.h>
#include <stdio.h>

#define HUNG_LOOP_US 1000000u /* A loop that waits for a hanging disk notices the cure within this time. */

void machine_init(struct sim *s, unsigned index, bool controller)
{
    struct sim_machine *m = &s->machines[index];
    *m = (struct sim_machine){.index = index, .controller = controller, .disk = vfs_mem_new()};
    snprintf(m->addr, sizeof(m->addr), "n%u:7000", index);
    /* In one seed of four, half of the machines avoid leading. */
    m->avoids_leading = !s->bed && sim_one_in(s->seed, "some avoid leading", 4) && sim_below(s, "avoids leading", index, 2);
}

/* ---- its clock: began anywhere, a few percent fast or slow ---- */

uint64_t machine_clock_us(const struct sim *s, const struct sim_machine *m)
{
    uint64_t us = s->now_us - m->boot_us;
    return m->clock_zero_us + us + (uint64_t)((int64_t)us * m->clock_ppm / 1000000);
}

static uint64_t delay_until(const struct sim *s, const struct sim_machine *m, uint64_t clock_at_us)
{
    uint64_t now = machine_clock_us(s, m), us = MAX(clock_at_us, now + 1000) - now;
    return us - (uint64_t)((int64_t)MIN(us, 1000000000000u) * m->clock_ppm / 1000000);
}

/* ---- the process's end ---- */

/* Each of the others finds out by itself, a moment later. */
void machine_seems_ended(struct sim *s, const struct sim_machine *m)
{
    for (unsigned i = 0; i < s->n_machines; i++) {
        uint64_t us = prng_between(&s->streams.machine, 500, 3500);
        if (i != m->index && !s->network.cut[i][m->index] && !s->network.cut[m->index][i])
            sim_at(s, us, (struct sim_event){.kind = SIM_ENDED, .who = i, .boot = s->machines[i].boot, .from = m->index});
    }
}

static void process_ended(struct sim *s, struct sim_machine *m, bool power)
{
    if (!power)
        machine_seems_ended(s, m);
    if (s->gates)
        gate_ended(s, m);
    node_free(m->node);
    m->node = NULL;
    disk_process_ended(s, m, power);
    buf_release(&m->manifest_pending);
    m->boot++;
    m->paused_until_us = 0;
    m->ending = m->sickness.loop_hangs = false;
    caller_machine_died(s, m->index);
}

void machine_crash(struct sim *s, struct sim_machine *m)
{
    if (!m->node)
        return;
    sim_trace(s, "%s crashes", m->addr);
    s->counts.crashes++;
    process_ended(s, m, true);
}

void machine_kill(struct sim *s, struct sim_machine *m)
{
    if (!m->node)
        return;
    sim_trace(s, "%s is killed", m->addr);
    s->counts.kills++;
    process_ended(s, m, false);
}

void machine_move(struct sim_machine *m)
{
    ASSERT(!m->node);
    m->addr[0]++;
}

void machine_give_up(struct sim *s, struct sim_machine *m, unsigned first, unsigned n, unsigned but)
{
    char addrs[SIM_MACHINES_MAX][ADDR_BYTES_MAX];
    struct manifest *manifest = mem_zalloc(sizeof(*manifest));
    struct buf why = {0};
    unsigned lost = 0;
    for (unsigned i = first; i < first + n; i++)
        if (i != but)
            memcpy(addrs[lost++], s->machines[i].addr, ADDR_BYTES_MAX);
    enum rgkv_err err = manifest_decode(buf_bytes(&m->manifest), manifest);
    if (err || node_give_up(manifest, addrs, lost, &why))
        sim_fail(s, "%s cannot give the others up: %.*s", m->addr, (int)why.len, (const char *)why.data);
    buf_clear(&m->manifest);
    manifest_encode(manifest, &m->manifest);
    buf_release(&why);
    mem_free(manifest);
}

struct sim_copy {
    struct vfs *disk;
    struct buf manifest;
    unsigned n_stored;
    struct sim_stored stored[SIM_STORED_MAX];
};

struct sim_copy *machine_copy(const struct sim_machine *m)
{
    struct sim_copy *c = mem_zalloc(sizeof(*c));
    c->disk = vfs_mem_copy(m->disk);
    buf_put(&c->manifest, buf_bytes(&m->manifest));
    c->n_stored = disk_copy(m, c->stored);
    return c;
}

void machine_set_back(struct sim_machine *m, struct sim_copy *c)
{
    machine_lose_disk(m);
    vfs_mem_free(m->disk);
    m->disk = c->disk;
    m->manifest = c->manifest;
    m->has_manifest = true;
    m->n_stored = c->n_stored;
    memcpy(m->stored, c->stored, sizeof(m->stored));
    mem_free(c);
}

void machine_lose_disk(struct sim_machine *m)
{
    ASSERT(!m->node);
    disk_wipe(m);
    vfs_mem_free(m->disk);
    m->disk = vfs_mem_new();
    m->sickness = (struct sickness){0};
    buf_release(&m->manifest);
    m->has_manifest = false;
}

void machine_release(struct sim *s, struct sim_machine *m)
{
    if (m->node)
        process_ended(s, m, false);
    disk_release(m);
    vfs_mem_free(m->disk);
    buf_release(&m->manifest);
}

/* In the middle of an effect the node must not go away: it does so by an event. */
void machine_end_soon(struct sim *s, struct sim_machine *m, bool power)
{
    if (m->ending)
        return;
    m->ending = true;
    sim_at(s, 0, (struct sim_event){.kind = SIM_END, .who = m->index, .boot = m->boot, .up = power});
}

static void gave_up(struct sim *s, struct sim_machine *m, const char *why)
{
    sim_trace(s, "%s gave up: %s", m->addr, why);
    m->gave_up = true;
    if (upgrades_needed(m, why) || m->hurt || m->sickness.ever)
        machine_end_soon(s, m, false);
    else
        sim_fail(s, "%s gave up: %s", m->addr, why);
}

/* Nothing restarts such a process. Of two machines with different node ids, none may end so. */
static void refused_as_duplicate(struct sim *s, struct sim_machine *m, const struct node_effect *e)
{
    unsigned same = 0;
    for (unsigned i = 0; i < s->n_machines; i++)
        same += s->machines[i].id == m->id;
    sim_trace(s, "%s: %s", m->addr, e->why);
    if (same < 2)
        sim_fail(s, "%s has no copy, but stops: %s", m->addr, e->why);
    m->duplicate = e->is_copy ? SIM_REFUSED_COPY : SIM_REFUSED;
    machine_end_soon(s, m, false);
}

bool machine_leads(const struct sim_machine *m, uint64_t gid)
{
    struct node_replica_info i;
    struct raft_status st;
    for (unsigned k = 0; m->node && node_replica_info(m->node, k, &i); k++) {
        if (!i.raft || !i.kv || (gid && i.gid != gid))
            continue;
        raft_status(i.raft, &st);
        if (st.role == RAFT_LEADER)
            return true;
    }
    return false;
}

/* ---- standing still ---- */

void machine_pause(struct sim *s, struct sim_machine *m, uint64_t us)
{
    if (!m->node)
        return;
    sim_trace(s, "%s stands still for %.3f s", m->addr, (double)us / 1e6);
    s->counts.pauses++;
    if (s->gates)
        gate_paused(s, m, us);
    m->paused_until_us = MAX(m->paused_until_us, s->now_us + us); /* what waits for its waking waits until then */
}

void machine_suspend(struct sim *s, struct sim_machine *m, uint64_t us, uint64_t jump_us)
{
    if (!m->node)
        return;
    machine_pause(s, m, us);
    m->clock_zero_us += jump_us;
    s->counts.jumps++;
    s->jumped_us += jump_us;
    sim_trace(s, "%s: its clock jumps by %.3f s", m->addr, (double)jump_us / 1e6);
}

/* A process that wakes up reads its connections in any order, each by itself in the order of sending. */
static uint64_t mail_order_us(const struct sim_machine *m, unsigned from)
{
    uint64_t what[] = {m->paused_until_us, from};
    return hash64(bytes_of(what, sizeof(what))) % 3000;
}

bool machine_deferred(struct sim *s, const struct sim_event *e)
{
    bool of_machine = e->kind != SIM_RESTART && e->kind != SIM_FAULT && e->kind != SIM_DIRECTED && e->kind != SIM_MEMBERS &&
                      e->kind != SIM_UPGRADE && e->who < SIM_MACHINES_MAX;
    struct sim_machine *m = of_machine ? &s->machines[e->who] : NULL;
    if (m && m->node && m->sickness.loop_hangs && s->now_us >= m->paused_until_us)
        machine_pause(s, m, HUNG_LOOP_US);
    if (!m || !m->node || s->now_us >= m->paused_until_us)
        return false;
    struct sim_event later = *e;
    later.at_us = m->paused_until_us;
    if (e->kind == SIM_TICK && e->boot == m->boot && e->at_us == m->tick_at_us)
        m->tick_at_us = later.at_us += prng_below(&s->streams.machine, 5000); /* the mail that waits may be read before the clock */
    if (e->kind == SIM_FRAME)
        later.at_us += mail_order_us(m, e->from);
    sim_heap_push(&s->heap, later);
    return true;
}

/* ---- driving the engine ---- */

static void effect(struct sim *s, struct sim_machine *m, const struct node_effect *e);

static void drain(struct sim *s, struct sim_machine *m)
{
    struct node_effect e;
    while (node_next(m->node, &e))
        effect(s, m, &e);
}

static void collect_later(struct sim *s, struct sim_machine *m)
{
    if (m->collect_due)
        return;
    m->collect_due = true;
    sim_at(s, prng_below(&s->streams.machine, 30), (struct sim_event){.kind = SIM_COLLECT, .who = m->index, .boot = m->boot});
}

void machine_step(struct sim *s, struct sim_machine *m, struct node_input *in)
{
    if (!m->node)
        return;
    in->now_us = machine_clock_us(s, m);
    struct sickness_scope before = sickness_enter((struct sickness_scope){s, m, READER_LOOP});
    cache_loop_begin(s, m);
    node_step(m->node, in);
    cache_loop_end();
    sickness_enter(before);
    drain(s, m);
    collect_later(s, m);
}

static void tick_at(struct sim *s, struct sim_machine *m)
{
    uint64_t deadline_us = node_deadline_us(m->node);
    if (deadline_us == UINT64_MAX)
        return;
    uint64_t at = s->now_us + delay_until(s, m, deadline_us);
    if (m->tick_at_us > s->now_us && m->tick_at_us <= at)
        return;
    m->tick_at_us = at;
    sim_at(s, at - s->now_us, (struct sim_event){.kind = SIM_TICK, .who = m->index, .boot = m->boot});
}

void machine_tell_space(struct sim *s, struct sim_machine *m)
{
    struct node_input in = {.kind = NODE_DISK_SPACE};
    enum rgkv_err err = m->disk->ops->free_space(m->disk, ".", &in.disk_free, &in.disk_total);
    ASSERT(err == RGKV_OK);
    reuse_sweep(s, m, &in);
    if (s->growth)
        growth_sim_limit_space(s, m, &in);
    if (m->is_nearly_full)
        in.disk_free = disk_low_water_bytes(in.disk_total) + 1;
    machine_step(s, m, &in);
}

static void tell_space(struct sim *s, struct sim_machine *m)
{
    if (s->now_us < m->space_told_us + 1000000)
        return;
    m->space_told_us = s->now_us;
    sickness_keep_full(m);
    if (m->tables_full && !m->sickness.full && prng_chance(&s->streams.machine, 1, 4))
        disk_tables_refuse(m, false);
    if (m->slow_disk || m->tables_behind)
        disk_tables_hold(m, m->slow_disk && prng_chance(&s->streams.machine, 1, 2));
    machine_tell_space(s, m);
}

static void collect(struct sim *s, struct sim_machine *m)
{
    m->collect_due = false;
    struct sickness_scope before = sickness_enter((struct sickness_scope){s, m, READER_LOOP});
    cache_loop_begin(s, m);
    bool more = node_collect(m->node);
    cache_loop_end();
    sickness_enter(before);
    drain(s, m);
    if (more)
        collect_later(s, m);
    tick_at(s, m);
    if (!s->histories_fork)
        truth_check_machine(s, m);
    if (s->recovery)
        recover_sim_observe(s, m);
    watch_machine(s, m);
    tell_space(s, m);
    if (prng_chance(&s->streams.machine, 1, 64))
        disk_flush_by_itself(s, m);
}

/* ---- effects ---- */

static void save_manifest(struct sim *s, struct sim_machine *m, const struct node_effect *e)
{
    buf_clear(&m->manifest_pending);
    manifest_encode(e->manifest, &m->manifest_pending);
    uint64_t us = m->slow_disk ? prng_between(&s->streams.machine, 5000, 60000) : prng_between(&s->streams.machine, 100, 600);
    sim_at(s, us, (struct sim_event){.kind = SIM_MANIFEST, .who = m->index, .boot = m->boot});
}

static void effect(struct sim *s, struct sim_machine *m, const struct node_effect *e)
{
    unsigned to;
    struct sickness_scope before = sickness_enter((struct sickness_scope){s, m, READER_POOL});
    bool of_disk = disk_effect(s, m, e);
    sickness_enter(before);
    if (of_disk)
        return;
    switch (e->kind) {
    case NODE_SEND:
        if ((to = sim_machine_at(s, e->addr)) != UINT_MAX)
            network_send(s, m->index, to, e->frames);
        break;
    case NODE_REPLY: network_send(s, m->index, (unsigned)e->conn - 1, e->frames); break;
    case NODE_SAVE_MANIFEST: save_manifest(s, m, e); break;
    case NODE_EVENT: sim_trace(s, "%s: %s", m->addr, e->why); break;
    case NODE_FAILED: gave_up(s, m, e->why); break;
    case NODE_DUPLICATE: refused_as_duplicate(s, m, e); break;
    case NODE_STOPPED: case NODE_AGAIN: machine_end_soon(s, m, false); break;
    default: ASSERT(false);
    }
}

void machine_stop(struct sim *s, struct sim_machine *m)
{
    if (!m->node)
        return;
    sim_trace(s, "%s is asked to stop", m->addr);
    s->counts.stops++;
    machine_step(s, m, &(struct node_input){.kind = NODE_STOP});
}

/* ---- events ---- */

/* How much is saved at once: of some machines what it is in the daemon, of most so little that entries have to wait for saves. As there it is more
 * than a piece of a shard or a snapshot, which would else wait for a save each. */
static uint64_t save_bytes(const struct sim *s, const struct sim_machine *m)
{
    uint64_t h = sim_below(s, "save bytes", m->index, 4 * 6);
    return h % 4 && !s->as_daemons ? MAX(1000u << (h / 4), 4 * s->chunk_bytes) : 0;
}

uint32_t machine_manifest_format(const struct sim_machine *m)
{
    struct manifest manifest;
    return m->has_manifest && manifest_decode(buf_bytes(&m->manifest), &manifest) == RGKV_OK ? manifest.format : FORMAT_NONE;
}

void machine_boot(struct sim *s, struct sim_machine *m)
{
    static const struct manifest blank;
    struct manifest manifest = blank;
    struct buf why = {0};
    if (m->node || m->unplugged)
        return;
    m->boot_us = s->now_us;
    m->clock_zero_us = prng_below(&s->streams.machine, 1000000000);
    m->clock_ppm = prng_chance(&s->streams.machine, 1, 2) ? (int64_t)prng_below(&s->streams.machine, 100001) - 50000 : 0;
    if (s->caches) /* The margin of a read lease is 3 %. */
        m->clock_ppm = m->clock_ppm * 2 / 5;
    m->collect_due = m->ending = m->gave_up = m->hurt = false;
    m->duplicate = SIM_NOT_REFUSED;
    m->tick_at_us = 0;
    if (m->has_manifest) {
        enum rgkv_err err = manifest_decode(buf_bytes(&m->manifest), &manifest);
        ASSERT(err == RGKV_OK);
    }
    disk_prepare(m);
    reuse_boot(s, m);
    uint32_t format = upgrades_boot(s, m, manifest.format);
    struct node_options o = {.seed = prng_next(&s->streams.machine), .now_us = machine_clock_us(s, m), .boot = prng_next(&s->streams.machine), .version = "sim", .format = format,
                             .n_controllers = s->n_controllers, .nshards = s->nshards, .snapshot_bytes = s->snapshot_bytes,
                             .logs_bytes = 2 * (uint64_t)MAX(s->snapshot_bytes, 0),
                             .chunk_bytes = s->chunk_bytes, .save_bytes = save_bytes(s, m), .append_entries_max = s->append_entries_max, .manifest = &manifest};
    o.wall_us = SIM_WALL_START_US + s->now_us - s->wall_behind_us;
    o.large_entry_bytes = sim_has_extents(s) ? SIM_LARGE_ENTRY_BYTES : 0;
    o.relay_bytes_min = s->relay_bytes_min;
    memcpy(o.addr, m->addr, sizeof(o.addr));
    if (s->host_names)
        snprintf(o.host, sizeof(o.host), "host%u", m->index);
    o.machine_id = m->host ? (uint64_t)m->host_boots << 32 | m->host : 0;
    o.avoid_leading = m->avoids_leading;
    for (unsigned i = 0; i < s->n_controllers; i++)
        memcpy(o.controllers[i], s->machines[i].addr, ADDR_BYTES_MAX);
    if (m->told[0]) {
        o.n_controllers = 1;
        memcpy(o.controllers[0], m->told, ADDR_BYTES_MAX);
    }
    enum rgkv_err err = node_new(&o, &m->node, &why);
    ASSERT(err == RGKV_OK);
    buf_release(&why);
    m->id = node_id(m->node);
    sim_trace(s, "%s boots", m->addr);
    if (s->gates)
        gate_started(s, m);
    drain(s, m);
    collect_later(s, m);
}

static bool knows(const struct sim *s, const struct sim_machine *m, const char *addr)
{
    struct manifest manifest = {0};
    bool known = false;
    for (unsigned i = 0; i < s->n_controllers; i++)
        known |= strcmp(s->machines[i].addr, addr) == 0;
    if (m->has_manifest && manifest_decode(buf_bytes(&m->manifest), &manifest) == RGKV_OK)
        for (unsigned i = 0; i < manifest.n_controllers; i++)
            known |= strcmp(manifest.controllers[i], addr) == 0;
    return known;
}

/* While a machine was away, or cut off, all controllers that it knew may have been replaced, and one that could tell of the new ones may have
 * lost its disk. Then somebody has to start it with --controllers (rgkvd(8)). */
void machines_told(struct sim *s)
{
    const struct ctrl_view *v = caller_newest_view(s);
    char now[ADDR_BYTES_MAX] = "";
    for (unsigned k = 0; v && k < v->n_controllers; k++)
        if (v->controllers[k].node && v->controllers[k].state == CTRL_MEMBER_IN)
            memcpy(now, v->controllers[k].addr, sizeof(now));
    for (unsigned i = 0; now[0] && i < s->n_machines; i++) {
        struct sim_machine *m = &s->machines[i];
        bool lost = m->node != NULL;
        for (unsigned k = 0; k < v->n_controllers; k++)
            lost &= !v->controllers[k].node || !knows(s, m, v->controllers[k].addr);
        if (!lost)
            continue;
        memcpy(m->told, now, sizeof(now));
        machine_kill(s, m);
        machine_boot(s, m);
        sim_trace(s, "%s was told where the controllers are", m->addr);
    }
}

void machine_frame(struct sim *s, struct sim_machine *m, unsigned from, const struct msg *msg)
{
    if (from < SIM_MACHINES_MAX)
        s->counts.mixed_frames += s->machines[from].node && m->node && s->machines[from].release != m->release;
    struct sim_caller *c = from < SIM_MACHINES_MAX ? NULL : &s->callers[from - SIM_MACHINES_MAX];
    if (c && c->key && !(msg = gate_admit(s, m, c, msg)))
        return;
    if (c && c->key && s->credentials)
        credentials_admitted(s, m, c);
    if (m->node && msg->kind == MSG_KV_REQUEST)
        coverage_received(&s->counts.coverage, &msg->kv_request.request);
    struct node_input input = {.kind = NODE_RECEIVED, .conn = from + 1, .peer = c ? 0 : s->machines[from].id, .message = msg};
    if ((msg->kind == MSG_RAFT || msg->kind == MSG_KV_REQUEST) && sim_machine_of(s, from) != UINT_MAX)
        input.addr = s->machines[sim_machine_of(s, from)].addr;
    if (s->recovery && msg->kind == MSG_RECOVER)
        recover_sim_deliver(s, m, &input);
    else
        machine_step(s, m, &input);
}

static void manifest_saved(struct sim *s, struct sim_machine *m)
{
    if (m->sickness.read_only) {
        buf_release(&m->manifest_pending);
        machine_step(s, m, &(struct node_input){.kind = NODE_MANIFEST_SAVED, .err = RGKV_IO});
        return;
    }
    buf_release(&m->manifest);
    m->manifest = m->manifest_pending;
    m->manifest_pending = (struct buf){0};
    m->has_manifest = true;
    machine_step(s, m, &(struct node_input){.kind = NODE_MANIFEST_SAVED});
}

static void ended(struct sim *s, struct sim_machine *m, bool power)
{
    if (power)
        machine_crash(s, m);
    else
        machine_kill(s, m);
    if (m->duplicate || m->stays_off)
        return;
    sim_at(s, prng_between(&s->streams.machine, 1000, 2500000), (struct sim_event){.kind = SIM_RESTART, .who = m->index});
}

static void pool_event(struct sim *s, struct sim_machine *m, const struct sim_event *e)
{
    struct sickness_scope before = sickness_enter((struct sickness_scope){s, m, READER_POOL});
    disk_event(s, m, e);
    sickness_enter(before);
}

void machine_event(struct sim *s, const struct sim_event *e)
{
    struct sim_machine *m = &s->machines[e->who];
    if (e->kind == SIM_RESTART) {
        machine_boot(s, m);
        return;
    }
    if (!m->node || e->boot != m->boot || sickness_defers(s, m, e))
        return;
    switch (e->kind) {
    case SIM_TICK:
        if (s->now_us == m->tick_at_us)
            machine_step(s, m, &(struct node_input){.kind = NODE_TICK});
        break;
    case SIM_COLLECT: collect(s, m); break;
    case SIM_DISK: case SIM_SAVED: case SIM_FLUSHED: case SIM_TRIMMED: case SIM_WARMED: case SIM_CHUNK: case SIM_SIZED:
    case SIM_INSPECTED: pool_event(s, m, e); break;
    case SIM_DIGESTED: verification_digested(s, m, e); break;
    case SIM_MANIFEST: manifest_saved(s, m); break;
    case SIM_CLOSED: machine_step(s, m, &(struct node_input){.kind = NODE_CONN_CLOSED, .conn = e->from + 1}); break;
    case SIM_ENDED: machine_step(s, m, &(struct node_input){.kind = NODE_PEER_ENDED, .addr = s->machines[e->from].addr}); break;
    case SIM_END: ended(s, m, e->up); break;
    default: break;
    }
}
