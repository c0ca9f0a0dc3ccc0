/* The rights of mounts with keys of their own: the list of these keys, and the check of each message of such a mount.
 *
 * The list is a file of the cluster, ACCESS_FILE, hidden from programs on a mount (node/core/list_guard.h).
 * Each line has one key:
 *
 *     [cluster=HEX]
 *     NAME read|write|admin PATH key=HEX [max=BYTES] [once until=SECONDS]
 *
 * `cluster`, the first line after a renewal, is the only cluster public key that is still valid: nodes drop the
 * previous one. PATH is a directory, or / for all. `max` limits the bytes that the key may store in PATH (quota.h).
 * `once` marks an invite, which can only be exchanged for another key. It expires when the logged time of the file's
 * shard passes `until`, so no local clock is needed. Nodes and mounts that have the cluster's key are not in the list:
 * they may do everything. */
#ifndef RGKV_AUTH_ACCESS_H
#define RGKV_AUTH_ACCESS_H

#include "kv/usage/names.h"
#include "node/core/list_guard.h"
#include "tls/key.h"
#include "wire/msg.h"

#define ACCESS_FILE KEY_LIST_FILE
#define ACCESS_NAME_BYTES_MAX 64u
#define ACCESS_LINES_MAX 500u
#define ACCESS_INVITE_S 3600u
/* The extended attribute of ACCESS_FILE that an invite may set. Its value is the new public key. */
#define ACCESS_REDEEM "rgkvfs.redeem"
/* The names of tokens begin with one of these (token_list.h). */
#define ACCESS_NODE_TOKEN "token:node:"
#define ACCESS_CLIENT_TOKEN "token:client:"
/* The advice in each error of an invite that a reusable credential would avoid. */
#define ACCESS_REUSABLE_ADVICE "for a copyable or read-only key file, add the word reusable to rgkvfs invite"

enum access_right { ACCESS_READ = 1, ACCESS_WRITE, ACCESS_ADMIN };
struct access_line {
    char name[ACCESS_NAME_BYTES_MAX + 1];
    enum access_right right;
    char path[KEY_BYTES_MAX + 1]; /* directory; "": all files */
    uint8_t key[ED25519_BYTES];
    bool once;
    uint64_t until_s;   /* expiry of an invite */
    uint64_t max_bytes; /* 0: no limit */
};
struct access_list {
    bool has_cluster;
    uint8_t cluster[ED25519_BYTES];
    unsigned n;
    struct access_line *lines;
};
void access_release(struct access_list *l);
/* INVALID with a sentence that names the line; *ret_l is then empty. */
MUST_USE enum rgkv_err access_parse(struct bytes text, struct access_list *ret_l, struct buf *why);
/* Parses `NAME RIGHT [PATH] [max=BYTES]`, as an administrator writes it. The caller sets the key. */
MUST_USE enum rgkv_err access_parse_invite(struct bytes text, struct access_line *ret_l, struct buf *why);
void access_print(const struct access_list *l, struct buf *out);

struct access_line *access_by_key(const struct access_list *l,
                                  const uint8_t key[ED25519_BYTES]); /* NULL: it is not there */
struct access_line *access_by_name(const struct access_list *l, const char *name);
bool access_is_token(const struct access_line *l);
void access_add(struct access_list *l, const struct access_line *line);
void access_remove(struct access_list *l, struct access_line *line);

/* The three requests that change the list. access_touch creates a missing file, and its reply has the shard's current
 * time. access_get reads the list. access_put writes it, or fails with VERSION if it has changed meanwhile; the caller
 * then starts again. */
struct kv_request access_touch(void);
struct kv_request access_get(void);
struct kv_request access_put(struct bytes text, uint64_t version);
struct kv_request access_redeem(const uint8_t successor[ED25519_BYTES]); /* An invite's request. It borrows the key. */

/* Replaces the key of an invite by its successor. Returns NULL, or the sentence that says why not. */
const char *access_exchange(struct access_list *l, const uint8_t invite[ED25519_BYTES],
                            const uint8_t successor[ED25519_BYTES], uint64_t now_s);

/* Writes the key that names a file by its inode number (kv/kv.h). */
#define ACCESS_NUMBER_BYTES 18u
struct bytes access_number_key(uint64_t ino, char room[static ACCESS_NUMBER_BYTES]);

/* What a node knows about a mount besides its line. */
struct access_scope {
    uint64_t client; /* From its HELLO. */
    bool numbers;    /* The state machine confines requests to `dir`, so they may name files by number. */
    uint64_t dir;    /* Number of the key's directory (key_dir.h). 0: the key is for all, or only its path is known. */
    uint64_t list;   /* Number of ACCESS_FILE. */
};
/* True if a mount with this line may send this message. Everything that is not explicitly allowed is refused. */
bool access_allows(const struct access_line *l, const struct access_scope *s, const struct msg *m);
/* The number of the first line of a KV_TXN that would be refused as an ordinary request, or 0. */
uint32_t access_refused_line(const struct access_line *l, const struct access_scope *s, const struct kv_request *q);
/* Confines an allowed request to the key's directory. A path below the line's path becomes a path below the directory's
 * number. The request then borrows from `room`, which the caller releases. */
void access_narrow(const struct access_line *l, const struct access_scope *s, struct kv_request *q,
                   struct buf room[static 2]);
/* True if the request needs access_scope.numbers. */
bool access_by_number(const struct kv_request *q);
/* True if the request concerns lock sessions or read leases, and names no file. It needs only access_scope.client and
 * is not confined, so a mount can release its locks even if its directory is gone. */
bool access_names_sessions(const struct kv_request *q);
bool access_is_exchange(const struct msg *m); /* From whomever it comes. */
/* True if the message is an invite's request for its exchange. */
bool access_redeems(const struct access_line *l, const struct msg *m);

#endif
