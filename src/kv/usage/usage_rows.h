/* The rows of the usage counters (usage.h), as bytes and back. Their keys begin with be16 shard 'Q'.
 *
 *   'b' be64 top      the end of the last rollback (FORMAT_HISTORIES; volume/rolled_back.c): le64 the shard's time,
 *                     and the wall clock in nanoseconds
 *   'c' be64 top      counter: le64 files, bytes, uploading, passes, since. A counter of zeros has no row
 *                     Since FORMAT_RESERVES then le64 overdrawn, unless that is 0
 *   'd' prefix        tag: le64 owner, next, wanted, u8 flags (1: running, 2: spread, 4: searched), then
 *                     the cursor
 *   'm' be64 top      limit: le64 bytes
 *   'o' be64 top      snapshots=off (FORMAT_ROLLBACK); no value
 *   'r' be64 top      the mark of a rollback (FORMAT_ROLLBACK; volume/marks.c)
 *   's' be64 top      suspect (FORMAT_VOLUMES): the cursor of a search (spread.c)
 *   'u' be64 upload   le64 owner, bytes
 *
 * `top` and all owners are inode numbers of top-level directories. */
#ifndef RGKV_KV_USAGE_USAGE_ROWS_H
#define RGKV_KV_USAGE_USAGE_ROWS_H

#include "kv/usage/names.h"
#include "rows/rows.h"

enum usage_kind {
    USAGE_ROLLED_BACK = 'b',
    USAGE_COUNTER = 'c',
    USAGE_TAG = 'd',
    USAGE_LIMIT = 'm',
    USAGE_OFF = 'o',
    USAGE_MARK = 'r',
    USAGE_SUSPECT = 's',
    USAGE_UPLOAD = 'u',
};
#define USAGE_KEY_HEAD_BYTES 4u
#define ROLLED_BACK_ROW_BYTES 16u

/* Differences are amounts, too: all arithmetic is modulo 2^64. */
struct amount {
    uint64_t files, bytes;
};
struct amount amount_of(struct bytes dentry, const struct meta *m); /* The contribution of one meta row. */
static inline struct amount amount_less(struct amount a, struct amount b)
{
    return (struct amount){a.files - b.files, a.bytes - b.bytes};
}
static inline uint64_t amount_charge(struct amount a) { return a.files * USAGE_NAME_BYTES + a.bytes; }

struct usage_counter {
    struct amount amount;
    uint64_t uploading; /* Bytes of open uploads. */
    uint64_t passes;    /* How often running tags name this directory. */
    uint64_t since_us;  /* The shard's time when `passes` left 0. */
    uint64_t overdrawn; /* Bytes that write-back and acknowledged writes have added beyond a limit (margin.h). */
};

/* The owner of the meta rows with one prefix. A missing row means that they have none. */
struct usage_tag {
    uint64_t owner;  /* Of the names behind the cursor. */
    uint64_t next;   /* Of the names up to the cursor. */
    uint64_t wanted; /* Of all names in the end. The three are equal unless a pass is running. */
    bool running;
    bool spread;   /* The tag is that of a file whose names may have different owners. */
    bool searched; /* Only for the root, since FORMAT_VOLUMES: all suspects have their rows (spread.c). */
    size_t cursor_len;
    uint8_t cursor[KEY_COMPONENT_BYTES_MAX];
};
static inline struct usage_tag usage_tag_idle(uint64_t owner) { return (struct usage_tag){owner, owner, owner}; }
bool usage_tag_has_passed(const struct usage_tag *t, struct bytes dentry);
uint64_t usage_tag_owner(const struct usage_tag *t, struct bytes dentry);

struct usage_upload {
    uint64_t owner, bytes;
};

struct rowkey row_usage_kind(uint32_t shard, enum usage_kind kind); /* The start of the keys of that kind. */
struct rowkey row_usage(uint32_t shard, enum usage_kind kind, uint64_t number);
struct rowkey row_usage_tag(uint32_t shard, struct bytes prefix);

/* An encoder appends. A decoder returns false if the value is malformed, and its result is then meaningless. */
void usage_counter_encode(const struct usage_counter *c, struct buf *out);
bool usage_counter_decode(struct bytes in, struct usage_counter *ret_c);
void usage_tag_encode(const struct usage_tag *t, struct buf *out);
bool usage_tag_decode(struct bytes in, struct usage_tag *ret_t);
void usage_upload_encode(const struct usage_upload *u, struct buf *out);
bool usage_upload_decode(struct bytes in, struct usage_upload *ret_u);
bool usage_row_valid(struct bytes key, struct bytes value);
enum format usage_row_format(struct bytes key, struct bytes value); /* The oldest format that has such a row. */

#endif
