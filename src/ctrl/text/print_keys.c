/* The lines about keys in `status`: nodes that have only the old key during a renewal of the cluster's key, and nodes
 * that may have missed the removal of a mount's key. */
#include "ctrl/plan/plan_state.h"
#include "ctrl/text/text.h"

#define KEYS_AGE_MAX_S 2u /* A node's list of keys is normally no older than this. */

/* Returns the number of the new key, as reported by a node that has both keys. 0: no renewal is in progress. */
static uint64_t new_key(const struct ctrl_plan *p, uint64_t now_us)
{
    uint64_t key = 0;
    for (unsigned i = 0; i < p->n_nodes && !key; i++) {
        uint64_t reported = plan_metric(&p->nodes[i], CTRL_METRIC_KEY);
        if (plan_fresh(&p->nodes[i], now_us) && reported & CTRL_KEY_RENEWS)
            key = reported & ~CTRL_KEY_RENEWS;
    }
    return key;
}

static bool lacks(const struct plan_node *n, uint64_t key)
{
    return (plan_metric(n, CTRL_METRIC_KEY) & ~CTRL_KEY_RENEWS) != key;
}

void ctrl_print_key_of(const struct ctrl_plan *p, const struct plan_node *n, uint64_t now_us, struct buf *out)
{
    uint64_t key = new_key(p, now_us);
    if (key)
        buf_printf(out, " key=%s", lacks(n, key) ? "old" : "new");
}

static void print_renewal(const struct ctrl_plan *p, uint64_t key, uint64_t now_us, struct buf *out)
{
    unsigned left = 0;
    for (unsigned i = 0; i < p->n_nodes; i++) {
        const struct plan_node *n = &p->nodes[i];
        if (!plan_fresh(n, now_us) || !lacks(n, key))
            continue;
        left++;
        buf_printf(out,
                   "- %s has only the old key of the cluster: copy the new key file there (if rgkvd is a service "
                   "there, restart it)\n",
                   n->report.addr);
    }
    if (!left)
        buf_printf(out, "- all nodes that answer have the new key of the cluster. When the mounts have it, too: echo "
                        "\"renew end\" > .ctrl/keys\n");
}

void ctrl_print_key_alarms(const struct ctrl_plan *p, uint64_t now_us, struct buf *out)
{
    uint64_t key = new_key(p, now_us);
    if (key)
        print_renewal(p, key, now_us, out);
    for (unsigned i = 0; i < p->n_nodes; i++) {
        uint64_t age_s = plan_metric(&p->nodes[i], CTRL_METRIC_KEYS_AGE);
        if (plan_fresh(&p->nodes[i], now_us) && age_s > KEYS_AGE_MAX_S)
            buf_printf(out,
                       "- %s has not heard for %lu s which keys were removed: mounts with a removed key may still be "
                       "connected there\n",
                       p->nodes[i].report.addr, age_s);
    }
}
