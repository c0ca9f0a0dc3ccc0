#include "rgkvd/keys.h"

#include <stdio.h>
#include <unistd.h>

#include "auth/renewal.h"
#include "ctrl/status/last_words.h"
#include "rgkvd/datadir.h"

#define LOG_INTERVAL_US (60u * 1000000u)

static struct tls_identity *identity_of(const struct keys *k)
{
    const struct key_text *t = &k->text;
    return t->has_before ? tls_identity_renewing(&t->cluster, &t->before, &t->node, k->odd_id)
                         : tls_identity_new(&t->cluster, &t->node, k->odd_id);
}

static uint64_t id_of(const struct key_secret *k)
{
    uint8_t public_key[ED25519_BYTES];
    key_public(k, public_key);
    return key_id(public_key);
}

/* ---- the shared file ---- */

/* If several nodes start at once, one creates the file and the others read it. If the file cannot be written, the data
 * directory has the only copy of the key. */
static enum rgkv_err make_shared(struct keys *k, const struct options *o, struct buf *why)
{
    struct key_text t = {.has_cluster = true, .n_at = o->n_controllers};
    memcpy(t.at, o->controllers, sizeof(t.at));
    key_new(&t.cluster);
    enum rgkv_err err = key_file_make(k->shared, &t, why);
    if (err == RGKV_EXISTS) {
        buf_clear(why);
        return key_file_read(k->shared, &k->text, why);
    }
    if (!err || !o->key) {
        buf_clear(why);
        k->text = t;
        err = RGKV_OK;
    }
    key_forget(&t.cluster);
    return err;
}

/* A node key in the shared file belongs to another node, and is ignored. */
static enum rgkv_err take_shared(struct keys *k, const struct options *o, struct buf *why)
{
    struct key_text mine = k->text;
    enum rgkv_err err = key_file_read(k->shared, &k->text, why);
    if (err == RGKV_NOT_FOUND) {
        buf_clear(why);
        err = mine.has_cluster ? RGKV_OK : make_shared(k, o, why);
    }
    k->text.node = mine.node;
    k->text.has_node = true;
    return err;
}

/* ---- the cluster's key is renewed ---- */

static bool same_key(const struct key_secret *a, const struct key_secret *b) { return memcmp(a, b, sizeof(*a)) == 0; }

/* Does the file's key replace ours? The file names the key that it replaces. */
static bool renews(const struct keys *k, const struct key_text *shared)
{
    uint8_t public_key[ED25519_BYTES];
    if (!shared->has_cluster || !k->text.has_cluster || same_key(&shared->cluster, &k->text.cluster))
        return false;
    key_public(&k->text.cluster, public_key);
    return (shared->has_before && same_key(&shared->before, &k->text.cluster)) ||
           (shared->has_replaces && memcmp(shared->replaces, public_key, sizeof(public_key)) == 0);
}

/* A key is used only after the data directory has stored it. */
static bool adopt(struct keys *k, const struct key_text *now, struct buf *why)
{
    if (key_file_replace(k->own, now, why))
        return false;
    k->text = *now;
    return true;
}

/* The previous key stays valid even if the file says that the renewal is over, because peers may still use it. */
static bool take_renewal(struct keys *k, struct key_text *shared, struct buf *why)
{
    if (!renews(k, shared))
        return false;
    shared->before = k->text.cluster;
    shared->has_before = true;
    shared->has_replaces = false;
    shared->node = k->text.node;
    shared->has_node = true;
    return adopt(k, shared, why);
}

struct tls_identity *keys_renewed(struct keys *k, struct buf *why)
{
    struct key_text now = k->text;
    key_text_renewed(&now);
    bool done = adopt(k, &now, why);
    key_text_forget(&now);
    if (!done)
        return NULL;
    struct buf ignored = {0}; /* a service may not write the shared file, and need not */
    enum rgkv_err err = renewal_end(k->shared, &ignored);
    (void)err;
    buf_release(&ignored);
    buf_printf(why, "the cluster's key was renewed: the old one is not accepted any more");
    return identity_of(k);
}

/* ---- the beginning ---- */

/* A service's start step runs as root, so it may read a shared file that the running service cannot. */
static void check_renewal(struct keys *k)
{
    struct key_text shared;
    struct buf ignored = {0};
    if (!key_file_read(k->shared, &shared, &ignored))
        (void)take_renewal(k, &shared, &ignored);
    key_text_forget(&shared);
    buf_release(&ignored);
}

static enum rgkv_err make_own(struct keys *k, const struct options *o, struct buf *why)
{
    if (!k->text.has_node)
        key_new(&k->text.node);
    enum rgkv_err err = take_shared(k, o, why);
    return err ? err : key_file_replace(k->own, &k->text, why);
}

/* Nodes that began with a key have an even id (tls/key.h). */
static bool created_with_key(const struct manifest *m) { return m->node && !(m->node & 1); }

static enum rgkv_err check_contradictions(const struct options *o, const struct manifest *m, bool found,
                                          struct buf *why)
{
    if (created_with_key(m) && !found)
        buf_printf(why, "%s/key is missing, and the cluster is encrypted" LAST_WORDS_IDENTITY, o->data);
    else if (created_with_key(m) && o->insecure && !o->key)
        buf_printf(why, "%s belongs to a cluster that is encrypted: start the node without --insecure", o->data);
    return why->len ? RGKV_CONFLICT : RGKV_OK;
}

static enum rgkv_err begin_with_key(struct keys *k, const struct options *o, struct manifest *m, bool found,
                                    struct buf *why)
{
    k->follows = o->key && o->insecure;
    enum rgkv_err err = RGKV_OK;
    if (m->cluster && found && !k->follows)
        check_renewal(k);
    else
        err = make_own(k, o, why);
    if (!err && m->node == 0)
        m->node = id_of(&k->text.node);
    k->odd_id = m->node & 1 ? m->node : 0;
    return err;
}

static void find_files(struct keys *k, const struct options *o)
{
    int len = snprintf(k->own, sizeof(k->own), "%s/key", o->data);
    ASSERT(len > 0 && (unsigned)len < sizeof(k->own));
    if (o->key)
        snprintf(k->shared, sizeof(k->shared), "%s", o->key);
    else
        key_file_default(k->shared);
}

/* The file has no checksum, and is still valid text if it is cut at the end of a line. */
static enum rgkv_err read_own(struct keys *k, const struct manifest *m, struct buf *why)
{
    enum rgkv_err err = key_file_read(k->own, &k->text, why);
    if (!m->cluster || err == RGKV_NOT_FOUND)
        return err;
    if (!err && (!k->text.has_cluster || !k->text.has_node))
        err = FAILURE(why, RGKV_DAMAGED, "%s is damaged (it lacks a key)", k->own);
    if (err && err != RGKV_NOT_PERMITTED)
        buf_printf(why, LAST_WORDS_IDENTITY);
    return err;
}

enum rgkv_err keys_open(struct keys *k, const struct options *o, struct manifest *m, struct tls_identity **ret_i,
                        struct buf *why)
{
    *ret_i = NULL;
    find_files(k, o);
    enum rgkv_err err = read_own(k, m, why);
    bool found = !err;
    if (err && err != RGKV_NOT_FOUND)
        return err;
    buf_clear(why);
    if ((err = check_contradictions(o, m, found, why)))
        return err;
    if (o->insecure && !o->key) {
        unlink(k->own); /* the next start must not find the key of an abandoned switch to encryption */
        return RGKV_OK;
    }
    if (!found && !o->key && m->node)
        return RGKV_OK;
    err = begin_with_key(k, o, m, found, why);
    if (!err)
        *ret_i = identity_of(k);
    return err;
}

/* ---- changes of the shared file ---- */

bool keys_out_of_reach(const struct keys *k) { return access(k->shared, R_OK) != 0 && errno == EACCES; }

static bool take_other(struct keys *k, struct key_text *shared, struct buf *why)
{
    if (!shared->has_cluster || same_key(&shared->cluster, &k->text.cluster))
        return false;
    shared->node = k->text.node;
    shared->has_node = true;
    return adopt(k, shared, why);
}

struct tls_identity *keys_again(struct keys *k, bool blank, struct buf *why)
{
    struct key_text now;
    if (key_file_read(k->shared, &now, why)) {
        buf_clear(why); /* another process may be writing the file */
        return NULL;
    }
    bool taken = blank || k->follows ? take_other(k, &now, why) : take_renewal(k, &now, why);
    key_text_forget(&now);
    if (taken)
        buf_printf(why, "%s has another key now: this node takes it", k->shared);
    return taken ? identity_of(k) : NULL;
}

static bool logged_recently(struct keys *k, const char *addr, uint64_t topic, uint64_t now_us)
{
    uint64_t id = hash64_seeded(bytes_str(addr), topic);
    unsigned at = 0;
    for (unsigned i = 0; i < ARRAY_LEN(k->logged); i++) {
        if (k->logged[i].what == id && now_us < k->logged[i].until_us)
            return true;
        if (k->logged[i].until_us < k->logged[at].until_us)
            at = i;
    }
    k->logged[at].what = id;
    k->logged[at].until_us = now_us + LOG_INTERVAL_US;
    return false;
}

void keys_explain(struct keys *k, const char *addr, enum conn_trouble what, bool blank, uint64_t now_us,
                  struct buf *out)
{
    if (logged_recently(k, addr, what, now_us))
        return;
    if (what == CONN_OLD_RELEASE)
        buf_printf(out, CONN_OLD_RELEASE_SENTENCE(addr));
    else if (what == CONN_OTHER_KEY && (blank || k->follows))
        buf_printf(out,
                   "%s has another cluster key: copy its key file here, to %s, and this node goes on by itself. "
                   "If each machine has made its own, copy one of them to all others",
                   addr, k->shared);
    else if (what == CONN_OTHER_KEY)
        buf_printf(out,
                   "%s has another cluster key: if it is to be a node of this cluster, copy %s there; if the key was "
                   "renewed, copy its key file here",
                   addr, k->shared);
    else if (k->follows)
        buf_printf(out, "%s has no key yet: this node speaks with it in clear text", addr);
    else if (blank)
        buf_printf(out, "%s does not use encryption: to join a cluster without keys, add --insecure", addr);
    else
        buf_printf(out, "%s speaks in clear text and is refused: start it with --key FILE and without --insecure",
                   addr);
}

void keys_explain_dissent(struct keys *k, const char *addr, enum dissent_verdict verdict, uint64_t now_us,
                          struct buf *out)
{
    if (verdict == DISSENT_SELF)
        keys_explain(k, addr, CONN_OTHER_KEY, true, now_us, out);
    else if (verdict == DISSENT_WAIT || logged_recently(k, addr, (uint64_t)verdict << 8, now_us))
        return;
    else if (verdict == DISSENT_PEER)
        buf_printf(out, "%s has another cluster key than most controllers: copy %s from this machine to that one", addr,
                   k->shared);
    else
        buf_printf(
            out,
            "%s has another cluster key, and neither has a majority yet: copy %s from one machine to all others, "
            "and restart rgkvd on those",
            addr, k->shared);
}
