/* Decides when the files of an old copy may be deleted (P146). An *old* copy takes no part in its group any more: it
 * stepped aside in a recovery, its machine was given up, or its disk was set back.
 *
 *     a new copy fits beside it ──▶ the new copy reads all data, and gets its vote ──┐
 *     no new copy fits ───────────▶ an audit reads all data (damages.h) ─────────────┴─▶ RECOVER_DISCARD
 *
 * Either reading repairs the group's bad blocks from the old copies. It cannot bring back changes, so a copy that may
 * have changes which the group lacks stays until the user discards it. */
#ifndef RGKV_CTRL_REPAIR_OLD_COPIES_H
#define RGKV_CTRL_REPAIR_OLD_COPIES_H

#include "ctrl/machines/roles.h"
#include "ctrl/repair/repair_audit.h"

struct old_copy_cursor { /* {0} is before the first copy. */
    unsigned node_at, copy_at;
    const struct plan_node *node;
    struct old_copy copy;
};
bool old_copies_next(const struct fleet *f, struct old_copy_cursor *c); /* Visits the copies in fresh reports. */

enum old_copy_verdict {
    OLD_COPY_WAITS,        /* Nothing is to be decided now. */
    OLD_COPY_IS_AHEAD,     /* It has changes that the group lacks. */
    OLD_COPY_MAY_BE_AHEAD, /* It cannot be compared with the group. */
    OLD_COPY_IS_SECOND,    /* Without it the group would have only one copy. */
    OLD_COPY_HAS_BLOCKS,   /* The group has damage, and the copy may have the intact data. */
    OLD_COPY_NEEDS_AUDIT,
    OLD_COPY_MAY_GO,
};
enum old_copy_verdict old_copy_verdict(const struct fleet *f, const struct old_copy_cursor *c);
/* The free space that the copy's disk lacks for a new copy beside it. 0 also if the copy is no member any more. */
uint64_t old_copy_missing_bytes(const struct fleet *f, const struct old_copy_cursor *c);
bool old_copy_blocks_successor(const struct fleet *f, uint64_t member); /* True if a new copy would not fit. */
/* True if `m` was to replace a member that a recovery has left behind, and was damaged before it got its vote. An
 * ordinary repair would wait for a quorum of the members, which the group has only after that replacement. */
bool old_copy_successor_must_restart(const struct fleet *f, const struct ctrl_group *g, const struct ctrl_member *m);
/* True if a member of the group has an old copy with which a recovery could continue. */
bool old_copy_can_continue(const struct fleet *f, const struct ctrl_group *g);

/* ---- audits. An old copy is their subject without a record in the controller's log. ---- */

void old_copies_begin_audit(const struct fleet *f, struct repair_audit *a); /* Does nothing if none is due. */
bool old_copies_need_audit(const struct repair_audit *a, const struct ctrl_group *g);
void old_copies_audit_ended(struct ctrl_plan *p, const struct fleet *f, const struct repair_audit *a, bool complete);

#endif
