/* The faults of owners, and the phases of a random run. */
#include "kv/usage/names.h"
#include "tests/sim/credentials/credentials.h"
#include "tests/sim/outages.h"
#include "tests/sim/volumes/model.h"

#define DIRECTOR_US 200000u
#define OUTAGE_US (14 * US_PER_S) /* It outlasts a lease, also if the leader changes. */
#define MORE_FAULTS_US (10 * US_PER_S)
#define SETTLE_US (3 * US_PER_S) /* Connections, leaders and reports of free space are up to date after this. */
#define END_US (60 * US_PER_S)
#define POLL_US 1000u
#define MOUNTS_IN_FAULTS_MAX 6u

/* ---- faults ---- */

void strike_at(struct volume_mount *m, enum moment moment, unsigned batch, void (*fault)(struct volume_mount *m))
{
    m->sim->volumes->strike = (struct strike){m, moment, batch, fault};
}

/* The fault is an event, because the moment lies within a step of an engine. */
void strike_moment(struct volume_mount *m, enum moment moment, unsigned batch)
{
    struct strike *k = &m->sim->volumes->strike;
    if (k->mount != m || k->struck_us || k->moment != moment || batch < k->batch)
        return;
    k->struck_us = m->sim->now_us;
    volumes_later(m->sim, m->caller, EVENT_STRIKE, 0);
}

static void strike_now(struct sim_volumes *z, struct volume_mount *m)
{
    if (z->strike.mount != m || !z->strike.struck_us)
        return;
    z->strike.mount = NULL;
    z->strike.fault(m);
}

static void cut_for(struct volume_mount *m, uint32_t mute, uint32_t deaf, uint64_t us)
{
    outage_cut(m->sim, m->caller, mute, deaf);
    volumes_later(m->sim, m->caller, EVENT_RECONNECT, us);
}

void fault_kill(struct volume_mount *m) { outage_kill(m->sim, m->caller); }
void fault_freeze(struct volume_mount *m) { outage_freeze(m->sim, m->caller, OUTAGE_US); }
void fault_cut(struct volume_mount *m) { cut_for(m, ALL_MACHINES, ALL_MACHINES, OUTAGE_US); }
void fault_delay(struct volume_mount *m) { outage_hold_frames(m->sim, m->caller, ALL_MACHINES, OUTAGE_US); }

/* It may end just as the lease does. */
static void fault_of_any_length(struct volume_mount *m)
{
    struct sim *s = m->sim;
    struct prng *p = &s->volumes->prng;
    uint64_t us = prng_chance(p, 1, 2) ? prng_below(p, 5 * US_PER_S) : prng_between(p, 8 * US_PER_S, 10 * US_PER_S);
    uint32_t machines = outage_draw_machines(s, p);
    if (prng_chance(p, 1, 2))
        outage_freeze(s, m->caller, us);
    else
        cut_for(m, prng_chance(p, 2, 3) ? machines : 0, prng_chance(p, 2, 3) ? machines : 0, us);
}

/* ---- the director ---- */

static struct volume_mount *mount_in_state(const struct sim_volumes *z, enum volume_state state)
{
    for (unsigned i = 0; i < z->n_mounts; i++)
        if (z->mounts[i]->state == state && !z->mounts[i]->stopped && !mount_is_over(z->mounts[i]))
            return z->mounts[i];
    return NULL;
}

static void limit_step(struct sim *s)
{
    struct other_client *o = &s->volumes->admin;
    struct kv_request q = {.op = KV_MKDIR, .key = bytes_str(VOLUME_NAME), .mode = 0755};
    if (s->volumes->dir) {
        q.op = KV_XATTR_SET;
        q.xattr_name = bytes_str(USAGE_MAX_XATTR);
        q.data = bytes_str("24K");
        s->volumes->limited = true;
    }
    call_begin(s, o->caller, &o->call, &q, US_PER_S);
}

static void director_step(struct sim *s)
{
    static void (*const faults[])(struct volume_mount *) = {fault_kill,
                                                            fault_freeze,
                                                            fault_cut,
                                                            fault_delay,
                                                            fault_of_any_length,
                                                            fault_of_any_length,
                                                            mount_unmount,
                                                            mount_unmount,
                                                            mount_upgrade_in_place,
                                                            operator_take_away,
                                                            operator_take_away,
                                                            mount_upgrade_in_place,
                                                            mount_upgrade_in_place};
    struct sim_volumes *z = s->volumes;
    struct volume_mount *owner = mount_in_state(z, VOLUME_OWNED);
    if (z->admin.call.busy)
        return;
    if (sim_one_in(s->seed, "volume has a limit", 3) && !z->limited)
        limit_step(s);
    else if (!mount_in_state(z, VOLUME_TAKING) && z->n_mounts < MOUNTS_IN_FAULTS_MAX && !volumes_draw(z, owner ? 6 : 2))
        mount_start(s, volumes_draw(z, 4) ? NEVER : volumes_draw(z, TAKEOVER_US));
    else if (owner && z->strike.mount != owner && !volumes_draw(z, 4))
        strike_at(owner, volumes_draw(z, MOMENTS), owner->batches + 1 + volumes_draw(z, 4),
                  faults[volumes_draw(z, ARRAY_LEN(faults))]);
}

void volumes_event(struct sim *s, const struct sim_event *e)
{
    struct sim_caller *c = &s->callers[e->who - SIM_MACHINES_MAX];
    struct volume_mount *m = mount_of_client(s, client_id(c->client));
    switch ((enum volumes_event)e->replica) {
    case EVENT_PROGRAMS:
        programs_step(m);
        break;
    case EVENT_DEADLINE:
        mount_run(m);
        break;
    case EVENT_STRIKE:
        strike_now(s->volumes, m);
        break;
    case EVENT_RECONNECT:
        outage_cut(s, c, 0, 0);
        break;
    case EVENT_OTHERS:
        others_step(s);
        break;
    case EVENT_DIRECTOR:
        s->volumes->paused = !s->faults_on; /* A move in small pieces cannot keep up with the programs. */
        if (!s->faults_on)
            break;
        director_step(s);
        volumes_later(s, c, EVENT_DIRECTOR, DIRECTOR_US);
        break;
    }
}

/* ---- waiting ---- */

/* A fault at its first batch strikes before the mount serves calls. */
static bool has_volume(const struct volume_mount *m)
{
    return m->state == VOLUME_OWNED || (m->token && !outage_is_over_since(m->caller, m->started_us));
}

void volumes_await_owner(struct volume_mount *m, uint64_t until_us)
{
    struct sim *s = m->sim;
    while (!s->failed && !has_volume(m) && s->now_us < until_us)
        sim_until(s, s->now_us + POLL_US, NULL);
    if (!has_volume(m))
        sim_fail(s, "volume: client %u does not get it in time: %s", m->caller->index,
                 volume_status(m->volume, s->now_us).why);
}

void volumes_await_strike(struct sim *s)
{
    for (uint64_t until_us = s->now_us + END_US; !s->failed && s->volumes->strike.mount && s->now_us < until_us;)
        sim_until(s, s->now_us + POLL_US, NULL);
    if (s->volumes->strike.mount)
        sim_fail(s, "volume: the owner sends no batches");
}

/* ---- phases ---- */

void volumes_new(struct sim *s)
{
    struct sim_volumes *z = s->volumes = mem_zalloc(sizeof *z);
    z->prng = sim_stream(s, "volumes", 0);
    z->shard = kv_key_shard(bytes_str(VOLUME_NAME), s->nshards);
    z->clock_ns = 1000; /* The times that programs set are lower. */
    z->sound_us = NEVER;
    z->syncs = true;
    /* A move in small pieces takes a round trip for each. */
    z->file_bytes = s->chunk_bytes ? 300 : volumes_draw(z, 2) ? 6000 : 80000;
    z->gap_us = 60000;
    others_begin(s);
}

void volumes_free(struct sim_volumes *z)
{
    if (!z)
        return;
    for (unsigned i = 0; i < z->n_mounts; i++)
        mount_free(z->mounts[i]);
    call_release(&z->intruder.call);
    call_release(&z->observer.call);
    call_release(&z->admin.call);
    buf_release(&z->closed);
    model_free(z->store);
    mem_free(z->snapshots);
    mem_free(z);
}

void volumes_begin(struct sim *s)
{
    volumes_new(s);
    s->volumes->roomy_us = NEVER;
    s->volumes->key = s->credentials ? credentials_key_for_all(s) : NULL;
    volumes_later(s, s->volumes->admin.caller, EVENT_DIRECTOR, DIRECTOR_US);
}

void volumes_run_faults(struct sim *s) { sim_until(s, s->now_us + MORE_FAULTS_US, NULL); }

static bool mounts_are_over(struct sim *s)
{
    for (unsigned i = 0; i < s->volumes->n_mounts; i++)
        if (!mount_is_over(s->volumes->mounts[i]))
            return false;
    return true;
}

static void unmount_all(struct sim *s)
{
    struct sim_volumes *z = s->volumes;
    z->strike.mount = NULL;
    for (unsigned i = z->n_mounts; i-- > 0 && !s->failed;) {
        struct volume_mount *m = z->mounts[i];
        sim_until(s, MAX(s->now_us, m->caller->outage.frozen_until_us), NULL);
        if (!mount_is_over(m) && !m->stopped)
            mount_unmount(m);
    }
    if (!mounts_are_over(s) && !sim_until(s, s->now_us + END_US, mounts_are_over))
        sim_fail(s, "volume: an unmount does not end");
}

void volumes_run_calm(struct sim *s)
{
    static void (*const faults[])(struct volume_mount *) = {fault_kill, fault_freeze, fault_cut, fault_delay};
    struct sim_volumes *z = s->volumes;
    z->roomy_us = s->now_us + SETTLE_US;
    sim_until(s, z->roomy_us, NULL);
    z->paused = false;
    unmount_all(s);
    if (s->failed)
        return;
    struct volume_mount *first = mount_start(s, NEVER);
    volumes_await_owner(first, s->now_us + END_US);
    z->sound_us = s->now_us;
    struct volume_mount *second = mount_start(s, NEVER);
    strike_at(first, volumes_draw(z, MOMENTS), 2 + volumes_draw(z, 20), faults[volumes_draw(z, ARRAY_LEN(faults))]);
    volumes_await_strike(s);
    volumes_await_owner(second, z->strike.struck_us + TAKEOVER_US);
    sim_until(s, s->now_us + US_PER_S / 2, NULL);
    z->sound_us = NEVER;
    z->gap_us *= 4;
    z->keeper = second;
    mount_start(s, NEVER);
}

void volumes_end(struct sim *s)
{
    struct sim_volumes *z = s->volumes;
    if (z->keeper && z->owner != z->keeper)
        sim_fail(s, "volume: an owner without a fault of its own has lost it");
    unmount_all(s);
    z->paused = true;
}
