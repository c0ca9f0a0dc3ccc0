/* Ed25519 keys, and the line of text that a key file holds:
 *
 *     rgkv1 cluster=HEX [before=HEX | replaces=HEX] [node=HEX] [at=HOST:PORT,HOST:PORT]
 *     rgkv1 pin=HEX key=HEX [once] [path=DIR] [at=HOST:PORT,HOST:PORT]
 *
 * cluster  the secret half of the cluster's key. A node or a mount that has it may do everything in that cluster
 * before   the secret half of the key that it replaces: during the renewal both are valid
 * replaces the public half of the replaced key, after the renewal: by it a node that was away accepts the new one
 * pin      its public half, for mounts that have a key of their own
 * key      the secret half of such a mount's key. The cluster's list (auth/access.h) says what it may do
 * once     an invite: the key is good for one thing, to be exchanged for a new one
 * path     the directory that the mount shows
 * node     the secret half of one node's own key: only in that node's data directory
 * at       the controllers' addresses when the file was made: connections to them are always encrypted
 *
 * No value holds a space. Each HEX is ED25519_BYTES. A byte order mark, CRLF, blank lines, lines that begin with # and spaces around words do not matter. */
#ifndef RGKV_TLS_KEY_H
#define RGKV_TLS_KEY_H

#include "base/bytes.h"

#define ED25519_BYTES 32u
#define KEY_TEXT_BYTES_MAX 4096u

struct key_secret {
    uint8_t secret[ED25519_BYTES];
};

struct key_text {
    bool has_cluster, has_before, has_replaces, has_node, has_pin, has_own, once;
    struct key_secret cluster, before, node, own;
    uint8_t replaces[ED25519_BYTES], pin[ED25519_BYTES];
    char path[KEY_BYTES_MAX + 1];
    unsigned n_at;
    char at[MEMBERS_MAX][ADDR_BYTES_MAX];
};

/* From the system's randomness. */
void key_new(struct key_secret *ret_k);
void key_public(const struct key_secret *k, uint8_t ret_public[ED25519_BYTES]);
/* The first 8 bytes of the SHA-256 of a public key: the id of the node that has it. Never 0, and even: nodes of before there were keys drew odd ids. */
uint64_t key_id(const uint8_t public_half[ED25519_BYTES]);
void key_forget(struct key_secret *k); /* nothing of it stays in memory */
void key_text_forget(struct key_text *t);

/* As in texts: ED25519_BYTES as hexadecimal digits, with the NUL. */
#define KEY_HEX_BYTES (2u * ED25519_BYTES + 1u)
void key_hex_print(const uint8_t bytes[ED25519_BYTES], char ret_hex[KEY_HEX_BYTES]);
bool key_hex_read(struct bytes hex, uint8_t ret_bytes[ED25519_BYTES]);

/* INVALID with a sentence that quotes no secret; *ret_t is then unchanged. */
MUST_USE enum rgkv_err key_text_parse(struct bytes text, struct key_text *ret_t, struct buf *why);
/* The renewal is over: only the public half of the replaced key is kept. */
void key_text_renewed(struct key_text *t);
void key_text_print(const struct key_text *t, struct buf *out);

#endif
