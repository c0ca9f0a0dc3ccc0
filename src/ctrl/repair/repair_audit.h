/* An audit (damages.h): which shards of the group are still to be checked, and which members were whole and equal in
 * all checks so far. The controller's leader has it in memory. The leader also logs checkpoints
 * (REPAIR_SAVE_AUDIT), and a new leader continues from the last checkpoint (P128). */
#ifndef RGKV_CTRL_REPAIR_AUDIT_H
#define RGKV_CTRL_REPAIR_AUDIT_H

#include "ctrl/repair/damages.h"
#include "ctrl/verify/compare.h"

struct audit_subject { /* A damage that was logged before the audit began. */
    uint64_t member, wall_s;
    enum damage_cause cause;
};

struct repair_audit {
    uint64_t gid;
    struct member_set whole;
    bool differed;     /* A member has left `whole` because its rows differ. */
    uint64_t *checked; /* For each shard: its epoch + 1 at its check, or 0. NULL: no audit runs. */
    struct {           /* The shard that is checked in part, if the cursor has a key. */
        uint32_t shard;
        uint64_t epoch;
        struct verify_cursor cursor;
    } open;
    unsigned n_subjects;
    struct audit_subject subjects[MEMBERS_MAX];
    /* The check in progress: */
    uint32_t first;
    uint64_t epochs[VERIFY_SHARDS_MAX];
};

/* The controller's table counts as one shard with the number 0. */
void repair_audit_begin(struct repair_audit *a, const struct ctrl_view *v, uint64_t gid, struct member_set candidates);
void repair_audit_release(struct repair_audit *a);
void repair_audit_add_subject(struct repair_audit *a, const struct copy_damage *d);
bool repair_audit_is_for(const struct repair_audit *a, const struct copy_damage *d); /* `d` may be NULL. */
bool repair_audit_has_checked(const struct repair_audit *a, const struct ctrl_view *v, uint32_t shard);
/* Where the shard's next check begins. A shard that has moved begins anew. */
struct verify_cursor repair_audit_cursor(const struct repair_audit *a, const struct ctrl_view *v, uint32_t shard);
/* Finds a shard of the group that is unchecked, or that has moved since its check. False: there is none. */
bool repair_audit_next(const struct repair_audit *a, const struct ctrl_view *v, uint32_t *ret_shard);
void repair_audit_begin_check(struct repair_audit *a, const struct ctrl_view *v, uint32_t first, uint32_t count);
/* Keeps in `whole` the largest set of members whose readings are complete and equal, and who have mended their
 * bad rows. */
void repair_audit_end_check(struct repair_audit *a, const struct verify_readings *readings,
                            const struct verify_end *end);

struct bytes ctrl_saved_audit(const struct ctrl *c); /* Empty: there is none. Valid until the next command. */
void repair_audit_encode(const struct repair_audit *a, const struct ctrl_view *v, struct buf *out);
MUST_USE bool repair_audit_decode(struct bytes saved, const struct ctrl_view *v, struct repair_audit *ret_a);
bool repair_audit_is_valid(struct bytes saved, const struct ctrl_view *v);

#endif
