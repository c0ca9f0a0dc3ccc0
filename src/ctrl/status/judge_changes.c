/* Changes that wait for the administrator: an upgrade, a renewal of the cluster secret, a removed credential. */
#include "ctrl/status/judge.h"

#define CREDENTIALS_AGE_MAX_S 2u /* A node normally reads the list of credentials more often. */

void judge_releases(struct status *s)
{
    static const char *const news[] = {
#define X(name, release, what) [FORMAT_##name] = (what),
        FORMATS(X)
#undef X
    };
    if (!ctrl_plan_settled_in(s->plan, s->now_us))
        return;
    uint32_t newest = plan_newest_format(s->plan, s->view, s->now_us);
    for (uint32_t f = s->view->format + 1; f <= MIN(newest, FORMAT_NEWEST); f++)
        problem_add(&s->problems, PROBLEM_UPGRADE, NULL,
                    "not available yet: %s (waits until all nodes are upgraded and answer)", news[f]);
    ARRAY_FOR_EACH(const struct plan_node, n, s->plan->nodes, s->plan->n_nodes)
        if (plan_fresh(n, s->now_us) && n->report.format < newest)
            problem_add(&s->problems, PROBLEM_UPGRADE, n->report.addr, "%s runs release %s: upgrade it", n->report.addr,
                        n->report.version);
}

/* Only a node that has both secrets knows of the renewal. */
uint64_t secret_being_introduced(const struct ctrl_plan *p, uint64_t now_us)
{
    for (unsigned i = 0; i < p->n_nodes; i++) {
        uint64_t reported = plan_metric(&p->nodes[i], CTRL_METRIC_KEY);
        if (plan_fresh(&p->nodes[i], now_us) && reported & CTRL_KEY_RENEWS && reported != CTRL_KEY_RENEWS)
            return reported & ~CTRL_KEY_RENEWS;
    }
    return 0;
}

static bool lacks(const struct plan_node *n, uint64_t secret)
{
    return (plan_metric(n, CTRL_METRIC_KEY) & ~CTRL_KEY_RENEWS) != secret;
}

const char *secret_word(const struct plan_node *n, uint64_t new_secret)
{
    return !new_secret ? NULL : lacks(n, new_secret) ? "old" : "new";
}

static void note_renewal(struct status *s, uint64_t new_secret)
{
    ARRAY_FOR_EACH(const struct plan_node, n, s->plan->nodes, s->plan->n_nodes)
        if (plan_fresh(n, s->now_us) && lacks(n, new_secret))
            problem_add(&s->problems, PROBLEM_RENEWAL, n->report.addr,
                        "%s has only the old key of the cluster: copy the new key file there (if rgkvd is a service "
                        "there, restart it)",
                        n->report.addr);
    if (problem_find(&s->problems, PROBLEM_RENEWAL))
        return;
    struct problem *p =
        problem_add(&s->problems, PROBLEM_RENEWAL, NULL,
                    "all nodes that answer have the new key of the cluster. When the mounts have it, too");
    remedy_set_script(remedy_add(p, REMEDY_RUN, NULL, "%s", ""), "echo \"renew end\" > .ctrl/keys");
}

void judge_secrets(struct status *s)
{
    uint64_t new_secret = secret_being_introduced(s->plan, s->now_us);
    if (new_secret)
        note_renewal(s, new_secret);
    ARRAY_FOR_EACH(const struct plan_node, n, s->plan->nodes, s->plan->n_nodes) {
        uint64_t age_s = plan_metric(n, CTRL_METRIC_KEYS_AGE);
        if (plan_fresh(n, s->now_us) && age_s > CREDENTIALS_AGE_MAX_S)
            problem_add(&s->problems, PROBLEM_STALE_CREDENTIALS, n->report.addr,
                        "%s has not heard for %lu s which keys were removed: mounts with a removed key may still be "
                        "connected there",
                        n->report.addr, age_s);
    }
}
