/* An audit (damages.h): which shards of the group are still to be checked, and which members were whole and equal in
 * all checks so far. It lives in the memory of the controller's leader, so a new leader begins anew. */
#ifndef RGKV_CTRL_REPAIR_AUDIT_H
#define RGKV_CTRL_REPAIR_AUDIT_H

#include "ctrl/ctrl.h"
#include "ctrl/verify/compare.h"

struct repair_audit {
    uint64_t gid;
    struct member_set whole;
    bool differed;     /* A member has left `whole` because its rows differ. */
    uint64_t *checked; /* For each shard: its epoch + 1 at its check, or 0. NULL: no audit runs. */
    /* The check in progress: */
    uint32_t first, count;
    uint64_t epochs[VERIFY_SHARDS_MAX];
};

/* The controller's table counts as one shard with the number 0. */
void repair_audit_begin(struct repair_audit *a, const struct ctrl_view *v, uint64_t gid, struct member_set candidates);
void repair_audit_release(struct repair_audit *a);
/* Finds the first shard of the group that is unchecked, or that has moved since its check. False: there is none. */
bool repair_audit_next(const struct repair_audit *a, const struct ctrl_view *v, uint32_t *ret_shard);
void repair_audit_begin_check(struct repair_audit *a, const struct ctrl_view *v, uint32_t first, uint32_t count);
/* Keeps in `whole` the largest set of members whose readings are complete and equal. */
void repair_audit_end_check(struct repair_audit *a, const struct verify_readings *readings);

#endif
