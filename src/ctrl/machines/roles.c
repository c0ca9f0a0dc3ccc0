#include "ctrl/growth/outlook.h"
#include "ctrl/machines/internal.h"

const char *machine_role_word(enum machine_role role)
{
    static const char *const words[] = {
        [ROLE_VOTER] = "voter", [ROLE_COPYING] = "copying", [ROLE_NON_VOTER] = "non-voter",
        [ROLE_SPARE] = "spare", [ROLE_LEAVING] = "leaving", [ROLE_REMOVED] = "removed",
    };
    return words[role];
}

static bool is_copying(const struct fleet *f, const struct seat *s)
{
    if (!s->member->non_voter)
        return s->member->state == CTRL_MEMBER_JOINING;
    return s->leader.replica && fleet_report(f, s->member->node) && !fleet_member_caught_up(&s->leader, s->member->id);
}

enum machine_role fleet_role(const struct fleet *f, uint64_t node)
{
    struct seat_counts seats = fleet_seats(f, node);
    bool non_voter = false;
    if (fleet_phase(f, node) != MACHINE_ACTIVE)
        return fleet_departs(f, node) ? ROLE_LEAVING : ROLE_REMOVED;
    for (struct seat s = {0}; fleet_next_seat(f, node, &s);) {
        if (is_copying(f, &s))
            return ROLE_COPYING;
        non_voter |= s.member->non_voter;
    }
    if (non_voter)
        return ROLE_NON_VOTER;
    return seats.votes ? ROLE_VOTER : seats.all ? ROLE_LEAVING : ROLE_SPARE;
}

bool fleet_is_free_spare(const struct fleet *f, uint64_t node)
{
    return fleet_role(f, node) == ROLE_SPARE && fleet_report(f, node) && !fleet_port_is_closed(f, node) &&
           !fleet_predecessor(f, node) && !fleet_takes_address(f, node) && !fleet_disk_is_unusable(f, node);
}

uint64_t fleet_spare_beside_member(const struct fleet *f, uint64_t old)
{
    for (uint64_t node = 0; (node = fleet_next(f, node));)
        if (fleet_is_free_spare(f, node) && fleet_would_double(f, old, node))
            return node;
    return 0;
}

uint64_t fleet_spare_for(const struct fleet *f, uint64_t node)
{
    struct candidate c = fleet_best_successor(f, node);
    return c.fitness == FIT_NOW ? c.node : 0;
}

uint64_t fleet_spare_without_room(const struct fleet *f, const struct ctrl_group *g, uint64_t *ret_needed_bytes)
{
    struct candidate c = fleet_best_member(f, g);
    *ret_needed_bytes = c.needed_bytes;
    return c.fitness == FIT_NO_ROOM ? c.node : 0;
}

struct healing fleet_healing(const struct fleet *f, uint64_t node)
{
    static const enum healing_state by_fitness[] = {
        [FIT_NEVER] = HEALING_NO_SPARE, [FIT_NO_ROOM] = HEALING_NO_ROOM, [FIT_PORT_CLOSED] = HEALING_PORT_CLOSED,
        [FIT_SOON] = HEALING_DUE,       [FIT_NOW] = HEALING_DUE,
    };
    const struct machine_record *m = machines_record(f->stored, node);
    uint64_t heal_us = f->stored->policy.heal_s * US_PER_S;
    uint64_t left_us = heal_us - MIN(heal_us, fleet_watch(f, node).silent_us);
    unsigned step_seats = fleet_seats_of_steps(f, node);
    if (step_seats && step_seats == fleet_seats(f, node).all)
        return (struct healing){.state = HEALING_STEP_WAITS};
    if (m && m->drains)
        return (struct healing){.state = HEALING_DRAINS};
    if (machine_departs(m))
        return (struct healing){.state = fleet_port_is_closed(f, m->successor) ? HEALING_PORT_CLOSED : HEALING_RUNS,
                                .spare = m->successor};
    struct candidate c = fleet_best_successor(f, node);
    bool at_once = c.fitness >= FIT_SOON && c.node == fleet_reinstalled_as(f, node);
    bool is_needed = fleet_seats(f, node).all && fleet_needs_healing(f, node);
    if (c.fitness < FIT_SOON && f->growth->mode != GROWTH_OFF && is_needed) {
        struct drain_forecast drain = growth_forecast_drain(f, node);
        if (drain_can_begin(drain.verdict))
            return (struct healing){HEALING_DRAIN_DUE, .left_us = left_us, .needed_bytes = drain.missing_bytes};
    }
    if (!heal_us && !(at_once && f->stored->policy.copies))
        return (struct healing){.state = HEALING_OFF, .spare = c.fitness >= FIT_SOON ? c.node : 0};
    if (!is_needed)
        return (struct healing){.state = HEALING_NOT_NEEDED};
    return (struct healing){
        .state = fleet_has_majorities(f, node) ? by_fitness[c.fitness] : HEALING_NO_MAJORITY,
        .spare = c.node,
        .left_us = at_once ? 0 : left_us,
        .needed_bytes = c.needed_bytes,
    };
}
