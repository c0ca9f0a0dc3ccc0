#include "rows/cold.h"

#define RANGE_BYTES_MAX (1u << 20) /* A reader that needs more misses again from there. */

void cold_add(struct buf *list, const struct cold_range *c)
{
    ASSERT(c->from.len <= UINT16_MAX && c->to.len <= UINT16_MAX && c->rows <= UINT16_MAX);
    if (list->len + 6 + c->from.len + c->to.len > COLD_LIST_BYTES_MAX)
        return;
    buf_put_le16(list, (uint16_t)c->from.len);
    buf_put(list, c->from);
    buf_put_le16(list, (uint16_t)c->to.len);
    buf_put(list, c->to);
    buf_put_le16(list, (uint16_t)c->rows);
}

bool cold_next(struct reader *r, struct cold_range *ret_c)
{
    if (!r->ok || r->rest.len == 0)
        return false;
    ret_c->from = read_bytes(r, read_le16(r));
    ret_c->to = read_bytes(r, read_le16(r));
    ret_c->rows = read_le16(r);
    return r->ok;
}

static void range_read(struct table *t, const struct cold_range *c)
{
    struct table_iter *i = table_iter(t, NULL, c->from, c->to);
    for (size_t rows = 0, bytes = 0; rows < c->rows && bytes < RANGE_BYTES_MAX && t->ops->iter_next(i); rows++)
        bytes += t->ops->iter_value(i).len;
    t->ops->iter_free(i);
}

/* Errors are ignored: the reader of the row meets them again. */
void kv_prefetch(struct table *t, struct bytes cold)
{
    struct reader r = reader_of(cold);
    struct buf row = {0};
    for (struct cold_range c; cold_next(&r, &c); buf_clear(&row)) {
        if (c.to.len) {
            range_read(t, &c);
        } else {
            enum rgkv_err err = table_get(t, NULL, c.from, &row);
            (void)err;
        }
    }
    buf_release(&row);
}
