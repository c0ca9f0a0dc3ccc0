/* What each mount's own key may do: the list of these keys, and the check that each message of such a mount has to pass.
 *
 * The list is a file of the cluster, ACCESS_FILE, which programs on a mount do not see (node/list_guard.h). It has one key a line:
 *
 *     [cluster=HEX]
 *     NAME read|write|admin PATH key=HEX [max=BYTES] [once until=SECONDS]
 *
 * `cluster`, the first line after a renewal, is the public half of the only cluster key that is still valid: nodes forget the one before.
 * PATH is a directory, or / for all. `max`: the key can write no more when PATH has so many bytes (quota.h). `once` is an invite: the key may only be
 * exchanged for another one, and only until the logged time of the file's shard is `until`: so no clock is needed. Nodes and mounts that have the
 * cluster's key are not in the list: they may do everything. */
#ifndef RGKV_AUTH_ACCESS_H
#define RGKV_AUTH_ACCESS_H

#include "node/list_guard.h"
#include "tls/key.h"
#include "wire/msg.h"

#define ACCESS_FILE KEY_LIST_FILE
#define ACCESS_NAME_BYTES_MAX 64u
#define ACCESS_LINES_MAX 500u
#define ACCESS_INVITE_S 3600u
#define ACCESS_REDEEM                                                                                                  \
    "rgkvfs.redeem" /* the attribute of ACCESS_FILE that an invite may set: to the public half of the new key */

#define ACCESS_QUOTA                                                                                                   \
    "rgkvfs.quota" /* the attribute of its directory by which a mount learns of its bound: le64 max, le64 used. NO_DATA: it has none */

enum access_right { ACCESS_READ = 1, ACCESS_WRITE, ACCESS_ADMIN };
struct access_line {
    char name[ACCESS_NAME_BYTES_MAX + 1];
    enum access_right right;
    char path[KEY_BYTES_MAX + 1]; /* "": all */
    uint8_t key[ED25519_BYTES];
    bool once;
    uint64_t until_s;   /* once */
    uint64_t max_bytes; /* 0: no bound */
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
/* `NAME RIGHT [PATH] [max=BYTES]`, as people write it; the key is left as it is. */
MUST_USE enum rgkv_err access_parse_invite(struct bytes text, struct access_line *ret_l, struct buf *why);
void access_print(const struct access_list *l, struct buf *out);

struct access_line *access_by_key(const struct access_list *l,
                                  const uint8_t key[ED25519_BYTES]); /* NULL: it is not there */
struct access_line *access_by_name(const struct access_list *l, const char *name);
void access_add(struct access_list *l, const struct access_line *line);
void access_remove(struct access_list *l, struct access_line *line);

/* The three requests of a change: the first one makes the file if there is none, and its answer has the shard's time of now; then it is read, and written
 * unless another node has changed it (VERSION: begin again). */
struct kv_request access_touch(void);
struct kv_request access_get(void);
struct kv_request access_put(struct bytes text, uint64_t version);

/* Replaces the key of an invite by its successor. Returns NULL, or the sentence that says why not. */
const char *access_exchange(struct access_list *l, const uint8_t invite[ED25519_BYTES],
                            const uint8_t successor[ED25519_BYTES], uint64_t now_s);

/* A key that is a number (kv/kv.h). */
#define ACCESS_NUMBER_BYTES 18u
struct bytes access_number_key(uint64_t ino, char room[static ACCESS_NUMBER_BYTES]);

/* What a node knows about a mount besides its line. */
struct access_scope {
    uint64_t client; /* From its HELLO. */
    bool numbers;    /* The state machine confines requests to `dir`, so they may name files by number. */
    uint64_t dir;    /* Number of the key's directory (key_dir.h). 0: the key is for all, or only its path is known. */
    uint64_t list;   /* Number of ACCESS_FILE. */
};
/* May a mount with this line send this message? All that is not allowed by name is refused. */
bool access_allows(const struct access_line *l, const struct access_scope *s, const struct msg *m);
/* Confines an allowed request to the key's directory. A path below the line's path becomes one below the directory's number, and borrows from
 * `room`, which the caller releases. */
void access_narrow(const struct access_line *l, const struct access_scope *s, struct kv_request *q,
                   struct buf room[static 2]);
/* Does the request need access_scope.numbers? */
bool access_by_number(const struct kv_request *q);
/* Does an invite ask for its exchange? */
bool access_redeems(const struct access_line *l, const struct msg *m);

#endif
