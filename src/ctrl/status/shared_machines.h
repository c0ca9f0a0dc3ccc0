/* The notice about a machine that has several votes in one group (P93). */
#ifndef RGKV_CTRL_STATUS_SHARED_MACHINES_H
#define RGKV_CTRL_STATUS_SHARED_MACHINES_H

#include "ctrl/status/status.h"

void judge_shared_machines(struct status *s); /* The status must have a plan. */

#endif
