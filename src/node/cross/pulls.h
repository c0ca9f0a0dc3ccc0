/* The destination of a move: its leader requests the shard's pieces, and logs them (P16). */
#ifndef RGKV_NODE_PULLS_H
#define RGKV_NODE_PULLS_H

#include "node/core/remote.h"

#define PULLS_MAX 64u /* In one replica, including those whose source is silent. */

/* One shard that this group imports. Each is allocated alone, because its call must stay in place. */
struct pulling {
    struct remote_call call; /* One for each piece. A pull chooses the members to ask by itself. */
    uint32_t shard;
    uint64_t epoch, sent_us;
    uint64_t position;            /* Hash of the import's round and cursor when the request was sent. */
    unsigned silences;            /* Requests in a row without a reply. */
    bool logged;                  /* The last reply is proposed but not applied yet. */
    uint64_t steps, source_steps; /* Progress while the source prepares the next round. */
    char addr[ADDR_BYTES_MAX];    /* Hint at the source's leader. "": the request goes to all its members. */
    bool waiting;                 /* A reply is due. */
    bool all;                     /* The request went to all members. */
    bool heard;                   /* A member replied, but not as the leader. */
    bool large;                   /* The shard did not fit into the first reply. */
    bool hurried;                 /* The last piece had more than the usual size: writers wait for the copy. */
    enum ctrl_refusal refusal;    /* The reason why this group cannot finish the import. */
};

/* Begins or continues the pull of an importing shard. The leader must have applied an entry of its own term. */
void pulls_advance(struct node *n, struct replica *r, uint32_t s, const struct kv_shard_status *st);
void pulls_applied(struct node *n, struct replica *r, const struct kv_command *c, enum rgkv_err result);
void pulls_tick(struct node *n, struct replica *r);
uint64_t pulls_steps(const struct replica *r, uint32_t shard); /* Grows while the source prepares a round. */
void pulls_end(struct replica *r);

#endif
