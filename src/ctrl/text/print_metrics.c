/* `metrics`: what all nodes reported last, in Prometheus' text format (0.0.4): all samples of one name together, below its HELP and TYPE.
 * A silent node's samples are left out: an old number would pass for a new one. */
#include "base/history_id.h"
#include "base/prometheus.h"
#include "ctrl/plan/plan_state.h"
#include "ctrl/status/backups.h"
#include "ctrl/status/copies.h"
#include "ctrl/status/members.h"
#include "ctrl/status/room.h"
#include "ctrl/status/snapshots.h"
#include "ctrl/status/verification.h"
#include "ctrl/text/text.h"
#include "ctrl/traffic.h"

#include <stdio.h>

#define LABEL_BYTES 96u

struct metric_row {
    const char *name, *type, *help;
    enum ctrl_metric_label label;
};
static const struct metric_row rows[CTRL_METRIC_COUNT] = {
#define X(number, id, type, label, name, help) [CTRL_METRIC_##id] = {name, #type, help, CTRL_LABEL_##label},
    CTRL_METRICS(X)
#undef X
};

/* ---- labels ---- */

static const char *const reasons[CTRL_REASON_COUNT] = {
    [CTRL_REASON_TOO_MANY] = "too_many", [CTRL_REASON_BAD_FRAME] = "bad_frame", [CTRL_REASON_STRANGER] = "no_hello",
    [CTRL_REASON_SLOW] = "slow", [CTRL_REASON_UNREAD] = "unread", [CTRL_REASON_GREEDY] = "greedy",
};
static const char *const memories[CTRL_MEMORY_COUNT] = {
    [CTRL_MEMORY_BUFFERS] = "buffers", [CTRL_MEMORY_CACHE] = "cache", [CTRL_MEMORY_INDEXES] = "indexes",
};
static const char *const replies[CTRL_REPLY_COUNT] = {
    [CTRL_REPLY_KV] = "kv", [CTRL_REPLY_ADMIN] = "admin", [CTRL_REPLY_TEXT] = "text", [CTRL_REPLY_VIEW] = "view",
};

static bool one_of(const char *label, const char *const *names, uint64_t n, uint64_t value, char text[LABEL_BYTES])
{
    if (value >= n || !names[value])
        return false;
    snprintf(text, LABEL_BYTES, ",%s=\"%s\"", label, names[value]);
    return true;
}

static bool reply_label(uint64_t label, char text[LABEL_BYTES])
{
    uint64_t kind = label >> 32, err = (uint32_t)label;
    if (kind >= CTRL_REPLY_COUNT || err >= RGKV_ERR_COUNT)
        return false;
    snprintf(text, LABEL_BYTES, ",kind=\"%s\",result=\"%s\"", replies[kind], rgkv_err_name((enum rgkv_err)err));
    return true;
}

/* ",label=…"; false: a newer release's, that has no name here. */
static bool label_text(enum ctrl_metric_label of, uint64_t label, char text[LABEL_BYTES])
{
    text[0] = 0;
    switch (of) {
    case CTRL_LABEL_NONE: return true;
    case CTRL_LABEL_OP: {
        const char *op = label <= UINT32_MAX ? kv_op_name((uint32_t)label) : NULL;
        return one_of("op", &op, 1, 0, text);
    }
    case CTRL_LABEL_REPLY: return reply_label(label, text);
    case CTRL_LABEL_REASON: return one_of("reason", reasons, CTRL_REASON_COUNT, label, text);
    case CTRL_LABEL_MEMORY: return one_of("use", memories, CTRL_MEMORY_COUNT, label, text);
    case CTRL_LABEL_SHARD: return snprintf(text, LABEL_BYTES, ",shard=\"%lu\"", label) > 0;
    case CTRL_LABEL_PEER: return snprintf(text, LABEL_BYTES, ",peer=\"%lu\"", label) > 0;
    case CTRL_LABEL_NODE: return snprintf(text, LABEL_BYTES, ",peer=\"%016lx\"", label) > 0;
    case CTRL_LABEL_BUCKET: return false; /* print_latency prints whole histograms */
    }
    return false;
}

/* ---- samples that nodes counted ---- */

static void print_value(uint64_t value, bool micro, struct buf *out)
{
    if (micro)
        buf_printf(out, "%lu.%06lu\n", value / 1000000u, value % 1000000u);
    else
        buf_printf(out, "%lu\n", value);
}

static void print_scope(const struct ctrl_report *r, uint32_t scope, struct buf *out)
{
    buf_printf(out, "{node=\"%s\"", r->addr);
    if (!scope)
        return;
    const struct ctrl_report_replica *replica = &r->replicas[scope - 1];
    buf_printf(out, ",group=\"%lu\",member=\"%lu\"", replica->gid, replica->member);
}

static void print_sample(const struct ctrl_report *r, const struct ctrl_report_metric *m, struct buf *out)
{
    const struct metric_row *row = &rows[m->id];
    char label[LABEL_BYTES];
    if (m->scope > r->n_replicas || !label_text(row->label, m->label, label))
        return;
    buf_printf(out, "%s", row->name);
    print_scope(r, m->scope, out);
    buf_printf(out, "%s} ", label);
    const uint64_t value = m->id == CTRL_METRIC_RECOVERED ? history_time_s(m->value) : m->value;
    print_value(value, m->id == CTRL_METRIC_LOOP_WORK, out);
}

static void print_histogram(const char *addr, enum traffic_kind kind, const struct latency *l, struct buf *out)
{
    const char *name = rows[CTRL_METRIC_LATENCY].name, *kind_name = traffic_kind_names[kind];
    uint64_t within = 0, count = latency_count(l);
    for (unsigned i = 0; i < TRAFFIC_BOUNDS; i++) {
        within += l->buckets[i];
        buf_printf(out, "%s_bucket{node=\"%s\",kind=\"%s\",le=\"%g\"} %lu\n", name, addr, kind_name,
                   (double)traffic_bounds_us[i] / 1e6, within);
    }
    buf_printf(out, "%s_bucket{node=\"%s\",kind=\"%s\",le=\"+Inf\"} %lu\n", name, addr, kind_name, count);
    buf_printf(out, "%s_count{node=\"%s\",kind=\"%s\"} %lu\n", name, addr, kind_name, count);
    buf_printf(out, "%s_sum{node=\"%s\",kind=\"%s\"} ", name, addr, kind_name);
    print_value(l->sum_us, true, out);
}

static void print_latency(const struct ctrl_report *r, struct buf *out)
{
    struct traffic t = traffic_from_rows(r->metrics, r->n_metrics);
    for (int kind = 0; kind < TRAFFIC_KINDS; kind++)
        if (latency_count(&t.latency[kind]))
            print_histogram(r->addr, kind, &t.latency[kind], out);
}

/* Metrics without samples are listed, too: so alerts can be written before they have any. */
static void print_metric(const struct ctrl_plan *p, enum ctrl_metric id, uint64_t now_us, struct buf *out)
{
    prometheus_head(rows[id].name, rows[id].type, rows[id].help, out);
    for (unsigned i = 0; i < p->n_nodes; i++) {
        const struct ctrl_report *r = &p->nodes[i].report;
        if (id == CTRL_METRIC_LATENCY && plan_fresh(&p->nodes[i], now_us))
            print_latency(r, out);
        if (id == CTRL_METRIC_FORMAT && plan_fresh(&p->nodes[i], now_us))
            print_sample(r, &(struct ctrl_report_metric){.id = id, .value = r->format}, out);
        for (unsigned k = 0; plan_fresh(&p->nodes[i], now_us) && k < r->n_metrics; k++)
            if (r->metrics[k].id == id)
                print_sample(r, &r->metrics[k], out);
    }
}

/* ---- samples from the rest of the reports ---- */

/* A reinstalled machine has two nodes with one address, and an address has one sample. */
static bool speaks_for_address(const struct status *s, const struct status_machine *m)
{
    ARRAY_FOR_EACH(const struct status_machine, other, s->machines, s->n_machines)
        if (!strcmp(other->addr, m->addr) && (other->up != m->up ? other->up : other < m))
            return false;
    return true;
}

/* A node that has been replaced is no loss. */
static void print_up(const struct status *s, struct buf *out)
{
    prometheus_head("rgkv_node_up", "gauge", "1: the node reported within the last 3 s.", out);
    ARRAY_FOR_EACH(const struct status_machine, m, s->machines, s->n_machines)
        if ((m->up || machine_is_lost(s, m)) && speaks_for_address(s, m))
            buf_printf(out, "rgkv_node_up{node=\"%s\"} %d\n", m->addr, m->up);
}

/* ---- groups ---- */

static void print_group_row(const char *name, const struct status_group *g, uint64_t value, struct buf *out)
{
    buf_printf(out, "%s{group=\"%lu\"} %lu\n", name, g->group.gid, value);
}

/* 0 is the controller. A group is left out while its state is unknown. */
static void print_groups(const struct status *s, struct buf *out)
{
    const struct status_group *g, *end = s->groups + s->n_groups;
    prometheus_head("rgkv_group_up", "gauge", "1: the group has a leader that reaches a majority.", out);
    for (g = s->groups; g < end; g++)
        if (g->state != GROUP_UNKNOWN)
            print_group_row("rgkv_group_up", g, g->state == GROUP_UP || g->state == GROUP_LEAVING, out);
    prometheus_head("rgkv_group_spare_members", "gauge", "How many more members can fail before the group stops.", out);
    for (g = s->groups; g < end; g++)
        if (g->voters)
            print_group_row("rgkv_group_spare_members", g, g->spare, out);
    prometheus_head("rgkv_group_voters", "gauge", "Members that vote: three can bear one failure, five two.", out);
    for (g = s->groups; g < end; g++)
        if (g->voters)
            print_group_row("rgkv_group_voters", g, g->voters, out);
}

struct node_field {
    const char *name, *help;
    size_t at;
    bool micro;                /* kept in microseconds and shown in seconds, the unit of this format */
};
static const struct node_field node_fields[] = {
    {"rgkv_node_uptime_seconds", "Time since the node was started.", offsetof(struct ctrl_report, boot_us), true},
    {"rgkv_node_loop_lag_seconds", "Longest that the node's loop stood still lately.", offsetof(struct ctrl_report, stall_us), true},
    {"rgkv_node_memory_bytes", "Memory of the process.", offsetof(struct ctrl_report, memory_bytes)},
    {"rgkv_node_disk_free_bytes", "Free space of the file system of the data directory.", offsetof(struct ctrl_report, disk_free)},
    {"rgkv_node_disk_total_bytes", "Size of the file system of the data directory.", offsetof(struct ctrl_report, disk_total)},
};
static const struct node_field replica_fields[] = {
    {"rgkv_raft_applied_index", "Newest entry that is applied.", offsetof(struct ctrl_report_replica, applied)},
    {"rgkv_raft_leader_member", "The member that leads, as this one knows; 0: nobody.", offsetof(struct ctrl_report_replica, leader_member)},
    {"rgkv_raft_log_bytes", "Payload bytes in the raft log.", offsetof(struct ctrl_report_replica, log_bytes)},
    {"rgkv_replica_disk_bytes", "Disk space of the replica's log, without the extents of live files.",
     offsetof(struct ctrl_report_replica, disk_bytes)},
};

static uint64_t field(const void *of, size_t at)
{
    uint64_t v;
    memcpy(&v, (const char *)of + at, sizeof(v));
    return v;
}

static void print_node_field(const struct ctrl_plan *p, const struct node_field *f, uint64_t now_us, struct buf *out)
{
    prometheus_head(f->name, "gauge", f->help, out);
    for (unsigned i = 0; i < p->n_nodes; i++)
        if (plan_fresh(&p->nodes[i], now_us)) {
            buf_printf(out, "%s{node=\"%s\"} ", f->name, p->nodes[i].report.addr);
            print_value(field(&p->nodes[i].report, f->at), f->micro, out);
        }
}

static void print_replica_field(const struct ctrl_plan *p, const struct node_field *f, uint64_t now_us, struct buf *out)
{
    prometheus_head(f->name, "gauge", f->help, out);
    for (unsigned i = 0; i < p->n_nodes; i++) {
        const struct ctrl_report *r = &p->nodes[i].report;
        for (uint32_t k = 0; plan_fresh(&p->nodes[i], now_us) && k < r->n_replicas; k++) {
            buf_printf(out, "%s", f->name);
            print_scope(r, k + 1, out);
            buf_printf(out, "} %lu\n", field(&r->replicas[k], f->at));
        }
    }
}

static void print_placement(const struct status *s, struct buf *out)
{
    const struct ctrl_view *v = s->view;
    unsigned served = s->shards_served, moving = 0;
    for (unsigned i = 0; i < s->n_groups; i++)
        moving += s->groups[i].arriving;
    prometheus_head("rgkv_config_number", "gauge", "Number of the newest config.", out);
    buf_printf(out, "rgkv_config_number %lu\n", v->config_num);
    prometheus_head("rgkv_shards", "gauge", "Shards of the cluster, by state.", out);
    buf_printf(out, "rgkv_shards{state=\"all\"} %u\nrgkv_shards{state=\"served\"} %u\nrgkv_shards{state=\"moving\"} %u\n", v->nshards, served,
               moving);
    prometheus_gauge("rgkv_settled", "1: the placement is what the config says.", ctrl_settled(v), out);
}

static void print_moves(const struct ctrl_plan *p, struct buf *out)
{
    struct progress all = {0};
    uint64_t left_us;
    plan_progress_of_moves(p, &all);
    prometheus_gauge("rgkv_moves_done_bytes", "Bytes that were moved since the placement was last settled.", all.done_bytes, out);
    prometheus_gauge("rgkv_moves_total_bytes", "Estimate of the bytes to move in all.", all.total_bytes, out);
    prometheus_gauge("rgkv_moves_bytes_per_second", "Rate of all moves in the last seconds.", all.bytes_per_second, out);
    prometheus_head("rgkv_moves_left_seconds", "gauge", "Estimate of the time until the moves end, while they have a rate.", out);
    if (progress_left_us(&all, &left_us)) {
        buf_printf(out, "rgkv_moves_left_seconds ");
        print_value(left_us, true, out);
    }
}

void ctrl_print_state_metrics(const struct problems *list, struct buf *out)
{
    prometheus_gauge("rgkv_cluster_state", "0: sound, 1: degraded, 2: down. It is the exit status of rgkvfs check.", problems_state(list), out);
    prometheus_gauge("rgkv_cluster_serves", "1: all files can be read and written.", problems_allow_service(list), out);
    prometheus_head("rgkv_problems", "gauge", "The items of status that need attention, by kind.", out);
    for (enum problem_kind kind = 0; kind < PROBLEM_KIND_COUNT; kind++) {
        unsigned n = 0;
        for (unsigned i = 0; i < list->n; i++)
            n += list->all[i].kind == kind;
        buf_printf(out, "rgkv_problems{kind=\"%s\"} %u\n", problem_word(kind), n);
    }
}

static void print_reports(const struct ctrl_plan *p, uint64_t now_us, struct buf *out)
{
    print_moves(p, out);
    for (unsigned i = 0; i < ARRAY_LEN(node_fields); i++)
        print_node_field(p, &node_fields[i], now_us, out);
    for (unsigned i = 0; i < ARRAY_LEN(replica_fields); i++)
        print_replica_field(p, &replica_fields[i], now_us, out);
    for (int id = 1; id < CTRL_METRIC_COUNT; id++)
        if (rows[id].name)
            print_metric(p, (enum ctrl_metric)id, now_us, out);
}

void ctrl_print_metrics(const struct ctrl_view *v, const struct ctrl_plan *p, uint64_t now_us, struct buf *out)
{
    struct status s;
    status_init(&s, v, p, now_us);
    snapshots_print_metrics(&s, out);
    backups_print_metrics(&s, out);
    verification_print_metrics(&s, out);
    ctrl_print_state_metrics(&s.problems, out);
    print_placement(&s, out);
    copies_print_metrics(&s, out);
    if (p) {
        print_up(&s, out);
        print_groups(&s, out);
        room_print_metrics(&s, out);
        print_reports(p, now_us, out);
    }
    status_release(&s);
}
