/* Changes of the stored state (machines.h), for the controller's state machine. Each function also writes its row.
 *
 *     ROW_POLICY          le32 copies, le32 healing time, u8 placed_by_hand, and a le64 for each manual group
 *     ROW_MACHINE node    u8 phase, u8 flags, le64 successor, le32 silence, and the address */
#ifndef RGKV_CTRL_MACHINES_RECORD_H
#define RGKV_CTRL_MACHINES_RECORD_H

#include "ctrl/machines/machines.h"

#define ROW_MACHINE 'h'
#define ROW_POLICY 'k'

void ctrl_apply_machines(struct ctrl *c, const struct ctrl_command *k, struct ctrl_result *r);
MUST_USE enum rgkv_err machines_command_check(const struct ctrl_command *k, struct buf *why);

void ctrl_machines_release(struct machines *all);
void machines_store_policy(struct ctrl *c);
/* False if the node has no record, and there are NODES_MAX records of which none may be forgotten. */
bool machines_can_store(const struct machines *all, uint64_t node);
void machines_store(struct ctrl *c, const struct machine_record *m); /* Pointers to records become invalid. */
void machines_forget(struct ctrl *c, uint64_t node);
/* Makes a recorded machine active, and restarts the count of its silence. */
void machines_reactivate(struct ctrl *c, uint64_t node);

/* The commands for single members call these, so that the planner does not undo them. */
void machines_group_edited(struct ctrl *c, uint64_t gid);  /* An administrator has changed the number of members. */
void machines_group_changed(struct ctrl *c, uint64_t gid); /* Ends `manual` if the group is gone or of regular size. */
void machines_placed_by_hand(struct ctrl *c);              /* An administrator has chosen a member's machine. */
void machines_member_replaced(struct ctrl *c, uint64_t node); /* The node's successor has got a vote. */
void machines_node_bound(struct ctrl *c, uint64_t node);      /* The node has become a member, so REMOVED ends. */

/* These two load a row at the start. An error clears value->ok. */
void machines_load_policy(struct ctrl *c, struct reader *key, struct reader *value);
void machines_load_record(struct ctrl *c, struct reader *key, struct reader *value);

#endif
