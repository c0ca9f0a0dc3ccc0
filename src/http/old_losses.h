/* During an upgrade the controller's leader may be too old to judge the cluster, but it names its losses. Pure. */
#ifndef RGKV_HTTP_OLD_LOSSES_H
#define RGKV_HTTP_OLD_LOSSES_H

#include "ctrl/status/status.h"

/* Adds the lost machines and the groups that are down to a judgement of the view. `text` is of CTRL_READ_LOSSES. */
void old_losses_judge(struct status *s, struct bytes text);

#endif
