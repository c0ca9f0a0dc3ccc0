/* The machine's side of lifetimes; kv/lifetime.h explains the terms. Each section calls only those above it.
 *
 * A lifetime is a row of its shard, named by the file's inode number. It is also in memory while the shard is serving
 * or frozen, so a change of a file reads no further row. The leader proposes a KV_EXPIRE for each file that is due. */
#ifndef RGKV_KV_EXPIRY_LIFETIMES_H
#define RGKV_KV_EXPIRY_LIFETIMES_H

#include "kv/fs/fs.h"
#include "kv/lifetime.h"

struct lifetime {    /* {0}: the file stays. */
    uint32_t ttl_s;  /* 0: none. */
    uint64_t due_us; /* The shard's time at which the TTL has run out. */
    uint64_t owner;  /* The token of an owner session, which may have ended. 0: none. */
};

/* ---- lifetime_rows.c: rows, and their indexes in memory ---- */
struct lifetimes *lifetimes_new(uint32_t nshards);
void lifetimes_free(struct lifetimes *l);
void lifetimes_forget_shard(struct lifetimes *l, uint32_t shard);
void lifetimes_load(struct kv *k, uint32_t shard, struct scan *s); /* After locks_load, with any scan of this shard. */
bool lifetime_row_valid(struct bytes key, struct bytes value);

struct lifetime lifetime_of(const struct kv *k, uint32_t shard, uint64_t ino);
uint32_t lifetime_kept_s(const struct kv *k, uint32_t shard, uint64_t ino); /* LIFETIME_KEPT_XATTR. 0: none. */
/* The whole seconds until the file's TTL has passed. 0: less than a second, or the file is due, or it has no TTL. */
uint64_t lifetime_remaining_s(const struct kv *k, uint32_t shard, uint64_t ino);
bool lifetime_fits(const struct kv *k, uint32_t shard, uint64_t ino); /* Within SHARD_LIFETIMES_MAX. */
bool lifetime_is_over(const struct kv *k, uint32_t shard, uint64_t ino);
void lifetime_store(struct kv *k, uint32_t shard, uint64_t ino, struct lifetime life);
void lifetime_renew(struct kv *k, uint32_t shard, uint64_t ino); /* The file has changed: its TTL begins again. */
void lifetime_drop(struct kv *k, uint32_t shard, uint64_t ino);
/* The file is due, but cannot be removed now. This only delays the leader's next attempt, and is not stored. */
void lifetime_postpone(struct kv *k, uint32_t shard, uint64_t ino);
void lifetime_suspend(struct kv *k, uint32_t shard, uint64_t ino); /* The same for a file in a volume, until … */
void lifetimes_resume(struct kv *k, uint32_t shard);               /* … a volume of the shard loses its owner. */

bool owner_session_fits(const struct kv *k, uint32_t shard, uint64_t client);  /* It exists, or there is room for it. */
uint64_t owner_session_open(struct op *o, uint64_t client, struct bytes host); /* If needed. Returns its token. */
void owner_session_ended(struct kv *k, uint32_t shard, uint64_t token);        /* Its files become due. */

/* ---- rights.c: only a caller who may remove all names of a file can give it a lifetime ---- */
struct txn_caller;
/* For the file at o->at. DENIED; NOT_PERMITTED, a sticky directory or a name outside `within`. */
enum rgkv_err lifetime_caller_check(struct op *o, const struct txn_caller *caller, const struct kv_attr *file);
/* The same for the caller in the request's data, or for root if it has none. INVALID: that is malformed. */
enum rgkv_err lifetime_request_check(struct op *o, const struct kv_attr *file);
struct bytes lifetime_value_of(struct bytes data); /* The data of a KV_XATTR_SET without its caller. */

/* ---- attributes.c ---- */
bool op_is_about_lifetime(const struct op *o); /* For an operation on an extended attribute. */
/* For KV_XATTR_SET and KV_XATTR_REMOVE of the file `m`. The check changes nothing. Its errors: INVALID, a bad value;
 * IS_DIR; NOT_PERMITTED, a symlink, or the top of `within`; FULL; EXISTS and NO_DATA, as for other attributes. */
enum rgkv_err lifetime_xattr_check(const struct op *o, const struct meta *m);
/* Applies the request, after op_find_file() and lifetime_xattr_check(). Returns false for a renewal, which does not
 * change the file itself. */
bool lifetime_xattr_execute(struct op *o, struct meta *m);
enum rgkv_err lifetime_xattr_read(const struct op *o, const struct meta *m, struct buf *out);

/* ---- carry.c: a rename to another shard takes the lifetime along, at the end of its last piece ---- */
void lifetime_carry_put(const struct kv *k, uint32_t shard, uint64_t ino, struct buf *data, struct kv_request *piece);
size_t lifetime_carry_bytes(const struct kv_request *piece); /* Of the data, behind the range. */
void lifetime_carry_take(struct op *o, uint64_t ino);

/* ---- expire.c ---- */
/* KV_EXPIRE. STALE: the file is gone, or its lifetime is not over. BUSY: the leader will try again. */
enum rgkv_err expire_apply(struct kv *k, const struct kv_request *q, struct kv_reply *r);
void expire_list_names(struct op *o, struct buf *names); /* Those that this KV_EXPIRE would remove. `names` is empty. */
/* Takes the next name of that list: sets o->at, and reads its row. False: the row is missing. */
bool expire_next_name(struct op *o, struct reader *names, struct meta *ret_name);

#endif
