/* The state that the files of the cache share. */
#ifndef RGKV_CLIENT_CACHE_CACHE_INTERNAL_H
#define RGKV_CLIENT_CACHE_CACHE_INTERNAL_H

#include <utlist.h>

#include "base/hash_table.h"
#include "base/name_tree.h"
#include "client/cache/cache.h"
#include "client/cache/pages.h"

#define CACHE_PAGE_BYTES 4096u
#define BLOCK_OVERHEAD_BYTES 24u /* What the allocator adds. */
#define SUSPENSION_SLOTS 2048u
#define LOSSES_MAX 1024u

enum stream_state {
    STREAM_IS_IDLE,
    STREAM_IS_ACTIVE,
    STREAM_IS_ENDING, /* The leader is yet to learn that the client has abandoned it. */
};

struct cache_stream {
    uint64_t gid, id; /* The id is the leader's; 0: none is known. */
    enum stream_state state;
    bool kernel;
    uint64_t generation;  /* Only entries of this generation are leased. */
    uint64_t seen, acked; /* Numbers of recalls: carried out here; also in the user's own cache. */
    uint64_t until_us;    /* The end of the leases. */
    uint64_t used_us;

    bool renewing;
    uint64_t sent_us, renew_us; /* Of the renewal in flight; of the next one, or of an idle stream's earliest start. */
    uint64_t awaited_recall;    /* No renewal goes out before the user has carried out this CLIENT_RECALL. */
    struct cache_stream *next;
};

struct cached_name {
    UT_hash_handle hh;
    uint64_t ino;              /* 0: the name is absent. */
    struct name_node in_order; /* Unless it is absent. */
    uint8_t text[];
};

struct cached_xattr { /* The reply to KV_XATTR_GET, or to KV_XATTR_LIST if the name is empty. */
    struct cached_xattr *next;
    enum rgkv_err err;
    size_t name_len, value_len;
    uint8_t bytes[];
};

struct cached_dir {
    struct cached_name *names;
    struct name_node *order; /* The names that are not absent. */
    bool complete;           /* A name that is not in `names` is absent. */
    struct buf listed_to;    /* The same holds up to this name. */
    uint32_t n_misses;       /* Cache misses for the values of its small files. */
    uint32_t n_lookups;      /* Cache misses for its names. */
    uint32_t allowance;      /* The names that batches may still cover without credit (batches.c). */
};

/* All that is known under one lease key. Only the pages outlive the lease, because a version never changes. */
struct cache_entry {
    uint64_t key;
    UT_hash_handle hh;
    struct cache_stream *stream; /* NULL: it is not leased. */
    uint64_t generation;
    uint32_t shard;
    bool is_prefetched;  /* Its value was prefetched, and no program has read it yet. */
    struct kv_attr attr; /* Type 0: not known. */
    struct cached_dir dir;
    struct cached_xattr *xattrs;
    struct cached_block *blocks; /* pages.h */
    uint64_t pages_version;
    struct cache_entry *prev, *next;
};

/* Own changes, by the hash of the keys that they suspend. Keys that share a slot only cause misses. */
struct suspension {
    unsigned n_in_flight;
    uint64_t changed; /* The logical time at which one last began or ended. */
};

struct losses { /* For client_take_lease_losses. */
    uint64_t inos[LOSSES_MAX];
    unsigned n;
    bool all; /* A stream has lost its leases, or `inos` was full. */
};

struct batches {
    uint64_t credit, earned_us; /* The names that batches may cover, and when the credit last grew. */
    uint64_t dir_in_flight;     /* The directory of the newest KV_GET batch, until its reply arrives. */
    uint64_t run_dir;           /* The last misses were of ascending names in this directory. */
    unsigned run_length;
    struct buf run_name; /* Of the last miss. */
    uint64_t storm_us;   /* About when the leader last recalled a whole shard, or 0. */
};

struct cache {
    struct cache_options options;
    struct cache_stats stats;
    uint64_t reserved_bytes; /* See cache_reserve(). */
    struct cache_entry *entries;
    struct cache_entry *lru; /* The least recently used first. */
    struct page_cache pages;
    struct cache_stream *streams;
    struct losses losses;
    struct batches batches;

    uint64_t time; /* Logical. */
    struct suspension suspensions[SUSPENSION_SLOTS];
    struct cache_ticket *changes; /* The own changes in flight that suspend leases. */

    struct user_recall *recalls;                     /* For the user's own cache, the oldest first. */
    uint64_t last_recall, given_recall, done_recall; /* Their ids. */
    struct buf suspended; /* Recalls for the user of the keys that own changes have just suspended. */
};

static inline size_t suspension_slot(uint64_t key) { return (key * 0x9e3779b97f4a7c15ull >> 32) % SUSPENSION_SLOTS; }
static inline bool ticket_suspends(const struct cache_ticket *t, uint64_t key)
{
    for (unsigned i = 0; i < t->lease.n_suspended; i++)
        if (t->lease.suspended[i] == key)
            return true;
    return false;
}
static inline bool ticket_changes_name_in(const struct cache_ticket *t, uint64_t dir)
{
    return t->names[0].dir == dir || t->names[1].dir == dir;
}
static inline bool entry_is_leased(const struct cache_entry *e) /* NULL is not. */
{
    return e && e->stream && e->generation == e->stream->generation;
}
static inline struct bytes cached_name_text(const struct cached_name *n) { return bytes_of(n->text, n->hh.keylen); }

/* ---- losses.c ---- */
void losses_add(struct cache *k, const struct cache_entry *e); /* Before its attributes go or change. NULL is fine. */

/* ---- entries.c ---- */
struct cache_entry *entry_find(const struct cache *k, uint64_t key);
/* Finds or makes the entry. It forgets what the stream's lease does not cover. */
struct cache_entry *entry_lease(struct cache *k, uint64_t key, struct cache_stream *s, uint32_t shard);
void entry_unlease(struct cache *k, struct cache_entry *e); /* It frees an entry without pages. NULL is fine. */
void entry_free(struct cache *k, struct cache_entry *e);
void entry_touch(struct cache *k, struct cache_entry *e);
void entries_evict(struct cache *k); /* Down to the limit. */

void entry_set_attr(struct cache *k, struct cache_entry *e, const struct kv_attr *a);
/* Replaces a directory's attributes if their version is newer, and keeps its cached xattrs. */
void entry_set_dir_times(struct cache_entry *e, const struct kv_attr *a);
void entry_set_name(struct cache *k, struct cache_entry *e, struct bytes name, uint64_t ino);
bool entry_has_listed(const struct cache_entry *e, struct bytes name); /* A listing has covered this name. */
bool entry_name(const struct cache_entry *e, struct bytes name, uint64_t *ret_ino); /* False: not known. */
const struct cached_xattr *entry_xattr(const struct cache_entry *e, struct bytes name);
void entry_set_xattr(struct cache *k, struct cache_entry *e, struct bytes name, enum rgkv_err err, struct bytes value);

/* Applies a KV_PATCH of the version in e->attr, whose result has the attributes `a`. */
void entry_patch(struct cache *k, struct cache_entry *e, const struct kv_request *q, const struct kv_attr *a);

/* ---- resolve.c ---- */
struct resolved {
    uint64_t parent;   /* The lease key of the last name. 0: the request has no name, or its directory is not known. */
    uint64_t ino;      /* 0: absent, or not known. */
    uint64_t until_us; /* Leases prove the result until then. 0: they do not. */
};
struct resolved cache_resolve_key(struct cache *k, struct bytes key);
struct resolved cache_resolve(struct cache *k, const struct kv_request *q);  /* The file that the request is for. */
uint64_t entry_until_us(const struct cache *k, const struct cache_entry *e); /* 0: NULL, not leased, or suspended. */
/* True if the own changes in flight touch only the directory's times and names other than `name`. Its lease then
 * remains valid for `name` and for the other attributes (P166). An empty `name` checks only the attributes. */
bool own_changes_spare(const struct cache *k, uint64_t dir, struct bytes name);
/* True if the key is a directory's number and one name, as in the requests of a mount. */
static inline bool names_child(struct bytes key, uint64_t *ret_dir, struct bytes *ret_name)
{
    return key_number(key, ret_dir, ret_name) && ret_name->len && key_top(*ret_name).len == ret_name->len;
}

/* ---- batches.c ---- */
void batches_note_listing(struct cached_dir *dir); /* After each page. */
void batches_note_hit(struct cache *k, struct cache_entry *e, uint64_t now_us);
/* Stores a FACT_VALUE of the reply to `q`, whose FACT_ATTR is in the entry. */
void batches_take_value(struct cache *k, const struct kv_request *q, struct cache_entry *e, struct bytes value);
void batches_finish(struct cache *k, const struct cache_ticket *t);

/* ---- streams.c ---- */
struct cache_stream *cache_stream_find(const struct cache *k, uint64_t gid);

#endif
