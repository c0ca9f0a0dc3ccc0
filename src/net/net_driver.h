/* Runs a pure state machine on top of a net_client: the locker, the owner of ephemeral files or the watcher.
 *
 * The machine takes inputs at any time. The client gives it turns before the loop sleeps, until neither has an effect
 * left. All hooks are called from the loop, and none after net_client_close(). Times are those of clock_boot_us(). */
#ifndef RGKV_NET_NET_DRIVER_H
#define RGKV_NET_NET_DRIVER_H

#include "net/net_client.h"

struct net_driver_hooks {
    bool (*turn)(void *arg); /* Carries out the machine's effects. False: there were none. */
    void (*replied)(void *arg, uint64_t id, const struct client_effect *e); /* `e` as for net_client_done. */
    /* The others may be NULL, and so may `replied` if the machine submits nothing. */
    void (*notice)(void *arg, struct bytes statuses); /* Of a CLIENT_NOTICE. */
    uint64_t (*deadline_us)(void *arg);               /* The next tick and turn. UINT64_MAX: none. */
    void (*tick)(void *arg);                          /* It may come early. */
    void (*read_extents)(void *arg, unsigned slot, const struct extent_plan *plan); /* Of a CLIENT_READ_EXTENTS. */
};

struct net_driver {
    const struct net_driver_hooks *hooks;
    void *arg;
    struct net_client *client; /* NULL once it has closed. */
    struct net_submission *submissions;
    struct net_driver *next;
};

/* `d` must stay in place until the client's `closed` is called, or until net_driver_stop(). */
void net_client_drive(struct net_client *c, struct net_driver *d, const struct net_driver_hooks *hooks, void *arg);
void net_client_undrive(struct net_client *c, struct net_driver *d); /* Only for net_driver_stop(). */
void net_driver_stop(struct net_driver *d); /* Cancels all requests, and no hook runs again. Not from a hook. */

/* `id` is the machine's own. `replied` follows once, also for a cancelled request. `timeout_us` 0: none. */
void net_driver_submit(struct net_driver *d, uint64_t id, const struct kv_request *q, uint64_t timeout_us);
void net_driver_cancel(struct net_driver *d, uint64_t id); /* An unknown id is ignored. */

#endif
