/* Compares the bytes of two regular files. Ranges that are holes in both files cost nothing. */
#ifndef RGKV_FUSE_CATALOG_SAME_BYTES_H
#define RGKV_FUSE_CATALOG_SAME_BYTES_H

#include <stdint.h>

enum same_bytes { BYTES_SAME, BYTES_DIFFER, BYTES_UNREADABLE, BYTES_STOPPED };

/* `goes_on` gets the length of each piece that is equal, and stops the comparison by returning false. After
 * BYTES_UNREADABLE, errno has the cause. */
enum same_bytes same_bytes(const char *path_a, const char *path_b, bool (*goes_on)(void *arg, uint64_t piece_bytes),
                           void *arg);

#endif
