#include "base/array.h"
#include "base/mutant.h"
#include "ctrl/machines/record.h"
#include "ctrl/state.h"

const struct machines *ctrl_machines(const struct ctrl *c) { return &c->machines; }

void ctrl_machines_release(struct machines *all)
{
    mem_free(all->records);
    mem_free(all->manual);
}

/* ---- the policy ---- */

static bool copies_valid(uint32_t copies) { return copies == 0 || copies == 3 || copies == 5; }
static bool heal_valid(uint32_t heal_s) { return heal_s == 0 || (heal_s >= HEAL_S_MIN && heal_s <= HEAL_S_MAX); }

enum rgkv_err machines_command_check(const struct ctrl_command *k, struct buf *why)
{
    if (machines_action_is_admin(k->machines.action) != (k->op == CTRL_MACHINES))
        return FAILURE(why, RGKV_INVALID, "there is no such command");
    if (!copies_valid(k->machines.copies))
        return FAILURE(why, RGKV_INVALID, "the number of copies is 3 or 5, or off");
    if (!heal_valid(k->machines.heal_s))
        return FAILURE(why, RGKV_RANGE, "the healing time is between %us and 366d, or off", HEAL_S_MIN);
    return RGKV_OK;
}

void machines_store_policy(struct ctrl *c)
{
    struct buf row = {0};
    buf_put_le32(&row, c->machines.policy.copies);
    buf_put_le32(&row, c->machines.policy.heal_s);
    buf_put_u8(&row, c->machines.placed_by_hand);
    for (unsigned i = 0; i < c->machines.n_manual; i++)
        buf_put_le64(&row, c->machines.manual[i]);
    ctrl_batch_put(&c->batch, bytes_of(&(uint8_t){ROW_POLICY}, 1), buf_bytes(&row));
    buf_release(&row);
}

static unsigned manual_at(const struct machines *all, uint64_t gid)
{
    return array_search(all->manual, all->n_manual, sizeof(*all->manual), 0, gid);
}

bool machines_is_manual(const struct machines *all, uint64_t gid)
{
    unsigned at = manual_at(all, gid);
    return at < all->n_manual && all->manual[at] == gid;
}

static void add_manual(struct machines *all, uint64_t gid)
{
    unsigned at = manual_at(all, gid);
    if (machines_is_manual(all, gid))
        return;
    all->manual = array_insert(all->manual, &all->n_manual, sizeof(*all->manual), at);
    all->manual[at] = gid;
}

void machines_load_policy(struct ctrl *c, struct reader *key, struct reader *value)
{
    struct machines *all = &c->machines;
    all->policy.copies = read_le32(value);
    all->policy.heal_s = read_le32(value);
    all->placed_by_hand = read_u8(value) != 0;
    value->ok &= copies_valid(all->policy.copies) && heal_valid(all->policy.heal_s);
    while (value->ok && value->rest.len && all->n_manual <= GROUPS_MAX)
        add_manual(all, read_le64(value));
}

/* ---- records ---- */

enum { RECORD_SUCCESSOR_NAMED = 1, RECORD_DRAINS = 2 };

static unsigned record_at(const struct machines *all, uint64_t node)
{
    return ARRAY_SEARCH(all->records, all->n_records, node, node);
}

const struct machine_record *machines_record(const struct machines *all, uint64_t node)
{
    unsigned at = record_at(all, node);
    return at < all->n_records && all->records[at].node == node ? &all->records[at] : NULL;
}

static struct bytes key_of(uint64_t node, uint8_t key[static 9])
{
    key[0] = ROW_MACHINE;
    memcpy(key + 1, &(uint64_t){htobe64(node)}, 8);
    return bytes_of(key, 9);
}

void machines_forget(struct ctrl *c, uint64_t node)
{
    struct machines *all = &c->machines;
    uint8_t key[9];
    if (!machines_record(all, node))
        return;
    array_remove(all->records, &all->n_records, sizeof(*all->records), record_at(all, node));
    ctrl_batch_delete(&c->batch, key_of(node, key));
}

static uint64_t any_removed(const struct machines *all)
{
    ARRAY_FOR_EACH(const struct machine_record, m, all->records, all->n_records)
        if (m->phase == MACHINE_REMOVED)
            return m->node;
    return 0;
}

bool machines_can_store(const struct machines *all, uint64_t node)
{
    return node && (all->n_records < NODES_MAX || machines_record(all, node) || any_removed(all));
}

static void put_record(struct machines *all, const struct machine_record *m)
{
    unsigned at = record_at(all, m->node);
    if (!machines_record(all, m->node))
        all->records = array_insert(all->records, &all->n_records, sizeof(*m), at);
    all->records[at] = *m;
}

void machines_store(struct ctrl *c, const struct machine_record *m)
{
    struct buf row = {0};
    uint8_t key[9];
    ASSERT(machines_can_store(&c->machines, m->node));
    if (c->machines.n_records == NODES_MAX && !machines_record(&c->machines, m->node))
        machines_forget(c, any_removed(&c->machines));
    put_record(&c->machines, m);
    buf_put_u8(&row, (uint8_t)m->phase);
    buf_put_u8(&row, (m->successor_named ? RECORD_SUCCESSOR_NAMED : 0) | (m->drains ? RECORD_DRAINS : 0));
    buf_put_le64(&row, m->successor);
    buf_put_le32(&row, m->silent_s);
    buf_put(&row, bytes_str(m->addr));
    ctrl_batch_put(&c->batch, key_of(m->node, key), buf_bytes(&row));
    buf_release(&row);
}

void machines_load_record(struct ctrl *c, struct reader *key, struct reader *value)
{
    struct machine_record m = {.node = read_be64(key), .phase = read_u8(value)};
    uint8_t flags = read_u8(value);
    m.successor_named = flags & RECORD_SUCCESSOR_NAMED;
    m.drains = flags & RECORD_DRAINS;
    m.successor = read_le64(value);
    m.silent_s = read_le32(value);
    struct bytes addr = read_bytes(value, MIN(value->rest.len, sizeof(m.addr) - 1));
    if (addr.len)
        memcpy(m.addr, addr.data, addr.len);
    value->ok &= m.node && m.phase <= MACHINE_REMOVED && c->machines.n_records < NODES_MAX;
    if (value->ok)
        put_record(&c->machines, &m);
}

void machines_reactivate(struct ctrl *c, uint64_t node)
{
    const struct machine_record *known = machines_record(&c->machines, node);
    struct machine_record m = {.node = node};
    if (!known)
        return;
    addr_copy(m.addr, known->addr);
    machines_store(c, &m);
}

/* ---- commands for single members ---- */

static bool deviates(const struct ctrl *c, uint64_t gid)
{
    struct ctrl_group controller;
    ctrl_view_controllers(&c->view, &controller);
    const struct ctrl_group *g = gid ? ctrl_view_group(&c->view, gid) : &controller;
    for (unsigned i = 0; g && i < g->n; i++)
        if (g->members[i].state != CTRL_MEMBER_IN)
            return true;
    return g && g->n != c->machines.policy.copies;
}

void machines_group_changed(struct ctrl *c, uint64_t gid)
{
    struct machines *all = &c->machines;
    if (!machines_is_manual(all, gid) || deviates(c, gid))
        return;
    array_remove(all->manual, &all->n_manual, sizeof(*all->manual), manual_at(all, gid));
    machines_store_policy(c);
}

void machines_placed_by_hand(struct ctrl *c)
{
    if (!c->machines.policy.copies)
        return;
    c->machines.placed_by_hand = true;
    machines_store_policy(c);
}

void machines_group_edited(struct ctrl *c, uint64_t gid)
{
    if (!c->machines.policy.copies || !deviates(c, gid) || MUTANT(manual_edit_undone))
        return;
    add_manual(&c->machines, gid);
    machines_placed_by_hand(c);
}

void machines_member_replaced(struct ctrl *c, uint64_t node)
{
    const struct machine_record *known = machines_record(&c->machines, node);
    if (!known || known->phase != MACHINE_HEALING)
        return;
    struct machine_record m = *known;
    m.phase = MACHINE_REPLACED;
    machines_store(c, &m);
}

/* The planner binds its own slots, so an administrator has named this node. */
void machines_node_bound(struct ctrl *c, uint64_t node)
{
    const struct machine_record *m = machines_record(&c->machines, node);
    if (m && m->phase == MACHINE_REMOVED)
        machines_reactivate(c, node);
}
