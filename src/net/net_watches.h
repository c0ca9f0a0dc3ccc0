/* Between net_client.c and net_watch.c. */
#ifndef RGKV_NET_NET_WATCHES_H
#define RGKV_NET_NET_WATCHES_H

#include "net/net_client.h"

struct net_watches;

struct net_watches *net_client_watches(struct net_client *c); /* They are made at the first call. */

struct net_watches *net_watches_new(struct net_client *c);
void net_watches_free(struct net_watches *n); /* After the client has closed. NULL is fine. */
void net_watches_archive(struct archive *a, struct net_watches *n);

#endif
