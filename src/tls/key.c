#include "tls/key.h"

#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/rand.h>
#include <openssl/sha.h>

#include "base/utf8.h"

/* The system's OpenSSL configuration may forbid Ed25519. The first call to OpenSSL would load it, so this runs
 * earlier. */
__attribute__((constructor)) static void ignore_system_config(void)
{
    int ok = OPENSSL_init_crypto(OPENSSL_INIT_NO_LOAD_CONFIG, NULL);
    ASSERT(ok == 1);
}

void key_new(struct key_secret *ret_k)
{
    int ok = RAND_priv_bytes(ret_k->secret, sizeof(ret_k->secret));
    ASSERT(ok == 1);
}

void key_public(const struct key_secret *k, uint8_t ret_public[ED25519_BYTES])
{
    size_t len = ED25519_BYTES;
    EVP_PKEY *pair = EVP_PKEY_new_raw_private_key(EVP_PKEY_ED25519, NULL, k->secret, sizeof(k->secret));
    ASSERT(pair);
    int ok = EVP_PKEY_get_raw_public_key(pair, ret_public, &len);
    ASSERT(ok == 1 && len == ED25519_BYTES);
    EVP_PKEY_free(pair);
}

uint64_t key_id(const uint8_t public_key[ED25519_BYTES])
{
    uint8_t digest[SHA256_DIGEST_LENGTH];
    const void *done = SHA256(public_key, ED25519_BYTES, digest);
    ASSERT(done);
    struct reader r = reader_of(bytes_of(digest, sizeof(digest)));
    uint64_t id = read_be64(&r) & ~1ull;
    return id ? id : 2;
}

void key_forget(struct key_secret *k) { OPENSSL_cleanse(k->secret, sizeof(k->secret)); }

void key_text_forget(struct key_text *t) { OPENSSL_cleanse(t, sizeof(*t)); }

/* ---- text ---- */

#define NAME_COMMENT "# credential: "

static int digit(uint8_t c)
{
    if (c >= '0' && c <= '9')
        return c - '0';
    c |= 0x20;
    return c >= 'a' && c <= 'f' ? c - 'a' + 10 : -1;
}

bool key_hex_read(struct bytes hex, uint8_t ret_bytes[ED25519_BYTES])
{
    if (hex.len != KEY_HEX_BYTES - 1)
        return false;
    for (unsigned i = 0; i < ED25519_BYTES; i++) {
        int high = digit(hex.data[2 * i]), low = digit(hex.data[2 * i + 1]);
        if (high < 0 || low < 0)
            return false;
        ret_bytes[i] = (uint8_t)(high << 4 | low);
    }
    return true;
}

void key_hex_print(const uint8_t bytes[ED25519_BYTES], char ret_hex[KEY_HEX_BYTES])
{
    for (unsigned i = 0; i < ED25519_BYTES; i++) {
        ret_hex[2 * i] = "0123456789abcdef"[bytes[i] >> 4];
        ret_hex[2 * i + 1] = "0123456789abcdef"[bytes[i] & 15];
    }
    ret_hex[KEY_HEX_BYTES - 1] = 0;
}

/* Returns the text before the first of `ends`, and consumes that delimiter too. */
static struct bytes word(struct bytes *rest, const char *ends)
{
    size_t len = 0;
    while (len < rest->len && !(rest->data[len] && strchr(ends, rest->data[len])))
        len++;
    struct bytes w = bytes_first(*rest, len);
    *rest = bytes_from(*rest, MIN(len + 1, rest->len));
    return w;
}

static bool read_addrs(struct bytes list, struct key_text *t)
{
    for (t->n_at = 0; list.len && t->n_at < MEMBERS_MAX; t->n_at++) {
        struct bytes addr = word(&list, ",");
        if (!addr.len || addr.len >= ADDR_BYTES_MAX || memchr(addr.data, 0, addr.len))
            return false;
        memcpy(t->at[t->n_at], addr.data, addr.len);
        t->at[t->n_at][addr.len] = 0;
    }
    return list.len == 0;
}

static enum rgkv_err refuse(struct buf *why, const char *sentence)
{
    return FAILURE(why, RGKV_INVALID, "%s", sentence);
}

static bool read_path(struct bytes path, struct key_text *t)
{
    if (!path.len || path.len > KEY_BYTES_MAX || memchr(path.data, 0, path.len))
        return false;
    memcpy(t->path, path.data, path.len);
    t->path[path.len] = 0;
    return true;
}

static enum rgkv_err read_word(struct bytes w, struct key_text *t, struct buf *why)
{
    struct bytes value = w, name = word(&value, "=");
    const struct {
        const char *name;
        bool *has;
        uint8_t *to;
    } keys[] = {{"cluster", &t->has_cluster, t->cluster.secret},
                {"before", &t->has_before, t->before.secret},
                {"replaces", &t->has_replaces, t->replaces},
                {"node", &t->has_node, t->node.secret},
                {"pin", &t->has_pin, t->pin},
                {"key", &t->has_own, t->own.secret}};
    for (unsigned i = 0; i < ARRAY_LEN(keys); i++)
        if (bytes_eq(name, bytes_str(keys[i].name)))
            return (*keys[i].has = key_hex_read(value, keys[i].to))
                       ? RGKV_OK
                       : refuse(why, "a key in it has not 64 hexadecimal digits");
    if (bytes_eq(name, bytes_str("at")))
        return read_addrs(value, t) ? RGKV_OK : refuse(why, "at= takes HOST:PORT,HOST:PORT");
    if (bytes_eq(name, bytes_str("path")))
        return read_path(value, t) ? RGKV_OK : refuse(why, "path= takes a directory");
    if (bytes_eq(w, bytes_str("once"))) {
        t->once = true;
        return RGKV_OK;
    }
    return refuse(why,
                  "it has a word that this release does not understand: the copy is damaged, or from a newer release");
}

static bool is_complete(const struct key_text *t) { return t->has_cluster || (t->has_pin && t->has_own); }

static enum rgkv_err read_line(struct bytes line, struct key_text *t, struct buf *why)
{
    enum rgkv_err err = RGKV_OK;
    if (!bytes_eq(word(&line, " \t"), bytes_str("rgkv1")))
        return refuse(why, "this is not a key file: copy that of a machine that works");
    while (!err && line.len) {
        struct bytes w = word(&line, " \t");
        if (w.len)
            err = read_word(w, t, why);
    }
    return err || is_complete(t) ? err : refuse(why, "it has no cluster=, nor pin= and key=");
}

static struct bytes without_spaces(struct bytes line)
{
    while (line.len && strchr(" \t\r", line.data[0]) && line.data[0])
        line = bytes_from(line, 1);
    while (line.len && strchr(" \t\r", line.data[line.len - 1]) && line.data[line.len - 1])
        line.len--;
    return line;
}

static bool begins_word(struct bytes line)
{
    static const char *const words[] = {"cluster=", "before=", "replaces=", "node=", "pin=",
                                        "key=",     "at=",     "path=",     "once"};
    for (size_t i = 0; i < ARRAY_LEN(words); i++)
        if (bytes_starts(line, bytes_str(words[i])))
            return true;
    return false;
}

/* Mail programs and terminals wrap a long line, at a space or within a word. Returns the number of lines that were
 * joined, or 0 if the text has two keys. */
static unsigned join_lines(struct bytes text, struct buf *joined)
{
    unsigned lines = 0;
    bool ended_with_space = false;
    for (struct bytes raw; (raw = bytes_take_word(&text, "\r\n")).len;) {
        struct bytes line = without_spaces(raw);
        if (!line.len || line.data[0] == '#')
            continue;
        if (lines && bytes_starts(line, bytes_str("rgkv1 ")))
            return 0;
        if (lines++ && (ended_with_space || line.data != raw.data || begins_word(line)))
            buf_put_u8(joined, ' ');
        buf_put(joined, line);
        ended_with_space = line.data + line.len < raw.data + raw.len;
    }
    return MAX(lines, 1u);
}

/* Finds the comment that names the credential. A comment that holds no valid name is ignored, like any other. */
static void read_name(struct bytes text, struct key_text *t)
{
    for (struct bytes line; !t->name[0] && (line = bytes_take_word(&text, "\r\n")).len;) {
        line = without_spaces(line);
        if (!bytes_starts(line, bytes_str(NAME_COMMENT)))
            continue;
        struct bytes name = bytes_from(line, strlen(NAME_COMMENT));
        bool valid = name.len <= KEY_NAME_BYTES_MAX;
        for (size_t i = 0; i < name.len; i++)
            valid &= name.data[i] > ' ' && name.data[i] <= '~';
        if (valid)
            memcpy(t->name, name.data, name.len);
    }
}

/* The buffer will not move, and so it leaves no copy of a secret. */
static struct buf secret_buffer(size_t bytes)
{
    struct buf b = {0};
    buf_make_room(&b, bytes);
    return b;
}

static void secret_release(struct buf *b)
{
    OPENSSL_cleanse(b->data, b->len);
    buf_release(b);
}

/* Does the work of secret_line(), and also finds the credential's name. */
static unsigned read_saved(struct bytes file, struct buf *line, struct key_text *t)
{
    struct buf utf8 = secret_buffer(2 * file.len + 1);
    utf8_convert(file, &utf8);
    unsigned lines = join_lines(buf_bytes(&utf8), line);
    read_name(buf_bytes(&utf8), t);
    secret_release(&utf8);
    return lines;
}

unsigned secret_line(struct bytes file, struct buf *line) { return read_saved(file, line, &(struct key_text){0}); }

enum rgkv_err key_text_parse(struct bytes text, struct key_text *ret_t, struct buf *why)
{
    struct key_text t = {0};
    struct buf line = secret_buffer(2 * text.len + 1);
    unsigned lines = read_saved(text, &line, &t);
    enum rgkv_err err = !lines      ? refuse(why, "it has two keys")
                        : !line.len ? refuse(why, "it is empty")
                                    : read_line(buf_bytes(&line), &t, why);
    if (err && lines > 1)
        buf_printf(why, " (a key is one line, but the file has %u: has a mail program or editor changed it?)", lines);
    if (!err)
        *ret_t = t;
    key_text_forget(&t);
    secret_release(&line);
    return err;
}

void key_text_renewed(struct key_text *t)
{
    if (!t->has_before)
        return;
    key_public(&t->before, t->replaces);
    key_forget(&t->before);
    t->has_before = false;
    t->has_replaces = true;
}

static void print_key(struct buf *out, const char *name, const uint8_t key[ED25519_BYTES])
{
    char hex[KEY_HEX_BYTES];
    key_hex_print(key, hex);
    buf_printf(out, " %s=%s", name, hex);
    OPENSSL_cleanse(hex, sizeof(hex));
}

void key_text_print(const struct key_text *t, struct buf *out)
{
    buf_printf(out, "rgkv1");
    if (t->has_cluster)
        print_key(out, "cluster", t->cluster.secret);
    if (t->has_before)
        print_key(out, "before", t->before.secret);
    if (t->has_replaces)
        print_key(out, "replaces", t->replaces);
    if (t->has_node)
        print_key(out, "node", t->node.secret);
    if (t->has_pin)
        print_key(out, "pin", t->pin);
    if (t->has_own)
        print_key(out, "key", t->own.secret);
    if (t->once)
        buf_printf(out, " once");
    if (t->path[0])
        buf_printf(out, " path=%s", t->path);
    for (unsigned i = 0; i < t->n_at; i++)
        buf_printf(out, "%s%s", i ? "," : " at=", t->at[i]);
    buf_printf(out, "\n");
    if (t->name[0])
        buf_printf(out, NAME_COMMENT "%s\n", t->name);
}
