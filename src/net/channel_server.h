/* The node's end of the local channels (channel.h). */
#ifndef RGKV_NET_CHANNEL_SERVER_H
#define RGKV_NET_CHANNEL_SERVER_H

#include "net/conn.h"
#include "net/segment_socket.h"

struct channel_server;

struct channel_events {
    /* A local read has arrived on `channel`. The callee must check it against the rights of `parent`. */
    void (*read)(void *arg, struct conn *channel, struct conn *parent, const struct msg *m);
    void (*closed)(void *arg, struct conn *channel);
    void (*full)(void *arg, struct conn *channel, bool full); /* As in conn_events. */
};

/* The channels are connections of `conns`. `events` is borrowed. A server that cannot listen makes no offers. */
struct channel_server *channel_server_new(uv_loop_t *loop, struct conns *conns, const struct channel_events *events,
                                          void *arg);
void channel_server_close(struct channel_server *s); /* Together with conns_close_all(). */
void channel_server_free(struct channel_server *s);  /* After uv_run has returned. */

/* Handles a MSG_CHANNEL of an admitted connection. A new offer ends the parent's earlier offer or channel. */
void channel_server_request(struct channel_server *s, struct conn *parent, const struct msg_channel *request);
void channel_server_parent_closed(struct channel_server *s, const struct conn *parent); /* Also without a channel. */

/* From now on, root's channels with the cluster secret get a pass for the segment socket `addr`, unless that is "". */
void channel_server_give_passes(struct channel_server *s, const char *addr);
bool channel_server_knows_pass(const struct channel_server *s, const struct segment_pass *pass);

#endif
