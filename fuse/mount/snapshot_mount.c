#include "fuse/mount/snapshot_mount.h"

#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fuse/catalog/private.h"
#include "fuse/catalog/registry.h"
#include "fuse/catalog/snapshots.h"
#include "fuse/host/target.h"
#include "fuse/virtual/snapshot/snapshot.h"
#include "kv/private.h"

/* True if a directory above the absolute `path` admits only root and this user. */
static bool is_closed_to_others(const char *path)
{
    char dir[PATH_MAX];
    struct stat st;
    (void)snprintf(dir, sizeof dir, "%s", path);
    for (char *slash; (slash = strrchr(dir, '/')) && slash != dir;) {
        *slash = '\0';
        if (!stat(dir, &st) && !(st.st_mode & (S_IXGRP | S_IXOTH)) && (!st.st_uid || st.st_uid == geteuid()))
            return true;
    }
    return false;
}

/* Refuses to show the snapshot of a private volume to this machine's other users. The private flag guards the lookup of
 * a directory, and the kernel sends none for the root of a mount. */
static enum rgkv_err check_privacy(struct cluster *c, const struct options *o, const struct volume_snapshot *s,
                                   struct buf *why)
{
    char volume[sizeof o->snapshot];
    bool is_private = attr_is_private(&s->attr);
    if (!o->allow_other || is_closed_to_others(o->mountpoint))
        return RGKV_OK;
    (void)snprintf(volume, sizeof volume, "%.*s", (int)(strlen(o->snapshot) - strlen(s->name) - 1), o->snapshot);
    enum rgkv_err err = is_private ? RGKV_OK : private_get(c, volume, &is_private, why);
    if (err && err != RGKV_NOT_FOUND)
        return err;
    buf_clear(why);
    if (!is_private)
        return RGKV_OK;
    return FAILURE(why, RGKV_NOT_PERMITTED,
                   "%s is private, but allow_other would show its snapshot to all users of this machine: "
                   "put the mount point inside a directory of mode 700, or omit allow_other",
                   volume);
}

static enum rgkv_err set_root(struct cluster *c, struct mount *m, struct buf *why)
{
    struct volume_snapshot s;
    enum rgkv_err err = snapshots_find_to_read(c, m->options->snapshot, &s, why);
    if (!err)
        err = check_privacy(c, m->options, &s, why);
    if (err)
        return err;
    if (s.is_incomplete)
        (void)fputs("rgkvfs: warning: the snapshot " SNAPSHOTS_INCOMPLETE ". Files may be missing or older\n", stderr);
    memcpy(m->options->prefix, s.directory, sizeof s.directory);
    inodes_prefix(&m->inodes, m->options->prefix, &s.attr);
    snap_become_root(m, s.id, s.name, &s.attr);
    return RGKV_OK;
}

/* Refuses volume=VOLUME@SNAPSHOT unless such a directory exists: a new, empty one would pass for the snapshot. */
static enum rgkv_err check_volume(struct cluster *c, const char *name, struct buf *why)
{
    bool is_snapshot = registry_stat(c, name, &(struct top_dir){0}, why) &&
                       !snapshots_find_to_read(c, name, &(struct volume_snapshot){0}, why);
    buf_clear(why);
    if (is_snapshot)
        return FAILURE(why, RGKV_INVALID, "volume=%s names a snapshot: write snapshot=%s", name, name);
    return RGKV_OK;
}

void snapshot_mount_find_cluster(struct options *o)
{
    struct target t;
    if (!o->snapshot[0] || o->names_source || o->data_dir[0])
        return;
    target_find(&t);
    memcpy(o->controllers, t.addrs, sizeof t.addrs);
    o->n_controllers = t.n;
    o->embedded = !t.n;
    if (t.n && !o->key[0])
        (void)snprintf(o->key, sizeof o->key, "%s", t.key);
}

enum rgkv_err snapshot_mount_prepare(struct mount *m, const char *key_file, uint64_t timeout_us, struct buf *why)
{
    struct options *o = m->options;
    struct addr_list controllers = {0};
    struct cluster c;
    if (!o->snapshot[0] && !(o->volume[0] && strchr(o->volume + 1, '@')))
        return RGKV_OK;
    addr_list_add_all(&controllers, o->controllers, o->n_controllers);
    enum rgkv_err err = cluster_open_within(&c, &controllers, key_file, timeout_us, why);
    if (!err)
        err = o->snapshot[0] ? set_root(&c, m, why) : check_volume(&c, o->volume, why);
    cluster_close(&c);
    return err;
}
