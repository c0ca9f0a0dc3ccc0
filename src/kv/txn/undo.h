/* Takes back the lines that one command has executed in a shard: their rows, and all that the machine keeps in memory
 * about those rows. It reads no row. The change facts (cache/recorder.h) are the caller's concern. */
#ifndef RGKV_KV_TXN_UNDO_H
#define RGKV_KV_TXN_UNDO_H

#include "kv/fs/fs.h"
#include "kv/watch/history.h"

struct txn_undo {
    uint32_t shard_number;
    uint64_t client;
    bool had_owner_session;
    struct shard shard;
    struct watch_history history;
    struct buf held_bytes; /* A uint64_t for each snapshot of the shard. */
    struct buf lifetimes;  /* A struct old_lifetime for each file of each line. */
    struct overlay_journal rows;
};

/* `u` must stay in place until txn_undo_rollback or txn_undo_release, one of which ends it. */
void txn_undo_begin(struct txn_undo *u, struct kv *k, const struct kv_request *txn);
void txn_undo_note_line(struct txn_undo *u, struct op *o); /* After its op_lookup, and before its op_execute. */
void txn_undo_rollback(struct txn_undo *u, struct kv *k);
void txn_undo_release(struct txn_undo *u, struct kv *k); /* The changes stay. */

#endif
