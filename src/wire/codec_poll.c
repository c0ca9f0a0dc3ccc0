/* POLL: asks the controller for the newest view (codec_view.c). A node's poll also carries its report.
 *
 * Replicas have shards and members, so the report is flattened: a replica's row says how many of the inner tables' rows
 * are its own, in order. The shapes of the tables are fixed, so the remaining numbers are in the bulk, as le64:
 *
 *     for each replica   if it has sizes: that of its table, and that of each shard
 *                        if any shard has a lineage (FORMAT_HISTORIES): that of each shard
 *                        with `fields`: its facts, and its directories with their names
 *     with `fields`      the node's facts, and its old copies */
#include "wire/codec.h"
#include "wire/disguises.h"
#include "wire/fields.h"

enum { TABLE_REPLICAS, TABLE_REPORT_SHARDS, TABLE_REPORT_MEMBERS, TABLE_METRICS };
enum { REPLICA_CONFIGURED = 1, REPLICA_LOST = 2, REPLICA_HAS_SIZES = 4, REPLICA_HAS_LINEAGES = 8 };
#define REPLICA_FLAGS_ALL 15u
enum { POLL_DELTA = 1, POLL_FIELDS = 2, POLL_FLAGS_ALL = 3 };
#define REPLICA_FACTS 8u /* The number of fixed le64 values that put_replica_facts() writes first. */
#define NODE_FACTS 8u    /* The same for put_node_facts(). */
static const struct ctrl_report no_report;

static const struct ctrl_report *report_of(const struct msg *m)
{
    return m->poll.has_report ? &m->poll.report : &no_report;
}

/* Returns true, and reduces `*left`, if all of the replica's shards fit into the report. They are sent all or not at
 * all, because the controller would consider an omitted shard gone. A replica whose shards do not fit is reported as a
 * follower, because the controller ignores the shards of followers. */
static bool shards_fit(const struct ctrl_report_replica *r, unsigned *left)
{
    if (r->n_shards > *left)
        return false;
    *left -= r->n_shards;
    return true;
}

static void poll_rows(const struct msg *m, unsigned ret_rows[SHAPE_TABLES_MAX])
{
    const struct ctrl_report *r = report_of(m);
    struct ctrl_report_metric disguised[METRICS_PER_REPORT_MAX];
    unsigned left = REPORT_SHARDS_MAX;
    for (unsigned i = 0; i < r->n_replicas; i++)
        shards_fit(&r->replicas[i], &left);
    ret_rows[TABLE_REPLICAS] = r->n_replicas;
    ret_rows[TABLE_REPORT_SHARDS] = REPORT_SHARDS_MAX - left;
    ret_rows[TABLE_METRICS] = m->poll.fields ? r->n_metrics : report_disguise(r, disguised);
    for (unsigned i = 0; i < r->n_replicas; i++)
        ret_rows[TABLE_REPORT_MEMBERS] += r->replicas[i].n_members;
}

static void put_report_member(struct body_out *o, const struct ctrl_report_member *m)
{
    put_row(o, TABLE_REPORT_MEMBERS, (uint64_t[]){m->id, m->behind, pair_of(m->voter, m->recent)});
}

static void put_report_shard(struct body_out *o, const struct ctrl_report_shard *s)
{
    put_row(o, TABLE_REPORT_SHARDS,
            (uint64_t[]){pair_of(s->shard, s->state), s->epoch, s->keys, s->bytes, s->progress});
}

static bool has_lineages(const struct ctrl_report_shard *shards, unsigned n)
{
    for (unsigned i = 0; i < n; i++)
        if (shards[i].lineage.life)
            return true;
    return false;
}

static void put_lineage(struct body_out *o, const struct shard_lineage *l)
{
    put_le64(o, l->life);
    put_le64(o, l->parent);
    put_le64(o, l->parent_epoch);
}

static void put_report_replica(struct body_out *o, const struct ctrl_report_replica *r, bool fits)
{
    unsigned n_shards = fits ? r->n_shards : 0;
    uint32_t flags = r->configured * REPLICA_CONFIGURED | r->lost * REPLICA_LOST | r->has_sizes * REPLICA_HAS_SIZES |
                     has_lineages(r->shards, n_shards) * REPLICA_HAS_LINEAGES;
    put_row(o, TABLE_REPLICAS,
            (uint64_t[]){r->gid, r->incarnation, r->member, pair_of(fits && r->leader, n_shards), r->term, r->applied,
                         r->leader_member, r->log_bytes, r->disk_bytes, pair_of(flags, r->n_members)});
    for (unsigned i = 0; i < r->n_members; i++)
        put_report_member(o, &r->members[i]);
    for (unsigned i = 0; i < n_shards; i++)
        put_report_shard(o, &r->shards[i]);
    if (r->has_sizes)
        put_le64(o, r->table_bytes);
    for (unsigned i = 0; r->has_sizes && i < n_shards; i++)
        put_le64(o, r->shards[i].table_bytes);
    for (unsigned i = 0; flags & REPLICA_HAS_LINEAGES && i < n_shards; i++)
        put_lineage(o, &r->shards[i].lineage);
}

static void put_name(struct body_out *o, const char *name)
{
    put_le64(o, strlen(name));
    put_bulk(o, bytes_str(name));
}

static void put_replica_facts(struct body_out *o, const struct ctrl_report_replica *r)
{
    put_le64(o, r->disk_flags);
    put_le64(o, r->awaits_space);
    put_le64(o, r->returning_stamp_us);
    put_le64(o, r->fork.parent);
    put_le64(o, r->fork.index);
    put_le64(o, r->fork.term);
    put_le64(o, r->dropped_epoch);
    put_le64(o, r->n_directories);
    ARRAY_FOR_EACH(const struct ctrl_report_directory, d, r->directories, r->n_directories) {
        put_le64(o, d->fact);
        put_le64(o, d->shard);
        put_le64(o, d->used_bytes);
        put_le64(o, d->limit_bytes);
        put_name(o, d->name);
        put_name(o, d->snapshot);
    }
}

static void put_old_copy(struct body_out *o, const struct old_copy *c)
{
    put_le64(o, c->gid);
    put_le64(o, c->incarnation);
    put_le64(o, c->member);
    put_le64(o, c->history);
    put_le64(o, c->stamp);
    put_le64(o, c->change_index);
    put_le64(o, c->change_term);
    put_le64(o, c->flags);
}

static void put_node_facts(struct body_out *o, const struct ctrl_report *r)
{
    put_le64(o, r->format);
    put_le64(o, r->machine_id);
    put_le64(o, r->mended_boot);
    put_le64(o, r->write_min_us);
    put_le64(o, r->write_max_us);
    put_le64(o, r->waits_for_read);
    put_le64(o, r->copies_on_write);
    put_le64(o, r->n_old_copies);
    ARRAY_FOR_EACH(const struct old_copy, c, r->old_copies, r->n_old_copies)
        put_old_copy(o, c);
}

static void put_metrics(struct body_out *o, const struct ctrl_report_metric *rows, unsigned n)
{
    ARRAY_FOR_EACH(const struct ctrl_report_metric, x, rows, n)
        put_row(o, TABLE_METRICS, (uint64_t[]){pair_of(x->scope, x->id), x->label, x->value});
}

static void poll_encode(const struct msg *m, struct body_out *o)
{
    const struct ctrl_report *r = report_of(m);
    put_number(o, m->poll.version);
    put_number(o, m->poll.hold_us);
    put_pair(o, m->poll.has_report, m->poll.delta * POLL_DELTA | m->poll.fields * POLL_FIELDS);
    put_number(o, r->node);
    put_text(o, r->addr);
    put_text(o, r->version);
    put_number(o, r->boot_us);
    put_number(o, r->disk_free);
    put_number(o, r->disk_total);
    put_number(o, r->memory_bytes);
    put_number(o, r->stall_us);
    unsigned left = REPORT_SHARDS_MAX;
    ARRAY_FOR_EACH(const struct ctrl_report_replica, replica, r->replicas, r->n_replicas) {
        put_report_replica(o, replica, shards_fit(replica, &left));
        if (m->poll.fields)
            put_replica_facts(o, replica);
    }
    struct ctrl_report_metric disguised[METRICS_PER_REPORT_MAX];
    if (!m->poll.fields)
        put_metrics(o, disguised, report_disguise(r, disguised));
    else
        put_metrics(o, r->metrics, r->n_metrics);
    if (m->poll.fields && m->poll.has_report)
        put_node_facts(o, r);
}

static void take_report_shard(struct body_in *in, struct ctrl_report_shard *s)
{
    const uint64_t *row = take_row(in, TABLE_REPORT_SHARDS);
    s->shard = (uint32_t)row[0];
    s->state = in_range(in, row[0] >> 32, KV_NONE, KV_SUSPENDED);
    s->epoch = row[1];
    s->keys = row[2];
    s->bytes = row[3];
    s->progress = row[4];
}

static void take_report_member(struct body_in *in, struct ctrl_report_member *m)
{
    const uint64_t *row = take_row(in, TABLE_REPORT_MEMBERS);
    m->id = row[0];
    m->behind = row[1];
    m->voter = in_bool(in, (uint32_t)row[2]);
    m->recent = in_bool(in, row[2] >> 32);
}

static void take_lineage(struct body_in *in, struct shard_lineage *l)
{
    l->life = take_le64(in);
    l->parent = take_le64(in);
    l->parent_epoch = take_le64(in);
}

/* Decodes one replica. Its number of shards is checked against the remaining rows before any memory is allocated. */
static void take_report_replica(struct body_in *in, struct ctrl_report_replica *r)
{
    const uint64_t *row = take_row(in, TABLE_REPLICAS);
    r->gid = row[0];
    r->incarnation = row[1];
    r->member = row[2];
    r->leader = in_bool(in, (uint32_t)row[3]);
    unsigned n = (unsigned)in_range(in, row[3] >> 32, 0, in->rows_left[TABLE_REPORT_SHARDS]);
    r->term = row[4];
    r->applied = row[5];
    r->leader_member = row[6];
    r->log_bytes = row[7];
    r->disk_bytes = row[8];
    uint64_t flags = in_range(in, (uint32_t)row[9], 0, REPLICA_FLAGS_ALL);
    r->configured = flags & REPLICA_CONFIGURED;
    r->lost = flags & REPLICA_LOST;
    r->has_sizes = flags & REPLICA_HAS_SIZES;
    r->table_bytes = r->has_sizes ? take_le64(in) : 0;
    r->n_members = (unsigned)in_range(in, row[9] >> 32, 0, MEMBERS_MAX);
    for (unsigned i = 0; i < r->n_members && in->ok; i++)
        take_report_member(in, &r->members[i]);
    struct ctrl_report_shard *shards = take_array(in, n, sizeof(*shards));
    for (unsigned i = 0; shards && i < n; i++) {
        take_report_shard(in, &shards[i]);
        shards[i].table_bytes = r->has_sizes ? take_le64(in) : 0;
        shards[i].lineage = (struct shard_lineage){0};
    }
    for (unsigned i = 0; shards && flags & REPLICA_HAS_LINEAGES && i < n; i++)
        take_lineage(in, &shards[i].lineage);
    r->shards = shards;
    r->n_shards = shards ? n : 0;
    in_refuse(in, flags & REPLICA_HAS_LINEAGES && !has_lineages(shards, r->n_shards));
}

static void take_directory(struct body_in *in, struct ctrl_report_directory *d)
{
    d->fact = in_range(in, take_le64(in), 0, DIRECTORY_FACT_COUNT - 1);
    d->shard = (uint32_t)in_range(in, take_le64(in), 0, NSHARDS_MAX - 1);
    d->used_bytes = take_le64(in);
    d->limit_bytes = take_le64(in);
    take_row_text(in, take_le64(in), d->name, sizeof(d->name));
    take_row_text(in, take_le64(in), d->snapshot, sizeof(d->snapshot));
}

/* `*directories_left` is the number of directories that the report may still have. */
static void take_replica_facts(struct body_in *in, struct ctrl_report_replica *r, unsigned *directories_left)
{
    r->disk_flags = take_le64(in);
    r->awaits_space = in_bool(in, take_le64(in));
    r->returning_stamp_us = take_le64(in);
    r->fork.parent = take_le64(in);
    r->fork.index = take_le64(in);
    r->fork.term = take_le64(in);
    r->dropped_epoch = take_le64(in);
    r->n_directories = (unsigned)in_range(in, take_le64(in), 0, *directories_left);
    *directories_left -= r->n_directories;
    struct ctrl_report_directory *directories = take_array(in, r->n_directories, sizeof(*directories));
    for (unsigned i = 0; i < r->n_directories; i++)
        take_directory(in, &directories[i]);
    r->directories = directories;
}

static void take_old_copy(struct body_in *in, struct old_copy *c)
{
    c->gid = take_le64(in);
    c->incarnation = take_le64(in);
    c->member = take_le64(in);
    c->history = take_le64(in);
    c->stamp = take_le64(in);
    c->change_index = take_le64(in);
    c->change_term = take_le64(in);
    c->flags = take_le64(in);
}

static void take_node_facts(struct body_in *in, struct ctrl_report *r)
{
    r->format = (uint32_t)in_range(in, take_le64(in), 0, UINT8_MAX);
    r->machine_id = take_le64(in);
    r->mended_boot = take_le64(in);
    r->write_min_us = take_le64(in);
    r->write_max_us = take_le64(in);
    r->waits_for_read = in_bool(in, take_le64(in));
    r->copies_on_write = in_bool(in, take_le64(in));
    r->n_old_copies = (unsigned)in_range(in, take_le64(in), 0, REPLICAS_MAX);
    struct old_copy *copies = take_array(in, r->n_old_copies, sizeof(*copies));
    for (unsigned i = 0; i < r->n_old_copies; i++)
        take_old_copy(in, &copies[i]);
    r->old_copies = copies;
}

static struct ctrl_report_metric *take_report_metrics(struct body_in *in, struct ctrl_report *r)
{
    unsigned n = in->rows[TABLE_METRICS];
    struct ctrl_report_metric *metrics = take_array(in, n, sizeof(*metrics));
    for (unsigned i = 0; metrics && i < n; i++) {
        const uint64_t *row = take_row(in, TABLE_METRICS);
        metrics[i] = (struct ctrl_report_metric){(uint32_t)row[0], (uint32_t)(row[0] >> 32), row[1], row[2]};
    }
    r->metrics = metrics;
    r->n_metrics = metrics ? n : 0;
    return metrics;
}

static void take_report(struct body_in *in, struct msg_poll *poll)
{
    struct ctrl_report *r = &poll->report;
    unsigned n = in->rows[TABLE_REPLICAS], directories_left = REPORT_DIRECTORIES_MAX;
    r->node = take_number(in);
    take_text(in, r->addr, sizeof(r->addr));
    take_text(in, r->version, sizeof(r->version));
    r->boot_us = take_number(in);
    r->disk_free = take_number(in);
    r->disk_total = take_number(in);
    r->memory_bytes = take_number(in);
    r->stall_us = take_number(in);
    struct ctrl_report_replica *replicas = take_array(in, n, sizeof(*replicas));
    for (unsigned i = 0; replicas && i < n && in->ok; i++) {
        take_report_replica(in, &replicas[i]);
        if (poll->fields)
            take_replica_facts(in, &replicas[i], &directories_left);
    }
    r->replicas = replicas;
    r->n_replicas = replicas ? n : 0;
    struct ctrl_report_metric *metrics = take_report_metrics(in, r);
    if (poll->has_report && poll->fields)
        take_node_facts(in, r);
    else if (poll->has_report)
        report_reveal(in, r, replicas, metrics);
}

static bool report_empty(const struct ctrl_report *r)
{
    return !r->node && !r->addr[0] && !r->version[0] && !r->boot_us && !r->disk_free && !r->disk_total &&
           !r->memory_bytes && !r->stall_us && !r->n_replicas && !r->n_metrics;
}

static void poll_decode(struct body_in *in, struct msg *m)
{
    m->poll.version = take_number(in);
    m->poll.hold_us = take_number(in);
    uint64_t flags = take_number(in);
    m->poll.has_report = in_bool(in, (uint32_t)flags);
    flags = in_range(in, flags >> 32, 0, POLL_FLAGS_ALL);
    m->poll.delta = flags & POLL_DELTA;
    m->poll.fields = flags & POLL_FIELDS;
    take_report(in, &m->poll);
    in_refuse(in, !m->poll.has_report && !report_empty(&m->poll.report));
}

const struct codec codec_poll = {
    .name = "POLL",
    .struct_bytes = sizeof(struct msg_poll),
    .shape = {.numbers = 11,
              .n_tables = 4,
              .tables = {[TABLE_REPLICAS] = {.columns = 10, .rows_max = REPLICAS_MAX},
                         [TABLE_REPORT_SHARDS] = {.columns = 5, .rows_max = REPORT_SHARDS_MAX},
                         [TABLE_REPORT_MEMBERS] = {.columns = 3, .rows_max = REPLICAS_MAX * MEMBERS_MAX},
                         [TABLE_METRICS] = {.columns = 3, .rows_max = METRICS_PER_REPORT_MAX}}},
    .bulk_max = ADDR_BYTES_MAX + 32 + (REPLICAS_MAX + REPORT_SHARDS_MAX) * sizeof(uint64_t) +
                REPORT_SHARDS_MAX * sizeof(struct shard_lineage) +
                (REPLICAS_MAX * REPLICA_FACTS + NODE_FACTS) * sizeof(uint64_t) +
                REPLICAS_MAX * sizeof(struct old_copy) +
                REPORT_DIRECTORIES_MAX * (6 * sizeof(uint64_t) + KEY_COMPONENT_BYTES_MAX + UINT8_MAX),
    .rows = poll_rows,
    .encode = poll_encode,
    .decode = poll_decode,
};
static_assert(REPORT_SHARDS_MAX * 5 * 8 + REPLICAS_MAX * (10 + MEMBERS_MAX * 3) * 8 + METRICS_PER_REPORT_MAX * 3 * 8 +
                      256 <=
                  FRAME_BODY_BYTES_MAX,
              "a report fits into a body");
