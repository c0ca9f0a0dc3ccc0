/* The bad rows that a member knows (mender.h), by key and in the order of their next attempts. {0} is the empty set. */
#ifndef RGKV_NODE_BAD_ROW_SET_H
#define RGKV_NODE_BAD_ROW_SET_H

#include "base/name_tree.h"
#include "rows/bad_rows.h"

enum bad_row_state {
    BAD_ROW_NEW,     /* Its first attempt has not ended. */
    BAD_ROW_BLOCKED, /* The member's own disk is full, or fails. */
    BAD_ROW_LOST,    /* No member has supplied it. */
    BAD_ROW_STATES
};

struct bad_row {
    struct name_node by_key;
    struct bad_row *prev, *next;
    enum bad_row_state state;
    bool may_give_up;             /* Set by mender_salvages(). */
    uint64_t retry_us, reread_us; /* Earliest times of the next attempt, and of the next read of its extent. */
    uint8_t key[EXTENT_KEY_BYTES_MAX];
};
static inline struct bytes bad_row_key(const struct bad_row *b) { return name_node_text(&b->by_key); }

struct bad_row_set {
    struct name_node *by_key;
    struct bad_row *queue; /* The new rows come first, and then the others, by the time of their last attempt. */
    unsigned n, n_in[BAD_ROW_STATES];
};

struct bad_row *bad_rows_find(const struct bad_row_set *s, struct bytes key); /* Or NULL. */
struct bad_row *bad_rows_from(const struct bad_row_set *s, struct bytes key); /* The lowest not below, or NULL. */
struct bad_row *bad_rows_next(const struct bad_row_set *s, const struct bad_row *b); /* By key, or NULL. */
/* Adds the row unless it is known. A row that is still new becomes the first of the queue. NULL: the set is full. */
struct bad_row *bad_rows_add(struct bad_row_set *s, struct bytes key);
void bad_rows_requeue(struct bad_row_set *s, struct bad_row *b, enum bad_row_state state, uint64_t retry_us);
void bad_rows_remove(struct bad_row_set *s, struct bad_row *b);
void bad_rows_clear(struct bad_row_set *s);

#endif
