/* The part of the controller's state machine that records backups. Only src/ctrl uses it. */
#ifndef RGKV_CTRL_BACKUP_APPLY_H
#define RGKV_CTRL_BACKUP_APPLY_H

#include "ctrl/ctrl.h"

/* Applies a checked CTRL_BACKUP or CTRL_BACKUP_EXPIRE. BUSY: another run goes on. EXISTS: no backup is due. STALE: that
 * run has ended, or no lease has expired. NOT_FOUND: the run has ended as a failure, for want of its snapshot. */
void ctrl_apply_backup(struct ctrl *c, const struct ctrl_command *k, struct ctrl_result *r);

#endif
