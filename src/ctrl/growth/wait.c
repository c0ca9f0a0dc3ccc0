#include "ctrl/growth/wait.h"

#include "base/array.h"
#include "base/disk_marks.h"
#include "ctrl/machines/internal.h"
#include "ctrl/plan/plan_room.h"

static const struct step_wait no_wait;

static bool lacks_room(const struct fleet *f, const struct ctrl_group *g, const struct ctrl_member *m)
{
    const struct plan_node *n = fleet_report(f, m->node);
    const struct ctrl_report_replica *r = n ? plan_replica(n, g->gid, g->incarnation, m->id) : NULL;
    if (!r)
        return false;
    uint64_t total = n->report.disk_total;
    return plan_node_signs(n).full || plan_replica_metric(n, r, CTRL_METRIC_ROOM_MISSING) ||
           (total && n->report.disk_free < disk_low_water_bytes(total) + DISK_IMPORT_MARGIN_BYTES);
}

static enum wait_cause cause_at_member(const struct fleet *f, const struct ctrl_group *g, const struct ctrl_member *m)
{
    if (!fleet_hears(f, m->node))
        return WAIT_MACHINE;
    if (lacks_room(f, g, m))
        return WAIT_ROOM;
    return fleet_member_fault(f, g, m->id) || fleet_disk_is_unusable(f, m->node) ? WAIT_SICK : WAIT_NONE;
}

static struct step_wait wait_of_member(const struct fleet *f, const struct ctrl_group *g, const struct ctrl_member *m)
{
    enum wait_cause cause = cause_at_member(f, g, m);
    if (cause)
        return (struct step_wait){cause, g->gid, m->node};
    if (fleet_watch(f, m->node).stalled_us > REPORT_FRESH_US)
        return (struct step_wait){WAIT_STALLED, g->gid};
    return job_is_outrun(&f->plan->growth.job, m->id) ? (struct step_wait){WAIT_WRITERS, g->gid, m->node} : no_wait;
}

/* ---- moves ---- */

bool step_has_progress(const struct fleet *f, const struct growth_step *s)
{
    for (unsigned i = 0; i < s->n_shards; i++)
        if (plan_move_has_progress(f->plan, f->view, s->shards[i]))
            return true;
    return s->kind == STEP_REPLACE;
}

static bool some_move_advances(const struct fleet *f, const struct growth_step *s)
{
    for (unsigned i = 0; i < s->n_shards; i++)
        if (plan_move_has_progress(f->plan, f->view, s->shards[i]) &&
            f->now_us <= f->plan->tracks[s->shards[i]].progress_us + REPORT_FRESH_US)
            return true;
    return false;
}

static struct step_wait wait_of_shard(const struct fleet *f, const struct ctrl_group *to, uint32_t number)
{
    const struct ctrl_shard *shard = &f->view->shards[number];
    const struct ctrl_group *holder = ctrl_view_group(f->view, shard->holder);
    if (!holder || holder == to || number >= f->plan->n_tracks)
        return no_wait;
    if (!plan_leader(f->plan, holder, f->now_us).replica)
        return (struct step_wait){WAIT_LEADER, holder->gid};
    uint64_t short_node = shard->target ? 0 : plan_move_shortfall(f->plan, f->view, number, f->now_us).node;
    if (short_node)
        return (struct step_wait){WAIT_ROOM, to->gid, short_node};
    bool is_stalled =
        shard->target ? plan_move_has_progress(f->plan, f->view, number) : f->plan->tracks[number].aborts.count > 0;
    return is_stalled ? (struct step_wait){WAIT_STALLED, to->gid} : no_wait;
}

static struct step_wait wait_of_moves(const struct fleet *f, const struct growth_step *s, const struct ctrl_group *to)
{
    struct step_wait w = no_wait;
    if (some_move_advances(f, s))
        return no_wait;
    ARRAY_FOR_EACH(const struct ctrl_member, m, to->members, to->n) {
        enum wait_cause cause = m->state == CTRL_MEMBER_IN ? cause_at_member(f, to, m) : WAIT_NONE;
        if (cause)
            return (struct step_wait){cause, to->gid, m->node};
    }
    for (unsigned i = 0; !w.cause && i < s->n_shards; i++)
        w = wait_of_shard(f, to, s->shards[i]);
    return w;
}

struct step_wait step_wait_of(const struct fleet *f, const struct growth_step *s)
{
    const struct ctrl_group *g = ctrl_view_group(f->view, s->gid);
    const struct ctrl_member *joiner = growth_step_joiner(f->view, s);
    if (!g || !ctrl_plan_settled_in(f->plan, f->now_us))
        return no_wait;
    if (!plan_leader(f->plan, g, f->now_us).replica)
        return (struct step_wait){WAIT_LEADER, g->gid};
    if (s->kind == STEP_REPLACE)
        return joiner ? wait_of_member(f, g, joiner) : no_wait;
    return wait_of_moves(f, s, g);
}

/* ---- words ---- */

const char *wait_cause_word(enum wait_cause cause)
{
    static const char *const words[] = {
        [WAIT_NONE] = "none", [WAIT_MACHINE] = "machine", [WAIT_LEADER] = "leader",   [WAIT_ROOM] = "room",
        [WAIT_SICK] = "sick", [WAIT_WRITERS] = "writers", [WAIT_STALLED] = "stalled",
    };
    static_assert(ARRAY_LEN(words) == WAIT_CAUSE_LAST + 1, "each cause has a word");
    return words[cause];
}

void step_wait_print(const struct fleet *f, struct step_wait w, struct buf *out)
{
    const char *addr = fleet_addr(f, w.node);
    switch (w.cause) {
    case WAIT_NONE:
        break;
    case WAIT_MACHINE:
        buf_printf(out, "%s is missing", addr);
        break;
    case WAIT_LEADER:
        buf_printf(out, "group %lu has no leader", w.gid);
        break;
    case WAIT_ROOM:
        buf_printf(out, "%s lacks room", addr);
        break;
    case WAIT_SICK:
        buf_printf(out, "the disk or the copy of %s is faulty", addr);
        break;
    case WAIT_WRITERS:
        buf_printf(out, "programs write to group %lu faster than %s can copy", w.gid, addr);
        break;
    case WAIT_STALLED:
        buf_printf(out, "the copy in group %lu does not advance", w.gid);
        break;
    }
}
