/* The random programs and outages of the mounts, and the phases of a run. */
#include "tests/sim/lifetimes/model.h"
#include "tests/sim/outages.h"

#define STEP_US 50000u
#define CALM_US (3 * US_PER_S)
#define FREEZE_US_MAX (14 * US_PER_S)
#define END_US (60 * US_PER_S)

static void program_step(struct sim_owner *m, struct prng *p)
{
    static const enum life_step steps[] = {LIFE_TOUCH, LIFE_TOUCH, LIFE_TOUCH, LIFE_RENAME, LIFE_RENAME, LIFE_UNSET};
    if (m->n_files < OWNER_FILES_MAX && prng_chance(p, 1, 16))
        mortal_create(m, prng_chance(p, 1, 3) ? 0 : (uint32_t)prng_between(p, 1, 4));
    for (struct mortal_file *f = m->files; f < m->files + m->n_files; f++)
        if (mortal_is_ready(f) && prng_chance(p, 1, f->ttl_s ? 50 : 200))
            mortal_send(f, steps[prng_below(p, ARRAY_LEN(steps))]);
}

static void outage_step(struct sim_owner *m, struct prng *p)
{
    struct sim *s = m->sim;
    switch (prng_below(p, 500)) {
    case 0:
    case 1:
    case 2:
        outage_freeze(s, m->caller, prng_between(p, 4 * US_PER_S, FREEZE_US_MAX));
        break;
    case 3:
    case 4:
        outage_cut(s, m->caller, outage_draw_machines(s, p), outage_draw_machines(s, p));
        break;
    case 5:
        outage_kill(s, m->caller);
        break;
    case 6:
        sim_owner_stop(m);
        break;
    }
}

void lifetimes_sim_event(struct sim *s, const struct sim_event *e)
{
    struct sim_lifetimes *l = s->lifetimes;
    struct sim_owner *m = s->callers[e->who - SIM_MACHINES_MAX].owner;
    bool acts = l->random && !m->stopped && client_view(m->caller->client);
    owner_note_silence(m);
    owner_check_not_late(m);
    if (acts && prng_chance(&l->prng, 1, 100))
        sim_owner_upgrade(m);
    if (acts)
        program_step(m, &l->prng);
    sim_owner_tick(m);
    caller_drain(s, m->caller);
    if (acts && s->faults_on)
        outage_step(m, &l->prng);
    sim_at(s, STEP_US, (struct sim_event){.kind = SIM_LIFETIMES, .who = e->who});
}

void lifetimes_sim_begin(struct sim *s)
{
    owners_new(s);
    s->lifetimes->random = true;
}

void lifetimes_sim_run_calm(struct sim *s)
{
    for (unsigned i = 0; i < OWNERS; i++)
        outage_cut(s, s->lifetimes->mounts[i].caller, 0, 0);
    s->lifetimes->calm_us = s->now_us;
    sim_until(s, s->now_us + CALM_US, NULL);
}

/* Each mount that lives has had its replies, and a renewal from every group after the programs' end. */
static bool have_caught_up(struct sim *s)
{
    for (const struct sim_owner *m = s->lifetimes->mounts; m < s->lifetimes->mounts + OWNERS; m++) {
        bool renews = !m->stopped && !m->caller->outage.dead && owner_is_armed(m->owner);
        for (uint32_t shard = 0; renews && shard < s->nshards; shard++)
            if (m->heard_us[shard] + 2 * OWNER_RENEW_US < s->now_us || m->heard_us[shard] < m->silent_us + CALM_US)
                return false;
        for (unsigned i = 0; !m->caller->outage.dead && i < m->n_files; i++)
            if (m->files[i].step)
                return false;
    }
    return true;
}

void lifetimes_sim_end(struct sim *s)
{
    s->lifetimes->random = false;
    if (!sim_until(s, s->now_us + END_US, have_caught_up))
        sim_fail(s, "lifetimes: a mount gets no replies after the faults");
    owners_check_reports(s);
    for (unsigned i = 0; i < OWNERS; i++)
        sim_owner_stop(&s->lifetimes->mounts[i]);
    if (!sim_until(s, s->now_us + END_US, owners_files_are_gone))
        sim_fail(s, "lifetimes: a file with a lifetime is still there long after all mounts have ended");
}
