/* Numbers of bytes as people write them. All units are powers of 1024. */
#ifndef RGKV_BASE_SIZE_H
#define RGKV_BASE_SIZE_H

#include "base/bytes.h"

/* Parses 4096, 512M, 512MiB, 1.5G, 2gb or "1 T"; the units are K, M, G, T, P and E. A fraction needs a unit and is
 * rounded down. Returns INVALID if the text is no size, and RANGE if the size is over INT64_MAX. */
MUST_USE enum rgkv_err size_parse(struct bytes text, uint64_t *ret_bytes);

/* Appends a size for people, rounded to one decimal: "512 B", "64 MiB", "1.5 GiB". */
void size_print(struct buf *out, uint64_t bytes);

#endif
