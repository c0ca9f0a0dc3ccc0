/* The client engine on the libuv loop: links to addresses, time, completions. What the mount and the benches use.
 *
 * All on one thread: the loop's. A completion is called from the loop, never from inside net_client_submit. */
#ifndef RGKV_NET_NET_CLIENT_H
#define RGKV_NET_NET_CLIENT_H

#include <uv.h>

#include "base/archive.h"
#include "client/cache/caching.h"
#include "client/client.h"
#include "tls/key.h"

struct net_client;

struct net_client_options {
    unsigned n_controllers;
    char controllers[MEMBERS_MAX][ADDR_BYTES_MAX];
    const char *key;              /* the cluster's key file; NULL: where key files are (auth/key_file.h). Copied. It need not be there: it is read when a
                                   * node of another user or machine is called */
    bool key_optional;            /* As without `key`: a missing file is no error, and open nodes are spoken to in clear text. */
    bool distrusts_forwarders;    /* Nodes of our user must always prove themselves (client_key.h). */
    bool locks_local;             /* The client is a mount with -o locks=local. `status` then names it. */
};
/* The client id is drawn from the system's randomness. */
MUST_USE enum rgkv_err net_client_new(uv_loop_t *loop, const struct net_client_options *o, struct net_client **ret_c);
/* Closes its links; what is in flight is completed CANCELLED, here, before this returns; `closed` is called later, from the
 * loop, and the memory is gone then. Nothing is submitted any more. */
void net_client_close(struct net_client *c, void (*closed)(void *arg), void *arg);

/* `e` is a CLIENT_DONE effect, borrowed for the call, and no longer than until the next submit or cancel in it: read the answer
 * first, then ask the next question. */
typedef void net_client_done(void *arg, const struct client_effect *e);

/* Submits a request on behalf of a module that has no client of its own. */
typedef void net_client_sender(void *arg, const struct kv_request *q, net_client_done *done, void *done_arg);

/* timeout_us 0: wait for ever. q->tag and q->deadline_us are ignored. Copies what it keeps. Returns an id for cancel. */
uint64_t net_client_submit(struct net_client *c, const struct client_request *q, uint64_t timeout_us, net_client_done *done, void *arg);
void net_client_cancel(struct net_client *c, uint64_t id);
/* client_hold_begin and client_hold_end (client/holds.h). The notice is sent before the loop sleeps. */
uint64_t net_client_hold_begin(struct net_client *c);
void net_client_hold_end(struct net_client *c, uint64_t hold);
void net_client_set_hints(struct net_client *c, const char addrs[][ADDR_BYTES_MAX], unsigned n); /* client_set_hints */
/* A mount's presence goes to the controller's leader now, and then with each poll. `describe` gets zeroed memory. */
typedef void net_client_describer(void *arg, struct presence *ret_p);
void net_client_announce(struct net_client *c, net_client_describer *describe, void *arg);
/* Adds bytes that a mount has read from a node's disk (V17) to that node's metrics. The report may be lost. */
void net_client_report_extents_read(struct net_client *c, const char *addr, uint64_t bytes);
/* The cache is off at first. The engine's times, such as the ends of leases, are those of clock_boot_us. */
void net_client_cache_set(struct net_client *c, const struct cache_options *o);
/* `recall` gets each CLIENT_RECALL from now on, and answers by net_client_cache_recalled (client/cache/caching.h). */
void net_client_on_recall(struct net_client *c, net_client_done *recall, void *arg);
void net_client_cache_recalled(struct net_client *c, uint64_t id);
MUST_USE bool net_client_take_lease_losses(struct net_client *c, const uint64_t **ret_inos, unsigned *ret_n);
/* What is wrong with a key, ours or a node's: a sentence, until a node was reached that has the right one. NULL: nothing. */
const char *net_client_trouble(const struct net_client *c);
/* The same sentence while the whole cluster refuses our key (refusals.h), else NULL. The cache answers nothing then, and requests with a
 * timeout fail at once. The key file is read again each second. */
const char *net_client_locked_out(const struct net_client *c);
const char *net_client_refusing_controller(const struct net_client *c); /* The address of one that refuses our key, or NULL. */
const char *net_client_key_file(const struct net_client *c);
/* The public half of the cluster's key, as our key file has it; else a sentence. */
MUST_USE enum rgkv_err net_client_pin(const struct net_client *c, uint8_t ret_pin[ED25519_BYTES], struct buf *why);
bool net_client_has_own_key(const struct net_client *n); /* not that of the cluster: it may not do everything */
bool net_client_has_invite(const struct net_client *n);  /* The key file had one at its last read. */
const struct client *net_client_engine(const struct net_client *c);
/* Only for the calls of client/extents/extents.h. Their effects are carried out before the loop sleeps. */
struct client *net_client_mutable_engine(struct net_client *c);
/* What the node at an address calls itself: by that name the cluster knows it. NULL: it has not said so yet. It is asked, so ask again. */
const char *net_client_name(struct net_client *c, const char *addr);
/* Sends a request to one node, past the engine; it may be lost. The one listener gets all replies. NULL removes it.
 * It also gets the end of each TLS handshake, with `m` NULL. */
typedef void net_client_node_reply(void *arg, const char *addr, const struct msg *m);
void net_client_on_node_reply(struct net_client *c, net_client_node_reply *listener, void *arg);
void net_client_ask_node(struct net_client *c, const char *addr, const struct msg *m);
/* Tries for some seconds to connect to an address, so that its listener sees whether its port is open. */
void net_client_knock(struct net_client *c, const char *addr);
/* client_archive (client/handover.h), before the loop has run. Loading fails if a key file that was in use is gone. */
void net_client_archive(struct archive *a, struct net_client *c);
/* client_change_was_sent and client_change_archive (client/handover.h), for an id of net_client_submit. */
bool net_client_change_was_sent(const struct net_client *c, uint64_t id);
void net_client_change_archive(struct archive *a, struct net_client *c, uint64_t id);

#endif
