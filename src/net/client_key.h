/* The key of a mount: read again for each connection that needs it, so a missing or wrong file can be corrected while the mount runs.
 *
 * A mount with a key uses clear text only with processes of the same user, and with clusters without keys, which keep working: it uses clear text with a
 * node that the key does not fit if the user has not named the file, the file does not say that it is for that node, and no node of this cluster has said
 * that it has keys. */
#ifndef RGKV_NET_CLIENT_KEY_H
#define RGKV_NET_CLIENT_KEY_H

#include "net/conn.h"
#include "auth/key_file.h"

struct client_key {
    char path[KEY_PATH_BYTES];
    bool named;                    /* by the user */
    bool keyed;                    /* a node has shown a key: this cluster has one */
    struct key_text text;          /* as it was read last */
    struct tls_identity *identity; /* of that */
    struct buf trouble;            /* a sentence with its NUL; empty: none */
};

void client_key_init(struct client_key *k, const char *path); /* NULL: where key files are */
void client_key_release(struct client_key *k);
/* The public half of the cluster's key, from the file. Errors of key_file_read. */
MUST_USE enum rgkv_err client_key_pin(const struct client_key *k, uint8_t ret_pin[ED25519_BYTES], struct buf *why);
/* Any message: that we are not let in, or a greeting. By that a mount learns that the cluster's key was renewed, and notes it in its file. */
void client_key_heard(struct client_key *k, const struct conn *c, const struct msg *m);
/* True: it may be a cluster without keys, and is spoken with in clear text. */
bool client_key_trouble(struct client_key *k, const char *addr, enum conn_trouble what);
extern const struct conns_handshake client_key_handshake; /* its argument is the struct */

#endif
