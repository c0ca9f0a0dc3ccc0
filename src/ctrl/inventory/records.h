/* The inventory as rows of the controller's table, and as the changes that a CTRL_INVENTORY carries.
 *
 *     row      key: ROW_INVENTORY, u8 kind, be64 id     value: the other members of the struct, in their order
 *     change   the key without ROW_INVENTORY, le16 length, value. An empty value deletes the row
 *
 * A machine_id of 0 is left out. */
#ifndef RGKV_CTRL_INVENTORY_RECORDS_H
#define RGKV_CTRL_INVENTORY_RECORDS_H

#include "ctrl/ctrl.h"
#include "ctrl/inventory/inventory.h"

#define ROW_INVENTORY 'i'
#define INVENTORY_KEY_BYTES 9u

enum inventory_record { INVENTORY_MACHINE = 1, INVENTORY_MOUNT, INVENTORY_EVENT };

/* Each appends one change. */
void inventory_put_machine(struct buf *changes, const struct inventory_machine *m);
void inventory_put_mount(struct buf *changes, const struct inventory_mount *m);
void inventory_put_event(struct buf *changes, const struct inventory_event *e);
void inventory_put_deletion(struct buf *changes, enum inventory_record kind, uint64_t id);

/* Stores or deletes one record in memory. An error clears value->ok, and changes nothing. */
void inventory_change(struct inventory *inv, struct reader *key, struct reader *value);

/* Applies a CTRL_INVENTORY. It skips a change that is malformed or exceeds a limit, and the result is then INVALID. */
void ctrl_apply_inventory(struct ctrl *c, const struct ctrl_command *k, struct ctrl_result *r);
void ctrl_rows_load_inventory(struct ctrl *c, struct reader *key, struct reader *value); /* Errors clear value->ok. */

#endif
