/* A position of a run or an audit within a shard (P127). {0} is the start of the shard.
 *
 *     as bytes    le64 horizon, le64 bytes, le16 length of the key, the key */
#ifndef RGKV_CTRL_VERIFY_CURSOR_H
#define RGKV_CTRL_VERIFY_CURSOR_H

#include "base/bytes.h"

#define CURSOR_KEY_BYTES_MAX (KEY_BYTES_MAX + 32)
#define CURSOR_HEAD_BYTES 18u
#define VERIFY_CURSOR_BYTES_MAX (CURSOR_HEAD_BYTES + CURSOR_KEY_BYTES_MAX)

struct verify_cursor {
    uint64_t horizon; /* The shard's revision at its first check. Newer rows are *late*. 0: no row is late. */
    uint64_t bytes;   /* Checked so far in this shard. */
    uint16_t len;
    uint8_t key[CURSOR_KEY_BYTES_MAX]; /* The first unchecked key, without the shard's number. */
};

static inline struct bytes verify_cursor_key(const struct verify_cursor *c) { return bytes_of(c->key, c->len); }

static inline int verify_cursor_cmp(const struct verify_cursor *a, const struct verify_cursor *b)
{
    return bytes_cmp(verify_cursor_key(a), verify_cursor_key(b));
}

static inline void verify_cursor_encode(const struct verify_cursor *c, struct buf *out)
{
    buf_put_le64(out, c->horizon);
    buf_put_le64(out, c->bytes);
    buf_put_le16(out, c->len);
    buf_put(out, verify_cursor_key(c));
}

static inline void verify_cursor_decode(struct reader *in, struct verify_cursor *c) /* Errors clear in->ok. */
{
    c->horizon = read_le64(in);
    c->bytes = read_le64(in);
    struct bytes key = read_bytes(in, read_at_most(in, 2, CURSOR_KEY_BYTES_MAX));
    c->len = (uint16_t)key.len;
    if (key.len)
        memcpy(c->key, key.data, key.len);
}

#endif
