/* A token lets new machines into a cluster. Its text is "rgkv1-" and the base64 of:
 *
 *     u8 kind · the cluster's public key · the password · HOST:PORT,HOST:PORT · 4 bytes of the SHA-256 of all that
 *
 * The password is a private key, as that of an invite is. So it is never sent: TLS 1.3 first checks the node against
 * the cluster's public key, and then proves the password by a signature. token_list.h has the cluster's side. */
#ifndef RGKV_AUTH_TOKEN_H
#define RGKV_AUTH_TOKEN_H

#include "auth/addr_text.h"
#include "tls/key.h"

#define TOKEN_PREFIX "rgkv1-"
#define TOKEN_TEXT_BYTES_MAX 1024u

enum token_kind { TOKEN_NODE = 1, TOKEN_CLIENT }; /* A token for nodes serves clients, too. */

struct token {
    enum token_kind kind; /* It only improves messages: the cluster's list decides. */
    uint8_t pin[ED25519_BYTES];
    struct key_secret password;
    struct addr_list nodes; /* At least one. */
};

void token_print(const struct token *t, struct buf *out);
/* Accepts the forms of secret_line(), and ignores white space. INVALID, with a sentence that does not quote the
 * text. */
MUST_USE enum rgkv_err token_parse(struct bytes text, struct token *ret_t, struct buf *why);

#endif
