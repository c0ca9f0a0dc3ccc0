/* A client of the cluster whose calls block, for commands that work without a mount. */
#ifndef RGKV_FUSE_SETUP_CLUSTER_H
#define RGKV_FUSE_SETUP_CLUSTER_H

#include "auth/addr_text.h"
#include "fuse/host/target.h"
#include "net/net_client.h"

struct cluster {
    uv_loop_t loop;
    struct net_client *client;
    uint64_t timeout_us;   /* Of each request. */
    struct ctrl_view view; /* From the last CLIENT_VIEW. */
    struct {
        uint32_t shard; /* It has answered. */
        struct buf data;
        uint64_t version, shard_time_s; /* An error has the time, too. */
        bool more;
        struct kv_attr attr;
        enum rgkv_err err; /* The client's own error: it shows whether a failed change may still happen. */
        uint32_t txn_line; /* The line that has made a KV_TXN fail, or 0. */
    } reply;               /* To the last CLIENT_KV. A CLIENT_READ sets only `data`. */
};

/* Fetches the view. The list must not be empty. NOT_PERMITTED: the key is refused.
 * The caller closes `c` in each case. */
MUST_USE enum rgkv_err cluster_open(struct cluster *c, const struct addr_list *controllers, const char *key_file,
                                    struct buf *why);
/* The same with another timeout than 30 s. */
MUST_USE enum rgkv_err cluster_open_within(struct cluster *c, const struct addr_list *controllers, const char *key_file,
                                           uint64_t timeout_us, struct buf *why);
/* Starts only the loop and the client of a zeroed struct, for a command that must work without a leader. */
MUST_USE bool cluster_start(struct cluster *c, const struct target *t);
void cluster_close(struct cluster *c); /* A zeroed struct is fine. */
/* UNREACHABLE after the timeout. The sentence replaces the content of `why`. */
MUST_USE enum rgkv_err cluster_ask(struct cluster *c, const struct client_request *q, struct buf *why);
MUST_USE enum rgkv_err cluster_ask_kv(struct cluster *c, struct kv_request q, struct buf *why);
/* Returns `err`, unless it is harmless: the result is OK then, and `why` is cleared. */
MUST_USE enum rgkv_err cluster_forgive(enum rgkv_err err, bool is_harmless, struct buf *why);

#endif
