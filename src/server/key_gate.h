/* Checks each message of a mount with a key of its own before the node gets it: the key's rights (access.h), its
 * directory (key_dirs.h) and its size limit (quotas.h). */
#ifndef RGKV_SERVER_KEY_GATE_H
#define RGKV_SERVER_KEY_GATE_H

#include "net/conn.h"
#include "server/key_dirs.h"
#include "server/quotas.h"

struct key_gate {
    struct key_dirs *dirs;
    struct quotas *quotas;
    uint64_t list;       /* Number of the list of keys. */
    struct msg admitted; /* The last message, as the node gets it. */
    struct buf keys[2];  /* Its keys, if they were rewritten. */
};
void key_gate_init(struct key_gate *g, net_client_sender *send, void *arg);
void key_gate_release(struct key_gate *g);

/* Returns the message for the node. It is valid until the next call, and the node must get it at once. NULL: the gate
 * has answered the message. */
MUST_USE const struct msg *key_gate_admit(struct key_gate *g, struct conn *c, const struct access_line *l,
                                          const struct msg *m, struct node *n);

#endif
