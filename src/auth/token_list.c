#include "auth/token_list.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>

#include "ctrl/text/text.h"
#include "tls/digest.h"

#define REQUEST_XATTR "rgkvfs.token"
#define MAC_DIGITS 32
#define NAME_STEM_BYTES_MAX 48u /* The rest of a name is for a number. */

/* ---- the lines ---- */

static const char *prefix_of(enum token_kind kind)
{
    return kind == TOKEN_NODE ? ACCESS_NODE_TOKEN : ACCESS_CLIENT_TOKEN;
}

static void print_name(enum token_kind kind, uint32_t wall_s, const struct access_line *l,
                       const struct key_secret *cluster, char ret_name[static ACCESS_NAME_BYTES_MAX + 1])
{
    const char *prefix = prefix_of(kind);
    struct buf fields = {0};
    uint8_t mac[SHA256_BYTES];
    char hex[KEY_HEX_BYTES];
    buf_put(&fields, bytes_str(prefix));
    buf_put(&fields, bytes_of(l->key, ED25519_BYTES));
    buf_put_le64(&fields, l->until_s);
    buf_put_le32(&fields, wall_s);
    hmac_sha256_of(bytes_of(cluster->secret, ED25519_BYTES), buf_bytes(&fields), mac);
    key_hex_print(mac, hex);
    snprintf(ret_name, ACCESS_NAME_BYTES_MAX + 1, "%s%u:%.*s", prefix, wall_s, MAC_DIGITS, hex);
    buf_release(&fields);
}

void token_line(const struct token *t, const struct key_secret *cluster, struct token_time end,
                struct access_line *ret_l)
{
    *ret_l = (struct access_line){.right = ACCESS_READ, .once = true, .until_s = end.shard_s};
    key_public(&t->password, ret_l->key);
    print_name(t->kind, (uint32_t)end.wall_s, ret_l, cluster, ret_l->name);
}

enum token_kind token_line_kind(const struct access_line *l)
{
    return text_starts(l->name, ACCESS_NODE_TOKEN) ? TOKEN_NODE : TOKEN_CLIENT;
}

static uint32_t wall_end_s(const struct access_line *l)
{
    return (uint32_t)strtoull(l->name + strlen(prefix_of(token_line_kind(l))), NULL, 10);
}

uint64_t token_line_left_s(const struct access_line *l, struct token_time now)
{
    uint64_t wall_s = wall_end_s(l);
    return l->until_s > now.shard_s && wall_s > now.wall_s ? MIN(l->until_s - now.shard_s, wall_s - now.wall_s) : 0;
}

static bool is_authentic(const struct access_line *l, const struct key_secret *cluster)
{
    char name[ACCESS_NAME_BYTES_MAX + 1];
    print_name(token_line_kind(l), wall_end_s(l), l, cluster, name);
    return digests_equal(bytes_str(name), bytes_str(l->name));
}

void token_list_prune(struct access_list *list, const struct key_secret *cluster, struct token_time now)
{
    for (unsigned i = list->n; i-- > 0;) {
        struct access_line *l = &list->lines[i];
        if (access_is_token(l) && (!token_line_left_s(l, now) || !is_authentic(l, cluster)))
            access_remove(list, l);
    }
}

/* ---- the request ---- */

struct kv_request token_request_encode(const struct token_request *r, struct buf *room)
{
    buf_clear(room);
    buf_put_u8(room, (uint8_t)r->kind);
    buf_put(room, bytes_of(r->key, ED25519_BYTES));
    buf_put(room, bytes_str(r->host));
    return (struct kv_request){.op = KV_XATTR_SET,
                               .key = bytes_str(ACCESS_FILE),
                               .xattr_name = bytes_str(REQUEST_XATTR),
                               .data = buf_bytes(room)};
}

bool token_request_decode(const struct kv_request *q, struct token_request *ret_r)
{
    struct reader in = reader_of(q->data);
    struct token_request r = {.kind = read_at_most(&in, 1, TOKEN_CLIENT)};
    struct bytes key = read_bytes(&in, ED25519_BYTES), host = in.rest;
    if (q->op != KV_XATTR_SET || !bytes_eq(q->xattr_name, bytes_str(REQUEST_XATTR)) || !in.ok || !r.kind)
        return false;
    if (host.len >= sizeof r.host || (r.kind == TOKEN_NODE && host.len && !ctrl_addr_valid(host)))
        return false;
    memcpy(r.key, key.data, ED25519_BYTES);
    if (host.len)
        memcpy(r.host, host.data, host.len);
    *ret_r = r;
    return true;
}

/* ---- the decision ---- */

/* A client chooses its host name, so it never replaces the credential that has this name. */
static void choose_name(const struct access_list *list, const char *host, struct access_line *l)
{
    size_t len = 0;
    for (const char *c = *host ? host : "client"; *c && len < NAME_STEM_BYTES_MAX; c++)
        l->name[len++] = (char)(isalnum((uint8_t)*c) || *c == '.' ? *c : '-');
    for (unsigned number = 2; access_by_name(list, l->name); number++)
        snprintf(l->name + len, sizeof l->name - len, "-%u", number);
}

static const char *add_credential(struct access_list *list, const struct token_request *r)
{
    const struct access_line *known = access_by_key(list, r->key);
    struct access_line l = {.right = ACCESS_WRITE};
    if (known)
        return known->once ? "the key of a credential must be a new one" : NULL;
    if (list->n >= ACCESS_LINES_MAX)
        return "the cluster has too many credentials: remove some through .ctrl/keys";
    memcpy(l.key, r->key, ED25519_BYTES);
    choose_name(list, r->host, &l);
    access_add(list, &l);
    return NULL;
}

const char *token_list_grant(struct access_list *list, const struct key_text *keys, struct token_time now,
                             const uint8_t token_key[ED25519_BYTES], const struct token_request *r)
{
    const struct access_line *l = access_by_key(list, token_key);
    if (!l || !access_is_token(l))
        return "the token was revoked: " TOKEN_ADVICE;
    if (keys->has_before)
        return "the cluster secret is being renewed: end that first, and use a new token";
    if (!keys->has_cluster || !is_authentic(l, &keys->cluster))
        return "the token was not made with the current cluster secret: " TOKEN_ADVICE;
    if (!token_line_left_s(l, now))
        return "the token has expired, by the clock of this node: " TOKEN_ADVICE;
    if (r->kind == TOKEN_CLIENT)
        return add_credential(list, r);
    return token_line_kind(l) == TOKEN_NODE ? NULL : "the token is for clients only: add --client";
}
