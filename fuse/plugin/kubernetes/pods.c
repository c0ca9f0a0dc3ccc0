#include "fuse/plugin/kubernetes/pods.h"

#include <fcntl.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fuse/host/files.h"
#include "fuse/plugin/attach/attach.h"
#include "fuse/plugin/attach/binds.h"
#include "fuse/plugin/attach/pod_file.h"
#include "fuse/plugin/attach/readdress.h"
#include "fuse/plugin/attach/release.h"
#include "fuse/plugin/kubernetes/kubectl.h"
#include "fuse/plugin/kubernetes/writer.h"
#include "loop/clock.h"

#define LOCK_FILE LOCAL_PODS_DIR "/.lock"
#define LOCK_US 20000000u

/* ---- targets ---- */

static enum rgkv_err write_pod(const struct pod_bind *b, const struct pod_grant *g, const char *source, struct buf *why)
{
    json_t *pod = json_pack("{ss ss ss ss ss ss so si sb}", "dir", b->target, "volume", g->slot.text, "source", source,
                            "namespace", b->namespace, "pod", b->pod, "uid", b->uid, "attributes",
                            json_count(b->attributes), "access", (int)b->access, "writes", g->writes);
    if (!pod)
        return FAILURE(why, RGKV_INVALID, "the target and the pod's names must be UTF-8");
    return local_write(LOCAL_PODS_DIR, pod_file_of(b->target).name, pod, why);
}

static bool is_valid_target(const char *target)
{
    const char *last = strrchr(target, '/');
    return *target == '/' && strlen(target) < PATH_MAX && last[1] && strcmp(last, "/.") != 0 &&
           strcmp(last, "/..") != 0;
}

/* Locks the target's byte of one common file, so that no lock files need removal. The caller closes `*ret_lock`. */
static enum rgkv_err lock_target(const char *target, int *ret_lock, struct buf *why)
{
    if (!is_valid_target(target))
        return FAILURE(why, RGKV_INVALID, "the target must be an absolute path that ends with a name");
    struct flock byte = {.l_type = F_WRLCK, .l_start = (off_t)(hash64(bytes_str(target)) >> 2), .l_len = 1};
    int lock = open(LOCK_FILE, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    if (lock < 0)
        return file_failure(LOCK_FILE, "made", why);
    for (uint64_t until_us = clock_now_us() + LOCK_US; fcntl(lock, F_SETLK, &byte); (void)usleep(SLOT_POLL_US))
        if (clock_now_us() >= until_us) {
            close(lock);
            return FAILURE(why, RGKV_BUSY, "an earlier call for %s is still running", target);
        }
    *ret_lock = lock;
    return RGKV_OK;
}

static bool is_of(const json_t *pod, const char *volume)
{
    const char *slot = json_get_string(pod, "volume");
    return !strcmp(slot, volume) || !strcmp(slot, slot_name_of(volume, true).text);
}

bool pods_is_bound(const char *target, const char *volume)
{
    json_t *pod = pod_file_read(target);
    bool bound = is_of(pod, volume) && pod_file_is_bound(pod);
    json_decref(pod);
    return bound;
}

static bool has_dead_mount(const json_t *pod)
{
    struct binds host = {0};
    binds_read(&host, mount_table_open());
    const char *source = json_get_string(pod, "source");
    const char *live = binds_source_at(&host, local_path(LOCAL_MOUNTS_DIR, json_get_string(pod, "volume")).text);
    bool dead = (!live || strcmp(live, source) != 0) && pod_file_is_bound(pod);
    binds_release(&host);
    return dead;
}

/* ---- unbinding ---- */

/* Repeats the release for a target whose file is gone, because the volume may have been busy at the first call. */
static void release_again(const char *slot, const char *target)
{
    if (file_exists(LOCAL_SLOTS_DIR, slot))
        release_user(slot, target);
}

/* rmdir(2) comes before the release, because it detaches the bind's copies in other namespaces, which would keep the
 * mount alive. It fails for a directory that has files or a mount. `pod` may be NULL. */
static enum rgkv_err undo(const struct pod_bind *b, const json_t *pod, struct buf *why)
{
    const struct pod_mount m = pod_mount_at(b->target, json_get_string(pod, "source"));
    if (m.is_bound && m.is_foreign)
        return FAILURE(why, RGKV_CONFLICT, "another mount covers the volume at %s: unmount it", b->target);
    if (m.is_bound && umount2(b->target, MNT_DETACH | UMOUNT_NOFOLLOW))
        return file_failure(b->target, "unmounted", why);
    (void)rmdir(b->target);
    if (pod) {
        release_user(json_get_string(pod, "volume"), b->target);
        (void)unlink(local_path(LOCAL_PODS_DIR, pod_file_of(b->target).name).text);
    } else if (spec_name_is_valid(b->volume)) {
        release_again(b->volume, b->target);
        release_again(slot_name_of(b->volume, true).text, b->target);
    }
    return RGKV_OK;
}

enum rgkv_err pods_unbind(const struct pod_bind *b, struct buf *why)
{
    int lock = -1;
    enum rgkv_err err = lock_target(b->target, &lock, why);
    if (err)
        return err;
    json_t *pod = pod_file_read(b->target);
    if (!pod || is_of(pod, b->volume))
        err = undo(b, pod, why);
    json_decref(pod);
    close(lock);
    return err;
}

/* ---- binding ---- */

static enum rgkv_err check_alone(const struct pod_bind *b, struct buf *why)
{
    json_t *pods = pod_files_read(), *other;
    enum rgkv_err err = RGKV_OK;
    size_t i;
    json_array_foreach(pods, i, other)
        if (!err && (b->access == POD_ACCESS_ALONE || json_get_count(other, "access") == POD_ACCESS_ALONE) &&
            is_of(other, b->volume) && pod_file_is_bound(other))
            err = FAILURE(why, RGKV_CONFLICT, "the volume %s is for one pod at a time, and is in use at %s", b->volume,
                          json_get_string(other, "dir"));
    json_decref(pods);
    return err;
}

/* The attributes are set on a detached copy. A remount would come too late, and would not reach the bind's copies in
 * other namespaces. The mount is checked before and after, because the copy could be of the bare directory. */
static enum rgkv_err mount_bind(const struct pod_bind *b, const struct slot *s, bool writes, struct buf *why)
{
    struct mount_attr attr = {.attr_set = writes ? b->attributes & ~(uint64_t)MOUNT_ATTR_RDONLY
                                                 : b->attributes | MOUNT_ATTR_RDONLY,
                              .attr_clr = b->attributes & MOUNT_ATTR__ATIME ? MOUNT_ATTR__ATIME : 0};
    enum rgkv_err err = RGKV_OK;
    bool was_mounted = slot_is_mounted(s);
    int tree = open_tree(AT_FDCWD, s->mountpoint.text, OPEN_TREE_CLONE | OPEN_TREE_CLOEXEC);
    if (tree < 0)
        return file_failure(b->target, "mounted", why);
    if (!was_mounted || !slot_is_mounted(s))
        err = FAILURE(why, RGKV_IO, "the mount of the volume %s has just ended", b->volume);
    else if ((attr.attr_set && mount_setattr(tree, "", AT_EMPTY_PATH, &attr, sizeof attr)) ||
             move_mount(tree, "", AT_FDCWD, b->target, MOVE_MOUNT_F_EMPTY_PATH))
        err = file_failure(b->target, "mounted", why);
    close(tree);
    return err;
}

/* Holds the slot's lock, so that no other target is bound and the mount is not replaced meanwhile. */
static enum rgkv_err bind_attached(const struct pod_bind *b, const struct pod_grant *g, struct buf *why)
{
    char source[NAME_MAX + 1];
    struct slot s;
    slot_init(&s, g->slot.text);
    enum rgkv_err err = slot_lock(&s, clock_now_us() + LOCK_US, why);
    (void)slot_source(&s, source);
    if (!err)
        err = check_alone(b, why);
    if (!err)
        err = write_pod(b, g, source, why);
    if (!err)
        err = file_make_dirs(b->target, 0750, why);
    if (!err)
        err = mount_bind(b, &s, g->writes, why);
    slot_unlock(&s);
    return err;
}

static enum rgkv_err bind_anew(const struct pod_bind *b, struct buf *why)
{
    struct pod_grant g;
    struct stat st;
    if (pod_mount_at(b->target, "").is_foreign)
        return FAILURE(why, RGKV_CONFLICT, "%s has another mount", b->target);
    if (!lstat(b->target, &st) && !S_ISDIR(st.st_mode))
        return FAILURE(why, RGKV_INVALID, "%s is a link or a file, and no directory", b->target);
    enum rgkv_err err = writer_grant(b, &g, why);
    if (err)
        return err;
    const struct attach_user user = {.id = b->target,
                                     .connection = b->connection,
                                     .needs_shared =
                                         b->access == POD_ACCESS_CLUSTER && !strcmp(g.slot.text, b->volume)};
    err = write_pod(b, &g, "", why);
    if (!err)
        err = attach_volume(g.slot.text, &user, why);
    if (!err)
        err = bind_attached(b, &g, why);
    if (err) {
        struct buf unused = {0};
        json_t *pod = pod_file_read(b->target);
        (void)undo(b, pod, &unused);
        json_decref(pod);
        buf_release(&unused);
    }
    return err;
}

static enum rgkv_err check_repetition(const struct pod_bind *b, const json_t *pod, struct buf *why)
{
    if (!is_of(pod, b->volume) || json_get_count(pod, "attributes") != b->attributes ||
        json_get_count(pod, "access") != b->access)
        return FAILURE(why, RGKV_EXISTS, "%s has the volume %s already, with other arguments", b->target,
                       json_get_string(pod, "volume"));
    if (has_dead_mount(pod))
        return FAILURE(why, RGKV_DISOWNED, "the mount of the volume %s has died: delete the pod", b->volume);
    return readdress_check_cluster(json_get_string(pod, "volume"), why);
}

enum rgkv_err pods_bind(const struct pod_bind *b, struct buf *why)
{
    int lock = -1;
    enum rgkv_err err = lock_target(b->target, &lock, why);
    if (err)
        return err;
    json_t *pod = pod_file_read(b->target);
    if (pod_file_is_bound(pod))
        err = check_repetition(b, pod, why);
    else if (!pod || !(err = undo(b, pod, why))) /* An earlier call has ended half-way. */
        err = bind_anew(b, why);
    json_decref(pod);
    close(lock);
    return err;
}

/* ---- pods with a dead mount ---- */

static void delete_pod(const json_t *pod)
{
    const struct kubectl_pod named = {json_get_string(pod, "namespace"), json_get_string(pod, "pod"),
                                      json_get_string(pod, "uid")};
    struct buf why = {0};
    if (kubectl_delete_pod(kubectl_node_config(), named, KUBECTL_GRACEFUL, &why))
        local_log("the pod %s/%s has lost the volume %s, and must be deleted: %s", named.namespace, named.name,
                  json_get_string(pod, "volume"), buf_string(&why));
    buf_release(&why);
}

/* The file stays until the kubelet unmounts, so a deletion is repeated until it has worked. */
void pods_tidy(void)
{
    json_t *pods = pod_files_read(), *pod;
    size_t i;
    json_array_foreach(pods, i, pod)
        if (has_dead_mount(pod))
            delete_pod(pod);
    json_decref(pods);
}
