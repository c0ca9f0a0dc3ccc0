/* connect and resume: takes a node's data into use again, after a purge or with a new system disk.
 * Each function needs h->node.cluster.
 *
 * The checks change nothing. They return EXISTS if the node must not start with its data. Only the sentence of that
 * error names --fresh, and the installer relies on this. */
#ifndef RGKV_FUSE_SETUP_REUSE_H
#define RGKV_FUSE_SETUP_REUSE_H

#include "fuse/cli/setup/host.h"

/* Checks the node's data against the cluster that a token names. UNREACHABLE: the cluster does not answer. */
MUST_USE enum rgkv_err reuse_check(const struct host *h, const struct addr_list *controllers,
                                   const struct key_secret *secret, struct buf *why);
/* Asks the controllers that the node remembers, for a few seconds. Silence is no error.
 * NOT_PERMITTED: they refuse the node's secret. */
MUST_USE enum rgkv_err reuse_check_remembered(const struct host *h, struct buf *why);

/* Gives the key file and the node the newest secret, and calls host_read(). `secret` is that of a token, or NULL.
 * A key file with another key is set aside. CONFLICT: a mount of another cluster is configured with that file. */
MUST_USE enum rgkv_err reuse_store_key(struct host *h, const struct key_secret *secret, struct buf *why);
/* Returns the value of --listen with which the node keeps its port, and its address as long as the machine has that
 * address. */
void reuse_choose_listen(const struct host_node *node, char ret_listen[ADDR_BYTES_MAX]);

#endif
