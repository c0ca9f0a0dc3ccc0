#include "rows/key.h"

static bool component_is_dots(struct bytes c)
{
    return bytes_eq(c, bytes_str(".")) || bytes_eq(c, bytes_str(".."));
}

static enum rgkv_err component_check(struct bytes c)
{
    if (c.len > KEY_COMPONENT_BYTES_MAX)
        return RGKV_NAME_TOO_LONG;
    return c.len == 0 || component_is_dots(c) ? RGKV_INVALID : RGKV_OK;
}

struct bytes key_top(struct bytes key)
{
    const uint8_t *slash = key.len ? memchr(key.data, '/', key.len) : NULL;
    return bytes_first(key, slash ? (size_t)(slash - key.data) : key.len);
}

static enum rgkv_err components_check(struct bytes key)
{
    for (;;) {
        struct bytes c = key_top(key);
        enum rgkv_err err = component_check(c);
        if (err || c.len == key.len)
            return err;
        key = bytes_from(key, c.len + 1);
    }
}

static int hex_digit(uint8_t c) { return c >= '0' && c <= '9' ? c - '0' : c >= 'a' && c <= 'f' ? c - 'a' + 10 : -1; }

bool key_number(struct bytes key, uint64_t *ret_ino, struct bytes *ret_below)
{
    uint64_t ino = 0;
    if (key.len < KEY_NUMBER_BYTES || key.data[0] != '/' || (key.len > KEY_NUMBER_BYTES && key.data[KEY_NUMBER_BYTES] != '/'))
        return false;
    for (unsigned i = 1; i < KEY_NUMBER_BYTES; i++) {
        int digit = hex_digit(key.data[i]);
        if (digit < 0)
            return false;
        ino = ino << 4 | (unsigned)digit;
    }
    *ret_ino = ino;
    *ret_below = bytes_from(key, MIN(key.len, KEY_NUMBER_BYTES + 1u));
    return true;
}

enum rgkv_err kv_key_check(struct bytes key)
{
    uint64_t ino;
    struct bytes below;
    if (key.len == 0)
        return RGKV_INVALID;
    if (key.len > KEY_BYTES_MAX)
        return RGKV_NAME_TOO_LONG;
    if (key_number(key, &ino, &below))
        return key.len == KEY_NUMBER_BYTES ? RGKV_OK : memchr(below.data, 0, below.len) ? RGKV_INVALID : components_check(below);
    if (memchr(key.data, 0, key.len) || bytes_eq(key_top(key), bytes_str(".ctrl")))
        return RGKV_INVALID;
    return components_check(key);
}

uint32_t kv_ino_shard(uint64_t ino, uint32_t nshards) { return (uint32_t)(((ino >> INO_SHARD_BIT) - 1) % nshards); }

uint32_t kv_key_shard(struct bytes key, uint32_t nshards)
{
    uint64_t ino;
    struct bytes below;
    ASSERT(key.len > 0);
    if (key_number(key, &ino, &below))
        return kv_ino_shard(ino, nshards);
    return (uint32_t)(hash64(key_top(key)) % nshards);
}

struct bytes key_parent(struct bytes key)
{
    const uint8_t *slash = key.len ? memrchr(key.data, '/', key.len) : NULL;
    return bytes_first(key, slash ? (size_t)(slash - key.data) : 0);
}

bool key_last(struct bytes key, uint64_t names, struct bytes *ret_last)
{
    uint64_t ino;
    struct bytes path = key;
    key_number(key, &ino, &path);
    struct bytes above = path;
    for (; names && above.len; names--)
        above = key_parent(above);
    bool enough = !names && above.len < path.len;
    *ret_last = enough ? bytes_from(path, above.len ? above.len + 1 : 0) : BYTES_EMPTY;
    return enough;
}

bool key_below(struct bytes key, struct bytes dir)
{
    return key.len > dir.len && key.data[dir.len] == '/' && bytes_starts(key, dir);
}

struct bytes key_for_ino(uint64_t ino, uint8_t to[KEY_NUMBER_BYTES])
{
    static const char digits[] = "0123456789abcdef";
    to[0] = '/';
    for (unsigned i = 1; i < KEY_NUMBER_BYTES; i++)
        to[i] = (uint8_t)digits[ino >> (64 - 4 * i) & 15];
    return bytes_of(to, KEY_NUMBER_BYTES);
}

bool dentry_is_shared(struct bytes dentry)
{
    uint64_t ino;
    struct bytes below;
    return dentry.len == KEY_NUMBER_BYTES + 1 && key_number(dentry, &ino, &below);
}
