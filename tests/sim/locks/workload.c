/* Random programs and faults of mounts. Each seed draws its own mixture.
 *
 *     open ──▶ lock ──▶ read, write, lock more, unlock a part ──▶ unlock, or exit
 *       ▲       ▲                                                   │        │
 *       └───────┴───────────────────────────────────────────────────┴────────┘ */
#include "tests/sim/locks/model.h"

#include <stdio.h>
#include <utlist.h>

#define FIRST_MOUNTS 3u
#define HOLDING_STEP_US 60000u
#define WATCH_US 100000u
#define FAULT_GAP_US (5 * SECOND_US)
#define UPGRADE_GAP_US SECOND_US
#define OUTAGE_US (13 * SECOND_US) /* The longest fault of a mount. Most of the long ones outlast a lease. */
#define MORE_FAULTS_US (6 * SECOND_US)
#define CALM_FAULTS_US (3 * SECOND_US)
#define UNMOUNT_US (30 * SECOND_US)

static void event_later(struct sim *s, uint64_t delay_us, enum mounts_event what, unsigned number)
{
    sim_at(s, delay_us,
           (struct sim_event){.kind = SIM_LOCKS, .who = SIM_MACHINES_MAX, .replica = what, .from = number});
}

static void name_dirs(struct sim *s)
{
    struct sim_locks *l = s->locks;
    unsigned number = (unsigned)locks_draw(s, 1000);
    uint32_t shard_of_a = 0;
    snprintf(l->dir_names[DIR_ROOT], PATH_BYTES, "k%u", number);
    for (enum dir dir = DIR_A; dir < DIRS;) {
        snprintf(l->dir_names[dir], PATH_BYTES, "k%u", ++number);
        uint32_t shard = kv_key_shard(bytes_str(l->dir_names[dir]), s->nshards);
        shard_of_a = dir == DIR_A ? shard : shard_of_a;
        if (s->nshards == 1 || (shard == shard_of_a) == (dir != DIR_C))
            dir++;
    }
}

void mounts_new(struct sim *s)
{
    s->locks = mem_zalloc(sizeof(*s->locks));
    s->locks->prng = sim_stream(s, "locks", 0);
    name_dirs(s);
}

void mounts_free(struct sim_locks *l)
{
    if (!l)
        return;
    for (unsigned i = 0; i < l->n_mounts; i++)
        mount_release(&l->mounts[i]);
    for (uint64_t i = 0; i < l->n_writes; i++)
        mem_free(l->writes[i]);
    for (struct file *f; (f = l->files);) {
        l->files = f->next;
        mem_free(f);
    }
    for (struct session *session; (session = l->sessions);) {
        l->sessions = session->next;
        mem_free(session);
    }
    mem_free(l->writes);
    mem_free(l);
}

/* ---- programs ---- */

void workload_step_later(struct program *p)
{
    struct sim *s = p->mount->sim;
    const struct workload *w = &s->locks->workload;
    if (w->programs_on)
        mount_later(p->mount, 1 + locks_draw(s, program_holds(p) ? HOLDING_STEP_US : w->pause_us), EVENT_STEP, p->index,
                    ++p->step);
}

static struct name draw_name(struct sim *s, enum dir dir, unsigned n_names)
{
    return (struct name){dir < DIRS ? dir : (enum dir)locks_draw(s, DIRS), (unsigned)locks_draw(s, n_names)};
}

static struct name draw_locked_name(struct sim *s)
{
    return s->locks->workload.names[locks_draw(s, s->locks->workload.n_names)];
}

static struct span draw_span(struct sim *s)
{
    unsigned first = (unsigned)locks_draw(s, POSITIONS);
    unsigned last = first == POSITION_FLOCK ? first : first + (unsigned)locks_draw(s, POSITION_FLOCK - first);
    return (struct span){first, last, locks_chance(s, 3) ? LOCK_SHARED : LOCK_EXCLUSIVE};
}

static uint64_t draw_buffer_us(struct sim *s)
{
    return locks_chance(s, 2) ? 0 : 1 + locks_draw(s, locks_chance(s, 3) ? OUTAGE_US : HOLDING_STEP_US);
}

/* After a rename it would make a second directory, and the model would take writes to that one for the first one's. */
static bool mkdir_may_follow(const struct sim_locks *l, enum dir dir)
{
    for (uint64_t i = 0; i < l->n_writes; i++) {
        const struct write *w = l->writes[i];
        if (w->change.kind == WRITE_MKDIR && w->change.to.dir == dir && !w->order && !w->refusal)
            return true;
    }
    return false;
}

static void change_name(struct program *p)
{
    struct sim *s = p->mount->sim;
    struct change c = {.kind = WRITE_RENAME, .from = draw_locked_name(s), .to = draw_locked_name(s)};
    if (c.to.dir != DIR_ROOT && locks_chance(s, 8) && !mkdir_may_follow(s->locks, c.to.dir))
        c.kind = WRITE_RENAME_DIR;
    else if (locks_chance(s, 4))
        c.kind = WRITE_REMOVE;
    else if (locks_chance(s, 4))
        c = (struct change){.kind = WRITE_LINK, .from = c.from, .to = {c.from.dir, !c.from.number}};
    else if (locks_chance(s, 3))
        c.to = draw_name(s, DIR_UNKNOWN, FILE_NAMES);
    program_write(p, c, 0);
}

static void write_something(struct program *p)
{
    struct sim *s = p->mount->sim;
    unsigned position = (unsigned)locks_draw(s, POSITIONS);
    struct change c = {.kind = WRITE_NEIGHBOUR, .from = draw_name(s, DIR_UNKNOWN, NEIGHBOURS)};
    c.to = draw_name(s, locks_chance(s, 4) ? DIR_UNKNOWN : p->file->dir, NEIGHBOURS);
    if (p->holds[position].type == LOCK_EXCLUSIVE && p->holds[position].session)
        c = (struct change){.kind = WRITE_SLOT, .to = p->name, .position = position};
    else if (locks_chance(s, 4))
        c.kind = WRITE_PUBLISH;
    program_write(p, c, c.kind == WRITE_PUBLISH ? 0 : draw_buffer_us(s));
}

static void unlock(struct program *p)
{
    bool has_flock = p->holds[POSITION_FLOCK].type;
    program_call(p, LOCK_CALL_TRY,
                 has_flock ? (struct span){POSITION_FLOCK, POSITION_FLOCK} : (struct span){0, POSITION_FLOCK - 1});
}

/* A holder never waits for another lock, because deadlocks between mounts are not detected. */
static void step_holding(struct program *p)
{
    struct sim *s = p->mount->sim;
    const struct workload *w = &s->locks->workload;
    if (!p->steps_left) {
        (locks_chance(s, 4) ? program_exit : unlock)(p);
        return;
    }
    p->steps_left--;
    struct span span = draw_span(s);
    uint64_t choice = locks_draw(s, 32);
    if (choice < 9)
        program_read(p);
    else if (choice == 9 || choice == 10)
        program_call(p, LOCK_CALL_TRY, span);
    else if (choice == 11)
        program_call(p, LOCK_CALL_TRY, (struct span){span.first, span.last, LOCK_NONE});
    else if (choice == 12 && w->maps)
        program_call(p, LOCK_CALL_MAP, (struct span){0});
    else if (choice == 13 && w->renames)
        change_name(p);
    else
        write_something(p);
}

static void lock(struct program *p)
{
    static const enum lock_call_kind kinds[] = {LOCK_CALL_WAIT, LOCK_CALL_WAIT, LOCK_CALL_WAIT,
                                                LOCK_CALL_TRY,  LOCK_CALL_TRY,  LOCK_CALL_TEST};
    struct sim *s = p->mount->sim;
    p->steps_left = (unsigned)locks_draw(s, 7);
    p->mapped |= s->locks->workload.maps && locks_chance(s, 8);
    enum lock_call_kind kind = kinds[locks_draw(s, ARRAY_LEN(kinds))];
    program_call(p, kind, draw_span(s));
    if (p->call.active && locks_chance(s, 6))
        p->call.interrupt = locks_chance(s, 2) ? INTERRUPT_BEFORE_STATUS : INTERRUPT_AFTER_STATUS;
}

static void step_unlocked(struct program *p)
{
    struct sim *s = p->mount->sim;
    uint64_t choice = locks_draw(s, 16);
    if (choice == 0 || (!p->file->n_names && choice < 8))
        program_exit(p);
    else if (choice == 1 && s->locks->workload.renames)
        change_name(p);
    else if (choice == 2)
        write_something(p);
    else
        lock(p);
}

static void step(struct program *p)
{
    struct sim *s = p->mount->sim;
    enum dir missing = DIR_A;
    while (missing < DIRS && s->locks->dir_inos[missing])
        missing++;
    if (program_is_busy(p))
        program_exit(p);
    else if (missing < DIRS)
        program_write(p, (struct change){.kind = WRITE_MKDIR, .to.dir = missing}, 0);
    else if (!p->file)
        program_open(p, draw_locked_name(s));
    else if (program_holds(p))
        step_holding(p);
    else
        step_unlocked(p);
    /* This step finds the program busy, and kills it, unless the end of the call has replaced the step. */
    if (program_is_busy(p) && locks_chance(s, 12))
        mount_later(p->mount, locks_draw(s, locks_chance(s, 2) ? 10000 : SECOND_US), EVENT_STEP, p->index, ++p->step);
}

static void mount_start(struct sim *s)
{
    struct sim_mount *m = mount_new(s, locks_chance(s, 2) ? 0 : SECOND_US + locks_draw(s, 2 * SECOND_US));
    for (uint64_t i = 1 + locks_draw(s, PROGRAMS); i > 0; i--)
        workload_step_later(&m->programs[i - 1]);
}

/* ---- faults ---- */

/* The victim is a holder if there is one. */
static struct sim_mount *draw_victim(struct sim *s)
{
    struct sim_locks *l = s->locks;
    struct sim_mount *victim = NULL;
    for (uint64_t first = locks_draw(s, l->n_mounts * PROGRAMS), i = 0; i < l->n_mounts * PROGRAMS; i++) {
        struct sim_mount *m = &l->mounts[(first + i) / PROGRAMS % l->n_mounts];
        if (mount_is_running(m) && (!victim || program_holds(&m->programs[(first + i) % PROGRAMS])))
            victim = m;
    }
    return victim;
}

static void fault(struct sim *s)
{
    struct sim_locks *l = s->locks;
    struct sim_mount *m = draw_victim(s), *other = &l->mounts[locks_draw(s, l->n_mounts)];
    uint64_t us = 1 + (locks_chance(s, 3) ? locks_draw(s, OUTAGE_US) : OUTAGE_US - locks_draw(s, 4 * SECOND_US));
    uint32_t machines = outage_draw_machines(s, &l->prng);
    uint64_t choice = locks_draw(s, 10);
    if (!m)
        return;
    if (choice == 0 && l->n_mounts < MOUNTS_MAX) {
        if (locks_chance(s, 2))
            outage_hold_frames(s, m->caller, ALL_MACHINES, us);
        outage_kill(s, m->caller);
        mount_start(s);
    } else if (choice <= 2 && l->workload.operator_ends && mount_is_running(other)) {
        mount_end_locks_of(other, m);
        mount_drain(other);
    } else if (choice <= 3) {
        mount_freeze(m, us);
    } else if (choice <= 5) {
        m->freeze_us = us;
    } else if (choice <= 7) {
        outage_hold_frames(s, m->caller, machines, us);
    } else {
        outage_cut(s, m->caller, locks_chance(s, 6) ? 0 : machines, machines);
        event_later(s, us, EVENT_RECONNECT, m->index);
    }
}

void mounts_event(struct sim *s, const struct sim_event *e)
{
    struct sim_locks *l = s->locks;
    struct sim_mount *m = s->callers[e->who - SIM_MACHINES_MAX].mount;
    switch ((enum mounts_event)e->replica) {
    case EVENT_TICK:
    case EVENT_FREEZE:
    case EVENT_BUFFER:
        mount_event(m, e);
        break;
    case EVENT_STEP:
        if (l->workload.programs_on && e->boot == m->programs[e->from].step)
            step(&m->programs[e->from]);
        mount_drain(m);
        break;
    case EVENT_FAULT:
        if (!l->workload.faults_on)
            break;
        fault(s);
        event_later(s, locks_draw(s, FAULT_GAP_US), EVENT_FAULT, 0);
        break;
    case EVENT_UPGRADE:
        if (!l->workload.faults_on)
            break;
        mount_upgrade(&l->mounts[locks_draw(s, l->n_mounts)]);
        event_later(s, locks_draw(s, UPGRADE_GAP_US), EVENT_UPGRADE, 0);
        break;
    case EVENT_RECONNECT:
        outage_cut(s, l->mounts[e->from].caller, 0, 0);
        break;
    case EVENT_WATCH:
        sessions_watch_clocks(s);
        calls_check_waits(s);
        event_later(s, WATCH_US, EVENT_WATCH, 0);
        break;
    }
}

/* ---- the phases ---- */

void mounts_begin(struct sim *s)
{
    mounts_new(s);
    struct workload *w = &s->locks->workload;
    s->locks->healed_us = UINT64_MAX;
    w->programs_on = true;
    w->n_names = 1 + (unsigned)locks_draw(s, 4);
    for (unsigned i = 0; i < w->n_names; i++)
        w->names[i] = draw_name(s, DIR_UNKNOWN, FILE_NAMES);
    w->renames = locks_chance(s, 2);
    w->maps = locks_chance(s, 3);
    w->operator_ends = locks_chance(s, 3);
    w->pause_us = UINT64_C(200000) << locks_draw(s, 3);
    w->faults_on = !locks_chance(s, 5);
    for (unsigned i = 0; i < FIRST_MOUNTS; i++)
        mount_start(s);
    event_later(s, SECOND_US + locks_draw(s, FAULT_GAP_US), EVENT_FAULT, 0);
    event_later(s, WATCH_US, EVENT_WATCH, 0);
    if (sim_one_in(s->seed, "has upgrades of mounts", 2))
        event_later(s, SECOND_US, EVENT_UPGRADE, 0);
}

void mounts_run_faults(struct sim *s)
{
    for (unsigned i = 0; i < s->n_callers; i++)
        s->callers[i].idle = true;
    sim_until(s, s->now_us + MORE_FAULTS_US, NULL);
}

/* Each call that began during the faults has ended, or has failed the run by waiting too long. */
static bool has_recovered(struct sim *s)
{
    const struct sim_locks *l = s->locks;
    uint64_t faults_ended_us = l->healed_us;
    for (const struct sim_mount *m = l->mounts; m < l->mounts + l->n_mounts; m++) {
        if (!m->caller->outage.dead && (m->caller->outage.mute || m->caller->outage.deaf || m->freeze_us))
            return false;
        faults_ended_us = MAX(faults_ended_us, m->caller->outage.until_us);
    }
    for (unsigned i = 0; i < l->n_mounts * PROGRAMS; i++) {
        const struct program *p = &l->mounts[i / PROGRAMS].programs[i % PROGRAMS];
        if (p->call.active && !p->mount->caller->outage.dead && p->call.began_us < faults_ended_us + RECOVERY_US)
            return false;
    }
    return s->now_us > faults_ended_us + RECOVERY_US + SECOND_US;
}

void mounts_run_calm(struct sim *s)
{
    struct sim_locks *l = s->locks;
    l->healed_us = s->now_us;
    sim_until(s, s->now_us + CALM_FAULTS_US, NULL);
    l->workload.faults_on = false;
    for (unsigned i = 0; i < l->n_mounts; i++)
        l->mounts[i].freeze_us = 0;
    if (!sim_until(s, s->now_us + 4 * OUTAGE_US, has_recovered))
        sim_fail(s, "locks: the mounts do not recover");
}

static bool requests_have_ended(struct sim *s)
{
    const struct request *r;
    for (const struct sim_mount *m = s->locks->mounts; m < s->locks->mounts + s->locks->n_mounts; m++)
        DL_FOREACH(m->requests, r)
            if (!m->caller->outage.dead && r->sent && r->kind != REQUEST_LOCKER)
                return false;
    return true;
}

static bool lockers_are_idle(struct sim *s)
{
    for (const struct sim_mount *m = s->locks->mounts; m < s->locks->mounts + s->locks->n_mounts; m++)
        if (!m->caller->outage.dead && !locker_is_idle(m->locker))
            return false;
    return true;
}

void mounts_end(struct sim *s)
{
    struct sim_locks *l = s->locks;
    l->workload.programs_on = false;
    for (struct sim_mount *m = l->mounts; m < l->mounts + l->n_mounts && !s->failed; m++) {
        for (unsigned i = 0; i < PROGRAMS && !m->caller->outage.dead; i++) {
            program_exit(&m->programs[i]);
            mount_drain(m);
        }
        if (!m->caller->outage.dead)
            mount_send_buffers(m);
        mount_drain(m);
    }
    if (!sim_until(s, s->now_us + UNMOUNT_US, requests_have_ended))
        sim_fail(s, "locks: the requests of a mount do not end");
    for (struct sim_mount *m = l->mounts; m < l->mounts + l->n_mounts && !s->failed; m++) {
        if (!m->caller->outage.dead)
            locker_stop(m->locker, mount_clock_us(m));
        mount_drain(m);
    }
    if (!sim_until(s, s->now_us + UNMOUNT_US, lockers_are_idle))
        sim_fail(s, "locks: an unmount does not end");
    sessions_check_none_left(s);
}
