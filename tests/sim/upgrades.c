/* Rolling upgrades: in half of the runs the previous release founds the cluster, and its machines get this release
 * during the faults. Now and then a machine goes back to the previous release, if its manifest allows that.
 *
 * The previous release is today's code with FORMAT_FLOOR as its newest format. These runs therefore test the format
 * gate (base/format.h), not the old programs themselves: tests/releases does that. */
#include "tests/sim/sim.h"

#define QUICK_RESTART_US 100000u

void upgrades_found_with_previous(struct sim *s)
{
    s->upgrades.on = true;
    for (unsigned i = 0; i < s->n_machines; i++)
        s->machines[i].installed = RELEASE_PREVIOUS;
}

void upgrades_init(struct sim *s)
{
    struct sim_upgrades *u = &s->upgrades;
    u->prng = sim_stream(s, "upgrades", 0);
    if (prng_chance(&u->prng, 1, 2))
        upgrades_found_with_previous(s);
    u->gap_us = UINT64_C(200000) << prng_below(&u->prng, 4);
}

/* ---- starts ---- */

/* The daemon refuses a manifest of a newer format, and the administrator then installs this release. */
uint32_t upgrades_boot(struct sim *s, struct sim_machine *m, uint32_t manifest_format)
{
    if (!s->upgrades.on || manifest_format > FORMAT_FLOOR)
        m->installed = RELEASE_THIS;
    if (m->boot && s->faults_on && m->installed != m->release) {
        s->counts.upgrades += m->installed == RELEASE_THIS;
        s->counts.downgrades += m->installed == RELEASE_PREVIOUS;
    }
    m->release = m->installed;
    return m->release == RELEASE_THIS ? FORMAT_NEWEST : FORMAT_FLOOR;
}

/* The cluster's format can be newer than the manifest says: the process may have ended between the log entry and the
 * manifest. */
bool upgrades_needed(struct sim_machine *m, const char *why)
{
    if (m->release == RELEASE_THIS || !strstr(why, "install a newer release"))
        return false;
    m->installed = RELEASE_THIS;
    return true;
}

/* ---- the administrator ---- */

static void install(struct sim *s, struct sim_machine *m, enum sim_release release)
{
    struct prng *p = &s->upgrades.prng;
    m->installed = release;
    sim_trace(s, "%s gets %s release", m->addr, release == RELEASE_THIS ? "this" : "the previous");
    if (!m->node)
        return;
    if (prng_chance(p, 1, 3)) {
        machine_stop(s, m);
        return;
    }
    machine_kill(s, m);
    sim_at(s, prng_between(p, 1000, QUICK_RESTART_US), (struct sim_event){.kind = SIM_RESTART, .who = m->index});
}

/* Upgrades the first machine from `first` on that has the previous release. */
static void upgrade_one(struct sim *s, unsigned first)
{
    for (unsigned i = 0; i < s->n_machines; i++) {
        struct sim_machine *m = &s->machines[(first + i) % s->n_machines];
        if (m->installed == RELEASE_PREVIOUS) {
            install(s, m, RELEASE_THIS);
            return;
        }
    }
}

/* A downgrade that the manifest forbids would only be a restart. */
static void downgrade(struct sim *s, struct sim_machine *m)
{
    if (m->installed == RELEASE_THIS && machine_manifest_format(m) <= FORMAT_FLOOR)
        install(s, m, RELEASE_PREVIOUS);
}

static void next_event(struct sim *s)
{
    sim_at(s, prng_below(&s->upgrades.prng, s->upgrades.gap_us), (struct sim_event){.kind = SIM_UPGRADE});
}

void upgrades_begin(struct sim *s)
{
    if (s->upgrades.on)
        next_event(s);
}

void upgrades_event(struct sim *s)
{
    struct sim_upgrades *u = &s->upgrades;
    if (!u->on)
        return;
    const struct ctrl_view *v = caller_newest_view(s);
    if (v && v->format > FORMAT_FLOOR)
        s->counts.format_switches = 1;
    unsigned machine = (unsigned)prng_below(&u->prng, s->n_machines);
    if (prng_chance(&u->prng, 1, 6))
        downgrade(s, &s->machines[machine]);
    else
        upgrade_one(s, machine);
    next_event(s);
}

void upgrades_end(struct sim *s)
{
    s->upgrades.on = false;
    for (unsigned i = 0; i < s->n_machines; i++)
        if (s->machines[i].release == RELEASE_PREVIOUS)
            machine_kill(s, &s->machines[i]);
}
