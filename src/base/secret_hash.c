/* XXH3 multiplies pairs of input words, each masked with a word of its secret. With a seed, the two masks are public
 * words plus and minus that seed, so their sum is known. With a whole random secret they are independent. */
#include "base/secret_hash.h"

#define XXH_INLINE_ALL
#include <xxhash.h>

static_assert(sizeof(struct hash_secret) >= XXH3_SECRET_SIZE_MIN, "XXH3 reads that many bytes");

static const struct hash_secret *in_use;

void secret_hash_use(const struct hash_secret *secret) { in_use = secret; }

uint64_t secret_hash(struct bytes b)
{
    if (!in_use)
        return hash64(b);
    return XXH3_64bits_withSecret(b.len ? b.data : (const uint8_t *)"", b.len, in_use->random, sizeof(in_use->random));
}
