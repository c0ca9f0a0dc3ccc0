/* Finds the cluster and the key of a verb. */
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/quote.h"
#include "fuse/cli/frame/cluster_mount.h"
#include "fuse/cli/frame/find_mount.h"
#include "fuse/cli/frame/mount_origin.h"
#include "fuse/cli/volume/verb.h"
#include "fuse/host/target.h"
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

enum rgkv_err verb_connect(struct verb_call *call, struct buf *why)
{
    char found[PATH_MAX];
    if (call->in.mount)
        return connect_like(call->in.mount, &call->cluster, why);
    if (!command_mount_any())
        return settings_connect(&call->cluster, SETTINGS_REQUEST_US, why);
    if (!cluster_mount_find(found, false, why))
        return RGKV_INVALID;
    return connect_like(found, &call->cluster, why);
}
