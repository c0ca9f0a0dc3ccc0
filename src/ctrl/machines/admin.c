#include <strings.h>

#include "base/size.h"
#include "ctrl/growth/outlook.h"
#include "ctrl/machines/admin.h"
#include "ctrl/machines/internal.h"

/* ---- names ---- */

static bool equals(const char *name, size_t name_len, const char *text, size_t len)
{
    return len && name_len == len && !strncasecmp(name, text, len);
}

bool machine_has_name(const char *addr, const char *host, const char *name)
{
    const char *port = strrchr(addr, ':'), *named_port = strrchr(name, ':');
    if (!port)
        return false;
    size_t addr_len = (size_t)(port - addr);
    size_t len = named_port && !strcmp(named_port, port) ? (size_t)(named_port - name) : strlen(name);
    return equals(name, len, addr, addr_len) || equals(name, len, host, strlen(host)) ||
           equals(name, len, host, strcspn(host, ".")) ||
           (addr[0] == '[' && equals(name, strlen(name), addr + 1, addr_len - 2));
}

struct search {
    const char *name;
    bool for_successor;
    uint64_t excluded;
};

/* A reinstalled machine has two nodes with one name. The successor is the one that runs, and the other departs. */
static unsigned rank(const struct fleet *f, const struct search *s, uint64_t node)
{
    if (fleet_phase(f, node) == MACHINE_REMOVED || fleet_is_superseded(f, node))
        return 1;
    if (s->for_successor)
        return fleet_report(f, node) ? 3 : 2;
    return fleet_takes_address(f, node) ? 2 : 3;
}

static enum rgkv_err find(const struct fleet *f, const struct inventory *names, struct search s, uint64_t *ret_node,
                          struct buf *why)
{
    uint64_t best = 0, rival = 0;
    unsigned best_rank = 0;
    for (uint64_t node = fleet_next(f, 0); node; node = fleet_next(f, node)) {
        if (node == s.excluded || !machine_has_name(fleet_addr(f, node), inventory_host(names, node), s.name) ||
            rank(f, &s, node) < best_rank)
            continue;
        rival = rank(f, &s, node) == best_rank && best_rank > 1 ? best : 0;
        best = node;
        best_rank = rank(f, &s, node);
    }
    if (!best && machine_has_name(fleet_addr(f, s.excluded), inventory_host(names, s.excluded), s.name))
        return FAILURE(why, RGKV_INVALID, "%s cannot replace itself", s.name);
    if (!best)
        return FAILURE(why, RGKV_NOT_FOUND, "no machine is called %s: %s", s.name,
                       s.for_successor ? "connect it first, or see rgkvfs machines" : "rgkvfs machines lists them");
    if (rival && fleet_report(f, best) && fleet_report(f, rival) && !strcmp(fleet_addr(f, best), fleet_addr(f, rival)))
        return RGKV_BUSY; /* One of the two reports is about to expire. */
    if (rival && strcmp(fleet_addr(f, best), fleet_addr(f, rival)) != 0)
        return FAILURE(why, RGKV_INVALID, "%s may be %s or %s: write the address and the port", s.name,
                       fleet_addr(f, rival), fleet_addr(f, best));
    *ret_node = best;
    return RGKV_OK;
}

/* ---- the successor ---- */

static enum rgkv_err check_fitness(const struct fleet *f, struct candidate c, const struct machines_command *k,
                                   struct buf *why)
{
    if (c.fitness == FIT_SOON)
        return RGKV_BUSY;
    if (c.fitness == FIT_NOW || k->force)
        return RGKV_OK;
    if (c.fitness == FIT_PORT_CLOSED)
        return FAILURE(why, RGKV_INVALID, "%s runs, but its port is closed: open it in the firewall",
                       fleet_addr(f, c.node));
    buf_printf(why, "%s has too little free space: the copy needs about ", fleet_addr(f, c.node));
    size_print(why, c.needed_bytes);
    return FAILURE(why, RGKV_INVALID, ". Free some space, or use force to %s",
                   k->action == MACHINES_REPLACE ? "try anyway" : "go on with fewer copies");
}

static enum rgkv_err check_successor(const struct fleet *f, const struct ctrl_command *k, struct buf *why)
{
    uint64_t node = k->machines.successor, predecessor = fleet_predecessor(f, node);
    const char *addr = fleet_addr(f, node);
    struct candidate c = fleet_judge_successor(f, k->node, node);
    if (predecessor && predecessor != k->node)
        return FAILURE(why, RGKV_BUSY, "%s is replacing %s already", addr, fleet_addr(f, predecessor));
    if (fleet_phase(f, node) == MACHINE_REMOVED)
        return FAILURE(why, RGKV_INVALID, "%s was removed: run rgkvfs connect --fresh there", addr);
    if (fleet_departs(f, node) || !fleet_report(f, node))
        return FAILURE(why, RGKV_INVALID, "%s is %s", addr,
                       fleet_report(f, node) ? "leaving" : "unreachable: start it");
    if (!c.node)
        return FAILURE(why, RGKV_INVALID, "%s has an older release, or would be in too many groups", addr);
    return check_fitness(f, c, &k->machines, why);
}

/* ---- what a group keeps ---- */

struct remainder {
    unsigned copies, voters, up;
};

/* A member that has a successor counts for it. */
static struct remainder remainder_of(const struct fleet *f, const struct seat *s)
{
    struct remainder rest = {0};
    ARRAY_FOR_EACH(const struct ctrl_member, m, s->group.members, s->group.n) {
        const struct machine_record *record = machines_record(f->stored, m->node);
        if (m == s->member || !m->node || m->replaces || m->state == CTRL_MEMBER_LEAVING ||
            (machine_departs(record) && !record->successor))
            continue;
        rest.copies++;
        rest.voters += fleet_member_votes(&s->leader, m->id);
        rest.up += fleet_member_votes(&s->leader, m->id) && !fleet_member_is_down(f, &s->group, m);
    }
    return rest;
}

static bool is_needed(const struct fleet *f, const struct seat *s)
{
    uint32_t copies = f->stored->policy.copies;
    if (s->member->state == CTRL_MEMBER_LEAVING || s->member->replaces ||
        (s->member->non_voter && !fleet_report(f, s->member->node)))
        return false;
    return !copies || remainder_of(f, s).copies < copies;
}

static enum rgkv_err refuse_fewer(const struct fleet *f, const struct seat *s, uint64_t successor, struct buf *why)
{
    unsigned copies = remainder_of(f, s).copies;
    char name[32];
    buf_printf(why, "%s would keep only %u of %u copies: ", ctrl_group_name(s->group.gid, name), copies, copies + 1);
    if (successor)
        return FAILURE(why, RGKV_INVALID, "%s is a member already. Name a spare, or use force",
                       fleet_addr(f, successor));
    if (f->stored->policy.copies > 3 && copies >= 3)
        return FAILURE(why, RGKV_INVALID, "run rgkvfs copies 3 or connect a spare first, or use force");
    return FAILURE(why, RGKV_INVALID, "%s, or use force",
                   f->stored->policy.copies ? "connect a spare first" : "name a successor with replace");
}

static enum rgkv_err check_loss(const struct fleet *f, const struct seat *s, const struct machines_command *k,
                                struct buf *why)
{
    struct remainder rest = remainder_of(f, s);
    char name[32];
    if (!rest.copies)
        return FAILURE(why, RGKV_INVALID, "%s has the last copy of %s: replace it instead", s->member->addr,
                       ctrl_group_name(s->group.gid, name));
    if (k->force)
        return RGKV_OK;
    if (rest.voters && 2 * rest.up <= rest.voters)
        return FAILURE(why, RGKV_INVALID, "%s would lose its majority: start or remove its unreachable machines first",
                       ctrl_group_name(s->group.gid, name));
    return is_needed(f, s) ? refuse_fewer(f, s, k->successor, why) : RGKV_OK;
}

static enum rgkv_err check_seat(const struct fleet *f, const struct seat *s, const struct machines_command *k,
                                bool drains, struct buf *why)
{
    const struct ctrl_group *g = &s->group;
    const struct ctrl_member *there = k->successor ? ctrl_member_on_node(g->members, g->n, k->successor) : NULL;
    char name[32];
    ctrl_group_name(g->gid, name);
    if (!g->founded)
        return FAILURE(why, RGKV_BUSY, "%s is still forming: leave it and join it with other addresses", name);
    if (!s->leader.replica && !plan_stays_leaderless(f->plan, g->gid))
        return RGKV_BUSY;
    if (!s->leader.replica && !k->force)
        return FAILURE(why, RGKV_BUSY, "%s has no majority: start its machines, or run rgkvfs recover", name);
    if (drains)
        return RGKV_OK;
    if (!k->successor || (there && there->state != CTRL_MEMBER_LEAVING && there->replaces != s->member->id))
        return check_loss(f, s, k, why);
    if (s->member->state == CTRL_MEMBER_JOINING && (!s->member->non_voter || !fleet_sizes(f, g)))
        return FAILURE(why, RGKV_BUSY, "%s is still joining %s: wait, or remove it", s->member->addr, name);
    if (!there && g->n == MEMBERS_MAX)
        return FAILURE(why, RGKV_RANGE, "%s has %u members, which is the limit: remove one first", name, MEMBERS_MAX);
    return RGKV_OK;
}

/* Refuses a departure that would drop a complete copy (P156). A departing voter stays until its copy is replaced, but a
 * member without a vote is dropped at once. If the policy decides the group's size, a joining member that has been
 * promised a vote has already caught up. */
static enum rgkv_err check_joiner(const struct fleet *f, const struct seat *s, struct buf *why)
{
    const struct ctrl_member *m = s->member;
    bool has_copy = fleet_member_caught_up(&s->leader, m->id) ||
                    (!m->non_voter && fleet_sizes(f, &s->group) && fleet_report(f, m->node));
    char name[32];
    if (m->state != CTRL_MEMBER_JOINING || !has_copy || !is_needed(f, s))
        return RGKV_OK;
    return FAILURE(why, RGKV_BUSY,
                   "%s has a copy of %s, but no vote yet: wait until it votes, or use force to go on with fewer copies",
                   m->addr, ctrl_group_name(s->group.gid, name));
}

/* ---- commands ---- */

/* Force drops the machine's copies only if they find no room, or if the machine is draining already. */
static enum rgkv_err choose_drain(const struct fleet *f, struct ctrl_command *k, bool *ret_drains, struct buf *why)
{
    const struct machine_record *m = machines_record(f->stored, k->node);
    if (machine_departs(m) && !m->successor)
        return RGKV_OK;
    if (!fleet_has_majorities(f, k->node)) { /* check_seat() waits for the leader, or names the group without one. */
        *ret_drains = !k->machines.force;
        return RGKV_OK;
    }
    struct drain_forecast drain = growth_forecast_drain(f, k->node);
    if (drain.verdict == DRAIN_UNKNOWN)
        return RGKV_BUSY;
    *ret_drains = drain.verdict == DRAIN_FITS;
    k->machines.force &= !*ret_drains;
    if (drain.verdict != DRAIN_LACKS_ROOM || k->machines.force)
        return RGKV_OK;
    buf_printf(why, "the other machines lack ");
    size_print(why, drain.missing_bytes);
    return FAILURE(why, RGKV_INVALID,
                   " for its copies: free some space, connect a machine, or use force to go on with fewer copies");
}

/* Without a policy an idle node may be meant for something else, so it is no spare. */
static enum rgkv_err choose_successor(const struct fleet *f, struct ctrl_command *k, bool *ret_drains, struct buf *why)
{
    const struct machine_record *m = machines_record(f->stored, k->node);
    bool needed = false;
    for (struct seat s = {0}; fleet_next_seat(f, k->node, &s);)
        needed |= is_needed(f, &s);
    if (m && m->successor && (!k->machines.force || fleet_watch(f, m->successor).stalled_us < STALLED_US))
        k->machines.successor = m->successor;
    if (k->machines.successor || !needed || (!f->stored->policy.copies && !f->stored->policy.heal_s))
        return RGKV_OK;
    struct candidate c = fleet_best_successor(f, k->node);
    if (c.fitness < FIT_SOON && f->growth->mode != GROWTH_OFF)
        return choose_drain(f, k, ret_drains, why);
    k->machines.successor = c.fitness == FIT_NOW ? c.node : 0;
    return c.node ? check_fitness(f, c, &k->machines, why) : RGKV_OK;
}

static enum rgkv_err check_departure(const struct fleet *f, struct ctrl_command *k, struct buf *why)
{
    const struct machine_record *m = machines_record(f->stored, k->node);
    bool replaces = k->machines.action == MACHINES_REPLACE, is_member = fleet_seats(f, k->node).all, drains = false;
    const bool is_forced = k->machines.force; /* choose_drain() may clear it. */
    enum rgkv_err err = replaces ? RGKV_OK : choose_successor(f, k, &drains, why);
    if (err || (machine_departs(m) && m->successor == k->machines.successor)) /* The command is repeated. */
        return err;
    if (replaces && !is_member && fleet_phase(f, k->node) != MACHINE_REMOVED && fleet_report(f, k->node))
        return FAILURE(why, RGKV_INVALID, "%s is a spare, and has no place to hand over: use remove", k->addr);
    if (replaces && !is_member && !fleet_seats(f, k->machines.successor).all)
        return FAILURE(why, RGKV_INVALID, "%s is in no group any more: see rgkvfs machines", k->addr);
    if (replaces && is_member)
        err = check_successor(f, k, why);
    for (struct seat s = {0}; !err && fleet_next_seat(f, k->node, &s);)
        err = check_seat(f, &s, &k->machines, drains, why);
    for (struct seat s = {0}; !err && !is_forced && fleet_next_seat(f, k->node, &s);)
        err = check_joiner(f, &s, why);
    return err;
}

enum rgkv_err machines_resolve(const struct fleet *f, const struct inventory *names, struct ctrl_command *k,
                               struct buf *why)
{
    struct machines_command *m = &k->machines;
    enum rgkv_err err = RGKV_OK;
    m->successor = 0;
    if (m->action == MACHINES_REPLACE)
        err = find(f, names, (struct search){.name = m->successor_name, .for_successor = true}, &m->successor, why);
    if (!err)
        err = find(f, names, (struct search){.name = m->name, .excluded = m->successor}, &k->node, why);
    if (err)
        return err;
    const char *addr = fleet_addr(f, k->node);
    memcpy(k->addr, addr, strlen(addr) + 1);
    if (m->action != MACHINES_KEEP)
        return check_departure(f, k, why);
    return fleet_departs(f, k->node) ? RGKV_OK : FAILURE(why, RGKV_INVALID, "%s is not leaving", addr);
}
