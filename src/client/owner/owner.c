#include "client/owner/owner.h"

#include "client/call_list.h"
#include "kv/lifetime.h"
#include "kv/lock/protocol.h"

static_assert(OWNER_RENEW_US + 3 * OWNER_TIMEOUT_US < LEASE_EXPIRY_US, "a session outlives two failed renewals");

struct owned_shard {
    uint64_t token_max; /* The session's token is at most this. 0: the mount knows of no session. */
    bool has_files;
    uint64_t last_id; /* The newest request when this was learnt. Only replies to later ones are newer. */
    bool closed;
};

struct owner {
    const struct client *engine;
    bool armed, stopping;
    uint64_t round_us;          /* Time of the next renewals. UINT64_MAX: there are no more. */
    struct owned_shard *shards; /* NULL until it is needed. */
    uint32_t nshards;
    struct call_list calls;
    struct buf data; /* Of the last request. */
};

struct owner *owner_new(const struct client *engine)
{
    struct owner *o = mem_zalloc(sizeof *o);
    o->engine = engine;
    return o;
}

void owner_free(struct owner *o)
{
    mem_free(o->shards);
    mem_free(o->calls.at);
    buf_release(&o->data);
    mem_free(o);
}

/* NULL: the cluster has no such shard. */
static struct owned_shard *shard_of(struct owner *o, uint32_t shard)
{
    const struct ctrl_view *view = client_view(o->engine);
    if (!o->shards && view) {
        o->nshards = view->nshards;
        o->shards = mem_zalloc(o->nshards * sizeof *o->shards);
    }
    return o->shards && shard < o->nshards ? &o->shards[shard] : NULL;
}

void owner_arm(struct owner *o) { o->armed = true; }
bool owner_is_armed(const struct owner *o) { return o->armed; }

/* The request opened the session at the latest. The lowest bound stays, because it reveals the loss of the oldest
 * file. Replies may come in any order. */
void owner_note_file(struct owner *o, uint32_t shard, uint64_t version)
{
    struct owned_shard *s = shard_of(o, shard);
    if (!s)
        return;
    s->token_max = s->has_files ? MIN(s->token_max, version) : version;
    s->has_files = true;
    s->last_id = o->calls.last_id;
}

/* A last round of renewals finds the sessions. */
void owner_stop(struct owner *o)
{
    o->stopping = true;
    o->round_us = 0;
}

bool owner_has_stopped(const struct owner *o) { return !o->armed || (o->round_us == UINT64_MAX && !o->calls.n); }

/* ---- requests ---- */

/* The last round cannot rely on an earlier renewal, which may be older than the newest session. */
static bool is_renewing(const struct owner *o, uint64_t gid)
{
    for (unsigned i = 0; i < o->calls.n; i++)
        if (o->calls.at[i].gid == gid && !(o->stopping && o->calls.at[i].sent))
            return true;
    return false;
}

static void round_begin(struct owner *o, uint64_t now_us)
{
    const struct ctrl_view *view = client_view(o->engine);
    o->round_us = o->stopping ? UINT64_MAX : now_us + OWNER_RENEW_US;
    for (uint32_t shard = 0; view && shard < view->nshards; shard++) {
        uint64_t gid = view->shards[shard].holder;
        if (gid && !is_renewing(o, gid))
            call_list_add(&o->calls, (struct listed_call){.op = KV_OWNER_RENEW, .gid = gid, .shard = shard});
    }
}

static struct kv_request request_of(struct owner *o, const struct listed_call *call)
{
    buf_clear(&o->data);
    if (call->op == KV_LOCK_CLOSE)
        lock_target_put(&o->data, &(struct lock_target){.client = client_id(o->engine), .token = call->token});
    return (struct kv_request){.op = call->op, .shard = call->shard, .data = buf_bytes(&o->data)};
}

bool owner_next(struct owner *o, uint64_t now_us, struct owner_request *ret_r)
{
    if (now_us >= owner_deadline_us(o))
        round_begin(o, now_us);
    const struct listed_call *call = call_list_send(&o->calls);
    if (call)
        *ret_r = (struct owner_request){call->id, request_of(o, call)};
    return call;
}

uint64_t owner_deadline_us(const struct owner *o) { return o->armed ? o->round_us : UINT64_MAX; }

/* ---- replies ---- */

/* True: files are lost. */
static bool status_take(struct owner *o, uint64_t id, const struct owner_status *status)
{
    struct owned_shard *s = shard_of(o, status->shard);
    if (s && o->stopping && status->token && !s->closed) {
        s->closed = true;
        call_list_add(&o->calls,
                      (struct listed_call){.op = KV_LOCK_CLOSE, .token = status->token, .shard = status->shard});
    }
    if (!s || o->stopping || id <= s->last_id)
        return false;
    bool lost = s->has_files && (!status->token || status->token > s->token_max);
    *s = (struct owned_shard){.token_max = status->token, .has_files = status->has_files, .last_id = o->calls.last_id};
    return lost;
}

bool owner_replied(struct owner *o, uint64_t id, const struct client_effect *done)
{
    struct owner_status status;
    bool lost = false;
    if (call_list_take(&o->calls, id).op == KV_LOCK_CLOSE || done->err)
        return false;
    for (struct reader r = reader_of(done->reply->data); owner_status_next(&r, &status);)
        lost |= status_take(o, id, &status);
    return lost;
}

/* ---- upgrades in place ---- */

static void owned_shard_archive(struct archive *a, struct owned_shard *s)
{
    ARCHIVE_NUMBER(a, 1, s->token_max);
    ARCHIVE_NUMBER(a, 2, s->has_files);
}

void owner_archive(struct archive *a, struct owner *o)
{
    ARCHIVE_NUMBER(a, 1, o->armed);
    ARCHIVE_VECTOR(a, 2, owned_shard_archive, o->shards, o->nshards);
}
