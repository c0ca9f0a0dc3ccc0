/* The hash of tables in memory. Users choose names, and hash64 lets them choose any number of names with one value, so
 * that a table becomes a list. This hash is keyed with a secret of the process.
 *
 * Its values differ between processes. They must not be stored or sent, and no replicated decision may depend on them,
 * nor on the order of a table's buckets. Equal hashes never prove that keys are equal. */
#ifndef RGKV_BASE_SECRET_HASH_H
#define RGKV_BASE_SECRET_HASH_H

#include "base/bytes.h"

struct hash_secret {
    uint8_t random[192];
};

/* The outer layer calls this before it has any table or thread. The secret stays borrowed. Without one, as in the
 * simulator, the hash is hash64. */
void secret_hash_use(const struct hash_secret *secret);
uint64_t secret_hash(struct bytes b);

#endif
