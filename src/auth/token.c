#include "auth/token.h"

#include "tls/base64.h"
#include "tls/digest.h"

#define CHECKSUM_BYTES 4u

static_assert(sizeof TOKEN_PREFIX + (1 + 2 * ED25519_BYTES + MEMBERS_MAX * ADDR_BYTES_MAX + CHECKSUM_BYTES) * 4 / 3 <
                  TOKEN_TEXT_BYTES_MAX,
              "the longest token fits");

void token_print(const struct token *t, struct buf *out)
{
    struct buf data = {0};
    uint8_t digest[SHA256_BYTES];
    buf_put_u8(&data, (uint8_t)t->kind);
    buf_put(&data, bytes_of(t->pin, ED25519_BYTES));
    buf_put(&data, bytes_of(t->password.secret, ED25519_BYTES));
    addr_list_print(&t->nodes, &data);
    sha256_of(buf_bytes(&data), digest);
    buf_put(&data, bytes_of(digest, CHECKSUM_BYTES));
    buf_printf(out, TOKEN_PREFIX);
    base64_encode(buf_bytes(&data), out);
    buf_release(&data);
}

static bool strip_checksum(struct buf *data)
{
    uint8_t digest[SHA256_BYTES];
    if (data->len < CHECKSUM_BYTES)
        return false;
    data->len -= CHECKSUM_BYTES;
    sha256_of(buf_bytes(data), digest);
    return memcmp(digest, data->data + data->len, CHECKSUM_BYTES) == 0;
}

static bool read_fields(struct bytes data, struct token *ret_t)
{
    struct reader r = reader_of(data);
    struct token t = {.kind = read_at_most(&r, 1, TOKEN_CLIENT)};
    struct bytes pin = read_bytes(&r, ED25519_BYTES), password = read_bytes(&r, ED25519_BYTES);
    if (!r.ok || !t.kind || !addr_list_parse(r.rest, &t.nodes))
        return false;
    memcpy(t.pin, pin.data, ED25519_BYTES);
    memcpy(t.password.secret, password.data, ED25519_BYTES);
    *ret_t = t;
    return true;
}

enum rgkv_err token_parse(struct bytes text, struct token *ret_t, struct buf *why)
{
    struct buf line = {0}, joined = {0}, data = {0};
    enum rgkv_err err = RGKV_OK;
    secret_line(text, &line);
    text = buf_bytes(&line);
    for (struct bytes word; (word = bytes_take_word(&text, " \t\r\n")).len;)
        buf_put(&joined, word);
    if (!bytes_starts(buf_bytes(&joined), bytes_str(TOKEN_PREFIX)) || joined.len > TOKEN_TEXT_BYTES_MAX)
        err = FAILURE(why, RGKV_INVALID, "that is no token: rgkvfs token prints one, which begins with " TOKEN_PREFIX);
    else if (!base64_decode(bytes_from(buf_bytes(&joined), strlen(TOKEN_PREFIX)), &data) || !strip_checksum(&data))
        err = FAILURE(why, RGKV_INVALID, "the token is incomplete or has a wrong character: copy it again");
    else if (!read_fields(buf_bytes(&data), ret_t))
        err = FAILURE(why, RGKV_INVALID, "the token is not understood: it may be of a newer release");
    buf_release(&line);
    buf_release(&joined);
    buf_release(&data);
    return err;
}
