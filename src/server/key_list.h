/* The cluster's list of keys (access.h) as a node knows it. The node reads it when a mount with a key of its own connects, and each second while such
 * a mount is connected: mounts whose key was removed are then disconnected. In a cluster without such keys it reads nothing.
 *
 * It is a guard of the node's connections: each message of such a mount goes through here before the node gets it. */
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
    struct net_client_options client; /* how to reach the cluster for the list, with the node's own key file */
    void (*renewed)(void *arg);       /* the renewal is over: see key_list_renews */
    void *arg;
};
struct key_list *key_list_new(const struct key_list_options *o);
/* When its connections are closed. What is left of it on the loop ends by itself. */
void key_list_close(struct key_list *k);
void key_list_free(struct key_list *k); /* after uv_run has returned */

void key_list_ask(struct key_list *k, struct conn *c); /* conns_handshake.ask */
/* What the node may get of the message: all, or less (valid until the next call). NULL: nothing, and it was answered. */
MUST_USE const struct msg *key_list_admits(struct key_list *k, struct conn *c, const struct msg *m, struct node *n);
void key_list_sweep(struct key_list *k, struct node *n); /* about once a second */
/* The public half of the cluster's new key, or NULL: until the list says that it counts alone, it is read again and again. */
void key_list_renews(struct key_list *k, const uint8_t *half);
/* For how long the list could not be read, while mounts are connected whose keys may have been removed. */
uint64_t key_list_age_us(const struct key_list *k);

#endif
