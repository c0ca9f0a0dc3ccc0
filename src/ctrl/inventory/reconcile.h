/* Compares the inventory with what the controller's leader sees, and derives the changes and their events. Pure. */
#ifndef RGKV_CTRL_INVENTORY_RECONCILE_H
#define RGKV_CTRL_INVENTORY_RECONCILE_H

#include "ctrl/inventory/sightings.h"

#define SILENT_MOUNT_KEPT_S UINT64_C(86400)
#define SILENT_MACHINE_KEPT_S (UINT64_C(30) * 86400) /* A silent member stays listed for ever. */

struct reconcile_input {
    const struct ctrl *ctrl; /* The controller, which must have applied all earlier changes. */
    const struct ctrl_plan *plan;
    const struct sightings *sightings;
    uint64_t now_us, wall_s;
};

/* Fills the empty `changes` for a CTRL_INVENTORY. It stays empty if the inventory is current. Changes that do not fit
 * are left to the next reconciliation. */
void inventory_reconcile(const struct reconcile_input *s, struct buf *changes);

#endif
