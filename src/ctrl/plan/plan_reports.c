/* What the nodes said last, and whom of them to believe. */
#include "base/array.h"
#include "ctrl/plan/plan_state.h"

#include <stdlib.h>

#define FORGET_US 60000000u /* a node silent that long makes room when the table is full */

static int by_shard(const void *a, const void *b)
{
    uint32_t x = ((const struct ctrl_report_shard *)a)->shard, y = ((const struct ctrl_report_shard *)b)->shard;
    return x < y ? -1 : x > y;
}

void plan_report_release(struct ctrl_report *r)
{
    for (unsigned i = 0; i < r->n_replicas; i++) {
        mem_free((void *)r->replicas[i].shards);
        mem_free((void *)r->replicas[i].directories);
    }
    mem_free((void *)r->old_copies);
    mem_free((void *)r->replicas);
    mem_free((void *)r->metrics);
}

static void replica_copy(struct ctrl_report_replica *to)
{
    struct ctrl_report_shard *shards = array_copy(to->shards, to->n_shards, sizeof(*shards));
    qsort(shards, to->n_shards, sizeof(*shards), by_shard);
    to->shards = shards;
    to->directories = array_copy(to->directories, to->n_directories, sizeof(*to->directories));
}

static void report_copy(const struct ctrl_report *from, struct ctrl_report *ret_to)
{
    *ret_to = *from;
    ret_to->addr[sizeof(ret_to->addr) - 1] = 0;
    ret_to->version[sizeof(ret_to->version) - 1] = 0;
    struct ctrl_report_replica *replicas = array_copy(from->replicas, from->n_replicas, sizeof(*replicas));
    for (unsigned i = 0; i < from->n_replicas; i++)
        replica_copy(&replicas[i]);
    ret_to->replicas = replicas;
    ret_to->metrics = array_copy(from->metrics, from->n_metrics, sizeof(*from->metrics));
    ret_to->old_copies = array_copy(from->old_copies, from->n_old_copies, sizeof(*from->old_copies));
}

/* In the texts that it is printed in, a blank, a quote or an end of a line means something. */
static bool is_word(const char *text, size_t room)
{
    for (size_t i = 0; i < room && text[i]; i++)
        if (text[i] <= ' ' || text[i] > '~' || strchr("\"\\,", text[i]))
            return false;
    return true;
}

static bool report_within_limits(const struct ctrl_report *r)
{
    if (r->node == 0 || r->n_replicas > REPLICAS_MAX || r->n_metrics > METRICS_PER_REPORT_MAX)
        return false;
    if (!is_word(r->addr, sizeof(r->addr)) || !is_word(r->version, sizeof(r->version)))
        return false;
    for (unsigned i = 0; i < r->n_replicas; i++)
        if (r->replicas[i].n_shards > NSHARDS_MAX || r->replicas[i].n_members > MEMBERS_MAX)
            return false;
    return true;
}

uint64_t ctrl_report_metric(const struct ctrl_report *r, uint32_t scope, enum ctrl_metric id)
{
    for (unsigned i = 0; i < r->n_metrics; i++)
        if (r->metrics[i].id == id && r->metrics[i].scope == scope)
            return r->metrics[i].value;
    return 0;
}

uint64_t plan_metric(const struct plan_node *n, enum ctrl_metric id) { return ctrl_report_metric(&n->report, 0, id); }

uint64_t plan_replica_metric(const struct plan_node *n, const struct ctrl_report_replica *r, enum ctrl_metric id)
{
    return ctrl_report_metric(&n->report, (uint32_t)(r - n->report.replicas) + 1, id);
}

uint64_t plan_member_metric(const struct plan_leader *l, enum ctrl_metric id, uint64_t member)
{
    const struct ctrl_report *r = &l->node->report;
    uint32_t scope = (uint32_t)(l->replica - r->replicas) + 1;
    for (unsigned i = 0; i < r->n_metrics; i++)
        if (r->metrics[i].id == id && r->metrics[i].scope == scope && r->metrics[i].label == member)
            return r->metrics[i].value;
    return 0;
}

static unsigned node_at(const struct ctrl_plan *p, uint64_t id)
{
    return ARRAY_SEARCH(p->nodes, p->n_nodes, report.node, id);
}

static void make_room(struct ctrl_plan *p, uint64_t now_us)
{
    unsigned oldest = 0;
    for (unsigned i = 1; i < p->n_nodes; i++)
        if (p->nodes[i].received_us < p->nodes[oldest].received_us)
            oldest = i;
    if (now_us - p->nodes[oldest].received_us < FORGET_US)
        return;
    plan_report_release(&p->nodes[oldest].report);
    array_remove(p->nodes, &p->n_nodes, sizeof(*p->nodes), oldest);
}

static struct plan_node *node_for(struct ctrl_plan *p, uint64_t id, uint64_t now_us)
{
    unsigned at = node_at(p, id);
    if (at < p->n_nodes && p->nodes[at].report.node == id)
        return &p->nodes[at];
    if (p->n_nodes == NODES_MAX)
        make_room(p, now_us);
    if (p->n_nodes == NODES_MAX)
        return NULL;
    at = node_at(p, id);
    p->nodes = array_insert(p->nodes, &p->n_nodes, sizeof(*p->nodes), at);
    return &p->nodes[at];
}

void ctrl_plan_report(struct ctrl_plan *p, const struct ctrl_report *r, uint64_t now_us)
{
    struct plan_node *n = report_within_limits(r) ? node_for(p, r->node, now_us) : NULL;
    if (!n)
        return;
    plan_report_release(&n->report);
    report_copy(r, &n->report);
    n->received_us = now_us;
}

/* ---- whom to believe ---- */

bool plan_fresh(const struct plan_node *n, uint64_t now_us) { return n->received_us + REPORT_FRESH_US >= now_us; }

const struct plan_node *plan_node(const struct ctrl_plan *p, uint64_t id)
{
    unsigned at = node_at(p, id);
    return id && at < p->n_nodes && p->nodes[at].report.node == id ? &p->nodes[at] : NULL;
}

const struct plan_node *plan_node_fresh(const struct ctrl_plan *p, uint64_t id, uint64_t now_us)
{
    const struct plan_node *n = plan_node(p, id);
    return n && plan_fresh(n, now_us) ? n : NULL;
}

const struct ctrl_report_replica *plan_replica(const struct plan_node *n, uint64_t gid, uint64_t incarnation, uint64_t member)
{
    for (unsigned i = 0; i < n->report.n_replicas; i++) {
        const struct ctrl_report_replica *r = &n->report.replicas[i];
        if (r->gid == gid && r->incarnation == incarnation && r->member == member)
            return r;
    }
    return NULL;
}

bool plan_is_old(const struct plan_node *n, const struct ctrl_group *g, uint64_t member)
{
    const struct ctrl_report_replica *told = n ? plan_replica(n, g->gid, g->incarnation, member) : NULL;
    return told && plan_replica_metric(n, told, CTRL_METRIC_OLD);
}

/* Of several that say so (one was deposed and does not know yet) the one of the highest term. */
struct plan_leader plan_leader(const struct ctrl_plan *p, const struct ctrl_group *g, uint64_t now_us)
{
    struct plan_leader best = {.plan = p, .group = g, .now_us = now_us};
    for (unsigned i = 0; i < g->n; i++) {
        const struct plan_node *n = plan_node_fresh(p, g->members[i].node, now_us);
        const struct ctrl_report_replica *r = n ? plan_replica(n, g->gid, g->incarnation, g->members[i].id) : NULL;
        if (r && r->leader && (!best.replica || r->term > best.replica->term))
            best = (struct plan_leader){r, n, p, g, now_us};
    }
    return best;
}

const struct ctrl_report_member *plan_member(const struct plan_leader *l, uint64_t id)
{
    for (unsigned i = 0; l->replica && i < l->replica->n_members; i++)
        if (l->replica->members[i].id == id)
            return &l->replica->members[i];
    return NULL;
}

const struct ctrl_report_shard *plan_shard(const struct plan_leader *l, uint32_t shard)
{
    struct ctrl_report_shard wanted = {.shard = shard};
    if (!l->replica)
        return NULL;
    return bsearch(&wanted, l->replica->shards, l->replica->n_shards, sizeof(wanted), by_shard);
}

enum ctrl_refusal plan_refusal(const struct plan_leader *l, uint32_t shard, uint64_t epoch)
{
    const struct ctrl_report_shard *import = plan_shard(l, shard);
    if (!import || import->state != KV_IMPORTING || import->epoch != epoch)
        return CTRL_REFUSAL_NONE;
    const struct ctrl_report *r = &l->node->report;
    uint32_t scope = (uint32_t)(l->replica - r->replicas) + 1;
    for (unsigned i = 0; i < r->n_metrics; i++) {
        const struct ctrl_report_metric *m = &r->metrics[i];
        if (m->id == CTRL_METRIC_IMPORT_REFUSED && m->scope == scope && m->label == shard && m->value < CTRL_REFUSAL_COUNT)
            return (enum ctrl_refusal)m->value;
    }
    return CTRL_REFUSAL_NONE;
}

/* Was this said by somebody who knew that the thing is there? A node that has just started has no view yet, and what it said then may come
 * late: after it has made the very replica that it did not have. */
bool plan_said_after(const struct plan_node *n, const struct plan_since *since)
{
    return n->received_us > since->us && n->report.view >= since->version;
}

struct plan_group *plan_round_group(const struct plan_round *r, uint64_t gid)
{
    const struct ctrl_group *g = ctrl_view_group(r->v, gid);
    return g ? &r->groups[g - r->v->groups] : NULL;
}

/* Such a move has something to copy and gets on: it is one of the MOVES_PER_GROUP_MAX. */
bool plan_source_answers(const struct plan_round *r, uint64_t holder)
{
    const struct plan_group *from = plan_round_group(r, holder);
    return from && from->leader.replica && from->leader.node->received_us + SOURCE_SILENT_US >= r->now_us;
}

unsigned plan_move_weight(const struct plan_round *r, uint32_t shard)
{
    uint64_t holder = r->v->shards[shard].holder;
    if (!plan_source_answers(r, holder))
        return 0;
    const struct ctrl_report_shard *told = plan_shard(&plan_round_group(r, holder)->leader, shard);
    return told && told->bytes + told->keys * 256 < SMALL_BYTES ? 1 : MOVE_WEIGHT;
}

bool ctrl_plan_settled_in(const struct ctrl_plan *p, uint64_t now_us) { return now_us - p->began_us > REPORT_FRESH_US; }

bool ctrl_plan_led(const struct ctrl_plan *p, const struct ctrl *c, uint64_t gid, uint64_t now_us)
{
    const struct ctrl_group *g = ctrl_view_group(ctrl_view(c), gid);
    return g && plan_leader(p, g, now_us).replica;
}
