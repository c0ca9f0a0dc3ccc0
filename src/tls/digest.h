/* A digest for data that users choose. Unlike with hash64, nobody can find two inputs with the same one. */
#ifndef RGKV_TLS_DIGEST_H
#define RGKV_TLS_DIGEST_H

#include "base/bytes.h"

#define SHA256_BYTES 32u

void sha256_of(struct bytes data, uint8_t ret_digest[static SHA256_BYTES]); /* Any thread. */
void hmac_sha256_of(struct bytes key, struct bytes data, uint8_t ret_digest[static SHA256_BYTES]);
/* Compares in a time that does not depend on the contents. */
bool digests_equal(struct bytes a, struct bytes b);

#endif
