#include "fuse/mount/store_choice.h"

#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/quote.h"
#include "fuse/host/cluster.h"
#include "fuse/host/files.h"
#include "fuse/host/private_store.h"
#include "fuse/mount/config.h"
#include "fuse/mount/embedded.h"

struct choice {
    bool has_cluster; /* The machine belongs to a cluster. `cluster` may still lack its addresses. */
    struct target cluster;
    char store[PRIVATE_STORE_PATH_BYTES];
};

/* ---- the machine's cluster ---- */

static bool is_forbidden(const char *path) { return access(path, R_OK) && errno == EACCES; }

/* A purged machine and a client with only fstab lines have no settings, but their key file may name the controllers. */
static void add_addrs_of_key(struct target *t)
{
    struct key_text key = {0};
    struct buf unused = {0};
    if (!key_file_read(SETUP_KEY_FILE, &key, &unused)) {
        t->n = key.n_at;
        memcpy(t->addrs, key.at, key.n_at * sizeof *key.at);
    }
    key_text_forget(&key);
    buf_release(&unused);
}

/* Reading the machine's settings exports their RGKVFS_KEY. That key is the cluster's, so it must not become the default
 * of a private store, or hide this user's own key. */
static void find_target(struct target *ret_t)
{
    bool had_variable = getenv("RGKVFS_KEY");
    target_find(ret_t);
    const char *exported = had_variable ? NULL : getenv("RGKVFS_KEY");
    if (!exported)
        return;
    if (!ret_t->key[0])
        (void)snprintf(ret_t->key, sizeof ret_t->key, "%s", exported);
    (void)unsetenv("RGKVFS_KEY");
}

/* Any program may listen on the nodes' port, so a listener alone does not show a cluster. */
static void find_cluster(struct choice *ch)
{
    struct target *t = &ch->cluster;
    find_target(t);
    ch->has_cluster = t->is_configured || !access(SETUP_KEY_FILE, F_OK) || (t->n && is_forbidden(SETUP_KEY_FILE));
    if (ch->has_cluster && (!t->is_configured || !t->n))
        add_addrs_of_key(t);
}

/* True if the machine's key is closed to this user, who has no other key. A missing key is not this case: the cluster
 * may need none, and otherwise refuses the mount. */
static bool lacks_key(const struct target *t, const struct options *o)
{
    char own[KEY_PATH_BYTES];
    key_file_default(own);
    return !o->key[0] && access(own, R_OK) && is_forbidden(t->key[0] ? t->key : SETUP_KEY_FILE);
}

static enum rgkv_err use_cluster(const struct target *t, struct options *o, struct buf *why)
{
    if (!t->n)
        return FAILURE(why, RGKV_INVALID,
                       "no controllers are given, but this machine has " SETUP_KEY_FILE " of a cluster. Give "
                       "HOST,HOST,HOST before the mount point, or the word none for a private store");
    memcpy(o->controllers, t->addrs, sizeof t->addrs);
    o->n_controllers = t->n;
    o->embedded = false;
    if (!o->key[0] && !is_forbidden(t->key))
        (void)snprintf(o->key, sizeof o->key, "%s", t->key);
    return RGKV_OK;
}

/* ---- the private store ---- */

/* Looks the volume up in the private store: at the node of the mount that uses the store, or else at a node that runs
 * only for this question. NOT_FOUND: the store has no such volume. */
static enum rgkv_err look_up_privately(const struct options *given, struct buf *why)
{
    struct options o = *given;
    struct embedded e = {0};
    struct addr_list node = {0};
    struct cluster c = {0};
    o.key[0] = '\0';
    enum rgkv_err err = embedded_start(&o, &e, why);
    bool borrows = err == RGKV_CONFLICT && embedded_borrow(&o);
    if (err && !borrows)
        return RGKV_IO;
    const char *key = borrows ? o.key : e.key;
    addr_list_add(&node, borrows ? o.controllers[0] : e.addr);
    err = cluster_open(&c, &node, access(key, F_OK) ? NULL : key, why) ? RGKV_IO : RGKV_OK;
    if (!err)
        err = cluster_ask_kv(&c, (struct kv_request){.op = KV_STAT, .key = bytes_str(o.volume)}, why);
    cluster_close(&c);
    embedded_stop(&e);
    if (!borrows)
        close(e.lock);
    return err;
}

/* Refuses a volume for which the user may mean the private store instead of the cluster. A store that cannot be
 * examined may have the volume, so that is an error, too. */
static enum rgkv_err check_cluster_is_meant(const struct choice *ch, const struct options *o, struct buf *why)
{
    struct buf cause = {0};
    if (lacks_key(&ch->cluster, o))
        return FAILURE(why, RGKV_INVALID,
                       "this machine belongs to a cluster, but this user cannot read the cluster's key. For the "
                       "cluster's volume, mount as root or give -o key=FILE. For a private store, give the word none "
                       "before the mount point");
    if (!private_store_exists(ch->store) || private_store_is_taken_over(ch->store))
        return RGKV_OK;
    enum rgkv_err err = look_up_privately(o, &cause);
    if (!err)
        buf_printf(why, "this machine belongs to a cluster, but the private store %s has a volume %s", ch->store,
                   o->volume);
    else if (err != RGKV_NOT_FOUND)
        buf_printf(why, "the private store %s may have this volume, but cannot be examined (%s)", ch->store,
                   buf_string(&cause));
    buf_release(&cause);
    if (err == RGKV_NOT_FOUND)
        return RGKV_OK;
    buf_printf(why, ". Before the mount point, or in RGKVFS_CONTROLLERS, give HOST,HOST,HOST for the cluster's volume, "
                    "or the word none for the private one");
    return err ? err : RGKV_INVALID;
}

static void print_place(const struct choice *ch, const struct options *o)
{
    struct addr_list controllers = {0};
    struct buf line = {0}, safe = {0};
    addr_list_add_all(&controllers, ch->cluster.addrs, ch->cluster.n);
    buf_printf(&line, "the files of %s are", o->mountpoint);
    buf_printf(&line, " in the private store %s, on this machine alone, and not in its cluster%s", ch->store,
               controllers.n ? " at " : "");
    addr_list_print(&controllers, &line);
    quote_text(&safe, buf_bytes(&line));
    (void)fprintf(stderr, "rgkvfs: %s\n", buf_string(&safe));
    buf_release(&line);
    buf_release(&safe);
}

enum rgkv_err store_choose(struct config *c, struct options *o, struct buf *why)
{
    struct choice ch = {0};
    private_store_path(o->data_dir, ch.store);
    find_cluster(&ch);
    if (ch.has_cluster && o->volume[0] && !o->data_dir[0] && !o->source_is_none) {
        enum rgkv_err err = check_cluster_is_meant(&ch, o, why);
        return err ? err : use_cluster(&ch.cluster, o, why);
    }
    if (private_store_check(c, o, private_store_exists(ch.store), why))
        return RGKV_INVALID;
    if (ch.has_cluster && (!c->first_path || o->data_dir[0]))
        print_place(&ch, o);
    else
        config_note_private_store(c);
    return RGKV_OK;
}
