/* rgkvfs token. The standard output has only the token or the list, for scripts. */
#include <stdio.h>
#include <unistd.h>

#include "fuse/cli/command/outcome.h"
#include "fuse/cli/command/table.h"
#include "fuse/host/target.h"
#include "fuse/cli/setup/host.h"
#include "fuse/cli/setup/tokens.h"

struct token_command {
    struct invocation args;
    enum { ADD, LIST, REVOKE } action;
    char id[KEY_HEX_BYTES]; /* REVOKE */
    struct key_text key;
    struct cluster cluster;
};

static enum rgkv_err parse_id(const char *word, char ret_id[KEY_HEX_BYTES], struct buf *why)
{
    struct token t;
    uint8_t key[ED25519_BYTES];
    if (!strcmp(word, "all") || (strspn(word, "0123456789abcdef") == TOKEN_ID_DIGITS && !word[TOKEN_ID_DIGITS])) {
        snprintf(ret_id, KEY_HEX_BYTES, "%s", strcmp(word, "all") ? word : "");
        return RGKV_OK;
    }
    if (strcmp(word, "-") != 0 && !text_starts(word, TOKEN_PREFIX))
        return FAILURE(why, RGKV_INVALID, "revoke takes an ID of rgkvfs token list, a token, or the word all");
    enum rgkv_err err = tokens_parse_word(word, &t, why);
    if (err)
        return err;
    key_public(&t.password, key);
    key_hex_print(key, ret_id);
    return RGKV_OK;
}

static enum rgkv_err parse(struct token_command *t, struct buf *why)
{
    const struct invocation *a = &t->args;
    if (!a->n_words)
        return RGKV_OK;
    t->action = a->n_words == 1 ? LIST : REVOKE;
    if (a->given || a->n_words > 2 || strcmp(a->words[0], t->action == LIST ? "list" : "revoke") != 0)
        return FAILURE(why, RGKV_INVALID, "write rgkvfs token [--client], token list, or token revoke ID");
    return t->action == REVOKE ? parse_id(a->words[1], t->id, why) : RGKV_OK;
}

static enum rgkv_err open_cluster(struct token_command *t, struct buf *why)
{
    struct target target;
    struct addr_list nodes = {0};
    target_find(&target);
    if (!target.key[0])
        key_file_default(target.key);
    if (key_file_read(target.key, &t->key, why) || !t->key.has_cluster)
        return FAILURE(why, RGKV_DENIED,
                       "\ntoken needs the cluster secret: run it as root on a machine that has a node");
    if (!strcmp(target.key, SETUP_KEY_FILE))
        nodes = host_read_node(host_data_dir()).controllers;
    addr_list_add_all(&nodes, target.addrs, target.n);
    addr_list_add_all(&nodes, t->key.at, t->key.n_at);
    if (!nodes.n)
        return FAILURE(why, RGKV_NOT_FOUND, "no controllers are known: set RGKVFS_CONTROLLERS=HOST,HOST,HOST");
    return cluster_open(&t->cluster, &nodes, target.key, why);
}

static enum rgkv_err add(struct token_command *t, struct buf *out, struct buf *why)
{
    bool client = t->args.given & ARG_CLIENT;
    enum rgkv_err err = tokens_add(&t->cluster, &t->key, client ? TOKEN_CLIENT : TOKEN_NODE, t->args.ttl_s, out, why);
    buf_put_u8(out, '\n');
    if (!err && isatty(STDOUT_FILENO))
        fprintf(stderr, "On each new machine, run rgkvfs connect %s- MOUNTPOINT, and paste this token:\n",
                client ? "--client " : "");
    return err;
}

static enum rgkv_err act(struct token_command *t, struct buf *why)
{
    struct buf out = {0};
    enum rgkv_err err = t->action == ADD    ? add(t, &out, why)
                        : t->action == LIST ? tokens_list(&t->cluster, &t->key, &out, why)
                                            : tokens_revoke(&t->cluster, &t->key, t->id, why);
    if (!err && (fputs(buf_string(&out), stdout) < 0 || fflush(stdout)))
        err = file_failure("the standard output", "written", why);
    buf_release(&out);
    return err;
}

int command_token(const struct invocation *args)
{
    struct token_command t = {.args = *args};
    struct buf why = {0};
    enum rgkv_err err = parse(&t, &why);
    if (!err)
        err = open_cluster(&t, &why);
    if (!err)
        err = act(&t, &why);
    cluster_close(&t.cluster);
    key_text_forget(&t.key);
    return command_end(err, &why);
}
