/* The machine's side of locks; protocol.h explains the terms. Each section calls only those above it.
 *
 * Sessions and claims are rows of their shard, and are also in memory while the shard is serving or frozen. So no
 * decision about them reads a row. Bars are only rows.
 *
 *     shard_locks ──▶ holder (a session) ──▶ claim ◀── locked_file ◀── shard_locks
 *                                              └── wants ◀──┘ queue */
#ifndef RGKV_KV_LOCK_LOCKS_H
#define RGKV_KV_LOCK_LOCKS_H

#include "kv/fs/fs.h"
#include "kv/lock/state.h"
#include "kv/lock/tree.h"

/* Beyond these limits a request that opens a claim is NO_LOCKS. */
#define SHARD_LOCK_SESSIONS_MAX 65536u
#define CLIENT_LOCK_SESSIONS_MAX (2 * LOCK_SESSIONS_MAX) /* In one shard. */
#define SHARD_CLAIMS_MAX 1048576u
#define SESSION_CLAIMS_MAX 131072u
#define FILE_CLAIMS_MAX 4096u
#define FILE_QUEUE_MAX 4096u /* Waiting wants. A further one is WANT_TOO_MANY. */
#define CLAIM_RENAMES_MAX 8u /* Recalls by renames that a claim remembers. A further one replaces the oldest. */

struct holder {
    struct lock_session session;
    struct tree_node by_token, by_client;
    struct tree_node by_volume;           /* Only with LOCK_VOLUME: (directory, token). */
    struct tree_node *claims, *contended; /* By inode number. The contended ones have wants or recalls. */
    uint8_t host[];
};

struct claim_want {
    struct lock_want want;
    uint64_t ticket;       /* The revision at which it joined the queue. */
    enum want_state state; /* WANT_QUEUED while it waits for any reason. The other states are final. */
};

struct rename_recall {
    uint64_t client, seq; /* Of the request. */
    uint64_t revision;
    uint64_t since_us; /* The shard's time at this rename's first recall. */
};

struct claim {
    struct lock_claim head;
    uint64_t serial, seen;
    uint64_t gained; /* The revision at which the holdings last grew. */
    /* The directory that the file was in when the claim was opened, or that of the claim which a removed file had then.
     * 0: it is the root, or not known. Since FORMAT_RECOVERY. */
    uint64_t parent;
    bool shared_only;
    bool is_exact; /* UPDATE_EXACT */
    unsigned n_wants, n_renames;
    struct claim_want *wants;      /* By id. */
    struct rename_recall *renames; /* The oldest first. */

    /* Not in the row. */
    struct holder *holder;
    struct locked_file *file;
    struct tree_node in_claims, in_contended;
    uint64_t status_hash;
    bool dirty, contended, recalled;
};

struct waiter {
    struct claim *claim;
    struct claim_want *entry;
};

struct locked_file {
    struct tree_node by_ino;
    unsigned n_claims, n_waiters;
    struct claim **claims; /* By client, so that all replicas have one order. */
    struct waiter *queue;  /* The waiting wants, the oldest first. */
};

struct shard_locks {
    struct tree_node *by_token, *by_client, *by_volume, *files;
    uint32_t n_sessions, n_claims;
    bool has_bars; /* The shard may have bar rows. */
};

struct locks {
    struct lock_counts counts;
    unsigned n_used, used_room;
    uint32_t *used; /* The shards that have sessions. */
    unsigned n_changes, changes_room;
    struct lock_change *changes; /* Of the last command. */
    struct buf scratch;
    struct shard_locks shards[];
};

static inline bool want_waits(const struct claim_want *w) { return w->state == WANT_QUEUED; }
static inline bool claim_is_empty(const struct claim *c) { return !c->head.holdings.n && !c->n_wants; }
/* True if the claim's wants are left out of its file's queue, because its mount is overdue. A grant would make the
 * mount hold positions that no program has locked, and their recall would end its session. The wants keep their
 * tickets, and so get their places back. */
static inline bool claim_is_passed_over(const struct claim *c) { return c->is_exact && c->holder->session.silence_us; }
static inline bool claim_has_seen(const struct claim *c, uint64_t revision)
{
    return !c->holder->session.ending && c->seen >= revision;
}
static inline bool claim_is_renaming(const struct claim *c)
{
    return c->n_renames && c->seen < c->renames[c->n_renames - 1].revision;
}

static inline bool session_is_of_directory(const struct lock_session *s)
{
    return s->dir != LOCK_ROOT && s->dir != LOCK_OWNER && s->dir != LOCK_VOLUME;
}

/* ---- registry.c: the structures in memory. Whatever is looked for may be missing, and is then NULL. ---- */
struct locks *locks_new(uint32_t nshards);
void locks_free(struct locks *l);
void locks_forget_shard(struct locks *l, uint32_t shard);
struct holder *holder_add(struct locks *l, const struct lock_session *session); /* Copies it. */
void holder_remove(struct locks *l, struct holder *h);                          /* It must have no claims. */
struct holder *holder_find(const struct locks *l, uint32_t shard, uint64_t client, uint64_t token);
struct holder *holder_after(const struct locks *l, uint32_t shard, uint64_t client, uint64_t token); /* The client's. */
struct locked_file *locked_file_find(const struct locks *l, uint32_t shard, uint64_t ino);
bool locked_file_remove_if_unclaimed(struct locks *l, uint32_t shard, struct locked_file *f);
struct claim *claim_add(struct locks *l, struct holder *h, uint64_t ino); /* It is empty. */
void claim_remove(struct locks *l, struct claim *c); /* The file stays, but its queue must be built again. */
struct claim *claim_find(const struct locked_file *f, uint64_t client); /* `f` may be NULL. */
void claim_release(struct claim *c);                                    /* Frees what the row's fields own. */
void claim_set_marks(struct claim *c, bool contended, bool recalled);
void queue_build(struct locks *l, struct locked_file *f);

/* ---- grant.c: who gets which holdings. It marks the claims that it changes as dirty. ---- */
void claim_update(struct claim *c, const struct lock_update *u, bool shared_only, uint64_t revision);
void queue_grant(struct locked_file *f, uint64_t revision); /* The queue must be built before and after it. */
void claim_delegate_if_alone(struct claim *c, uint64_t revision);

/* ---- status.c ---- */
void claim_status_put(const struct claim *c, uint64_t revision, struct buf *out);
bool claim_refresh(struct locks *l, struct claim *c); /* Follows any change of its file. True: its status changed. */

/* ---- lock_rows.c ---- */
bool lock_row_valid(uint32_t format, struct bytes key, struct bytes value); /* A session, a claim or a bar. */
void holder_store(struct kv *k, const struct holder *h);
void claim_store(struct kv *k, struct claim *c);
uint64_t bar_read(struct kv *k, uint32_t shard, uint64_t client); /* The highest barred epoch, or 0. */
bool bar_covers(struct kv *k, uint32_t shard, uint64_t client, uint64_t root_epoch); /* Never epoch 0. */
void bar_raise(struct kv *k, uint32_t shard, uint64_t client, uint64_t root_epoch);
void locks_load(struct kv *k, uint32_t shard, struct scan *s); /* With any scan of this shard. */

/* ---- location.c: where a locked file is ---- */
/* The first name of a file with several names that the request may see. It is empty if the alias index has none. */
struct bytes location_first_name(struct op *o, uint64_t ino, uint8_t room[KEY_BYTES_MAX]);
/* After op_find_file: the number of its top-level directory, or LOCK_ROOT if it has none or several. */
uint64_t location_top(struct op *o, const struct meta *file);
uint64_t location_parent(struct op *o, const struct meta *file); /* After op_find_file: see claim.parent. */
/* For a removed file: a claim which shows that it was in the request's `within`; any claim if there is no such limit.
 * NULL: there is none. */
const struct claim *location_proof(struct op *o, const struct locked_file *f);
/* Gives the file and its top-level directory index rows, so that both are found by number. */
void location_index(struct op *o, struct meta *file);
/* Reads the rows that location_index() needs, and changes nothing. */
void location_probe_index(struct op *o, const struct meta *file);
bool location_concerns(const struct op *o, uint64_t dir); /* A key or the file of the request is in it, or is it. */
/* Appends the path from the request's `within`. False: the file is gone, outside it, or too deep for a key. */
bool location_path(struct op *o, uint64_t ino, struct buf *out);

/* ---- fencing.c ---- */
/* After op_lookup: OK or FENCED; ELSEWHERE or NOT_FOUND if the locked file is not here. It changes no row. */
enum rgkv_err fencing_check(struct op *o);
enum rgkv_err fencing_check_token(const struct op *o, uint64_t file_token); /* Of the request's client; 0 passes. */
enum rgkv_err fencing_check_names(struct op *o); /* The same without `file_token`, for later steps of a rename. */
/* True while a rename that began under the session is on its way to another shard, which cannot check that fence. */
bool fencing_misses_rename(const struct kv *k, const struct lock_session *s);

/* ---- commands.c ---- */
/* Stores the file's dirty claims, and lists their new statuses but that of `replied`, which may be NULL. */
void locked_file_publish(struct op *o, struct locked_file *f, const struct claim *replied);
void claim_drop(struct op *o, struct claim *c); /* Deletes `c`, and passes its holdings on. May free `c->file`. */
/* KV_LOCK; one with a key needs op_lookup first. MOVING: the client's claim is in a session that has yet to end.
 * STALE: it opens a claim in the root with a barred epoch. NOT_PERMITTED: the file is removed and has claims, but no
 * location_proof. */
enum rgkv_err lock_update_execute(struct op *o);
void lock_probe_removed(struct op *o); /* Only reads the rows for that, if op_find_file has found nothing. */
void holder_requeue(struct op *o, struct holder *h); /* Must follow the beginning and the end of a logged silence. */
void holder_delete(struct op *o, struct holder *h); /* Ends the session, and frees it. */
enum rgkv_err lock_close(struct op *o);             /* KV_LOCK_CLOSE. NOT_PERMITTED: it names another client. */
void lock_end_client(struct op *o);                 /* KV_LOCK_END */
void lock_after_settle(struct op *o);               /* Deletes the ending sessions that have waited for this rename. */
/* KV_LOCK_EXPIRE, KV_LOCK_BARRED, KV_LOCK_BAR. It always succeeds, and `r` may be NULL. */
enum rgkv_err lock_end_lease(struct kv *k, const struct kv_request *q, struct kv_reply *r);

/* ---- renames.c ---- */
/* Before a file leaves its top-level directory. OK: it has no claims. MOVING: they are recalled or deleted.
 * CROSS_SHARD: it is locked, or a mount has not acknowledged the recall in time. */
enum rgkv_err lock_recall_for_rename(struct op *o, uint64_t ino);
/* Before a rename or an exchange of `at` and `at2` within the shard, with the same results. A directory never waits or
 * fails: the claims below it are recalled, and those with locks stay in their sessions. */
enum rgkv_err lock_before_local_rename(struct op *o);
void lock_probe_local_rename(struct op *o); /* Only reads the rows for that. */

#endif
