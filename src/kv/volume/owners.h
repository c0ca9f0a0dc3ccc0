/* The owners of a shard's volumes; protocol.h explains the terms. A section calls only those above it. */
#ifndef RGKV_KV_VOLUME_OWNERS_H
#define RGKV_KV_VOLUME_OWNERS_H

#include "kv/fs/fs.h"
#include "kv/lock/state.h"
#include "kv/volume/protocol.h"

/* ---- sessions.c: sessions with LOCK_VOLUME. They are in memory. A pointer is valid until its session ends. ---- */
bool shard_has_volumes(const struct kv *k, uint32_t shard);
/* The session that owns the directory or is taking it, or NULL. */
const struct lock_session *volume_session(const struct kv *k, uint32_t shard, uint64_t dir);
/* The session of the request's client with this token. NULL: it owns no volume, or not the request's `within`. */
const struct lock_session *volume_owner(const struct op *o, uint64_t token);
/* Begins a session with the token o->revision, for a directory that has none. NULL: the shard has too many. */
const struct lock_session *volume_session_begin(struct op *o, uint64_t dir, bool taking);
void volume_session_update(struct op *o, const struct lock_session *s, const uint8_t *batches); /* owner_batches.h */
void volume_note_new_limit(struct op *o, uint64_t dir);              /* The directory need not have an owner. */
void volume_note_wanted(struct op *o, const struct lock_session *s); /* Another mount has tried to take the volume. */
void volume_session_end(struct op *o, const struct lock_session *s); /* Its token is never valid again. */

/* ---- marks.c: rollback_mark.h ---- */
struct bytes volume_mark_read(struct kv *k, uint32_t shard, uint64_t dir); /* Empty: none. It borrows k->row. */
enum rgkv_err volume_mark_change(struct op *o); /* The directory `ino`, which must be `within`, gets the mark `data`. */
struct unfinished_rollbacks;
void volume_marks_find_unfinished(struct kv *k, struct unfinished_rollbacks *list); /* Removed volumes are left out. */

/* ---- rolled_back.c ---- */
/* For guard_change(). ROLLED_BACK: the request's descriptor is older than the end of its directory's last rollback. */
enum rgkv_err rolled_back_guard(const struct op *o);

/* ---- border.c: what lies in a volume. All but the first function need an earlier op_lookup(). ---- */
/* These give the inode number of the top-level directory that contains something, or is that thing. 0: none. */
uint64_t volume_dir_of(struct op *o, struct bytes dentry);
uint64_t volume_dir_of_key(struct op *o);                /* For `o->at`, even if that name does not exist. */
uint64_t volume_dir_of_file(struct op *o, uint64_t ino); /* A removed file counts where its last name was. */
bool volume_is_of_sender(struct op *o);                  /* True if the request's client owns the volume of `o->at`. */
/* Refuses a change in a volume, for guard_change(). `is_line`: it is a line of a transaction. OWNED: a mount owns the
 * volume, or it has a mark. MOVING: a mount is taking it, and the change is a line or a rename, which could stay
 * undecided. */
MUST_USE enum rgkv_err volume_guard(const struct op *o, bool is_line);
bool volume_has_open_txn(struct op *o, uint64_t dir); /* An undecided transaction has a line in the directory. */
/* True if a KV_VOLUME_BATCH must wait, because a transaction has a condition on a file of its volume. */
bool volume_batch_waits(struct op *o);

/* ---- take.c ---- */
enum rgkv_err volume_command_execute(struct op *o); /* The takes, KV_VOLUME_RELEASE, KV_VOLUME_END */
void probe_volume_take(struct op *o);

/* ---- list.c ---- */
enum rgkv_err volume_read(struct op *o, struct buf *out); /* KV_VOLUME_STAT, KV_VOLUME_LIST */

#endif
