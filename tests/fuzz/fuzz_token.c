/* Input: the text of a token. The same bytes are also tried as a token's content with a right checksum, and as the
 * request of its holder. What is accepted must survive printing and parsing. */
#include "auth/token_list.h"
#include "tests/fuzz/fuzz.h"
#include "tls/base64.h"
#include "tls/digest.h"

static void text(struct bytes in)
{
    struct token t, again;
    struct buf why = {0}, out = {0};
    enum rgkv_err err = token_parse(in, &t, &why);
    ASSERT(!err == !why.len);
    if (!err) {
        token_print(&t, &out);
        err = token_parse(buf_bytes(&out), &again, &why);
        ASSERT(!err && again.kind == t.kind && addr_list_same(&again.nodes, &t.nodes));
        ASSERT(!memcmp(again.pin, t.pin, sizeof t.pin) && !memcmp(&again.password, &t.password, sizeof t.password));
    }
    buf_release(&why);
    buf_release(&out);
}

static void content(struct bytes in)
{
    struct buf data = {0}, out = {0};
    uint8_t digest[SHA256_BYTES];
    sha256_of(in, digest);
    buf_put(&data, in);
    buf_put(&data, bytes_of(digest, 4));
    buf_printf(&out, TOKEN_PREFIX);
    base64_encode(buf_bytes(&data), &out);
    text(buf_bytes(&out));
    buf_release(&data);
    buf_release(&out);
}

static void grant_with_client_token(const struct token_request *r)
{
    const struct key_text keys = {.has_cluster = true};
    struct access_list list = {0}, again;
    struct access_line line;
    struct buf out = {0}, why = {0};
    token_line(&(struct token){.kind = TOKEN_CLIENT}, &keys.cluster, (struct token_time){1, 1}, &line);
    access_add(&list, &line);
    const char *refusal = token_list_grant(&list, &keys, (struct token_time){0}, line.key, r);
    ASSERT(refusal || r->kind == TOKEN_CLIENT);
    access_print(&list, &out);
    enum rgkv_err err = access_parse(buf_bytes(&out), &again, &why);
    ASSERT(!err && again.n == (refusal ? 1 : 2));
    ASSERT(refusal || (again.lines[1].right == ACCESS_WRITE && !again.lines[1].once));
    access_release(&list);
    access_release(&again);
    buf_release(&out);
    buf_release(&why);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t len)
{
    struct token_request r = {.kind = TOKEN_NODE};
    struct buf room = {0};
    struct kv_request q = token_request_encode(&r, &room);
    q.data = bytes_of(data, len);
    text(q.data);
    content(q.data);
    if (token_request_decode(&q, &r))
        grant_with_client_token(&r);
    buf_release(&room);
    return 0;
}
