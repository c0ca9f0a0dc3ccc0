/* What `rgkvfs machines` prints on a terminal. Pure. */
#ifndef RGKV_FUSE_COMMAND_MACHINES_TABLE_H
#define RGKV_FUSE_COMMAND_MACHINES_TABLE_H

#include "base/bytes.h"

/* Appends a row for each machine, what is pending, and the policy. `text` is the content of .ctrl/machines. */
void machines_table_print(struct bytes text, struct buf *out);

#endif
