#include <stdio.h>

#include "base/prometheus.h"
#include "ctrl/text/text.h"
#include "fuse/virtual/control/control.h"
#include "fuse/virtual/control/health.h"

static void put(struct buf *out, const char *name, const char *type, const char *help, uint64_t value)
{
    char whole[64];
    snprintf(whole, sizeof whole, "rgkv_mount_%s", name);
    prometheus_single(whole, type, help, value, out);
}

static void put_counter(struct buf *out, const char *name, const char *help, uint64_t value) { put(out, name, "counter", help, value); }
static void put_gauge(struct buf *out, const char *name, const char *help, uint64_t value) { put(out, name, "gauge", help, value); }

static void put_uptime(struct buf *out, uint64_t us)
{
    prometheus_head("rgkv_mount_uptime_seconds", "gauge", "Time since the mount was made.", out);
    buf_printf(out, "rgkv_mount_uptime_seconds %lu.%06lu\n", us / 1000000u, us % 1000000u);
}

static unsigned calls_waiting(const struct mount *m)
{
    unsigned n = 0;
    for (const struct call *c = m->calls; c; c = c->next)
        n += c->req != NULL;
    return n;
}

static void put_locks(const struct mount *m, struct buf *out)
{
    struct locker_stats s;
    locker_stats(m->locker, &s);
    put_gauge(out, "locks_held", "Locks that programs hold, lost ones included.", s.held);
    put_gauge(out, "locks_waiting", "Lock calls that wait.", s.waiting);
    put_gauge(out, "locks_lost", "Lost locks that their programs have not released yet.", s.lost);
    put_counter(out, "lock_losses_total", "Locks that were lost.", s.losses);
    put_counter(out, "lock_requests_total", "Requests to the cluster that take or return locks.", s.updates);
    put_counter(out, "lock_renewals_total", "Requests to the cluster that renew a lease.", s.renewals);
}

static void put_cache(const struct cache_stats *s, struct buf *out)
{
    put_gauge(out, "cache_bytes", "Memory of the cache.", s->bytes);
    put_gauge(out, "cache_entries", "Files, directories and names of the root in the cache.", s->entries);
    put_counter(out, "cache_hits_total", "Reads that the cache answered.", s->hits);
    put_counter(out, "cache_misses_total", "Reads that the cache left to the cluster.", s->misses);
    put_counter(out, "cache_recalls_total", "Read leases that leaders recalled.", s->recalls);
    put_counter(out, "cache_renewals_total", "Requests to the cluster that renew read leases.", s->renewals);
    put_counter(out, "cache_evictions_total", "Entries that were dropped for lack of room.", s->evictions);
}

/* These metrics usually come from the controller. */
static void put_down(const struct mount *m, struct buf *out)
{
    struct status s;
    health_judge_unreached(m->health, &s);
    ctrl_print_state_metrics(&s.problems, out);
    status_release(&s);
}

void control_print_metrics(const struct mount *m, bool reached, struct buf *out)
{
    struct cache_stats cache = mount_cache_stats(m);
    struct client_stats c;
    client_stats(net_client_engine(m->client), &c);
    put_gauge(out, "cluster_reached", "1: the controller answered, and its metrics follow.", reached);
    put_uptime(out, mount_now_us(m) - m->started_us);
    put_gauge(out, "operations_waiting", "Operations that are under way.", calls_waiting(m));
    put_counter(out, "interrupted_total", "Operations that a signal ended.", m->stats.interrupted);
    put_counter(out, "read_bytes_total", "Bytes given to readers.", m->stats.read_bytes);
    put_counter(out, "extent_reads_total", "Reads straight from the local node's disk.", m->stats.extent_reads);
    put_counter(out, "extent_read_failures_total", "Extent reads that failed and went to the node.", m->stats.extent_read_failures);
    put_counter(out, "write_bytes_total", "Bytes taken from writers.", m->stats.write_bytes);
    put_counter(out, "commits_total", "Commits of what was staged.", m->stats.commits);
    put_counter(out, "commit_failures_total", "Commits that failed.", m->stats.commit_failures);
    put_counter(out, "polls_total", "Times that the mount polled for the kernel's next request.", m->stats.polls);
    put_counter(out, "poll_hits_total", "Polls during which a request came.", m->stats.poll_hits);
    put_counter(out, "requests_total", "Requests to the cluster.", c.submitted - cache.hits);
    put_counter(out, "requests_refused_total", "Requests that were surely not applied.", c.refused);
    put_counter(out, "requests_unknown_total", "Requests whose outcome is unknown.", c.unknown);
    put_counter(out, "retries_total", "Copies of requests sent again.", c.retries);
    put_gauge(out, "requests_waiting", "Requests that are under way.", c.inflight);
    put_locks(m, out);
    put_cache(&cache, out);
    opstats_print(&m->opstats, out);
    if (!reached && !health_reaches_controller(m->health))
        put_down(m, out);
}
