#include "net/client_key.h"

#include <stdio.h>
#include <unistd.h>

#include "ctrl/metric.h"
#include "auth/access.h"
#include "auth/renewal.h"
#include "net/addr.h"

void client_key_init(struct client_key *k, const char *path)
{
    *k = (struct client_key){.named = path != NULL};
    if (path)
        snprintf(k->path, sizeof(k->path), "%s", path);
    else
        key_file_default(k->path);
}

void client_key_release(struct client_key *k)
{
    tls_identity_unref(k->identity);
    buf_release(&k->trouble);
    refusals_release(&k->refusals);
    key_text_forget(&k->text);
}

/* ---- the mount's identity ---- */

static void set_trouble(struct client_key *k, struct buf *sentence)
{
    buf_put_u8(sentence, 0);
    buf_release(&k->trouble);
    k->trouble = *sentence;
}

/* Reads the key file, and applies a renewal of the cluster's key that could not be stored in it. */
static enum rgkv_err read_file(const struct client_key *k, struct key_text *ret_t, struct buf *why)
{
    enum rgkv_err err = key_file_read(k->path, ret_t, why);
    if (!err && k->is_repinned && memcmp(ret_t->pin, k->repinned.from, ED25519_BYTES) == 0)
        memcpy(ret_t->pin, k->repinned.to, ED25519_BYTES);
    return err;
}

static bool is_adopted(const struct client_key *k, const struct key_text *t)
{
    return k->identity && memcmp(t, &k->text, sizeof(*t)) == 0;
}

/* A mount with the cluster's key needs no lasting key of its own: it makes a new one here. */
static void adopt(struct client_key *k, const struct key_text *now)
{
    struct key_secret own;
    if (is_adopted(k, now))
        return;
    tls_identity_unref(k->identity);
    refusals_release(&k->refusals); /* They were about the previous key. */
    k->accepted_by[0] = 0;
    key_new(&own);
    k->identity = !now->has_cluster ? tls_identity_of_mount(now->pin, &now->own)
                  : now->has_before ? tls_identity_renewing(&now->cluster, &now->before, &own, 0)
                                    : tls_identity_new(&now->cluster, &own, 0);
    k->text = *now;
    key_forget(&own);
}

enum rgkv_err client_key_pin(const struct client_key *k, uint8_t ret_pin[ED25519_BYTES], struct buf *why)
{
    struct key_text t;
    enum rgkv_err err = read_file(k, &t, why);
    if (err)
        return err;
    if (t.has_cluster)
        key_public(&t.cluster, ret_pin);
    else
        memcpy(ret_pin, t.pin, ED25519_BYTES);
    key_text_forget(&t);
    return RGKV_OK;
}

bool client_key_is_replaced(const struct client_key *k)
{
    struct key_text now;
    struct buf why = {0};
    bool differs = !read_file(k, &now, &why) && (k->refusals.unreadable || !is_adopted(k, &now));
    key_text_forget(&now);
    buf_release(&why);
    return differs;
}

static bool identity(void *arg, struct tls_identity **ret_i)
{
    struct client_key *k = arg;
    struct key_text now;
    struct buf why = {0};
    enum rgkv_err err = read_file(k, &now, &why);
    bool needless = err == RGKV_NOT_FOUND && !k->named && !k->keyed;
    k->refusals.unreadable = err && !needless;
    if (needless) {
        buf_release(&why);
        return true;
    }
    if (err) {
        set_trouble(k, &why);
        return false;
    }
    adopt(k, &now);
    buf_release(&why);
    *ret_i = k->identity;
    return true;
}

static bool is_credential(const struct key_text *t) { return t->has_own && !t->has_cluster; }

/* True if the file exists, and an option or RGKVFS_KEY has asked for it. */
static bool is_requested(const struct client_key *k)
{
    char unused[KEY_PATH_BYTES];
    return k->named ? !access(k->path, F_OK) : key_file_from_variable(unused) && !access(k->path, R_OK);
}

/* A mount must not gain rights because its file was removed, or because the named file cannot be used. */
static bool file_has_credential(const struct client_key *k)
{
    struct key_text now;
    struct buf why = {0};
    enum rgkv_err err = key_file_read(k->path, &now, &why);
    bool has = !err ? is_credential(&now) : is_credential(&k->text) || is_requested(k);
    key_text_forget(&now);
    buf_release(&why);
    return has;
}

static bool has_credential(void *arg) { return file_has_credential(arg); }

static bool misses_key(void *arg)
{
    const struct client_key *k = arg;
    return (k->named || k->keyed) && access(k->path, F_OK) != 0 && errno == ENOENT;
}

static bool needs_proof(void *arg, const char *addr)
{
    const struct client_key *k = arg;
    return k->distrusts_forwarders || (k->keyed && !addr_names_loopback(addr));
}

/* Nodes of any user admit root without a key. A mount that knows of a secret distrusts other users, because they can
 * listen on the port of a node that is down. So root keeps trusting only the user with whom it began. */
static bool trusts_user(void *arg, uid_t user)
{
    struct client_key *k = arg;
    if (geteuid() != 0 || k->named || k->identity)
        return false;
    if (!k->keyed)
        k->node_user = user;
    return k->keyed && user == k->node_user && misses_key(k);
}

const struct conns_handshake client_key_handshake = {.identity = identity,
                                                     .needs_proof = needs_proof,
                                                     .has_credential = has_credential,
                                                     .misses_key = misses_key,
                                                     .trusts_user = trusts_user};

/* ---- an upgrade in place ---- */

static void note_accepted(struct client_key *k)
{
    k->has_accepted = true;
    key_public(k->text.has_cluster ? &k->text.cluster : &k->text.own, k->accepted);
}

static bool is_accepted(const struct client_key *k, const struct key_secret *secret)
{
    uint8_t public_half[ED25519_BYTES];
    key_public(secret, public_half);
    return memcmp(public_half, k->accepted, ED25519_BYTES) == 0;
}

static bool continues_accepted(const struct client_key *k, const struct key_text *t)
{
    return is_accepted(k, t->has_cluster ? &t->cluster : &t->own) || (t->has_before && is_accepted(k, &t->before)) ||
           (t->has_replaces && memcmp(t->replaces, k->accepted, ED25519_BYTES) == 0);
}

static bool file_is_unchanged(const struct client_key *k, struct buf *why)
{
    struct key_text now;
    if (!k->identity && !file_has_credential(k)) /* The nodes admit this mount without a key. */
        return true;
    if (key_file_read(k->path, &now, why))
        return false;
    bool same = k->identity && (!k->has_accepted || continues_accepted(k, &now));
    key_text_forget(&now);
    if (!same)
        buf_printf(why, "%s has another secret or credential than the mount uses: put the old file back, or remount",
                   k->path);
    return same;
}

static void archive_repinned(struct archive *a, struct client_key *k)
{
    struct bytes both = bytes_of(&k->repinned, k->is_repinned ? sizeof(k->repinned) : 0);
    both = archive_bytes(a, ARCHIVE_OPTIONAL + 1, both);
    k->is_repinned = both.len == sizeof(k->repinned);
    if (k->is_repinned)
        memmove(&k->repinned, both.data, both.len);
}

void client_key_archive(struct archive *a, struct client_key *k)
{
    struct tls_identity *loaded = NULL;
    struct buf why = {0};
    buf_printf(&why, "the key file is unfit: ");
    if (!archive_is_loading(a) && !file_is_unchanged(k, &why))
        archive_fail(a, buf_string(&why));
    buf_release(&why);
    archive_text(a, 1, k->path, sizeof(k->path));
    ARCHIVE_NUMBER(a, 2, k->named);
    ARCHIVE_NUMBER(a, 3, k->keyed);
    archive_repinned(a, k);
    if (archive_number(a, 4, k->identity != NULL) && archive_is_loading(a))
        archive_check(a, identity(k, &loaded) && loaded, "the mount's key file cannot be read any more");
    ARCHIVE_NUMBER(a, 5, k->node_user);
    archive_number(a, ARCHIVE_OPTIONAL,
                   true); /* Without this tag, release 0.16.0 would trust the next user it meets. */
    if (loaded && k->keyed)
        note_accepted(k);
}

/* ---- messages from nodes ---- */

/* Stores the cluster's new public key in the file, or in memory if the file is read-only. The mount's own key stays. */
static void take_successor(struct client_key *k, const uint8_t *pin)
{
    struct key_text t;
    struct buf why = {0};
    if (!key_file_read(k->path, &t, &why) && t.has_pin && memcmp(t.pin, pin, ED25519_BYTES) != 0) {
        memcpy(k->repinned.from, t.pin, ED25519_BYTES);
        memcpy(k->repinned.to, pin, ED25519_BYTES);
        memcpy(t.pin, pin, ED25519_BYTES);
        k->is_repinned = key_file_replace(k->path, &t, &why) != RGKV_OK;
        key_text_forget(&t);
    }
    buf_release(&why);
}

/* A node has dropped the previous key if its HELLO has our key's number without CTRL_KEY_RENEWS. */
static void note_renewal(struct client_key *k, const struct conn *c, const struct msg *hello)
{
    const uint8_t *successor = conn_successor(c);
    struct buf why = {0};
    if (successor && k->text.has_pin)
        take_successor(k, successor);
    else if (k->text.has_before && hello->hello.client == (tls_identity_cluster(k->identity) & CTRL_KEY_MASK) &&
             renewal_end(k->path, &why))
        set_trouble(k, &why);
    buf_release(&why);
}

/* A node that rejects our key sends neither its node id nor its cluster id. */
void client_key_received(struct client_key *k, const char *addr, const struct conn *c, const struct msg *m)
{
    struct buf why = {0};
    if (m->kind == MSG_HELLO && m->hello.node) {
        k->keyed |= m->hello.client != 0;
        if (k->identity && conn_node(c))
            note_accepted(k);
        buf_release(&k->trouble);
        refusals_accepted(&k->refusals, addr);
        if (m->hello.client)
            snprintf(k->accepted_by, sizeof(k->accepted_by), "%s", addr);
        note_renewal(k, c, m);
    } else if (m->kind == MSG_REFUSED && m->refused.err == RGKV_NOT_PERMITTED && !m->cluster) {
        if (k->text.once)
            buf_printf(&why,
                       "this cluster does not know the key: %s is an invite, which works once, and was used, replaced "
                       "or removed. Invite again; " ACCESS_REUSABLE_ADVICE,
                       k->path);
        else
            buf_printf(&why, "%s", m->refused.why);
        set_trouble(k, &why);
        refusals_add(&k->refusals, addr);
        /* An invite leaves the list during its exchange, whose reply may still come from another node. */
        k->refusals.revoked |= k->keyed && is_credential(&k->text) && !k->text.once;
    }
}

bool client_key_trouble(struct client_key *k, const char *addr, enum conn_trouble what)
{
    struct buf sentence = {0};
    bool meant = k->named || addr_listed(k->text.at, k->text.n_at, addr);
    bool may_lack_keys = what == CONN_LOCAL_SPEAKS_CLEAR || (!meant && (!k->keyed || what == CONN_LOCAL_OTHER_KEY));
    if (may_lack_keys && what != CONN_OLD_RELEASE)
        return true;
    bool other_key = what == CONN_OTHER_KEY || what == CONN_LOCAL_OTHER_KEY;
    if (!strcmp(k->accepted_by, addr))
        k->accepted_by[0] = 0;
    if (what == CONN_OLD_RELEASE)
        buf_printf(&sentence, CONN_OLD_RELEASE_SENTENCE(addr));
    else if (other_key && k->accepted_by[0])
        buf_printf(&sentence,
                   "%s has another cluster key than %s, which %s accepts: copy the key file of the majority to each "
                   "machine that has another",
                   addr, k->path, k->accepted_by);
    else if (other_key && is_credential(&k->text))
        buf_printf(&sentence,
                   "%s has another cluster key than %s: if the cluster secret was replaced, get a new credential from "
                   "rgkvfs invite",
                   addr, k->path);
    else if (other_key)
        buf_printf(&sentence,
                   "%s has another cluster key than %s: copy the key file of one of its nodes, and give -o key=FILE",
                   addr, k->path);
    else
        buf_printf(&sentence, "%s speaks in clear text, but %s is a key for it: is it the node that you mean?", addr,
                   k->path);
    set_trouble(k, &sentence);
    refusals_add(&k->refusals, addr);
    return false;
}
