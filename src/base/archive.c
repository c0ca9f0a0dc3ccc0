/* A record is a sequence of fields. A field begins with one byte: its tag times 2, plus 1 for bytes. A number follows
 * in groups of 7 bits, the lowest first. Bytes follow after their length as le32. A record inside another is bytes. */
#include "base/archive.h"

#include <stdio.h>

#define NUMBER_BYTES_MAX 10u

struct field {
    unsigned tag;
    bool is_bytes;
    uint64_t number;
    struct bytes bytes;
};

static uint64_t bit_of(unsigned tag)
{
    ASSERT(tag < ARCHIVE_TAGS);
    return 1ull << tag;
}

bool archive_check(struct archive *a, bool holds, const char *what)
{
    if (!holds && !archive_has_failed(a))
        (void)snprintf(a->pass->failure, sizeof a->pass->failure, "%s (%s)", what, a->name);
    return holds;
}

void archive_fail(struct archive *a, const char *sentence)
{
    if (!archive_has_failed(a))
        (void)snprintf(a->pass->failure, sizeof a->pass->failure, "%s", sentence);
}

/* ---- loading ---- */

/* A large mount has millions of numbers, so this loop works on the bytes directly. */
static inline uint64_t number_read(struct reader *r)
{
    uint64_t number = 0;
    for (size_t i = 0, max = MIN(r->rest.len, NUMBER_BYTES_MAX); i < max; i++) {
        number |= (uint64_t)(r->rest.data[i] & 0x7f) << (7 * i);
        if (r->rest.data[i] < 0x80) {
            r->rest = bytes_from(r->rest, i + 1);
            return number;
        }
    }
    r->ok = false;
    return 0;
}

static inline struct field field_read(struct reader *r)
{
    uint8_t head = read_u8(r);
    struct field f = {.tag = head / 2, .is_bytes = head % 2};
    if (f.is_bytes)
        f.bytes = read_bytes(r, read_le32(r));
    else
        f.number = number_read(r);
    r->ok &= f.tag < ARCHIVE_TAGS;
    return f;
}

static void index_fields(struct archive *a, struct bytes record)
{
    unsigned last = ARCHIVE_TAGS;
    a->unread = 0;
    a->end = bytes_from(record, record.len).data;
    for (struct reader r = reader_of(record); r.rest.len;) {
        const uint8_t *at = r.rest.data;
        unsigned tag = field_read(&r).tag;
        if (!archive_check(a, r.ok && (tag == last || !(a->unread & bit_of(tag))), "the saved state is damaged"))
            return;
        if (tag != last)
            a->field[tag] = at;
        a->unread |= bit_of(tag);
        last = tag;
    }
}

bool archive_has(const struct archive *a, unsigned tag) { return a->unread & bit_of(tag) && !archive_has_failed(a); }

static struct reader reader_at(const struct archive *a, unsigned tag)
{
    return reader_of(bytes_of(a->field[tag], (size_t)(a->end - a->field[tag])));
}

static bool next_is(const struct reader *r, unsigned tag) { return r->rest.len && r->rest.data[0] / 2 == tag; }

unsigned archive_count(const struct archive *a, unsigned tag)
{
    unsigned n = 0;
    if (!archive_has(a, tag))
        return 0;
    for (struct reader r = reader_at(a, tag); next_is(&r, tag); n++)
        (void)field_read(&r);
    return n;
}

static inline struct field take(struct archive *a, unsigned tag, bool is_bytes)
{
    if (!archive_has(a, tag))
        return (struct field){0};
    struct reader r = reader_at(a, tag);
    struct field f = field_read(&r);
    a->field[tag] = r.rest.data;
    if (!next_is(&r, tag))
        a->unread &= ~bit_of(tag);
    archive_check(a, f.is_bytes == is_bytes, "a saved field has another type");
    return f;
}

static void refuse_unread(struct archive *a)
{
    char what[64];
    uint64_t required = a->unread & (bit_of(ARCHIVE_OPTIONAL) - 1);
    if (!required)
        return;
    (void)snprintf(what, sizeof what, "the saved state has the unknown field %d", __builtin_ctzll(required));
    archive_check(a, false, what);
}

/* ---- fields ---- */

static void put_head(struct archive *a, unsigned tag, bool is_bytes)
{
    ASSERT(tag < ARCHIVE_TAGS);
    buf_put_u8(&a->pass->out, (uint8_t)(tag * 2 + is_bytes));
}

uint64_t archive_number(struct archive *a, unsigned tag, uint64_t value)
{
    if (archive_is_loading(a))
        return take(a, tag, false).number;
    if (!value)
        return 0;
    put_head(a, tag, false);
    uint8_t *at = buf_grow(&a->pass->out, (size_t)(64 - __builtin_clzll(value) + 6) / 7);
    for (uint64_t rest = value; rest; rest >>= 7)
        *at++ = (uint8_t)((rest & 0x7f) | (rest > 0x7f ? 0x80 : 0));
    return value;
}

struct bytes archive_bytes(struct archive *a, unsigned tag, struct bytes value)
{
    if (archive_is_loading(a))
        return take(a, tag, true).bytes;
    if (value.len && archive_check(a, value.len <= UINT32_MAX, "the state is too large")) {
        put_head(a, tag, true);
        buf_put_le32(&a->pass->out, (uint32_t)value.len);
        buf_put(&a->pass->out, value);
    }
    return value;
}

void archive_buf(struct archive *a, unsigned tag, struct buf *b)
{
    struct bytes value = archive_bytes(a, tag, buf_bytes(b));
    if (!archive_is_loading(a))
        return;
    buf_set(b, value);
}

void archive_text(struct archive *a, unsigned tag, char *text, size_t size)
{
    struct bytes value = archive_bytes(a, tag, archive_is_loading(a) ? BYTES_EMPTY : bytes_str(text));
    if (!archive_is_loading(a))
        return;
    size_t len = archive_check(a, value.len < size, "a saved text is too long") ? value.len : 0;
    if (len)
        memcpy(text, value.data, len);
    text[len] = '\0';
}

void archive_string(struct archive *a, unsigned tag, char **text)
{
    struct buf loaded = {0};
    if (!archive_is_loading(a)) {
        ASSERT(**text);
        archive_bytes(a, tag, bytes_str(*text));
        return;
    }
    archive_buf(a, tag, &loaded);
    *text = buf_string(&loaded);
}

void archive_descriptor(struct archive *a, unsigned tag, int *fd)
{
    *fd = (int)(archive_number(a, tag, (uint64_t)*fd + 1) - 1);
    if (*fd >= 0)
        buf_put(&a->pass->descriptors, bytes_of(fd, sizeof *fd));
}

/* ---- records ---- */

static void begin(struct archive *a, struct archive_pass *p, const char *name)
{
    a->pass = p;
    a->name = name;
    a->start = p->out.len;
    a->unread = 0;
}

void archive_enter(struct archive *a, unsigned tag, const char *name, struct archive *ret_part)
{
    if (!archive_is_loading(a)) {
        put_head(a, tag, true);
        buf_put_le32(&a->pass->out, 0);
    }
    begin(ret_part, a->pass, name);
    if (archive_is_loading(a))
        index_fields(ret_part, take(a, tag, true).bytes);
}

void archive_leave(struct archive *part)
{
    struct buf *out = &part->pass->out;
    if (archive_is_loading(part))
        refuse_unread(part);
    else if (part->start && archive_check(part, out->len - part->start <= UINT32_MAX, "the state is too large"))
        le_write(out->data + part->start - sizeof(uint32_t), out->len - part->start, sizeof(uint32_t));
}

void archive_save(struct archive_pass *p, struct archive *ret_a)
{
    *p = (struct archive_pass){0};
    begin(ret_a, p, "the sections");
}

void archive_load(struct archive_pass *p, struct bytes saved, struct archive *ret_a)
{
    archive_save(p, ret_a);
    p->loading = true;
    index_fields(ret_a, saved);
}

void archive_pass_release(struct archive_pass *p)
{
    buf_release(&p->out);
    buf_release(&p->descriptors);
}
