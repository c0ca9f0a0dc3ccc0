#include "kv/usage/usage_rows.h"

#include <endian.h>

#include "kv/volume/rollback_mark.h"

enum { TAG_RUNNING = 1, TAG_SPREAD = 2, TAG_SEARCHED = 4 };

struct amount amount_of(struct bytes dentry, const struct meta *m)
{
    bool has_value = m->attr.type != KV_DIR && !m->attr.alias;
    return (struct amount){.files = !dentry_is_shared(dentry), .bytes = has_value ? meta_charged(m) : 0};
}

bool usage_tag_has_passed(const struct usage_tag *t, struct bytes dentry)
{
    size_t prefix = key_parent(dentry).len;
    struct bytes name = bytes_from(dentry, prefix ? prefix + 1 : 0);
    return !t->running || bytes_cmp(name, bytes_of(t->cursor, t->cursor_len)) <= 0;
}

uint64_t usage_tag_owner(const struct usage_tag *t, struct bytes dentry)
{
    return usage_tag_has_passed(t, dentry) ? t->next : t->owner;
}

/* ---- keys ---- */

static struct rowkey key_of(uint32_t shard, enum usage_kind kind, struct bytes rest)
{
    struct rowkey key = row_kind(shard, ROW_USAGE);
    ASSERT(rest.len <= KEY_BYTES_MAX);
    key.data[key.len++] = kind;
    if (rest.len)
        memcpy(key.data + key.len, rest.data, rest.len);
    key.len += rest.len;
    return key;
}

struct rowkey row_usage_kind(uint32_t shard, enum usage_kind kind) { return key_of(shard, kind, BYTES_EMPTY); }
struct rowkey row_usage_tag(uint32_t shard, struct bytes prefix) { return key_of(shard, USAGE_TAG, prefix); }

struct rowkey row_usage(uint32_t shard, enum usage_kind kind, uint64_t number)
{
    return key_of(shard, kind, bytes_of(&(uint64_t){htobe64(number)}, sizeof(number)));
}

/* ---- values ---- */

void usage_counter_encode(const struct usage_counter *c, struct buf *out)
{
    const uint64_t numbers[] = {c->amount.files, c->amount.bytes, c->uploading, c->passes, c->since_us};
    for (size_t i = 0; i < ARRAY_LEN(numbers); i++)
        buf_put_le64(out, numbers[i]);
    if (c->overdrawn)
        buf_put_le64(out, c->overdrawn);
}

bool usage_counter_decode(struct bytes in, struct usage_counter *ret_c)
{
    uint64_t *numbers[] = {&ret_c->amount.files, &ret_c->amount.bytes, &ret_c->uploading, &ret_c->passes,
                           &ret_c->since_us};
    struct reader r = reader_of(in);
    for (size_t i = 0; i < ARRAY_LEN(numbers); i++)
        *numbers[i] = read_le64(&r);
    bool is_overdrawn = r.rest.len;
    ret_c->overdrawn = is_overdrawn ? read_le64(&r) : 0;
    return reader_done(&r) && is_overdrawn == (ret_c->overdrawn != 0);
}

void usage_tag_encode(const struct usage_tag *t, struct buf *out)
{
    buf_put_le64(out, t->owner);
    buf_put_le64(out, t->next);
    buf_put_le64(out, t->wanted);
    buf_put_u8(out, (t->running ? TAG_RUNNING : 0) | (t->spread ? TAG_SPREAD : 0) | (t->searched ? TAG_SEARCHED : 0));
    buf_put(out, bytes_of(t->cursor, t->cursor_len));
}

bool usage_tag_decode(struct bytes in, struct usage_tag *ret_t)
{
    struct reader r = reader_of(in);
    ret_t->owner = read_le64(&r);
    ret_t->next = read_le64(&r);
    ret_t->wanted = read_le64(&r);
    uint8_t flags = read_u8(&r);
    ret_t->running = flags & TAG_RUNNING;
    ret_t->spread = flags & TAG_SPREAD;
    ret_t->searched = flags & TAG_SEARCHED;
    ret_t->cursor_len = MIN(r.rest.len, sizeof(ret_t->cursor));
    if (ret_t->cursor_len)
        memcpy(ret_t->cursor, r.rest.data, ret_t->cursor_len);
    return r.ok && r.rest.len == ret_t->cursor_len && flags <= (TAG_RUNNING | TAG_SPREAD | TAG_SEARCHED);
}

void usage_upload_encode(const struct usage_upload *u, struct buf *out)
{
    buf_put_le64(out, u->owner);
    buf_put_le64(out, u->bytes);
}

bool usage_upload_decode(struct bytes in, struct usage_upload *ret_u)
{
    struct reader r = reader_of(in);
    ret_u->owner = read_le64(&r);
    ret_u->bytes = read_le64(&r);
    return reader_done(&r);
}

bool usage_row_valid(struct bytes key, struct bytes value)
{
    if (key.len < USAGE_KEY_HEAD_BYTES)
        return false;
    size_t rest = key.len - USAGE_KEY_HEAD_BYTES;
    switch (key.data[USAGE_KEY_HEAD_BYTES - 1]) {
    case USAGE_COUNTER:
        return rest == sizeof(uint64_t) && usage_counter_decode(value, &(struct usage_counter){0});
    case USAGE_TAG:
        return rest <= KEY_BYTES_MAX && usage_tag_decode(value, &(struct usage_tag){0});
    case USAGE_LIMIT:
        return rest == sizeof(uint64_t) && value.len == sizeof(uint64_t);
    case USAGE_OFF:
        return rest == sizeof(uint64_t) && !value.len;
    case USAGE_MARK:
        return rest == sizeof(uint64_t) && rollback_mark_parse(value, &(struct rollback_mark){0});
    case USAGE_ROLLED_BACK:
        return rest == sizeof(uint64_t) && value.len == ROLLED_BACK_ROW_BYTES;
    case USAGE_SUSPECT:
        return rest == sizeof(uint64_t) && value.len <= KEY_BYTES_MAX;
    case USAGE_UPLOAD:
        return rest == sizeof(uint64_t) && usage_upload_decode(value, &(struct usage_upload){0});
    }
    return false;
}

enum format usage_row_format(struct bytes key, struct bytes value)
{
    uint8_t kind = key.len >= USAGE_KEY_HEAD_BYTES ? key.data[USAGE_KEY_HEAD_BYTES - 1] : 0;
    struct usage_tag t;
    struct usage_counter c;
    if (kind == USAGE_ROLLED_BACK)
        return FORMAT_HISTORIES;
    if (kind == USAGE_OFF || kind == USAGE_MARK)
        return FORMAT_ROLLBACK;
    if (kind == USAGE_COUNTER && usage_counter_decode(value, &c) && c.overdrawn)
        return FORMAT_RESERVES;
    bool is_new = kind == USAGE_SUSPECT || (kind == USAGE_TAG && usage_tag_decode(value, &t) && t.searched);
    return is_new ? FORMAT_VOLUMES : FORMAT_LARGE;
}
