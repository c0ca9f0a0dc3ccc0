/* One mount: the volume engine over a client engine. */
#include <inttypes.h>
#include <utlist.h>

#include "client/extents/extents.h"
#include "client/handover.h"
#include "client/volume/queue.h"
#include "tests/sim/extents/tables.h"
#include "tests/sim/volumes/model.h"

struct flight { /* A request of the volume. */
    struct volume_mount *mount;
    uint64_t id, sent_us;
    unsigned batch; /* 0: it is none. */
    bool loads;
    struct flight *prev, *next;
};

void volumes_later(struct sim *s, const struct sim_caller *c, enum volumes_event event, uint64_t delay_us)
{
    sim_at(s, delay_us, (struct sim_event){.kind = SIM_VOLUMES, .who = SIM_MACHINES_MAX + c->index, .replica = event});
}

struct volume_mount *mount_of_client(const struct sim *s, uint64_t client)
{
    for (unsigned i = 0; i < s->volumes->n_mounts; i++)
        if (client_id(s->volumes->mounts[i]->caller->client) == client)
            return s->volumes->mounts[i];
    return NULL;
}

/* ---- requests ---- */

static void submit(struct volume_mount *m, const struct volume_effect *e)
{
    uint64_t now_us = m->sim->now_us;
    struct flight *f = mem_alloc(sizeof *f);
    *f = (struct flight){.mount = m, .id = e->id, .sent_us = now_us};
    f->loads = kv_op_reads(e->request.op) && !kv_op_is_volume(e->request.op);
    DL_APPEND(m->flights, f);
    struct client_request r = {.kind = CLIENT_KV, .tag = f, .kv = &e->request};
    r.deadline_us = e->timeout_us ? now_us + e->timeout_us : 0;
    client_submit(m->caller->client, &r, now_us);
    if (e->request.op == KV_VOLUME_BATCH)
        strike_moment(m, MOMENT_SENT, f->batch = ++m->batches);
}

static void flight_free(struct volume_mount *m, struct flight *f)
{
    DL_DELETE(m->flights, f);
    mem_free(f);
}

bool mount_loads_since(const struct volume_mount *m, uint64_t us)
{
    for (const struct flight *f = m->flights; f; f = f->next)
        if (f->loads && f->sent_us >= us)
            return true;
    return false;
}

static void request_done(struct sim *s, const struct client_effect *e)
{
    struct flight *f = e->tag;
    struct volume_mount *m = f->mount;
    if (e->err || e->op != KV_VOLUME_RENEW)
        sim_trace(s, "volume: client %u: %s: %s", m->caller->index, kv_op_name(e->op), rgkv_err_name(e->err));
    if (!e->err && e->op == KV_VOLUME_RENEW)
        mount_heard(m, f->sent_us);
    if (f->loads)
        states_note_load(m);
    s->counts.local_reads += !e->err && kv_is_local_read(e->request);
    if (f->batch)
        strike_moment(m, MOMENT_CONFIRMED, f->batch);
    volume_replied(m->volume, f->id, e, s->now_us);
    flight_free(m, f);
    mount_take_volume_effects(m);
}

/* ---- states ---- */

static bool may_be_refused(const struct volume_mount *m, enum rgkv_err err)
{
    if (err == RGKV_NO_SPACE)
        return m->started_us < m->sim->volumes->roomy_us;
    return m->stopped || m->sim->now_us - m->started_us >= m->options.wait_us;
}

static const char *wrong_with_state(const struct volume_mount *m, const struct volume_status *st)
{
    if (m->state == VOLUME_OWNED && st->token != m->token)
        return "has a token that the log has not given it";
    if (m->state == VOLUME_REFUSED && !may_be_refused(m, st->err))
        return "is refused before its time";
    uint64_t starved_us = m->sim->volumes->starved_us;
    if (m->state == VOLUME_LOST && !m->ended_us && !(starved_us && m->sim->now_us >= starved_us + QUEUE_NO_SPACE_US))
        return "has lost a volume that the log has not taken from it";
    if (m->state == VOLUME_RELEASED && m->token && !state_is_stored(m, m->n_states - 1 - m->undecided))
        return "has released the volume, and not all its changes are stored";
    return NULL;
}

static void state_changed(struct volume_mount *m, enum volume_state state)
{
    struct sim *s = m->sim;
    struct volume_status st = volume_status(m->volume, s->now_us);
    sim_trace(s, "volume: client %u has the state %u %s", m->caller->index, state, st.why);
    if (m->state >= VOLUME_REFUSED && state != m->state)
        sim_fail(s, "volume: client %u leaves its final state", m->caller->index);
    m->state = state;
    s->counts.volume_losses += state == VOLUME_LOST;
    const char *wrong = wrong_with_state(m, &st);
    if (wrong)
        sim_fail(s, "volume: client %u %s (%s: %s)", m->caller->index, wrong, rgkv_err_name(st.err), st.why);
}

/* ---- effects ---- */

static void take_effect(struct volume_mount *m, const struct volume_effect *e)
{
    switch (e->kind) {
    case VOLUME_SEND:
        submit(m, e);
        break;
    case VOLUME_DONE:
        program_done(m, e->tag, &e->result);
        break;
    case VOLUME_EVICT:
        programs_evict(m, e->dir, e->name);
        break;
    case VOLUME_CHANGED:
        state_changed(m, e->state);
        break;
    case VOLUME_APPLIED:
        programs_applied(m);
        break;
    }
}

void mount_take_volume_effects(struct volume_mount *m)
{
    struct sim *s = m->sim;
    for (struct volume_effect e; !s->failed && volume_next(m->volume, s->now_us, &e);)
        take_effect(m, &e);
    uint64_t at_us = volume_deadline_us(m->volume);
    if (at_us <= s->now_us)
        sim_fail(s, "volume: client %u has no effect, and a deadline that has passed", m->caller->index);
    if (s->failed || at_us == NEVER || (m->deadline_us > s->now_us && m->deadline_us <= at_us))
        return;
    m->deadline_us = at_us;
    volumes_later(s, m->caller, EVENT_DEADLINE, at_us - s->now_us);
}

void mount_run(struct volume_mount *m)
{
    mount_take_volume_effects(m);
    caller_drain(m->sim, m->caller);
}

/* ---- the process ---- */

static void process_begin(struct volume_mount *m)
{
    m->volume = volume_new(m->caller->client, &m->options, m->sim->now_us);
    caller_allow_extent_reads(m->sim, m->caller, MAX(m->options.cache_bytes, EXTENT_CACHE_SIZE_MIN));
}

struct volume_mount *mount_start(struct sim *s, uint64_t wait_us)
{
    static const uint64_t cache_sizes[] = {1, 4u << 10, 64u << 10, 16u << 20};
    struct sim_volumes *z = s->volumes;
    ASSERT(z->n_mounts < MOUNTS_MAX);
    struct volume_mount *m = z->mounts[z->n_mounts++] = mem_alloc(sizeof *m);
    *m = (struct volume_mount){.sim = s, .caller = caller_add(s), .started_us = s->now_us};
    m->caller->on_done = request_done;
    m->caller->key = z->key;
    caller_draw_local_machines(s, m->caller);
    m->options = (struct volume_options){.name = VOLUME_NAME,
                                         .host = "sim",
                                         .mode = 0755,
                                         .now_ns = ++z->clock_ns,
                                         .wait_us = wait_us,
                                         .cache_bytes = cache_sizes[volumes_draw(z, ARRAY_LEN(cache_sizes))],
                                         .commit_each = z->syncs && !volumes_draw(z, 8)};
    sim_trace(s, "volume: client %u mounts, with a cache of %" PRIu64 " bytes%s", m->caller->index,
              m->options.cache_bytes, m->options.commit_each ? " and commit=write" : "");
    process_begin(m);
    mount_run(m);
    volumes_later(s, m->caller, EVENT_PROGRAMS, 0);
    return m;
}

static void process_end(struct volume_mount *m)
{
    while (m->flights)
        flight_free(m, m->flights);
    volume_free(m->volume);
}

void mount_free(struct volume_mount *m)
{
    process_end(m);
    states_release(m);
    for (struct program *p = m->programs; p < m->programs + PROGRAMS; p++) {
        blob_unref(p->call.data);
        buf_release(&p->answers);
    }
    mem_free(m);
}

void mount_unmount(struct volume_mount *m)
{
    sim_trace(m->sim, "volume: client %u is unmounted", m->caller->index);
    m->stopped = true;
    volume_stop(m->volume);
    mount_run(m);
}

static void process_archive(struct archive *a, struct volume_mount *m)
{
    ARCHIVE_PART(a, 1, client_archive, m->caller->client);
    ARCHIVE_PART(a, 2, volume_archive, m->volume);
    archive_leave(a);
    if (archive_has_failed(a))
        sim_fail(m->sim, "volume: the state of client %u cannot be saved or loaded", m->caller->index);
}

void mount_upgrade_in_place(struct volume_mount *m)
{
    struct sim *s = m->sim;
    struct archive_pass saved, loaded;
    struct archive a;
    if (m->stopped || (m->state != VOLUME_OWNED && m->state != VOLUME_UNCONFIRMED))
        return;
    programs_cancel(m);
    if (volume_status(m->volume, s->now_us).waiting_calls) { /* The store is deciding about a change. */
        strike_at(m, MOMENT_CONFIRMED, 0, mount_upgrade_in_place);
        return;
    }
    sim_trace(s, "volume: client %u is upgraded", m->caller->index);
    archive_save(&saved, &a);
    process_archive(&a, m);
    process_end(m);
    caller_renew(s, m->caller);
    process_begin(m);
    archive_load(&loaded, buf_bytes(&saved.out), &a);
    process_archive(&a, m);
    archive_pass_release(&saved);
    archive_pass_release(&loaded);
    s->counts.volume_upgrades++;
    mount_run(m);
}
