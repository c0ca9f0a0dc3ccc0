#include "fuse/plugin/kubernetes/flexvolume.h"

#include <stdio.h>
#include <sys/mount.h>

#include "fuse/catalog/spec.h"
#include "fuse/host/local.h"
#include "fuse/plugin/docker/actions.h"
#include "fuse/plugin/kubernetes/pods.h"

#define OWN_OPTION "kubernetes.io/" /* The kubelet adds these to the user's. */
#define READ_ONLY (MOUNT_ATTR_RDONLY | MOUNT_ATTR_NOSUID | MOUNT_ATTR_NODEV)

static enum rgkv_err create(const char *name, json_t *given, struct buf *why)
{
    json_t *options = json_object(), *value;
    const char *key;
    json_object_foreach(given, key, value)
        if (!text_starts(key, OWN_OPTION))
            json_object_set(options, key, value);
    enum rgkv_err err = action_create(name, options, EXISTING_STAYS, why);
    json_decref(options);
    return err;
}

static enum rgkv_err unmount_volume(const char *dir, struct buf *why)
{
    return pods_unbind(&(struct pod_bind){.target = dir, .keeps_target = true}, why);
}

static enum rgkv_err mount_volume(const char *dir, json_t *options, struct buf *why)
{
    bool is_read_only = !strcmp(json_get_string(options, OWN_OPTION "readwrite"), "ro");
    const struct pod_bind b = {.target = dir,
                               .volume = json_get_string(options, OWN_OPTION "pvOrVolumeName"),
                               .namespace = json_get_string(options, OWN_OPTION "pod.namespace"),
                               .pod = json_get_string(options, OWN_OPTION "pod.name"),
                               .uid = json_get_string(options, OWN_OPTION "pod.uid"),
                               .attributes = is_read_only ? READ_ONLY : 0,
                               .connection = -1,
                               .keeps_target = true};
    enum rgkv_err err = spec_check_name(b.volume, why);
    if (!err)
        err = unmount_volume(dir, why); /* The kubelet calls only for a directory without a working mount. */
    if (!err)
        err = create(b.volume, options, why);
    return err ? err : pods_bind(&b, why);
}

static enum rgkv_err run(bool mounts, const char *dir, const char *options_text, struct buf *why)
{
    json_t *options = json_parse(bytes_str(options_text)), *dir_as_json = json_string(dir);
    enum rgkv_err err = local_prepare(why);
    if (!err && (*dir != '/' || !dir_as_json || !json_is_object(options)))
        err = FAILURE(why, RGKV_INVALID, "the call needs an absolute path, and a mount also a JSON object");
    if (!err)
        err = mounts ? mount_volume(dir, options, why) : unmount_volume(dir, why);
    json_decref(options);
    json_decref(dir_as_json);
    return err;
}

/* Discards the standard error, because the kubelet reads it as a part of the reply. */
bool flexvolume_call(int argc, char *const *argv)
{
    struct buf why = {0}, text = {0};
    const char *call = argc ? argv[0] : "", *status = "Success";
    json_t *reply = json_object();
    bool mounts = !strcmp(call, "mount");
    if (!freopen("/dev/null", "w", stderr))
        return false;
    if (!strcmp(call, "init"))
        json_put(reply, "capabilities",
                 json_pack("{sb sb sb}", "attach", 0, "selinuxRelabel", 0, "requiresFSResize", 0));
    else if (!mounts && strcmp(call, "unmount") != 0)
        status = "Not supported";
    else if (run(mounts, argc > 1 ? argv[1] : "", mounts && argc > 2 ? argv[2] : "{}", &why)) {
        status = "Failure";
        json_put(reply, "message", json_text(buf_bytes(&why)));
    }
    json_put(reply, "status", json_string(status));
    json_print(reply, &text);
    (void)fputs(buf_string(&text), stdout);
    buf_release(&text);
    buf_release(&why);
    return !strcmp(status, "Success");
}
