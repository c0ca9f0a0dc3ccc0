/* Receives a raft snapshot of the controller, and replaces the replica's table with it. */
#ifndef RGKV_NODE_INSTALL_H
#define RGKV_NODE_INSTALL_H

#include "node/node.h"
#include "node/space/room.h"

struct install {
    struct incoming *incoming; /* NULL: no snapshot is arriving. */
    unsigned opens;            /* NODE_SNAPSHOT_OPEN effects in flight. */
    struct room room;
};

void install_chunk(struct node *n, struct replica *r, const struct msg_snapshot_chunk *c); /* Raft has accepted it. */
void install_opened(struct node *n, struct replica *r, const struct node_input *i);
void install_written(struct node *n, struct replica *r, const struct node_input *i);
void install_try(struct node *n, struct replica *r); /* Installs a complete snapshot, if no other disk job runs. */
void install_done(struct node *n, struct replica *r, const struct node_input *i);
void install_tick(struct node *n, struct replica *r);
uint64_t install_deadline_us(const struct node *n, const struct replica *r);
void install_free(struct replica *r);

/* A rebuild uses these, too. */
bool install_is_idle(const struct replica *r);                 /* True if no disk job runs, and no entry waits. */
void install_close_machine(struct node *n, struct replica *r); /* Requires install_is_idle(). */
/* Handles NODE_SNAPSHOT_INSTALLED. Returns true if the replica runs again. */
bool install_open_machine(struct node *n, struct replica *r, const struct node_input *i);

#endif
