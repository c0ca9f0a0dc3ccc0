/* The address of a new node, and the checks of its port. */
#ifndef RGKV_FUSE_SETUP_ADDRESS_H
#define RGKV_FUSE_SETUP_ADDRESS_H

#include "base/addr_list.h"
#include "net/own_addr.h"

/* Finds the machine's only address, with the default port. IPv6 counts only without IPv4, and the bridges of
 * containers only without another interface. The sentence for several addresses lists them. */
MUST_USE enum rgkv_err address_find_only(char ret_addr[ADDR_BYTES_MAX], struct buf *why);
/* Finds the address that a node with `--listen auto` and these controllers takes. The port is that of the
 * address `former`, or the default for "". */
MUST_USE enum rgkv_err address_find_toward(const struct addr_list *controllers, const char *former,
                                           char ret_addr[ADDR_BYTES_MAX], struct buf *why);
/* Listens as the node will. The caller closes the socket. */
MUST_USE enum rgkv_err address_listen(const char *addr, int *ret_fd, struct buf *why);
/* Waits for a connection, which the cluster was asked to make. */
MUST_USE enum rgkv_err address_await_knock(int listener, const char *addr, struct buf *why);
/* Returns a blocking socket. The sentence tells a closed port from a stopped node, as far as the system does. */
MUST_USE enum rgkv_err address_connect(const char *addr, int *ret_fd, struct buf *why);

#endif
