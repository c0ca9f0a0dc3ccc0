/* The node's output: frames by destination, the queue of effects, and back-pressure from connections. */
#ifndef RGKV_NODE_OUT_H
#define RGKV_NODE_OUT_H

#include "node/node.h"

struct out {
    struct out_buf *bufs; /* One for each destination, in the order of first use in this turn. */
    unsigned n, cap;
    unsigned sent, given; /* Buffers that out_next() has passed: for nodes, for connections. */
    uint64_t *slots;      /* Open-addressed index: hash -> position in `bufs` + 1. */
    unsigned slots_cap;
    struct node_effect *effects;
    unsigned n_effects, effects_cap, effects_given;
    char **texts; /* Strings that effects point to. They are freed with the turn. */
    unsigned n_texts, texts_cap;
    uint64_t replied_bytes; /* Bytes of replies in this turn. */
    uint64_t *full;         /* Connections that take no large reply now. */
    unsigned n_full, full_cap;
};

#define TURN_BYTES_MAX (256u << 10) /* Replies in one turn. Clients work on them while the next ones are made. */

void out_release(struct out *o);
void out_turn(struct out *o); /* Forgets the frames and effects that were handed out. */
struct buf *out_to_addr(struct out *o, const char *addr);
struct buf *out_to_conn(struct out *o, uint64_t conn);
void out_effect(struct out *o, const struct node_effect *e); /* Copies `why`. */
bool out_next(struct out *o, struct node_effect *ret_e);
void out_set_full(struct out *o, uint64_t conn, bool full);
bool out_is_full(const struct out *o, uint64_t conn);
bool out_must_wait(const struct out *o, uint64_t conn); /* True if this turn or the connection has no room. */

void node_event(struct node *n, const char *format, ...) PRINTF(2, 3);
void node_fail(struct node *n, const char *format, ...) PRINTF(2, 3);
void node_send(struct node *n, const char *addr, struct msg *m);                    /* Fills in the cluster. */
void node_reply(struct node *n, uint64_t conn, uint64_t request_id, struct msg *m); /* Does nothing if conn is 0. */
void node_note_reply(struct node *n, uint64_t conn, uint64_t request_id); /* For a reply that is sent in another way. */
void node_encode_reply(struct node *n, uint64_t request_id, struct msg *m, struct buf *out); /* To be sent later. */
void node_save_manifest(struct node *n); /* One save runs at a time. Calls during it share the next one. */
void node_report_soon(struct node *n);   /* The controller waits to hear of a change. */

#endif
