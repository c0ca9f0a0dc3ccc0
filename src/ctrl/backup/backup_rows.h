/* The controller's row for backups. It exists only while the record is in use. Only src/ctrl uses it. */
#ifndef RGKV_CTRL_BACKUP_ROWS_H
#define RGKV_CTRL_BACKUP_ROWS_H

#include "ctrl/ctrl.h"

#define ROW_BACKUP 'b'

void ctrl_rows_put_backup(struct ctrl *c);
void ctrl_rows_load_backup(struct ctrl *c, struct reader *key, struct reader *value); /* It may clear value->ok. */

#endif
