/* uthash with the project's memory and its secret hash. All files include it through this header, because two files
 * that share a table must agree on the hash. */
#ifndef RGKV_BASE_HASH_TABLE_H
#define RGKV_BASE_HASH_TABLE_H

#include "base/secret_hash.h"

#define uthash_malloc(bytes) mem_alloc(bytes)
#define uthash_free(p, bytes) mem_free(p)
#define HASH_FUNCTION(key, len, hash) ((hash) = (unsigned)secret_hash(bytes_of(key, len)))
#include <uthash.h>

#endif
