/* Three shapes of bytes, by who owns them.
 *
 *   struct bytes   a view: borrowed, never freed, valid as long as its owner says
 *   struct blob    immutable and counted: shared by the log, the disk queue and the wire without copies.
 *                  Counts are not atomic: only the loop's thread takes and drops references
 *   struct buf     a growing buffer that one owner fills; {0} is empty and ready for use
 *
 * and the fixed-width integers of every format of the project: little-endian in messages and files,
 * big-endian where bytes must sort like numbers (table keys). */
#ifndef RGKV_BASE_BYTES_H
#define RGKV_BASE_BYTES_H

#include <endian.h>

#include "base/base.h"

struct bytes {
    const uint8_t *data;
    size_t len;
};

#define BYTES_EMPTY ((struct bytes){NULL, 0})

static inline struct bytes bytes_of(const void *data, size_t len)
{
    return (struct bytes){data, len};
}

static inline struct bytes bytes_str(const char *text)
{
    return (struct bytes){(const uint8_t *)text, strlen(text)};
}

static inline struct bytes bytes_from(struct bytes b, size_t skip)
{
    ASSERT(skip <= b.len);
    return (struct bytes){skip ? b.data + skip : b.data, b.len - skip};
}

static inline struct bytes bytes_first(struct bytes b, size_t len)
{
    ASSERT(len <= b.len);
    return (struct bytes){b.data, len};
}

int bytes_cmp(struct bytes a, struct bytes b); /* memcmp order, a prefix sorts first */
static inline bool bytes_eq(struct bytes a, struct bytes b) { return a.len == b.len && (a.len == 0 || memcmp(a.data, b.data, a.len) == 0); }
bool bytes_starts(struct bytes b, struct bytes prefix);
static inline bool text_starts(const char *text, const char *prefix) { return !strncmp(text, prefix, strlen(prefix)); }
/* Takes the next word from the front of `rest`. The word is empty at the end of the text. */
struct bytes bytes_take_word(struct bytes *rest, const char *separators);
/* Takes what precedes the first `end`, or all of `rest`, and skips the `end`. Unlike a word, a field may be empty. */
struct bytes bytes_take_field(struct bytes *rest, char end);

struct blob {
    uint32_t refs;
    uint32_t len;
    uint8_t data[];
};

struct blob *blob_new(struct bytes content);   /* one reference, the caller's */
struct blob *blob_alloc(size_t len);           /* content to be filled in before it is shared */
struct blob *blob_ref(struct blob *b);         /* NULL stays NULL */
void blob_unref(struct blob *b);               /* NULL is fine */
static inline struct bytes blob_bytes(const struct blob *b)
{
    return b ? (struct bytes){b->data, b->len} : BYTES_EMPTY;
}

struct buf {
    uint8_t *data;
    size_t len, cap;
};

void buf_release(struct buf *b);
void buf_make_room(struct buf *b, size_t len); /* for buf_grow */
static inline void buf_clear(struct buf *b) { b->len = 0; } /* keeps the memory */

/* len more bytes, uninitialised; returns their start */
static inline void *buf_grow(struct buf *b, size_t len)
{
    if (len > b->cap - b->len)
        buf_make_room(b, len);
    void *start = b->len ? b->data + b->len : b->data; /* NULL + 0 is undefined */
    b->len += len;
    return start;
}

static inline void buf_put(struct buf *b, struct bytes content)
{
    if (!content.len)
        return;
    void *to = buf_grow(b, content.len);
    if (!to)
        unreachable(); /* Tells GCC's analyser that buf_grow never returns NULL for a length above 0. */
    memcpy(to, content.data, content.len);
}

/* Replaces the content. `content` must not lie in the buffer. */
static inline void buf_set(struct buf *b, struct bytes content)
{
    buf_clear(b);
    buf_put(b, content);
}

static inline void buf_put_u8(struct buf *b, uint8_t v) { buf_put(b, bytes_of(&v, 1)); }
static inline void buf_put_le16(struct buf *b, uint16_t v) { buf_put(b, bytes_of(&(uint16_t){htole16(v)}, 2)); }
static inline void buf_put_le32(struct buf *b, uint32_t v) { buf_put(b, bytes_of(&(uint32_t){htole32(v)}, 4)); }
static inline void buf_put_le64(struct buf *b, uint64_t v) { buf_put(b, bytes_of(&(uint64_t){htole64(v)}, 8)); }
void buf_printf(struct buf *b, const char *format, ...) PRINTF(2, 3); /* text, no NUL counted */
char *buf_string(struct buf *b); /* Appends a NUL, which is counted, and returns the buffer's memory. */
/* Appends a sentence to `why` and gives `err`: return FAILURE(why, RGKV_IO, "cannot read %s", path); */
#define FAILURE(why, err, ...) (buf_printf(why, __VA_ARGS__), (err))
static inline struct bytes buf_bytes(const struct buf *b)
{
    return (struct bytes){b->data, b->len};
}

/* A little-endian number of up to 8 bytes, at any alignment. */
static inline uint64_t le_read(const uint8_t *from, unsigned bytes)
{
    uint64_t v = 0;
    memcpy(&v, from, bytes);
    return le64toh(v);
}

static inline void le_write(uint8_t *to, uint64_t v, unsigned bytes) { memcpy(to, &(uint64_t){htole64(v)}, bytes); }

/* Readers take from the front of a view. Once too little is left, `*ok` becomes false, stays so, and
 * every read gives 0 or the empty view: check once at the end. */
struct reader {
    struct bytes rest;
    bool ok;
};

static inline struct reader reader_of(struct bytes b) { return (struct reader){b, true}; }
static inline bool reader_done(const struct reader *r) { return r->ok && r->rest.len == 0; }

static inline struct bytes read_bytes(struct reader *r, size_t len)
{
    if (!r->ok || len > r->rest.len) {
        r->ok = false;
        return BYTES_EMPTY;
    }
    struct bytes taken = bytes_first(r->rest, len);
    r->rest = bytes_from(r->rest, len);
    return taken;
}

/* Up to 8 bytes, the lowest first. */
static inline uint64_t read_le(struct reader *r, size_t len)
{
    struct bytes b = read_bytes(r, len);
    return b.len ? le_read(b.data, (unsigned)len) : 0;
}

/* The same, but a number above `max` fails the reader. */
static inline unsigned read_at_most(struct reader *r, size_t len, unsigned max)
{
    uint64_t n = read_le(r, len);
    r->ok &= n <= max;
    return r->ok ? (unsigned)n : 0;
}

static inline uint8_t read_u8(struct reader *r) { return (uint8_t)read_le(r, 1); }
static inline uint16_t read_le16(struct reader *r) { return (uint16_t)read_le(r, 2); }
static inline uint32_t read_le32(struct reader *r) { return (uint32_t)read_le(r, 4); }
static inline uint64_t read_le64(struct reader *r) { return read_le(r, 8); }
static inline uint16_t read_be16(struct reader *r) { return __builtin_bswap16(read_le16(r)); }
static inline uint32_t read_be32(struct reader *r) { return __builtin_bswap32(read_le32(r)); }
static inline uint64_t read_be64(struct reader *r) { return __builtin_bswap64(read_le64(r)); }

uint64_t hash64(struct bytes b);               /* XXH3 */
uint64_t hash64_seeded(struct bytes b, uint64_t seed);

#endif
