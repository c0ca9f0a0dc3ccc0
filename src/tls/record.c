/* OpenSSL makes the handshake and encrypts. Its own code for records is not used: most records hold one heartbeat, and for those it takes three times as
 * long, and memory for each connection. */
#include "tls/record.h"

#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>

#define HEADER_BYTES 5u
#define TAG_BYTES 16u
#define ADDED_BYTES_MAX 256u /* by padding and encryption */
#define AES_KEY_BYTES_MAX 32u
#define NONCE_BYTES 12u

enum content { HANDSHAKE = 22, DATA = 23 };

/* "The key changes, and yours need not" (4.6.3). */
static const uint8_t key_update[] = {24, 0, 0, 1, 0};

struct record_way {
    EVP_CIPHER_CTX *cipher;
    bool writes;
    uint8_t secret[RECORD_SECRET_BYTES_MAX], iv[NONCE_BYTES];
    size_t secret_len; /* as long as a digest; tells the cipher */
    uint64_t number;   /* of the next record with this key */

    struct buf part;  /* a record that is not whole yet */
    struct buf plain; /* of one that there was no room for; up to `given` it was read */
    size_t given;
};

/* ---- keys ---- */

static bool is_long(const struct record_way *w) { return w->secret_len == RECORD_SECRET_BYTES_MAX; }

/* HKDF-Expand-Label without a context (7.1). What is asked for is never longer than one digest. */
static void expand(const struct record_way *w, const char *label, uint8_t *to, size_t len)
{
    uint8_t digest[RECORD_SECRET_BYTES_MAX];
    struct buf info = {0};
    ASSERT(len <= w->secret_len);
    buf_put_be16(&info, (uint16_t)len);
    buf_put_u8(&info, (uint8_t)(strlen("tls13 ") + strlen(label)));
    buf_printf(&info, "tls13 %s", label);
    buf_put_u8(&info, 0); /* the context's length */
    buf_put_u8(&info, 1); /* the first block of HKDF-Expand, and the last */
    const void *done = HMAC(is_long(w) ? EVP_sha384() : EVP_sha256(), w->secret, (int)w->secret_len, info.data,
                            info.len, digest, NULL);
    ASSERT(done);
    memcpy(to, digest, len);
    OPENSSL_cleanse(digest, sizeof(digest));
    buf_release(&info);
}

static void key_from_secret(struct record_way *w)
{
    uint8_t key[AES_KEY_BYTES_MAX];
    expand(w, "key", key, is_long(w) ? 32 : 16);
    expand(w, "iv", w->iv, sizeof(w->iv));
    int ok =
        EVP_CipherInit_ex(w->cipher, is_long(w) ? EVP_aes_256_gcm() : EVP_aes_128_gcm(), NULL, key, NULL, w->writes);
    ASSERT(ok == 1);
    OPENSSL_cleanse(key, sizeof(key));
    w->number = 0;
}

static void next_key(struct record_way *w)
{
    expand(w, "traffic upd", w->secret, w->secret_len);
    key_from_secret(w);
}

struct record_way *record_way_new(struct bytes secret, bool writes)
{
    struct record_way *w = mem_zalloc(sizeof(*w));
    w->cipher = EVP_CIPHER_CTX_new();
    ASSERT(w->cipher);
    w->writes = writes;
    ASSERT(secret.len == 32 || secret.len == RECORD_SECRET_BYTES_MAX);
    w->secret_len = secret.len;
    memcpy(w->secret, secret.data, secret.len);
    key_from_secret(w);
    return w;
}

void record_way_free(struct record_way *w)
{
    if (!w)
        return;
    EVP_CIPHER_CTX_free(w->cipher);
    buf_release(&w->part);
    buf_release(&w->plain);
    OPENSSL_cleanse(w, sizeof(*w));
    mem_free(w);
}

/* The record's number is in its nonce: none can be left out, sent twice or sent in another place (5.3). */
static void begin(struct record_way *w, const uint8_t header[HEADER_BYTES])
{
    uint8_t nonce[NONCE_BYTES];
    int n;
    memcpy(nonce, w->iv, sizeof(nonce));
    for (unsigned i = 0; i < 8; i++)
        nonce[NONCE_BYTES - 1 - i] ^= (uint8_t)(w->number >> (8 * i));
    w->number++;
    int ok = EVP_CipherInit_ex(w->cipher, NULL, NULL, NULL, nonce, -1) == 1 &&
             EVP_CipherUpdate(w->cipher, NULL, &n, header, HEADER_BYTES) == 1;
    ASSERT(ok);
}

/* ---- out ---- */

static void write_one(struct record_way *w, enum content kind, struct bytes plain, struct buf *out)
{
    size_t len = plain.len + 1 + TAG_BYTES;
    uint8_t *to = buf_grow(out, HEADER_BYTES + len), last = kind;
    int n;
    memcpy(to, (uint8_t[]){DATA, 3, 3, (uint8_t)(len >> 8), (uint8_t)len}, HEADER_BYTES);
    begin(w, to);
    to += HEADER_BYTES;
    int ok = EVP_CipherUpdate(w->cipher, to, &n, plain.data, (int)plain.len) == 1 &&
             EVP_CipherUpdate(w->cipher, to + plain.len, &n, &last, 1) == 1 &&
             EVP_CipherFinal_ex(w->cipher, to + plain.len + 1, &n) == 1 &&
             EVP_CIPHER_CTX_ctrl(w->cipher, EVP_CTRL_AEAD_GET_TAG, TAG_BYTES, to + plain.len + 1) == 1;
    ASSERT(ok);
}

void record_write(struct record_way *w, struct bytes plain, struct buf *out)
{
    while (plain.len) {
        struct bytes some = bytes_first(plain, MIN(plain.len, RECORD_PLAIN_BYTES_MAX));
        if (w->number == RECORD_KEY_USES) {
            write_one(w, HANDSHAKE, bytes_of(key_update, sizeof(key_update)), out);
            next_key(w);
        }
        write_one(w, DATA, some, out);
        plain = bytes_from(plain, some.len);
    }
}

/* ---- in ---- */

/* With its header. 0: that is not whole. PROTOCOL: it is none of ours. */
static enum rgkv_err record_size(struct bytes from, size_t *ret_size)
{
    *ret_size = 0;
    if (from.len < HEADER_BYTES)
        return RGKV_OK;
    size_t len = (size_t)from.data[3] << 8 | from.data[4];
    *ret_size = HEADER_BYTES + len;
    return from.data[0] == DATA && len > TAG_BYTES && len <= RECORD_PLAIN_BYTES_MAX + ADDED_BYTES_MAX ? RGKV_OK
                                                                                                      : RGKV_PROTOCOL;
}

/* Moves what came behind the beginning of a record, until that has `want` bytes. */
static bool gather(struct record_way *w, struct bytes *in, size_t want)
{
    struct bytes more = bytes_first(*in, MIN(in->len, want - w->part.len));
    buf_put(&w->part, more);
    *in = bytes_from(*in, more.len);
    return w->part.len == want;
}

/* Empty: the next one is not whole yet. It is copied only if it came in pieces. */
static enum rgkv_err next_record(struct record_way *w, struct bytes *in, struct bytes *ret_record)
{
    size_t size;
    *ret_record = BYTES_EMPTY;
    if (w->part.len && w->part.len < HEADER_BYTES && !gather(w, in, HEADER_BYTES))
        return RGKV_OK;
    enum rgkv_err err = record_size(w->part.len ? buf_bytes(&w->part) : *in, &size);
    if (err)
        return err;
    if (w->part.len == 0 && size && in->len >= size) {
        *ret_record = bytes_first(*in, size);
        *in = bytes_from(*in, size);
    } else if (gather(w, in, size ? size : HEADER_BYTES)) {
        *ret_record = buf_bytes(&w->part);
    }
    return RGKV_OK;
}

static bool decrypt(struct record_way *w, struct bytes record, uint8_t *to, size_t len)
{
    struct bytes body = bytes_from(record, HEADER_BYTES);
    int n;
    begin(w, record.data);
    return EVP_CipherUpdate(w->cipher, to, &n, body.data, (int)len) == 1 &&
           EVP_CIPHER_CTX_ctrl(w->cipher, EVP_CTRL_AEAD_SET_TAG, TAG_BYTES, (void *)(uintptr_t)(body.data + len)) ==
               1 &&
           EVP_CipherFinal_ex(w->cipher, to + len, &n) == 1;
}

/* There is room for all of it but the header. */
static enum rgkv_err read_one(struct record_way *w, struct bytes record, uint8_t *to, size_t *ret_len)
{
    size_t len = record.len - HEADER_BYTES - TAG_BYTES;
    *ret_len = 0;
    if (!decrypt(w, record, to, len))
        return RGKV_PROTOCOL;
    while (len && to[len - 1] == 0) /* padding; in front of it is the byte that says what this is */
        len--;
    if (len && to[len - 1] == DATA) {
        *ret_len = len - 1;
        return RGKV_OK;
    }
    if (len != sizeof(key_update) + 1 || to[len - 1] != HANDSHAKE || memcmp(to, key_update, sizeof(key_update)) != 0)
        return RGKV_PROTOCOL; /* an alert, say: the peer does not go on */
    if (w->number <= RECORD_KEY_USES_MIN)
        return RGKV_PROTOCOL;
    next_key(w);
    return RGKV_OK;
}

static size_t give_plain(struct record_way *w, uint8_t *to, size_t room)
{
    size_t n = MIN(room, w->plain.len - w->given);
    memcpy(to, w->plain.data + w->given, n);
    w->given += n;
    if (w->given == w->plain.len)
        buf_release(&w->plain);
    return n;
}

static enum rgkv_err read_aside(struct record_way *w, struct bytes record)
{
    w->given = 0;
    buf_grow(&w->plain, record.len);
    return read_one(w, record, w->plain.data, &w->plain.len);
}

enum rgkv_err record_read(struct record_way *w, struct bytes *in, uint8_t *to, size_t room, size_t *ret_len)
{
    *ret_len = 0;
    while (*ret_len < room) {
        struct bytes record;
        size_t n = 0;
        if (w->plain.len) {
            *ret_len += give_plain(w, to + *ret_len, room - *ret_len);
            continue;
        }
        enum rgkv_err err = next_record(w, in, &record);
        if (err || record.len == 0)
            return err;
        err = record.len <= room - *ret_len ? read_one(w, record, to + *ret_len, &n) : read_aside(w, record);
        if (err)
            return err;
        *ret_len += n;
        if (record.data == w->part.data)
            buf_release(&w->part);
    }
    return RGKV_OK;
}
