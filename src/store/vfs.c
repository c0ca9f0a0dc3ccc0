#include "store/vfs.h"

#include <libgen.h>
#include <stdio.h>

void vfs_path(char path[static VFS_PATH_BYTES], const char *dir, const char *name)
{
    int len = snprintf(path, VFS_PATH_BYTES, "%s/%s", dir, name);
    ASSERT(len > 0 && (unsigned)len < VFS_PATH_BYTES);
}

enum rgkv_err vfs_explain(struct vfs *v, enum rgkv_err err, struct buf *why)
{
    if (why && err && why->len == 0)
        buf_printf(why, "%s", v->ops->error(v));
    return err;
}

enum rgkv_err vfs_sync_parent(struct vfs *v, const char *path)
{
    char *copy = mem_strdup(path);
    enum rgkv_err err = v->ops->sync_dir(v, dirname(copy));
    mem_free(copy);
    return err;
}

enum rgkv_err vfs_create_over(struct vfs *v, const char *path, struct vfs_file **ret_f)
{
    enum rgkv_err err = v->ops->open(v, path, true, ret_f);
    if (err != RGKV_EXISTS)
        return err;
    err = v->ops->unlink(v, path);
    return err ? err : v->ops->open(v, path, true, ret_f);
}
