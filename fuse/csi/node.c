/* The Node service. A volume is published as a bind mount (plugin/kubernetes/pods.h), without a staging step. */
#include <sys/mount.h>
#include <unistd.h>

#include "base/quote.h"
#include "fuse/catalog/placing.h"
#include "fuse/catalog/registry.h"
#include "fuse/core/state/copies.h"
#include "fuse/core/state/space.h"
#include "fuse/csi/call.h"
#include "fuse/plugin/attach/settings.h"
#include "fuse/plugin/attach/slot.h"
#include "fuse/plugin/kubernetes/node_ids.h"
#include "fuse/plugin/kubernetes/pods.h"

#define POD_KEY "csi.storage.k8s.io/pod." /* The kubelet adds these to the context, for podInfoOnMount. */
#define MODE(name) CSI__V1__VOLUME_CAPABILITY__ACCESS_MODE__MODE__##name

/* ---- the arguments of a publication ---- */

/* The volume's mount serves other pods, too, so only the attributes of a bind can be chosen. */
static enum rgkv_err parse_flag(struct bytes flag, struct pod_bind *b, struct buf *why)
{
    static const struct {
        const char *name;
        uint64_t attribute;
    } known[] = {{"ro", MOUNT_ATTR_RDONLY},         {"rw", 0},
                 {"noexec", MOUNT_ATTR_NOEXEC},     {"nosuid", MOUNT_ATTR_NOSUID},
                 {"nodev", MOUNT_ATTR_NODEV},       {"nosymfollow", MOUNT_ATTR_NOSYMFOLLOW},
                 {"noatime", MOUNT_ATTR_NOATIME},   {"nodiratime", MOUNT_ATTR_NODIRATIME},
                 {"relatime", MOUNT_ATTR_RELATIME}, {"defaults", 0}};
    for (size_t i = 0; i < ARRAY_LEN(known); i++)
        if (bytes_eq(flag, bytes_str(known[i].name))) {
            b->attributes |= known[i].attribute;
            return RGKV_OK;
        }
    struct bytes name = bytes_take_word(&flag, "="); /* Print no value: it may be a password. */
    buf_printf(why, "mountOptions cannot have ");
    quote_name(why, name);
    buf_printf(why, "%s", flag.len ? " with a value" : "");
    for (size_t i = 0; i < ARRAY_LEN(known); i++)
        buf_printf(why, "%s %s", i ? "," : ", only", known[i].name);
    return FAILURE(why, RGKV_INVALID, "; the options of rgkvfs belong into /etc/default/rgkvfs-plugin");
}

/* SINGLE_NODE_WRITER is the ReadWriteOnce of older kubelets, so it allows several pods. */
static enum rgkv_err parse_capability(const Csi__V1__VolumeCapability *c, struct pod_bind *b, struct buf *why)
{
    if (c && c->block)
        return FAILURE(why, RGKV_INVALID, "rgkvfs has no block volumes: use volumeMode: Filesystem");
    int mode = c && c->mount && c->access_mode ? (int)c->access_mode->mode : MODE(UNKNOWN);
    if (mode <= MODE(UNKNOWN) || mode > MODE(SINGLE_NODE_MULTI_WRITER))
        return FAILURE(why, RGKV_INVALID, "the call needs a volume_capability with `mount` and a known access mode");
    if (mode >= MODE(MULTI_NODE_READER_ONLY) && mode <= MODE(MULTI_NODE_MULTI_WRITER))
        b->access = POD_ACCESS_CLUSTER;
    if (mode == MODE(SINGLE_NODE_SINGLE_WRITER))
        b->access = POD_ACCESS_ALONE;
    for (size_t i = 0; i < c->mount->n_mount_flags; i++)
        for (struct bytes rest = bytes_str(c->mount->mount_flags[i]), flag; (flag = bytes_take_word(&rest, ",")).len;)
            if (parse_flag(flag, b, why))
                return RGKV_INVALID;
    if (!(b->attributes & MOUNT_ATTR_RDONLY))
        b->mode = (enum claim_mode)mode;
    if (mode == MODE(SINGLE_NODE_READER_ONLY) || mode == MODE(MULTI_NODE_READER_ONLY))
        b->attributes |= MOUNT_ATTR_RDONLY;
    return RGKV_OK;
}

/* ---- publishing ---- */

static enum rgkv_err check_present(const char *volume_id, const char *path, struct buf *why)
{
    if (*volume_id && *path)
        return RGKV_OK;
    return FAILURE(why, RGKV_INVALID, "the call needs a %s", *volume_id ? "path" : "volume_id");
}

/* A dead mount is UNAVAILABLE, because after most other codes the kubelet would not unpublish it. */
static enum grpc_status status_of(enum rgkv_err err)
{
    if (err == RGKV_DISOWNED)
        return GRPC_UNAVAILABLE;
    return registry_is_absent(err) ? GRPC_NOT_FOUND : csi_status_of(err);
}

/* Asks the cluster, because a failed mount leaves only a message, and no error code. */
static bool has_other_owner(const char *name)
{
    struct cluster c;
    struct registry_entry e;
    struct buf unused = {0};
    struct slot s;
    bool is_owned = !settings_connect(&c, SETTINGS_REQUEST_US, &unused) && !registry_find(&c, name, &e, &unused) &&
                    e.dir.owner.token;
    const struct slot_name owning = slot_name_of(name, is_owned && e.shared);
    slot_init(&s, owning.text);
    cluster_close(&c);
    buf_release(&unused);
    return is_owned && !slot_is_mounted(&s);
}

static enum grpc_status publish(struct csi_call *call)
{
    const Csi__V1__NodePublishVolumeRequest *q = call->request;
    json_t *context = CSI_MAP(q, volume_context);
    struct pod_bind b = {.target = q->target_path,
                         .volume = q->volume_id,
                         .namespace = json_get_string(context, POD_KEY "namespace"),
                         .pod = json_get_string(context, POD_KEY "name"),
                         .uid = json_get_string(context, POD_KEY "uid"),
                         .attributes = q->readonly ? MOUNT_ATTR_RDONLY : 0,
                         .connection = call->connection};
    enum rgkv_err err = check_present(b.volume, b.target, &call->why);
    if (!err)
        err = parse_capability(q->volume_capability, &b, &call->why);
    if (!err && spec_check_name(b.volume, &call->why))
        err = RGKV_NOT_FOUND;
    if (!err)
        err = pods_bind(&b, &call->why);
    if (err == RGKV_IO && has_other_owner(b.volume))
        err = RGKV_OWNED;
    json_decref(context);
    return status_of(err);
}

static enum grpc_status unpublish(struct csi_call *call)
{
    const Csi__V1__NodeUnpublishVolumeRequest *q = call->request;
    enum rgkv_err err = check_present(q->volume_id, q->target_path, &call->why);
    if (!err)
        err = pods_unbind(&(struct pod_bind){.target = q->target_path, .volume = q->volume_id}, &call->why);
    return status_of(err);
}

/* ---- statistics ---- */

/* These are the numbers of df in the pod. They come from the cluster, because the mount may hang. */
static enum rgkv_err read_space(const char *name, struct space *ret_s, struct buf *why)
{
    struct cluster c;
    struct top_dir d;
    enum rgkv_err err = settings_connect(&c, SETTINGS_REQUEST_US, why);
    if (!err)
        err = registry_stat(&c, name, &d, why);
    uint64_t gid = err ? 0 : c.view.shards[c.reply.shard].holder;
    if (!err)
        err = placing_read_disks(&c, why);
    if (!err) {
        *ret_s = (struct space){.max = d.max_bytes, .used = d.used_bytes};
        (void)space_parse(buf_bytes(&c.reply.data), copies_of_view(&c.view), gid, ret_s);
    }
    cluster_close(&c);
    return err;
}

/* The reply has no inodes, because a volume has no limit for them. */
static enum grpc_status get_volume_stats(struct csi_call *call)
{
    const Csi__V1__NodeGetVolumeStatsRequest *q = call->request;
    struct space space = {0};
    uint64_t total_bytes, free_bytes;
    enum rgkv_err err = check_present(q->volume_id, q->volume_path, &call->why);
    if (!err && !pods_is_bound(q->volume_path, q->volume_id))
        err = FAILURE(&call->why, RGKV_NOT_FOUND, "the volume is not published at that path");
    if (!err)
        err = read_space(q->volume_id, &space, &call->why);
    if (err)
        return status_of(err);
    space_seen(&space, &total_bytes, &free_bytes);
    Csi__V1__VolumeUsage usage = CSI__V1__VOLUME_USAGE__INIT;
    usage.unit = CSI__V1__VOLUME_USAGE__UNIT__BYTES;
    usage.total = (int64_t)MIN(total_bytes, INT64_MAX);
    usage.available = (int64_t)MIN(free_bytes, INT64_MAX);
    usage.used = (int64_t)MIN(space.used, INT64_MAX);
    Csi__V1__NodeGetVolumeStatsResponse reply = CSI__V1__NODE_GET_VOLUME_STATS_RESPONSE__INIT;
    reply.usage = (Csi__V1__VolumeUsage *[]){&usage};
    reply.n_usage = 1;
    return csi_reply(call, &reply.base);
}

/* ---- the node ---- */

static enum grpc_status get_capabilities(struct csi_call *call)
{
    static const Csi__V1__NodeServiceCapability__RPC__Type types[] = {
        CSI__V1__NODE_SERVICE_CAPABILITY__RPC__TYPE__GET_VOLUME_STATS,
        CSI__V1__NODE_SERVICE_CAPABILITY__RPC__TYPE__SINGLE_NODE_MULTI_WRITER};
    Csi__V1__NodeServiceCapability__RPC rpcs[ARRAY_LEN(types)];
    Csi__V1__NodeServiceCapability capabilities[ARRAY_LEN(types)], *pointers[ARRAY_LEN(types)];
    for (size_t i = 0; i < ARRAY_LEN(types); i++) {
        csi__v1__node_service_capability__rpc__init(&rpcs[i]);
        csi__v1__node_service_capability__init(&capabilities[i]);
        rpcs[i].type = types[i];
        capabilities[i].rpc = &rpcs[i];
        pointers[i] = &capabilities[i];
    }
    Csi__V1__NodeGetCapabilitiesResponse reply = CSI__V1__NODE_GET_CAPABILITIES_RESPONSE__INIT;
    reply.capabilities = pointers;
    reply.n_capabilities = ARRAY_LEN(types);
    return csi_reply(call, &reply.base);
}

/* The fail-over finds an owner's node by this id, so it is the host name that the store has for an owner. */
static enum grpc_status get_info(struct csi_call *call)
{
    char host[LOCK_HOST_BYTES_MAX + 1] = "";
    if (gethostname(host, sizeof host) || !*host)
        return FAILURE(&call->why, GRPC_FAILED_PRECONDITION, "this machine has no host name");
    if (node_ids_add(host, &call->why))
        return GRPC_UNAVAILABLE;
    Csi__V1__NodeGetInfoResponse reply = CSI__V1__NODE_GET_INFO_RESPONSE__INIT;
    reply.node_id = host;
    return csi_reply(call, &reply.base);
}

const struct csi_method csi_node_methods[] = {{"NodePublishVolume", publish},
                                              {"NodeUnpublishVolume", unpublish},
                                              {"NodeGetVolumeStats", get_volume_stats},
                                              {"NodeGetCapabilities", get_capabilities},
                                              {"NodeGetInfo", get_info},
                                              {0}};
