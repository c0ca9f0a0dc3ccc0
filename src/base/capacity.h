/* How much data fits on several disks, if each byte needs several of them. */
#ifndef RGKV_BASE_CAPACITY_H
#define RGKV_BASE_CAPACITY_H

#include "base/base.h"

/* Returns the most data of which `copies` copies fit into `n` machines' `bytes`, if no machine holds a byte twice and
 * the data can be cut anywhere. That is 0 with fewer machines than copies. Sorts `bytes`, the largest first. */
uint64_t capacity_bytes(uint64_t *bytes, unsigned n, unsigned copies);

#endif
