#include "base/quote.h"
#include "ctrl/text/overview.h"
#include "fuse/virtual/control/control.h"
#include "fuse/virtual/control/health.h"
#include "fuse/virtual/control/health_report.h"

static void put_count(struct buf *out, const char *name, uint64_t n) { buf_printf(out, "%s %llu\n", name, (unsigned long long)n); }

static void print_stats(const struct mount *m, struct buf *out)
{
    struct cache_stats cache = mount_cache_stats(m);
    struct client_stats c;
    client_stats(net_client_engine(m->client), &c);
    put_count(out, "requests", m->stats.requests);
    put_count(out, "replies", m->stats.replies);
    put_count(out, "errors", m->stats.errors);
    put_count(out, "interrupted", m->stats.interrupted);
    put_count(out, "round_trips", m->stats.round_trips);
    put_count(out, "reads", m->stats.reads);
    put_count(out, "read_bytes", m->stats.read_bytes);
    put_count(out, "writes", m->stats.writes);
    put_count(out, "write_bytes", m->stats.write_bytes);
    put_count(out, "commits", m->stats.commits);
    put_count(out, "commit_failures", m->stats.commit_failures);
    put_count(out, "kernel_requests", m->stats.kernel_requests);
    put_count(out, "polls", m->stats.polls);
    put_count(out, "poll_hits", m->stats.poll_hits);
    put_count(out, "lock_visits", m->stats.lock_visits);
    put_count(out, "failures_recorded", m->errors.total);
    put_count(out, "uptime_us", mount_now_us(m) - m->started_us);
    put_count(out, "health_probes", health_probes(m->health));
    put_count(out, "client_submitted", c.submitted);
    put_count(out, "client_done", c.done);
    put_count(out, "client_refused", c.refused);
    put_count(out, "client_unknown", c.unknown);
    put_count(out, "client_retries", c.retries);
    put_count(out, "client_sends", c.sends);
    put_count(out, "client_inflight", c.inflight);
    put_count(out, "cache_bytes", cache.bytes);
    put_count(out, "cache_entries", cache.entries);
    put_count(out, "cache_hits", cache.hits);
    put_count(out, "cache_misses", cache.misses);
    put_count(out, "cache_recalls", cache.recalls);
    put_count(out, "cache_renewals", cache.renewals);
    put_count(out, "cache_evictions", cache.evictions);
    put_count(out, "extent_reads", m->stats.extent_reads);
    put_count(out, "extent_read_failures", m->stats.extent_read_failures);
}

static enum ctrl_read what_to_read(enum control_kind kind)
{
    switch ((int)kind) {
    case CONTROL_CONFIG: case CONTROL_CONFIG_N: case CONTROL_QUERY: return CTRL_READ_CONFIG;
    case CONTROL_SHARDS: return CTRL_READ_SHARDS;
    case CONTROL_MOVES: return CTRL_READ_MOVES;
    case CONTROL_SETTLED: return CTRL_READ_SETTLED;
    case CONTROL_STATUS: case CONTROL_DETAILS: return CTRL_READ_STATUS;
    case CONTROL_NODES: return CTRL_READ_NODES;
    case CONTROL_MACHINES: return CTRL_READ_MACHINES;
    case CONTROL_METRICS: return CTRL_READ_METRICS;
    case CONTROL_SCHEDULE: return CTRL_READ_SCHEDULE;
    case CONTROL_BACKUP: return CTRL_READ_BACKUP;
    case CONTROL_VERIFY: return CTRL_READ_VERIFY;
    case CONTROL_GROUP_MEMBERS: return CTRL_READ_MEMBERS;
    case CONTROL_GROUP_LEADER: return CTRL_READ_LEADER;
    case CONTROL_GROUP_SHARDS: return CTRL_READ_GROUP_SHARDS;
    case CONTROL_GROUP_KEYS: return CTRL_READ_GROUP_KEYS;
    case CONTROL_GROUP_BYTES: return CTRL_READ_GROUP_BYTES;
    }
    return 0;
}

void control_allow_directories(const struct mount *m, uint32_t uid, struct client_request *q)
{
    bool administers = m->options->control == CONTROL_RW && (uid == 0 || uid == m->uid);
    if (administers && (q->read == CTRL_READ_STATUS || q->read == CTRL_READ_JSON))
        q->number = (uint32_t)q->number | CTRL_READ_DIRECTORIES;
}

struct client_request control_question(uint64_t id)
{
    const struct control_row *r = control_row(id);
    bool numbered = r->kind == CONTROL_CONFIG_N || r->parent == CONTROL_GROUP;
    uint64_t number = numbered ? control_number(id) : r->kind == CONTROL_STATUS ? CTRL_READ_OVERVIEW : UINT64_MAX;
    return (struct client_request){.kind = CLIENT_READ, .read = what_to_read(r->kind), .number = number};
}

bool control_has_paths(enum control_kind kind) { return kind == CONTROL_ERROR || kind == CONTROL_MOUNT_INFLIGHT; }

void control_print_paths(const struct mount *m, enum control_kind kind, const struct identity *reader, struct buf *out)
{
    if (kind == CONTROL_ERROR)
        errlog_print(&m->errors, reader, out);
    else
        call_print(m, reader, out);
}

/* `rgkvfs volume` reaches the same cluster by these lines. */
static void print_options(const struct mount *m, struct buf *out)
{
    const struct ctrl_view *v = client_view(net_client_engine(m->client));
    options_print(m->options, out);
    buf_printf(out, "key ");
    quote_name(out, bytes_str(net_client_key_file(m->client)));
    buf_put_u8(out, '\n');
    if (v)
        buf_printf(out, "cluster %016llx\n", (unsigned long long)v->cluster);
    buf_printf(out, "embedded %d\n", m->options->embedded);
}

static const char *extent_reason(const struct mount *m)
{
    return m->extent_reason ? m->extent_reason : "untried: no file of more than 2 MiB was read from the cluster yet";
}

bool control_local_text(const struct mount *m, enum control_kind kind, struct buf *out)
{
    if (kind == CONTROL_HEALTH)
        health_report_print(m, out);
    else if (control_has_paths(kind))
        control_print_paths(m, kind, NULL, out);
    else if (kind == CONTROL_HELP)
        control_print_help(m, out);
    else if (kind == CONTROL_VERSION)
        buf_printf(out, "rgkvfs %s\n", PACKAGE_VERSION);
    else if (kind == CONTROL_MOUNT_OPTIONS)
        print_options(m, out);
    else if (kind == CONTROL_MOUNT_STATS)
        print_stats(m, out);
    else if (kind == CONTROL_MOUNT_EXTENT_READS)
        buf_printf(out, "%s\n", extent_reason(m));
    else
        return control_print_syntax(m, kind, out);
    return true;
}
