/* Which nodes are silent, and since when. Reports live in the memory of the controller's leader: without this the next one would know nothing of
 * a machine that died weeks ago. */
#include "ctrl/array.h"
#include "ctrl/state.h"

static unsigned place_of(const struct ctrl *c, uint64_t node)
{
    unsigned at = 0;
    while (at < c->n_away && c->away[at].node < node)
        at++;
    return at;
}

const struct ctrl_unreachable *ctrl_unreachable(const struct ctrl *c, unsigned *ret_n)
{
    *ret_n = c->n_away;
    return c->away;
}

void ctrl_away_restore(struct ctrl *c, const struct ctrl_unreachable *a)
{
    unsigned at = place_of(c, a->node);
    c->away = array_insert(c->away, &c->n_away, sizeof(*c->away), at);
    c->away[at] = *a;
}

void ctrl_apply_away(struct ctrl *c, const struct ctrl_command *k, struct ctrl_result *r)
{
    unsigned at = place_of(c, k->node);
    bool known = at < c->n_away && c->away[at].node == k->node, away = k->epoch != 0;
    if (known == away || (away && c->n_away == NODES_MAX)) {
        ctrl_refuse(r, RGKV_STALE, "node %016lx: that is known already", k->node);
        return;
    }
    if (away) {
        ctrl_away_restore(c, &(struct ctrl_unreachable){k->node, c->time_us - MIN(c->time_us, AWAY_US)});
        ctrl_rows_put_away(c, &c->away[at]);
    } else {
        array_remove(c->away, &c->n_away, sizeof(*c->away), at);
        ctrl_rows_delete_away(c, k->node);
    }
}
