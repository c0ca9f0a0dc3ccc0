/* The keys of a node are in two files.
 *
 * DATA/key has the node's key and the cluster's. A node without this file uses no encryption: its cluster was created
 * without keys, or it was started with --insecure. --key creates the file. With both options the node accepts peers
 * with and without keys.
 *
 * The shared file serves all nodes and mounts of a cluster (auth/key_file.h). The first node that finds none creates
 * it. A blank node adopts any key in that file. A member of a cluster adopts only a renewal of its cluster's key.
 *
 * During a renewal a node has both keys. It drops the previous one when the list of keys says so (auth/access.h). */
#ifndef RGKV_RGKVD_KEYS_H
#define RGKV_RGKVD_KEYS_H

#include "net/conn.h"
#include "auth/key_file.h"
#include "rgkvd/dissent.h"
#include "rgkvd/options.h"

struct keys {
    char own[KEY_PATH_BYTES], shared[KEY_PATH_BYTES];
    struct key_text text; /* content of DATA/key */
    uint64_t odd_id;      /* id of a node that is older than its key, else 0 */
    bool follows;         /* the cluster is getting its keys, so this member adopts any key in the shared file */
    struct {
        uint64_t what, until_us;
    } logged[8]; /* recent messages of keys_explain */
};

/* Loads or creates the keys, and sets the node id of a blank manifest. *ret_i is NULL for a node without encryption.
 * Errors, each with a sentence: those of key_file_read; CONFLICT if an encrypted cluster's node has --insecure or lacks
 * its key. */
MUST_USE enum rgkv_err keys_open(struct keys *k, const struct options *o, struct manifest *m,
                                 struct tls_identity **ret_i, struct buf *why);
/* True if this user may not read the shared file. Then only the service's start step, which runs as root, can give the
 * node another key. */
bool keys_out_of_reach(const struct keys *k);
/* Called periodically. Returns a new identity if the shared file has a key that this node should adopt, else NULL. In
 * both cases `why` may get a line for the log. */
struct tls_identity *keys_again(struct keys *k, bool blank, struct buf *why);
/* Ends the renewal: drops the previous key, also from the shared file if that is writable. NULL: DATA/key cannot be
 * written, and nothing has changed. */
struct tls_identity *keys_renewed(struct keys *k, struct buf *why);
/* Appends a sentence about a peer's key to `out`, at most once a minute for each peer and problem. */
void keys_explain(struct keys *k, const char *addr, enum conn_trouble what, bool blank, uint64_t now_us,
                  struct buf *out);
/* The same for a blank node that meets another cluster secret: the sentence names the machine to correct. */
void keys_explain_dissent(struct keys *k, const char *addr, enum dissent_verdict verdict, uint64_t now_us,
                          struct buf *out);

#endif
