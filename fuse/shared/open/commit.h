/* A commit sends the pending batch of a handle to the store.
 *
 *     writes ──▶ pending ──commit_start──▶ in flight ──reply──▶ stored, or failed
 *
 * A handle has at most one commit in flight; writes that come meanwhile go into the next one. If a commit fails, the
 * changes whose calls still wait are undone, and those calls get the error. For the acknowledged writes:
 *
 *   - Accepted data survives a lack of space and a timeout (batch.h). If even the overdraft or the reserve is
 *     used up, the commit *stalls*: it stays in flight until there is space.
 *   - After any other error a new value returns to `pending`, with `failed` set. The next write tries again, but close
 *     and the timer do not, because the value may lack a part. After a lost lock the value is discarded.
 *   - After such an error, writes in place are lost. Each write, fsync and close of the file then fails until its
 *     writers have closed it.
 *
 * The commit of a new value opens a hold (hold.h), unless the value was published or its descriptor is closed. */
#ifndef RGKV_FUSE_COMMIT_H
#define RGKV_FUSE_COMMIT_H

#include "fuse/shared/open/dirty.h"

#define WRITES_LOST "buffered writes are lost; write, fsync and close fail until all writers have closed the file"
#define SPACE_RETRY_MS 250u /* The pause of a write that waits for space. */

struct stalled_file {
    uint64_t version, size;
};

struct commit {
    struct call *call;           /* The call that sends `batch`; NULL if no commit is in flight. */
    struct batch batch;          /* The writes in flight. */
    struct commit_wait *waiting; /* Calls that wait for `batch`. */
    struct commit_wait *queued;  /* Calls that wait for the pending batch. */
    bool waking;                 /* Waiters are being woken; the next commit is delayed. */
    enum rgkv_err stall;         /* NO_SPACE or QUOTA while the commit in flight waits for space; else OK. */
    struct stalled_file stalled; /* The file's version and size, which a late commit must still find. */
    enum rgkv_err failed;        /* The error of the pending new value. Writes in place never set it. */
    bool reported;               /* The writer has seen that error. */
    bool value_discarded;        /* A part of a new value is lost, so all further writes fail. */
};

/* For a call through this handle: commits all that is dirty now. `then` is called exactly once, perhaps at once. An
 * interrupt ends the wait but not the commit, with CANCELLED. During a stall, a call that changes files fails at once
 * with the stall's error. If it waited, its kernel locks would block the deletions that free space. */
void commit_own(struct handle *h, struct call *c, call_then *then);
/* The same for a call whose own change is in the pending batch. An interrupt undoes that change if it can, and
 * otherwise gives UNKNOWN. */
void commit_change(struct handle *h, struct call *c, call_then *then);
/* Like commit_own, for a call through another handle or a path. A failure remains to be reported to the writer. */
void commit_await(struct handle *h, struct call *c, call_then *then);
/* Like commit_await, but a hidden value stays pending. If its file is new, the file is stored empty. */
void commit_settle(struct handle *h, struct call *c, call_then *then);
/* Like commit_settle, but does not wait for a stalled commit. For stat and listings, so that rm(1) can free space. */
void commit_settle_briefly(struct handle *h, struct call *c, call_then *then);
/* The write buffer is full: commits a Patch, or uploads a piece of a value. `then` may try again if it gets OK. */
void commit_make_room(struct handle *h, struct call *c, call_then *then);
/* Uploads the buffer of a new value as a piece, or waits until the upload can take another piece. `accepted` is true if
 * no write(2) waits for the piece. */
void commit_upload(struct handle *h, bool accepted, struct call *c, call_then *then);
/* Starts to commit the pending batch, unless a commit is in flight or write-back is blocked. Nothing waits for it. */
void commit_soon(struct handle *h);
/* Like commit_soon, for a buffered creation. The file is stored empty, unless the batch has deferred changes
 * (deferred.h). No commit may be in flight. */
void commit_creation_soon(struct handle *h);
/* Stores the rest of a held value, and then ends the hold. A hidden value stays hidden. This may free a released
 * `h`. */
void commit_end_hold(struct handle *h);
/* Like commit_end_hold, but also publishes a hidden value, so that its next commit shows it even if it is unfinished.
 * Without a hold, the caller must start that commit. */
void commit_publish(struct handle *h);
/* Cancels a stalled commit, which loses its writes. `then` is called a moment later. */
void commit_give_up(struct handle *h, struct call *c, call_then *then);
/* Drops a failed new value, so that it is never sent again. */
void commit_discard_value(struct handle *h);
/* Records that acknowledged writes to the file are lost because of `err`. */
void commit_note_loss(struct inode *n, enum rgkv_err err);
/* Write-back is unblocked: starts the commit that a call or a release waits for. */
void commit_resume(struct handle *h);
/* For the kernel's release and the end of the mount: commits what is pending, then frees the handle. */
void commit_and_release(struct handle *h);

/* The store has acknowledged a change that bypassed the write buffer. A clone replaces what is pending. */
void commit_appended(struct handle *h);
void commit_cloned(struct handle *h);
/* The node has become an orphan (orphan.h): applies what its handles have pending. */
void commit_to_orphan(struct inode *n);

/* After a failed write, marks a pending new value as failed, so that it is not stored incomplete. */
void commit_fail_value(struct handle *h, enum rgkv_err err);
/* Returns the error for a new change: that of a failed value once, and that of lost writes every time. Else OK. */
enum rgkv_err commit_take_failure(struct handle *h);

static inline bool is_lack_of_space(enum rgkv_err err) { return err == RGKV_NO_SPACE || err == RGKV_QUOTA; }

#endif
