/* The periods of `backup --every` and `lock --every`. They count from 1970, so a day begins at midnight UTC. Pure. */
#ifndef RGKV_BASE_PERIOD_H
#define RGKV_BASE_PERIOD_H

#include "base/base.h"

/* True if two times of the wall clock lie in the same period. */
static inline bool period_is_same(uint32_t period_s, uint64_t one_s, uint64_t other_s)
{
    return one_s / period_s == other_s / period_s;
}

#endif
