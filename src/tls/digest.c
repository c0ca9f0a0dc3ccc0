#include "tls/digest.h"

#include <openssl/evp.h>

void sha256_of(struct bytes data, uint8_t ret_digest[static SHA256_BYTES])
{
    int ok = EVP_Digest(data.data, data.len, ret_digest, NULL, EVP_sha256(), NULL);
    ASSERT(ok); /* It fails only without memory. */
}
