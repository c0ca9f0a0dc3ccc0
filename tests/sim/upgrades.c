/* Rolling upgrades: in half of the runs the cluster is founded by an older release, and its machines get newer ones
 * during the faults. Now and then a machine goes back to an older release, as far as its manifest allows.
 *
 * An older release is today's code with that release's format as its newest one. So these runs test the format gate
 * (base/format.h), not the old programs themselves: tests/releases does that. */
#include "tests/sim/sim.h"

#include <stdio.h>

#define RELEASE_NEWEST (SIM_RELEASES - 1)
#define QUICK_RESTART_US 100000u

/* The newest format of each release in tests/releases/commits, and of this one (tests/source/check-releases.sh).
 * Releases with the same format are the same program here, so they share an entry. */
static const uint32_t formats[] = {FORMAT_FIRST,        FORMAT_UNREAD,      FORMAT_WATCHES,
                                   FORMAT_APPLICATIONS, FORMAT_ROLLBACK,    FORMAT_EXTENTS,
                                   FORMAT_SURVEY,       FORMAT_LOCAL_FILES, FORMAT_NEWEST};
static_assert(ARRAY_LEN(formats) == SIM_RELEASES, "SIM_RELEASES counts the formats");

static unsigned oldest_release_with(uint32_t format)
{
    unsigned release = 0;
    while (formats[release] < format)
        release++;
    return release;
}

/* Half of the runs begin with this release, and a quarter with the last one that has an older format. The two oldest
 * releases get a twelfth each, because only their runs can bring every pair of formats together. */
static unsigned draw_founder(struct prng *prng)
{
    unsigned twelfth = (unsigned)prng_below(prng, 12);
    if (twelfth < 2)
        return twelfth;
    if (twelfth == 2)
        return 2 + (unsigned)prng_below(prng, RELEASE_NEWEST - 3);
    return twelfth < 6 ? RELEASE_NEWEST - 1 : RELEASE_NEWEST;
}

void upgrades_init(struct sim *s)
{
    struct sim_upgrades *u = &s->upgrades;
    u->prng = sim_stream(s, "upgrades", 0);
    unsigned founder = draw_founder(&u->prng);
    u->on = founder != RELEASE_NEWEST;
    u->founding_format = formats[founder];
    u->in_order = prng_chance(&u->prng, 1, 2);
    /* A run that goes through each release needs short gaps, or the faults would end before its later switches. */
    u->gap_us = UINT64_C(200000) << prng_below(&u->prng, u->in_order ? 2 : 5);
    for (unsigned i = 0; i < s->n_machines; i++)
        s->machines[i].installed = founder;
}

/* ---- starts ---- */

/* The daemon refuses a manifest of a newer format, and the administrator then installs a release that has it. */
uint32_t upgrades_boot(struct sim *s, struct sim_machine *m, uint32_t manifest_format)
{
    m->installed = s->upgrades.on ? MAX(m->installed, oldest_release_with(manifest_format)) : RELEASE_NEWEST;
    if (m->boot && s->faults_on) {
        s->counts.upgrades += m->installed > m->release;
        s->counts.downgrades += m->installed < m->release;
    }
    m->release = m->installed;
    m->was_upgraded |= m->release > 0;
    return formats[m->release];
}

/* The cluster's format can be newer than the manifest says: the process may have ended between the log entry and the
 * manifest. */
bool upgrades_needed(struct sim_machine *m, const char *why)
{
    if (m->release == RELEASE_NEWEST || !strstr(why, "install a newer release"))
        return false;
    m->installed = MAX(m->installed, m->release + 1);
    return true;
}

/* A member without its disk holds the format back until it is replaced. A run must not end in format 12, because that
 * format cannot move every shard (names_file_by_number in kv/move/row_check.c). */
bool upgrades_allow_disk_loss(const struct sim *s, const struct sim_machine *m, uint32_t cluster_format)
{
    return !s->upgrades.on || cluster_format > FORMAT_UNREAD || (cluster_format == FORMAT_FIRST && !m->was_upgraded);
}

/* ---- the administrator ---- */

static void install(struct sim *s, struct sim_machine *m, unsigned release)
{
    struct prng *p = &s->upgrades.prng;
    m->installed = release;
    sim_trace(s, "%s gets the release of format %u", m->addr, formats[release]);
    if (!m->node)
        return;
    if (prng_chance(p, 1, 3)) {
        machine_stop(s, m);
        return;
    }
    machine_kill(s, m);
    sim_at(s, prng_between(p, 1000, QUICK_RESTART_US), (struct sim_event){.kind = SIM_RESTART, .who = m->index});
}

/* The first machine from `first` on whose release is older than `release`; NULL: there is none. */
static struct sim_machine *older_than(struct sim *s, unsigned first, unsigned release)
{
    for (unsigned i = 0; i < s->n_machines; i++) {
        struct sim_machine *m = &s->machines[(first + i) % s->n_machines];
        if (m->installed < release)
            return m;
    }
    return NULL;
}

static void upgrade_one(struct sim *s, unsigned first)
{
    struct sim_upgrades *u = &s->upgrades;
    for (unsigned release = u->in_order ? 1 : RELEASE_NEWEST; release <= RELEASE_NEWEST; release++) {
        struct sim_machine *m = older_than(s, first, release);
        if (u->in_order && u->format_seen < formats[release - 1]) /* Each release waits for the switch before it. */
            return;
        if (m) {
            install(s, m, (unsigned)prng_between(&u->prng, m->installed + 1, release));
            return;
        }
    }
}

/* A downgrade that the manifest forbids would only be a restart. */
static void downgrade(struct sim *s, struct sim_machine *m)
{
    if (m->installed > oldest_release_with(machine_manifest_format(m)))
        install(s, m, m->installed - 1);
}

static void count_switches(struct sim *s)
{
    const struct ctrl_view *v = caller_newest_view(s);
    struct sim_upgrades *u = &s->upgrades;
    if (!v || v->format <= u->format_seen)
        return;
    s->counts.switches_to[oldest_release_with(v->format)]++;
    u->format_seen = v->format;
}

static void next_event(struct sim *s)
{
    sim_at(s, prng_below(&s->upgrades.prng, s->upgrades.gap_us), (struct sim_event){.kind = SIM_UPGRADE});
}

void upgrades_begin(struct sim *s)
{
    if (!s->upgrades.on)
        return;
    s->upgrades.format_seen = formats[s->machines[0].release];
    next_event(s);
}

void upgrades_event(struct sim *s)
{
    struct sim_upgrades *u = &s->upgrades;
    if (!u->on)
        return;
    unsigned machine = (unsigned)prng_below(&u->prng, s->n_machines);
    count_switches(s);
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
        if (s->machines[i].release != RELEASE_NEWEST)
            machine_kill(s, &s->machines[i]);
}

/* ---- counters ---- */

void upgrades_count_frame(struct sim *s, const struct sim_machine *from, const struct sim_machine *to)
{
    unsigned older = MIN(from->release, to->release), newer = MAX(from->release, to->release);
    if (from->node && to->node)
        s->counts.frames_between[older][newer]++;
}

/* A counter's name ends with the format of `release`. */
static void print_count(const char *prefix, unsigned release, uint64_t count, char never[SIM_COUNT_NAME_BYTES])
{
    char name[SIM_COUNT_NAME_BYTES];
    if (release == RELEASE_NEWEST)
        snprintf(name, sizeof(name), "%s_newest", prefix);
    else
        snprintf(name, sizeof(name), "%s_%u", prefix, formats[release]);
    printf(" %s=%llu", name, (unsigned long long)count);
    if (!count)
        memcpy(never, name, sizeof(name));
}

void upgrades_print_counts(const struct sim_counts *c, char never[SIM_COUNT_NAME_BYTES])
{
    for (unsigned release = 1; release < SIM_RELEASES; release++)
        print_count("switches_to", release, c->switches_to[release], never);
    for (unsigned older = 0; older < RELEASE_NEWEST; older++) {
        char prefix[20];
        snprintf(prefix, sizeof(prefix), "frames_%u", formats[older]);
        for (unsigned newer = older + 1; newer < SIM_RELEASES; newer++)
            print_count(prefix, newer, c->frames_between[older][newer], never);
    }
}
