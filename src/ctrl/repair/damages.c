/* The record's row has for each damage, in little-endian:
 *
 *     le64 node, gid, member, wall time, run, incident, time of the order
 *     u8 cause, state, spare_called + 2 * force, number of witnesses; le64 each witness */
#include "ctrl/repair/damages.h"

#include "base/array.h"

#define INCIDENT_S 3600u

/* ---- the row ---- */

static void encode(const struct copy_damage *d, struct buf *out)
{
    const uint64_t numbers[] = {d->node, d->gid, d->member, d->wall_s, d->run, d->incident, d->ordered_us};
    for (size_t i = 0; i < ARRAY_LEN(numbers); i++)
        buf_put_le64(out, numbers[i]);
    buf_put_u8(out, (uint8_t)d->cause);
    buf_put_u8(out, (uint8_t)d->state);
    buf_put_u8(out, (uint8_t)(d->spare_called + 2 * d->force));
    buf_put_u8(out, (uint8_t)d->witnesses.n);
    for (unsigned i = 0; i < d->witnesses.n; i++)
        buf_put_le64(out, d->witnesses.ids[i]);
}

void damages_encode(const struct damages *d, struct buf *out)
{
    for (unsigned i = 0; i < d->n; i++)
        encode(&d->all[i], out);
}

static void decode(struct reader *in, struct copy_damage *d)
{
    uint64_t *numbers[] = {&d->node, &d->gid, &d->member, &d->wall_s, &d->run, &d->incident, &d->ordered_us};
    for (size_t i = 0; i < ARRAY_LEN(numbers); i++)
        *numbers[i] = read_le64(in);
    d->cause = read_at_most(in, 1, DAMAGE_CAUSE_COUNT - 1);
    d->state = read_at_most(in, 1, DAMAGE_STATE_COUNT - 1);
    uint64_t packed = read_at_most(in, 1, 2 * FORCE_COUNT - 1);
    d->spare_called = packed % 2;
    d->force = packed / 2;
    d->witnesses.n = read_at_most(in, 1, MEMBERS_MAX);
    for (unsigned i = 0; i < d->witnesses.n; i++)
        d->witnesses.ids[i] = read_le64(in);
}

static struct copy_damage *append(struct damages *d)
{
    d->all = array_insert(d->all, &d->n, sizeof(*d->all), d->n);
    return &d->all[d->n - 1];
}

void damages_decode(struct reader *in, struct damages *d)
{
    while (in->ok && in->rest.len)
        decode(in, append(d));
}

/* ---- one damage ---- */

struct copy_damage *damages_find(const struct damages *d, uint64_t member)
{
    for (unsigned i = 0; i < d->n; i++)
        if (d->all[i].member == member)
            return &d->all[i];
    return NULL;
}

bool damages_condemn(const struct damages *d, uint64_t member)
{
    const struct copy_damage *found = damages_find(d, member);
    return found && found->cause != DAMAGE_IO_ERRORS;
}

const struct ctrl_member *damage_member(const struct ctrl_view *v, const struct copy_damage *d,
                                        struct ctrl_group *ret_g)
{
    return ctrl_view_copy_group(v, d->gid, ret_g) ? ctrl_member_find(ret_g->members, ret_g->n, d->member) : NULL;
}

uint64_t damage_age_s(const struct copy_damage *d, uint64_t wall_s)
{
    return MAX(wall_s, d->wall_s) - MIN(wall_s, d->wall_s);
}

static bool is_open(const struct ctrl_view *v, const struct copy_damage *d)
{
    struct ctrl_group g;
    return damage_member(v, d, &g) != NULL;
}

/* ---- incidents ---- */

unsigned damages_incidents(const struct damages *d, uint64_t node, uint64_t wall_s)
{
    unsigned count = 0;
    ARRAY_FOR_EACH(const struct copy_damage, x, d->all, d->n)
        count += x->node == node && x->incident == x->member && damage_age_s(x, wall_s) < DAMAGES_PERIOD_S;
    return count;
}

/* A damage belongs to the node's last incident if that is recent or not yet repaired. A second damage in one group is
 * always a new incident, because it has hit a new copy. */
static uint64_t incident_of(const struct damages *d, const struct ctrl_view *v, const struct copy_damage *noted)
{
    uint64_t last = 0;
    bool lasts = false;
    ARRAY_FOR_EACH(const struct copy_damage, x, d->all, d->n)
        if (x->node == noted->node && x->incident)
            last = x->incident;
    ARRAY_FOR_EACH(const struct copy_damage, x, d->all, d->n) {
        if (!last || x->incident != last)
            continue;
        if (x->gid == noted->gid)
            return noted->member;
        lasts |= is_open(v, x) || damage_age_s(x, noted->wall_s) < INCIDENT_S;
    }
    return lasts ? last : noted->member;
}

static void forget_closed(struct damages *d, const struct ctrl_view *v, uint64_t wall_s)
{
    unsigned kept = 0;
    for (unsigned i = d->n; i-- > 0;) {
        const struct copy_damage *x = &d->all[i];
        if (is_open(v, x))
            continue;
        if (x->cause != DAMAGE_CORRUPT || damage_age_s(x, wall_s) >= DAMAGES_PERIOD_S || ++kept > DAMAGES_CLOSED_MAX)
            array_remove(d->all, &d->n, sizeof(*x), i);
    }
}

bool damages_note(struct damages *d, const struct ctrl_view *v, const struct copy_damage *noted)
{
    const struct copy_damage *known = damages_find(d, noted->member);
    if (known && known->cause >= noted->cause)
        return false;
    struct copy_damage raised = known ? *known : *noted;
    if (known)
        array_remove(d->all, &d->n, sizeof(*known), (unsigned)(known - d->all));
    forget_closed(d, v, noted->wall_s);
    raised.cause = noted->cause;
    raised.wall_s = noted->wall_s;
    raised.run = noted->run;
    raised.incident = noted->cause == DAMAGE_CORRUPT ? incident_of(d, v, noted) : 0;
    *append(d) = raised;
    return true;
}

/* ---- majorities ---- */

bool repair_is_majority(const struct ctrl_group *g, unsigned n)
{
    unsigned voters = 0;
    for (unsigned i = 0; i < g->n; i++)
        voters += g->members[i].state != CTRL_MEMBER_JOINING;
    return 2 * n > voters;
}

struct member_set repair_sound_among(const struct ctrl_group *g, const struct member_set *set)
{
    struct member_set sound = {0};
    ARRAY_FOR_EACH(const struct ctrl_member, m, g->members, g->n)
        if (m->state == CTRL_MEMBER_IN && !m->unsound && member_set_has(set, m->id))
            sound.ids[sound.n++] = m->id;
    return sound;
}

bool repair_may_prove_whole(const struct damages *d, const struct ctrl_member *m)
{
    return damages_find(d, m->id) ? !damages_condemn(d, m->id) : !m->unsound;
}

static unsigned voters_that_may_prove_whole(const struct damages *d, const struct ctrl_group *g)
{
    unsigned n = 0;
    ARRAY_FOR_EACH(const struct ctrl_member, m, g->members, g->n)
        n += m->state == CTRL_MEMBER_IN && repair_may_prove_whole(d, m);
    return n;
}

bool repair_is_possible(const struct damages *d, const struct ctrl_group *g)
{
    return repair_is_majority(g, voters_that_may_prove_whole(d, g));
}

/* ---- rescues ---- */

bool repair_is_rescue(const struct damages *d, const struct ctrl_view *v, const struct ctrl_group *g)
{
    return v->format >= FORMAT_MENDING && voters_that_may_prove_whole(d, g) && !repair_is_possible(d, g);
}

bool repair_witnesses_suffice(const struct damages *d, const struct ctrl_view *v, const struct ctrl_group *g,
                              unsigned n)
{
    return repair_is_majority(g, n) || (n && repair_is_rescue(d, v, g));
}

bool damages_delete_other_table(const struct damages *d, const struct ctrl_group *g, uint64_t member)
{
    ARRAY_FOR_EACH(const struct copy_damage, x, d->all, d->n)
        if (x->force == FORCE_ORDERED && x->member != member && ctrl_member_find(g->members, g->n, x->member))
            return true;
    return false;
}
