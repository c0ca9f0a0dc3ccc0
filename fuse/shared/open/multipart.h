/* Multipart upload of a value that is too large for one request. Several pieces at a time go into an upload that
 * readers do not see (kv/value/upload.c), and a final commit makes them the file's value. Memory is bounded, because
 * the writer waits for room.
 *
 *     new ─▶ add, wait for room … ─▶ wait for all ─▶ request (the commit) ─▶ free
 *     at any step ─▶ abandon
 *
 * After an error nothing more is sent, and every wait ends with that error. The error is final, unless it is a lack of
 * space for *accepted* data, which write(2) has acknowledged. The mount's timeout does not apply to such data. */
#ifndef RGKV_FUSE_MULTIPART_H
#define RGKV_FUSE_MULTIPART_H

#include "base/archive.h"
#include "fuse/core/call/call.h"
#include "fuse/shared/open/margin.h"

#define MULTIPART_PIECES_MAX 4u         /* Unacknowledged pieces of one value. */
#define MULTIPART_BYTES_MAX (64u << 20) /* Of a mount. Beyond it each upload has one piece at a time. */
#define MULTIPART_RENEW_MS 2003u        /* Keep it unique: tests/tools/timers.c finds the timer by this period. */

static_assert(2 * MULTIPART_RENEW_MS < UPLOAD_OVERDUE_US / 1000, "the nodes can tell that an upload is in use");

/* The sentence for STALE from a piece or a commit. */
#define MULTIPART_GONE "the unfinished contents were discarded, for example after a long sleep or a rename"

struct multipart;

/* Opens an upload in the shard of the file. `accepted` is true if the first piece has accepted data. */
struct multipart *multipart_new(struct mount *m, struct inode *n, bool accepted);
/* Takes the contents of the buffer, if there are any, as the next piece. */
void multipart_add(struct multipart *u, struct write_buffer *pending, bool accepted);
void multipart_retry(struct multipart *u); /* Sends the pieces again that were refused for lack of space, if any. */
/* Call this every MULTIPART_RENEW_MS. It sends an empty piece if none was added, so the upload is never idle. */
void multipart_renew(struct multipart *u);
bool multipart_has_room(const struct multipart *u);
bool multipart_busy(const struct multipart *u);            /* A piece is not acknowledged yet. */
bool multipart_is_stored(const struct multipart *u);       /* The store has every piece. */
struct margin multipart_margin(const struct multipart *u); /* {0} until a piece has had its reply. */
uint64_t multipart_gaps(const struct multipart *u);        /* At least so many bytes of its size were never written. */
uint64_t multipart_size(const struct multipart *u);        /* The size of the value so far. */
enum rgkv_err multipart_failed(const struct multipart *u); /* The final error, or OK. */
const char *multipart_why(const struct multipart *u);      /* The message for the error of multipart_failed(). */
/* Waits for room, or with `all` until every piece is acknowledged. `then` may be called at once. A signal ends the wait
 * with CANCELLED. */
void multipart_wait(struct multipart *u, bool all, struct call *c, call_then *then);
/* Makes `q` the commit of the upload. */
void multipart_request(const struct multipart *u, struct kv_request *q);
/* Call this if the commit got STALE. True: a renewal of unknown outcome now counts as a piece, so commit again. */
bool multipart_recount(struct multipart *u);
void multipart_free(struct multipart *u);    /* After the commit. */
void multipart_abandon(struct multipart *u); /* Drops the upload in the background. NULL is fine. */
/* No piece is unacknowledged. Loading sets *u. */
void multipart_archive(struct archive *a, struct mount *m, struct inode *n, struct multipart **u);

#endif
