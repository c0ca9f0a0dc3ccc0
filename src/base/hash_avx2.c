/* Compiles a second copy of XXH3 for AVX2. xxhash chooses its vector instructions at compile time, but one build must
 * run on all x86-64 processors, so no other file may use AVX2. The library's own dispatcher is an optional part of it,
 * which a distribution may leave out. */
#include "base/hash_avx2.h"

#ifdef __x86_64__
#include <immintrin.h>

#ifdef __clang__
#pragma clang attribute push(__attribute__((target("avx2"))), apply_to = function)
#else
#pragma GCC target("avx2")
#endif

#define XXH_INLINE_ALL
#define XXH_VECTOR XXH_AVX2
#include <xxhash.h>

uint64_t hash64_avx2(struct bytes b, uint64_t seed) { return XXH3_64bits_withSeed(b.data, b.len, seed); }

#ifdef __clang__
#pragma clang attribute pop
#endif
#endif
