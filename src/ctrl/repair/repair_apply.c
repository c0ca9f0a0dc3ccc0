#include "ctrl/repair/repair_apply.h"

#include <inttypes.h>

#include "base/array.h"
#include "base/mutant.h"
#include "ctrl/machines/record.h"
#include "ctrl/repair/repair_audit.h"
#include "ctrl/state.h"

const struct damages *ctrl_damages(const struct ctrl *c) { return &c->damages; }
const struct mends *ctrl_mends(const struct ctrl *c) { return &c->mends; }
struct bytes ctrl_saved_audit(const struct ctrl *c) { return buf_bytes(&c->saved_audit); }

static void store(struct ctrl *c)
{
    struct buf row = {0};
    damages_encode(&c->damages, &row);
    if (row.len)
        ctrl_batch_put(&c->batch, bytes_of(&(uint8_t){ROW_DAMAGES}, 1), buf_bytes(&row));
    else
        ctrl_batch_delete(&c->batch, bytes_of(&(uint8_t){ROW_DAMAGES}, 1));
    buf_clear(&row);
    mends_encode(&c->mends, &row);
    if (row.len)
        ctrl_batch_put(&c->batch, bytes_of(&(uint8_t){ROW_MENDS}, 1), buf_bytes(&row));
    buf_release(&row);
}

/* ---- the `unsound` flags in the view ---- */

static void mark_members(struct ctrl *c, const struct ctrl_members *group)
{
    bool changed = false;
    for (struct ctrl_member *m = group->all; m < group->all + *group->n; m++) {
        bool unsound = verify_is_faulty(&c->verification, m->id) ||
                       verify_find(&c->verification, m->id, FAULT_DISPUTED) || damages_find(&c->damages, m->id);
        changed |= m->unsound != unsound;
        m->unsound = unsound;
    }
    if (changed && group->group)
        ctrl_rows_put_group(c, group->group);
    else if (changed)
        ctrl_rows_put_controllers(c);
    c->view_changed |= changed;
}

static void mark_unsound(struct ctrl *c)
{
    struct ctrl_members group;
    for (unsigned i = 0; c->view.format >= FORMAT_PAGES && i <= c->view.n_groups; i++)
        if (ctrl_members_of(c, i ? c->view.groups[i - 1].gid : 0, &group))
            mark_members(c, &group);
}

/* ---- new damages ---- */

static bool note(struct ctrl *c, struct copy_damage noted)
{
    struct ctrl_group g;
    const struct ctrl_member *m = damage_member(&c->view, &noted, &g);
    if (!m || !m->node)
        return false;
    noted.node = m->node;
    noted.run = c->verification.run;
    return damages_note(&c->damages, &c->view, &noted);
}

static bool follow_finding(struct ctrl *c, const struct verify_finding *f, uint64_t wall_s)
{
    bool changed = f->fault == FAULT_DAMAGED &&
                   note(c, (struct copy_damage){.gid = f->gid, .member = f->member, DAMAGE_CORRUPT, .wall_s = wall_s});
    struct copy_damage *d = damages_find(&c->damages, f->member);
    if (!d || !f->repair || d->state != DAMAGE_NOTED)
        return changed;
    d->state = DAMAGE_REQUESTED;
    return true;
}

void repair_follow_findings(struct ctrl *c, uint64_t wall_s)
{
    bool changed = false;
    for (unsigned i = 0; c->view.format >= FORMAT_HEALTH && i < c->verification.n_findings; i++)
        changed |= follow_finding(c, &c->verification.findings[i], wall_s);
    if (changed)
        store(c);
    mark_unsound(c);
}

bool repair_request(struct ctrl *c, bool force, const struct copy_damage **ret_hopeless)
{
    bool requested = false;
    struct ctrl_group g;
    *ret_hopeless = NULL;
    ARRAY_FOR_EACH(struct copy_damage, d, c->damages.all, c->damages.n) {
        if (!damage_member(&c->view, d, &g))
            continue;
        bool is_rescue = d->cause != DAMAGE_NO_ROOM && repair_is_rescue(&c->damages, &c->view, &g);
        if (!is_rescue && !repair_is_possible(&c->damages, &g)) {
            *ret_hopeless = d;
            continue;
        }
        d->state = MAX(d->state, (enum damage_state)DAMAGE_REQUESTED);
        if (force && is_rescue && d->cause == DAMAGE_CORRUPT && !d->force)
            d->force = FORCE_ACCEPTED;
        requested = true;
    }
    if (requested)
        store(c);
    return requested;
}

/* ---- the leader's commands. Each returns false if it does not fit the state. ---- */

/* An ordered repair is never cancelled, because its member may have retired already. */
static bool drop(struct ctrl *c, const struct ctrl_command *k)
{
    const struct copy_damage *d = damages_find(&c->damages, k->member);
    if (!d || d->cause != k->repair.cause || d->state == DAMAGE_ORDERED ||
        verify_find(&c->verification, d->member, FAULT_DAMAGED))
        return false;
    array_remove(c->damages.all, &c->damages.n, sizeof(*d), (unsigned)(d - c->damages.all));
    return true;
}

static bool order(struct ctrl *c, const struct ctrl_command *k)
{
    struct copy_damage *d = damages_find(&c->damages, k->member);
    struct ctrl_group g;
    if (!damages_condemn(&c->damages, k->member) || !damage_member(&c->view, d, &g))
        return false;
    struct member_set witnesses = repair_sound_among(&g, &k->repair.witnesses);
    if (!repair_witnesses_suffice(&c->damages, &c->view, &g, witnesses.n) ||
        (d->state == DAMAGE_NOTED && !c->machines.policy.heal_s))
        return false;
    d->state = DAMAGE_ORDERED;
    d->ordered_us = c->time_us;
    d->witnesses = witnesses;
    return true;
}

static bool order_deletion(struct ctrl *c, const struct ctrl_command *k)
{
    struct copy_damage *d = damages_find(&c->damages, k->member);
    struct ctrl_group g;
    if (!d || d->state != DAMAGE_ORDERED || (d->force != FORCE_ACCEPTED && !MUTANT(rescue_unforced)) ||
        !damage_member(&c->view, d, &g) || !repair_sound_among(&g, &d->witnesses).n ||
        damages_delete_other_table(&c->damages, &g, d->member))
        return false;
    d->force = FORCE_ORDERED;
    return true;
}

/* The machine leaves as after `rgkvfs remove`, so that it does not become a spare. Without a spare it drains. */
static bool call_spare(struct ctrl *c, const struct ctrl_command *k)
{
    struct ctrl_command remove = {.op = CTRL_MACHINES,
                                  .node = k->node,
                                  .machines = {.action = MACHINES_REMOVE, .successor = k->repair.spare}};
    struct ctrl_result result = {0};
    unsigned incidents = damages_incidents(&c->damages, k->node, k->repair.wall_s) +
                         mends_incidents(&c->mends, k->node, k->repair.wall_s);
    addr_copy(remove.addr, k->addr);
    if (!c->machines.policy.heal_s || (!k->repair.spare && c->growth.mode == GROWTH_OFF) ||
        k->repair.spare == k->node || !incidents || machine_departs(machines_record(&c->machines, k->node)) ||
        machine_departs(machines_record(&c->machines, k->repair.spare)))
        return false;
    ctrl_apply_machines(c, &remove, &result);
    if (result.err)
        return false;
    ARRAY_FOR_EACH(struct copy_damage, d, c->damages.all, c->damages.n)
        d->spare_called |= d->node == k->node;
    ARRAY_FOR_EACH(struct mend_incident, i, c->mends.all, c->mends.n)
        i->spare_called |= i->node == k->node;
    return true;
}

static bool save_audit(struct ctrl *c, struct bytes audit)
{
    if (c->view.format < FORMAT_MENDING || (audit.len && !repair_audit_is_valid(audit, &c->view)))
        return false;
    buf_set(&c->saved_audit, audit);
    if (audit.len)
        ctrl_batch_put(&c->batch, bytes_of(&(uint8_t){ROW_AUDIT}, 1), audit);
    else
        ctrl_batch_delete(&c->batch, bytes_of(&(uint8_t){ROW_AUDIT}, 1));
    return true;
}

static bool execute(struct ctrl *c, const struct ctrl_command *k)
{
    switch (k->repair.action) {
    case REPAIR_NOTE:
        return note(
            c, (struct copy_damage){.gid = k->gid, .member = k->member, k->repair.cause, .wall_s = k->repair.wall_s});
    case REPAIR_DROP:
        return drop(c, k);
    case REPAIR_ORDER:
        return order(c, k);
    case REPAIR_DELETE_TABLE:
        return order_deletion(c, k);
    case REPAIR_SAVE_AUDIT:
        return save_audit(c, k->repair.audit);
    case REPAIR_CALL_SPARE:
        return call_spare(c, k);
    case REPAIR_MENDED:
        return c->view.format >= FORMAT_MENDING &&
               mends_note(&c->mends, &c->verification, k->node, k->repair.mended, k->repair.wall_s);
    default:
        return false;
    }
}

void ctrl_apply_repair(struct ctrl *c, const struct ctrl_command *k, struct ctrl_result *r)
{
    if (c->view.format < FORMAT_HEALTH) {
        ctrl_refuse(r, RGKV_NOT_PERMITTED, FORMAT_NEEDED("this needs", FORMAT_HEALTH));
    } else if (execute(c, k)) {
        store(c);
        repair_follow_findings(c, k->repair.wall_s);
    } else if (k->repair.action != REPAIR_CHECK) {
        ctrl_refuse(r, RGKV_STALE, "the step does not fit the damages of member %" PRIu64, k->member);
    }
}
