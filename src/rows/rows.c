/* Keys of rows. Their values: row_values.c; whether a row that another group sent can be believed: row_check.c. */
#include "rows/rows.h"

#include <endian.h>

#define ROWS_OF_GROUP 0xffffu

static_assert(NSHARDS_MAX < ROWS_OF_GROUP, "no shard's rows mix with the group's");

static void key_append(struct rowkey *k, struct bytes b)
{
    if (b.len)
        memcpy(k->data + k->len, b.data, b.len);
    k->len += b.len;
}

static void key8(struct rowkey *k, uint8_t v) { k->data[k->len++] = v; }

static void key16(struct rowkey *k, uint32_t v)
{
    key8(k, (uint8_t)(v >> 8));
    key8(k, (uint8_t)v);
}

static void key32(struct rowkey *k, uint32_t v) { key_append(k, bytes_of(&(uint32_t){htobe32(v)}, 4)); }

static void key64(struct rowkey *k, uint64_t v) { key_append(k, bytes_of(&(uint64_t){htobe64(v)}, 8)); }

static void key_bytes(struct rowkey *k, struct bytes b)
{
    ASSERT(b.len <= KEY_BYTES_MAX);
    key_append(k, b);
}

/* Field by field: zeroing a kilobyte for every key would be felt. */
static void key_start(struct rowkey *k, uint32_t shard, uint8_t kind)
{
    k->len = 0;
    key16(k, shard);
    key8(k, kind);
}

struct rowkey row_kind(uint32_t shard, uint8_t kind)
{
    struct rowkey k;
    key_start(&k, shard, kind);
    return k;
}

static struct rowkey row_number(uint32_t shard, uint8_t kind, uint64_t number)
{
    struct rowkey k;
    key_start(&k, shard, kind);
    key64(&k, number);
    return k;
}

struct rowkey row_metas(uint32_t shard) { return row_kind(shard, ROW_META); }

struct rowkey row_children(uint32_t shard, struct bytes dir)
{
    struct rowkey k;
    key_start(&k, shard, ROW_META);
    key_bytes(&k, dir);
    key8(&k, 0);
    return k;
}

struct rowkey row_descendants(uint32_t shard, struct bytes dir)
{
    struct rowkey k = row_children(shard, dir);
    k.data[k.len - 1] = '/';
    return k;
}

void row_meta_set(struct rowkey *k, uint32_t shard, struct bytes key)
{
    const uint8_t *slash = key.len ? memrchr(key.data, '/', key.len) : NULL;
    size_t dir = slash ? (size_t)(slash - key.data) : 0;
    key_start(k, shard, ROW_META);
    key_bytes(k, bytes_first(key, dir));
    key8(k, 0);
    key_bytes(k, bytes_from(key, slash ? dir + 1 : 0));
}

struct rowkey row_meta(uint32_t shard, struct bytes key)
{
    struct rowkey k;
    row_meta_set(&k, shard, key);
    return k;
}

struct rowkey row_generation(uint32_t shard, uint64_t generation)
{
    return row_number(shard, ROW_DATA, generation);
}

/* A chunk beyond 32 bits is the end of the generation: only as the end of a range. */
struct rowkey row_data(uint32_t shard, uint64_t generation, uint64_t chunk, uint64_t revision)
{
    if (chunk > UINT32_MAX)
        return rowkey_end(row_generation(shard, generation));
    struct rowkey k = row_generation(shard, generation);
    key32(&k, (uint32_t)chunk);
    key64(&k, ~revision);
    return k;
}

struct rowkey row_data_of(uint32_t shard, const struct data_id *d)
{
    struct rowkey k = row_data(shard, d->generation, d->chunk, d->revision);
    if (d->slice)
        k.data[k.len++] = d->slice;
    return k;
}

struct rowkey row_list_key(uint32_t shard, uint64_t generation, uint32_t chunk)
{
    return row_data(shard, generation, CHUNK_LISTS + chunk, UINT64_MAX);
}

struct rowkey row_history(uint32_t shard, struct bytes key, uint64_t version)
{
    struct rowkey k;
    key_start(&k, shard, ROW_HISTORY);
    key_bytes(&k, key);
    key8(&k, 0);
    key64(&k, version);
    return k;
}

struct rowkey row_session(uint32_t shard, uint64_t client)
{
    return row_number(shard, ROW_SESSION, client);
}

struct rowkey row_upload(uint32_t shard, uint64_t generation) { return row_number(shard, ROW_UPLOAD, generation); }
struct rowkey row_shared(uint32_t shard, uint64_t generation) { return row_number(shard, ROW_SHARED, generation); }
struct rowkey row_xattr(uint32_t shard, uint64_t ino) { return row_number(shard, ROW_XATTR, ino); }
struct rowkey row_index(uint32_t shard, uint64_t ino) { return row_number(shard, ROW_INDEX, ino); }

struct rowkey row_alias(uint32_t shard, uint64_t ino, struct bytes place)
{
    struct rowkey k = row_number(shard, ROW_ALIAS, ino);
    key_bytes(&k, place);
    return k;
}

struct rowkey row_grant(uint32_t shard, uint64_t dir, uint64_t last)
{
    struct rowkey k = row_number(shard, ROW_GRANT, dir);
    key64(&k, last);
    return k;
}

struct rowkey row_totals(uint32_t shard) { return row_kind(shard, ROW_TOTALS); }

static struct rowkey row_named(uint32_t shard, uint8_t kind, struct bytes name)
{
    struct rowkey k;
    key_start(&k, shard, kind);
    key_bytes(&k, name);
    return k;
}

struct rowkey row_prefix(uint32_t shard, struct bytes home) { return row_named(shard, ROW_PREFIX, home); }
struct rowkey row_redirect(uint32_t shard, struct bytes name) { return row_named(shard, ROW_REDIRECT, name); }

struct rowkey row_intent(uint32_t shard, uint64_t number) { return row_number(shard, ROW_INTENT, number); }

struct rowkey row_intents(uint32_t shard) { return row_kind(shard, ROW_INTENT); }

static struct rowkey row_from(uint32_t shard, uint8_t kind, uint32_t source)
{
    struct rowkey k;
    key_start(&k, shard, kind);
    key16(&k, source);
    return k;
}

struct rowkey row_incoming(uint32_t shard, uint32_t source, uint64_t number)
{
    struct rowkey k = row_from(shard, ROW_INCOMING, source);
    key64(&k, number);
    return k;
}

struct rowkey row_outcome(uint32_t shard, uint32_t source, uint64_t number)
{
    struct rowkey k = row_from(shard, ROW_OUTCOME, source);
    key64(&k, number);
    return k;
}

struct rowkey row_outcome_floor(uint32_t shard, uint32_t source) { return row_from(shard, ROW_OUTCOME, source); }

struct rowkey row_txn(uint32_t shard, uint32_t coordinator, uint64_t number)
{
    struct rowkey k = row_from(shard, ROW_TXN, coordinator);
    key64(&k, number);
    return k;
}

struct rowkey row_txn_floor(uint32_t shard, uint32_t coordinator) { return row_from(shard, ROW_TXN_OUTCOME, coordinator); }

struct rowkey row_txn_outcome(uint32_t shard, uint32_t coordinator, uint64_t number)
{
    struct rowkey k = row_txn_floor(shard, coordinator);
    key64(&k, number);
    return k;
}

struct rowkey row_lifetime(uint32_t shard, uint64_t ino) { return row_number(shard, ROW_LIFETIME, ino); }
struct rowkey row_removed(uint32_t shard, uint64_t ino) { return row_number(shard, ROW_REMOVED, ino); }
struct rowkey row_bar(uint32_t shard, uint64_t client) { return row_number(shard, ROW_BAR, client); }
struct rowkey row_lock_session(uint32_t shard, uint64_t token) { return row_number(shard, ROW_LOCK_SESSION, token); }

struct rowkey row_pin(uint32_t shard, uint8_t kind, uint64_t number, struct bytes rest)
{
    struct rowkey k = row_kind(shard, ROW_PIN);
    key8(&k, kind);
    key64(&k, number);
    key_bytes(&k, rest);
    return k;
}

struct rowkey row_claim(uint32_t shard, uint64_t token, uint64_t ino)
{
    struct rowkey k = row_number(shard, ROW_CLAIM, token);
    key64(&k, ino);
    return k;
}

struct rowkey row_fs_snapshot(uint32_t shard, uint64_t id) { return row_number(shard, ROW_FS_SNAPSHOT, id); }
struct rowkey row_old_root(uint32_t shard, uint64_t id) { return row_number(shard, ROW_OLD_ROOT, id); }

struct rowkey row_old(struct rowkey meta, uint64_t ended)
{
    meta.data[2] = ROW_OLD;
    key8(&meta, 0);
    key64(&meta, ended);
    return meta;
}

struct rowkey row_hold(uint32_t shard, uint64_t id, struct bytes held)
{
    struct rowkey k = row_number(shard, ROW_HOLD, id);
    ASSERT(k.len + held.len <= ROW_KEY_BYTES_MAX);
    key_append(&k, held);
    return k;
}

struct rowkey row_shard_range(uint32_t shard)
{
    struct rowkey k;
    k.len = 0;
    key16(&k, shard);
    return k;
}

struct rowkey row_machine(void) { return row_kind(ROWS_OF_GROUP, 'k'); }

struct rowkey row_lease_holder(uint64_t client) { return row_number(ROWS_OF_GROUP, 'h', client); }
struct rowkey row_lease_holders(void) { return row_kind(ROWS_OF_GROUP, 'h'); }

struct rowkey row_shard(uint32_t shard) { return row_from(ROWS_OF_GROUP, 's', shard); }

struct rowkey row_changed(uint32_t shard, uint64_t round, struct bytes rowkey)
{
    struct rowkey k;
    ASSERT(rowkey.len <= ROW_KEY_BYTES_MAX);
    key_start(&k, ROWS_OF_GROUP, ROW_CHANGED);
    key16(&k, shard);
    if (round == 0)
        return k;
    key64(&k, round);
    key_append(&k, rowkey);
    return k;
}

struct rowkey rowkey_end(struct rowkey prefix)
{
    while (prefix.len && prefix.data[prefix.len - 1] == 0xff)
        prefix.len--;
    ASSERT(prefix.len > 0);
    prefix.data[prefix.len - 1]++;
    return prefix;
}

bool row_meta_key(struct bytes rowkey, struct buf *out)
{
    if (rowkey.len < 4 || rowkey.data[2] != ROW_META)
        return false;
    struct bytes path = bytes_from(rowkey, 3);
    const uint8_t *nul = memchr(path.data, 0, path.len);
    if (!nul)
        return false;
    struct bytes dir = bytes_first(path, (size_t)(nul - path.data));
    buf_put(out, dir);
    if (dir.len)
        buf_put_u8(out, '/');
    buf_put(out, bytes_from(path, dir.len + 1));
    return true;
}

struct rowkey row_queue_at(uint32_t shard, uint64_t due_us) { return row_number(shard, ROW_QUEUE, due_us); }

#define PUT_CHUNKS_MAX (DATA_BYTES_MAX / VALUE_CHUNK_BYTES)
static_assert(DATA_BYTES_MAX % VALUE_CHUNK_BYTES == 0, "a Put has whole chunks at most");

static bool queue_kind_has_revision(uint8_t kind) { return kind == QUEUE_CHUNK || kind == QUEUE_CUT || kind == QUEUE_SHARED; }
static bool queue_kind_has_chunk(uint8_t kind) { return queue_kind_has_revision(kind) || kind == QUEUE_GENERATION || kind == QUEUE_VALUE; }

bool queue_deletes_data(uint8_t kind) { return queue_kind_has_chunk(kind); }

static bool queue_kind_has_key(uint8_t kind)
{
    return kind == QUEUE_HISTORY || kind == QUEUE_BACKFILL || kind == QUEUE_RELEASE || kind == QUEUE_UNPARK ||
           kind == QUEUE_USAGE || kind == QUEUE_REST;
}

static bool queue_kind_known(uint8_t kind)
{
    if (kind == QUEUE_REMOVED || kind == QUEUE_PIN_SESSION)
        return true;
    return queue_kind_has_chunk(kind) || queue_kind_has_key(kind) || kind == QUEUE_SESSION || kind == QUEUE_UPLOAD || kind == QUEUE_MOVED;
}

struct rowkey row_queue(uint32_t shard, const struct queue_item *i)
{
    struct rowkey k = row_queue_at(shard, i->due_us);
    key8(&k, i->kind);
    key64(&k, i->generation);
    if (queue_kind_has_chunk(i->kind))
        key32(&k, i->chunk);
    if (queue_kind_has_revision(i->kind))
        key64(&k, i->revision);
    if (queue_kind_has_key(i->kind))
        key_bytes(&k, i->key);
    return k;
}

bool row_queue_item(struct bytes rowkey, struct queue_item *ret_i)
{
    struct reader r = reader_of(rowkey);
    struct queue_item i = {0};
    read_be16(&r);
    bool kind_fits = read_u8(&r) == ROW_QUEUE;
    i.due_us = read_be64(&r);
    i.kind = read_u8(&r);
    i.generation = read_be64(&r);
    bool older = i.kind == QUEUE_GENERATION && r.rest.len == 0; /* from before `high` was written */
    if (queue_kind_has_chunk(i.kind) && !older)
        i.chunk = read_be32(&r);
    if (queue_kind_has_revision(i.kind))
        i.revision = read_be64(&r);
    if (queue_kind_has_key(i.kind))
        i.key = read_bytes(&r, r.rest.len);
    bool bounded = i.key.len <= KEY_BYTES_MAX && (i.kind != QUEUE_VALUE || i.chunk <= PUT_CHUNKS_MAX);
    if (!r.ok || !kind_fits || !queue_kind_known(i.kind) || !bounded || r.rest.len)
        return false;
    *ret_i = i;
    return true;
}

bool row_data_id(struct bytes rowkey, struct data_id *ret_d)
{
    struct reader r = reader_of(rowkey);
    read_be16(&r);
    bool kind_fits = read_u8(&r) == ROW_DATA;
    struct data_id d;
    d.generation = read_be64(&r);
    d.chunk = read_be32(&r);
    d.revision = ~read_be64(&r);
    d.slice = r.rest.len && r.rest.data[0] ? read_u8(&r) : 0;
    if (!r.ok || !kind_fits || r.rest.len)
        return false;
    *ret_d = d;
    return true;
}
