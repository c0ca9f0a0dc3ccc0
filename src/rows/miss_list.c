#include "rows/cold.h"

#include "rows/extent.h"
#include "rows/extent_map.h"
#include "rows/fetched.h"
#include "rows/rows.h"

#define RESULT_FIRST_BYTES (520u << 10)           /* A volume reads 512 KiB at once. */
#define RESULT_BYTES_FULL (FETCHED_BYTES_MAX / 4) /* Further rows only go into the cache. */

void cold_add(struct buf *list, const struct cold_range *c)
{
    ASSERT(c->from.len <= UINT16_MAX && c->to.len <= UINT16_MAX && c->rows <= UINT16_MAX);
    if (list->len + 7 + c->from.len + c->to.len > COLD_LIST_BYTES_MAX)
        return;
    buf_put_le16(list, (uint16_t)c->from.len);
    buf_put(list, c->from);
    buf_put_le16(list, (uint16_t)c->to.len);
    buf_put(list, c->to);
    buf_put_le16(list, (uint16_t)c->rows);
    buf_put_u8(list, c->unresolved);
}

bool cold_next(struct reader *r, struct cold_range *ret_c)
{
    if (!r->ok || r->rest.len == 0)
        return false;
    ret_c->from = read_bytes(r, read_le16(r));
    ret_c->to = read_bytes(r, read_le16(r));
    ret_c->rows = read_le16(r);
    ret_c->unresolved = read_u8(r);
    return r->ok;
}

static void set_key_after(struct buf *out, struct bytes key)
{
    buf_set(out, key);
    buf_put_u8(out, 0);
}

/* Appends the rows to `out`, unless that is NULL. `end` gets the key where they end. */
static enum rgkv_err range_read(struct table *t, const struct cold_range *c, struct buf *out, struct buf *end)
{
    struct table_iter *i = table_iter(t, NULL, c->from, c->to);
    buf_set(end, c->to);
    for (size_t rows = 1, bytes = 0; t->ops->iter_next(i); rows++) {
        struct bytes key = t->ops->iter_key(i), value = t->ops->iter_value(i);
        if (out) {
            fetched_field_put(out, key);
            fetched_field_put(out, value);
        }
        bytes += value.len;
        if (rows >= c->rows || bytes >= COLD_RANGE_BYTES_MAX) {
            set_key_after(end, key);
            break;
        }
    }
    enum rgkv_err err = out ? t->ops->iter_error(i) : RGKV_OK;
    t->ops->iter_free(i);
    return err;
}

static enum rgkv_err row_read(struct table *t, struct bytes key, struct buf *out, struct buf *end)
{
    fetched_field_put(out, key);
    size_t value_at = fetched_field_begin(out);
    enum rgkv_err err = table_get(t, NULL, key, out);
    fetched_field_end(out, value_at);
    set_key_after(end, key);
    return err;
}

/* A range with an error is left out, so its reader asks the table and meets the error there. */
static void fetch(struct table *t, const struct cold_range *c, struct buf *result, bool keeps)
{
    struct buf end = {0};
    size_t before = result->len;
    if (keeps && !result->cap && c->rows == COLD_ROWS_MAX)
        buf_make_room(result, RESULT_FIRST_BYTES); /* Growing step by step would copy the rows again. */
    buf_put_u8(result, c->unresolved);
    fetched_field_put(result, c->from);
    size_t rows_at = fetched_field_begin(result);
    enum rgkv_err err = c->to.len ? range_read(t, c, keeps ? result : NULL, &end) : row_read(t, c->from, result, &end);
    fetched_field_end(result, rows_at);
    fetched_field_put(result, buf_bytes(&end));
    if (err || !keeps)
        result->len = before;
    buf_release(&end);
}

static void prefetch_map(struct table *t, const struct cold_range *c)
{
    struct table_iter *i = table_iter(t, NULL, c->from, c->to);
    size_t bytes = 0, pieces = 0;
    while (bytes < 2 * map_whole_bytes_max(pieces) && pieces <= MAP_PIECES_MAX && t->ops->iter_next(i)) {
        const struct bytes value = t->ops->iter_value(i);
        bytes += value.len;
        pieces += extent_decode(t->ops->iter_key(i), value, &(struct extent){0});
    }
    t->ops->iter_free(i);
}

void kv_fetch(struct table *t, struct bytes cold, struct buf *result)
{
    struct reader r = reader_of(cold);
    struct buf scratch = {0};
    for (struct cold_range c; cold_next(&r, &c);) {
        bool keeps = result && result->len < RESULT_BYTES_FULL && row_is_data(c.from);
        struct table *source = c.unresolved ? table_unresolved(t) : t;
        if (c.rows == COLD_ROWS_OF_MAP)
            prefetch_map(source, &c);
        else
            fetch(source, &c, keeps ? result : &scratch, keeps);
    }
    buf_release(&scratch);
}

void kv_prefetch(struct table *t, struct bytes cold) { kv_fetch(t, cold, NULL); }
