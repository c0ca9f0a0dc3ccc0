/* Ed25519 keys, and the line of text in a key file:
 *
 *     rgkv1 cluster=HEX [before=HEX | replaces=HEX] [node=HEX] [at=HOST:PORT,HOST:PORT]
 *     rgkv1 pin=HEX key=HEX [once] [path=DIR] [at=HOST:PORT,HOST:PORT]
 *
 * cluster  the cluster's private key. A node or a mount that has it may do everything in that cluster
 * before   the previous private key. Both keys are valid during a renewal
 * replaces the previous public key, after a renewal. It lets a node that was down accept the new key
 * pin      the cluster's public key, for mounts that have a key of their own
 * key      the private key of such a mount. The cluster's list (auth/access.h) says what it may do
 * once     an invite: the key can only be exchanged for a new one. A reusable credential lacks this word
 * path     the directory that the mount shows
 * node     the private key of one node. Only that node's data directory has it
 * at       the controllers' addresses when the file was made: connections to them are always encrypted
 *
 * No value holds a space. Each HEX is ED25519_BYTES. A byte order mark, CRLF, blank lines, lines that begin with #
 * and spaces around words do not matter.
 *
 * The file of an invite has a second line, `# credential: NAME`. It tells people which credential the file holds, and
 * gives no right. It is a comment because older releases refuse an unknown word. */
#ifndef RGKV_TLS_KEY_H
#define RGKV_TLS_KEY_H

#include "base/bytes.h"

#define ED25519_BYTES 32u
#define KEY_TEXT_BYTES_MAX 4096u
#define KEY_NAME_BYTES_MAX 64u

struct key_secret {
    uint8_t secret[ED25519_BYTES];
};

struct key_text {
    bool has_cluster, has_before, has_replaces, has_node, has_pin, has_own, once;
    struct key_secret cluster, before, node, own;
    uint8_t replaces[ED25519_BYTES], pin[ED25519_BYTES];
    char name[KEY_NAME_BYTES_MAX + 1]; /* Of the credential, or "". */
    char path[KEY_BYTES_MAX + 1];
    uint8_t n_at; /* One byte, so that the struct has no padding, and memcmp can compare it. */
    char at[MEMBERS_MAX][ADDR_BYTES_MAX];
};

/* Generates a key from the system's random source. */
void key_new(struct key_secret *ret_k);
void key_public(const struct key_secret *k, uint8_t ret_public[ED25519_BYTES]);
/* The node id of a public key: the first 8 bytes of its SHA-256, made even and never 0. Nodes that were created without
 * a key have odd ids. */
uint64_t key_id(const uint8_t public_key[ED25519_BYTES]);
void key_forget(struct key_secret *k); /* erases the key from memory */
void key_text_forget(struct key_text *t);

/* Size of a key in hexadecimal digits, with the NUL. */
#define KEY_HEX_BYTES (2u * ED25519_BYTES + 1u)
void key_hex_print(const uint8_t bytes[ED25519_BYTES], char ret_hex[KEY_HEX_BYTES]);
bool key_hex_read(struct bytes hex, uint8_t ret_bytes[ED25519_BYTES]);

/* Appends the secret that a saved file holds, such as a key or a token, as one line of UTF-8. A byte order mark,
 * comment lines and empty lines are dropped, and wrapped lines are joined. Returns the number of joined lines, at least
 * 1, or 0 if the file has two keys. */
unsigned secret_line(struct bytes file, struct buf *line);
/* INVALID with a sentence that quotes no secret; *ret_t is then unchanged. */
MUST_USE enum rgkv_err key_text_parse(struct bytes text, struct key_text *ret_t, struct buf *why);
/* Ends a renewal: replaces the previous private key by its public key. */
void key_text_renewed(struct key_text *t);
void key_text_print(const struct key_text *t, struct buf *out);

#endif
