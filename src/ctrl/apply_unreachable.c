/* The list of unreachable nodes, each with the time at which it fell silent. Reports live only in the leader's memory,
 * so without this list a new leader would not know that a machine died weeks ago. */
#include "base/array.h"
#include "ctrl/state.h"

static unsigned index_of(const struct ctrl *c, uint64_t node)
{
    unsigned at = 0;
    while (at < c->n_unreachable && c->unreachable[at].node < node)
        at++;
    return at;
}

const struct ctrl_unreachable *ctrl_unreachable(const struct ctrl *c, unsigned *ret_n)
{
    *ret_n = c->n_unreachable;
    return c->unreachable;
}

void ctrl_apply_unreachable(struct ctrl *c, const struct ctrl_command *k, struct ctrl_result *r)
{
    unsigned at = index_of(c, k->node);
    bool known = at < c->n_unreachable && c->unreachable[at].node == k->node, unreachable = k->epoch != 0;
    if (known == unreachable || (unreachable && c->n_unreachable == NODES_MAX)) {
        ctrl_refuse(r, RGKV_STALE, "node %016lx: that is known already", k->node);
        return;
    }
    if (unreachable) {
        c->unreachable = array_insert(c->unreachable, &c->n_unreachable, sizeof(*c->unreachable), at);
        c->unreachable[at] = (struct ctrl_unreachable){k->node, c->time_us - MIN(c->time_us, UNREACHABLE_US)};
        ctrl_rows_put_unreachable(c, &c->unreachable[at]);
    } else {
        array_remove(c->unreachable, &c->n_unreachable, sizeof(*c->unreachable), at);
        ctrl_rows_delete_unreachable(c, k->node);
    }
}
