#include "kv/gc_stepwise.h"

/* Returns the length of the prefix that all keys of the generation share. */
static size_t scan_rest(struct scan *s, struct kv *k, uint32_t shard, const struct queue_item *i, unsigned budget)
{
    const struct rowkey all = row_generation(shard, i->generation);
    const struct rowkey to = rowkey_end(all);
    struct rowkey from = all;
    if (i->key.len)
        memcpy(from.data + from.len, i->key.data, i->key.len);
    from.len += i->key.len;
    scan_open_unresolved(s, &k->rows, rowkey_bytes(&from), rowkey_bytes(&to), budget + 2);
    return all.len;
}

/* The rest is due a microsecond later, so the collector does not walk over the queue rows of all earlier steps. */
static void queue_rest(struct kv *k, uint32_t shard, const struct queue_item *i, struct bytes from)
{
    const struct queue_item rest = {.due_us = i->due_us + 1,
                                    .kind = QUEUE_REST,
                                    .generation = i->generation,
                                    .key = from};
    gc_queue_row(k, shard, &rest, BYTES_EMPTY);
}

void stepwise_delete(struct kv *k, uint32_t shard, const struct queue_item *i, unsigned *budget)
{
    struct scan s;
    size_t prefix_len = scan_rest(&s, k, shard, i, *budget);
    bool more = scan_next(&s);
    for (; more && *budget; more = scan_next(&s)) {
        overlay_delete(&k->rows, s.key);
        --*budget;
    }
    if (more)
        queue_rest(k, shard, i, bytes_from(s.key, prefix_len));
    scan_close(&s);
}

void stepwise_probe(struct kv *k, uint32_t shard, const struct queue_item *i, unsigned *budget)
{
    struct scan s;
    scan_rest(&s, k, shard, i, *budget);
    while (scan_next(&s) && *budget)
        --*budget;
    scan_close(&s);
}
