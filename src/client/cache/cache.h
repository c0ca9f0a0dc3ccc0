/* The cache as the client engine uses it (caching.h has the user's side). Pure. Calls run only downwards:
 *
 *     answer.c    answers reads from the entries
 *     absorb.c    suspends leases for own changes, and takes the facts of replies
 *     batches.c   decides which small files to prefetch
 *     streams.c   renewals and recalls
 *     resolve.c   finds the entries that a key leads through
 *     entries.c   names and attributes in bounded memory
 *     losses.c    the files whose attributes were lost
 *     pages.c     the contents of files */
#ifndef RGKV_CLIENT_CACHE_CACHE_H
#define RGKV_CLIENT_CACHE_CACHE_H

#include "base/archive.h"
#include "client/cache/caching.h"
#include "ctrl/ctrl.h"
#include "kv/cache/read_lease.h"
#include "kv/kv.h"

struct cache;
struct cache *cache_new(void); /* Switched off. */
void cache_free(struct cache *k);
void cache_configure(struct cache *k, const struct cache_options *o);
bool cache_is_idle(const struct cache *k);
void cache_archive(struct archive *a, struct cache *k); /* For client_archive: only the streams. */
struct cache_stats cache_stats(const struct cache *k);
void cache_reserve(struct cache *k, uint64_t bytes); /* The maps of extent reads take this part of the cache's size. */

/* ---- a request ---- */

/* True: *ret_r is what the cluster would reply now. Its data is `data`, which must be empty before. */
bool cache_answer(struct cache *k, const struct kv_request *q, uint64_t now_us, struct buf *data,
                  struct kv_reply *ret_r);

bool cache_knows_read(const struct kv_request *q); /* False for all that the cache leaves to the cluster. */
/* True for a listing of the root. The cache never answers it, but takes the attributes of its names. */
static inline bool cache_lists_root(const struct kv_request *q)
{
    return q->op == KV_LIST && !q->key.len && !q->fs_snapshot;
}
/* For a KV_GET by number. Returns the attributes of a version that a lease proves to have the newest bytes for that
 * read, or NULL. Own patches of other bytes may be in flight. The result is valid until the next input. */
const struct kv_attr *cache_attr_for_read(const struct cache *k, const struct kv_request *q, uint64_t now_us);

struct cache_ticket { /* All 0: the cache has no part in the request. */
    uint64_t began;   /* A logical time. */
    bool reads;
    bool was_sent;      /* A copy of the request was already considered for a batch. */
    uint64_t batch_dir; /* The directory of a KV_GET's batch, or 0. */
    struct lease_request lease;
    const struct kv_request *change; /* The request, if it suspends leases. */
    /* The names that `key` and `key2` change. `dir` is 0 unless only that name and the directory's times change. */
    struct changed_name {
        uint64_t dir;
        struct bytes name;
    } names[2];
    struct cache_ticket *prev, *next; /* In cache.changes, if it suspends leases. */
};
/* For a request that goes to the cluster. cache_finish must follow, and `q` and the ticket stay in place until then. */
void cache_begin(struct cache *k, const struct kv_request *q, struct cache_ticket *ret_t);
/* Starts the stream with a group for a read, if necessary. True: the stream is not confirmed yet, so the read would get
 * no leases now. */
bool cache_stream_is_starting(struct cache *k, uint64_t gid, uint64_t now_us);
/* Appends kv_request.lease for a copy that goes to that group, or nothing. */
void cache_put_lease(struct cache *k, const struct cache_ticket *t, uint64_t gid, uint64_t now_us, struct buf *out);
/* Adds a prefetch batch to `copy` if programs seem to be reading many small files. `copy` is the request as it will be
 * sent, and must have a lease. Only the first such copy carries a batch. `copy` borrows from the cache until the next
 * call. */
void cache_add_batch(struct cache *k, struct cache_ticket *t, uint64_t now_us, struct kv_request *copy);
/* `reply` is NULL if none came. `k` may be NULL if the ticket is all 0. */
void cache_finish(struct cache *k, struct cache_ticket *t, const struct kv_request *q, enum rgkv_err err,
                  const struct kv_reply *reply);

/* True if the reply shows that the patch has changed the file at that version, or at one that had only grown since.
 * The new version then has all bytes of the old one that the patch has not touched. */
static inline bool patch_continues(const struct kv_request *q, const struct kv_reply *r, uint64_t version)
{
    bool is_whole = !r->err && r->has_attr && r->attr.ctime_ns; /* The result for a retry has only a few attributes. */
    return q->op == KV_PATCH && is_whole && r->base_before && r->base_before <= version && version < r->attr.version;
}

uint64_t cache_attr_until_us(const struct cache *k, uint64_t ino, uint64_t version);
uint64_t cache_name_until_us(const struct cache *k, uint64_t dir, struct bytes name, uint64_t ino);
bool cache_take_losses(struct cache *k, uint64_t now_us, const uint64_t **ret_inos, unsigned *ret_n);

/* ---- streams ---- */

uint64_t cache_deadline_us(const struct cache *k); /* When cache_next_renewal has work. */
/* A KV_CACHE_RENEW to submit now. It borrows `data`, and cache_renewed must follow. */
bool cache_next_renewal(struct cache *k, const struct ctrl_view *view, uint64_t now_us, struct buf *data,
                        struct kv_request *ret_q);
void cache_renewed(struct cache *k, const struct kv_request *q, const struct kv_reply *reply, uint64_t now_us);
void cache_streams_abandon(struct cache *k);                    /* Drops all leases, and gives them back. */
void cache_take_recalls(struct cache *k, struct bytes message); /* Of a MSG_RECALL. */
void cache_renew_now(struct cache *k, uint64_t gid);            /* The group's leader may have changed. */
/* The next CLIENT_RECALL. Its bytes are valid until the next input. */
bool cache_next_recall(struct cache *k, uint64_t *ret_id, struct bytes *ret_recalls);
void cache_recalled(struct cache *k, uint64_t id);

#endif
