/* The fields of CTRL_REPAIR (damages.h). Only the controller's leader logs it. */
#ifndef RGKV_CTRL_REPAIR_COMMAND_H
#define RGKV_CTRL_REPAIR_COMMAND_H

#include "base/bytes.h"

struct member_set {
    unsigned n;
    uint64_t ids[MEMBERS_MAX];
};

static inline bool member_set_has(const struct member_set *set, uint64_t id)
{
    for (unsigned i = 0; i < set->n; i++)
        if (set->ids[i] == id)
            return true;
    return false;
}

/* The numbers are stored. A higher cause replaces a lower one. */
enum damage_cause {
    DAMAGE_IO_ERRORS, /* The errors may pass, so the copy is checked but not deleted. */
    DAMAGE_NO_ROOM,   /* The disk ran full, and the member can only recover with a new copy. The disk is healthy. */
    DAMAGE_CORRUPT,   /* A checksum is wrong, or a block stays unreadable. */
    DAMAGE_CAUSE_COUNT
};

/* The comments name the fields that an action uses. gid, member, node and addr are those of struct ctrl_command. */
enum repair_action {
    REPAIR_NOTE,         /* gid, member, cause, wall_s */
    REPAIR_DROP,         /* gid, member, cause: the copy has proved whole, or has space again. */
    REPAIR_ORDER,        /* gid, member, witnesses: the member's copy may be deleted. */
    REPAIR_CALL_SPARE,   /* node, addr, spare: the node's disk is failing, so the machine leaves. */
    REPAIR_CHECK,        /* check_id: changes nothing. It marks the index at which the controllers are compared. */
    REPAIR_MENDED,       /* node, mended, wall_s: the node has mended rows (mends.h). */
    REPAIR_DELETE_TABLE, /* gid, member: the member's table may go before its successor is complete (P133). */
    REPAIR_SAVE_AUDIT,   /* audit (P128). */
    REPAIR_ACTION_COUNT
};

struct mend_count {
    uint64_t boot; /* Names one process of the node. */
    uint64_t rows; /* All that this process has mended. */
};

#define AUDIT_BYTES_MAX (NSHARDS_MAX * 10 + 2048)

struct repair_command {
    enum repair_action action;
    enum damage_cause cause;
    uint64_t wall_s; /* The leader's clock, in seconds since 1970. */
    uint64_t spare;  /* A node id. */
    uint64_t check_id;
    struct member_set witnesses;
    struct mend_count mended;
    struct bytes audit; /* As repair_audit_encode() writes it. Empty: no audit is in progress. */
};

#endif
