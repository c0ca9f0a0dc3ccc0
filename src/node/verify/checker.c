#include "node/internal.h"

#define STALLED_US 10000000u /* An attempt is abandoned after this long without progress. A node restarts faster. */
#define ATTEMPTS_MAX 3u

void checker_begin(struct node *n, struct checker *c, const struct ctrl_group *g, struct verify_check check,
                   const struct member_set *members)
{
    bool repeats = c->check.id && c->check.first == check.first && c->gid == g->gid;
    check.id = prng_next(&n->prng) | 1;
    *c = (struct checker){g->gid,   g->incarnation, check, {members->n}, .attempts = repeats ? c->attempts + 1 : 1,
                          n->now_us};
    memcpy(c->readings.members, members->ids, sizeof(members->ids));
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

/* An interrupted reading is repeated only after the attempt has stalled, so that its cause has time to pass. */
enum checker_outcome checker_outcome(const struct node *n, const struct checker *c, const struct member_set *awaited)
{
    bool waits = false;
    for (unsigned i = 0; i < c->readings.n; i++)
        waits |= !is_final(&c->readings.of[i]) && member_set_has(awaited, c->readings.members[i]);
    if (waits && n->now_us < c->advanced_us + STALLED_US)
        return CHECKER_WAITS;
    return (waits || !verify_comparable(&c->readings)) && c->attempts < ATTEMPTS_MAX ? CHECKER_REPEATS : CHECKER_ENDED;
}

bool checker_take_reply(const struct node *n, struct checker *c, const struct msg_verify_reply *m)
{
    if (!c->check.id || m->id != c->check.id)
        return false;
    for (unsigned i = 0; i < c->readings.n; i++) {
        struct verify_reading *known = &c->readings.of[i];
        if (c->readings.members[i] != m->member || is_final(known))
            continue;
        if (m->reading.state > known->state || m->reading.bytes > known->bytes)
            c->advanced_us = n->now_us;
        *known = m->reading;
    }
    return true;
}
