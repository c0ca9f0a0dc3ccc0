/* The part of the controller's state machine that records damages (damages.h). */
#ifndef RGKV_CTRL_REPAIR_APPLY_H
#define RGKV_CTRL_REPAIR_APPLY_H

#include "ctrl/repair/damages.h"

#define ROW_DAMAGES 'e' /* The key of the record's row. */
#define ROW_AUDIT 'u'   /* The key of the saved audit (repair_audit.h). */

void ctrl_apply_repair(struct ctrl *c, const struct ctrl_command *k, struct ctrl_result *r);
/* Notes a damage for each member that verification calls damaged, and makes `unsound` of the view's members agree with
 * the findings and the damages. */
void repair_follow_findings(struct ctrl *c, uint64_t wall_s);
/* Requests the repair of each open damage whose group has members to repair from. Returns false if there is no such
 * damage. *ret_hopeless is an open damage without such members, or NULL. `force` counts only for present rescues. */
bool repair_request(struct ctrl *c, bool force, const struct copy_damage **ret_hopeless);

#endif
