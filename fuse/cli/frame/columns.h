/* Aligns the tables that commands print for people. Pure. */
#ifndef RGKV_FUSE_FRAME_COLUMNS_H
#define RGKV_FUSE_FRAME_COLUMNS_H

#include "base/bytes.h"

#define COLUMNS_MAX 7u

/* Appends `lines` with aligned columns. A line has at most COLUMNS_MAX cells, which are separated by tabs. */
void columns_print(struct bytes lines, struct buf *out);

#endif
