/* Access control lists for tests (kv/acl.h has the format). */
#ifndef RGKV_TESTS_ACL_HELP_H
#define RGKV_TESTS_ACL_HELP_H

#include "base/bytes.h"
#include "base/prng.h"

enum { ACL_OWNER = 1, ACL_USER = 2, ACL_OWNING_GROUP = 4, ACL_GROUP = 8, ACL_MASK = 16, ACL_OTHER = 32 };
enum { ACL_IDS = 3 }; /* A random list names users and groups below this. */

struct acl_entry {
    uint16_t tag, rights;
    uint32_t id;
};

static inline void acl_put_entries(struct buf *out, const struct acl_entry *entries, size_t n)
{
    buf_put_le32(out, 2);
    for (size_t i = 0; i < n; i++) {
        buf_put_le16(out, entries[i].tag);
        buf_put_le16(out, entries[i].rights);
        buf_put_le32(out, entries[i].id);
    }
}

static inline void acl_put_random(struct buf *out, struct prng *p)
{
    struct acl_entry entries[4 + 2 * ACL_IDS];
    size_t n = 0;
    for (unsigned tag = ACL_OWNER; tag <= ACL_OTHER; tag *= 2) {
        bool named = tag & (ACL_USER | ACL_GROUP), optional = named || (tag == ACL_MASK && n == 2);
        for (uint32_t id = 0; id < (named ? ACL_IDS : 1); id++)
            if (!optional || !prng_below(p, 3))
                entries[n++] = (struct acl_entry){(uint16_t)tag, (uint16_t)(prng_below(p, 8) | prng_below(p, 8)), id};
    }
    acl_put_entries(out, entries, n);
}

#endif
