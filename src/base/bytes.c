#include "base/bytes.h"

#include <stdarg.h>
#include <stdio.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "base/hash_avx2.h"

#define HASH_SCALAR_BYTES_MAX 240u

int bytes_cmp(struct bytes a, struct bytes b)
{
    size_t shared = MIN(a.len, b.len);
    int order = shared ? memcmp(a.data, b.data, shared) : 0;
    if (order)
        return order;
    return a.len < b.len ? -1 : a.len > b.len;
}

bool bytes_starts(struct bytes b, struct bytes prefix)
{
    return b.len >= prefix.len && (prefix.len == 0 || memcmp(b.data, prefix.data, prefix.len) == 0);
}

struct bytes bytes_take_field(struct bytes *rest, char end)
{
    const uint8_t *at = rest->len ? memchr(rest->data, end, rest->len) : NULL;
    struct bytes field = bytes_first(*rest, at ? (size_t)(at - rest->data) : rest->len);
    *rest = bytes_from(*rest, field.len + (at != NULL));
    return field;
}

/* True if `list` contains `c`. The lists are so short that this loop is faster than strchr(). */
static bool is_among(uint8_t c, const char *list)
{
    while (*list && (uint8_t)*list != c)
        list++;
    return *list;
}

struct bytes bytes_take_word(struct bytes *rest, const char *separators)
{
    size_t len = 0;
    while (rest->len && is_among(rest->data[0], separators))
        *rest = bytes_from(*rest, 1);
    while (len < rest->len && !is_among(rest->data[len], separators))
        len++;
    struct bytes word = bytes_first(*rest, len);
    *rest = bytes_from(*rest, len);
    return word;
}

struct blob *blob_alloc(size_t len)
{
    ASSERT(len <= UINT32_MAX);
    struct blob *b = mem_alloc(sizeof(*b) + len);
    b->refs = 1;
    b->len = (uint32_t)len;
    return b;
}

struct blob *blob_new(struct bytes content)
{
    struct blob *b = blob_alloc(content.len);
    if (content.len)
        memcpy(b->data, content.data, content.len);
    return b;
}

struct blob *blob_ref(struct blob *b)
{
    if (b)
        b->refs++;
    return b;
}

void blob_unref(struct blob *b)
{
    if (!b)
        return;
    ASSERT(b->refs > 0);
    if (--b->refs == 0)
        mem_free(b);
}

void buf_release(struct buf *b)
{
    mem_free(b->data);
    *b = (struct buf){0};
}

void buf_make_room(struct buf *b, size_t len)
{
    ASSERT(len <= SIZE_MAX / 4 && b->len <= SIZE_MAX / 4);
    b->cap = MAX(MAX(b->len + len, b->cap * 2), 64);
    b->data = mem_realloc(b->data, b->cap);
}

void buf_printf(struct buf *b, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    int len = vsnprintf(NULL, 0, format, args);
    va_end(args);
    ASSERT(len >= 0);
    char *to = buf_grow(b, (size_t)len + 1);
    va_start(args, format);
    vsnprintf(to, (size_t)len + 1, format, args);
    va_end(args);
    b->len--;
}

char *buf_string(struct buf *b)
{
    buf_put_u8(b, 0);
    return (char *)b->data;
}

/* Hashes with AVX2 if this processor has it. XXH3 uses no vector instructions for short inputs. */
uint64_t hash64_seeded(struct bytes b, uint64_t seed)
{
#ifdef __x86_64__
    if (b.len > HASH_SCALAR_BYTES_MAX && __builtin_cpu_supports("avx2"))
        return hash64_avx2(b, seed);
#endif
    return XXH3_64bits_withSeed(b.len ? b.data : (const uint8_t *)"", b.len, seed);
}

/* XXH3 defines the hash without a seed as the hash with the seed 0. */
uint64_t hash64(struct bytes b) { return hash64_seeded(b, 0); }
