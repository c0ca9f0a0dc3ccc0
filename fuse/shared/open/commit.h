/* A commit sends the pending batch of a handle to the store.
 *
 *     writes ──▶ pending ──commit_start──▶ in flight ──reply──▶ done, or back in `pending` with `failed` set
 *
 * A handle has at most one commit in flight; writes that come meanwhile go into the next one. After a failure, flush,
 * release and the idle timer send nothing, because the program has seen the error. The next write tries again, except
 * for ranges that may have been written (P28: nothing under a new identity). A batch that is FENCED is discarded. */
#ifndef RGKV_FUSE_COMMIT_H
#define RGKV_FUSE_COMMIT_H

#include "fuse/shared/open/dirty.h"

struct commit {
    struct call *call;           /* The call that sends `batch`; NULL if no commit is in flight. */
    struct batch batch;          /* The writes in flight. */
    struct commit_wait *waiting; /* Calls that wait for `batch`. */
    struct commit_wait *queued;  /* Calls that wait for the pending batch. */
    bool waking;                 /* Waiters are being woken; the next commit is delayed. */
    enum rgkv_err failed;        /* The error of the last commit or write. */
    bool reported;               /* The writer has seen that error. */
    bool writes_discarded;       /* The failed writes are lost, so fsync fails until the next write. */
    bool value_discarded;        /* A part of a new value is lost, so all further writes fail. */
};

/* Records that the call has changed the pending batch. Written data is committed after a second without changes. */
void commit_schedule(struct handle *h, const struct call *c);
/* Starts the timer for that, if the handle has writes. */
void commit_when_idle(struct handle *h);
/* For a call through this handle: commits all that is dirty now. `then` is called exactly once, perhaps at once. An
 * interrupt ends the wait but not the commit: with UNKNOWN for a write whose data is in flight, else with CANCELLED. */
void commit_own(struct handle *h, struct call *c, call_then *then);
/* The same for any other call. A failure remains to be reported to the writer. */
void commit_await(struct handle *h, struct call *c, call_then *then);
/* The write buffer is full: commits a Patch, or uploads a piece of a value. `then` may try again if it gets OK. */
void commit_make_room(struct handle *h, struct call *c, call_then *then);
/* Starts to commit the pending batch, unless a commit is in flight or write-back is blocked. Nothing waits for it. */
void commit_soon(struct handle *h);
/* Drops the pending batch after a failure, so that it is never sent again. */
void commit_discard(struct handle *h);
void commit_discard_outdated(struct handle *h); /* Only if the batch is an outdated Patch. */
/* Write-back is unblocked: starts the commit that a call or a release waits for. */
void commit_resume(struct handle *h);
/* For the kernel's release and the end of the mount: commits what is pending, then frees the handle. */
void commit_and_release(struct handle *h);

/* The store has acknowledged a change that bypassed the write buffer. A clone replaces what is pending. */
void commit_appended(struct handle *h);
void commit_cloned(struct handle *h);
void commit_truncated(struct handle *h, uint64_t size); /* Cuts the refused writes, too. */
/* The node has become an orphan (orphan.h): applies what its handles have pending. */
void commit_to_orphan(struct inode *n);

/* Sets `failed` to an error that the caller reports itself. */
void commit_set_failure(struct handle *h, enum rgkv_err err);
/* True if a full disk or a limit has refused changes in place, and all acknowledged writes are still pending, so
 * reads can show them. False if the buffer replaces the whole value, which would lack the refused write. */
bool commit_keeps_refused_writes(const struct handle *h);
/* True if commit_keeps_refused_writes(), and no page of a mapping was refused (refused_pages.h). fsync may then retry,
 * because all changes are still pending. */
bool commit_lacks_space(const struct handle *h);
/* For a call that needs no space, after commit_own. True if `err` is a lack of space: the call continues, and a
 * later write reports the error. */
bool commit_postpones_failure(struct handle *h, enum rgkv_err err);
/* Returns a failure that was not reported yet, once; else OK. A discarded value fails every time. */
enum rgkv_err commit_take_failure(struct handle *h);

#endif
