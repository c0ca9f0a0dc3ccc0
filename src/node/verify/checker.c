#include "base/array.h"
#include "base/mutant.h"
#include "ctrl/plan/plan_state.h"
#include "node/internal.h"

#define STALLED_US 10000000u /* An attempt is abandoned after this long without progress. A node restarts faster. */
#define ATTEMPTS_MAX 3u
#define REBOOT_US UINT64_C(600000000) /* For a machine to boot, and for its member to catch up. */

/* Bad rows that an abandoned attempt has found are mended by now, so the next attempt would not count them. */
static void keep_bad_rows(const struct verify_readings *from, struct verify_readings *to)
{
    for (unsigned i = 0; i < from->n; i++)
        for (unsigned j = 0; j < to->n; j++)
            if (from->members[i] == to->members[j])
                to->of[j].range.bad_rows = from->of[i].range.bad_rows;
}

void checker_begin(struct node *n, struct checker *c, const struct ctrl_view *v, const struct ctrl_group *g,
                   struct verify_check check, const struct member_set *members)
{
    struct checker next = {g->gid, g->incarnation, check, {members->n}, .attempts = 1, n->now_us, .pace = c->pace};
    memcpy(next.readings.members, members->ids, sizeof(members->ids));
    if (c->check.id && c->check.first == check.first && c->gid == g->gid &&
        verify_cursor_cmp(&c->check.from, &check.from) == 0) {
        next.attempts = c->attempts + checker_is_current(c, v); /* A void attempt is no member's fault. */
        next.patient_until_us = c->patient_until_us;
        keep_bad_rows(&c->readings, &next.readings);
        pace_note_repeat(&next.pace);
    }
    next.check.id = prng_next(&n->prng) | 1;
    next.check.count = check.from.len ? 1 : check.count;
    next.check.budget = pace_budget(&next.pace, check.rate, n->now_us);
    *c = next;
}

/* A check is void once one of its shards has moved away, because the members may have read that shard after its rows
 * were dropped. */
bool checker_is_current(const struct checker *c, const struct ctrl_view *v)
{
    struct ctrl_group g = {0};
    bool current = c->check.id && ctrl_view_copy_group(v, c->gid, &g);
    bool of_controller = !c->gid && c->readings.n;
    for (uint32_t i = 0; current && !of_controller && i < c->check.count; i++)
        current = v->shards[c->check.first + i].holder == c->gid;
    for (unsigned i = 0; current && i < c->readings.n; i++)
        current = ctrl_member_find(g.members, g.n, c->readings.members[i]);
    return current;
}

/* Finished members are asked too, because one of them may be the leader that must log the entry again. */
void checker_send(struct node *n, const struct checker *c, const struct ctrl_view *v)
{
    struct ctrl_group g;
    for (unsigned i = 0; i < c->readings.n && ctrl_view_copy_group(v, c->gid, &g); i++) {
        const struct ctrl_member *member = ctrl_member_find(g.members, g.n, c->readings.members[i]);
        struct msg m = {.kind = MSG_VERIFY, .verify = {c->gid, c->incarnation, member->id, c->check}};
        if (member->node)
            node_send(n, member->addr, &m);
    }
}

static bool is_final(const struct verify_reading *r) { return r->state == READING_DONE || r->state == READING_DAMAGED; }

bool checker_node_may_return(const struct node *n, const struct replica *r, uint64_t node, uint64_t age_us)
{
    uint64_t silent_us = plan_silent_us(r->plan, node, n->now_us);
    return silent_us && silent_us < MIN(age_us, REBOOT_US) && !MUTANT(check_awaits_no_reboot);
}

/* Any member's reboot starts the wait, because the group may need that member to commit the check's entry. */
static bool awaits_reboot(const struct node *n, const struct replica *r, struct checker *c,
                          const struct member_set *missing, uint64_t age_us)
{
    struct ctrl_group g;
    bool awaits = false;
    if (!missing->n || !ctrl_view_copy_group(ctrl_view(r->ctrl), c->gid, &g))
        return false;
    ARRAY_FOR_EACH(const struct ctrl_member, m, g.members, g.n) {
        if (!checker_node_may_return(n, r, m->node, age_us))
            continue;
        if (!c->patient_until_us)
            c->patient_until_us = n->now_us + REBOOT_US;
        awaits |= member_set_has(missing, m->id);
    }
    return awaits && n->now_us < c->patient_until_us;
}

/* An interrupted reading is repeated only after the attempt has stalled, so that its cause has time to pass. Members
 * that have finished hold no snapshot, so waiting for a reboot costs no space. */
enum checker_outcome checker_outcome(const struct node *n, const struct replica *r, struct checker *c,
                                     const struct member_set *awaited, uint64_t age_us)
{
    struct member_set missing = {0};
    for (unsigned i = 0; i < c->readings.n; i++) {
        if (is_final(&c->readings.of[i]) || !member_set_has(awaited, c->readings.members[i]))
            continue;
        if (pace_is_overdue(&c->pace, &c->check, &c->readings.of[i], n->now_us))
            return CHECKER_REPEATS;
        missing.ids[missing.n++] = c->readings.members[i];
    }
    if (awaits_reboot(n, r, c, &missing, age_us) || (missing.n && n->now_us < c->advanced_us + STALLED_US))
        return CHECKER_WAITS;
    bool may_repeat = c->attempts < ATTEMPTS_MAX || n->now_us < c->patient_until_us;
    return (missing.n || !verify_comparable(&c->readings)) && may_repeat ? CHECKER_REPEATS : CHECKER_ENDED;
}

struct verify_end checker_end(struct checker *c)
{
    pace_note_end(&c->pace, &c->readings);
    c->check.id = 0;
    return verify_common_end(&c->readings, &c->check);
}

/* The slowest member that is reading decides how far the check is. */
uint64_t checker_bytes_done(const struct checker *c)
{
    uint64_t done = UINT64_MAX;
    for (unsigned i = 0; i < c->readings.n; i++)
        if (c->readings.of[i].state == READING_RUNS || c->readings.of[i].state == READING_DONE)
            done = MIN(done, c->readings.of[i].bytes);
    return c->check.from.bytes + (done == UINT64_MAX ? 0 : done);
}

bool checker_take_reply(const struct node *n, struct checker *c, const struct msg_verify_reply *m)
{
    if (!c->check.id || m->id != c->check.id)
        return false;
    for (unsigned i = 0; i < c->readings.n; i++) {
        struct verify_reading *known = &c->readings.of[i];
        if (c->readings.members[i] != m->member || is_final(known))
            continue;
        if (m->reading.state > known->state || m->reading.bytes > known->bytes ||
            m->reading.range.steps > known->range.steps)
            c->advanced_us = n->now_us;
        uint64_t bad_rows = MAX(known->range.bad_rows, m->reading.range.bad_rows);
        *known = m->reading;
        known->range.bad_rows = bad_rows;
        pace_note_reply(&c->pace, known, n->now_us);
    }
    return true;
}
