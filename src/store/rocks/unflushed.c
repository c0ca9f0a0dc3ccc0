/* The list of keys that are only in the write buffers.
 *
 * RocksDB flushes its buffers in order and counts their entries, one for each change. If it holds m entries, all
 * changes but the last m are in files that its MANIFEST names. That proves a flush, and it bounds this list. Values are
 * not kept, because the database still answers reads after a write error.
 *
 * A record is the kind (1 byte), the key and the end of the range (each le32 and bytes), and le32 the length of
 * the value. */
#include "store/rocks/internal.h"

#include <stdlib.h>

#define PRUNE_STEP_BYTES (256u << 10) /* The list grows by this much between two counts, which take RocksDB's mutex. */

static void put_field(struct buf *b, struct bytes field)
{
    buf_put_le32(b, (uint32_t)field.len);
    buf_put(b, field);
}

static struct table_change next_record(struct reader *r)
{
    struct table_change c = {.kind = read_u8(r)};
    c.key = read_bytes(r, read_le32(r));
    c.end = read_bytes(r, read_le32(r));
    c.value.len = read_le32(r);
    ASSERT(r->ok);
    return c;
}

void table_rocks_unflushed_add(struct table_rocks *t, const struct table_change *c)
{
    struct unflushed *u = &t->unflushed;
    buf_put_u8(&u->records, (uint8_t)c->kind);
    put_field(&u->records, c->key);
    put_field(&u->records, c->kind == TABLE_DELETE_RANGE ? c->end : BYTES_EMPTY);
    buf_put_le32(&u->records, c->kind == TABLE_PUT ? (uint32_t)c->value.len : 0);
    u->written++;
}

void table_rocks_unflushed_prune(struct table_rocks *t)
{
    struct unflushed *u = &t->unflushed;
    uint64_t active, waiting;
    /* In this order a buffer that fills up meanwhile counts twice, and is never missed. */
    if (rocksdb_property_int(t->db, "rocksdb.num-entries-active-mem-table", &active) ||
        rocksdb_property_int(t->db, "rocksdb.num-entries-imm-mem-tables", &waiting))
        return;
    struct reader r = reader_of(buf_bytes(&u->records));
    for (; u->written - u->durable > active + waiting; u->durable++)
        next_record(&r);
    if (r.rest.len < u->records.len) {
        struct buf rest = {0};
        buf_put(&rest, r.rest);
        buf_release(&u->records);
        u->records = rest;
    }
    u->pruned_bytes = u->records.len;
}

void table_rocks_unflushed_bound(struct table_rocks *t)
{
    if (t->unflushed.records.len >= t->unflushed.pruned_bytes + PRUNE_STEP_BYTES)
        table_rocks_unflushed_prune(t);
}

void table_rocks_add_buffered(struct table *table, uint32_t nshards, uint64_t *shards)
{
    struct table_rocks *t = table_rocks_of(table);
    pthread_mutex_lock(&t->writing);
    if (t->db && !t->stopped)
        table_rocks_unflushed_prune(t);
    for (struct reader r = reader_of(buf_bytes(&t->unflushed.records)); r.rest.len;) {
        struct table_change c = next_record(&r);
        uint32_t shard = c.key.len < 2 ? nshards : (uint32_t)c.key.data[0] << 8 | c.key.data[1];
        if (c.kind == TABLE_PUT && shard < nshards)
            shards[shard] += c.key.len + c.value.len;
    }
    pthread_mutex_unlock(&t->writing);
}

/* Range deletions come first, because a row in a deleted range may have been written again. */
static int replay_order(const void *left, const void *right)
{
    const struct table_change *a = left, *b = right;
    int ranges = (b->kind == TABLE_DELETE_RANGE) - (a->kind == TABLE_DELETE_RANGE);
    return ranges ? ranges : bytes_cmp(a->key, b->key);
}

enum rgkv_err table_rocks_unflushed_read(struct table_rocks *t, struct replay *ret_r)
{
    size_t n = t->unflushed.written - t->unflushed.durable;
    struct replay p = {.changes = mem_alloc((n + 1) * sizeof(*p.changes))};
    struct reader r = reader_of(buf_bytes(&t->unflushed.records));
    for (size_t i = 0; i < n; i++)
        p.changes[i] = next_record(&r);
    qsort(p.changes, n, sizeof(*p.changes), replay_order);
    for (size_t i = 0; i < n; i++) {
        struct table_change c = p.changes[i];
        if (c.kind != TABLE_DELETE_RANGE) {
            if (p.n && replay_order(&p.changes[p.n - 1], &c) == 0)
                continue;
            size_t before = p.values.len;
            enum rgkv_err err = table_rocks_get(&t->table, NULL, c.key, &p.values);
            if (err && err != RGKV_NOT_FOUND) {
                table_rocks_replay_release(&p);
                return err;
            }
            c.kind = err ? TABLE_DELETE : TABLE_PUT;
            c.value.len = p.values.len - before;
        }
        p.changes[p.n++] = c;
    }
    struct reader values = reader_of(buf_bytes(&p.values));
    for (size_t i = 0; i < p.n; i++)
        p.changes[i].value = read_bytes(&values, p.changes[i].value.len);
    *ret_r = p;
    return RGKV_OK;
}

void table_rocks_replay_release(struct replay *r)
{
    mem_free(r->changes);
    buf_release(&r->values);
}
