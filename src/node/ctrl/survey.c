#include "ctrl/machines/roles.h"
#include "ctrl/plan/plan_state.h"
#include "node/internal.h"

/* ---- each node ---- */

/* With `node` 0, returns a free slot. */
static struct survey_assignment *assignment_of(struct node *n, uint64_t node)
{
    ARRAY_FOR_EACH(struct survey_assignment, a, n->survey.assignments, SURVEY_PEERS_MAX)
        if (a->peer.node == node)
            return a;
    return NULL;
}

void survey_receive(struct node *n, const struct msg_survey *m)
{
    struct survey_assignment *a = assignment_of(n, m->node);
    if (!a)
        a = assignment_of(n, 0);
    if (!a || !m->node || !m->addr[0] || reach_has_peer(&n->reach, m->node))
        return;
    if (strcmp(a->peer.addr, m->addr) != 0) { /* Misses at the peer's former address do not count. */
        a->peer = (struct reach_peer){.node = m->node};
        memcpy(a->peer.addr, m->addr, ADDR_BYTES_MAX);
    }
    a->rounds_left = SURVEY_ASSIGNMENT_ROUNDS;
}

void survey_replied(struct node *n, uint64_t node)
{
    struct survey_assignment *a = assignment_of(n, node);
    if (!a)
        return;
    if (a->peer.misses == REACH_MISSES_REPORTED)
        node_report_soon(n);
    *a = (struct survey_assignment){0};
}

static void probe_assigned(struct node *n)
{
    ARRAY_FOR_EACH(struct survey_assignment, a, n->survey.assignments, SURVEY_PEERS_MAX)
        if (a->rounds_left > 1 && !reach_has_peer(&n->reach, a->peer.node)) {
            a->rounds_left--;
            reach_probe(n, &a->peer);
        } else {
            *a = (struct survey_assignment){0};
        }
}

/* ---- the controller's leader ---- */

struct running_nodes {
    const struct ctrl_report *reports[NODES_MAX];
    unsigned n;
};

static void assign(struct node *n, const struct ctrl_report *from, const struct ctrl_report *to)
{
    struct msg m = {.kind = MSG_SURVEY, .survey = {.node = to->node}};
    memcpy(m.survey.addr, to->addr, ADDR_BYTES_MAX);
    if (from->node == n->manifest.node)
        survey_receive(n, &m.survey);
    else
        node_send(n, from->addr, &m);
}

static void renew_unreached(struct node *n, const struct running_nodes *running, const struct ctrl_report *from)
{
    ARRAY_FOR_EACH(const struct ctrl_report_metric, row, from->metrics, from->n_metrics)
        for (unsigned i = 0; row->id == CTRL_METRIC_UNREACHED && i < running->n; i++)
            if (running->reports[i]->node == row->label)
                assign(n, from, running->reports[i]);
}

static void assign_all(struct node *n, const struct replica *controller)
{
    struct running_nodes running = {0};
    struct fleet f = fleet_of(ctrl_view(controller->ctrl), controller->plan, n->now_us);
    ARRAY_FOR_EACH(const struct plan_node, other, f.plan->nodes, f.plan->n_nodes)
        if (running.n < NODES_MAX && plan_fresh(other, n->now_us) && !machines_is_removed(f.stored, other->report.node))
            running.reports[running.n++] = &other->report;
    if (running.n < 2)
        return;
    uint64_t distance = 1 + n->survey.rounds % (running.n - 1);
    for (unsigned i = 0; i < running.n; i++) {
        renew_unreached(n, &running, running.reports[i]);
        assign(n, running.reports[i], running.reports[(i + distance) % running.n]);
    }
}

/* ---- rounds ---- */

uint64_t survey_deadline_us(const struct node *n)
{
    return n->view.version ? MAX(n->survey.next_us, n->now_us) : UINT64_MAX;
}

void survey_tick(struct node *n)
{
    if (n->now_us < survey_deadline_us(n))
        return;
    const struct replica *controller = node_group(n, 0);
    n->survey.next_us = n->now_us + REACH_ROUND_US;
    n->survey.rounds++;
    if (controller && controller->plan)
        assign_all(n, controller);
    probe_assigned(n);
}
