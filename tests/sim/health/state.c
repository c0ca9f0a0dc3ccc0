#include <limits.h>
#include <stdio.h>

#include "node/internal.h"
#include "tests/sim/health/model.h"

#define SAMPLE_US 500000u
/* After an outage the state may be sound before a waiting call is sent again. A client repeats a lost request after 5 s
 * at most (patience_us() in client/retry.c), and then has to find the leader. */
#define RETRY_US 6000000u

struct sim_health *health_new(void)
{
    struct sim_health *h = mem_zalloc(sizeof(*h));
    h->now.state = CLUSTER_DOWN;
    return h;
}

void health_free(struct sim_health *h)
{
    for (unsigned i = 0; h && i < h->n_probes; i++)
        call_release(&h->probes[i].call);
    mem_free(h);
}

const struct sim_state *health_state(const struct sim *s) { return &s->health->now; }
bool health_line_names(const struct sim *s, const struct sim_machine *m)
{
    return strstr(s->health->now.line, m->addr);
}

/* ---- the state ---- */

/* Returns the machine of the controller's newest leader that could answer now, or NULL. */
static const struct sim_machine *controller_leader(const struct sim *s, const struct replica **ret_replica)
{
    const struct sim_machine *leader = NULL;
    struct raft_status status;
    uint64_t term = 0;
    for (const struct sim_machine *m = s->machines; m < s->machines + s->n_machines; m++)
        for (unsigned k = 0; m->node && s->now_us >= m->paused_until_us && k < m->node->n_replicas; k++) {
            const struct replica *r = m->node->replicas[k];
            if (!r->plan || r->state != REPLICA_RUNNING)
                continue;
            raft_status(r->raft, &status);
            if (status.term > term) {
                term = status.term;
                leader = m;
                *ret_replica = r;
            }
        }
    return leader;
}

static unsigned may_fail(const struct status *status)
{
    unsigned least = UINT_MAX;
    ARRAY_FOR_EACH(const struct status_group, g, status->groups, status->n_groups)
        if (g->group.founded)
            least = MIN(least, g->spare);
    return least != UINT_MAX && problems_allow_service(&status->problems) ? least : 0;
}

static struct sim_state state_now(const struct sim *s)
{
    struct sim_state now = {.state = CLUSTER_DOWN, .first_problem = PROBLEM_NO_CONTROLLER, .line = "no controller"};
    const struct replica *r = NULL;
    struct status status;
    struct buf line = {0};
    const struct sim_machine *leader = controller_leader(s, &r);
    if (!leader)
        return now;
    status_init(&status, ctrl_view(r->ctrl), r->plan, machine_clock_us(s, leader));
    now.state = problems_state(&status.problems);
    now.may_fail = may_fail(&status);
    if (status.problems.n)
        now.first_problem = status.problems.all[0].kind;
    problems_print_summary(&status.problems, &line);
    snprintf(now.line, sizeof(now.line), "%s", buf_string(&line));
    buf_release(&line);
    status_release(&status);
    return now;
}

bool health_reports_old_copy(const struct sim *s, const struct sim_machine *m)
{
    const struct replica *r = NULL;
    struct status status;
    bool is_reported = false;
    const struct sim_machine *leader = controller_leader(s, &r);
    if (!leader)
        return false;
    status_init(&status, ctrl_view(r->ctrl), r->plan, machine_clock_us(s, leader));
    ARRAY_FOR_EACH(const struct problem, p, status.problems.all, status.problems.n)
        is_reported |= p->kind == PROBLEM_OLD_COPY_KEPT && strcmp(p->machine, m->addr) == 0;
    status_release(&status);
    return is_reported;
}

static void sample(struct sim *s)
{
    struct sim_state now = state_now(s), *before = &s->health->now;
    now.state_since_us = now.state == before->state ? before->state_since_us : s->now_us;
    now.may_fail_since_us = now.may_fail == before->may_fail ? before->may_fail_since_us : s->now_us;
    if (now.state != before->state || now.may_fail != before->may_fail || now.first_problem != before->first_problem)
        sim_trace(s, "state: %u may fail, %s", now.may_fail, now.line);
    *before = now;
}

/* ---- checks ---- */

/* Each address in the status's first line must belong to a machine. A former address is allowed just after a machine
 * has changed its address, and while the line announces that change. */
static void check_addresses(struct sim *s)
{
    const struct sim_health *h = s->health;
    const char *line = h->now.line;
    if (h->now.first_problem == PROBLEM_NEW_ADDRESS || (h->moved_us && s->now_us - h->moved_us <= MOVE_NOTICED_US))
        return;
    for (const char *port = strstr(line, ":7000"); port; port = strstr(port + 1, ":7000")) {
        char addr[ADDR_BYTES_MAX];
        const char *begin = port;
        while (begin > line && begin[-1] != ' ')
            begin--;
        snprintf(addr, sizeof(addr), "%.*s:7000", (int)(port - begin), begin);
        if (sim_machine_at(s, addr) == UINT_MAX)
            sim_fail(s, "no machine has the address %s of the state \"%s\"", addr, line);
    }
}

void health_call_lost(struct sim *s, unsigned party)
{
    if (s->health)
        s->health->lost_us[party] = s->now_us;
}

/* No node notices that a client's request or reply is lost, so each loss gives the client time for another retry. */
static void check_wait(struct sim *s, const struct sim_caller *c, uint64_t since_us, const char *key)
{
    const struct sim_state *now = &s->health->now;
    const uint64_t lost_us = s->health->lost_us[SIM_MACHINES_MAX + c->index];
    if (s->now_us - since_us <= PAUSE_MAX_US)
        return;
    s->counts.long_waits++;
    if (now->state == CLUSTER_SOUND && s->now_us - MAX(now->state_since_us, lost_us) >= RETRY_US)
        sim_fail(s, "a call for %s has waited for %.1f s, and the state has been \"%s\" for %.1f s", key,
                 (double)(s->now_us - since_us) / 1e6, now->line, (double)(s->now_us - now->state_since_us) / 1e6);
}

/* Nodes cannot notice a cut or stalled link of a client, so the state promises nothing about that client's calls. */
static bool has_sound_links(const struct sim *s, const struct sim_caller *c)
{
    const struct sim_network *n = &s->network;
    unsigned self = SIM_MACHINES_MAX + c->index;
    for (unsigned m = 0; m < s->n_machines; m++)
        if (n->cut[self][m] || n->cut[m][self] || s->now_us < n->stalled_until_us[m][self])
            return false;
    return !c->outage.dead;
}

static void check_workers(struct sim *s)
{
    for (unsigned i = 0; i < MIN(s->n_callers, SIM_WORKERS_MAX); i++) {
        const struct sim_caller *c = &s->callers[i];
        for (unsigned k = 0; !c->admin && !c->of_files && k < c->parallel; k++) {
            struct observed_op *seen = &s->health->ops[i][k];
            if (c->ops[k].busy && c->ops[k].id == seen->id && has_sound_links(s, c))
                check_wait(s, c, seen->since_us, c->ops[k].key);
            else
                *seen = (struct observed_op){c->ops[k].id, s->now_us};
        }
    }
}

static void check_probes(struct sim *s)
{
    struct sim_health *h = s->health;
    for (const struct probe *p = h->probes; p < h->probes + h->n_probes; p++)
        if (p->call.busy)
            check_wait(s, h->prober, p->began_us, p->name);
    if (h->now.state != CLUSTER_SOUND)
        h->failed_us = 0;
    else if (h->failed_us && s->now_us - h->failed_us > NOTICED_US)
        sim_fail(s, "a call has failed %u s ago, and the state has stayed \"%s\"", NOTICED_US / 1000000, h->now.line);
}

void health_observe(struct sim *s)
{
    if (s->now_us < s->health->next_sample_us)
        return;
    s->health->next_sample_us = s->now_us + SAMPLE_US;
    sample(s);
    check_addresses(s);
    check_workers(s);
    check_probes(s);
}
