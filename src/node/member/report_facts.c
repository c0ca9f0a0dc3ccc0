#include "node/member/report_facts.h"

#include "node/internal.h"

/* True if the member has stopped for lack of space. A shorter wait usually ends by the release of the ballast. A
 * follower with a full table goes on until its queue of entries overflows. */
static bool awaits_space(const struct node *n, const struct replica *r)
{
    const struct pipeline *p = &r->pipeline;
    bool table_stops = r->save.table_full && p->stalled_us && (r->role == RAFT_LEADER || p->drops_entries);
    return (p->disk_full && n->now_us >= p->committing_us + HEALTH_HANG_US) ||
           (table_stops && n->now_us >= p->stalled_us + HEALTH_HANG_US);
}

/* Returns the highest epoch of the shards that the group no longer has. Its report does not list those. */
static uint64_t dropped_epoch(const struct kv *k)
{
    uint64_t epoch = 0;
    for (uint32_t s = 0; s < kv_nshards(k); s++) {
        struct kv_shard_status status;
        kv_shard_status(k, s, &status);
        epoch = status.state == KV_NONE ? MAX(epoch, status.epoch) : epoch;
    }
    return epoch;
}

static void report_recovery(const struct node *n, const struct replica *r, struct ctrl_report_replica *to)
{
    if (r->desc.history.fork.term && r->desc.history.id == kv_recovery_id(r->kv))
        to->fork = r->desc.history.fork;
    if (n->view.recovery.running)
        to->dropped_epoch = dropped_epoch(r->kv);
}

/* ---- directories ---- */

struct directories {
    struct ctrl_report_directory *all; /* NULL: the directories are only counted. */
    unsigned n;
};

/* Appends `d` with this name, unless the report is full. */
static void add(struct directories *to, struct bytes name, struct ctrl_report_directory d)
{
    if (!name.len || to->n == REPORT_DIRECTORIES_MAX)
        return;
    memcpy(d.name, name.data, MIN(name.len, sizeof(d.name) - 1));
    if (to->all)
        to->all[to->n] = d;
    to->n++;
}

static void add_rollback(struct directories *to, const struct unfinished_rollback *u)
{
    struct ctrl_report_directory d = {DIRECTORY_ROLLBACK};
    memcpy(d.snapshot, u->snapshot, sizeof(d.snapshot));
    add(to, bytes_str(u->volume), d);
}

static void add_directories(struct directories *to, const struct replica *r)
{
    const struct near_limits *list = &r->limit_monitor.result;
    const struct largest_directory *largest = &list->largest;
    ARRAY_FOR_EACH(const struct unfinished_rollback, u, list->unfinished.all, list->unfinished.n)
        if (u->is_interrupted && u->snapshot[0])
            add_rollback(to, u);
    ARRAY_FOR_EACH(const struct near_limit, d, list->all, list->n)
        add(to, bytes_of(d->name, d->name_len),
            (struct ctrl_report_directory){d->level == LIMIT_FULL ? DIRECTORY_FULL : DIRECTORY_NEAR_LIMIT,
                                           .used_bytes = d->used_bytes, .limit_bytes = d->limit_bytes});
    if (largest->used_bytes)
        add(to, bytes_str(largest->name),
            (struct ctrl_report_directory){DIRECTORY_LARGEST, largest->shard, largest->used_bytes});
    for (struct bytes volumes = buf_bytes(&r->silent_owners.volumes); volumes.len;)
        add(to, bytes_take_field(&volumes, 0), (struct ctrl_report_directory){DIRECTORY_SILENT_OWNER});
}

static void report_directories(const struct node *n, struct arena *a, struct ctrl_report_replica *replicas)
{
    struct directories counted = {0};
    for (unsigned i = 0; i < n->n_replicas; i++)
        add_directories(&counted, n->replicas[i]);
    struct directories list = {.all = arena_alloc(a, counted.n * sizeof(*list.all))};
    for (unsigned i = 0; i < n->n_replicas; i++) {
        const unsigned first = list.n;
        add_directories(&list, n->replicas[i]);
        replicas[i].directories = &list.all[first];
        replicas[i].n_directories = list.n - first;
    }
}

void report_facts(const struct node *n, struct arena *a, struct ctrl_report_replica *replicas, struct ctrl_report *to)
{
    for (unsigned i = 0; i < n->n_replicas; i++) {
        const struct replica *r = n->replicas[i];
        replicas[i].disk_flags = disk_watch_signs(n, r).flags;
        replicas[i].awaits_space = replica_votes(r) && awaits_space(n, r);
        replicas[i].returning_stamp_us = r->returning.stamp_us;
        if (metrics_knows_recovery(r))
            report_recovery(n, r, &replicas[i]);
    }
    report_directories(n, a, replicas);
    to->format = n->options.format;
    to->machine_id = n->options.machine_id;
    to->copies_on_write = n->options.copies_on_write;
    to->mended_boot = n->metrics.mended_rows ? n->options.boot : 0;
    to->write_min_us = n->disk_watch.signs.write_min_us;
    to->write_max_us = n->disk_watch.signs.write_max_us;
    to->waits_for_read = n->disk_watch.waits_for_read;
}
