/* Translates the facts of a view to and from the false tombstones that the previous release sends and expects.
 *
 * Delete this file when the floor reaches FORMAT_FIELDS (disguises.h). */
#include "wire/disguises.h"

/* A false tombstone has `node` 0, a *mark* in `incarnation` that says which fact it carries, and the fact's value in
 * `member`. view_disguise() shows their order.
 *
 * A recovery is sent as the group, one of these two marks, and the recovery's id. */
#define MARK_RECOVERY_RUNS 0x7265636f76657230ull
#define MARK_RECOVERY_ENDED (MARK_RECOVERY_RUNS + 1)
static_assert(GROUPS_MAX + 1 < VIEW_TOMBSTONES_MAX, "the recoveries of all groups leave room for tombstones");

static unsigned recoveries_sent(const struct ctrl_view *v)
{
    unsigned n = v->recovery.id != 0;
    for (unsigned i = 0; i < v->n_groups; i++)
        n += v->groups[i].recovery.id != 0;
    return n;
}

/* A flag of a group's members is sent as the group, the flag's mark, and a bit for each member. The non-voters follow
 * the recoveries. */
#define MARK_NON_VOTERS 0x6e6f6e766f746572ull
#define MARK_UNSOUND 0x756e736f756e6420ull        /* The unsound members follow in the same way. */
#define MARK_SHARES_MACHINE 0x73686172696e6720ull /* These come after the founding format. */
#define MARK_PACED 0x7061636564202020ull          /* These come next. */

static bool has_mark(const struct ctrl_member *m, uint64_t mark)
{
    if (mark == MARK_PACED)
        return m->paced;
    return mark == MARK_SHARES_MACHINE ? m->shares_machine : mark == MARK_UNSOUND ? m->unsound : m->non_voter;
}

static struct ctrl_tombstone marked_at(const struct ctrl_view *v, uint64_t mark, unsigned at)
{
    const struct ctrl_member *members = at ? v->groups[at - 1].members : v->controllers;
    struct ctrl_tombstone t = {.gid = at ? v->groups[at - 1].gid : 0, .incarnation = mark};
    for (unsigned i = 0; i < (at ? v->groups[at - 1].n : v->n_controllers); i++)
        t.member |= (uint64_t)has_mark(&members[i], mark) << i;
    return t;
}

/* The founding format follows the unsound members: no group, this mark, and the format. */
#define MARK_FOUNDING 0x666f756e64696e67ull
static bool founding_sent(const struct ctrl_view *v) { return v->founding_format != 0; }

static unsigned groups_marked(const struct ctrl_view *v, uint64_t mark)
{
    unsigned n = 0;
    for (unsigned at = 0; at <= v->n_groups; at++)
        n += marked_at(v, mark, at).member != 0;
    return n;
}

static unsigned unsound_sent(const struct ctrl_view *v)
{
    return MIN(groups_marked(v, MARK_UNSOUND), VIEW_TOMBSTONES_MAX - recoveries_sent(v) - founding_sent(v));
}

/* A non-voter whose mark does not fit into the view gets a vote, which is safe. */
static unsigned non_voters_sent(const struct ctrl_view *v)
{
    unsigned room = VIEW_TOMBSTONES_MAX - recoveries_sent(v) - founding_sent(v) - unsound_sent(v);
    return MIN(groups_marked(v, MARK_NON_VOTERS), room);
}

static unsigned older_marks_sent(const struct ctrl_view *v)
{
    return recoveries_sent(v) + non_voters_sent(v) + unsound_sent(v) + founding_sent(v);
}

/* Marks that do not fit into the view are left out. Two members that share a machine then both vote for a moment,
 * which loses no data. */
static unsigned sharers_sent(const struct ctrl_view *v)
{
    return MIN(groups_marked(v, MARK_SHARES_MACHINE), VIEW_TOMBSTONES_MAX - older_marks_sent(v));
}

/* Marks beyond VIEW_TOMBSTONES_MAX are not sent. Their members are then copied at full speed. */
static unsigned paced_sent(const struct ctrl_view *v)
{
    return MIN(groups_marked(v, MARK_PACED), VIEW_TOMBSTONES_MAX - older_marks_sent(v) - sharers_sent(v));
}

static unsigned marks_before_abandon(const struct ctrl_view *v)
{
    return older_marks_sent(v) + sharers_sent(v) + paced_sent(v);
}

/* The next mark: no group, this mark, and abandon_version. */
#define MARK_ABANDON 0x6162616e646f6e20ull
static bool abandon_sent(const struct ctrl_view *v)
{
    return v->abandon_version && marks_before_abandon(v) < VIEW_TOMBSTONES_MAX;
}

/* The last mark: no group, this mark, and balancing_target. */
#define MARK_BALANCING 0x62616c616e636520ull
static bool balancing_sent(const struct ctrl_view *v)
{
    return v->balancing_target && marks_before_abandon(v) + abandon_sent(v) < VIEW_TOMBSTONES_MAX;
}

static unsigned marks_sent(const struct ctrl_view *v)
{
    return marks_before_abandon(v) + abandon_sent(v) + balancing_sent(v);
}

/* The format precedes all marks, in the `incarnation` of a tombstone for member 0, which does not exist. The previous
 * release omits that tombstone while it founds a cluster. */
#define IMPLIED_FORMAT 1u
static bool format_sent(const struct ctrl_view *v) { return v->format > IMPLIED_FORMAT; }
static bool is_format(const struct ctrl_tombstone *t)
{
    return !t->gid && !t->member && !t->node && t->incarnation > IMPLIED_FORMAT && t->incarnation <= UINT8_MAX;
}

unsigned view_count_disguises(const struct ctrl_view *v) { return format_sent(v) + marks_sent(v); }

/* ---- facts to tombstones ---- */

static void put_mark(struct body_out *o, unsigned table, uint64_t gid, uint64_t mark, uint64_t value)
{
    put_row(o, table, (uint64_t[]){gid, mark, value, 0});
}

static void put_recovery(struct body_out *o, unsigned table, uint64_t gid, const struct ctrl_recovery *r)
{
    if (r->id)
        put_mark(o, table, gid, r->running ? MARK_RECOVERY_RUNS : MARK_RECOVERY_ENDED, r->id);
}

static void put_marked(struct body_out *o, unsigned table, const struct ctrl_view *v, uint64_t mark, unsigned left)
{
    for (unsigned at = 0; left; at++) {
        struct ctrl_tombstone t = marked_at(v, mark, at);
        if (t.member)
            put_mark(o, table, t.gid, mark, t.member);
        left -= t.member != 0;
    }
}

void view_disguise(struct body_out *o, unsigned table, const struct ctrl_view *v)
{
    if (format_sent(v))
        put_mark(o, table, 0, v->format, 0);
    put_recovery(o, table, 0, &v->recovery);
    for (unsigned i = 0; i < v->n_groups; i++)
        put_recovery(o, table, v->groups[i].gid, &v->groups[i].recovery);
    put_marked(o, table, v, MARK_NON_VOTERS, non_voters_sent(v));
    put_marked(o, table, v, MARK_UNSOUND, unsound_sent(v));
    if (founding_sent(v))
        put_mark(o, table, 0, MARK_FOUNDING, v->founding_format);
    put_marked(o, table, v, MARK_SHARES_MACHINE, sharers_sent(v));
    put_marked(o, table, v, MARK_PACED, paced_sent(v));
    if (abandon_sent(v))
        put_mark(o, table, 0, MARK_ABANDON, v->abandon_version);
    if (balancing_sent(v))
        put_mark(o, table, 0, MARK_BALANCING, v->balancing_target);
}

/* ---- tombstones to facts ---- */

/* False: it is a real tombstone. */
static bool take_recovery(struct body_in *in, struct ctrl_view *v, const struct ctrl_tombstone *t)
{
    struct ctrl_recovery *r = t->gid ? NULL : &v->recovery;
    if (t->node || (t->incarnation != MARK_RECOVERY_RUNS && t->incarnation != MARK_RECOVERY_ENDED))
        return false;
    for (unsigned i = 0; !r && i < v->n_groups; i++)
        r = v->groups[i].gid == t->gid ? &v->groups[i].recovery : NULL;
    in_refuse(in, !r || r->id || !t->member);
    if (r)
        *r = (struct ctrl_recovery){.id = t->member, .running = t->incarnation == MARK_RECOVERY_RUNS};
    return true;
}

static bool *flag_of(struct ctrl_member *m, uint64_t mark)
{
    if (mark == MARK_PACED)
        return &m->paced;
    return mark == MARK_SHARES_MACHINE ? &m->shares_machine : mark == MARK_UNSOUND ? &m->unsound : &m->non_voter;
}

/* False: it is a real tombstone. */
static bool take_marked(struct body_in *in, struct ctrl_view *v, uint64_t mark, const struct ctrl_tombstone *t)
{
    struct ctrl_group *g = NULL;
    if (t->node || t->incarnation != mark)
        return false;
    for (unsigned i = 0; t->gid && !g && i < v->n_groups; i++)
        g = v->groups[i].gid == t->gid ? &v->groups[i] : NULL;
    unsigned n = g ? g->n : t->gid ? 0 : v->n_controllers;
    in_refuse(in, !t->member || t->member >> n);
    for (unsigned i = 0; i < n; i++) {
        struct ctrl_member *m = &(g ? g->members : v->controllers)[i];
        *flag_of(m, mark) = t->member >> i & 1;
    }
    return true;
}

static void take_all_marked(struct body_in *in, struct ctrl_view *v, uint64_t mark)
{
    const struct ctrl_tombstone *last = NULL;
    for (; v->n_tombstones && take_marked(in, v, mark, v->tombstones); v->n_tombstones--) {
        in_refuse(in, last && last->gid >= v->tombstones->gid);
        last = v->tombstones++;
    }
}

/* If the next tombstone is `mark`, consumes the tombstone and returns the number in it. Otherwise returns 0. */
static uint64_t take_marked_number(struct body_in *in, struct ctrl_view *v, uint64_t mark, uint64_t min, uint64_t max)
{
    if (!v->n_tombstones || v->tombstones->gid || v->tombstones->node || v->tombstones->incarnation != mark)
        return 0;
    v->n_tombstones--;
    return in_range(in, v->tombstones++->member, min, max);
}

void view_reveal(struct body_in *in, struct ctrl_view *v)
{
    v->format = IMPLIED_FORMAT;
    if (!v->n_tombstones || !is_format(&v->tombstones[0]))
        return;
    v->format = (uint32_t)v->tombstones[0].incarnation;
    do {
        v->tombstones++;
        v->n_tombstones--;
    } while (v->n_tombstones && take_recovery(in, v, &v->tombstones[0]));
    take_all_marked(in, v, MARK_NON_VOTERS);
    take_all_marked(in, v, MARK_UNSOUND);
    v->founding_format = (uint32_t)take_marked_number(in, v, MARK_FOUNDING, 1, UINT8_MAX);
    take_all_marked(in, v, MARK_SHARES_MACHINE);
    take_all_marked(in, v, MARK_PACED);
    v->abandon_version = take_marked_number(in, v, MARK_ABANDON, 1, UINT64_MAX);
    v->balancing_target = take_marked_number(in, v, MARK_BALANCING, 1, UINT64_MAX);
}
