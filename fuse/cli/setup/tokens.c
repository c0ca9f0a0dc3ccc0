#include "fuse/cli/setup/tokens.h"

#include <stdio.h>
#include <unistd.h>

#include "loop/clock.h"

/* The list of keys without the tokens that have ended. */
struct listing {
    struct access_list list;
    uint64_t version;
    struct token_time now;
};

/* The key file of a service may keep the previous secret after a renewal has ended. */
static bool is_present_secret(const struct access_list *list, const struct key_text *key)
{
    uint8_t pin[ED25519_BYTES];
    key_public(&key->cluster, pin);
    return list->has_cluster ? memcmp(list->cluster, pin, sizeof pin) == 0 : !key->has_before;
}

static enum rgkv_err load(struct cluster *c, const struct key_text *key, struct listing *l, struct buf *why)
{
    enum rgkv_err err = cluster_ask_kv(c, access_touch(), why);
    l->now = (struct token_time){c->reply.shard_time_s, clock_wall_us() / 1000000};
    if (!err)
        err = cluster_ask_kv(c, access_get(), why);
    if (err)
        return err;
    l->version = c->reply.version;
    if (access_parse(buf_bytes(&c->reply.data), &l->list, why))
        return FAILURE(why, RGKV_DAMAGED, "; the list of keys is damaged");
    if (!is_present_secret(&l->list, key))
        return FAILURE(why, RGKV_NOT_PERMITTED, "%s",
                       key->has_before ? "the cluster secret is being renewed: end that first"
                                       : "the key file of this machine has an earlier cluster secret");
    token_list_prune(&l->list, &key->cluster, l->now);
    return RGKV_OK;
}

typedef enum rgkv_err list_edit(struct listing *l, const void *arg, struct buf *why);

/* A conflict means that another change has succeeded, so the loop ends. */
static enum rgkv_err change(struct cluster *c, const struct key_text *key, list_edit *edit, const void *arg,
                            struct buf *why)
{
    enum rgkv_err err;
    do {
        struct listing l = {0};
        struct buf text = {0};
        err = load(c, key, &l, why);
        if (!err)
            err = edit(&l, arg, why);
        access_print(&l.list, &text);
        if (!err)
            err = cluster_ask_kv(c, access_put(buf_bytes(&text), l.version), why);
        access_release(&l.list);
        buf_release(&text);
    } while (err == RGKV_VERSION);
    return err;
}

struct addition {
    struct token token;
    const struct key_secret *cluster;
    uint64_t ttl_s;
};

static enum rgkv_err add_line(struct listing *l, const void *arg, struct buf *why)
{
    const struct addition *a = arg;
    struct access_line line;
    if (l->list.n >= ACCESS_LINES_MAX)
        return FAILURE(why, RGKV_FULL, "there are too many tokens and credentials: revoke some first");
    token_line(&a->token, a->cluster, (struct token_time){l->now.shard_s + a->ttl_s, l->now.wall_s + a->ttl_s}, &line);
    access_add(&l->list, &line);
    return RGKV_OK;
}

enum rgkv_err tokens_add(struct cluster *c, const struct key_text *key, enum token_kind kind, uint64_t ttl_s,
                         struct buf *out, struct buf *why)
{
    struct addition a = {{.kind = kind, .nodes = addr_list_of_view(&c->view)}, &key->cluster, ttl_s};
    key_public(&key->cluster, a.token.pin);
    key_new(&a.token.password);
    enum rgkv_err err = change(c, key, add_line, &a, why);
    if (!err)
        token_print(&a.token, out);
    key_forget(&a.token.password);
    return err;
}

static enum rgkv_err remove_lines(struct listing *l, const void *arg, struct buf *why)
{
    const char *id = arg;
    char hex[KEY_HEX_BYTES];
    unsigned n_before = l->list.n;
    for (unsigned i = n_before; i-- > 0;) {
        key_hex_print(l->list.lines[i].key, hex);
        if (access_is_token(&l->list.lines[i]) && text_starts(hex, id))
            access_remove(&l->list, &l->list.lines[i]);
    }
    if (id[0] && l->list.n == n_before)
        return FAILURE(why, RGKV_NOT_FOUND, "no such token is valid: rgkvfs token list shows all");
    return RGKV_OK;
}

enum rgkv_err tokens_revoke(struct cluster *c, const struct key_text *key, const char *id, struct buf *why)
{
    return change(c, key, remove_lines, id, why);
}

enum rgkv_err tokens_list(struct cluster *c, const struct key_text *key, struct buf *out, struct buf *why)
{
    char hex[KEY_HEX_BYTES];
    struct listing l = {0};
    enum rgkv_err err = load(c, key, &l, why);
    for (unsigned i = 0; i < l.list.n; i++) {
        const struct access_line *line = &l.list.lines[i];
        key_hex_print(line->key, hex);
        if (access_is_token(line))
            buf_printf(out, "%.*s for=%s seconds_left=%llu\n", TOKEN_ID_DIGITS, hex,
                       token_line_kind(line) == TOKEN_NODE ? "all" : "clients",
                       (unsigned long long)token_line_left_s(line, l.now));
    }
    access_release(&l.list);
    return err;
}

/* Reads a token from the standard input. Stops as soon as the checksum shows that the token is complete, because the
 * writer may keep the input open. Reads only one line from a terminal. */
static enum rgkv_err read_token(struct token *ret_t, struct buf *why)
{
    uint8_t text[KEY_TEXT_BYTES_MAX];
    size_t len = 0;
    bool is_typed = isatty(STDIN_FILENO);
    if (is_typed)
        fputs("Token: ", stderr);
    for (int c; len < sizeof text && (c = getchar()) != EOF;) {
        text[len++] = (uint8_t)c;
        if (c == '\n' && (is_typed || !token_parse(bytes_of(text, len), ret_t, why)))
            break;
    }
    buf_clear(why);
    if (!len)
        return FAILURE(why, RGKV_INVALID, "the standard input has no token");
    return token_parse(bytes_of(text, len), ret_t, why);
}

enum rgkv_err tokens_parse_word(const char *word, struct token *ret_t, struct buf *why)
{
    return strcmp(word, "-") ? token_parse(bytes_str(word), ret_t, why) : read_token(ret_t, why);
}
