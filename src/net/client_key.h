/* The key of a mount. Each connection that needs it reads the file again, so a missing or wrong file can be corrected
 * while the mount runs.
 *
 * A mount with a key uses clear text only with processes of the same user, and with clusters without keys. If the key
 * does not fit a node, the mount falls back to clear text only if all of these hold: the user has not named the file,
 * the file does not list that node, and no node of this cluster has reported a key.
 *
 * A credential limits the mount, so nodes of the same user get it, too. The mount falls back to clear text with such a
 * node if the node answers in clear text, or if it has another cluster's key and the first two conditions hold.
 *
 * A TCP listener of the same user may be a forwarder to anywhere, but nodes without keys have no better proof. The
 * mount therefore demands one only beyond loopback, and once it knows that the cluster has keys. */
#ifndef RGKV_NET_CLIENT_KEY_H
#define RGKV_NET_CLIENT_KEY_H

#include "base/archive.h"
#include "net/conn.h"
#include "auth/key_file.h"
#include "net/refusals.h"

struct client_key {
    char path[KEY_PATH_BYTES];
    bool named;                    /* the user has named the file */
    bool keyed;                    /* a node has shown a key: this cluster has one */
    bool distrusts_forwarders;     /* see net_client_options */
    uid_t node_user;               /* the other user whose node has admitted us without a key; 0: none */
    struct key_text text;          /* the file's content at the last read */
    struct tls_identity *identity; /* made from `text` */
    struct buf trouble;            /* NUL-terminated error message; empty: none */
    struct refusals refusals;
    char accepted_by[ADDR_BYTES_MAX]; /* the last node that has accepted the key, or "" */
    bool is_repinned; /* the cluster's key was renewed, but the file is read-only and still has the previous one */
    struct {
        uint8_t from[ED25519_BYTES], to[ED25519_BYTES];
    } repinned;
    bool has_accepted;
    uint8_t accepted[ED25519_BYTES]; /* the public half of the last secret or credential that a node has accepted */
};

void client_key_init(struct client_key *k, const char *path); /* NULL: key_file_default */
void client_key_release(struct client_key *k);
/* Reads the cluster's public key from the file. Errors of key_file_read. */
MUST_USE enum rgkv_err client_key_pin(const struct client_key *k, uint8_t ret_pin[ED25519_BYTES], struct buf *why);
bool client_key_is_replaced(const struct client_key *k); /* The file has a key that no connection has tried yet. */
/* Inspects each received message. A refusal of the key sets `trouble`. A HELLO may show that the cluster's key was
 * renewed; the key file is then updated. */
void client_key_received(struct client_key *k, const char *addr, const struct conn *c, const struct msg *m);
/* Handles a failed connection. True: the cluster may have no keys, so the caller tries clear text. */
bool client_key_trouble(struct client_key *k, const char *addr, enum conn_trouble what);
/* Saves no secret: loading reads the file. So saving fails if the file cannot be read, or has another secret or
 * credential than the mount uses. The renewal of a secret is no such change. */
void client_key_archive(struct archive *a, struct client_key *k);
extern const struct conns_handshake client_key_handshake; /* its argument is a struct client_key */

#endif
