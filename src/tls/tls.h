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

/* A cluster key and an own key that it has signed. Counted: each connection has a reference. */
struct tls_identity;
/* `odd_id`: the id that the node has from before there were keys; 0: its key's. */
struct tls_identity *tls_identity_new(const struct key_secret *cluster, const struct key_secret *own, uint64_t odd_id);
/* While the cluster's key is renewed: `before` is known as well. */
struct tls_identity *tls_identity_renewing(const struct key_secret *cluster, const struct key_secret *before,
                                           const struct key_secret *own, uint64_t odd_id);
/* Of a mount that has a key of its own: it knows the cluster by the public half of that key, and is known by its own. */
struct tls_identity *tls_identity_of_mount(const uint8_t pin[ED25519_BYTES], const struct key_secret *own);
struct tls_identity *tls_identity_ref(struct tls_identity *i);
void tls_identity_unref(struct tls_identity *i);             /* NULL is fine */
uint64_t tls_identity_id(const struct tls_identity *i);      /* the node's */
uint64_t tls_identity_cluster(const struct tls_identity *i); /* key_id of the cluster's */
/* The public half of the cluster's new key, while it is renewed; else NULL. */
const uint8_t *tls_identity_renews(const struct tls_identity *i);
bool tls_identity_knows(const struct tls_identity *i, uint64_t cluster); /* as tls_peer_cluster tells it */

enum tls_side { TLS_CONNECTS, TLS_ACCEPTS };
struct tls;
struct tls *tls_new(struct tls_identity *i,
                    enum tls_side side); /* the side that connects has something to send at once */
void tls_free(struct tls *t);

/* Borrows `in` until tls_read gave 0. NOT_PERMITTED: the peer is of another cluster. PROTOCOL: what came is not what was sent, or no TLS 1.3. What
 * is to be sent may still say why; then the connection is lost. */
MUST_USE enum rgkv_err tls_take(struct tls *t, struct bytes in);
MUST_USE enum rgkv_err tls_read(struct tls *t, uint8_t *to, size_t room, size_t *ret_len);
void tls_write(struct tls *t, struct bytes plain);
struct buf *tls_out(struct tls *t);
bool tls_ready(const struct tls *t);
/* The public half of the connected peer's key, proven, if the cluster's key has not signed it; else NULL. */
const uint8_t *tls_peer_key(const struct tls *t);
uint64_t tls_peer_cluster(const struct tls *t); /* key_id of the cluster's key that has signed it; 0: none */
/* The cluster's key that we know the peer by has signed another one in its place: the public half of that. NULL: it has not. */
const uint8_t *tls_successor(const struct tls *t);
uint64_t tls_peer_id(const struct tls *t); /* tls_identity_id of the peer, proven; 0 before tls_ready */

#endif
