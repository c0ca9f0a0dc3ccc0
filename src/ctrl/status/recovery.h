/* What `status` says about recoveries after a lost majority (ctrl/recovery.h). Both functions need a plan. */
#ifndef RGKV_CTRL_STATUS_RECOVERY_H
#define RGKV_CTRL_STATUS_RECOVERY_H

#include "base/json.h"
#include "ctrl/status/status.h"

void judge_recovery(struct status *s);
json_t *recovery_json(const struct status *s); /* JSON's null if there is nothing to acknowledge. */

#endif
