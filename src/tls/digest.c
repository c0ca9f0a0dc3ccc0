#include "tls/digest.h"

#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>

void sha256_of(struct bytes data, uint8_t ret_digest[static SHA256_BYTES])
{
    int ok = EVP_Digest(data.data, data.len, ret_digest, NULL, EVP_sha256(), NULL);
    ASSERT(ok); /* It fails only without memory. */
}

void hmac_sha256_of(struct bytes key, struct bytes data, uint8_t ret_digest[static SHA256_BYTES])
{
    const uint8_t *digest = HMAC(EVP_sha256(), key.data, (int)key.len, data.data, data.len, ret_digest, NULL);
    ASSERT(digest);
}

bool digests_equal(struct bytes a, struct bytes b) { return a.len == b.len && !CRYPTO_memcmp(a.data, b.data, a.len); }
