#include "ctrl/inventory/reconcile.h"

#include "ctrl/inventory/records.h"
#include "ctrl/machines/machines.h"
#include "ctrl/plan/plan_machines.h"
#include "ctrl/plan/plan_state.h"

#define STEP_BYTES_MAX 4096u /* More than the changes and events of one machine or mount. */

struct round {
    const struct reconcile_input *s;
    const struct inventory *inv;
    struct buf *changes;
    uint64_t last_event;
};

static bool has_room(const struct round *r) { return r->changes->len + STEP_BYTES_MAX <= INVENTORY_CHANGES_BYTES_MAX; }

static void add_event(struct round *r, struct inventory_event e)
{
    e.number = ++r->last_event;
    e.time_s = r->s->wall_s;
    if (e.number > INVENTORY_EVENTS_MAX)
        inventory_put_deletion(r->changes, INVENTORY_EVENT, e.number - INVENTORY_EVENTS_MAX);
    inventory_put_event(r->changes, &e);
}

/* Never 0. */
static uint64_t time_before_s(const struct round *r, uint64_t age_us)
{
    return r->s->wall_s > age_us / 1000000 ? r->s->wall_s - age_us / 1000000 : 1;
}

static bool is_older(const struct round *r, uint64_t since_s, uint64_t age_s)
{
    return since_s && r->s->wall_s >= since_s + age_s;
}

/* Takes the encodings of a record before and after the reconciliation. */
static void put_if_changed(struct round *r, struct buf *before, struct buf *after)
{
    if (!bytes_eq(buf_bytes(before), buf_bytes(after)))
        buf_put(r->changes, buf_bytes(after));
    buf_release(before);
    buf_release(after);
}

/* ---- machines ---- */

static void follow_name(struct round *r, struct inventory_machine *m)
{
    const struct machine_sighting *seen = sightings_machine(r->s->sightings, m->node);
    const struct plan_node *n = plan_node_fresh(r->s->plan, m->node, r->s->now_us);
    struct machine_name old = m->name;
    if (seen && seen->host[0])
        memcpy(m->name.host, seen->host, sizeof(m->name.host));
    if (n)
        memcpy(m->name.addr, n->report.addr, sizeof(m->name.addr));
    if (old.addr[0] && strcmp(old.addr, m->name.addr) != 0)
        add_event(r, (struct inventory_event){.kind = INVENTORY_MOVED, .machine = old, .successor = m->name});
}

/* A replacement can be quicker than UNREACHABLE_US, and the loss must not follow it in the events. */
static bool counts_as_lost(const struct round *r, const struct inventory_machine *m, uint64_t silent_us)
{
    return silent_us >= UNREACHABLE_US || (silent_us && m->standing == STANDING_MEMBER &&
                                           view_membership(ctrl_view(r->s->ctrl), m->node) != MEMBERSHIP_STAYS);
}

static void follow_silence(struct round *r, struct inventory_machine *m)
{
    uint64_t silent_us = plan_silent_us(r->s->plan, m->node, r->s->now_us);
    if (m->silent_since_s && plan_node_fresh(r->s->plan, m->node, r->s->now_us)) {
        m->silent_since_s = 0;
        add_event(r, (struct inventory_event){.kind = INVENTORY_BACK, .machine = m->name});
    } else if (!m->silent_since_s && counts_as_lost(r, m, silent_us)) {
        m->silent_since_s = time_before_s(r, silent_us);
        if (m->standing != STANDING_REMOVED)
            add_event(r, (struct inventory_event){.kind = INVENTORY_LOST, .machine = m->name});
    }
}

static void leave_last_group(struct round *r, struct inventory_machine *m, bool is_removed)
{
    const struct inventory_machine *successor = inventory_machine(r->inv, m->successor);
    struct inventory_event e = {.kind = successor ? INVENTORY_REPLACED : INVENTORY_RELEASED, .machine = m->name};
    if (successor)
        e.successor = successor->name;
    if (successor || !is_removed)
        add_event(r, e);
    m->standing = STANDING_SPARE;
    m->successor = 0;
}

static void follow_standing(struct round *r, struct inventory_machine *m)
{
    const struct machine_sighting *seen = sightings_machine(r->s->sightings, m->node);
    const struct machine_record *record = machines_record(ctrl_machines(r->s->ctrl), m->node);
    bool is_removed = record && (record->phase == MACHINE_LEAVING || record->phase == MACHINE_REMOVED);
    enum membership membership = view_membership(ctrl_view(r->s->ctrl), m->node);
    if (m->standing == STANDING_REMOVED && !is_removed && !m->silent_since_s) {
        m->standing = STANDING_SPARE;
        add_event(r, (struct inventory_event){.kind = INVENTORY_ADDED, .machine = m->name});
    }
    if (membership == MEMBERSHIP_STAYS) {
        m->standing = STANDING_MEMBER;
        m->successor = record ? record->successor : 0;
    } else if (m->standing == STANDING_MEMBER && seen && seen->successor) {
        m->successor = seen->successor;
    }
    if (membership == MEMBERSHIP_NONE && m->standing == STANDING_MEMBER)
        leave_last_group(r, m, is_removed);
    if (membership == MEMBERSHIP_NONE && m->standing == STANDING_SPARE && is_removed) {
        m->standing = STANDING_REMOVED;
        add_event(r, (struct inventory_event){.kind = INVENTORY_REMOVED, .machine = m->name});
    }
}

static void reconcile_machine(struct round *r, const struct inventory_machine *stored)
{
    struct inventory_machine m = *stored;
    struct buf before = {0}, after = {0};
    follow_name(r, &m);
    m.machine_id = plan_machine_id(r->s->plan, m.node, r->s->now_us);
    follow_silence(r, &m);
    follow_standing(r, &m);
    if (is_older(r, m.silent_since_s, SILENT_MACHINE_KEPT_S) &&
        view_membership(ctrl_view(r->s->ctrl), m.node) == MEMBERSHIP_NONE)
        inventory_put_deletion(&after, INVENTORY_MACHINE, m.node);
    else
        inventory_put_machine(&after, &m);
    inventory_put_machine(&before, stored);
    put_if_changed(r, &before, &after);
}

static void add_machine(struct round *r, uint64_t node)
{
    struct inventory_machine m = {.node = node};
    follow_name(r, &m);
    m.machine_id = plan_machine_id(r->s->plan, m.node, r->s->now_us);
    follow_standing(r, &m);
    inventory_put_machine(r->changes, &m);
    /* The members that the first reconciliations find are founders, or were there before the upgrade. So they
     * get no event. */
    if (m.standing != STANDING_MEMBER || r->s->now_us - r->s->sightings->began_us >= UNREACHABLE_US)
        add_event(r, (struct inventory_event){.kind = INVENTORY_ADDED, .machine = m.name});
}

static void reconcile_machines(struct round *r)
{
    unsigned count = r->inv->n_machines;
    for (unsigned i = 0; i < r->inv->n_machines && has_room(r); i++)
        reconcile_machine(r, &r->inv->machines[i]);
    ARRAY_FOR_EACH(const struct machine_sighting, seen, r->s->sightings->machines, r->s->sightings->n_machines) {
        bool reports = seen->host[0] && plan_node_fresh(r->s->plan, seen->node, r->s->now_us);
        if (reports && !inventory_machine(r->inv, seen->node) && has_room(r) && count++ < NODES_MAX)
            add_machine(r, seen->node);
    }
}

/* ---- mounts ---- */

static bool is_live(const struct round *r, const struct mount_sighting *seen)
{
    return seen && !seen->unmounted && r->s->now_us - seen->heard_us < UNREACHABLE_US;
}

/* A mount that releases its volume leaves the inventory first. So a later token means that the volume was taken. */
static void follow_volume(struct round *r, struct inventory_mount *m)
{
    const struct mount_description *own = &m->description;
    if (!own->volume_token || m->taken_over)
        return;
    ARRAY_FOR_EACH(const struct mount_sighting, seen, r->s->sightings->mounts, r->s->sightings->n_mounts) {
        const struct mount_description *other = &seen->mount.description;
        if (other->volume_token <= own->volume_token || strcmp(other->directory, own->directory) != 0)
            continue;
        struct inventory_event e = {.kind = INVENTORY_TAKEOVER, .machine = m->name, .successor = seen->mount.name};
        memcpy(e.volume, own->directory, sizeof(e.volume));
        add_event(r, e);
        m->taken_over = true;
        return;
    }
}

static bool is_mounted_again(const struct round *r, const struct inventory_mount *m)
{
    ARRAY_FOR_EACH(const struct mount_sighting, seen, r->s->sightings->mounts, r->s->sightings->n_mounts)
        if (seen->mount.description.mountpoint_hash == m->description.mountpoint_hash &&
            !strcmp(seen->mount.name.host, m->name.host) && (is_live(r, seen) || seen->unmounted))
            return true;
    return false;
}

/* True if the record of a silent mount can be dropped. A mount without a description may never report its unmount, so
 * its record is dropped as soon as it is silent. */
static bool is_obsolete(const struct round *r, const struct inventory_mount *m)
{
    return m->silent_since_s && (!m->is_described || r->inv->n_mounts == INVENTORY_MOUNTS_MAX ||
                                 is_older(r, m->silent_since_s, SILENT_MOUNT_KEPT_S) || is_mounted_again(r, m));
}

static void reconcile_mount(struct round *r, const struct inventory_mount *stored)
{
    const struct mount_sighting *seen = sightings_mount(r->s->sightings, stored->client);
    uint64_t age_us = sightings_mount_age_us(r->s->sightings, stored->client, r->s->now_us);
    struct inventory_mount m = is_live(r, seen) ? seen->mount : *stored;
    struct buf before = {0}, after = {0};
    bool unmounted = seen && seen->unmounted;
    m.taken_over = stored->taken_over;
    if (!m.silent_since_s && age_us >= UNREACHABLE_US)
        m.silent_since_s = time_before_s(r, age_us);
    if (!unmounted)
        follow_volume(r, &m);
    if (unmounted || is_obsolete(r, &m))
        inventory_put_deletion(&after, INVENTORY_MOUNT, m.client);
    else
        inventory_put_mount(&after, &m);
    inventory_put_mount(&before, stored);
    put_if_changed(r, &before, &after);
}

static void reconcile_mounts(struct round *r)
{
    unsigned count = r->inv->n_mounts;
    for (unsigned i = 0; i < r->inv->n_mounts && has_room(r); i++)
        reconcile_mount(r, &r->inv->mounts[i]);
    ARRAY_FOR_EACH(const struct mount_sighting, seen, r->s->sightings->mounts, r->s->sightings->n_mounts) {
        bool is_new = is_live(r, seen) && !inventory_mount(r->inv, seen->mount.client);
        if (is_new && has_room(r) && count++ < INVENTORY_MOUNTS_MAX)
            inventory_put_mount(r->changes, &seen->mount);
    }
}

void inventory_reconcile(const struct reconcile_input *s, struct buf *changes)
{
    const struct inventory *inv = ctrl_inventory(s->ctrl);
    struct round r = {s, inv, changes, inv->n_events ? inv->events[inv->n_events - 1].number : 0};
    reconcile_machines(&r);
    reconcile_mounts(&r);
}
