/* Grows a file whose only purpose is to take disk space (P29). The calls block. */
#ifndef RGKV_STORE_PADDING_H
#define RGKV_STORE_PADDING_H

#include "store/vfs.h"

/* Grows the file to `len` bytes without writing. After an error the file has its old size. NOT_PERMITTED: on this file
 * system only written bytes take space. */
MUST_USE enum rgkv_err padding_allocate(struct vfs *v, struct vfs_file *f, uint64_t len);
/* Grows the file to `len` bytes with random data, which no compression or deduplication shrinks. Does not sync. After
 * an error the file keeps what was written. */
MUST_USE enum rgkv_err padding_write(struct vfs *v, struct vfs_file *f, uint64_t len);

#endif
