#include <stdio.h>

#include "node/internal.h"

#define VAIN_ATTEMPTS_MAX 5u

/* A repair needs another node. The list of boot epochs holds this node and each node that it has met, so a second entry
 * shows that there is one. */
bool halt_is_possible(const struct node *n) { return n->manifest.format >= FORMAT_HEALTH && n->manifest.n_epochs > 1; }

static void begin(struct node *n, struct replica *r, bool may_pass)
{
    r->state = REPLICA_HALTING;
    r->halt.may_pass = may_pass;
    r->halt.stepped_down = false;
    node_report_soon(n);
}

void halt_to_reopen(struct node *n, struct replica *r) { begin(n, r, true); }

void halt_replica(struct node *n, struct replica *r, enum rgkv_err err, const char *format, ...)
{
    char why[400];
    va_list args;
    va_start(args, format);
    vsnprintf(why, sizeof(why), format, args);
    va_end(args);
    if (err == RGKV_NOT_FOUND) /* A file or directory of the replica is missing. */
        err = RGKV_DAMAGED;
    if (!halt_is_possible(n) || r->desc.alone || (err != RGKV_DAMAGED && !disk_error_may_pass(err))) {
        node_fail(n, "group %lu: %s", r->desc.gid, why);
        return;
    }
    if (n->failed || r->state == REPLICA_HALTING)
        return;
    if (n->now_us >= MAX(r->faults.fails_until_us, r->faults.shortage_until_us))
        r->halt.pause_us = 0;
    disk_watch_refused(n, r, err);
    node_event(n, "group %lu: %s; member %lu halts%s", r->desc.gid, why, r->desc.member,
               disk_error_may_pass(err) ? ", and will try again" : " until it is repaired");
    begin(n, r, disk_error_may_pass(err));
}

bool halt_for_mend(struct node *n, struct replica *r)
{
    if (!halt_is_possible(n) || r->desc.alone || !mender_collect(n, r))
        return false;
    node_event(n, "group %lu: a change needs a bad block; member %lu halts until it is mended", r->desc.gid,
               r->desc.member);
    r->state = REPLICA_HALTING;
    r->halt = (struct halt){.mend = {true, r->mender.resolved}};
    node_report_soon(n);
    return true;
}

/* Opening the table again would discard a mend that is not flushed. */
bool halt_mend_has_ended(const struct replica *r)
{
    const struct mender *m = &r->mender;
    return r->halt.mend.is_awaited && m->resolved != r->halt.mend.resolved && !mender_is_busy(r) && !m->must_flush;
}

/* Only a member that runs with its table sends these two messages. */
void halt_heard(struct replica *r, enum raft_message_kind kind)
{
    r->halt.mend.other_runs |= kind == RAFT_PRE_VOTE || kind == RAFT_HEARTBEAT;
}

/* A running member may have deleted the row, by an entry that the halted member never reaches. While no other member
 * runs, a new copy is impossible, and a silent member with the good row may just be rebooting. So an attempt counts
 * as failed only if another member runs, or all have answered. */
void halt_note_attempt(struct replica *r, bool all_answered)
{
    r->halt.mend.vain_attempts += all_answered || r->halt.mend.other_runs;
    r->halt.mend.other_runs = false;
}

bool halt_mend_has_failed(const struct replica *r)
{
    return r->halt.mend.is_awaited && r->halt.mend.vain_attempts >= VAIN_ATTEMPTS_MAX &&
           r->mender.resolved == r->halt.mend.resolved && !mender_is_busy(r);
}
