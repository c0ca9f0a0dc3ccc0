/* Finds the cluster and the key of a verb. A mount names both in its file mount/options. */
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/quote.h"
#include "fuse/cli/frame/find_mount.h"
#include "fuse/cli/frame/reply.h"
#include "fuse/cli/volume/verb.h"
#include "fuse/host/mount_table.h"
#include "fuse/host/target.h"
#include "fuse/plugin/attach/binds.h"
#include "fuse/plugin/attach/settings.h"
#include "net/remembered.h"

struct origin {
    struct net_client_options client; /* Only the controllers are set. */
    char key[KEY_PATH_BYTES];         /* "": the mount is of an older release. */
    uint64_t cluster;                 /* 0: the mount is of an older release, or has never reached its cluster. */
};

static void take_line(struct bytes line, struct origin *o)
{
    struct buf value = {0};
    struct bytes label = bytes_take_word(&line, " ");
    const char *text = quote_take_name(&line, &value) ? buf_string(&value) : "";
    if (bytes_eq(label, bytes_str("controller")) && o->client.n_controllers < MEMBERS_MAX)
        (void)snprintf(o->client.controllers[o->client.n_controllers++], ADDR_BYTES_MAX, "%s", text);
    else if (bytes_eq(label, bytes_str("key")))
        (void)snprintf(o->key, sizeof o->key, "%s", text);
    else if (bytes_eq(label, bytes_str("cluster")))
        o->cluster = strtoull(text, NULL, 16);
    buf_release(&value);
}

static enum rgkv_err read_origin(const char *mount, struct origin *o, struct buf *why)
{
    struct buf text = {0};
    int number = reply_read(mount, "mount/options", &text);
    for (struct bytes rest = buf_bytes(&text), line; (line = bytes_take_word(&rest, "\n")).len;)
        take_line(line, o);
    buf_release(&text);
    if (!number && o->client.n_controllers)
        return RGKV_OK;
    number = command_mount_check(mount, why);
    if (!number) {
        quote_name(why, bytes_str(mount));
        buf_printf(why, " does not name its cluster");
    }
    return number == EHOSTDOWN ? RGKV_UNREACHABLE : RGKV_INVALID;
}

/* The mount's key may be another user's, or a service's credential. The caller's own key is tried then. */
static void choose_key(const struct origin *o, char ret_key[static KEY_PATH_BYTES])
{
    struct target t;
    struct key_text text;
    struct buf unused = {0};
    bool usable = o->key[0] && !key_file_read(o->key, &text, &unused);
    key_text_forget(&text);
    buf_release(&unused);
    memcpy(ret_key, o->key, KEY_PATH_BYTES);
    if (usable)
        return;
    target_find(&t);
    if (t.key[0] && !getenv("RGKVFS_KEY") && addr_listed(t.addrs, t.n, o->client.controllers[0]))
        memcpy(ret_key, t.key, KEY_PATH_BYTES);
    else
        ret_key[0] = '\0';
}

static void explain_refusal(const struct origin *o, struct buf *why)
{
    if (!o->key[0]) {
        buf_printf(why, "\nthe mount is of an older release, and does not name its key: run rgkvfs upgrade, or set "
                        "RGKVFS_KEY");
        return;
    }
    buf_printf(why, "\nthis command needs the mount's key ");
    quote_name(why, bytes_str(o->key));
    buf_printf(why, ": run it as the owner of that file, or set RGKVFS_KEY");
}

static enum rgkv_err connect_like(const char *mount, struct cluster *c, struct buf *why)
{
    struct origin o = {0};
    struct addr_list controllers = {0};
    char key[KEY_PATH_BYTES], remembered[MEMBERS_MAX][ADDR_BYTES_MAX];
    enum rgkv_err err = read_origin(mount, &o, why);
    if (err)
        return err;
    choose_key(&o, key);
    addr_list_add_all(&controllers, o.client.controllers, o.client.n_controllers);
    if (o.key[0])
        addr_list_add_all(&controllers, remembered, remembered_load(o.key, &o.client, remembered));
    err = cluster_open_within(c, &controllers, key[0] ? key : NULL, SETTINGS_REQUEST_US, why);
    if (err == RGKV_NOT_PERMITTED && (!key[0] || strcmp(key, o.key) != 0))
        explain_refusal(&o, why);
    if (!err && o.cluster && c->view.cluster != o.cluster)
        return FAILURE(why, RGKV_NOT_PERMITTED, "another cluster than the mount's answers at its controllers' address");
    return err ? err : cluster_check_format(c, FORMAT_VOLUMES, "volumes", why);
}

/* Picks the first mount if all have the same cluster and key. Mounts without control files do not count. */
static bool find_among_equals(char ret_path[static PATH_MAX])
{
    struct origin first = {0};
    struct buf unused = {0};
    struct mount_table table = mount_table_open();
    bool are_equal = !command_mount_covers("any"); /* Inside a mount, no other one may be picked. */
    for (struct mount_entry e; are_equal && mount_table_next(&table, &e);) {
        struct origin o = {0};
        if (!e.rgkvfs || binds_is_of_plugin(&e) || !command_mount_exists(e.path))
            continue;
        are_equal = !read_origin(e.path, &o, &unused) && o.cluster &&
                    (!first.cluster || (o.cluster == first.cluster && !strcmp(o.key, first.key)));
        if (!first.cluster)
            (void)snprintf(ret_path, PATH_MAX, "%s", e.path);
        first = o;
    }
    mount_table_close(&table);
    buf_release(&unused);
    return are_equal && first.cluster;
}

enum rgkv_err verb_connect(struct verb_call *call, struct buf *why)
{
    char found[PATH_MAX];
    if (call->in.mount)
        return connect_like(call->in.mount, &call->cluster, why);
    if (!command_mount_any())
        return settings_connect(&call->cluster, SETTINGS_REQUEST_US, why);
    if (!command_mount_find(found, true, why) && !find_among_equals(found))
        return RGKV_INVALID;
    buf_clear(why);
    return connect_like(found, &call->cluster, why);
}
