#include "fuse/host/private_store.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "fuse/host/files.h"
#include "fuse/host/mountpoint.h"

#define MARK "user.rgkvfs.cluster"
#define TAKEN_OVER "taken-over"

/* ---- the store's directory ---- */

void private_store_path(const char *data_dir, char ret_path[static PRIVATE_STORE_PATH_BYTES])
{
    const char *xdg = getenv("XDG_DATA_HOME"), *home = getenv("HOME");
    if (data_dir[0])
        snprintf(ret_path, PRIVATE_STORE_PATH_BYTES, "%s", data_dir);
    else if (xdg && xdg[0] == '/')
        snprintf(ret_path, PRIVATE_STORE_PATH_BYTES, "%s/rgkvfs", xdg);
    else
        snprintf(ret_path, PRIVATE_STORE_PATH_BYTES, "%s/.local/share/rgkvfs", home && home[0] == '/' ? home : "/root");
}

bool private_store_exists(const char *store) { return file_exists(store, "node/manifest"); }
bool private_store_is_taken_over(const char *store) { return file_exists(store, TAKEN_OVER); }

/* The mark gets the store's owner, who may be another user. O_EXCL follows no link that this user has put there. */
enum rgkv_err private_store_mark_taken_over(const char *store, struct buf *why)
{
    char path[PRIVATE_STORE_PATH_BYTES + sizeof "/" TAKEN_OVER];
    struct stat st;
    snprintf(path, sizeof path, "%s/" TAKEN_OVER, store);
    int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0644);
    if (fd < 0 && errno != EEXIST)
        return file_failure(path, "made", why);
    if (fd >= 0 && !stat(store, &st))
        (void)!fchown(fd, st.st_uid, st.st_gid);
    if (fd >= 0)
        close(fd);
    file_sync_all(store);
    return RGKV_OK;
}

/* ---- the mount point ---- */

static bool is_unit(const struct config *c) { return c->first_path && !strcmp(c->first_path, SETUP_MOUNT_FILE); }

void private_store_ward_off(const struct config *c, const struct options *o)
{
    struct mounted there = {0};
    (void)mountpoint_probe(o->mountpoint, &there);
    if (is_unit(c) && !there.rgkvfs) /* The attribute would go to that mount's cluster. */
        (void)setxattr(o->mountpoint, MARK, "", 0, XATTR_CREATE);
}

static bool is_immutable(const char *path)
{
    struct statx st;
    return !statx(AT_FDCWD, path, 0, 0, &st) && st.stx_attributes & STATX_ATTR_IMMUTABLE;
}

bool private_store_is_unmarked(const char *mountpoint)
{
    struct mounted there = {0};
    (void)mountpoint_probe(mountpoint, &there);
    return !there.rgkvfs && !is_immutable(mountpoint) && getxattr(mountpoint, MARK, NULL, 0) < 0 && errno == ENODATA;
}

/* Returns a file that only a machine of a cluster has, or NULL. Purging the package leaves the first two. */
static const char *cluster_file(void)
{
    static const char *const paths[] = {SETUP_KEY_FILE, "/var/lib/private/rgkv", SETUP_NODE_FILE};
    for (size_t i = 0; i < ARRAY_LEN(paths); i++)
        if (!access(paths[i], F_OK))
            return paths[i];
    return NULL;
}

/* Describes in `out` why the mount point seems to be a cluster's. An existing store may predate the cluster, so it
 * overrides the attribute only if the source asks for it. The immutable flag alone does not refuse an existing store,
 * because some people make all their mount points immutable. */
static bool find_evidence(const struct config *c, const struct options *o, bool exists, struct buf *out)
{
    const char *file = cluster_file();
    if (exists && o->names_source)
        return false;
    if (getxattr(o->mountpoint, MARK, NULL, 0) >= 0)
        buf_printf(out, "a cluster was mounted at %s", o->mountpoint);
    else if (is_immutable(o->mountpoint) && (file || !exists))
        buf_printf(out, "%s is immutable, like the mount point of a cluster", o->mountpoint);
    else if (is_unit(c) && file && !exists)
        buf_printf(out, "this machine has %s of a cluster", file);
    return out->len > 0;
}

static void explain(const struct config *c, const char *evidence, struct buf *why)
{
    if (!c->first_path) {
        buf_printf(why,
                   "no controllers are given, but %s. A private store would hide the cluster's files. Give "
                   "HOST,HOST,HOST before the mount point, or -o data=DIRECTORY for a private store",
                   evidence);
        return;
    }
    buf_printf(why,
               "%s %s, but %s. A private store would hide the cluster's files. Write "
               "RGKVFS_CONTROLLERS=HOST,HOST,HOST there, or RGKVFS_CONTROLLERS=none for a private store",
               c->first_path, access(c->first_path, F_OK) ? "does not exist" : "names no controllers", evidence);
}

enum rgkv_err private_store_check(const struct config *c, const struct options *o, bool exists, struct buf *why)
{
    struct buf evidence = {0};
    bool is_deliberate = o->data_dir[0] || (c->first_path && o->names_source);
    if (is_deliberate || !find_evidence(c, o, exists, &evidence))
        return RGKV_OK;
    explain(c, buf_string(&evidence), why);
    buf_release(&evidence);
    return RGKV_INVALID;
}
