#include "fuse/plugin/kubernetes/writer.h"

#include <stdio.h>
#include <sys/mount.h>
#include <unistd.h>

#include "fuse/catalog/registry.h"
#include "fuse/catalog/shares.h"
#include "fuse/plugin/attach/pod_file.h"
#include "fuse/plugin/attach/settings.h"
#include "fuse/plugin/kubernetes/claim.h"
#include "fuse/plugin/kubernetes/failover_pods.h"
#include "fuse/plugin/kubernetes/kubectl.h"

/* ---- what Kubernetes knows ---- */

/* A kubelet may read the objects of its own pods. NULL: `why` has the reason. */
static json_t *get_object(const char *collection, const char *name, struct buf *why)
{
    const char *config = kubectl_node_config();
    json_t *object = NULL;
    if (access(config, F_OK))
        buf_printf(why, "this machine has no kubeconfig; set RGKVFS_KUBECONFIG");
    else if (!kubectl_is_name(name))
        buf_printf(why, "the kubelet's request has no valid name for it");
    else
        (void)!kubectl_request(config, "get", local_path(collection, name).text, NULL, &object, why);
    return object;
}

/* Takes the object's name from the kubelet's target, which ends with PERSISTENT_VOLUME/mount. For other targets it uses
 * the volume's name, which the provisioner also gives to the object. */
static json_t *get_persistent_volume(const struct pod_bind *b, struct buf *why)
{
    char name[NAME_MAX + 1];
    const char *last = strrchr(b->target, '/'), *before = memrchr(b->target, '/', (size_t)(last - b->target));
    if (before && !strcmp(last, "/mount"))
        (void)snprintf(name, sizeof name, "%.*s", (int)(last - before - 1), before + 1);
    else
        (void)snprintf(name, sizeof name, "%s", b->volume);
    return get_object("/api/v1/persistentvolumes", name, why);
}

/* Reads the pod, because the kubelet does not pass on `readOnly` of a container's volumeMounts. */
static bool only_reads(const struct pod_bind *b, const json_t *persistent_volume)
{
    struct buf collection = {0}, unused = {0};
    const char *claim = KUBE_TEXT(persistent_volume, "spec", "claimRef", "name");
    buf_printf(&collection, "/api/v1/namespaces/%s/pods", b->namespace);
    json_t *pod = *claim && kubectl_is_name(b->namespace) ? get_object(buf_string(&collection), b->pod, &unused) : NULL;
    bool is_reader = kube_only_reads(pod, claim);
    json_decref(pod);
    buf_release(&collection);
    buf_release(&unused);
    return is_reader;
}

/* ---- the choice ---- */

/* Returns the pod's role, which is never CLAIM_UNKNOWN_WRITER. A pod that may be its claim's only writer is treated as
 * such, because two writing machines could corrupt the files. */
static enum claim_role find_role(const struct pod_bind *b, const struct registry_entry *e)
{
    struct buf reason = {0};
    bool is_reader = claim_role_of(b->mode, e->claim.modes, (struct claim_modes){0}) == CLAIM_READER;
    json_t *persistent_volume = is_reader ? NULL : get_persistent_volume(b, &reason);
    enum claim_role role = claim_role_of(b->mode, e->claim.modes, claim_modes_of(persistent_volume, b->volume));
    if (role == CLAIM_UNKNOWN_WRITER) {
        local_log("only one machine can write to the shared volume %s, even if its claim has ReadWriteMany, because "
                  "its PersistentVolume is unknown: %s",
                  b->volume, reason.len ? buf_string(&reason) : "the one of that name belongs to another volume");
        role = CLAIM_ONLY_WRITER;
    }
    bool competes = role == CLAIM_ONLY_WRITER || (role == CLAIM_SHARING_WRITER && e->dir.owner.is_alive);
    if (competes && only_reads(b, persistent_volume))
        role = CLAIM_READER;
    json_decref(persistent_volume);
    buf_release(&reason);
    return role;
}

/* A running pod may be writing through the shared mount, because an older release mounted it or the claim had
 * ReadWriteMany. A new owner would fence that pod in the middle of its work. So a writer on another machine waits for
 * that pod, and a writer on the same machine gets the shared mount, too. */
static enum rgkv_err grant_shared(struct cluster *c, const struct pod_bind *b, const struct registry_entry *e,
                                  struct pod_grant *g, struct buf *why)
{
    enum claim_role role = find_role(b, e);
    g->writes = role != CLAIM_READER;
    if (role == CLAIM_SHARING_WRITER && e->dir.owner.is_alive) /* The pod would start, but could not write. */
        return FAILURE(why, RGKV_OWNED,
                       "the volume %s is owned by a mount on %s, which did not know of ReadWriteMany: delete the pod "
                       "there",
                       b->volume, e->dir.owner.host);
    if (role != CLAIM_ONLY_WRITER)
        return RGKV_OK;
    g->slot = slot_name_of(b->volume, e->dir.owner.token || !pod_files_have_writer(b->volume));
    enum rgkv_err err = e->dir.owner.is_alive ? RGKV_OK : shares_check_no_writer(c, b->volume, why);
    if (err == RGKV_OWNED)
        buf_printf(why, ", and its claim is not known to have ReadWriteMany: stop that pod, or give this pod "
                        "readOnly: true");
    return err;
}

/* If this machine has mounted the volume as its owner already, a further pod needs no request to the cluster. */
static bool has_owned_mount(const char *volume)
{
    struct slot s;
    slot_init(&s, volume);
    return slot_serves(&s) && !shares_is_noted(volume);
}

enum rgkv_err writer_grant(const struct pod_bind *b, struct pod_grant *ret_g, struct buf *why)
{
    struct cluster c;
    struct registry_entry e;
    *ret_g = (struct pod_grant){slot_name_of(b->volume, false), !(b->attributes & MOUNT_ATTR_RDONLY)};
    if (!b->mode || b->mode == CLAIM_MULTI_NODE_MULTI_WRITER || has_owned_mount(b->volume))
        return RGKV_OK;
    enum rgkv_err err = settings_connect(&c, SETTINGS_REQUEST_US, why);
    if (!err)
        err = registry_find(&c, b->volume, &e, why);
    if (!err && e.shared)
        err = grant_shared(&c, b, &e, ret_g, why);
    cluster_close(&c);
    return cluster_forgive(err, registry_is_absent(err), why); /* The attach says more about a missing volume. */
}
