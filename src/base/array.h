/* Sorted arrays of plain structs: searching, inserting and removing. The caller owns the memory. */
#ifndef RGKV_BASE_ARRAY_H
#define RGKV_BASE_ARRAY_H

#include "base/base.h"

/* Returns the index of the first element whose `member` is not below `key`, or `n`. The member must be a uint64_t. */
#define ARRAY_SEARCH(array, n, member, key)                                                                            \
    array_search(array, n, sizeof *(array),                                                                            \
                 _Generic((array)->member, uint64_t                                                                    \
                          : offsetof(typeof(*(array)), member)),                                                       \
                 key)

static inline unsigned array_search(const void *array, unsigned n, size_t size, size_t key_at, uint64_t key)
{
    unsigned low = 0, high = n;
    while (low < high) {
        unsigned middle = low + (high - low) / 2;
        if (*(const uint64_t *)(const void *)((const char *)array + middle * size + key_at) < key)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

/* Returns the array, perhaps elsewhere, with a zeroed element at `at`. */
static inline void *array_insert(void *array, unsigned *n, size_t size, unsigned at)
{
    ASSERT(at <= *n);
    uint8_t *grown = mem_realloc(array, (*n + 1) * size);
    memmove(grown + (at + 1) * size, grown + at * size, (*n - at) * size);
    memset(grown + at * size, 0, size);
    *n += 1;
    return grown;
}

static inline void array_remove(void *array, unsigned *n, size_t size, unsigned at)
{
    ASSERT(at < *n);
    uint8_t *bytes = array;
    *n -= 1;
    memmove(bytes + at * size, bytes + (at + 1) * size, (*n - at) * size);
}

static inline void *array_copy(const void *array, size_t n, size_t size)
{
    void *copy = mem_alloc(n * size);
    if (n)
        memcpy(copy, array, n * size);
    return copy;
}

#endif
