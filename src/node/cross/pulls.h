/* The destination of a move: its leader requests the shard's pieces, and logs them (P16, P138).
 *
 * A *stream* is a series of consecutive pieces of one round. All its messages have one request id.
 *
 *     destination                                       source (pull_source.h)
 *     PULL: cursor, pieces received and granted ──────▶
 *                                               ◀────── numbered pieces, as many as are granted
 *     the same PULL again, after a silence      ──────▶
 *                                               ◀────── BUSY with the number of pieces sent, behind those pieces
 *
 * So a piece counts as lost only if a later message has arrived without it. A new stream then begins at the cursor. */
#ifndef RGKV_NODE_PULLS_H
#define RGKV_NODE_PULLS_H

#include "node/core/pacing.h"
#include "node/core/remote.h"

#define PULLS_MAX 64u          /* In one replica, including those whose source is silent. */
#define PULL_WINDOW_PIECES 48u /* Granted or proposed, and not stored. The pulls of a node share this window. */

struct pull_route {            /* The search for the source's leader. */
    char addr[ADDR_BYTES_MAX]; /* Hint at that leader. "": a request goes to all members. */
    unsigned silences;         /* Requests in a row without a reply. */
    bool all;                  /* The last request went to all members. */
    bool heard;                /* A member replied, but not as the leader. */
};

struct pull_window {       /* The pieces that are proposed and not stored yet. */
    uint64_t round;        /* The import's round … */
    struct buf cursor;     /* … and cursor behind those pieces. */
    bool ends_round;       /* The last of the pieces ends the round. */
    uint64_t round_pieces; /* The number of pieces that this leader has proposed in the round. */
    unsigned n;
    struct proposed_piece {
        uint64_t index, at_us;
    } pieces[PULL_WINDOW_PIECES]; /* Oldest first. */
    unsigned limit;               /* The present size of the window. */
    uint64_t shortest_us;         /* From the proposal of a piece until it was stored. */
};

/* One shard that this group imports. Each is allocated alone, because its call must stay in place. */
struct pulling {
    uint32_t shard;
    uint64_t epoch, term, source;
    uint64_t first_index;       /* What this leader had applied when it began to pull. */
    struct remote_call call;    /* Of the stream. It is due when the request must be repeated. */
    uint64_t granted, received; /* Pieces of the stream. */
    bool waiting;               /* The source has not refused the last request. */
    unsigned singles;           /* While this countdown is above 0, only one piece is in flight. */
    uint64_t paused_until_us;
    struct pull_route route;
    struct pull_window window;
    struct pacing pacing;
    bool large;                   /* The shard did not fit into the first reply. */
    enum pull_demand demand;      /* At the source, as of its last piece. */
    uint64_t steps, source_steps; /* Progress while the source prepares the next round. */
    enum ctrl_refusal refusal;    /* The reason why this group cannot finish the import. */
};

/* Begins or continues the pull of an importing shard. The leader must have applied an entry of its own term. */
void pulls_advance(struct node *n, struct replica *r, uint32_t shard, const struct kv_shard_status *st);
void pulls_applied(struct node *n, struct replica *r, const struct kv_command *c, enum rgkv_err result);
void pulls_prune(struct replica *r); /* Ends the pulls of finished imports and of earlier terms. */
uint64_t pulls_deadline_us(const struct node *n, const struct replica *r);
uint64_t pulls_steps(const struct replica *r, uint32_t shard);   /* Grows while the source prepares a round. */
bool pulls_come_from(const struct replica *r, const char *addr); /* That node sends this group a large shard. */
void pulls_end(struct replica *r);

#endif
