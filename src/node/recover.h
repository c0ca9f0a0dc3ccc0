/* A node's side of `rgkvfs recover` (P147): it describes its copies, inspects them, and obeys orders.
 * client/recover/run.h draws the protocol. */
#ifndef RGKV_NODE_RECOVER_H
#define RGKV_NODE_RECOVER_H

#include "node/node.h"

void recover_receive(struct node *n, uint64_t conn, const struct msg *m);

#endif
