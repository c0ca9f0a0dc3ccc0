/* Checks the cluster and the sender of each message, and passes the message to the part that it concerns. */
#ifndef RGKV_NODE_RECEIVE_H
#define RGKV_NODE_RECEIVE_H

#include "node/node.h"

void receive_message(struct node *n, const struct node_input *i); /* NODE_RECEIVED */

#endif
