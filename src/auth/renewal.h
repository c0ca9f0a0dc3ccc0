/* The cluster's key is renewed while everything runs. What that makes of the key file that its nodes and mounts share:
 *
 *     rgkv1 cluster=OLD
 *         ──renewal_begin──▶  rgkv1 cluster=NEW before=OLD       copied to all machines; each node takes it from there. Both keys are valid
 *             ──renewal_end──▶  rgkv1 cluster=NEW replaces=…     when the list of keys says so (access.h)
 *
 * The new key is never sent through the cluster: a thief of the old key could get it there. */
#ifndef RGKV_AUTH_RENEWAL_H
#define RGKV_AUTH_RENEWAL_H

#include "auth/key_file.h"

/* NOT_PERMITTED: the file is a mount's own key. BUSY: one is under way. Errors of key_file_read and key_file_replace. With a sentence. */
MUST_USE enum rgkv_err renewal_begin(const char *path, struct buf *why);
/* The public half of the new key. INVALID, with a sentence: none is under way. */
MUST_USE enum rgkv_err renewal_half(const char *path, uint8_t ret_half[ED25519_BYTES], struct buf *why);

/* The cluster keys that a node accepts. */
enum renewal_stage { RENEWAL_OLD_KEY, RENEWAL_BOTH_KEYS, RENEWAL_NEW_KEY };
/* The stage of the node that is furthest behind, and its address. `metrics` is the text of CTRL_READ_METRICS; `half` is the new key. A node that
 * answers and reports no key has the old one. If no node answers, the address is empty and the stage is RENEWAL_OLD_KEY. */
enum renewal_stage renewal_slowest(struct bytes metrics, const uint8_t half[ED25519_BYTES],
                                   char ret_addr[ADDR_BYTES_MAX]);

/* OK also if none is under way in the file. */
MUST_USE enum rgkv_err renewal_end(const char *path, struct buf *why);

#endif
