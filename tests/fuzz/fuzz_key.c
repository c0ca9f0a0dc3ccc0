/* Input: one byte that selects the parser, then its input.
 *
 *   0  a key file                             3  the list of keys
 *   1  a client's side of a TLS handshake     4  an invite
 *   2  a server's side of a TLS handshake
 *
 * An accepted text must be the same after it is printed and parsed again. A handshake without the key must never
 * complete, however it is split into pieces. */
#include "auth/access.h"
#include "tests/fuzz/fuzz.h"
#include "tls/tls.h"

static void text(struct bytes in)
{
    struct key_text t, again;
    struct buf why = {0}, out = {0};
    enum rgkv_err err = key_text_parse(in, &t, &why);
    ASSERT(!err == !why.len);
    if (!err) {
        key_text_print(&t, &out);
        err = key_text_parse(buf_bytes(&out), &again, &why);
        ASSERT(!err && memcmp(&t.cluster, &again.cluster, sizeof(t.cluster)) == 0 && t.n_at == again.n_at &&
               t.has_node == again.has_node && !strcmp(t.name, again.name));
    }
    buf_release(&why);
    buf_release(&out);
}

static void list(struct bytes in)
{
    struct access_list l, again;
    struct buf why = {0}, out = {0}, out_again = {0};
    enum rgkv_err err = access_parse(in, &l, &why);
    ASSERT(!err == !why.len && l.n <= ACCESS_LINES_MAX);
    if (!err) {
        access_print(&l, &out);
        err = access_parse(buf_bytes(&out), &again, &why);
        ASSERT(!err && again.n == l.n);
        access_print(&again, &out_again);
        ASSERT(bytes_eq(buf_bytes(&out), buf_bytes(&out_again)));
        access_release(&again);
    }
    access_release(&l);
    buf_release(&why);
    buf_release(&out);
    buf_release(&out_again);
}

static void invite(struct bytes in)
{
    struct access_line l = {0};
    struct buf why = {0};
    enum rgkv_err err = access_parse_invite(in, &l, &why);
    ASSERT(!err == !why.len && (err || (l.name[0] && !l.once && (!l.max_bytes || l.path[0]))));
    buf_release(&why);
}

static void handshake(struct bytes in, enum tls_side side)
{
    static struct tls_identity *identity;
    struct key_secret some = {{1}};
    uint8_t plain[64];
    size_t n = 0;
    if (!identity)
        identity = tls_identity_new(&some, &some, 0);
    struct tls *t = tls_new(identity, side);
    enum rgkv_err err = RGKV_OK;
    for (size_t piece = 1; in.len && !err; piece *= 3) {
        struct bytes now = bytes_first(in, MIN(in.len, piece));
        in = bytes_from(in, now.len);
        err = tls_take(t, now);
        if (!err)
            err = tls_read(t, plain, sizeof(plain), &n);
        ASSERT(n == 0 && !tls_ready(t));
    }
    tls_free(t);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t len)
{
    if (len == 0)
        return 0;
    struct bytes in = bytes_of(data + 1, len - 1);
    switch (data[0] % 5) {
    case 0:
        text(in);
        break;
    case 1:
        handshake(in, TLS_ACCEPTS);
        break;
    case 2:
        handshake(in, TLS_CONNECTS);
        break;
    case 3:
        list(in);
        break;
    default:
        invite(in);
    }
    return 0;
}
