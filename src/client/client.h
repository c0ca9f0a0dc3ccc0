/* The client engine: routing, retries, sessions, requests in flight; pure (input -> effects), no threads, no clock.
 *
 *     client_submit / client_cancel / client_step     inputs
 *     client_next(c, &effect)                         effects, until it returns false
 *
 * It fetches and caches the placement (MSG_POLL at the controllers), finds each group's leader, pipelines, and
 * retries the same (client, sequence) until it is answered or the caller's deadline has passed. A retry never changes its
 * session. Three outcomes: done (the reply, OK or an errno of the state machine), not done (UNREACHABLE, NO_GROUP: a read, or surely not
 * applied, for no copy that was ever sent is unrefused, P28), unknown (UNKNOWN: a change). Before the first group has joined NO_GROUP is
 * said at once, unless the deadline is "never".
 *
 * Messages are only given out for addresses whose link is up; a link is asked for by CLIENT_CONNECT and the outside says
 * CLIENT_LINK_UP or CLIENT_LINK_DOWN (down: everything sent over it and not answered is resent elsewhere; it is told again and again while it
 * cannot be connected, as the outside retries with its own back-off as long as the engine wants the link).
 *
 * Ownership: submit copies the request's bytes. A reply's data is borrowed until the next call on the engine. */
#ifndef RGKV_CLIENT_CLIENT_H
#define RGKV_CLIENT_CLIENT_H

#include "wire/msg.h"

struct client;
struct extent_plan;

struct client_options {
    uint64_t client;              /* random, not 0: the identity of its sessions */
    uint64_t seed;                /* jitter */
    uint64_t now_us;
    unsigned n_controllers;
    char controllers[MEMBERS_MAX][ADDR_BYTES_MAX]; /* a hint: newer lists come with views */
};
struct client *client_new(const struct client_options *o);
void client_free(struct client *c);

enum client_kind { CLIENT_KV = 1, CLIENT_ADMIN, CLIENT_READ, CLIENT_VIEW };

struct client_request {
    enum client_kind kind;
    uint64_t deadline_us;         /* absolute; 0: never */
    void *tag;                    /* comes back with the outcome */
    const struct kv_request *kv;  /* client, seq, floor, born, and shard are the engine's; but `shard` is taken as
                                     given for a request without a key, and for a read of a snapshot */
    const struct ctrl_command *admin;
    enum ctrl_read read;          /* CLIENT_READ */
    uint64_t number;
    bool waits_for_space;         /* A change that finds the disks full waits while space is on its way, up to
                                     SPACE_WAIT_US. That wait moves `deadline_us` */
};
/* The id is for client_cancel. Never fails: a malformed request is answered by an effect with its errno (kv_request_check). */
uint64_t client_submit(struct client *c, const struct client_request *q, uint64_t now_us);
/* The caller is interrupted: answered in an effect at once. CANCELLED: surely nothing was or will be applied. UNKNOWN: a copy of a change may
 * be under way, and completes at most once (its sequence is given up: the floor passes it). Unknown ids are ignored (it was answered already). */
void client_cancel(struct client *c, uint64_t id, uint64_t now_us);
/* Tells the engine whether the cluster refuses this client's key. While it does, the cache has no leases, and each request with a
 * deadline ends within moments, as if that deadline had passed. New ones are not sent. Requests without a deadline keep trying. */
void client_lock_out(struct client *c, bool locked_out);
bool client_is_locked_out(const struct client *c);

enum client_input_kind { CLIENT_TICK = 1, CLIENT_LINK_UP, CLIENT_LINK_DOWN, CLIENT_RECEIVED };
struct client_input {
    enum client_input_kind kind;
    uint64_t now_us;
    const char *addr;             /* LINK_*, RECEIVED */
    const struct msg *message;    /* RECEIVED */
    bool local;                   /* LINK_UP: the node runs on this machine, so it gets local reads (V14) */
};
void client_step(struct client *c, const struct client_input *i);
uint64_t client_deadline_us(const struct client *c); /* the next tick that would do something; UINT64_MAX: none */

enum client_effect_kind {
    CLIENT_CONNECT = 1,
    CLIENT_DISCONNECT,
    CLIENT_SEND,
    CLIENT_DONE,
    CLIENT_NOTICE,
    CLIENT_RECALL,
    CLIENT_READ_EXTENTS, /* Carry out `plan`. `slot` is in use until client_extents_read() (extents/extents.h). */
};
struct client_effect {
    enum client_effect_kind kind;
    const char *addr;             /* CONNECT, DISCONNECT, SEND */
    const struct msg *message;    /* SEND */
    uint64_t id;                  /* DONE */
    void *tag;
    enum rgkv_err err;            /* DONE: OK = an answer came (for KV its own errno is in reply->err too and is copied here) */
    const char *why;              /* a sentence for a person; never NULL */
    const struct kv_reply *reply; /* CLIENT_KV; NULL if no answer came */
    uint8_t **reply_memory;       /* CLIENT_KV: see client_take_reply_data() */
    const struct ctrl_result *result; /* CLIENT_ADMIN */
    enum kv_op op;                /* CLIENT_KV */
    const struct kv_request *request; /* CLIENT_KV: as it was routed last */
    uint32_t shard;               /* CLIENT_KV: the one that was asked last */
    struct bytes text;            /* CLIENT_READ */
    struct bytes recalls;         /* RECALL, with `id`: what the user's own cache must drop (cache/caching.h, kv/cache/read_lease.h) */
    bool cached;                  /* CLIENT_KV: the cluster was not asked */
    bool waited_for_space;        /* CLIENT_KV */
    struct bytes statuses;        /* NOTICE: of this client's claims (kv/lock/protocol.h) */
    const struct ctrl_view *view; /* CLIENT_VIEW: linearizable (fetched after the submit) */
    unsigned slot;                /* READ_EXTENTS */
    const struct extent_plan *plan;
};
bool client_next(struct client *c, struct client_effect *ret_e);
/* Takes ownership of the data of a CLIENT_DONE's reply, normally without copying it. The caller frees the result.
 * Call it at most once, and only if the reply has data. */
uint8_t *client_take_reply_data(const struct client_effect *done);

uint64_t client_id(const struct client *c);
/* The placement as cached (may be stale), NULL before the first contact. */
const struct ctrl_view *client_view(const struct client *c);
/* True if the client has no view because the cluster's format is too old. */
bool client_is_below_floor(const struct client *c);
/* Replaces the controllers of the options: the addresses that are tried besides those of the view. */
void client_set_hints(struct client *c, const char addrs[][ADDR_BYTES_MAX], unsigned n, uint64_t now_us);
/* The shard that is asked about this key: that of its top-level directory, as far as is known. After the first contact. */
uint32_t client_key_shard(const struct client *c, struct bytes key);
/* The newest logged time of a shard that any reply has reported. 0: none has. After the first contact. */
uint64_t client_shard_time_us(const struct client *c, uint32_t shard);
/* Counters and health for people and metrics. */
struct client_stats {
    uint64_t submitted, done, refused, unknown, retries, sends, inflight;
    bool controller_reached;      /* within the last 3 s */
};
void client_stats(const struct client *c, struct client_stats *ret_s);
/* What is known of a group right now, without asking: reached within the last 3 s? */
enum client_group_health { CLIENT_GROUP_UNKNOWN, CLIENT_GROUP_OK, CLIENT_GROUP_DOWN };
enum client_group_health client_group_health(const struct client *c, uint64_t gid);
bool client_group_heard(const struct client *c, uint64_t gid, uint64_t within_us); /* has it answered anything since? */
uint64_t client_group_heard_us(const struct client *c, uint64_t gid); /* The time of that. 0: never. */
/* The member that serves the local reads (V14) of a shard. */
struct local_member {
    const char *addr; /* NULL: no member is connected on this machine. Valid until the next step. */
    bool is_avoided;  /* Local reads pause (local_record.h). */
};
struct local_member client_local_member(const struct client *c, uint32_t shard);
/* Advances *gid to the next higher group in which this client has changed something within `within_us`, and returns one
 * shard of that group. False: there is no such group. */
bool client_next_changed_group(const struct client *c, uint64_t within_us, uint64_t *gid, uint32_t *ret_shard);
/* The address of the controller's leader if the others keep naming it and it does not reply; otherwise NULL. */
const char *client_unreached_leader(const struct client *c);

#endif
