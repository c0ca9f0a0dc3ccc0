#include "fuse/host/unit_scope.h"

#include <stdio.h>
#include <unistd.h>

#include "base/quote.h"
#include "fuse/host/files.h"
#include "fuse/host/instance.h"

static const char *put_path(const struct options *o, struct buf *out)
{
    buf_printf(out, UNIT_SCOPE_DIR "/");
    instance_put_name(o->mountpoint, out);
    return buf_string(out);
}

/* Appends the option that limits the mount, or nothing for a mount of all files. */
static void put_scope(const struct options *o, struct buf *out)
{
    if (o->snapshot[0])
        buf_printf(out, "snapshot=%s", o->snapshot);
    else if (o->prefix[0])
        buf_printf(out, "%s=%s", o->volume[0] ? "volume" : "prefix", o->prefix);
}

/* True if the instance's own file or a drop-in sets the options, and not only the file that all mounts share. */
static bool has_own_options(const struct config *c)
{
    const struct config_value *v = &c->values[CONFIG_MOUNT_OPTIONS];
    return v->text && v->text[0] && !text_starts(v->origin, SETUP_MOUNT_FILE ":");
}

enum rgkv_err unit_scope_check(const struct config *c, const struct options *o, struct buf *why)
{
    struct buf path = {0}, former = {0}, unused = {0};
    if (!instance_is_this_process() || o->snapshot[0] || o->prefix[0] || has_own_options(c))
        return RGKV_OK;
    bool is_recorded = !access(put_path(o, &path), F_OK);
    if (is_recorded) {
        (void)!file_read(buf_string(&path), &former, &unused);
        buf_printf(why, "this unit last mounted %s at %s, but its options are gone, and it would mount all files. ",
                   buf_string(&former), o->mountpoint);
        buf_printf(why, "Restore its line RGKVFS_OPTIONS in  " SETUP_MOUNT_FILE "@");
        instance_put_name(o->mountpoint, why);
        buf_printf(why, ". To mount all files instead, run: rm ");
        quote_shell(why, bytes_str((const char *)path.data));
    }
    buf_release(&path);
    buf_release(&former);
    buf_release(&unused);
    return is_recorded ? RGKV_INVALID : RGKV_OK;
}

void unit_scope_record(const struct options *o)
{
    struct buf name = {0}, scope = {0}, former = {0}, why = {0};
    if (!instance_is_this_process())
        return;
    const char *path = put_path(o, &name);
    put_scope(o, &scope);
    enum rgkv_err err = file_read(path, &former, &why);
    if (!err && !scope.len && former.len && unlink(path))
        err = file_failure(path, "removed", &why);
    if (!err && scope.len && !bytes_eq(buf_bytes(&scope), buf_bytes(&former)) &&
        !(err = file_make_dirs(UNIT_SCOPE_DIR, 0700, &why)))
        err = file_replace(path, buf_bytes(&scope), &why);
    if (err && scope.len)
        (void)fprintf(stderr, "rgkvfs: warning: %s; without its settings this unit would mount all files\n",
                      buf_string(&why));
    buf_release(&name);
    buf_release(&scope);
    buf_release(&former);
    buf_release(&why);
}
