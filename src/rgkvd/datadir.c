#include "rgkvd/datadir.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "ctrl/status/last_words.h"
#include "server/server.h"
#include "store/headroom.h"
#include "store/wal/spares.h"
#include "store/smallfile.h"

#define CLONED_NAME "cloned"

/* Somebody else's directory: whatever is written there, its owner could change. */
static enum rgkv_err check_owner(const char *dir, struct buf *why)
{
    struct stat st;
    if (geteuid() == 0 || stat(dir, &st) != 0 || st.st_uid == geteuid())
        return RGKV_OK;
    return FAILURE(why, RGKV_CONFLICT, "%s belongs to another user (%u)", dir, (unsigned)st.st_uid);
}

static enum rgkv_err make_and_lock(struct vfs *v, const char *dir, struct buf *why)
{
    char path[VFS_PATH_BYTES];
    vfs_path(path, dir, "lock");
    enum rgkv_err err = v->ops->mkdir(v, dir);
    if (!err)
        err = vfs_sync_parent(v, dir);
    if (!err && (err = check_owner(dir, why)))
        return err;
    if (!err)
        err = v->ops->lock(v, path);
    return vfs_explain(v, err, why);
}

/* What a daemon may have left that died before its first manifest. */
static bool harmless(const char *name)
{
    static const char *const names[] = {"lock", "manifest.tmp", "replicas", "lost+found", "lost-addresses",
                                        "groups", "groups.tmp", UPGRADE_AGREED_NAME, HEADROOM_NAME, WAL_SPARES_NAME};
    for (unsigned i = 0; i < ARRAY_LEN(names); i++)
        if (strcmp(name, names[i]) == 0)
            return true;
    return strncmp(name, "key", 3) == 0 /* and its temporary files */ || strncmp(name, "former-", 7) == 0;
}

static enum rgkv_err check_names(struct vfs *v, const char *dir, bool (*allowed)(const char *name), const char *sentence, struct buf *why)
{
    struct buf names = {0};
    enum rgkv_err err = v->ops->list(v, dir, &names);
    for (size_t at = 0; !err && at < names.len; at += strlen((const char *)names.data + at) + 1) {
        const char *name = (const char *)names.data + at;
        if (allowed(name))
            continue;
        buf_printf(why, "%s holds %s, but %s", dir, name, sentence);
        err = RGKV_CONFLICT;
    }
    buf_release(&names);
    return err;
}

static bool nothing(const char *name) { return false; }

static enum rgkv_err check_blank(struct vfs *v, const char *dir, struct buf *why)
{
    char path[VFS_PATH_BYTES];
    vfs_path(path, dir, "replicas");
    enum rgkv_err err = check_names(v, path, nothing, "the manifest of its node is missing" LAST_WORDS_IDENTITY, why);
    if (!err || err == RGKV_NOT_FOUND)
        err = check_names(v, dir, harmless, "no data of a node: use an empty directory", why);
    return vfs_explain(v, err, why);
}

static enum rgkv_err load(struct vfs *v, const char *dir, struct manifest *ret_m, struct buf *why)
{
    enum rgkv_err err = server_manifest_load(v, dir, ret_m, why);
    if (err == RGKV_DAMAGED || err == RGKV_IO)
        buf_printf(why, LAST_WORDS_IDENTITY);
    if (err != RGKV_NOT_FOUND)
        return err;
    buf_clear(why);
    *ret_m = (struct manifest){0};
    return check_blank(v, dir, why);
}

enum rgkv_err datadir_open(struct vfs *v, const char *dir, struct manifest *ret_m, struct buf *why)
{
    enum rgkv_err err = make_and_lock(v, dir, why);
    return err ? err : load(v, dir, ret_m, why);
}

enum rgkv_err datadir_raise_format(const char *dir, struct manifest *m, struct buf *why)
{
    char path[VFS_PATH_BYTES];
    vfs_path(path, dir, UPGRADE_AGREED_NAME);
    if (m->format < FORMAT_FLOOR && m->cluster && access(path, F_OK) != 0)
        return FAILURE(why, RGKV_CONFLICT,
                       "this node's data is older than release %s, so its cluster must be upgraded with one stop: run "
                       "install.sh, or unmount the old mounts, stop all nodes and create %s; see rgkv-one-stop(7)",
                       FLOOR_RELEASE, path);
    m->format = MAX(m->format, FORMAT_FLOOR);
    return RGKV_OK;
}

enum rgkv_err datadir_mark_cloned(struct vfs *v, const char *dir, struct buf *why)
{
    char path[VFS_PATH_BYTES];
    vfs_path(path, dir, CLONED_NAME);
    return small_file_write(v, path, BYTES_EMPTY, why);
}

bool datadir_is_cloned(const char *dir, struct buf *why)
{
    char path[VFS_PATH_BYTES];
    vfs_path(path, dir, CLONED_NAME);
    if (access(path, F_OK) != 0)
        return false;
    buf_printf(why,
               "%s is a copy of another node's data directory, and the cluster has refused it. To use this machine as "
               "a new node, start it with an empty data directory: rgkvfs connect --fresh - MOUNTPOINT. If the "
               "other node is gone for ever, remove %s: see \"A machine was cloned\" in rgkv-recovery(7)",
               dir, path);
    return true;
}

/* No chown helps the service: systemd makes its user, and lets it write only to STATE_DIRECTORY. */
void datadir_advise(const char *dir, struct buf *why)
{
    const char *state = getenv("STATE_DIRECTORY");
    if (state && strcmp(state, dir) != 0 && why->len && memmem(why->data, why->len, dir, strlen(dir)))
        buf_printf(why, ". The service can write only to %s: see \"Data on another disk\" in rgkv-disks(7)", state);
}
