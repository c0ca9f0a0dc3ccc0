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
    buf_printf(why, "\nthis command needs the mount's key ");
    quote_name(why, bytes_str(o->key));
    buf_printf(why, ": run it as the owner of that file, or set RGKVFS_KEY");
}

static enum rgkv_err open_cluster(struct verb_call *call, const char *key, struct buf *why)
{
    (void)snprintf(call->key, sizeof call->key, "%s", key);
    return cluster_open_within(&call->cluster, &call->controllers, key[0] ? key : NULL, SETTINGS_REQUEST_US, why);
}

static enum rgkv_err connect_like(const char *mount, struct verb_call *call, struct buf *why)
{
    struct mount_origin o;
    const char *key = o.target.key;
    enum rgkv_err err = mount_origin_read(mount, &o, why);
    if (err)
        return err;
    call->has_embedded_node = o.has_embedded_node;
    addr_list_add_all(&call->controllers, o.target.addrs, o.target.n);
    err = open_cluster(call, key, why);
    if (err == RGKV_NOT_PERMITTED && (!key[0] || strcmp(key, o.key) != 0))
        explain_refusal(&o, why);
    if (!err && o.cluster && call->cluster.view.cluster != o.cluster)
        return FAILURE(why, RGKV_NOT_PERMITTED, "another cluster than the mount's answers at its controllers' address");
    return err;
}

static enum rgkv_err connect_like_plugin(struct verb_call *call, struct buf *why)
{
    struct settings s;
    enum rgkv_err err = settings_load(&s, why);
    call->controllers = s.controllers;
    return err ? err : open_cluster(call, s.key, why);
}

enum rgkv_err verb_connect(struct verb_call *call, struct buf *why)
{
    char found[PATH_MAX];
    if (call->in.mount)
        return connect_like(call->in.mount, call, why);
    if (!command_mount_any())
        return connect_like_plugin(call, why);
    return cluster_mount_find(found, false, why) ? connect_like(found, call, why) : RGKV_INVALID;
}
