/* The connected mounts whose locks do not exclude other machines, for `status`. Every mount polls the controller's
 * leader, so that node knows all of them. */
#ifndef RGKV_NODE_LOCAL_LOCKERS_H
#define RGKV_NODE_LOCAL_LOCKERS_H

#include "node/node.h"

struct local_lockers { /* {0} is empty. */
    struct local_locker *all;
    unsigned n, cap;
};

void local_lockers_greeted(struct local_lockers *l, const struct node_input *hello); /* Takes any received HELLO. */
void local_lockers_conn_closed(struct local_lockers *l, uint64_t conn);
/* Appends a section with one line for each mount; nothing if there is none. */
void local_lockers_print(struct local_lockers *l, struct buf *out);
void local_lockers_release(struct local_lockers *l);

#endif
