/* A mount's ownership of its volume (kv/volume/protocol.h): it takes the volume, renews the lease, notices a loss and
 * releases the volume. Pure.
 *
 *     TAKING ──▶ OWNED ──volume_lease_release──▶ RELEASING ──▶ RELEASED
 *        ▼         ▼
 *     REFUSED     LOST          it never takes the volume again
 *
 * After any input, and at volume_lease_deadline_us(), the caller submits the requests from volume_lease_next() until
 * that is false. Each gets exactly one volume_lease_replied(). Times must count a suspend of the machine. */
#ifndef RGKV_CLIENT_VOLUME_LEASE_H
#define RGKV_CLIENT_VOLUME_LEASE_H

#include "base/archive.h"
#include "client/client.h"
#include "kv/volume/protocol.h"

#define VOLUME_WAIT_DEFAULT_US 15000000u
#define VOLUME_WAIT_FOREVER UINT64_MAX

struct volume_lease;

struct volume_lease_options { /* Bytes are copied. */
    struct bytes name, host;
    uint64_t wait_us;        /* How long to wait for another owner, or for locks in the directory. 0: one attempt. */
    bool evict;              /* Takes the volume at once: an earlier owner is surely dead (embedded store). */
    uint32_t mode, uid, gid; /* Of the directory, if it must be created. */
    bool creates_private;    /* That directory gets the private flag (kv/private.h). */
    bool must_exist;         /* A missing directory is refused, and not created. */
    bool for_rollback;       /* The mark of a rollback does not refuse the take. */
};
/* `engine` must outlive the lease. */
struct volume_lease *volume_lease_new(const struct client *engine, const struct volume_lease_options *o);
void volume_lease_free(struct volume_lease *l); /* Requests in flight are forgotten. */

enum volume_lease_state { /* The numbers are saved. */
                          VOLUME_LEASE_TAKING,
                          VOLUME_LEASE_OWNED,
                          VOLUME_LEASE_RELEASING,
                          VOLUME_LEASE_RELEASED,
                          VOLUME_LEASE_REFUSED,
                          VOLUME_LEASE_LOST,
};
enum volume_lease_state volume_lease_state(const struct volume_lease *l);
/* True if OWNED, and the store has confirmed a renewal sent less than LEASE_TRUST_US ago. Else calls must wait (V9). */
bool volume_lease_is_confirmed(const struct volume_lease *l, uint64_t now_us);
uint64_t volume_lease_confirmed_us(const struct volume_lease *l); /* When the newest such renewal was sent, or 0. */
/* A sentence that is safe to print, without the volume's name. TAKING: what it waits for, or "". REFUSED, LOST: the
 * reason. RELEASED: "", or why the store has not confirmed the release. */
const char *volume_lease_why(const struct volume_lease *l);
enum rgkv_err volume_lease_obstacle(const struct volume_lease *l); /* REFUSED: the cause. */

struct volume_grant {
    uint32_t shard; /* The shard of the directory's contents. */
    uint64_t dir, token;
};
struct volume_grant volume_lease_grant(const struct volume_lease *l); /* All 0 until the volume is taken. */

/* Notes a batch that the store has confirmed. If a renewal then reports a lower number, the store has lost data. */
void volume_lease_note_stored(struct volume_lease *l, uint64_t batch);
/* Sends the next renewal early, while the owner's changes or reads are in flight. Another mount that ignores a recall
 * can delay the replies (P44), and without any reply the client engine would turn away from a leader that works. */
void volume_lease_hurry(struct volume_lease *l);
/* Marks the volume as lost, because the caller has learnt so or cannot go on. It copies `why`; the first one stays. */
void volume_lease_lose(struct volume_lease *l, const char *why);
/* As volume_lease_lose(), when the token may still be live in the store. The lease then also releases that token. */
void volume_lease_abandon(struct volume_lease *l, const char *why);
/* Releases the volume, or stops taking it. It tries for LEASE_EXPIRY_US, and does nothing after REFUSED or LOST. */
void volume_lease_release(struct volume_lease *l);
/* While `retries` is set, that release has no time limit, unless the cluster refuses the mount's key. */
void volume_lease_retry_release(struct volume_lease *l, bool retries);

struct volume_lease_request { /* Its bytes are valid until the next call on the lease. */
    uint64_t id;
    uint64_t timeout_us; /* Never 0. */
    struct kv_request kv;
};
/* `now_ns` is the wall clock. */
bool volume_lease_next(struct volume_lease *l, uint64_t now_us, int64_t now_ns, struct volume_lease_request *ret_r);
uint64_t volume_lease_deadline_us(const struct volume_lease *l); /* UINT64_MAX: none. */
void volume_lease_replied(struct volume_lease *l, uint64_t id, const struct client_effect *done, uint64_t now_us);

/* Saves an OWNED or LOST lease, or loads it into a new one. Requests in flight are dropped. */
void volume_lease_archive(struct archive *a, struct volume_lease *l);

#endif
