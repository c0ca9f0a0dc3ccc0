/* TLS 1.3 over memory: bytes in, bytes out. No socket, no file, no clock.
 *
 *     tls_take(t, in)             takes bytes from the peer, and advances the handshake
 *     tls_read(t, to, room) …     decrypts `in`; call it until it returns 0 bytes
 *     tls_write(t, plain)         encrypts; allowed once tls_ready is true
 *     tls_out(t)                  the bytes to send after each of these calls; the caller empties the buffer
 *
 * Both sides present a certificate that holds only a key and the cluster's signature of it. Names and dates do not
 * matter. A certificate that another cluster's key has signed ends the handshake.
 *
 * A cluster's key can be renewed while the cluster runs. A node that has the new key and the old one accepts peers with
 * either. They accept it too, because it presents a second certificate: the new key, signed by the old one. */
#ifndef RGKV_TLS_TLS_H
#define RGKV_TLS_TLS_H

#include "tls/key.h"

#define TLS_FIRST_BYTE 0x16u /* of every handshake; frames begin with 'R' */

/* The writer changes its key after this many records. AES-GCM is safe for 2^24 (RFC 8446, 5.5). */
#define TLS_KEY_RECORDS (1u << 20)
/* A key update after fewer records ends the connection. Older releases have the same limit. */
#define TLS_KEY_RECORDS_MIN 1000u

/* A cluster key, and an own key that it has signed. Reference-counted: each connection holds a reference. */
struct tls_identity;
/* `odd_id` is the id of a node that is older than its key. 0: the id is derived from `own`. */
struct tls_identity *tls_identity_new(const struct key_secret *cluster, const struct key_secret *own, uint64_t odd_id);
/* The identity during a renewal of the cluster's key. It also accepts peers that `before` has signed. */
struct tls_identity *tls_identity_renewing(const struct key_secret *cluster, const struct key_secret *before,
                                           const struct key_secret *own, uint64_t odd_id);
/* The identity of a mount with a key of its own. `pin` is the cluster's public key. */
struct tls_identity *tls_identity_of_mount(const uint8_t pin[ED25519_BYTES], const struct key_secret *own);
struct tls_identity *tls_identity_ref(struct tls_identity *i);
void tls_identity_unref(struct tls_identity *i);             /* NULL is fine */
uint64_t tls_identity_id(const struct tls_identity *i);      /* the node id */
uint64_t tls_identity_cluster(const struct tls_identity *i); /* key_id of the cluster's key */
/* The cluster's new public key during a renewal, else NULL. */
const uint8_t *tls_identity_renews(const struct tls_identity *i);
/* True if the identity accepts the cluster key with this key_id (see tls_peer_cluster). */
bool tls_identity_knows(const struct tls_identity *i, uint64_t cluster);

enum tls_side { TLS_CONNECTS, TLS_ACCEPTS };
struct tls;
/* The connecting side has bytes in tls_out at once. */
struct tls *tls_new(struct tls_identity *i, enum tls_side side);
void tls_free(struct tls *t);

/* tls_take borrows `in` until tls_read returns 0 bytes. NOT_PERMITTED: the peer belongs to another cluster. PROTOCOL:
 * the input is damaged or is not TLS 1.3. After an error the connection is lost and the bytes in `to` are invalid. A
 * failed handshake may leave an alert in tls_out. */
MUST_USE enum rgkv_err tls_take(struct tls *t, struct bytes in);
MUST_USE enum rgkv_err tls_read(struct tls *t, uint8_t *to, size_t room, size_t *ret_len);
void tls_write(struct tls *t, struct bytes plain);
struct buf *tls_out(struct tls *t);
bool tls_ready(const struct tls *t);
/* The peer's authenticated public key if the cluster's key has not signed it, else NULL. */
const uint8_t *tls_peer_key(const struct tls *t);
/* The key_id of the cluster key that signed the peer's key. 0: none did. */
uint64_t tls_peer_cluster(const struct tls *t);
/* The cluster's new public key, if the peer has shown one that our cluster key has signed. Else NULL. */
const uint8_t *tls_successor(const struct tls *t);
uint64_t tls_peer_id(const struct tls *t); /* the peer's authenticated tls_identity_id; 0 before tls_ready */

#endif
