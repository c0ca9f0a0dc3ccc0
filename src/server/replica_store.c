#include "server/replica_store.h"

#include <stdio.h>

#include "base/hash_table.h"
#include "kv/gc_forecast.h"
#include "kv/kv.h"
#include "kv/move/table_bytes.h"
#include "loop/clock.h"
#include "server/disk.h"
#include "server/replica_files.h"
#include "store/disk_errors.h"

#define SPACE_CHECK_BYTES (1u << 20) /* A fast writer would pass the low-water mark between two of the periodic checks. */
#define SCRUB_IDLE_US 5000000u        /* The files of a scrub are closed after so long without a step. */
#define EXTENT_CACHE_PARTS 16u        /* Of the tables' budget. */
#define EXTENT_CACHE_BYTES_MIN (4u << 20)

struct replica_stores {
    struct replica_stores_options options;
    char *dir;
    struct table_rocks_shared *shared;
    struct extents_shared *extents;
    struct store *by_replica;     /* uthash */
    unsigned n_jobs, n_waiting;   /* All jobs, and those that wait for space. */
    bool closing;
    struct disk_lane lane;        /* of what concerns all of them */
    struct disk_job trims_end;
};

struct store {
    uint32_t replica, nshards;
    UT_hash_handle hh;
    struct replica_stores *set;
    struct disk_lane lane;
    struct replica_files files;   /* the lane's jobs', never the loop's while one runs */
    uint64_t unchecked_bytes;     /* The growth of the log since a commit last measured the free space. */
    struct {
        uint64_t bytes;           /* As of the last job that used the log. */
        uint64_t grown_us;        /* When the log last reused a segment. */
        bool is_releasing;
    } slack;
    uint64_t scrub_ends_us;       /* When the files of a scrub are closed. 0: none are open, or a step uses them. */
    bool dying, deleted;
    bool ended;                   /* dying, and something could not be done: what was to come after that is not done either */
    uint64_t retry_us;            /* the lane is held until then; 0: it is not */
};

/* One effect on its way through the pool. */
struct job {
    struct disk_job disk;
    struct store *store;
    const struct row *row;
    struct wal_batch batch;
    enum replica_files_use use;
    uint64_t index, term, number;
    struct raft_fetch fetch;
    struct wal_range range;
    struct buf from, to;
    struct buf sizes;
    bool fetches;
    struct buf fetched;
    struct kv_saving saving;
    const struct raft_entry *offered;
    unsigned n_offered;
    struct chunk_source *source;
    struct chunk_sink sink;
    struct range_job *range_job;
    struct mend_job *mend_job;
    struct inspection *inspection;
    struct digest *digest;
    bool took_more;
    struct buf names;             /* of files that are not needed any more */
    bool told_full;
    enum rgkv_err err;
    struct buf why;
    struct wal_recovered recovered;
    struct table *table;          /* what the node is told of */
    struct kv *kv;                /* its machine, the node's when it is told */
    uint64_t disk_bytes, slack_bytes;
    uint64_t disk_free, disk_total; /* disk_total 0: not measured */
};

/* ---- the work, on a pool thread ---- */

/* It reads a row or two of each of maybe thousands of shards: not on the loop. An error is the node's to find, and to tell. A replica
 * whose log is gone has no table open, and a marked table holds no machine (P63). */
static void open_machine(struct job *j)
{
    const struct store *s = j->store;
    j->table = s->files.table;
    if (!j->table || s->files.identity.group == 0 || mark_read(j->table, NULL) != RGKV_NOT_FOUND)
        return;
    enum rgkv_err err = kv_open(j->table, s->files.identity.group, s->nshards, &j->kv);
    (void)err;
}

static enum rgkv_err open_work(struct job *j)
{
    replica_files_close(&j->store->files); /* After a halt. */
    if (j->use != USE_LOG_AND_TABLE)
        return replica_files_open_log(&j->store->files, j->use == USE_LOG_DELETE_TABLE, &j->recovered, &j->why);
    enum rgkv_err err = replica_files_open(&j->store->files, &j->recovered, &j->why);
    if (!err)
        open_machine(j);
    return err;
}

static enum rgkv_err logged(struct job *j, enum rgkv_err err)
{
    struct wal *w = j->store->files.wal;
    if (err)
        buf_printf(&j->why, "%s", wal_error(w));
    j->disk_bytes = wal_bytes(w);
    return err;
}

static void measure_space(struct job *j)
{
    if (ballast_measure(j->store->set->options.ballast, clock_now_us(), &j->disk_free, &j->disk_total))
        j->disk_total = 0;
    else
        j->disk_free = wal_spares_free_bytes(j->store->files.spares, j->disk_free, j->disk_total);
}

static enum rgkv_err commit_work(struct job *j)
{
    struct store *s = j->store;
    uint64_t before = wal_bytes(s->files.wal);
    enum rgkv_err err = logged(j, wal_commit(s->files.wal, &j->batch));
    s->unchecked_bytes += j->disk_bytes - MIN(j->disk_bytes, before);
    if (err || s->unchecked_bytes < SPACE_CHECK_BYTES)
        return err;
    s->unchecked_bytes = 0;
    measure_space(j);
    return RGKV_OK;
}
static enum rgkv_err compact_work(struct job *j)
{
    return logged(j, wal_compact(j->store->files.wal, j->index, &j->names));
}
static enum rgkv_err read_work(struct job *j) { return logged(j, wal_read(j->store->files.wal, &j->fetch, &j->range)); }
static enum rgkv_err reset_work(struct job *j) { return logged(j, wal_reset(j->store->files.wal, j->index, j->term)); }

static enum rgkv_err flush_work(struct job *j) { return extent_table_flush(j->store->files.table); }

static enum rgkv_err save_work(struct job *j)
{
    extent_table_offer(j->saving.table, j->offered, j->n_offered);
    enum rgkv_err err = kv_saving_write(&j->saving);
    extent_table_offer(j->saving.table, NULL, 0);
    return err;
}

static enum rgkv_err trim_work(struct job *j)
{
    struct table *t = j->store->files.table;
    struct bytes from = buf_bytes(&j->from), to = buf_bytes(&j->to);
    if (!to.len)
        return replica_table_collect(t, j->number, clock_now_us(), &j->took_more, &j->why);
    j->took_more = !j->number || t->ops->range_bytes(t, from, to) > j->number;
    return j->took_more ? table_rocks_trim(extent_table_inner(t), from, to) : RGKV_OK;
}

static enum rgkv_err warm_work(struct job *j)
{
    kv_fetch(j->store->files.table, buf_bytes(&j->from), j->fetches ? &j->fetched : NULL);
    return RGKV_OK;
}

static enum rgkv_err measure_work(struct job *j)
{
    forecast_measure(j->store->files.table, buf_bytes(&j->to), &j->sizes);
    return warm_work(j);
}

static enum rgkv_err size_work(struct job *j)
{
    struct table *t = j->store->files.table;
    uint32_t nshards = (uint32_t)j->number;
    if (!t) /* An installation before this job has failed. */
        return RGKV_IO;
    uint64_t *buffered = mem_zalloc(nshards * sizeof(*buffered));
    table_rocks_add_buffered(extent_table_inner(t), nshards, buffered);
    table_bytes_measure(t, nshards, buffered, &j->sizes);
    mem_free(buffered);
    return RGKV_OK;
}

static enum rgkv_err chunk_read_work(struct job *j)
{
    chunk_read(j->source);
    return RGKV_OK;
}
static enum rgkv_err chunk_write_work(struct job *j) { return chunk_write(&j->sink); }

static enum rgkv_err replace_with_own_segments(struct range_job *job)
{
    extent_table_allow_own_segments(job->table, true);
    enum rgkv_err err = range_job_run(job);
    extent_table_allow_own_segments(job->table, false);
    return err;
}

static enum rgkv_err range_work(struct job *j)
{
    bool appends = j->range_job->work == RANGE_REPLACE;
    enum rgkv_err err = appends ? replace_with_own_segments(j->range_job) : range_job_run(j->range_job);
    if (!err && j->range_job->work == RANGE_MARK)
        err = flush_work(j);
    measure_space(j);
    return err;
}

#define SCRUB_OPENING_BYTES (128u << 10) /* About what a check reads to open the table's files and to seek in them. */

static enum rgkv_err scrub_files(struct digest *d, struct bytes from, struct bytes to, struct buf *why)
{
    return replica_table_scrub(d->table, from, to, why);
}

static enum rgkv_err scrub_extents(struct digest *d, struct bytes from, struct bytes to, struct buf *why)
{
    return extent_table_scrub(d->table, d->snapshot, from, to, &d->bad_rows, why);
}

static enum rgkv_err scrub_end_work(struct job *j)
{
    if (j->store->files.table)
        table_rocks_scrub_end(extent_table_inner(j->store->files.table));
    return RGKV_OK;
}

static enum rgkv_err digest_work(struct job *j)
{
    struct digest *d = j->digest;
    if (digest_needs_fresh_files(d))
        table_rocks_scrub_end(extent_table_inner(d->table));
    enum rgkv_err err = digest_step(d, &(struct digest_disk){scrub_files, scrub_extents}, &j->why);
    if (d->stage != DIGEST_ROWS && d->snapshot)
        d->disk_bytes += SCRUB_OPENING_BYTES;
    return err;
}

static enum rgkv_err recheck_work(struct job *j)
{
    char manifest[VFS_PATH_BYTES];
    vfs_path(manifest, j->store->set->dir, "../manifest");
    return disk_errors_recheck(j->store->files.vfs, j->store->files.dir, manifest, EXTENT_FILE_SUFFIX, &j->why);
}

static enum rgkv_err mend_work(struct job *j)
{
    struct replica_files *f = &j->store->files;
    return mend_job_run(j->mend_job, j->mend_job->work == MEND_SUPPLY ? replica_files_supplier(f) : f->table);
}

static enum rgkv_err inspect_work(struct job *j)
{
    const struct replica_files *f = &j->store->files;
    replica_files_inspect(f->vfs, f->shared, f->dir, j->inspection);
    return RGKV_OK;
}

static enum rgkv_err unlink_work(struct job *j)
{
    wal_retire(j->store->files.vfs, j->store->files.spares, buf_bytes(&j->names));
    return RGKV_OK;
}

static enum rgkv_err slack_work(struct job *j)
{
    if (j->store->files.wal)
        wal_release_slack(j->store->files.wal);
    return RGKV_OK;
}

static enum rgkv_err discard_work(struct job *j) { return replica_files_discard(&j->store->files, &j->why); }

static enum rgkv_err incoming_work(struct job *j)
{
    enum rgkv_err err = replica_files_incoming(&j->store->files, &j->why);
    j->table = j->store->files.incoming;
    return err;
}

static enum rgkv_err install_work(struct job *j)
{
    struct replica_files *f = &j->store->files;
    enum rgkv_err err = replica_files_install(f, j->index, j->term, &j->why);
    j->table = f->table;
    if (!err)
        open_machine(j);
    return err;
}

static enum rgkv_err retire_work(struct job *j) { return replica_files_retire(&j->store->files, &j->why); }

static enum rgkv_err delete_work(struct job *j) { return replica_files_delete(&j->store->files, &j->why); }

/* ---- effects to jobs, jobs to inputs ---- */

static const struct row {
    enum node_effect_kind effect;  /* 0: our own */
    enum disk_kind lane;
    enum node_input_kind outcome;  /* 0: nobody is told */
    enum rgkv_err (*work)(struct job *j);
} rows[] = {
    {NODE_OPEN_REPLICA, DISK_ALONE, NODE_REPLICA_OPENED, open_work},
    {NODE_COMMIT, DISK_ORDERED, NODE_COMMITTED, commit_work},
    {NODE_SAVE, DISK_BESIDE, NODE_SAVED, save_work},
    {NODE_FLUSH, DISK_BESIDE, NODE_FLUSHED, flush_work},
    {NODE_TRIM, DISK_BESIDE, NODE_TRIMMED, trim_work},
    {NODE_PREFETCH, DISK_BESIDE, NODE_PREFETCHED, warm_work},
    {NODE_MEASURE, DISK_BESIDE, NODE_MEASURED, measure_work},
    {NODE_SIZE_TABLE, DISK_BESIDE, NODE_TABLE_SIZED, size_work},
    {NODE_COMPACT, DISK_ORDERED, NODE_COMPACTED, compact_work},
    {NODE_READ_LOG, DISK_ORDERED, NODE_LOG_READ, read_work},
    {NODE_RESET_LOG, DISK_ORDERED, NODE_COMPACTED, reset_work},
    {NODE_SNAPSHOT_READ, DISK_BESIDE, NODE_SNAPSHOT_READ_DONE, chunk_read_work},
    {NODE_SNAPSHOT_OPEN, DISK_ORDERED, NODE_SNAPSHOT_OPENED, incoming_work},
    {NODE_SNAPSHOT_WRITE, DISK_ORDERED, NODE_SNAPSHOT_WRITTEN, chunk_write_work},
    {NODE_SNAPSHOT_INSTALL, DISK_ALONE, NODE_SNAPSHOT_INSTALLED, install_work},
    {NODE_SNAPSHOT_DISCARD, DISK_ORDERED, 0, discard_work},
    {NODE_RANGE, DISK_BESIDE, NODE_RANGE_DONE, range_work},
    {NODE_DIGEST, DISK_BESIDE, NODE_DIGESTED, digest_work},
    {NODE_RECHECK, DISK_BESIDE, NODE_RECHECKED, recheck_work},
    {NODE_MEND, DISK_BESIDE, NODE_MEND_DONE, mend_work},
    {NODE_INSPECT, DISK_BESIDE, NODE_INSPECTED, inspect_work},
    {NODE_DELETE_REPLICA, DISK_ALONE, NODE_REPLICA_DELETED, delete_work},
};
static const struct row retire_row = {0, DISK_ALONE, 0, retire_work};
static const struct row unlink_row = {0, DISK_BESIDE, 0, unlink_work};
static const struct row slack_row = {0, DISK_ORDERED, 0, slack_work};
static const struct row scrub_end_row = {0, DISK_BESIDE, 0, scrub_end_work};

static const struct row *row_of(enum node_effect_kind kind)
{
    for (unsigned i = 0; i < ARRAY_LEN(rows); i++)
        if (rows[i].effect == kind)
            return &rows[i];
    return NULL;
}

/* The controller comes first: without it no copy is replaced, and nobody learns that the disk is full. */
static enum headroom_share share_of(const struct job *j)
{
    bool is_controller = j->store->files.identity.group == 0;
    switch (j->row->effect) {
    case NODE_DELETE_REPLICA: return HEADROOM_ALL;
    case NODE_OPEN_REPLICA: case NODE_RESET_LOG: return is_controller ? HEADROOM_ALL : HEADROOM_HALF;
    case NODE_COMMIT: /* A vote needs the headroom where the file system does not hold the log's reserve. */
        return is_controller ? HEADROOM_ALL : j->batch.n_entries ? HEADROOM_NONE : HEADROOM_HALF;
    case NODE_FLUSH: case NODE_COMPACT: case NODE_SNAPSHOT_OPEN: case NODE_SNAPSHOT_INSTALL:
        return is_controller ? HEADROOM_ALL : HEADROOM_NONE;
    default: return HEADROOM_NONE;
    }
}

static enum rgkv_err attempt(void *arg)
{
    struct job *j = arg;
    buf_clear(&j->why);
    return j->row->work(j);
}

static bool may_use_log(const struct job *j) { return j->row->lane != DISK_BESIDE; }

/* A job that waits for space holds its lane, so no later job could free the log's slack: this job does it. */
static void release_space(struct job *j)
{
    ballast_release(j->store->set->options.ballast, clock_now_us());
    wal_spares_release(j->store->files.spares, clock_now_us());
    if (may_use_log(j))
        (void)slack_work(j);
}

static void on_work(struct disk_job *d)
{
    struct job *j = (struct job *)d;
    bool is_void = j->row->lane == DISK_ORDERED && j->store->ended;
    j->err = is_void ? RGKV_NO_SPACE : headroom_run(j->store->set->options.headroom, share_of(j), attempt, j);
    if (j->err == RGKV_NO_SPACE)
        release_space(j);
    if (may_use_log(j))
        j->slack_bytes = j->store->files.wal ? wal_slack_bytes(j->store->files.wal) : 0;
}

static void tell(struct job *j)
{
    struct replica_stores *s = j->store->set;
    if (j->row->outcome == 0 || s->closing)
        return;
    if (j->disk_total)
        s->options.step(s->options.arg, &(struct node_input){.kind = NODE_DISK_SPACE, .disk_free = j->disk_free, .disk_total = j->disk_total});
    if (j->err == RGKV_IO && !j->why.len) /* The table gives only the code. */
        buf_printf(&j->why, "%s (%s)", rgkv_err_sentence(j->err), strerror(rgkv_err_errno(j->err)));
    buf_put_u8(&j->why, 0);
    struct node_input in = {.kind = j->row->outcome, .replica = j->store->replica, .err = j->err,
                            .why = j->why.len > 1 ? (const char *)j->why.data : rgkv_err_sentence(j->err),
                            .recovered = &j->recovered, .table = j->table, .kv = j->kv, .fetch = &j->fetch, .range = &j->range, .sink = &j->sink, .number = j->number, .took_more = j->took_more, .disk_bytes = j->disk_bytes};
    in.sizes = buf_bytes(&j->sizes);
    in.fetched = &j->fetched;
    j->kv = NULL;
    s->options.step(s->options.arg, &in);
}

static void job_free(struct job *j)
{
    j->store->set->n_jobs--;
    j->store->set->n_waiting -= j->told_full;
    kv_free(j->kv);
    wal_batch_release(&j->batch);
    wal_recovered_release(&j->recovered);
    wal_range_release(&j->range);
    buf_release(&j->why);
    buf_release(&j->names);
    buf_release(&j->from);
    buf_release(&j->to);
    buf_release(&j->sizes);
    buf_release(&j->fetched);
    buf_release(&j->sink.rows);
    mem_free(j);
}

static void on_done(struct disk_job *d);

/* What waits gets one more try, and then its end. */
static void wait_no_more(struct store *s)
{
    if (!s->retry_us)
        return;
    s->retry_us = 0;
    disk_lane_release(&s->lane);
}

static struct job *job_new(struct store *s, struct job with)
{
    struct job *j = mem_alloc(sizeof(*j));
    *j = with;
    j->store = s;
    j->disk = (struct disk_job){.kind = with.row->lane, .urgent = with.row->effect == NODE_COMPACT, .work = on_work, .done = on_done};
    s->set->n_jobs++;
    return j;
}

/* An inspection uses no open file, and must also run while the replica's lane waits for space. */
static void job_start(struct store *s, struct job with)
{
    disk_run(with.inspection ? &s->set->lane : &s->lane, &job_new(s, with)->disk);
}

/* What waits for space on a full disk, in words. */
static const char *waits(const struct job *j)
{
    switch (j->row->effect) {
    case NODE_COMMIT: return "a commit";
    case NODE_OPEN_REPLICA: return "opening it";
    case NODE_RESET_LOG: return "its log, to begin after its table,";
    case NODE_SNAPSHOT_INSTALL: return "putting a snapshot in place";
    default: return NULL;
    }
}

/* The node refuses writes while a commit waits; with the others the replica only keeps silent, and somebody may wonder why. */
static void tell_full(struct job *j)
{
    char text[256];
    if (j->row->effect == NODE_COMMIT) {
        tell(j);
        return;
    }
    snprintf(text, sizeof(text), "%s: %s waits for space on the disk", strrchr(j->store->files.dir, '/') + 1, waits(j));
    j->store->set->options.line(j->store->set->options.arg, text);
}

/* Not done: the same again as long as it takes (the node knows, and tells who asks). */
static bool wait_for_space(struct job *j)
{
    struct store *s = j->store;
    if (!waits(j) || j->err != RGKV_NO_SPACE || s->set->closing || s->dying)
        return false;
    if (!j->told_full)
        tell_full(j);
    s->set->n_waiting += !j->told_full;
    j->told_full = true;
    buf_clear(&j->why);
    s->retry_us = clock_now_us() + (j->row->effect == NODE_SNAPSHOT_INSTALL ? REPLICA_STORE_TABLE_RETRY_US : REPLICA_STORE_RETRY_US);
    disk_put_back(&s->lane, &j->disk);
    return true;
}

static void note_slack(struct store *s, const struct job *j)
{
    if (j->slack_bytes > s->slack.bytes)
        s->slack.grown_us = clock_now_us();
    s->slack.bytes = j->slack_bytes;
    s->slack.is_releasing &= j->row != &slack_row;
}

static void sweep_slack(struct store *s, uint64_t now_us)
{
    if (!s->slack.bytes || s->slack.is_releasing || s->dying || s->set->closing)
        return;
    s->slack.is_releasing = wal_spares_slack_is_due(s->files.spares, s->slack.grown_us, now_us);
    if (s->slack.is_releasing)
        job_start(s, (struct job){.row = &slack_row});
}

static void sweep_scrub(struct store *s, uint64_t now_us)
{
    if (!s->scrub_ends_us || now_us < s->scrub_ends_us || s->dying || s->set->closing)
        return;
    s->scrub_ends_us = 0;
    job_start(s, (struct job){.row = &scrub_end_row});
}

static void on_done(struct disk_job *d)
{
    struct job *j = (struct job *)d;
    struct store *s = j->store;
    if (wait_for_space(j))
        return;
    if (may_use_log(j))
        note_slack(s, j);
    if (j->row->lane == DISK_ORDERED) /* none of these runs now, to look at it */
        s->ended |= s->dying && j->err;
    if (j->row->effect == NODE_COMPACT && j->names.len) {
        job_start(s, (struct job){.row = &unlink_row, .names = j->names});
        j->names = (struct buf){0};
    }
    if (j->digest)
        s->scrub_ends_us = clock_now_us() + SCRUB_IDLE_US;
    tell(j);
    if (j->row->effect == NODE_SNAPSHOT_INSTALL && s->files.old)
        job_start(s, (struct job){.row = &retire_row});
    if (j->row->effect == NODE_DELETE_REPLICA && !j->err)
        s->deleted = true;
    job_free(j);
}

/* ---- the set ---- */

enum rgkv_err replica_stores_new(const struct replica_stores_options *o, struct replica_stores **ret_s, struct buf *why)
{
    enum rgkv_err err = replica_files_prepare(o->vfs, o->dir, why);
    if (err)
        return err;
    struct replica_stores *s = mem_zalloc(sizeof(*s));
    s->options = *o;
    s->options.dir = s->dir = mem_strdup(o->dir);
    s->shared = table_rocks_shared_new(o->table_budget_bytes, o->compaction_nice);
    s->extents = extents_shared_new(MAX(o->table_budget_bytes / EXTENT_CACHE_PARTS, EXTENT_CACHE_BYTES_MIN));
    disk_lane_init(&s->lane, o->pool);
    *ret_s = s;
    return RGKV_OK;
}

static struct store *find(struct replica_stores *s, uint32_t replica)
{
    struct store *t;
    HASH_FIND(hh, s->by_replica, &replica, sizeof(replica), t);
    return t;
}

static struct store *store_new(struct replica_stores *s, const struct node_effect *e)
{
    const struct manifest_replica *d = e->descriptor;
    struct store *t = mem_zalloc(sizeof(*t));
    t->replica = e->replica;
    t->nshards = d->nshards;
    t->set = s;
    t->files.vfs = s->options.vfs;
    t->files.shared = s->shared;
    t->files.extents = s->extents;
    t->files.segment_bytes = s->options.segment_bytes;
    t->files.spares = s->options.spares;
    t->files.identity = (struct wal_identity){e->cluster, d->gid, d->incarnation, d->member};
    int len = snprintf(t->files.dir, sizeof(t->files.dir), "%s/%llu-%llu-%llu", s->dir, (unsigned long long)d->gid,
                       (unsigned long long)d->incarnation, (unsigned long long)d->member);
    ASSERT(len > 0 && (unsigned)len < sizeof(t->files.dir) - sizeof(REPLICA_DEAD) - 40);
    disk_lane_init(&t->lane, s->options.pool);
    HASH_ADD(hh, s->by_replica, replica, sizeof(t->replica), t);
    return t;
}

bool replica_stores_effect(struct replica_stores *s, struct node_effect *e)
{
    const struct row *row = row_of(e->kind);
    if (!row)
        return false;
    struct store *t = find(s, e->replica);
    if (e->kind == NODE_OPEN_REPLICA) { /* After a halt the store exists, but no job reads these flags. */
        t = t ? t : store_new(s, e);
        t->files.blank = e->descriptor->blank;
        t->files.sealed = e->descriptor->sealed;
        t->files.salvages = e->descriptor->salvages;
    }
    ASSERT(t && !t->deleted);
    struct job job = {.row = row, .index = e->index, .term = e->term, .number = e->number, .fetch = e->fetch, .from = e->from, .to = e->to,
                      .saving = e->saving, .source = e->source, .sink = e->sink, .digest = e->digest,
                      .range_job = e->range_job, .mend_job = e->mend_job, .fetches = e->fetches, .offered = e->offered, .use = e->use,
                      .n_offered = e->n_offered};
    job.inspection = e->inspection;
    if (e->kind == NODE_COMMIT)
        job.batch = e->batch;
    if (e->kind == NODE_DIGEST)
        t->scrub_ends_us = 0;
    t->dying |= e->kind == NODE_DELETE_REPLICA;
    job_start(t, job);
    if (t->dying)
        wait_no_more(t);
    return true;
}

static void store_free(struct store *t)
{
    HASH_DEL(t->set->by_replica, t);
    replica_files_close(&t->files);
    mem_free(t);
}

void replica_stores_sweep(struct replica_stores *s, uint64_t now_us)
{
    struct store *t, *next;
    HASH_ITER(hh, s->by_replica, t, next) {
        if (now_us >= t->retry_us)
            wait_no_more(t);
        sweep_slack(t, now_us);
        sweep_scrub(t, now_us);
        if (t->deleted && disk_lane_idle(&t->lane))
            store_free(t);
    }
}

bool replica_stores_wait_for_space(const struct replica_stores *s) { return s->n_waiting; }

void replica_stores_memory(const struct replica_stores *s, struct table_rocks_memory *ret_m)
{
    table_rocks_memory(s->shared, ret_m);
    ret_m->cache += extents_shared_cached_bytes(s->extents);
}

struct table_rocks_returning replica_stores_returning(const struct replica_stores *s)
{
    struct table_rocks_returning returning = table_rocks_returning(s->shared);
    returning.dead_bytes += extents_shared_returning_bytes(s->extents);
    return returning;
}

static void trims_end_work(struct disk_job *d)
{
    struct replica_stores *s = CONTAINER_OF(d, replica_stores, trims_end);
    table_rocks_trims_end(s->shared);
}

static void trims_end_done(struct disk_job *d)
{
    struct replica_stores *s = CONTAINER_OF(d, replica_stores, trims_end);
    s->n_jobs--;
}

/* A trim may take minutes, and is only for space: so it ends. What waits for space gets one more try, and then its end. */
void replica_stores_close(struct replica_stores *s)
{
    s->closing = true;
    s->n_jobs++;
    s->trims_end = (struct disk_job){.kind = DISK_BESIDE, .work = trims_end_work, .done = trims_end_done};
    disk_run(&s->lane, &s->trims_end);
    replica_stores_sweep(s, UINT64_MAX);
}

void replica_stores_free(struct replica_stores *s)
{
    if (!s)
        return;
    ASSERT(s->n_jobs == 0);
    struct store *t, *next;
    HASH_ITER(hh, s->by_replica, t, next)
        store_free(t);
    table_rocks_shared_free(s->shared);
    extents_shared_free(s->extents);
    mem_free(s->dir);
    mem_free(s);
}
