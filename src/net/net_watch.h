/* Watches on the loop: client/watch/watcher.h with callbacks. Each net_client has its own watches, which end silently
 * when it closes, and net_client_archive() saves them. */
#ifndef RGKV_NET_NET_WATCH_H
#define RGKV_NET_NET_WATCH_H

#include "client/watch/watcher.h"

struct net_client;

/* It is called from the loop, never from inside the calls below, and may make any of them. `r` is borrowed. */
typedef void net_watch_reported(void *arg, const struct watch_report *r);

uint64_t net_watch_start(struct net_client *c, const struct watch_spec *spec, net_watch_reported *reported, void *arg);
void net_watch_stop(struct net_client *c, uint64_t id); /* The callback is not called again. Any id is fine. */
void net_watch_pause(struct net_client *c, uint64_t id, bool paused); /* See watcher_pause(). */
/* After an upgrade in place: gives a loaded watch its callback, before the loop runs. False: there is no such watch. */
MUST_USE bool net_watch_attach(struct net_client *c, uint64_t id, net_watch_reported *reported, void *arg);

#endif
