#include "node/core/first_command.h"

#include "node/internal.h"

/* The founding controllers are part of the command: from then on the wish is in the table (P20). */
struct ctrl_command first_command(const struct node *n, const struct replica *r, struct first_members *founders)
{
    struct ctrl_join_group *g = &founders->group;
    *g = (struct ctrl_join_group){.n = r->desc.founding.n};
    for (unsigned i = 0; i < g->n; i++) {
        const struct raft_member *m = &r->desc.founding.members[i];
        ASSERT(m->id == i + 1);
        memcpy(g->addrs[i], m->addr, ADDR_BYTES_MAX);
        founders->nodes[i] = m->node;
    }
    return (struct ctrl_command){.op = CTRL_INIT,
                                 .cluster = n->manifest.cluster,
                                 .nshards = r->desc.nshards,
                                 .n_groups = 1,
                                 .groups = g,
                                 .n_gids = g->n,
                                 .gids = founders->nodes};
}
