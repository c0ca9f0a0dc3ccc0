/* A batch is the set of writes that one commit sends. These functions decide what happens if it fails (P144). Pure.
 *
 * One rule covers new values and writes in place: a refusal goes to the calls that still wait, and data that write(2)
 * has accepted is retried until it is stored. A new value is not stored at all if one of its calls has failed. */
#ifndef RGKV_FUSE_BATCH_H
#define RGKV_FUSE_BATCH_H

#include "fuse/shared/open/deferred.h"
#include "fuse/shared/open/write_buffer.h"

/* A handle fills one batch while the previous batch may be in flight. */
struct batch {
    struct write_buffer buffer;
    struct multipart *upload; /* The pieces that were uploaded before the buffer, or NULL. */
    uint64_t since_us;        /* The time of the first change, or 0. */
    uint64_t stamp;           /* locker_stamp() at the first change. */
    /* Its new value is to be stored even if unfinished, as after an unlock, and opens no hold. */
    bool published;
    bool ends_hold;           /* The handle's hold ends once this batch is stored. */
    bool accepted;            /* It has data or a creation that was accepted within a margin. */
    struct deferred deferred; /* Not valid if the buffer is empty. */
    uint64_t growth_bytes;    /* The most that its acknowledged writes in place add to the store (margin.h). */
    unsigned unanswered;      /* The number of last changes whose calls wait for the commit. A failure undoes them. */
    struct write_buffer_mark mark; /* The state before those changes. All earlier writes are acknowledged. */
};

/* Removes the unanswered changes, so that only acknowledged ones remain. */
void batch_undo(struct batch *b);

/* True if no call is left that could report an error to the program. The commit may then use the overdraft and the
 * reserve. */
bool batch_may_overdraw(const struct batch *b);
/* True if the commit ignores the mount's timeout. The timeout then ends only the calls that wait for the commit. */
bool batch_outlasts_timeout(const struct batch *b);

enum space_remedy {
    SPACE_UNDO, /* The waiting calls get the error, and the rest is sent again without their changes. */
    SPACE_WAIT, /* The commit stalls until there is space. */
    SPACE_FAIL, /* The new value fails as a whole. */
};
/* Decides what happens to a batch that the store has refused for lack of space. */
enum space_remedy batch_space_remedy(const struct batch *b);

#endif
