/* Finds the cluster and the key of a verb. */
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/quote.h"
#include "fuse/cli/frame/find_mount.h"
#include "fuse/cli/frame/mount_origin.h"
#include "fuse/cli/volume/verb.h"
#include "fuse/host/mount_table.h"
#include "fuse/host/target.h"
#include "fuse/plugin/attach/binds.h"
#include "fuse/plugin/attach/settings.h"

static void explain_refusal(const struct mount_origin *o, struct buf *why)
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
    struct mount_origin o;
    struct addr_list controllers = {0};
    const char *key = o.target.key;
    enum rgkv_err err = mount_origin_read(mount, &o, why);
    if (err)
        return err;
    addr_list_add_all(&controllers, o.target.addrs, o.target.n);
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
    struct mount_origin first = {0};
    struct buf unused = {0};
    struct mount_table table = mount_table_open();
    bool are_equal = !command_mount_covers("any"); /* Inside a mount, no other one may be picked. */
    for (struct mount_entry e; are_equal && mount_table_next(&table, &e);) {
        struct mount_origin o = {0};
        if (!e.rgkvfs || binds_is_of_plugin(&e) || !command_mount_exists(e.path))
            continue;
        are_equal = !mount_origin_read(e.path, &o, &unused) && o.cluster &&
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
