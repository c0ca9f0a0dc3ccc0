/* A thread of the pool reads uncached rows while the entry or read that needs them waits. So the disk delays no
 * heartbeat, no vote and no other group. A prefetch decides nothing: the row is later found in the table's cache, or
 * read again. A job for reads also returns the data rows, so the table delivers these only once (rows/fetched.h).
 *
 *     the next entry to apply, and those after it ─┐                               ┌─▶ apply continues
 *                                                  ├─ miss lists ─▶ NODE_PREFETCH ─┤
 *     reads that could be served                  ─┘                               └─▶ these reads are repeated
 *
 * A job reads its rows one after the other, and its reads wait for the last one. So each read gets a job of its own,
 * and reads share jobs only when many wait.
 *
 * One row leads to others (a directory to its child, a meta row to data rows), so a request may need several attempts.
 * The loop reads rows itself, and may wait for the disk, in these cases:
 *
 *   - The cache does not keep the rows: a request misses the same rows twice, or has made ATTEMPTS_MAX attempts.
 *   - Too many entries wait to be applied (apply_must_go_on in apply.c).
 *   - The leader checks a change whose chunk has a bad row (kv/bad_chunks.h).
 *   - The rows are not on a miss list (kv/cold.c). tests/sim/cache.c fails a run for any but these:
 *       - rows of the controller
 *       - rows that the entries of a move read, as when the destination takes a piece
 *       - rows of the steps of a cross-shard rename, including the file that is sent
 *       - rows below a directory that the same transaction makes
 *       - rows to which only the earlier changes of the same batch of a volume lead
 *       - rows of the garbage collection that its probe leaves out
 *       - the ancestors of a renamed directory's target; in the oldest logs, everything below the directory */
#include "base/mutant.h"
#include "base/secret_hash.h"
#include "node/internal.h"
#include "rows/fetched.h"

#define AHEAD_MAX 64u /* Entries after the waiting one whose rows are prefetched with it. */
#define ATTEMPTS_MAX 32u
#define ANY_JOB UINT64_MAX /* The read waits for a mend or for room in a list, which the end of any job may bring. */

/* Each kind has its own limits, so neither starves the other. These jobs and the long ones must leave threads of the
 * pool for the logs. The cache must keep the rows of all jobs until they are used. */
static const struct {
    unsigned replica_jobs, node_jobs;
    size_t list_bytes; /* A row takes about 40. */
} limits[PREFETCH_KINDS] = {
    [PREFETCH_ENTRIES] = {1, 3, 4096},
    [PREFETCH_READS] = {PREFETCH_READ_JOBS_MAX, PREFETCH_READ_JOBS_MAX, 1024},
};

/* An empty list, or else the shortest one. */
static struct prefetch_list *list_for_read(struct prefetch_queue *queue)
{
    if (queue->waiting < ARRAY_LEN(queue->lists))
        return &queue->lists[queue->waiting];
    struct prefetch_list *shortest = queue->lists;
    for (unsigned i = 1; i < queue->waiting; i++)
        shortest = queue->lists[i].rows.len < shortest->rows.len ? &queue->lists[i] : shortest;
    return shortest;
}

static uint64_t job_of(struct node *n, struct prefetch_queue *queue, struct prefetch_list *list)
{
    if (!list->job) {
        list->job = ++n->next_job;
        queue->waiting++;
    }
    return list->job;
}

static bool is_full(const struct prefetch_list *list, enum prefetch_kind kind)
{
    return list->rows.len >= limits[kind].list_bytes;
}

/* The request has appended its misses to the list, at offset `before`. Returns false, and removes them, if another
 * prefetch would not help. */
static bool count_attempt(struct prefetch_wait *wait, struct prefetch_list *list, size_t before)
{
    uint64_t rows_hash = secret_hash(bytes_from(buf_bytes(&list->rows), before));
    if (wait->attempts == ATTEMPTS_MAX || (wait->attempts && rows_hash == wait->rows_hash)) {
        list->rows.len = before;
        return false;
    }
    wait->attempts++;
    wait->rows_hash = rows_hash;
    return true;
}

/* True if a prefetch has met a bad row among the misses, which are then removed. The request starts over later. */
static bool awaits_mend(struct node *n, struct replica *r, struct prefetch_wait *wait, struct prefetch_list *list,
                        size_t before)
{
    if (!mender_delays(n, r, bytes_from(buf_bytes(&list->rows), before)))
        return false;
    list->rows.len = before;
    wait->attempts = 0;
    return true;
}

/* ---- entries ---- */

/* Adds the misses of the following entries, and stops before the first large transaction. This function runs at every
 * miss, and would probe all lines of that transaction each time. The prefetch ignores the effects of earlier queued
 * entries, so it may read too much or too little. */
static void add_following(struct node *n, struct replica *r, const struct raft_entry *entries, unsigned count)
{
    struct prefetch_list *list = r->prefetch.queues[PREFETCH_ENTRIES].lists;
    for (unsigned i = 0; i < MIN(count, AHEAD_MAX) && !is_full(list, PREFETCH_ENTRIES); i++) {
        struct kv_command c;
        arena_reset(&n->arena);
        if (entries[i].kind != RAFT_COMMAND || kv_command_decode(blob_bytes(entries[i].payload), &n->arena, &c))
            continue;
        if (c.kind == KV_REQUEST && txn_is_large(&c.request))
            return;
        kv_is_cached(r->kv, &c, 0, &list->rows);
    }
}

bool prefetch_entry(struct node *n, struct replica *r, const struct kv_command *c, const struct raft_entry *e,
                    unsigned behind)
{
    struct prefetch_queue *queue = &r->prefetch.queues[PREFETCH_ENTRIES];
    struct prefetch_list *list = queue->lists;
    size_t before = list->rows.len;
    if (e->index != r->prefetch.entry_index)
        r->prefetch.entry.attempts = 0;
    r->prefetch.entry_index = e->index;
    if (kv_is_cached(r->kv, c, r->prefetch.entry.attempts, &list->rows))
        return false;
    if (!MUTANT(entry_awaits_no_mend) && awaits_mend(n, r, &r->prefetch.entry, list, before)) {
        mender_hold_apply(r);
        return true;
    }
    if (!count_attempt(&r->prefetch.entry, list, before))
        return false;
    r->prefetch.entry.job = job_of(n, queue, list);
    add_following(n, r, e + 1, behind);
    return true;
}

/* ---- reads ---- */

enum rgkv_err prefetch_read_keys(struct node *n, struct replica *r, const struct kv_request *q,
                                 struct kv_reply *ret_reply, struct buf *misses)
{
    return misses ? kv_read_now(r->kv, q, &n->scratch, ret_reply, misses) : kv_read(r->kv, q, &n->scratch, ret_reply);
}

/* The table names the file, if it can. A table that a full disk has closed fails without a fault of that disk. */
static enum rgkv_err noted(struct node *n, struct replica *r, enum rgkv_err err)
{
    if (!err)
        return RGKV_OK;
    const struct bad_row *bad = mender_collect(n, r);
    disk_watch_table(n, r);
    if (bad)
        return bad->state == BAD_ROW_LOST ? RGKV_DAMAGED : RGKV_IO;
    if (err == RGKV_DAMAGED || !replica_disk_full(n, r))
        disk_watch_error(n, r, err, "a read failed");
    return err == RGKV_NO_MEMORY ? RGKV_IO : err; /* After IO a client asks again. */
}

enum rgkv_err prefetch_read(struct node *n, struct replica *r, prefetch_reader *reader, const struct kv_request *q,
                            struct prefetch_wait *wait, struct kv_reply *ret_reply)
{
    struct prefetch_queue *queue = &r->prefetch.queues[PREFETCH_READS];
    struct prefetch_list *list = list_for_read(queue);
    size_t before = list->rows.len;
    if (is_full(list, PREFETCH_READS)) {
        wait->job = ANY_JOB;
        return RGKV_PENDING;
    }
    enum rgkv_err err = reader(n, r, q, ret_reply, &list->rows);
    if (err != RGKV_PENDING)
        return noted(n, r, err);
    if (awaits_mend(n, r, wait, list, before)) {
        wait->job = ANY_JOB;
        return err;
    }
    if (!count_attempt(wait, list, before))
        return noted(n, r, reader(n, r, q, ret_reply, NULL));
    wait->job = job_of(n, queue, list);
    list->fetches |= q && kv_op_reads(q->op);
    return err;
}

enum rgkv_err prefetch_run(struct node *n, struct replica *r, prefetch_task *task, void *arg,
                           struct prefetch_wait *wait)
{
    struct prefetch_queue *queue = &r->prefetch.queues[PREFETCH_READS];
    struct prefetch_list *list = list_for_read(queue);
    size_t before = list->rows.len;
    if (wait->job)
        return RGKV_PENDING;
    enum rgkv_err err = task(arg, &list->rows);
    if (err == RGKV_PENDING && count_attempt(wait, list, before)) {
        wait->job = job_of(n, queue, list);
        return err;
    }
    *wait = (struct prefetch_wait){0};
    return noted(n, r, err == RGKV_PENDING ? task(arg, NULL) : err);
}

void prefetch_wake(struct prefetch_wait *wait, uint64_t job)
{
    if (wait->job == job || wait->job == ANY_JOB)
        wait->job = 0;
}

/* ---- jobs ---- */

static unsigned jobs_of(const struct node *n, enum prefetch_kind kind)
{
    unsigned jobs = 0;
    for (unsigned i = 0; i < n->n_replicas; i++)
        jobs += n->replicas[i]->prefetch.queues[kind].in_flight;
    return jobs;
}

/* The replica whose job has waited longest, or NULL if no job may start. */
static struct replica *next_replica(const struct node *n, enum prefetch_kind kind)
{
    struct replica *next = NULL;
    for (unsigned i = 0; i < n->n_replicas; i++) {
        struct replica *r = n->replicas[i];
        const struct prefetch_queue *queue = &r->prefetch.queues[kind];
        if (queue->waiting && r->state == REPLICA_RUNNING && queue->in_flight < limits[kind].replica_jobs &&
            (!next || queue->lists->job < next->prefetch.queues[kind].lists->job))
            next = r;
    }
    return next && jobs_of(n, kind) < limits[kind].node_jobs ? next : NULL;
}

static void start(struct node *n, struct replica *r, enum prefetch_kind kind)
{
    struct prefetch_queue *queue = &r->prefetch.queues[kind];
    struct prefetch_list *list = queue->lists;
    struct node_effect e = {.kind = NODE_PREFETCH, .replica = r->id, .number = list->job, .from = list->rows};
    e.fetches = list->fetches && r->kv;
    if (e.fetches)
        fetched_expect(kv_fetched(r->kv), list->job);
    out_effect(&n->out, &e);
    queue->waiting--;
    memmove(list, list + 1, queue->waiting * sizeof(*list));
    list[queue->waiting] = (struct prefetch_list){0};
    queue->in_flight++;
}

void prefetch_start(struct node *n)
{
    for (unsigned i = 0; i < n->n_replicas; i++)
        if (n->replicas[i]->kv && !n->replicas[i]->reads.deferred)
            fetched_drop_arrived(kv_fetched(n->replicas[i]->kv));
    for (unsigned k = 0; k < PREFETCH_KINDS; k++)
        for (struct replica *r; (r = next_replica(n, k));)
            start(n, r, k);
}

void prefetch_done(struct replica *r, uint64_t job, struct buf *fetched)
{
    struct prefetch *p = &r->prefetch;
    bool entries = p->entry.job == job;
    p->queues[entries ? PREFETCH_ENTRIES : PREFETCH_READS].in_flight--;
    if (entries)
        p->entry.job = 0;
    else if (r->kv)
        fetched_arrived(kv_fetched(r->kv), job, fetched);
}

void prefetch_release(struct replica *r)
{
    for (unsigned k = 0; k < PREFETCH_KINDS; k++)
        for (unsigned i = 0; i < ARRAY_LEN(r->prefetch.queues[k].lists); i++)
            buf_release(&r->prefetch.queues[k].lists[i].rows);
}
