/* The first command of the controller's log. */
#ifndef RGKV_NODE_FIRST_COMMAND_H
#define RGKV_NODE_FIRST_COMMAND_H

#include "ctrl/ctrl.h"

struct node;
struct replica;

struct first_members {
    struct ctrl_join_group group;
    uint64_t nodes[MEMBERS_MAX];
};

/* Returns the cluster's CTRL_INIT, which points into *founders. `r` is a founding member of the controller. */
struct ctrl_command first_command(const struct node *n, const struct replica *r, struct first_members *founders);

#endif
