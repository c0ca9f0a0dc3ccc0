#include "base/mutant.h"
#include "node/internal.h"

#define PAUSE_US 1500000u           /* The node gets a tick each second, so a longer gap is a pause of the process. */
#define TABLE_HANGS_US 10000000u    /* Compactions may block the table for some seconds on a sound disk. */
#define FOLLOWER_HANGS_US 60000000u /* The limit while no call waits for the table. Load can starve compactions. */
#define UNUSABLE_LASTS_US 12000000u /* Longer than the pause between two openings of a halted replica. */

struct disk_job_in_flight {
    uint32_t replica; /* 0: the job saves the manifest. */
    enum node_input_kind outcome;
    uint64_t number, begun_us;
    bool waits_for_space;
};

/* ---- jobs ---- */

/* Returns the input that ends the effect, or 0. */
static enum node_input_kind outcome_of(enum node_effect_kind kind)
{
    /* clang-format off */
    switch (kind) {
    case NODE_SAVE_MANIFEST: return NODE_MANIFEST_SAVED;
    case NODE_OPEN_REPLICA: return NODE_REPLICA_OPENED;
    case NODE_COMMIT: return NODE_COMMITTED;
    case NODE_SAVE: return NODE_SAVED;
    case NODE_FLUSH: return NODE_FLUSHED;
    case NODE_TRIM: return NODE_TRIMMED;
    case NODE_PREFETCH: return NODE_PREFETCHED;
    case NODE_MEASURE: return NODE_MEASURED;
    case NODE_SIZE_TABLE: return NODE_TABLE_SIZED;
    case NODE_COMPACT: case NODE_RESET_LOG: return NODE_COMPACTED;
    case NODE_READ_LOG: return NODE_LOG_READ;
    case NODE_SNAPSHOT_READ: return NODE_SNAPSHOT_READ_DONE;
    case NODE_SNAPSHOT_OPEN: return NODE_SNAPSHOT_OPENED;
    case NODE_SNAPSHOT_WRITE: return NODE_SNAPSHOT_WRITTEN;
    case NODE_SNAPSHOT_INSTALL: return NODE_SNAPSHOT_INSTALLED;
    case NODE_RANGE: return NODE_RANGE_DONE;
    case NODE_DIGEST: return NODE_DIGESTED;
    case NODE_RECHECK: return NODE_RECHECKED;
    case NODE_MEND: return NODE_MEND_DONE;
    case NODE_INSPECT: return NODE_INSPECTED;
    case NODE_DELETE_REPLICA: return NODE_REPLICA_DELETED;
    case NODE_SNAPSHOT_DISCARD: case NODE_SEND: case NODE_REPLY: case NODE_EVENT: case NODE_FAILED: case NODE_AGAIN:
    case NODE_DUPLICATE: case NODE_STOPPED: break;
    }
    /* clang-format on */
    return 0;
}

void disk_watch_begun(struct node *n, const struct node_effect *e)
{
    struct disk_watch *w = &n->disk_watch;
    if (!outcome_of(e->kind))
        return;
    ARRAY_RESERVE_ONE(w->jobs, w->n_jobs, w->jobs_cap);
    w->jobs[w->n_jobs++] = (struct disk_job_in_flight){e->replica, outcome_of(e->kind), e->number, n->now_us};
}

/* Finds the job that the input ends. Of the timed jobs only prefetches can finish out of order, so only they are
 * matched by number. */
static struct disk_job_in_flight *job_of(const struct disk_watch *w, const struct node_input *i)
{
    ARRAY_FOR_EACH(struct disk_job_in_flight, j, w->jobs, w->n_jobs)
        if (j->outcome == i->kind && j->replica == i->replica && (i->kind != NODE_PREFETCHED || j->number == i->number))
            return j;
    return NULL;
}

static void note_write(struct node *n, uint64_t took_us)
{
    struct disk_watch *w = &n->disk_watch;
    if (n->now_us >= w->written_us + DISK_SIGN_LASTS_US)
        memset(w->write_us, 0, sizeof(w->write_us));
    memmove(w->write_us + 1, w->write_us, sizeof(w->write_us) - sizeof(w->write_us[0]));
    w->write_us[0] = MAX(took_us, 1);
    w->written_us = n->now_us;
}

/* No job outlives its replica's files. */
static void forget_jobs(struct disk_watch *w, uint32_t replica)
{
    for (unsigned i = w->n_jobs; i-- > 0;)
        if (w->jobs[i].replica == replica)
            w->jobs[i] = w->jobs[--w->n_jobs];
}

void disk_watch_ended(struct node *n, const struct node_input *i)
{
    struct disk_watch *w = &n->disk_watch;
    struct disk_job_in_flight *j = job_of(w, i);
    if (!j)
        return;
    if (i->kind == NODE_COMMITTED && i->err == RGKV_NO_SPACE) {
        j->waits_for_space = true;
        return;
    }
    if (i->kind == NODE_COMMITTED && !i->err && !j->waits_for_space)
        note_write(n, n->now_us - j->begun_us);
    *j = w->jobs[--w->n_jobs];
    if (i->kind == NODE_REPLICA_DELETED && !i->err)
        forget_jobs(w, i->replica);
}

/* A pause of the process is not the disk's fault, so the pause is not counted in the age of the jobs. */
void disk_watch_clock_stepped(struct node *n, uint64_t step_us)
{
    for (unsigned i = 0; step_us > PAUSE_US && i < n->disk_watch.n_jobs; i++)
        n->disk_watch.jobs[i].begun_us += step_us;
}

bool disk_watch_has_jobs(const struct node *n, const struct replica *r)
{
    ARRAY_FOR_EACH(const struct disk_job_in_flight, j, n->disk_watch.jobs, n->disk_watch.n_jobs)
        if (j->replica == r->id)
            return true;
    for (unsigned i = n->out.effects_given; i < n->out.n_effects; i++)
        if (n->out.effects[i].replica == r->id)
            return true;
    return false;
}

void disk_watch_release(struct disk_watch *w) { mem_free(w->jobs); }

/* ---- times ---- */

/* True if the job should be quick, so that its age is a sign of the disk's health. Other jobs may take minutes on a
 * sound disk. A log write counts only while its replica runs, because at other times it can wait behind such a job. */
static bool is_short(const struct node *n, const struct disk_job_in_flight *j)
{
    if (j->outcome == NODE_MANIFEST_SAVED)
        return !n->waits_for_space;
    if (j->outcome != NODE_COMMITTED || j->waits_for_space)
        return j->outcome == NODE_PREFETCHED && !MUTANT(read_hangs_unseen);
    const struct replica *r = node_replica(n, j->replica);
    return r && r->state == REPLICA_RUNNING;
}

static uint64_t table_wait_us(const struct node *n, const struct replica *r)
{
    if (r->state != REPLICA_RUNNING || !r->pipeline.stalled_us || r->save.table_full)
        return 0;
    uint64_t wait_us = n->now_us - r->pipeline.stalled_us;
    bool others_wait = replica_is_leader(r) || r->pipeline.drops_entries; /* A follower writes its log meanwhile. */
    return wait_us < (others_wait ? TABLE_HANGS_US : FOLLOWER_HANGS_US) ? MIN(wait_us, HEALTH_STALL_US) : wait_us;
}

void disk_watch_update(struct node *n)
{
    struct disk_watch *w = &n->disk_watch;
    struct disk_signs s = {0};
    w->waits_for_read = false;
    for (unsigned i = 0; i < n->n_replicas; i++)
        s.wait_us = MAX(s.wait_us, table_wait_us(n, n->replicas[i]));
    ARRAY_FOR_EACH(const struct disk_job_in_flight, j, w->jobs, w->n_jobs)
        if (n->now_us - j->begun_us > s.wait_us && is_short(n, j)) {
            s.wait_us = n->now_us - j->begun_us;
            w->waits_for_read = j->outcome == NODE_PREFETCHED;
        }
    bool has_writes = w->write_us[DISK_WRITES_KEPT - 1] && n->now_us < w->written_us + DISK_SIGN_LASTS_US;
    for (unsigned i = 0; has_writes && i < DISK_WRITES_KEPT; i++) {
        s.write_min_us = i ? MIN(s.write_min_us, w->write_us[i]) : w->write_us[i];
        s.write_max_us = MAX(s.write_max_us, w->write_us[i]);
    }
    w->signs = s;
}

void disk_watch_reads_slow(struct node *n)
{
    if (n->now_us >= n->disk_watch.reads_slow_until_us)
        node_event(n, "the disk reads far more slowly than those of other members");
    n->disk_watch.reads_slow_until_us = n->now_us + DISK_SIGN_LASTS_US;
    node_report_soon(n);
}

/* ---- errors ---- */

/* Keeps a symptom of the disk, such as an I/O error, on record for another DISK_SIGN_LASTS_US. Returns true if the
 * symptom was not on record, so that this error is the first of a series. */
static bool extend_sign(const struct node *n, uint64_t *until_us)
{
    bool begins = n->now_us >= *until_us;
    *until_us = n->now_us + DISK_SIGN_LASTS_US;
    return begins;
}

void disk_watch_error(struct node *n, struct replica *r, enum rgkv_err err, const char *why)
{
    struct replica_faults *f = &r->faults;
    const char *news = NULL;
    if (err == RGKV_DAMAGED && !f->damaged) {
        f->damaged = true;
        news = "damage was found in the copy of";
    } else if (err == RGKV_IO || (err == RGKV_NO_MEMORY && MUTANT(shortage_blames_disk))) {
        recheck_request(n, r);
        news = extend_sign(n, &f->fails_until_us) ? "the disk reports an error to" : NULL;
    } else if (err == RGKV_NO_MEMORY && extend_sign(n, &f->shortage_until_us)) {
        news = "the node lacks file descriptors or memory for";
    }
    if (!news)
        return;
    if (why)
        node_event(n, "group %lu: %s member %lu: %s", r->desc.gid, news, r->desc.member, why);
    node_report_soon(n);
}

void disk_watch_refused(struct node *n, struct replica *r, enum rgkv_err err)
{
    disk_watch_error(n, r, err, NULL);
    if (err == RGKV_IO &&
        (!r->faults.recheck.unreadable || r->files == FILES_DISCARDING || r->state == REPLICA_DELETING))
        r->faults.unusable_until_us = n->now_us + UNUSABLE_LASTS_US;
}

/* An IO error of a job only requests a recheck, because a table that a full disk has closed also returns IO. */
void disk_watch_job_failed(struct node *n, struct replica *r, const struct node_input *i)
{
    if (i->kind == NODE_REPLICA_DELETED)
        disk_watch_refused(n, r, i->err);
    else if (i->err == RGKV_IO)
        recheck_request(n, r);
    else if (i->kind == NODE_FLUSHED || i->kind == NODE_TRIMMED || i->kind == NODE_DIGESTED ||
             i->kind == NODE_MEND_DONE)
        disk_watch_error(n, r, i->err, NULL);
}

void disk_watch_rechecked(struct node *n, struct replica *r, const struct node_input *i)
{
    recheck_ended(n, r, i);
    if (i->err == RGKV_DAMAGED) /* The disk has passed its test. */
        r->faults.unusable_until_us = 0;
    else
        disk_watch_refused(n, r, i->err);
}

bool disk_watch_means_damage(const struct replica *r, enum rgkv_err err)
{
    return err == RGKV_DAMAGED || (err == RGKV_IO && r->faults.recheck.found_damage && r->faults.recheck.unreadable);
}

/* Extends DISK_UNUSABLE while the replica halts or opens, because a failing disk can take minutes to return an
 * error. */
void disk_watch_tick(struct node *n, struct replica *r)
{
    if (n->now_us < r->faults.unusable_until_us && (r->state == REPLICA_HALTING || r->state == REPLICA_OPENING)) {
        r->faults.unusable_until_us = n->now_us + UNUSABLE_LASTS_US;
        r->faults.fails_until_us = MAX(r->faults.fails_until_us, r->faults.unusable_until_us);
    }
    recheck_tick(n, r);
    if (r->kv)
        kv_note_damage(r->kv, r->faults.damaged || disk_watch_means_damage(r, RGKV_IO));
}

void disk_watch_table(struct node *n, struct replica *r)
{
    struct buf why = {0};
    mender_collect(n, r);
    if (r->mender.has_overflowed)
        disk_watch_error(n, r, RGKV_DAMAGED, "it has too many bad blocks");
    enum rgkv_err err = r->table->ops->take_read_error ? r->table->ops->take_read_error(r->table, &why) : RGKV_OK;
    if (err)
        disk_watch_error(n, r, err, buf_string(&why));
    buf_release(&why);
}

struct disk_signs disk_watch_signs(const struct node *n, const struct replica *r)
{
    const struct disk_watch *w = &n->disk_watch;
    struct disk_signs s = w->signs;
    const struct replica_faults *f = &r->faults;
    const bool is_damaged = f->damaged || f->recheck.found_damage || mend_wait_has_failed(&r->halt.mend, &r->mender);
    s.flags = (is_damaged ? DISK_DAMAGED : 0) | (r->pipeline.disk_full ? DISK_NO_BYTE : 0) |
              (n->now_us < f->fails_until_us || n->manifest_err == RGKV_IO ? DISK_FAILS : 0) |
              (n->now_us < f->unusable_until_us || n->manifest_err == RGKV_IO ? DISK_UNUSABLE : 0) |
              (n->now_us < f->shortage_until_us || n->manifest_err == RGKV_NO_MEMORY ? DISK_SHORTAGE : 0) |
              (f->lacks_entries ? DISK_LOST_ENTRIES : 0) | (n->now_us < w->reads_slow_until_us ? DISK_READS_SLOW : 0);
    if (r->state == REPLICA_LOG_ONLY)
        s.flags |= DISK_LOG_ONLY;
    if (r->log_only.use == USE_LOG_DELETE_TABLE && r->state != REPLICA_OPENING)
        s.flags |= DISK_TABLE_DELETED;
    return s;
}
