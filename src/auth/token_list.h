/* Tokens (token.h) in the list of keys, and what their holders get. Pure.
 *
 * The line of a token has the shape of an invite:
 *
 *     token:node:WALL:MAC read / key=HEX once until=SECONDS
 *
 * A credential with the right `admin` can write the list, and must not get the cluster secret that way. So the name
 * ends with an HMAC of the kind, the key and the end under that secret. A renewal thereby ends all tokens. */
#ifndef RGKV_AUTH_TOKEN_LIST_H
#define RGKV_AUTH_TOKEN_LIST_H

#include "auth/access.h"
#include "auth/token.h"

#define TOKEN_ADVICE "rgkvfs token on a machine of the cluster prints a new one"

/* A token ends when either clock says so. The logged time of the list's shard (`until`) cannot be set back, but a new
 * leader does not count the time since the last entry. The wall clock (WALL) counts that, too. */
struct token_time {
    uint64_t shard_s, wall_s;
};

void token_line(const struct token *t, const struct key_secret *cluster, struct token_time end,
                struct access_line *ret_l);
enum token_kind token_line_kind(const struct access_line *l);
uint64_t token_line_left_s(const struct access_line *l, struct token_time now); /* 0: it has expired. */
/* Removes the tokens that have expired, or were not made with this secret. */
void token_list_prune(struct access_list *list, const struct key_secret *cluster, struct token_time now);

/* The request of a token's holder. The reply's data is the cluster secret (only for TOKEN_NODE), and then the present
 * controllers as HOST:PORT,HOST:PORT. */
struct token_request {
    enum token_kind kind;
    uint8_t key[ED25519_BYTES]; /* TOKEN_CLIENT: the public half of the new credential. */
    /* TOKEN_CLIENT: the host name, after which the credential is named. TOKEN_NODE: an address to which the cluster
     * connects to show that the port is open, or "". */
    char host[ADDR_BYTES_MAX];
};
/* The result borrows from `room`, which the caller releases. */
struct kv_request token_request_encode(const struct token_request *r, struct buf *room);
bool token_request_decode(const struct kv_request *q, struct token_request *ret_r);

/* Decides the request of the peer that has proven `token_key`. `keys` is the node's key file. A client's credential is
 * added to the list, unless it is there. Returns NULL, or the sentence of a refusal. */
const char *token_list_grant(struct access_list *list, const struct key_text *keys, struct token_time now,
                             const uint8_t token_key[ED25519_BYTES], const struct token_request *r);

#endif
