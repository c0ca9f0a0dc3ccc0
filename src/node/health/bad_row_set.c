#include "node/health/bad_row_set.h"

#include <utlist.h>

static struct bad_row *row_of(struct name_node *node) { return node ? CONTAINER_OF(node, bad_row, by_key) : NULL; }

struct bad_row *bad_rows_from(const struct bad_row_set *s, struct bytes key)
{
    return row_of(name_tree_from(s->by_key, key));
}

struct bad_row *bad_rows_next(const struct bad_row_set *s, const struct bad_row *b)
{
    return row_of(name_tree_after(s->by_key, bad_row_key(b)));
}

struct bad_row *bad_rows_find(const struct bad_row_set *s, struct bytes key)
{
    struct bad_row *b = bad_rows_from(s, key);
    return b && bytes_eq(bad_row_key(b), key) ? b : NULL;
}

static void enqueue(struct bad_row_set *s, struct bad_row *b)
{
    if (b->state == BAD_ROW_NEW)
        DL_PREPEND(s->queue, b);
    else
        DL_APPEND(s->queue, b);
    s->n++;
    s->n_in[b->state]++;
}

static void dequeue(struct bad_row_set *s, struct bad_row *b)
{
    DL_DELETE(s->queue, b);
    s->n--;
    s->n_in[b->state]--;
}

struct bad_row *bad_rows_add(struct bad_row_set *s, struct bytes key)
{
    struct bad_row *b = bad_rows_find(s, key);
    if (b && b->state == BAD_ROW_NEW)
        bad_rows_requeue(s, b, BAD_ROW_NEW, 0);
    if (b || s->n == BAD_ROWS_MAX)
        return b;
    ASSERT(extent_key_fits(key));
    b = mem_zalloc(sizeof(*b));
    memcpy(b->key, key.data, key.len);
    name_tree_insert(&s->by_key, &b->by_key, bytes_of(b->key, key.len));
    enqueue(s, b);
    return b;
}

void bad_rows_requeue(struct bad_row_set *s, struct bad_row *b, enum bad_row_state state, uint64_t retry_us)
{
    dequeue(s, b);
    b->state = state;
    b->retry_us = retry_us;
    enqueue(s, b);
}

void bad_rows_remove(struct bad_row_set *s, struct bad_row *b)
{
    dequeue(s, b);
    name_tree_remove(&s->by_key, &b->by_key);
    mem_free(b);
}

void bad_rows_clear(struct bad_row_set *s)
{
    for (struct bad_row *b = s->queue, *next; b; b = next) {
        next = b->next;
        mem_free(b);
    }
    *s = (struct bad_row_set){0};
}
