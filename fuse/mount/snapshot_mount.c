#include "fuse/mount/snapshot_mount.h"

#include <stdio.h>

#include "fuse/catalog/registry.h"
#include "fuse/catalog/snapshots.h"
#include "fuse/host/target.h"
#include "fuse/virtual/snapshot/snapshot.h"

static enum rgkv_err set_root(struct cluster *c, struct mount *m, struct buf *why)
{
    struct volume_snapshot s;
    enum rgkv_err err = snapshots_find_to_read(c, m->options->snapshot, &s, why);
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
