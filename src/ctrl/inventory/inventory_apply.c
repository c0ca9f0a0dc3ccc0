#include "ctrl/inventory/records.h"
#include "ctrl/state.h"

static bool apply_change(struct ctrl *c, struct reader *changes)
{
    struct bytes key = read_bytes(changes, INVENTORY_KEY_BYTES);
    struct bytes value = read_bytes(changes, read_le16(changes));
    struct reader key_reader = reader_of(key), value_reader = reader_of(value);
    if (!changes->ok)
        return false;
    inventory_change(&c->inventory, &key_reader, &value_reader);
    if (!value_reader.ok)
        return false;
    uint8_t row[1 + INVENTORY_KEY_BYTES] = {ROW_INVENTORY};
    memcpy(row + 1, key.data, key.len);
    if (value.len)
        ctrl_batch_put(&c->batch, bytes_of(row, sizeof(row)), value);
    else
        ctrl_batch_delete(&c->batch, bytes_of(row, sizeof(row)));
    return true;
}

void ctrl_apply_inventory(struct ctrl *c, const struct ctrl_command *k, struct ctrl_result *r)
{
    if (c->view.format < FORMAT_MACHINES) {
        ctrl_refuse(r, RGKV_NOT_PERMITTED, "format %u has no inventory", c->view.format);
        return;
    }
    for (struct reader changes = reader_of(k->inventory); changes.ok && changes.rest.len;)
        if (!apply_change(c, &changes))
            ctrl_refuse(r, RGKV_INVALID, "a change of the inventory is malformed, or exceeds a limit");
}
