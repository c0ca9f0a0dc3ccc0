#include "node/core/waiters.h"

static struct waiter *at(const struct waiters *q, unsigned i) { return &q->ring[(q->head + i) % q->cap]; }

static void grow(struct waiters *q)
{
    unsigned cap = MAX(64u, q->cap * 2);
    struct waiter *ring = mem_alloc(cap * sizeof(*ring));
    for (unsigned i = 0; i < q->n; i++)
        ring[i] = *at(q, i);
    mem_free(q->ring);
    *q = (struct waiters){.ring = ring, .n = q->n, .cap = cap};
}

/* A leader that is elected again after its log was truncated still has waiters at this index and beyond. */
void waiters_add(struct waiters *q, struct waiter w)
{
    if (q->n == q->cap)
        grow(q);
    unsigned i = q->n++;
    for (; i > 0 && at(q, i - 1)->index > w.index; i--)
        *at(q, i) = *at(q, i - 1);
    *at(q, i) = w;
}

const struct waiter *waiters_pop(struct waiters *q, uint64_t index)
{
    while (q->n && at(q, 0)->index <= index) {
        const struct waiter *w = at(q, 0);
        q->head = (q->head + 1) % q->cap;
        q->n--;
        if (w->index == index)
            return w;
    }
    return NULL;
}

unsigned waiters_up_to(const struct waiters *q, uint64_t index)
{
    unsigned count = 0;
    while (count < q->n && at(q, count)->index <= index)
        count++;
    return count;
}

void waiters_conn_closed(struct waiters *q, uint64_t conn)
{
    for (unsigned i = 0; i < q->n; i++)
        if (at(q, i)->conn == conn)
            at(q, i)->conn = 0;
}

void waiters_release(struct waiters *q)
{
    mem_free(q->ring);
    *q = (struct waiters){0};
}
