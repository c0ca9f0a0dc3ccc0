#include <inttypes.h>

#include "base/mutant.h"
#include "node/internal.h"

/* Rechecks are GAP_US apart, and UNREADABLE_MAX consecutive unreadable results count as damage. Together they take 10
 * to 15 s, so damage is recognised before a verification makes its last attempt (verify/checker.c). */
#define GAP_US 2000000u
#define UNREADABLE_MAX 5u
#define DAMAGED_GAP_US 60000000u /* Each read of a bad sector can stall a hard disk for seconds. */

void recheck_request(const struct node *n, struct replica *r)
{
    struct recheck *c = &r->faults.recheck;
    if (!c->due_us)
        c->due_us = n->now_us + (c->found_damage ? DAMAGED_GAP_US : GAP_US);
}

static bool keeps_files(const struct replica *r)
{
    return r->files == FILES_KEPT && !r->desc.old && r->state != REPLICA_DELETING && r->state != REPLICA_DELETED;
}

void recheck_tick(struct node *n, struct replica *r)
{
    struct recheck *c = &r->faults.recheck;
    if (!c->due_us || n->now_us < c->due_us || c->is_running || !keeps_files(r))
        return;
    c->due_us = 0;
    c->is_running = true;
    out_effect(&n->out, &(struct node_effect){.kind = NODE_RECHECK, .replica = r->id});
}

void recheck_ended(struct node *n, struct replica *r, const struct node_input *i)
{
    struct recheck *c = &r->faults.recheck;
    bool is_unreadable = i->err == RGKV_DAMAGED || (i->err && MUTANT(outage_is_damage));
    c->is_running = false;
    c->unreadable = is_unreadable && !MUTANT(bad_block_passes) ? c->unreadable + 1 : 0;
    bool is_damage = i->err && (c->found_damage || c->unreadable >= UNREADABLE_MAX);
    if (is_damage && !c->found_damage)
        node_event(n, "group %" PRIu64 ": damage was found in the copy of member %" PRIu64 ": %s", r->desc.gid,
                   r->desc.member, i->why ? i->why : "a block stays unreadable");
    if (is_damage != c->found_damage)
        node_report_soon(n);
    c->found_damage = is_damage;
    if (i->err)
        recheck_request(n, r);
}
