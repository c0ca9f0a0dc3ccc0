/* Keeps the controller's inventory current (ctrl/inventory/inventory.h). `r` is the replica of group 0. */
#ifndef RGKV_NODE_CENSUS_H
#define RGKV_NODE_CENSUS_H

#include "ctrl/inventory/sightings.h"
#include "node/node.h"

struct census {                 /* {0} is empty. */
    struct greeting *greetings; /* Of the connected clients. Every node keeps them, since it may come to lead. */
    struct sightings sightings; /* Only the leader has any. */
    uint64_t reconcile_us;      /* Time of the next reconciliation. */
};

void census_greeted(struct node *n, const struct node_input *hello);
void census_receive(struct node *n, const struct node_input *presence);
void census_conn_closed(struct census *c, uint64_t conn);
void census_release(struct census *c);
/* These return the address of a connected client, without a port, or "". */
const char *census_conn_addr(const struct census *c, uint64_t conn);
const char *census_client_addr(const struct census *c, uint64_t client);

/* Prepares the leader's plan for the text of a read. Returns the read without CTRL_READ_DIRECTORIES. */
struct msg_ctrl_read census_prepare_read(struct node *n, struct replica *r, struct msg_ctrl_read q);

void census_elected(struct node *n, struct replica *r);
void census_tick(struct node *n, struct replica *r); /* The ticks of admin.h are frequent enough. */
void census_applied(struct node *n, struct replica *r);
void census_step_down(struct node *n, struct replica *r);

#endif
