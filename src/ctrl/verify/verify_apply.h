/* Verification within the controller's machine. */
#ifndef RGKV_CTRL_VERIFY_APPLY_H
#define RGKV_CTRL_VERIFY_APPLY_H

#include "ctrl/ctrl.h"

#define ROW_VERIFY 'v' /* The key of the record's row. */

void ctrl_apply_verify(struct ctrl *c, const struct ctrl_command *k, struct ctrl_result *r);

#endif
