/* The account of a directory in which a key may store a limited number of bytes (access.h: max=). Pure.
 * It is for directories without a usage counter (kv/usage/usage.h): those below the top level.
 *
 * The leader of the directory's group keeps the account in memory: the result of the last count, plus an upper bound of
 * the growth of every request that was admitted since. Nothing is ever subtracted. When the sum reaches the limit, the
 * directory is counted again while the mount retries. So a key that is far from its limit costs nothing, and the
 * account holds no names that a rename could invalidate.
 *
 * A request waits for counts for USAGE_WAIT_US at most. After that an estimate decides: the sum, less what the admitted
 * requests have probably freed. It gives no such credit once a count has found the directory beyond its limit.
 *
 * A file counts once with its size, holes included, and each name counts USAGE_NAME_BYTES. Extended attributes do not
 * count. An upload is charged when it is committed. Until then it must fit in place of the file that it names, and all
 * uploads together must fit the limit; idle ones are evicted to make room. A transaction is charged what its lines add,
 * less what they free. An acknowledged write may take the directory up to OVERDRAFT_BYTES beyond the limit. */
#ifndef RGKV_AUTH_QUOTA_H
#define RGKV_AUTH_QUOTA_H

#include "kv/kv.h"
#include "kv/usage/margin.h"
#include "kv/usage/names.h"

struct quota_upload {
    uint64_t client, id;
    uint64_t bytes, at_us; /* End of the furthest piece, and time of the last one. */
};
struct quota_waiter { /* A request that has needed a count, or the space of other uploads. */
    uint64_t client, seq, since_us;
};
struct quota {
    bool known; /* A count has ended. */
    bool freed; /* A request may have freed space since the last count began. */
    uint64_t used, added;
    uint64_t credit;          /* The part of `used` and `added` that is probably free. */
    uint64_t unsettled_index; /* Log index of the last request that may shrink a file or change its names. */
    uint64_t began_us, counted_us, took_us;
    struct {
        bool runs;
        bool urgent;            /* A request waits for the result, so renames wait, too. */
        bool disturbed;         /* A rename may have hidden files from it. */
        bool obsolete;          /* quota_forget was called meanwhile. */
        uint64_t added, credit; /* Of the requests that were admitted since it began. */
        uint64_t replied_us;    /* Its last reply came then, or it began. */
        uint64_t stalled_us;    /* It has waited so long without causing work. */
    } count;
    struct quota_upload *uploads;
    unsigned n_uploads;
    struct quota_waiter *waiters;
    unsigned n_waiters, waiters_room;
};
void quota_release(struct quota *q);

/* The leader's state when a request arrives. */
struct quota_leader {
    uint64_t now_us;
    uint64_t last_index, applied;
    /* Executes a KV_STAT on the applied state. False: there is no such file. */
    bool (*stat)(void *arg, const struct kv_request *q, struct kv_attr *ret_a);
    /* Requests the eviction of an idle upload (kv/open_uploads.h). */
    void (*evict)(void *arg, uint32_t shard, uint64_t id);
    void *arg;
};

enum quota_verdict {
    QUOTA_FITS,         /* The request is charged. The caller proposes it at once. */
    QUOTA_SEEMS_TO_FIT, /* The same, by the estimate. */
    QUOTA_OVER,
    QUOTA_STALE, /* The source of a clone is not as the request says, so its size is unknown. */
    QUOTA_WAIT,  /* The client should retry. */
    QUOTA_COUNT, /* The same, and the caller begins an urgent count. */
};
enum quota_verdict quota_charge(struct quota *q, uint64_t max, const struct kv_request *r,
                                const struct quota_leader *w);
/* For a KV_TXN that is QUOTA_OVER: the number of the first line that does not fit. */
uint32_t quota_refused_line(const struct quota *q, uint64_t max, const struct kv_request *r,
                            const struct quota_leader *w);

/* A count must see every request that was admitted before quota_begin. It ends with quota_counted or quota_failed. */
void quota_begin(struct quota *q, bool urgent, uint64_t now_us);
void quota_replied(struct quota *q, uint64_t now_us); /* One of its requests has ended. */
void quota_counted(struct quota *q, uint64_t bytes, uint64_t now_us);
void quota_failed(struct quota *q, uint64_t now_us);
/* Requests may have gone through another leader, so the account needs a new count. */
void quota_forget(struct quota *q);
/* True if a count could give a new result, and the pause after the last one is over. */
bool quota_stale(const struct quota *q, uint64_t now_us);
uint64_t quota_used(const struct quota *q);
/* True if the quota's free space, with open uploads counted as used, allows the largest margin. Otherwise no margin may
 * be granted, because the shard does not know this limit and cannot scale the margin to it. */
bool quota_has_margin(const struct quota *q, uint64_t max);

#endif
