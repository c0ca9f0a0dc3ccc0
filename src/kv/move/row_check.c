/* Checks the rows that another group sent. */
#include "base/mutant.h"
#include "kv/expiry/lifetimes.h"
#include "kv/move/move.h"
#include "kv/pin/pins.h"
#include "kv/snapshot/cells.h"
#include "kv/snapshot/keep.h"
#include "kv/txn/parts.h"
#include "kv/usage/usage_rows.h"
#include "kv/watch/history.h"
#include "rows/extent.h"

static bool key_of_shard(uint32_t shard, uint32_t nshards, struct bytes key)
{
    return (kv_key_check(key) == RGKV_OK || dentry_is_shared(key)) && kv_key_shard(key, nshards) == shard;
}

static bool is_top(struct bytes key) { return kv_key_check(key) == RGKV_OK && !memchr(key.data, '/', key.len); }

/* A file keeps its number in every shard, and that number names its shared row and its history. A group of an older
 * format refuses such rows, because all replicas must decide alike about a logged piece. */
static bool names_file_by_number(uint32_t format, struct bytes key)
{
    bool number = kv_key_check(key) == RGKV_OK && key.data[0] == '/' && !memchr(key.data + 1, '/', key.len - 1);
    return format >= FORMAT_INODES && (number || dentry_is_shared(key)) && !MUTANT(foreign_number_refused);
}

static bool history_key_valid(uint32_t format, uint32_t shard, uint32_t nshards, struct bytes key)
{
    return key_of_shard(shard, nshards, key) || names_file_by_number(format, key);
}

/* A top-level directory may be in another shard than its name. */
static bool dentry_of_shard(uint32_t format, uint32_t shard, uint32_t nshards, struct bytes dentry)
{
    return key_of_shard(shard, nshards, dentry) || (format >= FORMAT_REDIRECTS && is_top(dentry)) ||
           names_file_by_number(format, dentry);
}

static bool security_fits(uint32_t format, uint16_t security)
{
    if (security & SECURITY_ROLLBACK)
        return format >= FORMAT_ROLLBACK;
    return !security || format >= (security & SECURITY_PRIVATE ? FORMAT_RESERVES : FORMAT_APPLICATIONS);
}

static bool meta_fits(uint32_t format, const struct meta *m)
{
    return (format >= FORMAT_CLONES || !m->n_shared) && (format >= FORMAT_LARGE || !meta_is_large(m)) &&
           security_fits(format, m->attr.security) && (format >= FORMAT_RESERVES || !m->reserved.end) &&
           (format >= FORMAT_RESTORES || !meta_counts_own(m)) && (format >= FORMAT_FOLLOWERS || !m->attr.origin);
}

static bool meta_row_valid(uint32_t format, uint32_t shard, uint32_t nshards, struct bytes key, struct bytes value,
                           struct meta *scratch)
{
    struct buf path = {0};
    bool valid = row_meta_key(key, &path) && dentry_of_shard(format, shard, nshards, buf_bytes(&path)) &&
                 meta_decode(value, scratch) &&
                 (format >= FORMAT_DIR_PREFIXES || (!scratch->attr.alias && scratch->attr.links < 2)) &&
                 meta_fits(format, scratch);
    buf_release(&path);
    return valid;
}

static bool data_row_valid(uint32_t format, struct bytes key, struct bytes value)
{
    struct data_id id;
    if (!row_data_id(key, &id) || value.len < DATA_HEAD_BYTES || value.len > DATA_HEAD_BYTES + VALUE_CHUNK_BYTES)
        return false;
    struct row_list list;
    if (format < FORMAT_PAGES ? id.slice || id.chunk >= CHUNK_LISTS
                              : id.chunk >= CHUNK_LISTS && !row_list_decode(value, &list))
        return false;
    struct reader r = reader_of(value);
    uint32_t head = read_le32(&r);
    if (format < FORMAT_LARGE && (head & DATA_FILLS_HOLE || id.chunk >= chunks_of(OLD_VALUE_BYTES_MAX)))
        return false;
    if (format >= FORMAT_EXTENTS && extent_row_is_reserved(key, value))
        return false;
    return (head & DATA_FROM) + (value.len - DATA_HEAD_BYTES) <= VALUE_CHUNK_BYTES;
}

static bool history_row_valid(uint32_t format, uint32_t shard, uint32_t nshards, struct bytes key, struct bytes value,
                              struct meta *scratch)
{
    if (key.len < 3 + 1 + 9)
        return false;
    struct bytes path = bytes_first(bytes_from(key, 3), key.len - 3 - 9);
    uint64_t dir;
    bool decoded = format >= FORMAT_INODES ? history_decode(value, scratch, &dir) : meta_decode(value, scratch);
    return key.data[3 + path.len] == 0 && history_key_valid(format, shard, nshards, path) && decoded &&
           meta_fits(format, scratch);
}

static bool upload_row_valid(uint32_t format, struct bytes value)
{
    struct upload_row s;
    return upload_row_decode(value, &s) && meta_fits(format, &s.meta);
}

static bool totals_row_valid(uint32_t format, struct bytes value)
{
    struct reader r = reader_of(value);
    struct shard_totals totals;
    totals_decode(&r, &totals);
    return reader_done(&r) && (!totals.lineage.life || format >= FORMAT_HISTORIES);
}

static bool old_row_valid(uint32_t format, uint32_t shard, uint32_t nshards, struct bytes key, struct bytes value,
                          struct meta *scratch)
{
    struct rowkey live = {.len = key.len - MIN(key.len, 1 + sizeof(uint64_t))};
    struct old_row row;
    if (live.len < 4 || key.data[live.len] != 0 || !old_row_split(value, &row))
        return false;
    memcpy(live.data, key.data, live.len);
    live.data[2] = ROW_META;
    return meta_row_valid(format, shard, nshards, rowkey_bytes(&live), row.meta, scratch) &&
           (!row.xattrs.len || xattr_row_shaped_within(row.xattrs, XATTR_ROW_BYTES_MAX + LIFETIME_KEPT_BYTES_MAX));
}

static bool old_root_valid(struct bytes value)
{
    struct reader r = reader_of(value);
    struct kv_root_attrs attrs;
    kv_root_attrs_decode(&r, &attrs);
    return reader_done(&r);
}

static bool names_slices(struct bytes rows)
{
    struct reader r = reader_of(rows);
    while (r.rest.len >= sizeof(uint64_t))
        if (data_id_unpack(0, 0, read_le64(&r)).slice)
            return true;
    return false;
}

static bool queue_value_valid(uint32_t format, uint8_t kind, struct bytes value)
{
    if (kind == QUEUE_CHUNK)
        return format >= (names_slices(value) ? FORMAT_PAGES : FORMAT_UNREAD) && value.len % 8 == 0 &&
               value.len <= QUEUE_LIST_BYTES_MAX;
    if (kind == QUEUE_GENERATION)
        return format >= FORMAT_BAD_DISKS && value.len == sizeof(uint64_t);
    if (kind == QUEUE_CUT && value.len == QUEUE_RANGE_BYTES)
        return format >= FORMAT_LARGE && le_read(value.data, sizeof(uint32_t)) <= VALUE_CHUNKS_MAX;
    return format >= FORMAT_SNAPSHOTS && (kind == QUEUE_CUT ? value.len == sizeof(uint32_t)
                                                            : kind == QUEUE_SHARED && value.len == QUEUE_SHARER_BYTES);
}

static bool queue_row_valid(uint32_t format, uint32_t shard, uint32_t nshards, struct bytes key, struct bytes value)
{
    struct queue_item i;
    if (!row_queue_item(key, &i))
        return false;
    if (value.len)
        return queue_value_valid(format, i.kind, value);
    if (i.kind == QUEUE_REMOVED || i.kind == QUEUE_PIN_SESSION || i.kind == QUEUE_UNPARK)
        return format >= FORMAT_LARGE;
    if (i.kind == QUEUE_RELEASE)
        return format >= FORMAT_SNAPSHOTS;
    if (i.kind == QUEUE_REST)
        return format >= FORMAT_UPKEEP;
    if (i.kind == QUEUE_USAGE)
        return format >= FORMAT_LARGE;
    if (i.kind == QUEUE_SHARED)
        return format >= FORMAT_CLONES;
    if (i.kind == QUEUE_MOVED)
        return format >= FORMAT_REDIRECTS;
    if (i.kind == QUEUE_BACKFILL)
        return format >= FORMAT_DIR_PREFIXES && (i.key.len == 0 || dentry_of_shard(format, shard, nshards, i.key));
    return i.kind != QUEUE_HISTORY || history_key_valid(format, shard, nshards, i.key);
}

/* Some of these rows hold a meta row, which `shaped` leaves in `scratch`. */
static bool pinned_row_valid(uint32_t format, bool (*shaped)(struct bytes, struct bytes, struct meta *),
                             struct bytes key, struct bytes value, struct meta *scratch)
{
    scratch->attr.security = 0;
    scratch->reserved.end = scratch->attr.origin = 0;
    return shaped(key, value, scratch) && security_fits(format, scratch->attr.security) &&
           (format >= FORMAT_FOLLOWERS || !scratch->attr.origin) &&
           (format >= FORMAT_RESERVES || !scratch->reserved.end);
}

bool row_valid(uint32_t format, uint32_t shard, uint32_t nshards, struct bytes key, struct bytes value,
               struct meta *scratch)
{
    struct rowkey prefix = row_shard_range(shard);
    if (key.len < 3 || key.len > ROW_KEY_BYTES_MAX || !bytes_starts(key, rowkey_bytes(&prefix)))
        return false;
    switch (key.data[2]) {
    case ROW_META:
        return meta_row_valid(format, shard, nshards, key, value, scratch);
    case ROW_DATA:
        return data_row_valid(format, key, value);
    case ROW_HISTORY:
        return history_row_valid(format, shard, nshards, key, value, scratch);
    case ROW_QUEUE:
        return queue_row_valid(format, shard, nshards, key, value);
    case ROW_SESSION:
        return key.len == 3 + 8 && session_row_shaped(format, value);
    case ROW_UPLOAD:
        return key.len == 3 + 8 && upload_row_valid(format, value);
    case ROW_INTENT:
        return key.len == 3 + 8 && intent_row_shaped(format, shard, nshards, value);
    case ROW_REDIRECT:
        return format >= FORMAT_REDIRECTS && is_top(bytes_from(key, 3)) && value.len == REDIRECT_BYTES;
    case ROW_INCOMING:
        return key.len == 3 + 10 && meta_decode(value, scratch) && !scratch->n_shared && meta_fits(format, scratch);
    case ROW_OUTCOME:
        return (key.len == 3 + 10 && value.len == 1 && value.data[0] < RGKV_ERR_COUNT) ||
               (key.len == 3 + 2 && value.len == 8);
    case ROW_SHARED:
        return format >= FORMAT_CLONES && key.len == 3 + 8 &&
               (value.len == SHARED_ROW_BYTES || (format >= FORMAT_SNAPSHOTS && value.len == SHARED_ROW_LONG_BYTES));
    case ROW_FS_SNAPSHOT:
        return format >= FORMAT_SNAPSHOTS && key.len == 3 + 8 &&
               (value.len == FS_SNAPSHOT_BYTES || (format >= FORMAT_LARGE && value.len == FS_SNAPSHOT_INDEXED_BYTES) ||
                (format >= FORMAT_ROLLBACK && !value.len) ||
                (format >= FORMAT_KEYS &&
                 (value.len == FS_SNAPSHOT_LEASED_BYTES || value.len == FS_SNAPSHOT_WITH_HOLDER_BYTES)));
    case ROW_CELL:
        return format >= FORMAT_LARGE && cell_row_valid(key, value);
    case ROW_OLD:
        return format >= FORMAT_SNAPSHOTS && old_row_valid(format, shard, nshards, key, value, scratch);
    case ROW_OLD_ROOT:
        return format >= FORMAT_SNAPSHOTS && key.len == 3 + 8 && old_root_valid(value);
    case ROW_HOLD:
        return format >= FORMAT_SNAPSHOTS && hold_row_valid(format, key, value);
    case ROW_XATTR:
        return key.len == 3 + 8 && xattr_row_shaped(value);
    case ROW_INDEX:
        return format >= FORMAT_DIR_PREFIXES && key.len == 3 + 8 &&
               (dentry_of_shard(format, shard, nshards, value) ||
                (format >= FORMAT_REDIRECTS && index_says_moved(value)));
    case ROW_ALIAS:
        return format >= FORMAT_INODES && key.len > 3 + 8 &&
               dentry_of_shard(format, shard, nshards, bytes_from(key, 3 + 8)) && !value.len;
    case ROW_GRANT:
        return format >= FORMAT_INODES && key.len == 3 + 16 && value.len && value.len <= KV_NUMBERS_MAX / 8;
    case ROW_BAR:
    case ROW_LOCK_SESSION:
    case ROW_CLAIM:
        return format >= FORMAT_LOCKS && lock_row_valid(format, key, value);
    case ROW_TXN:
    case ROW_TXN_OUTCOME:
        return format >= FORMAT_WATCHES && txn_row_valid(nshards, key, value);
    case ROW_WATCH:
        return format >= FORMAT_WATCHES && watch_row_valid(format, key, value);
    case ROW_LIFETIME:
        return format >= FORMAT_WATCHES && lifetime_row_valid(key, value);
    case ROW_REMOVED:
        return format >= FORMAT_LARGE && pinned_row_valid(format, removed_row_valid, key, value, scratch);
    case ROW_PIN:
        return format >= FORMAT_LARGE && pinned_row_valid(format, pin_row_valid, key, value, scratch);
    case ROW_USAGE:
        return format >= usage_row_format(key, value) && usage_row_valid(key, value);
    case ROW_TOTALS:
        return format >= FORMAT_INODES && key.len == 3 && totals_row_valid(format, value);
    case ROW_PREFIX:
        return format >= FORMAT_DIR_PREFIXES && (key.len == 3 || key_of_shard(shard, nshards, bytes_from(key, 3))) &&
               value.len == 8;
    }
    return false;
}
