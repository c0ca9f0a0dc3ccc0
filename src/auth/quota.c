#include "auth/quota.h"

#include "base/mutant.h"
#include "kv/open_uploads.h"
#include "kv/txn/txn.h"

#define STALE_US 10000000u  /* Other mounts may have changed the directory after this time. */
#define CURRENT_US 1000000u /* A count up to this age may refuse a request without a new count. */
#define PAUSE_FACTOR 4u     /* Pause after each count, in multiples of its duration. */
#define REQUEST_US 200000u  /* A request of a count that takes longer has waited, for example for a quorum. */
#define WAITER_US 5000000u  /* A waiting request has been repeated, or given up, after this time. */
#define WAITERS_MAX 1024u   /* Further requests do not wait. */
#define UPLOADS_MAX 4096u

void quota_release(struct quota *q)
{
    mem_free(q->uploads);
    mem_free(q->waiters);
    *q = (struct quota){0};
}

uint64_t quota_used(const struct quota *q) { return q->used + q->added; }

/* ---- counts ---- */

void quota_begin(struct quota *q, bool urgent, uint64_t now_us)
{
    q->count.runs = true;
    q->count.urgent = urgent;
    q->count.disturbed = q->count.obsolete = false;
    q->count.added = q->count.credit = q->count.stalled_us = 0;
    q->freed = false;
    q->began_us = q->count.replied_us = now_us;
}

/* The pause limits the load that counts cause. An outage must not lengthen it, since an estimate decides meanwhile. */
void quota_replied(struct quota *q, uint64_t now_us)
{
    uint64_t took_us = now_us - q->count.replied_us;
    q->count.stalled_us += took_us - MIN(took_us, REQUEST_US);
    q->count.replied_us = now_us;
}

static void end(struct quota *q, uint64_t now_us)
{
    q->count.runs = false;
    q->counted_us = now_us;
    q->took_us = q->count.obsolete ? 0 : now_us - q->began_us - q->count.stalled_us;
}

void quota_failed(struct quota *q, uint64_t now_us)
{
    end(q, now_us);
    q->freed = true; /* The old result must not refuse anything. */
}

void quota_counted(struct quota *q, uint64_t bytes, uint64_t now_us)
{
    if (q->count.obsolete || (q->count.disturbed && bytes + q->count.added < quota_used(q))) {
        quota_failed(q, now_us);
        return;
    }
    end(q, now_us);
    q->known = true;
    q->freed |= q->count.disturbed;
    q->used = bytes;
    q->added = MUTANT(count_loses_writes) ? 0 : q->count.added;
    q->credit = q->count.credit;
}

void quota_forget(struct quota *q)
{
    q->count.obsolete = q->count.runs;
    q->known = MUTANT(account_kept) && q->known;
    if (!q->known)
        q->used = q->added = q->credit = 0;
    q->unsettled_index = q->took_us = 0;
}

static bool pauses(const struct quota *q, uint64_t now_us)
{
    return q->count.runs || now_us - q->counted_us < PAUSE_FACTOR * q->took_us;
}

bool quota_stale(const struct quota *q, uint64_t now_us)
{
    return !pauses(q, now_us) && (!q->known || q->freed || q->added || now_us - q->counted_us > STALE_US);
}

static bool may_refuse(const struct quota *q, uint64_t now_us)
{
    return !q->count.runs && !q->freed && now_us - q->counted_us <= MAX(CURRENT_US, (PAUSE_FACTOR + 1) * q->took_us);
}

/* Returns the time at which the request first had to wait, or 0 if too many others wait. */
static uint64_t waiting_since(struct quota *q, const struct kv_request *r, uint64_t now_us)
{
    for (unsigned i = q->n_waiters; i-- > 0;) {
        const struct quota_waiter *w = &q->waiters[i];
        if (now_us - w->since_us > WAITER_US)
            q->waiters[i] = q->waiters[--q->n_waiters];
        else if (w->client == r->client && w->seq == r->seq)
            return w->since_us;
    }
    if (q->n_waiters == WAITERS_MAX)
        return 0;
    ARRAY_RESERVE_ONE(q->waiters, q->n_waiters, q->waiters_room);
    q->waiters[q->n_waiters++] = (struct quota_waiter){r->client, r->seq, now_us};
    return now_us;
}

/* The request needs a count. False: it must do without, since it has waited enough or no result is near. */
static bool may_wait(struct quota *q, const struct kv_request *r, uint64_t now_us)
{
    bool slow = q->count.runs ? now_us - q->began_us >= USAGE_WAIT_US : pauses(q, now_us + USAGE_WAIT_US);
    return !slow && now_us - waiting_since(q, r, now_us) < USAGE_WAIT_US;
}

static enum quota_verdict count_soon(const struct quota *q, uint64_t now_us)
{
    return pauses(q, now_us) ? QUOTA_WAIT : QUOTA_COUNT;
}

/* ---- uploads ---- */

/* The upload that a request extends, commits or drops. NULL: none. */
static struct quota_upload *upload_of(const struct quota *q, const struct kv_request *r)
{
    if (!(r->flags & KV_UPLOADED) && r->op != KV_UPLOAD_WRITE && r->op != KV_UPLOAD_DROP)
        return NULL;
    for (unsigned i = 0; i < q->n_uploads; i++)
        if (q->uploads[i].id == r->upload.id && q->uploads[i].client == r->client)
            return &q->uploads[i];
    return NULL;
}

/* Forgets the uploads that the state machine has collected, and returns the bytes of the others. */
static uint64_t uploads_expire(struct quota *q, const struct quota_leader *w)
{
    uint64_t sum = 0;
    unsigned kept = 0;
    for (unsigned i = 0; i < q->n_uploads; i++) {
        if (w->now_us - q->uploads[i].at_us >= UPLOAD_KEPT_US)
            continue;
        sum += q->uploads[i].bytes;
        q->uploads[kept++] = q->uploads[i];
    }
    q->n_uploads = kept;
    return sum;
}

static uint64_t ranges_end(const struct kv_request *r)
{
    uint64_t last = r->flags & KV_TRUNCATE ? r->new_size : r->flags & KV_GROW ? r->span.to : 0;
    for (unsigned i = 0; i < r->n_ranges; i++)
        last = MAX(last, r->ranges[i].offset + r->ranges[i].len);
    return last;
}

/* The size of the upload after this piece. A second copy of a piece adds nothing. */
static uint64_t upload_size(const struct quota *q, const struct kv_request *piece)
{
    const struct quota_upload *s = upload_of(q, piece);
    return MAX(s ? s->bytes : 0, ranges_end(piece));
}

/* Returns the bytes that other uploads must free for the piece. If only a place in the list of uploads is lacking, it
 * returns 1, so that the eviction of any upload suffices. */
static uint64_t uploads_excess(struct quota *q, uint64_t max, const struct kv_request *piece,
                               const struct quota_leader *w)
{
    uint64_t all = uploads_expire(q, w);
    const struct quota_upload *s = upload_of(q, piece);
    all = all - (s ? s->bytes : 0) + upload_size(q, piece);
    return all > max ? all - max : !s && q->n_uploads == UPLOADS_MAX;
}

/* Evicts the largest idle upload, if the idle ones together can free `excess` bytes for the piece. */
static bool uploads_evict(struct quota *q, uint64_t excess, const struct kv_request *piece,
                          const struct quota_leader *w)
{
    const struct quota_upload *own = upload_of(q, piece);
    struct quota_upload *largest = NULL;
    uint64_t bytes = 0;
    ARRAY_FOR_EACH(struct quota_upload, u, q->uploads, q->n_uploads) {
        if (u == own || w->now_us - u->at_us < UPLOAD_IDLE_US)
            continue;
        bytes += u->bytes;
        if (!largest || u->bytes > largest->bytes)
            largest = u;
    }
    if (!largest || bytes < excess)
        return false;
    w->evict(w->arg, piece->shard, largest->id);
    *largest = q->uploads[--q->n_uploads];
    return true;
}

/* True if the piece should wait, because the uploads that are in doubt (kv/open_uploads.h) could free `excess` bytes.
 * It also renews the piece's own upload, which must not become idle during the wait. */
static bool uploads_await(struct quota *q, uint64_t excess, const struct kv_request *piece, uint64_t now_us)
{
    struct quota_upload *own = upload_of(q, piece);
    uint64_t since_us = waiting_since(q, piece, now_us), bytes = 0;
    if (own)
        own->at_us = now_us;
    ARRAY_FOR_EACH(const struct quota_upload, u, q->uploads, q->n_uploads)
        if (upload_is_in_doubt(u->at_us, u->client == piece->client ? 0 : since_us, now_us))
            bytes += u->bytes;
    return bytes >= excess;
}

/* Checks that all uploads together fit the limit with this piece. Returns FITS, WAIT or OVER. */
static enum quota_verdict uploads_check(struct quota *q, uint64_t max, const struct kv_request *piece,
                                        const struct quota_leader *w)
{
    uint64_t excess = uploads_excess(q, max, piece, w);
    while (excess && uploads_evict(q, excess, piece, w))
        excess = uploads_excess(q, max, piece, w);
    if (!excess)
        return QUOTA_FITS;
    return uploads_await(q, excess, piece, w->now_us) ? QUOTA_WAIT : QUOTA_OVER;
}

static void uploads_record(struct quota *q, const struct kv_request *r, uint64_t now_us)
{
    struct quota_upload *s = upload_of(q, r);
    if (r->op != KV_UPLOAD_WRITE) {
        if (s)
            *s = q->uploads[--q->n_uploads];
        return;
    }
    uint64_t bytes = upload_size(q, r);
    if (!s) {
        q->uploads = mem_realloc(q->uploads, (q->n_uploads + 1) * sizeof(*q->uploads));
        s = &q->uploads[q->n_uploads++];
    }
    *s = (struct quota_upload){.client = r->client, .id = r->upload.id, .bytes = bytes, .at_us = now_us};
}

/* ---- the cost of a request ---- */

struct cost {
    uint64_t most;  /* Growth if the file is missing when the request is applied. */
    uint64_t least; /* Growth if the file is as it is now. */
    uint64_t freed; /* Space that the request frees if its files are as they are now. */
    bool frees;     /* The request may shrink a file or take its name away. */
    bool moves;     /* The request may give a file another name. */
    bool by_number; /* The request can only change the file that was found, whatever happens to its name. */
};

static bool stat_key(const struct quota_leader *w, const struct kv_request *r, struct bytes key, uint64_t fs_snapshot,
                     struct kv_attr *ret_a)
{
    struct kv_request q = {.op = KV_STAT,
                           .shard = r->shard,
                           .key = key,
                           .flags = r->flags & (KV_IF_INO | KV_HERE | KV_FOLLOWS_REDIRECTS | KV_NAME_REDIRECTED)};
    q.flags |= r->flags & KV_NAMELESS ? KV_NAMELESS | KV_MUST_EXIST : 0;
    q.within = r->within;
    q.large = r->large;
    q.fs_snapshot = fs_snapshot;
    q.ino = r->flags & KV_IF_INO ? r->ino : 0;
    return w->stat(w->arg, &q, ret_a) && ret_a->type == KV_FILE && (!q.ino || q.ino == ret_a->ino);
}

static bool clone_size(const struct quota_leader *w, const struct kv_request *r, uint64_t *ret_bytes)
{
    const struct kv_request by_name = {.shard = r->shard,
                                       .within = r->within,
                                       .large = r->large,
                                       .flags = r->flags & (KV_FOLLOWS_REDIRECTS | KV_NAME_REDIRECTED)};
    struct kv_attr a;
    if (!stat_key(w, &by_name, r->key2, r->fs_snapshot, &a) || a.ino != r->clone.ino || a.version != r->clone.version)
        return false;
    *ret_bytes = kv_clones_prefix(r) ? MIN(a.size, r->new_size) : a.size;
    return true;
}

/* The length that the request gives the file, or adds to it. False: unknown. */
static bool length_of(const struct quota *q, const struct kv_request *r, const struct quota_leader *w,
                      uint64_t *ret_bytes)
{
    if (r->flags & KV_CLONE)
        return clone_size(w, r, ret_bytes);
    struct kv_attr a;
    if (r->op == KV_HARD_LINK && r->flags & KV_NAMELESS) /* No count has seen that file. */
        *ret_bytes = stat_key(w, r, r->key, 0, &a) ? a.size : 0;
    else if (kv_op_info(r->op)->quota == KV_QUOTA_PATCH)
        *ret_bytes = r->op == KV_UPLOAD_WRITE ? upload_size(q, r) : ranges_end(r);
    else
        *ret_bytes = r->flags & KV_UPLOADED ? r->upload.length : r->data.len;
    return true;
}

static struct cost cost_at_most(const struct kv_request *r, uint64_t length)
{
    enum kv_quota rule = kv_op_info(r->op)->quota;
    struct cost c = {.moves = kv_op_info(r->op)->keys == KV_KEYS_TWO};
    if (rule == KV_QUOTA_ADDS || rule == KV_QUOTA_PUTS)
        c.most = length + USAGE_NAME_BYTES;
    else if (rule == KV_QUOTA_PATCH)
        c.most = length;
    c.least = c.most;
    c.frees = rule == KV_QUOTA_PUTS || rule == KV_QUOTA_FREES || (rule == KV_QUOTA_PATCH && r->flags & KV_TRUNCATE);
    return c;
}

static uint64_t removal_frees(const struct kv_attr *a) { return USAGE_NAME_BYTES + (a->links > 1 ? 0 : a->size); }

static void cost_refine(struct cost *c, const struct kv_request *r, uint64_t length, const struct quota_leader *w)
{
    struct kv_attr a;
    if (r->op == KV_RMDIR)
        c->freed = USAGE_NAME_BYTES;
    if ((r->op == KV_DELETE || r->op == KV_RENAME) && stat_key(w, r, r->op == KV_DELETE ? r->key : r->key2, 0, &a))
        c->freed = removal_frees(&a);
    if (r->op != KV_PUT && r->op != KV_APPEND && r->op != KV_PATCH && r->op != KV_UPLOAD_WRITE)
        return;
    if (!stat_key(w, r, r->key, 0, &a))
        return;
    c->least = r->op == KV_APPEND ? length : length - MIN(length, a.size);
    c->freed = c->frees ? a.size - MIN(length, a.size) : 0;
    c->by_number = r->op != KV_APPEND && r->flags & KV_IF_INO;
}

/* ---- the cost of a transaction ---- */

/* The files that earlier lines have met. Such a file may live on under another name, so it gives no second credit. */
struct met_files {
    unsigned n;
    uint64_t inos[2 * TXN_LINES_MAX];
};

static bool meet_file(struct met_files *met, const struct quota_leader *w, const struct kv_request *r, struct bytes key,
                      struct kv_attr *ret_a)
{
    if (!stat_key(w, r, key, 0, ret_a))
        return false;
    for (unsigned i = 0; i < met->n; i++)
        if (met->inos[i] == ret_a->ino)
            return false;
    met->inos[met->n++] = ret_a->ino;
    return true;
}

/* The growth by one line if its files are as they are now. Negative: the line frees space. */
static int64_t line_growth(struct met_files *met, const struct quota_leader *w, const struct kv_request *r)
{
    struct kv_attr a;
    bool writes = r->op == KV_PUT || r->op == KV_APPEND;
    bool found = (writes || r->op == KV_DELETE || r->op == KV_RENAME) && meet_file(met, w, r, r->key, &a);
    if (r->op == KV_RENAME)
        found = meet_file(met, w, r, r->key2, &a);
    if (!found)
        return (int64_t)cost_at_most(r, r->data.len).most;
    if (writes)
        return (int64_t)r->data.len - (int64_t)(r->op == KV_PUT ? a.size : 0);
    return -(int64_t)removal_frees(&a);
}

struct txn_growth {
    uint64_t added, freed;
    uint32_t line_over; /* The first line with which `added` exceeds `room`, or 0. */
};

static struct txn_growth txn_growth(const struct kv_request *r, const struct quota_leader *w, uint64_t room)
{
    struct txn_growth sum = {0};
    struct met_files met = {0};
    struct txn t;
    struct txn_line line;
    for (bool valid = txn_parse(r->data, &t); valid && txn_next(&t.lines, &line);) {
        struct kv_request call = txn_line_request(r, &line);
        int64_t bytes = line_growth(&met, w, &call);
        sum.added += (uint64_t)MAX(bytes, 0);
        sum.freed += (uint64_t)MAX(-bytes, 0);
        if (sum.added > room && !sum.line_over)
            sum.line_over = line.number;
    }
    return sum;
}

static struct cost txn_cost_at_most(const struct kv_request *r)
{
    struct cost sum = {0};
    struct txn t;
    struct txn_line line;
    for (bool valid = txn_parse(r->data, &t); valid && txn_next(&t.lines, &line);) {
        struct kv_request call = txn_line_request(r, &line);
        struct cost c = cost_at_most(&call, call.data.len);
        sum.most += c.most;
        sum.frees |= c.frees;
        sum.moves |= c.moves;
    }
    sum.least = sum.most;
    return sum;
}

/* Space that goes from one name to another may hide from a count, as in a rename. */
static void txn_cost_refine(struct cost *c, const struct kv_request *r, const struct quota_leader *w)
{
    struct txn_growth g = txn_growth(r, w, UINT64_MAX);
    c->least = g.added - MIN(g.added, g.freed);
    c->freed = g.freed - MIN(g.added, g.freed);
    c->moves |= g.added && g.freed;
}

uint32_t quota_refused_line(const struct quota *q, uint64_t max, const struct kv_request *r,
                            const struct quota_leader *w)
{
    uint64_t room = max - MIN(max, q->used) + txn_growth(r, w, UINT64_MAX).freed;
    return txn_growth(r, w, room).line_over;
}

/* ---- the decision ---- */

/* An entry that is not applied yet may replace the file at the name. If the entry only shrinks the file, the account
 * still includes the old size, unless a count sees the new one. */
static uint64_t cost_now(const struct quota *q, const struct cost *c, const struct kv_request *r,
                         const struct quota_leader *w)
{
    bool settled = w->applied >= q->unsettled_index;
    return settled || r->op == KV_UPLOAD_WRITE || (c->by_number && !q->count.runs) ? c->least : c->most;
}

static bool waits_for_count(struct quota *q, const struct kv_request *r, const struct cost *c, uint64_t now_us)
{
    return c->moves && q->count.runs && q->count.urgent && may_wait(q, r, now_us);
}

static void admit(struct quota *q, const struct kv_request *r, const struct cost *c, uint64_t bytes,
                  const struct quota_leader *w)
{
    uint64_t credit = bytes - c->least + c->freed;
    uploads_record(q, r, w->now_us);
    if (r->op == KV_UPLOAD_WRITE)
        return;
    q->added += bytes;
    q->credit += credit;
    q->count.added += bytes;
    q->count.credit += credit;
    q->count.disturbed |= c->moves;
    q->freed |= c->frees;
    if (c->frees || c->moves)
        q->unsettled_index = w->last_index + 1;
}

static uint64_t estimate(const struct quota *q, uint64_t max)
{
    return quota_used(q) - (q->used > max ? 0 : MIN(q->credit, quota_used(q)));
}

static enum quota_verdict decide(struct quota *q, uint64_t max, const struct kv_request *r, const struct cost *c,
                                 uint64_t bytes, uint64_t now_us)
{
    if (q->known && (!bytes || quota_used(q) + bytes <= max || MUTANT(quota_unenforced)))
        return QUOTA_FITS;
    if (q->known && (!c->least || quota_used(q) + c->least <= max))
        return QUOTA_WAIT; /* The request fits when the log is applied. */
    if (q->known && may_refuse(q, now_us) && q->used + c->least > max)
        return QUOTA_OVER;
    if (may_wait(q, r, now_us))
        return count_soon(q, now_us);
    return !c->least || estimate(q, max) + c->least <= max ? QUOTA_SEEMS_TO_FIT : QUOTA_OVER;
}

enum quota_verdict quota_charge(struct quota *q, uint64_t max, const struct kv_request *r, const struct quota_leader *w)
{
    uint64_t length;
    if (r->acknowledged)
        max += MIN(OVERDRAFT_BYTES, UINT64_MAX - max);
    if (!length_of(q, r, w, &length))
        return QUOTA_STALE;
    struct cost c = r->op == KV_TXN ? txn_cost_at_most(r) : cost_at_most(r, length);
    if (r->op == KV_TXN)
        txn_cost_refine(&c, r, w);
    else
        cost_refine(&c, r, length, w);
    if (waits_for_count(q, r, &c, w->now_us))
        return QUOTA_WAIT;
    uint64_t bytes = cost_now(q, &c, r, w);
    enum quota_verdict verdict = c.most ? decide(q, max, r, &c, bytes, w->now_us) : QUOTA_FITS;
    if (verdict != QUOTA_FITS && verdict != QUOTA_SEEMS_TO_FIT)
        return verdict;
    /* This check is the last, so that no upload is evicted for a piece that is refused anyway. */
    enum quota_verdict together = r->op == KV_UPLOAD_WRITE ? uploads_check(q, max, r, w) : QUOTA_FITS;
    if (together != QUOTA_FITS)
        return together;
    admit(q, r, &c, bytes, w);
    return verdict;
}

bool quota_has_margin(const struct quota *q, uint64_t max)
{
    uint64_t used = quota_used(q);
    ARRAY_FOR_EACH(const struct quota_upload, u, q->uploads, q->n_uploads)
        used += u->bytes;
    return q->known && margin_of(max - MIN(used, max)) == MARGIN_BYTES_MAX;
}
