/* The lifetime of a file (FORMAT_WATCHES), as mounts and groups speak of it. Two extended attributes set it:
 *
 *     user.rgkv.ttl      seconds. The file is removed so long after its last change, by logged time
 *     user.rgkv.owner    `mount`. The file is *ephemeral*: it is removed when the sender's *owner session* ends
 *
 * Since FORMAT_KEYS, the value `renew` restarts a TTL without changing the file, and user.rgkv.remaining shows the
 * seconds that are left. A group with an older format refuses that value as INVALID, and lacks that attribute.
 *
 * These attributes are not in the file's xattr row, so they are never listed or copied. Since FORMAT_HISTORIES a
 * snapshot has LIFETIME_KEPT_XATTR in their place, by which backups and rollbacks let the restored file expire too.
 * In a KV_XATTR_SET the value may be followed by a NUL and a struct txn_caller, for whom the shard checks modes.
 *
 * An owner session is a lock session (lock/protocol.h) with the directory LOCK_OWNER and without claims. The first
 * ephemeral file of a mount in a shard opens it. It ends by KV_LOCK_CLOSE, by KV_LOCK_END, or after LEASE_EXPIRY_US
 * without a KV_OWNER_RENEW. That request renews all owner sessions of the client in a group, so the mount need not know
 * where a transaction or a rename has put its files. */
#ifndef RGKV_KV_LIFETIME_H
#define RGKV_KV_LIFETIME_H

#include "base/bytes.h"

#define OWNER_RENEW_US 1000000u /* Between two renewals of an owner session. */
#define LIFETIME_TTL_XATTR "user.rgkv.ttl"
#define LIFETIME_OWNER_XATTR "user.rgkv.owner"
#define LIFETIME_REMAINING_XATTR "user.rgkv.remaining"
#define LIFETIME_RENEW_VALUE "renew"
/* The TTL that a copy of the file should get. Only a KV_XATTR_LIST with KV_LIFETIMES lists it. */
#define LIFETIME_KEPT_XATTR "trusted.rgkv.ttl"
#define LIFETIME_KEPT_OWNED_S 10u     /* The longest such TTL of an ephemeral file, whose copy has no mount. */
#define LIFETIME_KEPT_BYTES_MAX 64u   /* What that attribute adds to an xattr row. */
#define LIFETIME_OWNER_VALUE "mount"  /* A mount adds a space and its host, for operators. */
#define LIFETIME_TTL_S_MAX 315360000u /* Ten years. */
/* A file stays so much longer, because its program learns of a change later than the log. */
#define LIFETIME_GRACE_US 500000u
#define SHARD_LIFETIMES_MAX 1048576u /* Files with a lifetime in one shard. A further one is FULL. */

bool lifetime_is_xattr(struct bytes name); /* Any of the three in user.rgkv. */
bool lifetime_is_remaining_xattr(struct bytes name);
bool lifetime_is_renewal(struct bytes name, struct bytes value);
static inline bool lifetime_is_kept_xattr(struct bytes name) { return bytes_eq(name, bytes_str(LIFETIME_KEPT_XATTR)); }
bool lifetime_is_owner_xattr(struct bytes name);
/* Accepts a whole number from 1 to LIFETIME_TTL_S_MAX in decimal digits. Groups apply it, so it never changes. */
MUST_USE bool lifetime_ttl_parse(struct bytes value, uint32_t *ret_s);
/* Turns a user's value for an attribute, such as 30min, into the one for the group. False: it is invalid. */
MUST_USE bool lifetime_value_normalize(struct bytes name, struct buf *value);

/* The reply to KV_OWNER_RENEW has one of these for each shard that the group serves, in ascending order. */
struct owner_status {
    uint32_t shard;
    uint64_t token; /* Of the client's owner session. 0: it has none. */
    bool has_files;
};
void owner_status_put(struct buf *out, const struct owner_status *s);
bool owner_status_next(struct reader *r, struct owner_status *ret_s); /* False: at the end, or r->ok is false. */

#endif
