/* The addresses of this machine. The functions use the system's interfaces and its resolver, and may block. */
#ifndef RGKV_NET_OWN_ADDR_H
#define RGKV_NET_OWN_ADDR_H

#include "net/addr.h"

/* Returns the first address of "host:port", which a listener uses too. False: the name has no address. */
bool own_addr_resolve(const char *addr, struct sockaddr_storage *ret_sa);
bool own_addr_same_host(const struct sockaddr_storage *a, const struct sockaddr_storage *b);
/* True for a loopback address, and for one that an interface has. Also true if the system does not say. */
bool own_addr_is_assigned(const struct sockaddr_storage *sa);
bool own_addr_is_local(const char *addr); /* The same for "host:port". False if it has no address. */

/* Finds the address at which the peers reach this machine, and gives it the port of `like`. That is the source of the
 * route to a peer which is in the same subnet, or else to one which accepts a connection. A mere route proves nothing:
 * while the cluster's network is down, it may lead to the internet. False: there is no such address. */
bool own_addr_toward(const char peers[][ADDR_BYTES_MAX], unsigned n, const char *like, char ret_addr[ADDR_BYTES_MAX]);
/* The same for a machine without peers, which has lost the address `old`: the source of the route to that. */
bool own_addr_successor(const char *old, char ret_addr[ADDR_BYTES_MAX]);
/* True if this machine's address `addr` is the source of the route to a peer on another machine. Without such a peer,
 * the route to a neighbouring address counts. Nothing is sent. */
bool own_addr_is_preferred(const char *addr, const char peers[][ADDR_BYTES_MAX], unsigned n);

#endif
