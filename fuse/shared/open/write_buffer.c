#include "fuse/shared/open/write_buffer.h"

#define SHORT_WRITE_BYTES 4096u
#define LOG_BYTES_MAX (2u * DATA_BYTES_MAX) /* A longer log of a whole value is packed. */
#define WHOLE_RANGES_MAX 4096u

void write_buffer_release(struct write_buffer *b)
{
    mem_free(b->ranges);
    buf_release(&b->data);
    buf_release(&b->packed);
    memset(b, 0, sizeof *b);
}

bool write_buffer_is_short_write(uint64_t offset, size_t len)
{
    return len < SHORT_WRITE_BYTES && (offset + len) % SHORT_WRITE_BYTES != 0;
}

void write_buffer_create(struct write_buffer *b, bool truncate)
{
    write_buffer_clear(b);
    b->fresh = !truncate;
}

void write_buffer_clear(struct write_buffer *b)
{
    b->truncated.known |= b->fresh; /* The file was empty or absent. */
    b->n = 0;
    buf_clear(&b->data);
    b->whole = true;
    b->multipart = b->fresh = b->resized = b->written = false;
    b->length = b->set_size = 0;
}

void write_buffer_truncate(struct write_buffer *b, const struct truncated_file *what)
{
    write_buffer_clear(b);
    b->truncated = *what;
    b->truncated.expected = what->version;
}

static void add_range(struct write_buffer *b, uint64_t offset, uint32_t len)
{
    struct kv_range *last = b->n ? &b->ranges[b->n - 1] : NULL;
    if (last && last->offset + last->len == offset) {
        last->len += len;
        return;
    }
    ARRAY_RESERVE_ONE(b->ranges, b->n, b->cap);
    b->ranges[b->n++] = (struct kv_range){offset, len};
}

static void write_range(uint8_t *at, const struct kv_range *r, const uint8_t *data)
{
    memcpy(at + r->offset, data, r->len);
}

static bool dense(const struct write_buffer *b)
{
    return b->n == (b->length ? 1 : 0) && (!b->n || (!b->ranges[0].offset && b->ranges[0].len == b->length));
}

static void resize_value(struct buf *value, uint64_t length)
{
    if (length > value->len) {
        size_t added = length - value->len;
        void *zeros = buf_grow(value, added);
        ASSERT(zeros);
        memset(zeros, 0, added);
    }
    value->len = length;
}

/* Writes out a whole value, with zeros in its holes. */
static void flatten(const struct write_buffer *b, struct buf *out)
{
    buf_clear(out);
    resize_value(out, b->length);
    ASSERT(out->data || !b->n);
    const uint8_t *data = b->data.data;
    for (unsigned i = 0; i < b->n; i++) {
        write_range(out->data, &b->ranges[i], data);
        data += b->ranges[i].len;
    }
}

static void pack(struct write_buffer *b)
{
    struct buf packed = {0};
    flatten(b, &packed);
    buf_release(&b->data);
    b->data = packed;
    b->packs++;
    b->n = 0;
    if (b->length)
        add_range(b, 0, (uint32_t)b->length);
}

static enum rgkv_err room_whole(struct write_buffer *b, uint64_t end, size_t len)
{
    if (end > VALUE_BYTES_MAX)
        return RGKV_TOO_LARGE;
    if (end > DATA_BYTES_MAX)
        return RGKV_BUSY;
    if (b->data.len + len > LOG_BYTES_MAX || b->n >= WHOLE_RANGES_MAX)
        pack(b);
    return RGKV_OK;
}

static enum rgkv_err room_patch(const struct write_buffer *b, uint64_t end, size_t len)
{
    if (end > VALUE_BYTES_MAX || len > DATA_BYTES_MAX)
        return RGKV_TOO_LARGE;
    return b->data.len + len > DATA_BYTES_MAX || b->n >= PATCH_RANGES_MAX ? RGKV_BUSY : RGKV_OK;
}

enum rgkv_err write_buffer_write(struct write_buffer *b, uint64_t offset, struct bytes data)
{
    if (offset > VALUE_BYTES_MAX)
        return RGKV_TOO_LARGE;
    uint64_t end = offset + data.len;
    enum rgkv_err err = b->whole ? room_whole(b, end, data.len) : room_patch(b, end, data.len);
    if (err || !data.len)
        return err;
    add_range(b, offset, (uint32_t)data.len);
    buf_put(&b->data, data);
    b->written = true;
    if (b->whole)
        b->length = MAX(b->length, end);
    return RGKV_OK;
}

/* Drops the buffered bytes beyond `length`. */
static void cut(struct write_buffer *b, uint64_t length)
{
    struct buf kept = {0};
    const uint8_t *data = b->data.data;
    unsigned n = 0;
    for (unsigned i = 0; i < b->n; i++) {
        struct kv_range r = b->ranges[i];
        uint32_t len = r.offset >= length ? 0 : (uint32_t)MIN(r.len, length - r.offset);
        if (len) {
            buf_put(&kept, bytes_of(data, len));
            b->ranges[n++] = (struct kv_range){r.offset, len};
        }
        data += r.len;
    }
    buf_release(&b->data);
    b->data = kept;
    b->n = n;
}

uint64_t write_buffer_end_at(const struct write_buffer *b, struct write_buffer_mark m)
{
    uint64_t end = 0;
    for (unsigned i = 0; i < MIN(m.n, b->n); i++)
        end = MAX(end, b->ranges[i].offset + (i + 1 == m.n ? m.last_len : b->ranges[i].len));
    return end;
}

static uint64_t log_end(const struct write_buffer *b) { return write_buffer_end_at(b, write_buffer_mark(b)); }

/* One Patch cannot express a cut followed by growth. A zero byte at the new end has the same effect. */
static enum rgkv_err resize_again(struct write_buffer *b, uint64_t length)
{
    if (length <= b->length) {
        b->length = length;
        return RGKV_OK;
    }
    return log_end(b) >= length ? RGKV_OK : write_buffer_write(b, length - 1, bytes_of("", 1));
}

enum rgkv_err write_buffer_resize(struct write_buffer *b, uint64_t length)
{
    if (!length) {
        write_buffer_clear(b);
        return RGKV_OK;
    }
    if (length > VALUE_BYTES_MAX)
        return RGKV_TOO_LARGE;
    if (b->whole && length > DATA_BYTES_MAX)
        return RGKV_BUSY;
    cut(b, length);
    if (b->resized)
        return resize_again(b, length);
    b->resized = !b->whole;
    b->written |= b->whole;
    b->set_size = b->whole ? length : 0;
    b->length = length;
    return RGKV_OK;
}

struct write_buffer_mark write_buffer_mark(const struct write_buffer *b)
{
    return (struct write_buffer_mark){.n = b->n,
                                      .packs = b->packs,
                                      .last_len = b->n ? b->ranges[b->n - 1].len : 0,
                                      .data_len = b->data.len,
                                      .length = b->length,
                                      .written = b->written};
}

void write_buffer_undo(struct write_buffer *b, const struct write_buffer_mark *m)
{
    if (b->packs != m->packs)
        return; /* The log was packed, and the write cannot be separated any more. */
    b->n = m->n;
    if (b->n)
        b->ranges[b->n - 1].len = m->last_len;
    struct buf kept = {0}; /* Many open files may each have a refused write, whose memory must not stay. */
    buf_put(&kept, bytes_first(buf_bytes(&b->data), m->data_len));
    buf_release(&b->data);
    buf_release(&b->packed);
    b->data = kept;
    if (b->whole)
        b->length = m->length;
    b->written = m->written;
}

uint64_t write_buffer_size(const struct write_buffer *b, uint64_t base)
{
    if (b->whole && !(b->fresh && base)) /* A fresh value loses the race against stored bytes. */
        return b->length;
    if (b->resized || b->set_size)
        base = b->resized ? b->length : b->set_size;
    return MAX(base, log_end(b));
}

bool write_buffer_touches(const struct write_buffer *b, uint64_t offset, uint64_t len)
{
    for (unsigned i = 0; i < b->n; i++)
        if (b->ranges[i].offset < offset + len && offset < b->ranges[i].offset + b->ranges[i].len)
            return true;
    return write_buffer_is_value(b) || b->resized;
}

static void request_put(struct write_buffer *b, struct kv_request *q)
{
    if (!dense(b))
        flatten(b, &b->packed);
    q->op = KV_PUT;
    q->data = buf_bytes(dense(b) ? &b->data : &b->packed);
}

static void request_patch(struct write_buffer *b, struct kv_request *q)
{
    q->op = KV_PATCH;
    q->data = buf_bytes(&b->data);
    q->n_ranges = b->n;
    q->ranges = b->ranges;
    if (b->resized) {
        q->flags |= KV_TRUNCATE;
        q->new_size = b->length;
    }
}

void write_buffer_condition(const struct write_buffer *b, struct kv_request *q)
{
    if (b->fresh)
        q->flags |= KV_IF_EMPTY;
    else if (b->whole && !b->written && b->truncated.known) {
        q->flags |= KV_IF_VERSION;
        q->version = b->truncated.expected;
    }
}

void write_buffer_request(struct write_buffer *b, struct kv_request *q)
{
    if (b->whole)
        request_put(b, q);
    else
        request_patch(b, q);
    write_buffer_condition(b, q);
}

void write_buffer_lost_race(struct write_buffer *b)
{
    ASSERT(b->whole && b->fresh);
    b->whole = b->fresh = false;
    b->resized = b->set_size > 0;
    b->length = b->set_size;
}

void write_buffer_take(struct write_buffer *b, struct kv_request *q, struct kv_range **ret_ranges, struct buf *ret_data)
{
    bool keeps_gaps = write_buffer_has_gaps(b) && b->n <= PATCH_RANGES_MAX;
    if (b->whole && !dense(b) && !keeps_gaps)
        pack(b);
    if (b->resized || (keeps_gaps && b->length > log_end(b))) {
        q->flags |= KV_TRUNCATE;
        q->new_size = b->length;
    }
    *ret_ranges = b->ranges;
    *ret_data = b->data;
    q->ranges = b->ranges;
    q->n_ranges = b->n;
    q->data = buf_bytes(&b->data);
    b->ranges = NULL;
    b->data = (struct buf){0};
    b->n = b->cap = 0;
    b->length = 0;
    b->packs++;
    b->whole = b->resized = false;
    b->multipart = b->written = true;
}

/* True if nobody has replaced the value that was truncated here. */
static bool is_truncated_value(const struct write_buffer *b, const struct kv_attr *a)
{
    const struct truncated_file *t = &b->truncated;
    return b->whole && t->version && a->ino == t->ino && kv_attr_origin(a) <= t->version;
}

uint64_t write_buffer_appended(const struct write_buffer *b, const struct kv_attr *a)
{
    return !b->written && is_truncated_value(b, a) ? a->size - MIN(a->size, b->truncated.size) : 0;
}

enum rgkv_err write_buffer_reconcile(struct write_buffer *b, const struct kv_attr *a, struct bytes appended,
                                     bool *ret_done)
{
    ASSERT(b->whole && !b->written);
    *ret_done = !is_truncated_value(b, a);
    if (*ret_done)
        return RGKV_OK;
    if (appended.len != write_buffer_appended(b, a))
        return RGKV_CONFLICT;
    b->n = 0;
    buf_clear(&b->data);
    enum rgkv_err err = write_buffer_write(b, 0, appended);
    ASSERT(!err); /* The bytes came in one message. */
    b->written = false;
    b->truncated.expected = a->version;
    return RGKV_OK;
}

void write_buffer_apply(const struct write_buffer *b, struct buf *value)
{
    if (b->whole || b->resized)
        resize_value(value, b->whole ? 0 : b->length);
    uint64_t size = write_buffer_size(b, value->len);
    if (size > value->len)
        resize_value(value, size);
    const uint8_t *data = b->data.data;
    for (unsigned i = 0; i < b->n; i++) {
        write_range(value->data, &b->ranges[i], data);
        data += b->ranges[i].len;
    }
}
