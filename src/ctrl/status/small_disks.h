/* The warning of `connect` and the installer about a disk that is much smaller than the others. Pure. */
#ifndef RGKV_CTRL_STATUS_SMALL_DISKS_H
#define RGKV_CTRL_STATUS_SMALL_DISKS_H

#include "base/json.h"
#include "ctrl/status/status.h"

/* Returns "small_disks" of status_json.h. A machine's disk is small if it has less than half the space of the median
 * of the other machines. Returns null if there is no such disk, or if a machine has not reported its space. */
json_t *small_disks_json(const struct status *s);

#endif
