/* Opens the stale copy (node/stale_copy.h) of a data directory, and serves it to this user's processes.
 *
 * No file is written or locked, so the directory's node may run or start meanwhile. The tables' files stay open, and
 * outlive that node's compactions. An extent that the node frees fails its checksum, which gives an error.
 *
 * Clients find the server at a TCP port on loopback, whose handshake sends them to its local socket (net/local.h). The
 * server's key is random, so no cluster secret and no credential is accepted at that port. */
#ifndef RGKV_SERVER_STALE_SERVER_H
#define RGKV_SERVER_STALE_SERVER_H

#include <uv.h>

#include "wire/msg.h"

struct stale_server_options {
    uv_loop_t *loop;
    const char *data_dir;
    const struct manifest *manifest;
    uint64_t cache_bytes;
};

/* Starts a server that lasts as long as the process. Appends a line to `notes` for each replica that is left out, and
 * one if shards are missing. NOT_FOUND: no shard can be read. Each error has a sentence. Blocks. */
MUST_USE enum rgkv_err stale_server_start(const struct stale_server_options *o, char ret_addr[static ADDR_BYTES_MAX],
                                          struct buf *notes, struct buf *why);

#endif
