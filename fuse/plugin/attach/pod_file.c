#include "fuse/plugin/attach/pod_file.h"

#include <inttypes.h>
#include <libgen.h>
#include <stdlib.h>
#include <sys/mount.h>

#include "fuse/plugin/attach/binds.h"

struct pod_file pod_file_of(const char *target)
{
    struct pod_file f;
    (void)snprintf(f.name, sizeof f.name, "%016" PRIx64, hash64(bytes_str(target)));
    return f;
}

json_t *pod_file_read(const char *target) { return local_read(LOCAL_PODS_DIR, pod_file_of(target).name); }

/* The mount table has paths without links, and the kubelet's directory may be one. */
struct pod_mount pod_mount_at(const char *target, const char *source)
{
    char parent[PATH_MAX], real[PATH_MAX];
    struct pod_mount m = {0};
    (void)snprintf(parent, sizeof parent, "%s", target);
    if (*target != '/' || !realpath(dirname(parent), real))
        return m;
    size_t len = real[1] ? strlen(real) : 0;
    struct mount_table table = mount_table_open();
    for (struct mount_entry e; mount_table_next(&table, &e);)
        if (!strncmp(e.path, real, len) && !strcmp(e.path + len, strrchr(target, '/'))) {
            m.is_foreign = !binds_is_of_plugin(&e) || strcmp(e.source, source) != 0;
            m.is_bound |= !m.is_foreign;
        }
    mount_table_close(&table);
    return m;
}

bool pod_file_is_bound(const json_t *pod)
{
    return pod_mount_at(json_get_string(pod, "dir"), json_get_string(pod, "source")).is_bound;
}

json_t *pod_files_read(void)
{
    json_t *files = local_list(LOCAL_PODS_DIR), *pods = json_array();
    for (size_t i = 0; i < json_array_size(files); i++) {
        json_t *pod = local_read(LOCAL_PODS_DIR, json_string_value(json_array_get(files, i)));
        if (pod)
            json_add(pods, pod);
    }
    json_decref(files);
    return pods;
}

bool pod_files_have_bind(const char *source)
{
    json_t *pods = pod_files_read(), *pod;
    bool found = false;
    size_t i;
    json_array_foreach(pods, i, pod)
        found |= !strcmp(json_get_string(pod, "source"), source) && pod_file_is_bound(pod);
    json_decref(pods);
    return found;
}

bool pod_files_have_writer(const char *slot)
{
    json_t *pods = pod_files_read(), *pod;
    bool found = false;
    size_t i;
    json_array_foreach(pods, i, pod) {
        const json_t *writes = json_object_get(pod, "writes");
        found |= !strcmp(json_get_string(pod, "volume"), slot) &&
                 (writes ? json_is_true(writes) : !(json_get_count(pod, "attributes") & MOUNT_ATTR_RDONLY));
    }
    json_decref(pods);
    return found;
}
