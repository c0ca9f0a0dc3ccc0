#include "rows/memo.h"

#include "base/hash_table.h"

#define MEMO_BYTES_MAX (1u << 20)

struct memo_row {
    UT_hash_handle hh;
    size_t value_len;
    uint8_t bytes[]; /* The key, and then the value. */
};

void memo_put(struct memo *m, struct bytes key, struct bytes value)
{
    if (m->bytes >= MEMO_BYTES_MAX)
        memo_clear(m);
    struct memo_row *row = mem_alloc(sizeof(*row) + key.len + value.len);
    struct buf bytes = {.data = row->bytes, .cap = key.len + value.len};
    buf_put(&bytes, key);
    buf_put(&bytes, value);
    row->value_len = value.len;
    HASH_ADD_KEYPTR(hh, m->rows, row->bytes, key.len, row);
    m->bytes += sizeof(*row) + bytes.len;
}

bool memo_get(const struct memo *m, struct bytes key, struct buf *out)
{
    struct memo_row *row;
    HASH_FIND(hh, m->rows, key.data, key.len, row);
    if (row)
        buf_put(out, bytes_of(row->bytes + key.len, row->value_len));
    return row;
}

void memo_clear(struct memo *m)
{
    struct memo_row *row = m->rows;
    HASH_CLEAR(hh, m->rows);
    for (struct memo_row *next; row; row = next) {
        next = row->hh.next;
        mem_free(row);
    }
    m->bytes = 0;
}
