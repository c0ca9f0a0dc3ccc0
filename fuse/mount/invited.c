#include "fuse/mount/invited.h"

#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>

#include "auth/access.h"

void invited_set_file(struct invited *v, const char *path)
{
    snprintf(v->path, sizeof v->path, "%s", path);
    snprintf(v->fresh, sizeof v->fresh, "%s.new", v->path);
}

static void find_file(struct invited *v, const struct options *o, const struct embedded *e)
{
    char usual[KEY_PATH_BYTES];
    key_file_default(usual);
    invited_set_file(v, o->key[0] ? o->key : e->key[0] ? e->key : usual);
}

void invited_begin(struct invited *v, struct options *o, const struct embedded *e)
{
    struct key_text t;
    struct buf why = {0};
    *v = (struct invited){0};
    find_file(v, o, e);
    if (!key_file_read(v->path, &t, &why)) {
        v->once = t.once;
        if (!o->prefix[0])
            memcpy(o->prefix, t.path, sizeof o->prefix);
    }
    buf_release(&why);
}

/* True if no rename can replace the file, although its directory may be writable. Docker mounts single files. */
static bool is_fixed(const char *path)
{
    struct statx st;
    return !statx(AT_FDCWD, path, AT_SYMLINK_NOFOLLOW, 0, &st) &&
           st.stx_attributes & (STATX_ATTR_MOUNT_ROOT | STATX_ATTR_IMMUTABLE);
}

static enum rgkv_err refuse_read_only(struct buf *why)
{
    return FAILURE(why, RGKV_IO, ", but the first use of an invite replaces its file; " ACCESS_REUSABLE_ADVICE);
}

enum rgkv_err invited_prepare(const struct invited *v, uint8_t ret_public[ED25519_BYTES], struct buf *why)
{
    struct key_text t;
    if (is_fixed(v->path)) {
        buf_printf(why, "%s is a mount point or immutable", v->path);
        return refuse_read_only(why);
    }
    enum rgkv_err err = key_file_read(v->fresh, &t, why);
    if (err) {
        buf_clear(why);
        err = key_file_read(v->path, &t, why);
        key_new(&t.own);
        t.once = false;
        if (!err && key_file_replace(v->fresh, &t, why))
            err = refuse_read_only(why);
    }
    if (!err)
        key_public(&t.own, ret_public);
    key_forget(&t.own);
    return err;
}

bool invited_finish(struct invited *v)
{
    if (!v->once || rename(v->fresh, v->path))
        return false;
    v->once = false;
    return true;
}
