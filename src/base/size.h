/* Numbers of bytes as people write them. All units are powers of 1024. */
#ifndef RGKV_BASE_SIZE_H
#define RGKV_BASE_SIZE_H

#include "base/bytes.h"

/* Parses 4096, 512M, 512MiB, 1.5G, 2gb or "1 T"; the units are K, M, G, T, P and E. A fraction needs a unit and is
 * rounded down. Returns INVALID if the text is no size, and RANGE if the size is over INT64_MAX.
 *
 * Groups apply this to the text of user.rgkv.max, so a change of what it accepts needs a new format. */
MUST_USE enum rgkv_err size_parse(struct bytes text, uint64_t *ret_bytes);
/* Returns a hint, beginning with "; ", to append to the error for an invalid size. "": no common mistake was found. */
const char *size_hint(struct bytes text);

/* Appends a size for people, rounded to one decimal: "512 B", "64 MiB", "1.5 GiB". */
void size_print(struct buf *out, uint64_t bytes);
/* Appends a warning and returns true if a size is so small that its unit was probably forgotten. 0 is not. */
bool size_warn(struct buf *out, const char *option, uint64_t bytes);

#endif
