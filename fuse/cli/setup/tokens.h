/* Makes, lists and revokes tokens. `key` has the cluster secret. Each change also drops the tokens that have ended. */
#ifndef RGKV_FUSE_SETUP_TOKENS_H
#define RGKV_FUSE_SETUP_TOKENS_H

#include "auth/token_list.h"
#include "fuse/host/cluster.h"

#define TOKEN_ID_DIGITS 8 /* The ID of a token is the beginning of its public key. */

/* Appends the text of a new token. */
MUST_USE enum rgkv_err tokens_add(struct cluster *c, const struct key_text *key, enum token_kind kind, uint64_t ttl_s,
                                  struct buf *out, struct buf *why);
/* Appends a line for each valid token. */
MUST_USE enum rgkv_err tokens_list(struct cluster *c, const struct key_text *key, struct buf *out, struct buf *why);
/* `id` "" stands for all. NOT_FOUND: no valid token has that ID. */
MUST_USE enum rgkv_err tokens_revoke(struct cluster *c, const struct key_text *key, const char *id, struct buf *why);
/* Parses a token. The word "-" stands for the standard input, which is read up to the token's end. */
MUST_USE enum rgkv_err tokens_parse_word(const char *word, struct token *ret_t, struct buf *why);

#endif
