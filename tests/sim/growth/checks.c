/* A step is judged when the controller's leader proposes it, because a machine may fail before the step is committed.
 * The copies are counted after each command that the controller applies. */
#include "base/disk_marks.h"
#include "tests/sim/growth/model.h"
#include "tests/sim/prehistory.h"

#define QUIET_US (6 * US_PER_S)
#define PLANNING_US_MAX (400 * US_PER_S)

static const struct sim_machine *machine_of(const struct sim *s, uint64_t node)
{
    const struct sim_machine *m = s->machines;
    while (m < s->machines + s->n_machines && m->id != node)
        m++;
    ASSERT(m < s->machines + s->n_machines); /* No machine of these runs loses its node id. */
    return m;
}

/* ---- proposed steps ---- */

static void check_mode(struct sim *s, const struct growth_step *step)
{
    if (!s->growth->was_on)
        sim_fail(s, "growth: a step begins before `grow on`");
    if (step->reason != REASON_DRAIN && !s->growth->may_balance)
        sim_fail(s, "growth: balancing goes on after `grow off` or a command by hand");
}

/* A node that runs learns its free space once a second. */
static void check_whole(struct sim *s, const struct ctrl_view *v)
{
    if (ctrl_recovery_runs(v))
        sim_fail(s, "growth: data is balanced while a recovery is open");
    ARRAY_FOR_EACH(const struct ctrl_group, g, v->groups, v->n_groups)
        ARRAY_FOR_EACH(const struct ctrl_member, m, g->members, g->n)
            if (g->in_config && m->node && s->now_us > machine_of(s, m->node)->space_told_us + REPORTED_US)
                sim_fail(s, "growth: data is balanced while %s is missing in group %lu", m->addr, g->gid);
}

/* A disk that holds a shard twice for a drain may fill until just before writes are refused (P136). */
static enum disk_mark lowest_mark(const struct ctrl_view *v, const struct growth_step *step, uint64_t node)
{
    const struct ctrl_group *from = step->n_shards ? ctrl_view_group(v, v->shards[step->shards[0]].holder) : NULL;
    bool holds_twice = from && ctrl_member_on_node(from->members, from->n, node);
    return step->reason == REASON_DRAIN && holds_twice ? MARK_LOW_WATER : MARK_STEP;
}

static void check_room(struct sim *s, const struct ctrl_view *v, const struct growth_step *step, uint64_t node,
                       uint64_t incoming_bytes)
{
    const struct sim_machine *m = machine_of(s, node);
    const struct growth_disk *d = &s->growth->disks[m->index];
    uint64_t used_bytes = machine_weight(s, v, m->index);
    if (s->now_us > d->foreign_since_us + REPORTED_US)
        used_bytes += d->foreign_bytes;
    if (incoming_bytes &&
        used_bytes + incoming_bytes + disk_mark_bytes(d->total_bytes, lowest_mark(v, step, node)) > d->total_bytes)
        sim_fail(s, "growth: a step copies %lu MiB to %s, which uses %lu of %lu MiB", incoming_bytes / MIB(1), m->addr,
                 used_bytes / MIB(1), d->total_bytes / MIB(1));
}

static void check_apart(struct sim *s, uint64_t node, uint64_t other_node)
{
    const struct sim_machine *a = machine_of(s, node), *b = machine_of(s, other_node);
    if (a->host == b->host)
        sim_fail(s, "growth: a step puts copies on %s and %s, which are one machine", a->addr, b->addr);
}

static void check_destinations(struct sim *s, const struct ctrl_view *v, const struct growth_step *step)
{
    const struct ctrl_group *g = ctrl_view_group(v, step->gid);
    uint64_t moved_bytes = 0;
    for (unsigned i = 0; i < step->n_shards; i++)
        moved_bytes += v->shards[step->shards[i]].holder == step->gid ? 0 : s->growth->weights[step->shards[i]];
    switch (step->kind) {
    case STEP_REPLACE:
        check_room(s, v, step, step->nodes[1], group_weight(s, v, step->gid));
        ARRAY_FOR_EACH(const struct ctrl_member, m, g->members, g->n)
            if (m->node != step->nodes[0])
                check_apart(s, step->nodes[1], m->node);
        break;
    case STEP_MOVE:
        ARRAY_FOR_EACH(const struct ctrl_member, m, g->members, g->n)
            check_room(s, v, step, m->node, moved_bytes);
        break;
    case STEP_FOUND:
        for (unsigned i = 0; i < step->n_nodes; i++) {
            check_room(s, v, step, step->nodes[i], moved_bytes);
            for (unsigned k = 0; k < i; k++)
                check_apart(s, step->nodes[i], step->nodes[k]);
        }
        break;
    case STEP_NONE:
    case STEP_RETIRE:
        break;
    }
}

static void check_proposal(struct sim *s, const struct sim_machine *leader, const struct growth_step *step)
{
    struct node_replica_info info = {0};
    for (unsigned i = 0; !info.ctrl && node_replica_info(leader->node, i, &info);)
        i++;
    const struct ctrl_view *v = ctrl_view(info.ctrl);
    check_mode(s, step);
    if (step->reason != REASON_DRAIN)
        check_whole(s, v);
    check_destinations(s, v, step);
}

/* ---- applied commands ---- */

/* A member that joins has no copy yet. */
static unsigned copies_in(const struct ctrl_group *g)
{
    unsigned n = 0;
    for (unsigned i = 0; g && i < g->n; i++)
        n += g->members[i].state == CTRL_MEMBER_IN;
    return n;
}

static void check_copies(struct sim *s, const struct ctrl_view *v)
{
    struct sim_growth *z = s->growth;
    for (uint32_t shard = 0; shard < v->nshards; shard++) {
        unsigned copies = copies_in(ctrl_view_group(v, v->shards[shard].holder));
        if (copies < MIN(z->shard_copies[shard], z->copies) && !ctrl_recovery_runs(v))
            sim_fail(s, "growth: shard %u had %u copies, and has %u in group %lu", shard, z->shard_copies[shard],
                     copies, v->shards[shard].holder);
        z->shard_copies[shard] = MIN(copies, z->copies);
    }
}

static void note_step(struct sim *s, const struct growth_step *step)
{
    static const char *const kinds[STEP_KIND_LAST + 1] = {"", "replace in", "move to", "found", "retire"};
    struct buf text = {0};
    s->growth->last_step = *step;
    s->growth->steps++;
    s->counts.growth_steps[step->kind]++;
    s->counts.drain_steps += step->reason == REASON_DRAIN;
    for (unsigned i = 0; i < step->n_nodes; i++)
        buf_printf(&text, " n%u", machine_of(s, step->nodes[i])->index);
    for (unsigned i = 0; i < step->n_shards; i++)
        buf_printf(&text, " shard %u", step->shards[i]);
    sim_trace(s, "growth: %s group %lu, reason %d:%s", kinds[step->kind], step->gid, step->reason, buf_string(&text));
    buf_release(&text);
}

static void note_command(struct sim *s, const struct ctrl *c, const struct ctrl_command *k)
{
    struct sim_growth *z = s->growth;
    z->view_version = ctrl_view(c)->version;
    z->step_runs = ctrl_growth(c)->running[SLOT_DATA].kind || ctrl_growth(c)->running[SLOT_EMPTY_SHARDS].kind;
    if (k->op == CTRL_MACHINES && k->machines.action == MACHINES_SET_COPIES)
        z->copies = k->machines.copies;
    if (k->op == CTRL_GROWTH)
        z->may_balance = k->growth.action == GROWTH_TURN_ON;
    if (k->op == CTRL_JOIN || k->op == CTRL_LEAVE || k->op == CTRL_MOVE || (k->op == CTRL_ADD_MEMBER && k->gid))
        z->may_balance = false;
    z->was_on |= z->may_balance;
    if (k->op != CTRL_GROWTH_STEP)
        return;
    z->stepped_us = s->now_us;
    if (k->growth.action == GROWTH_BEGIN)
        note_step(s, &k->growth.step);
    else if (k->growth.action == GROWTH_CANCEL)
        sim_trace(s, "growth: the step is cancelled");
}

void steps_end(struct sim *s)
{
    const struct sim_growth *z = s->growth;
    uint64_t began_us = s->now_us;
    unsigned before = z->steps;
    while (!s->failed && (z->step_runs || s->now_us < MAX(began_us, z->stepped_us) + QUIET_US)) {
        sim_until(s, s->now_us + US_PER_S, NULL);
        if (s->now_us > began_us + PLANNING_US_MAX)
            sim_fail(s, "growth: planning has not ended after %u steps", z->steps - before);
    }
}

/* ---- the linker sends the nodes' calls here ---- */

/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
typeof(ctrl_command_encode) __real_ctrl_command_encode, __wrap_ctrl_command_encode;
struct blob *__wrap_ctrl_command_encode(const struct ctrl_command *k)
{
    struct sickness_scope node = sickness_current();
    struct sim *s = node.sim;
    bool begins_step = s && k->op == CTRL_GROWTH_STEP && k->growth.action == GROWTH_BEGIN;
    if (begins_step && !s->growth)
        sim_fail(s, "growth: a step begins in a run without `grow on`");
    else if (begins_step && k->growth.view_version == s->growth->view_version) /* Other steps will be refused. */
        check_proposal(s, node.machine, &k->growth.step);
    return __real_ctrl_command_encode(k);
}

typeof(ctrl_apply) __real_ctrl_apply, __wrap_ctrl_apply;
enum rgkv_err __wrap_ctrl_apply(struct ctrl *c, const struct ctrl_command *k, struct ctrl_result *ret_r)
{
    struct sim *s = sickness_current().sim;
    if (s)
        truth_check_ctrl_command(s, c, k);
    enum rgkv_err err = __real_ctrl_apply(c, k, ret_r);
    if (!err && s && k->op == CTRL_BIND)
        err = prehistory_place_shards(s, c, k->time_us);
    if (!err && s && s->growth && ctrl_view(c)->version > s->growth->view_version) {
        note_command(s, c, k);
        check_copies(s, ctrl_view(c));
    }
    return err;
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
