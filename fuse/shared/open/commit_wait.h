/* The calls that wait for the commits of a handle. Only commit.c uses this. */
#ifndef RGKV_FUSE_COMMIT_WAIT_H
#define RGKV_FUSE_COMMIT_WAIT_H

#include "fuse/core/call/call.h"

/* The function in commit.h that began the wait: commit_own, commit_change, commit_await or commit_settle, and
 * commit_settle_briefly. */
enum wait_kind { WAIT_OWN, WAIT_CHANGE, WAIT_OTHER, WAIT_BRIEF };

struct commit_wait {
    struct handle *h;
    struct call *call;
    call_then *then;
    bool in_flight;     /* In commit.waiting; else in commit.queued. */
    bool only_creation; /* The call needs the file in the store, but not its hidden value. */
    enum wait_kind kind;
    void (*cancel_before)(struct call *c);
    struct commit_wait *prev, *next;
};

struct commit_wait *wait_add(struct handle *h, struct call *c, call_then *then, bool in_flight, enum wait_kind kind);
void wait_end(struct commit_wait *w, enum rgkv_err err, const char *why);
void wait_end_all(struct handle *h, bool in_flight, enum rgkv_err err, const char *why);
void wait_end_each(struct commit_wait **list, bool (*matches)(const struct commit_wait *w), enum rgkv_err err,
                   const char *why);

bool wait_has_change(const struct commit_wait *w);
bool wait_avoids_stall(const struct commit_wait *w);
bool waits_omit_writer(const struct handle *h); /* True if no waiter would report a failure to the writer. */

#endif
