/* Answers the holder of a token (auth/token_list.h). Any node can do that, because it reads the list as a client. */
#ifndef RGKV_SERVER_KEY_TOKEN_H
#define RGKV_SERVER_KEY_TOKEN_H

#include "net/conn.h"
#include "net/net_client.h"

/* `m` is a MSG_KV_REQUEST, and `client` has the node's key file. The reply is sent later, if the connection is still
 * there. A refusal with NOT_PERMITTED is final; after any other the peer may try again. */
void key_token_serve(struct net_client *client, struct conns *conns, struct conn *c, const struct msg *m);

#endif
