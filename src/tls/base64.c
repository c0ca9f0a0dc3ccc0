#include "tls/base64.h"

#include <limits.h>
#include <openssl/evp.h>

void base64_encode(struct bytes data, struct buf *out)
{
    uint8_t *standard = mem_alloc(data.len / 3 * 4 + 5);
    EVP_EncodeBlock(standard, data.data, (int)data.len);
    for (const uint8_t *c = standard; *c && *c != '='; c++)
        buf_put_u8(out, *c == '+' ? '-' : *c == '/' ? '_' : *c);
    mem_free(standard);
}

/* OpenSSL ignores spaces and unused bits, so the result is encoded again and compared. */
bool base64_decode(struct bytes text, struct buf *out)
{
    struct buf standard = {0}, again = {0};
    for (size_t i = 0; i < text.len; i++)
        buf_put_u8(&standard, text.data[i] == '-' ? '+' : text.data[i] == '_' ? '/' : text.data[i]);
    buf_put(&standard, bytes_of("AAAA", 4 - text.len % 4));
    uint8_t *room = mem_zalloc(standard.len);
    struct bytes data = bytes_of(room, text.len * 3 / 4);
    if (EVP_DecodeBlock(room, standard.data, (int)standard.len) >= 0)
        base64_encode(data, &again);
    bool valid = bytes_eq(buf_bytes(&again), text);
    if (valid)
        buf_put(out, data);
    mem_free(room);
    buf_release(&standard);
    buf_release(&again);
    return valid;
}

void base64_padded_encode(struct bytes data, struct buf *out)
{
    const size_t len = (data.len + 2) / 3 * 4;
    EVP_EncodeBlock(buf_grow(out, len + 1), data.data, (int)data.len);
    out->len--; /* The NUL. */
}

bool base64_padded_decode(struct bytes text, struct buf *out)
{
    size_t padding = 0;
    while (padding < text.len && text.data[text.len - 1 - padding] == '=')
        padding++;
    if (!text.len)
        return true;
    /* OpenSSL would take padding in the middle for zeros, and skip spaces at the ends. */
    if (text.len % 4 || text.len > INT_MAX || padding > 2 || memchr(text.data, '=', text.len - padding))
        return false;
    const int len = (int)(text.len / 4 * 3);
    const bool is_valid = EVP_DecodeBlock(buf_grow(out, (size_t)len), text.data, (int)text.len) == len;
    out->len -= padding;
    return is_valid;
}
