#include "ctrl/backup/backup_rows.h"

#include "ctrl/state.h"

void ctrl_rows_load_backup(struct ctrl *c, struct reader *key, struct reader *value)
{
    backup_record_decode(value, &c->backup);
}

void ctrl_rows_put_backup(struct ctrl *c)
{
    static const uint8_t key = ROW_BACKUP;
    if (!c->backup.in_use) {
        ctrl_batch_delete(&c->batch, bytes_of(&key, 1));
        return;
    }
    struct buf value = {0};
    backup_record_encode(&c->backup, &value);
    ctrl_batch_put(&c->batch, bytes_of(&key, 1), buf_bytes(&value));
    buf_release(&value);
}
