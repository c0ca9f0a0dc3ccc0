/* A thread of the pool reads uncached rows while the entry or read that needs them waits. So the disk delays no
 * heartbeat, no vote and no other group. A prefetch decides nothing: the row is later found in the table's cache, or
 * read again.
 *
 *     the next entry to apply, and those after it ─┐                               ┌─▶ apply continues
 *                                                  ├─ miss lists ─▶ NODE_PREFETCH ─┤
 *     reads that could be served                  ─┘                               └─▶ these reads are repeated
 *
 * One row leads to others (a directory to its child, a meta row to data rows), so a request may need several attempts.
 * The loop reads rows itself, and may wait for the disk, in these cases:
 *
 *   - The cache does not keep the rows: a request misses the same rows twice, or has made ATTEMPTS_MAX attempts.
 *   - Too many entries wait to be applied (apply_must_go_on in apply.c).
 *   - The rows are not on a miss list (kv/cold.c). tests/sim/cache.c fails a run for any but these:
 *       - rows of the controller
 *       - rows of a moving shard, and the old values of those that change during the move
 *       - rows of the steps of a cross-shard rename, including the file that is sent
 *       - rows below a directory that the same transaction makes
 *       - rows to which only the earlier changes of the same batch of a volume lead
 *       - rows of the garbage collection that its probe leaves out
 *       - the ancestors of a renamed directory's target; before FORMAT_DIR_PREFIXES, everything below the directory */
#include "base/secret_hash.h"
#include "node/internal.h"

#define JOBS_MAX 4u         /* For one node. These and the long jobs must leave threads of the pool for the logs. */
#define JOBS_OF_KIND_MAX 3u /* Entries must not starve reads, nor reads entries. */
#define JOB_BYTES 4096u     /* Size of one miss list: about 100 rows. */
#define AHEAD_MAX 64u       /* Entries after the waiting one whose rows are prefetched with it. */
#define ATTEMPTS_MAX 32u
#define ANY_JOB UINT64_MAX /* The read waits for room in the list, which the end of any job may bring. */

static const unsigned jobs_max[PREFETCH_KINDS] = {[PREFETCH_ENTRIES] = 1, [PREFETCH_READS] = 2};

static uint64_t job_of(struct node *n, struct prefetch_list *list)
{
    if (!list->job)
        list->job = ++n->next_job;
    return list->job;
}

static bool is_full(const struct prefetch_list *list) { return list->rows.len >= JOB_BYTES; }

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

/* ---- entries ---- */

/* The prefetch ignores the effects of earlier queued entries, so it may read too much or too little. */
static void add_following(struct node *n, struct replica *r, const struct raft_entry *entries, unsigned count)
{
    struct prefetch_list *list = &r->prefetch.lists[PREFETCH_ENTRIES];
    for (unsigned i = 0; i < MIN(count, AHEAD_MAX) && !is_full(list); i++) {
        struct kv_command c;
        arena_reset(&n->arena);
        if (entries[i].kind == RAFT_COMMAND && !kv_command_decode(blob_bytes(entries[i].payload), &n->arena, &c))
            kv_is_cached(r->kv, &c, 0, &list->rows);
    }
}

bool prefetch_entry(struct node *n, struct replica *r, const struct kv_command *c, const struct raft_entry *e,
                    unsigned behind)
{
    struct prefetch_list *list = &r->prefetch.lists[PREFETCH_ENTRIES];
    size_t before = list->rows.len;
    if (e->index != r->prefetch.entry_index)
        r->prefetch.entry.attempts = 0;
    r->prefetch.entry_index = e->index;
    if (kv_is_cached(r->kv, c, r->prefetch.entry.attempts, &list->rows) ||
        !count_attempt(&r->prefetch.entry, list, before))
        return false;
    r->prefetch.entry.job = job_of(n, list);
    add_following(n, r, e + 1, behind);
    return true;
}

/* ---- reads ---- */

enum rgkv_err prefetch_read(struct node *n, struct replica *r, prefetch_reader *reader, const struct kv_request *q,
                            struct prefetch_wait *wait, struct kv_reply *ret_reply)
{
    struct prefetch_list *list = &r->prefetch.lists[PREFETCH_READS];
    size_t before = list->rows.len;
    if (is_full(list)) {
        wait->job = ANY_JOB;
        return RGKV_PENDING;
    }
    enum rgkv_err err = reader(n, r, q, ret_reply, &list->rows);
    if (err != RGKV_PENDING)
        return err;
    if (!count_attempt(wait, list, before))
        return reader(n, r, q, ret_reply, NULL);
    wait->job = job_of(n, list);
    return err;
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
        jobs += n->replicas[i]->prefetch.lists[kind].in_flight;
    return jobs;
}

static bool may_start(const struct node *n, const struct replica *r, enum prefetch_kind kind)
{
    unsigned jobs = 0;
    if (r->state != REPLICA_RUNNING || !r->prefetch.lists[kind].job ||
        r->prefetch.lists[kind].in_flight >= jobs_max[kind])
        return false; /* This is the common case, and it needs no counting. */
    for (unsigned k = 0; k < PREFETCH_KINDS; k++)
        jobs += jobs_of(n, k);
    return jobs < JOBS_MAX && jobs_of(n, kind) < JOBS_OF_KIND_MAX;
}

static void start(struct node *n, struct replica *r, enum prefetch_kind kind)
{
    struct prefetch_list *list = &r->prefetch.lists[kind];
    out_effect(&n->out,
               &(struct node_effect){.kind = NODE_PREFETCH, .replica = r->id, .number = list->job, .from = list->rows});
    list->rows = (struct buf){0};
    list->job = 0;
    list->in_flight++;
}

/* Entries come before reads, and the first replica rotates. */
void prefetch_start(struct node *n)
{
    n->prefetch_turn++;
    for (unsigned k = 0; k < PREFETCH_KINDS; k++)
        for (unsigned i = 0; i < n->n_replicas; i++) {
            struct replica *r = n->replicas[(n->prefetch_turn + i) % n->n_replicas];
            if (may_start(n, r, k))
                start(n, r, k);
        }
}

void prefetch_done(struct prefetch *p, uint64_t job)
{
    bool entries = p->entry.job == job;
    p->lists[entries ? PREFETCH_ENTRIES : PREFETCH_READS].in_flight--;
    if (entries)
        p->entry.job = 0;
}

void prefetch_release(struct replica *r)
{
    for (unsigned k = 0; k < PREFETCH_KINDS; k++)
        buf_release(&r->prefetch.lists[k].rows);
}
