/* Says why a machine keeps an old copy (ctrl/repair/old_copies.h), and how to free its space. */
#ifndef RGKV_CTRL_STATUS_JUDGE_OLD_COPIES_H
#define RGKV_CTRL_STATUS_JUDGE_OLD_COPIES_H

#include "ctrl/status/status.h"

void judge_old_copies(struct status *s);

#endif
