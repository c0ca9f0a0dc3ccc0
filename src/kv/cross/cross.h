/* Renames to another shard; source.c draws the steps. Each section calls only those above it. */
#ifndef RGKV_KV_CROSS_CROSS_H
#define RGKV_KV_CROSS_CROSS_H

#include "kv/fs/fs.h"
#include "kv/lock/locks.h"
#include "kv/usage/limits.h"

/* ---- intent.c: the open renames ---- */
bool intent_row_shaped(uint32_t format, uint32_t shard, uint32_t nshards, struct bytes in);
void intents_find(struct kv *k, uint32_t shard, struct scan *s); /* Loads them, with any scan of this shard. */
void intents_forget_shard(struct kv *k, uint32_t shard);
void intents_release(struct kv *k);
unsigned intents_of(const struct kv *k, uint32_t shard);
void intent_begin(struct op *o, uint32_t target);
void intent_release(struct op *o, struct bytes name, uint64_t number);     /* Opens one that removes that redirect. */
struct intent *intent_find(struct kv *k, uint32_t shard, uint64_t number); /* NULL if it is not open. */
struct intent intent_take(struct kv *k, struct intent *i); /* Closes it. The caller releases `keys` of the result. */
bool intent_is(const struct kv *k, const struct kv_request *q); /* The request is a retry of an open rename. */
bool intent_locks_out(struct op *o);                            /* A rename has locked what the request changes. */
bool intent_precedes(const struct kv *k, const struct kv_request *q); /* An earlier rename of its client is open. */
bool intent_locks(const struct kv *k, uint32_t shard, struct bytes key);
bool intent_locks_file(struct op *o, uint64_t ino); /* Under any name. False before FORMAT_INODES. */
bool intent_is_about(const struct kv *k, uint32_t shard,
                     struct bytes name); /* It gives or frees that top-level name. */

/* ---- redirect.c: top-level names whose directory is in another shard ---- */
void redirects_find(struct kv *k, uint32_t shard, struct scan *s); /* Notes whether the shard has any. */
/* OK if this shard answers for the key's top-level name. ELSEWHERE: o->attr has the shard that does. NOT_PERMITTED: the
 * same, for a client that does not follow redirects. */
enum rgkv_err redirect_check(struct op *o, struct bytes key);
uint32_t redirect_shard(struct op *o, struct bytes key); /* The shard of a second key, as far as this one knows. */
enum rgkv_err redirect_may_replace(struct op *o, const struct meta *old); /* OK, NOT_DIR, NOT_EMPTY */
void redirects_announce(struct kv *k, uint32_t shard); /* Of a served shard. Nothing happens before a KV_ANNOUNCE. */
enum rgkv_err redirects_announce_all(struct kv *k, uint64_t id);        /* KV_ANNOUNCE */
void redirect_make(struct op *o);                                       /* In the shard of the name. */
void redirect_arrive(struct op *o, struct bytes name, uint64_t number); /* In the shard of the directory. */
void redirect_name_removed(struct op *o,
                           struct bytes dentry); /* After a name is removed: begins to release its redirect. */
void redirect_sent(struct op *o);                /* After ELSEWHERE: begins to release a dangling redirect. */
enum rgkv_err redirect_release(struct kv *k, const struct kv_request *q, struct kv_reply *r); /* KV_RELEASE */

/* ---- source.c, target.c ---- */
/* Any KV_RENAME. PENDING: it goes to another shard, and has begun. */
enum rgkv_err intent_rename(struct op *o, enum limit_reply reply);
enum rgkv_err intent_settle(struct kv *k, const struct kv_request *settle, struct kv_reply *r); /* KV_SETTLE */
enum rgkv_err rename_target(struct kv *k, const struct kv_request *q, struct kv_reply *r);      /* KV_RENAME_TARGET */

#endif
