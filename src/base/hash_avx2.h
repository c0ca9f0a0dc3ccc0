/* XXH3 with the AVX2 instructions of x86-64, for bytes.c. The hashes are the same as on every other processor. */
#ifndef RGKV_BASE_HASH_AVX2_H
#define RGKV_BASE_HASH_AVX2_H

#include "base/bytes.h"

#ifdef __x86_64__
uint64_t hash64_avx2(struct bytes b, uint64_t seed); /* The caller must have checked that the processor has AVX2. */
#endif

#endif
