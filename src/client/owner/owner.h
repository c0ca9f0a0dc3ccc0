/* A mount as the owner of ephemeral files (kv/lifetime.h): it renews its owner sessions, notices their loss, and closes
 * them at its end. It sends nothing until it is armed, and from then on one request a second to each group. Pure.
 *
 * After any input, and at owner_deadline_us(), the caller submits requests from owner_next() until that is false. */
#ifndef RGKV_CLIENT_OWNER_OWNER_H
#define RGKV_CLIENT_OWNER_OWNER_H

#include "base/archive.h"
#include "client/client.h"
#include "kv/lifetime.h"

#define OWNER_TIMEOUT_US 2000000u /* Of each request. */

struct owner;

struct owner *owner_new(const struct client *engine); /* The engine must outlive it. */
void owner_free(struct owner *o);                     /* Requests in flight are forgotten. */

void owner_arm(struct owner *o); /* Before a request that makes a file ephemeral. */
bool owner_is_armed(const struct owner *o);
/* Optional, after such a request has succeeded: a loss is then noticed even if it comes before the next renewal. */
void owner_note_file(struct owner *o, uint32_t shard, uint64_t version);
void owner_stop(struct owner *o); /* Closes all sessions. One that cannot be reached is left to expire. */
bool owner_has_stopped(const struct owner *o);

struct owner_request { /* It borrows until the next call. */
    uint64_t id;
    struct kv_request kv;
};
bool owner_next(struct owner *o, uint64_t now_us, struct owner_request *ret_r);
uint64_t owner_deadline_us(const struct owner *o); /* UINT64_MAX: none. */
/* Takes the outcome of each request. True: the mount has lost a session that had files. */
bool owner_replied(struct owner *o, uint64_t id, const struct client_effect *done);

/* Saves, or loads into a new owner. Requests in flight are dropped. */
void owner_archive(struct archive *a, struct owner *o);

#endif
