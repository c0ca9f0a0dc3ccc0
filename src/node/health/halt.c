#include <stdio.h>

#include "node/internal.h"

bool halt_is_possible(const struct node *n) { return manifest_has_peers(&n->manifest); }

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
    if (!halt_is_possible(n) || (err != RGKV_DAMAGED && !disk_error_may_pass(err))) {
        n->needs_recovery |= err == RGKV_DAMAGED;
        node_fail(n, "group %lu: %s", r->desc.gid, why);
        return;
    }
    if (n->failed || r->state == REPLICA_HALTING)
        return;
    if (n->now_us >= MAX(r->faults.fails_until_us, r->faults.shortage_until_us))
        r->halt.pause_us = 0;
    r->order.has_failed |= r->order.is_chosen && (err == RGKV_DAMAGED || err == RGKV_IO);
    recovery_end(n, r);
    disk_watch_refused(n, r, err);
    node_event(n, "group %lu: %s; member %lu halts%s", r->desc.gid, why, r->desc.member,
               disk_error_may_pass(err) ? ", and will try again" : " until it is repaired");
    begin(n, r, disk_error_may_pass(err));
}

bool halt_for_mend(struct node *n, struct replica *r)
{
    const struct bad_row *needed = mender_collect(n, r);
    if (!needed)
        return false;
    if (!mender_salvages(r, needed)) {
        if (!halt_is_possible(n)) {
            n->needs_recovery = true;
            node_fail(n, "group %lu: a change needs a bad block, and no other copy has that block", r->desc.gid);
            return false;
        }
        recovery_end(n, r);
    }
    node_event(n, "group %lu: a change needs a bad block; member %lu halts until it is mended", r->desc.gid,
               r->desc.member);
    r->state = REPLICA_HALTING;
    r->halt = (struct halt){.mend = {true, r->mender.resolved}};
    node_report_soon(n);
    return true;
}
