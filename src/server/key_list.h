/* A node's copy of the list of keys (access.h). The node reads the list when a mount with a key of its own connects,
 * and four times a second while such a mount is connected. It then disconnects mounts whose key was removed. In a
 * cluster without such keys it reads nothing.
 *
 * Each message of such a mount passes key_list_admits before the node gets it. */
#ifndef RGKV_SERVER_KEY_LIST_H
#define RGKV_SERVER_KEY_LIST_H

#include <uv.h>

#include "net/conn.h"
#include "net/net_client.h"
#include "node/node.h"

struct key_list;

struct key_list_options {
    uv_loop_t *loop;
    struct conns *conns;
    struct net_client_options client; /* the client that reads the list, with the node's key file */
    void (*renewed)(void *arg);       /* the renewal is over: see key_list_renews */
    void *arg;
    /* Answers a request of a peer that has shown a token (key_token.h). NULL: such requests are refused. */
    void (*serve_token)(struct net_client *client, struct conns *conns, struct conn *c, const struct msg *m);
};
struct key_list *key_list_new(const struct key_list_options *o);
/* Call this after the connections are closed. The remaining handles close while the loop runs. */
void key_list_close(struct key_list *k);
void key_list_free(struct key_list *k); /* after uv_run has returned */

/* Passes on the controllers that the node knows. The list's own client learns nothing while it is idle, and all the
 * controllers that it knows may be replaced meanwhile. */
void key_list_follow(struct key_list *k, const struct manifest *m);
void key_list_authorize(struct key_list *k, struct conn *c); /* conns_handshake.authorize */
/* Returns the message for the node, perhaps confined to the key's directory; it is valid until the next call. NULL: the
 * message was handled here. */
MUST_USE const struct msg *key_list_admits(struct key_list *k, struct conn *c, const struct msg *m, struct node *n);
/* The name of the connected mount's own key, valid until the loop runs again; or NULL. */
const char *key_list_name(const struct key_list *k, const struct conn *c);
void key_list_sweep(struct key_list *k, struct node *n); /* about once a second */
/* Sets the cluster's new public key, or NULL. Each sweep then reads the list, until the list names that key as the only
 * valid one and options.renewed is called. */
void key_list_renews(struct key_list *k, const uint8_t *public_key);
/* Time since the list was last read. 0 while no mount with a key of its own is connected. */
uint64_t key_list_age_us(const struct key_list *k);

#endif
