/* The keys of a node:
 *
 *     DATA/key      its own, and its cluster's. A node whose data directory has none is open: it belongs to a cluster of before there were keys, or
 *                   was started with --insecure. With --key it gets one; with --insecure, too, it accepts peers with and without keys meanwhile
 *     the shared    one file for all nodes and mounts of a cluster (auth/key_file.h). The first node that finds none makes it. A blank node follows
 *                   it, whoever replaces it; a node that belongs to a cluster takes from there only what renews its own cluster's key
 *
 * While the key is renewed a node has both; it forgets the one before when the cluster's list says so (auth/access.h). */
#ifndef RGKV_RGKVD_KEYS_H
#define RGKV_RGKVD_KEYS_H

#include "net/conn.h"
#include "auth/key_file.h"
#include "rgkvd/options.h"

struct keys {
    char own[KEY_PATH_BYTES], shared[KEY_PATH_BYTES];
    struct key_text text; /* of DATA/key */
    uint64_t odd_id;      /* of a node that is older than its key; 0: it is not */
    bool follows;         /* the shared file counts, though the node belongs to a cluster: that gets its keys now */
    struct {
        uint64_t what, until_us;
    } told[8];
};

/* *ret_i NULL: an open node. Fills in the id of a blank manifest. Errors as of key_file_read, and CONFLICT: --insecure and a key; with a sentence. */
MUST_USE enum rgkv_err keys_open(struct keys *k, const struct options *o, struct manifest *m,
                                 struct tls_identity **ret_i, struct buf *why);
/* The shared file is there, but this user may not read it: only the service's start step, which runs as root, can give the node another key. */
bool keys_out_of_reach(const struct keys *k);
/* Now and then: has the shared file another key now that this node should take? NULL: no. `why` gets a line for the log, either way perhaps. */
struct tls_identity *keys_again(struct keys *k, bool blank, struct buf *why);
/* The renewal is over: the key before is forgotten, in the shared file as well if it can be written. NULL: the disk does not take it, so it was not. */
struct tls_identity *keys_renewed(struct keys *k, struct buf *why);
/* A sentence about a peer's key, once a minute for each; else nothing. */
void keys_explain(struct keys *k, const char *addr, enum conn_trouble what, bool blank, uint64_t now_us,
                  struct buf *out);

#endif
