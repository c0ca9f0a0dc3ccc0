/* Renewal of the cluster's key while the cluster runs. The key file that its nodes and mounts share changes like this:
 *
 *     rgkv1 cluster=OLD
 *         ──renewal_begin──▶  rgkv1 cluster=NEW before=OLD       copied to all machines; both keys are valid
 *             ──renewal_end──▶  rgkv1 cluster=NEW replaces=…     when the list of keys says so (access.h)
 *
 * The new key is never sent through the cluster: a thief of the old key could get it there. */
#ifndef RGKV_AUTH_RENEWAL_H
#define RGKV_AUTH_RENEWAL_H

#include "auth/key_file.h"

/* Errors, each with a sentence: NOT_PERMITTED if the file has a mount's own key; BUSY if a renewal is under way; those
 * of key_file_read and key_file_replace. */
MUST_USE enum rgkv_err renewal_begin(const char *path, struct buf *why);
/* Reads the new public key. INVALID, with a sentence: no renewal is under way. */
MUST_USE enum rgkv_err renewal_public_key(const char *path, uint8_t ret_key[ED25519_BYTES], struct buf *why);

/* The cluster keys that a node accepts. */
enum renewal_stage { RENEWAL_OLD_KEY, RENEWAL_BOTH_KEYS, RENEWAL_NEW_KEY };
/* Returns the stage of the node that is furthest behind, and its address. `metrics` is the text of CTRL_READ_METRICS;
 * `public_key` is the new key. A node that answers and reports no key has the old one. If no node answers, the address
 * is empty and the stage is RENEWAL_OLD_KEY. */
enum renewal_stage renewal_slowest(struct bytes metrics, const uint8_t public_key[ED25519_BYTES],
                                   char ret_addr[ADDR_BYTES_MAX]);

/* Drops the previous key from the file. OK also if the file has none. */
MUST_USE enum rgkv_err renewal_end(const char *path, struct buf *why);

#endif
