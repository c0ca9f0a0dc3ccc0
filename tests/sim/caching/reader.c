/* A client that reads and changes trees. With `kernel` it keeps the answers to KV_STAT in a cache of its own, by the
 * rules of a mount: timeouts end with the lease, and recalls drop what they name. */
#include "tests/sim/caching/model.h"

#include <stdio.h>
#include <utlist.h>

#include "client/extents/extents.h"
#include "kv/cache/read_lease.h"
#include "tests/sim/extents/rig.h"
#include "tests/sim/extents/tables.h"

#define READ_TIMEOUT_US 3000000u
#define KERNEL_TIMEOUT_US 900000u
#define WRITER_WAIT_US 2600000u /* A silent reader delays a change for 2 s. The rest is for slow disks and frames. */

struct sim_reader *reader_new(struct sim *s, struct cache_options options)
{
    ASSERT(s->readers->n < READERS_MAX);
    struct sim_reader *r = &s->readers->readers[s->readers->n];
    *r = (struct sim_reader){.sim = s, .index = s->readers->n++, .options = options, .recall_us = 1000};
    r->caller = caller_add(s);
    r->caller->reader = r;
    client_cache_set(r->caller->client, &options, s->now_us);
    caller_allow_extent_reads(s, r->caller, MAX(options.bytes_max, EXTENT_CACHE_SIZE_MIN));
    return r;
}

static void recall_pop(struct sim_reader *r)
{
    struct kernel_recall *first = r->recalls;
    r->recalls = first->next;
    buf_release(&first->recalls);
    mem_free(first);
}

static void read_free(struct sim_reader *r, struct access *read)
{
    DL_DELETE(r->reads, read);
    r->n_reads--;
    mem_free(read);
}

void reader_release(struct sim_reader *r)
{
    while (r->reads)
        read_free(r, r->reads);
    while (r->recalls)
        recall_pop(r);
}

void reader_later(struct sim_reader *r, uint64_t delay_us, enum readers_event what)
{
    sim_at(r->sim, delay_us,
           (struct sim_event){.kind = SIM_READERS, .who = SIM_MACHINES_MAX + r->caller->index, .replica = what});
}

/* ---- the kernel ---- */

static struct bytes last_name(const struct query *q)
{
    const char *path = q->tree->paths[q->path], *slash = strrchr(path, '/');
    return bytes_str(slash ? slash + 1 : path);
}

/* The top-level directories never change, so a path below one of them depends on a single name. */
static void kernel_keep(struct sim_reader *r, struct query *q, uint64_t hash, const struct kv_attr *attr)
{
    const struct client *engine = r->caller->client;
    bool is_in_root = q->path < PATH_S || q->path >= PATH_X;
    uint64_t dir = is_in_root ? 0 : q->tree->dir_inos[path_is_in_b(q->path) ? PATH_B : PATH_A];
    if (!q->ino && (q->path == PATH_SX || q->path == PATH_TX))
        return;
    uint64_t until_us = client_attr_leased_until_us(engine, attr->ino, attr->version);
    if (!q->ino)
        until_us = MIN(until_us, client_name_leased_until_us(engine, dir, last_name(q), attr->ino));
    q->kernel[r->index] =
        (struct kernel_entry){MIN(until_us, r->sim->now_us + KERNEL_TIMEOUT_US), hash, dir, attr->ino};
}

static bool recall_names(const struct read_recall *recall, const struct query *q, const struct kernel_entry *e)
{
    if (recall->kind == RECALL_SHARD || recall->kind == RECALL_ALL || recall->key == e->ino)
        return true;
    if (!q->ino && !e->dir)
        return recall->key == lease_key_of_root_name(last_name(q));
    return !q->ino && recall->kind == RECALL_NAME && recall->key == e->dir && bytes_eq(recall->name, last_name(q));
}

static void kernel_drop(struct sim_reader *r, const struct read_recall *recall)
{
    for (struct tree *t = r->sim->readers->trees; t; t = t->next)
        for (struct query *q = t->queries; q < t->queries + t->n_queries; q++)
            if (q->kernel[r->index].until_us > r->sim->now_us && recall_names(recall, q, &q->kernel[r->index]))
                q->kernel[r->index].until_us = 0;
}

static void kernel_drop_all_of(struct sim_reader *r, struct bytes recalls)
{
    for (struct reader in = reader_of(recalls); in.rest.len;) {
        struct read_recall recall;
        read_recall_read(&in, &recall);
        ASSERT(in.ok);
        kernel_drop(r, &recall);
    }
}

void reader_recalled(struct sim_reader *r)
{
    uint64_t id = r->recalls->id;
    kernel_drop_all_of(r, buf_bytes(&r->recalls->recalls));
    recall_pop(r);
    client_cache_recalled(r->caller->client, id, r->sim->now_us);
    caller_drain(r->sim, r->caller);
}

static void recall_begin(struct sim_reader *r, const struct client_effect *e)
{
    if (e->id == 0) { /* It precedes the client's own change. */
        kernel_drop_all_of(r, e->recalls);
        return;
    }
    struct kernel_recall *recall = mem_zalloc(sizeof(*recall));
    recall->id = e->id;
    buf_put(&recall->recalls, e->recalls);
    LL_APPEND(r->recalls, recall);
    reader_later(r, prng_below(&r->sim->readers->prng, r->recall_us), EVENT_RECALLED);
}

/* ---- requests ---- */

static void submit(struct sim_reader *r, struct access *a, const struct kv_request *q, uint64_t timeout_us)
{
    struct client_request request = {.kind = CLIENT_KV, .tag = a, .kv = q};
    a->began_us = r->sim->now_us;
    request.deadline_us = timeout_us ? a->began_us + timeout_us : 0;
    a->id = client_submit(r->caller->client, &request, a->began_us);
    caller_drain(r->sim, r->caller);
}

void reader_read(struct sim_reader *r, struct query *q)
{
    struct access *read = mem_zalloc(sizeof(*read));
    struct kv_request request = query_request(q);
    read->query = q;
    memcpy(read->revisions, r->sim->readers->revealed, sizeof(read->revisions));
    DL_APPEND(r->reads, read);
    r->n_reads++;
    if (q->kernel[r->index].until_us <= r->sim->now_us) {
        submit(r, read, &request, READ_TIMEOUT_US);
        return;
    }
    r->hits++;
    r->sim->counts.kernel_hits++;
    answers_check(r, read, q->kernel[r->index].hash, FROM_KERNEL);
    read_free(r, read);
}

static void count_prefetched(struct sim_reader *r)
{
    struct cache_stats stats;
    client_cache_stats(r->caller->client, &stats);
    r->sim->counts.prefetched += stats.prefetched - r->prefetched;
    r->prefetched = stats.prefetched;
}

static void read_ended(struct sim_reader *r, struct access *read, const struct client_effect *e)
{
    count_prefetched(r);
    bool is_answer = e->reply && e->err != RGKV_UNREACHABLE && e->err != RGKV_NO_GROUP;
    if (is_answer) {
        uint64_t hash = answer_hash(read->query, e->err, e->reply);
        r->hits += e->cached;
        r->local_reads += kv_is_local_read(e->request);
        answers_check(r, read, hash, e->cached ? FROM_CACHE : FROM_CLUSTER);
        if (r->options.kernel && read->query->op == KV_STAT && !e->err)
            kernel_keep(r, read->query, hash, &e->reply->attr);
    }
    read_free(r, read);
}

/* The reply is not judged, but the later answers that its leases allow are. */
void reader_list_root(struct sim_reader *r)
{
    const struct kv_request q = {.op = KV_LIST,
                                 .flags = KV_ALL_SHARDS,
                                 .shard = (uint32_t)prng_below(&r->sim->readers->prng, r->sim->nshards)};
    const uint64_t now_us = r->sim->now_us;
    const struct client_request request = {.kind = CLIENT_KV, .kv = &q, .deadline_us = now_us + READ_TIMEOUT_US};
    client_submit(r->caller->client, &request, now_us);
    caller_drain(r->sim, r->caller);
}

static struct bytes key_of_edit(const struct tree *t, const struct edit *edit, enum path path)
{
    return bytes_str(edit->numbers_dir && *t->keys_in_b[path] ? t->keys_in_b[path] : t->paths[path]);
}

struct access *reader_change(struct sim_reader *r, struct tree *t, struct edit edit)
{
    struct sim_readers *all = r->sim->readers;
    struct access *change = mem_zalloc(sizeof(*change));
    struct buf image = {0};
    char data[16];
    change->tree = t;
    all->changes = mem_realloc(all->changes, (all->n_changes + 1) * sizeof(struct access *));
    all->changes[all->n_changes++] = change;
    struct kv_range range = {edit.offset, (uint32_t)snprintf(data, sizeof(data), "%u,", (unsigned)all->n_changes)};
    struct kv_request q = {.op = edit.op,
                           .key = key_of_edit(t, &edit, edit.path),
                           .flags = edit.ino ? KV_IF_INO | (edit.op == KV_APPEND ? KV_MUST_EXIST : 0) : 0,
                           .ino = edit.ino,
                           .mode = all->n_changes % 0777,
                           .set = edit.op == KV_SETATTR ? KV_SET_MODE : 0,
                           .n_ranges = edit.op == KV_PATCH,
                           .ranges = &range,
                           .now_ns = change_time_ns(all->n_changes)};
    if (q.op == KV_RENAME || q.op == KV_EXCHANGE || q.op == KV_HARD_LINK)
        q.key2 = key_of_edit(t, &edit, edit.to);
    if (q.op == KV_XATTR_SET || q.op == KV_XATTR_REMOVE)
        q.xattr_name = bytes_str("user.x");
    if (q.op <= KV_PATCH || q.op == KV_SYMLINK || q.op == KV_XATTR_SET)
        q.data = bytes_str(data);
    if (edit.is_image) {
        rig_put_noise(&image, all->n_changes, IMAGE_BYTES);
        q.data = buf_bytes(&image);
    }
    q.flags |= q.op == KV_PATCH && edit.ino ? KV_BASE_BEFORE : 0;
    sim_trace(r->sim, "client %u: change %llu: %s of %s (number %llx), %s", r->caller->index,
              (unsigned long long)all->n_changes, kv_op_name(q.op), t->paths[edit.path], (unsigned long long)edit.ino,
              q.key2.len ? (const char *)q.key2.data : "");
    r->n_changes++;
    submit(r, change, &q, edit.timeout_us);
    buf_release(&image);
    return change;
}

/* A rename to another shard waits in both. */
static void check_wait(struct sim_reader *r, const struct access *change, enum kv_op op)
{
    struct sim *s = r->sim;
    uint64_t waited_us = s->now_us - change->began_us, since_us = change->began_us - MIN(change->began_us, 4000000u);
    bool is_calm = s->readers->calm_us <= since_us && s->readers->disturbances_seen == sim_disturbances(s);
    if (is_calm && outage_is_over_since(r->caller, since_us) && op != KV_RENAME && waited_us > WRITER_WAIT_US)
        sim_fail(s, "caching: a change of client %u has waited for %.3f s", r->caller->index, (double)waited_us / 1e6);
}

void reader_effect(struct sim_reader *r, const struct client_effect *e)
{
    struct access *a = e->tag;
    if (e->kind == CLIENT_RECALL) {
        recall_begin(r, e);
    } else if (!a) { /* A listing of the root. */
        return;
    } else if (a->query) {
        read_ended(r, a, e);
    } else {
        sim_trace(r->sim, "client %u: its change from %.6f: %s", r->caller->index, (double)a->began_us / 1e6,
                  rgkv_err_name(e->err));
        r->n_changes--;
        r->change_err = e->err;
        if (!e->err)
            answers_reveal(r->sim->readers, a);
        check_wait(r, a, e->op);
    }
}
