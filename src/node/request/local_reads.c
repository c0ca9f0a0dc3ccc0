/* Local reads wait among the confirmed reads of their replica, so they are tried after each run of entries, and share
 * the limits of a turn. The state may change while a read waits for the disk, so each attempt checks again. */
#include "node/request/local_reads.h"

#include "base/mutant.h"
#include "kv/lock/state.h"
#include "node/core/list_guard.h"
#include "node/internal.h"
#include "rows/extent_map.h"

#define LAG_WAIT_US 20000u
#define WAITING_MAX 4096u /* Waiting reads of all kinds. Further local reads get BUSY, and go to the leader. */

struct local_read {
    struct read_wait wait;
    struct prefetch_wait prefetch;
    struct kv_request request; /* Its keys and its fence point into `keys`. It has no other data. */
    struct buf keys;
};

/* ---- the rule ---- */

enum verdict { VERDICT_SERVES, VERDICT_LAGS, VERDICT_REFUSES };

/* A restarted node refuses local reads until it has a view, so a restart cannot hide the member's `unsound` flag. */
static bool is_sound(const struct node *n, const struct replica *r)
{
    const struct ctrl_group *g = ctrl_view_group(&n->view, r->desc.gid);
    const struct ctrl_member *m = g ? ctrl_member_find(g->members, g->n, r->desc.member) : NULL;
    return m && (!m->unsound || MUTANT(local_unsound)) && !r->desc.old;
}

static bool keeps_table(const struct replica *r) { return r->rebuild.phase == REBUILD_NONE; }

/* Checks that the replica has applied the named version, which is a revision of the shard. serve() checks the file. */
static enum verdict verdict_of_version(const struct replica *r, const struct kv_request *q)
{
    struct kv_shard_status shard;
    kv_shard_status(r->kv, q->shard, &shard);
    return shard.revision >= q->local.version ? VERDICT_SERVES : VERDICT_LAGS;
}

static enum verdict verdict_of(const struct node *n, const struct replica *r, const struct kv_request *q)
{
    if (!is_sound(n, r) || !keeps_table(r) || !replica_has_floor(r) || !replica_serves_shard(r, q->shard))
        return VERDICT_REFUSES;
    if (q->local.version)
        return verdict_of_version(r, q);
    const struct lock_session *s = kv_lock_session(r->kv, q->shard, q->local.token);
    if (!s || !session_owns_volume(s))
        return MUTANT(local_tokenless) ? VERDICT_SERVES : VERDICT_REFUSES;
    if (s->client != q->client && !MUTANT(local_any_client))
        return VERDICT_REFUSES;
    return kv_volume_stored_batch(s) >= q->local.batch || MUTANT(local_lagging) ? VERDICT_SERVES : VERDICT_LAGS;
}

struct table *local_reads_table(struct node *n, uint64_t gid, uint64_t member)
{
    const struct replica *r = node_group(n, gid);
    return r && r->kv && r->desc.member == member && is_sound(n, r) && keeps_table(r) ? r->table : NULL;
}

/* ---- waiting ---- */

static struct local_read *read_of(struct pending *p) { return CONTAINER_OF(p, local_read, wait.pending); }

static void release(struct replica *r, struct pending *p) { buf_release(&read_of(p)->keys); }

static void refuse(struct node *n, struct replica *r, struct pending *p)
{
    replica_refuse(n, NULL, p->conn, p->request_id, RGKV_NOT_LEADER);
}

/* Without `misses` a read could block the loop on the disk, so the reply is then a map without pieces (V17). */
static enum rgkv_err read_map(struct node *n, struct replica *r, const struct kv_request *q, struct kv_reply *ret_reply,
                              struct buf *misses)
{
    buf_clear(&n->scratch);
    map_source_put(&n->scratch, (struct map_source){r->desc.gid, r->desc.member});
    *ret_reply = (struct kv_reply){0};
    enum rgkv_err err = misses ? prefetch_read_keys(n, r, q, ret_reply, misses) : RGKV_OK;
    ret_reply->data = buf_bytes(&n->scratch);
    return err;
}

/* True if the reply shows exactly the named version. KV_IF_VERSION also accepts a file that has only grown since, but
 * the recalls for that append may still be running (P44), so only the leader may show the appended bytes. */
static bool shows_named_version(const struct kv_request *q, const struct kv_reply *reply)
{
    return !q->local.version || reply->attr.version == q->local.version || MUTANT(local_newer_version);
}

/* False: the read waits for the disk. */
static bool serve(struct node *n, struct replica *r, struct local_read *l)
{
    struct msg m;
    m.kind = MSG_KV_REPLY;
    buf_clear(&n->scratch);
    prefetch_reader *reader = l->request.flags & KV_MAP && !l->request.length ? read_map : prefetch_read_keys;
    enum rgkv_err err = prefetch_read(n, r, reader, &l->request, &l->prefetch, &m.kv_reply);
    if (err == RGKV_PENDING)
        return false;
    if (!err && !m.kv_reply.err && !shows_named_version(&l->request, &m.kv_reply))
        err = RGKV_STALE;
    /* The leader refuses a read of a held file, and the client repeats it as an ordinary read, which waits. A follower
     * serves the read, because it cannot tell whether the hold has ended. */
    if (!err && holds_are_known(r) && holds_delay_read(r, &l->request, &m.kv_reply).number)
        err = RGKV_BUSY;
    if (err)
        m.kv_reply = (struct kv_reply){.err = err};
    if (!m.kv_reply.err)
        metrics_count_local_read(n);
    metrics_count_read(n, &l->request, &m.kv_reply);
    node_reply(n, l->wait.pending.conn, l->wait.pending.request_id, &m);
    return true;
}

static bool try_reply(struct node *n, struct replica *r, struct pending *p)
{
    struct local_read *l = read_of(p);
    if (l->prefetch.job)
        return false;
    enum verdict verdict = verdict_of(n, r, &l->request);
    if (verdict == VERDICT_SERVES)
        return !reads_must_wait(n, r, &l->wait) && serve(n, r, l);
    if (verdict == VERDICT_LAGS && n->now_us < p->deadline_us)
        return false;
    if (verdict == VERDICT_LAGS) /* BUSY, because a refusal would make the client drop its maps. */
        replica_refuse(n, NULL, p->conn, p->request_id, RGKV_BUSY);
    else
        refuse(n, r, p);
    return true;
}

static const struct pending_kind kind = {sizeof(struct local_read), try_reply, release, refuse};

/* Copies the request. If it names a version, the copy is an ordinary read of that version. */
static void copy_request(struct local_read *l, const struct kv_request *received, uint32_t nshards)
{
    struct kv_request *q = &l->request;
    struct buf translated[2] = {0};
    *q = *received;
    list_guard_translate(q, nshards, translated);
    buf_put(&l->keys, q->key);
    buf_put(&l->keys, q->key2);
    buf_put(&l->keys, q->fence);
    buf_release(&translated[0]);
    buf_release(&translated[1]);
    struct reader copies = reader_of(buf_bytes(&l->keys));
    q->key = read_bytes(&copies, q->key.len);
    q->key2 = read_bytes(&copies, q->key2.len);
    q->fence = copies.rest;
    q->n_ranges = 0;
    q->ranges = NULL;
    if (q->local.version && !MUTANT(local_newer_version)) {
        q->flags |= KV_IF_VERSION;
        q->version = q->local.version;
    }
}

enum rgkv_err local_reads_add(struct node *n, struct replica *r, uint64_t conn, const struct msg *m)
{
    const struct kv_request *q = &m->kv_request.request;
    enum rgkv_err err = r && r->kv ? kv_request_check(q, kv_nshards(r->kv)) : RGKV_NOT_LEADER;
    if (err)
        return err;
    enum verdict verdict = verdict_of(n, r, q);
    if (verdict == VERDICT_REFUSES)
        return RGKV_NOT_LEADER;
    if (reads_count(&r->reads) >= WAITING_MAX)
        return RGKV_BUSY;
    struct local_read *l = pending_add(n, r, &r->reads.confirmed, &kind, conn, m->id);
    copy_request(l, q, kv_nshards(r->kv));
    if (replica_is_leader(r))
        stopwatch_start(&n->metrics.stopwatch, conn, m->id, q->op, n->now_us);
    if (verdict == VERDICT_SERVES) {
        reads_resume(&r->reads);
        return RGKV_OK;
    }
    pending_set_deadline(n, &l->wait.pending, n->now_us + LAG_WAIT_US);
    if (!MUTANT(commit_unwanted))
        replica_step(n, r, &(struct raft_input){.kind = RAFT_WANT_COMMIT});
    return RGKV_OK;
}

void local_reads_prefetched(struct replica *r, uint64_t job)
{
    for (struct pending *p = r->reads.confirmed.first; p; p = p->next)
        if (p->kind == &kind)
            prefetch_wake(&read_of(p)->prefetch, job);
}
