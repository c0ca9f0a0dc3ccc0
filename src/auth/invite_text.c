#include "auth/invite_text.h"

static struct bytes next_word(struct bytes *rest) { return bytes_take_word(rest, " \t\n\v\f\r"); }

struct parts {
    struct bytes plain; /* The line without the word `reusable` and the comment. */
    bool is_absolute;   /* PATH begins with a slash. */
    bool reusable;
};

static struct parts parts_of(struct bytes text)
{
    struct parts p = {0};
    struct bytes rest = text;
    (void)next_word(&rest);
    if (!bytes_eq(next_word(&rest), bytes_str("admin"))) {
        struct bytes path = next_word(&rest);
        p.is_absolute = bytes_starts(path, bytes_str("/")) || bytes_starts(path, bytes_str("\"/"));
    }
    size_t end = text.len - rest.len, end_before_last = end;
    for (struct bytes word; (word = next_word(&rest)).len && word.data[0] != '#';) {
        p.reusable = bytes_eq(word, bytes_str("reusable"));
        end_before_last = end;
        end = text.len - rest.len;
    }
    p.plain = bytes_first(text, p.reusable ? end_before_last : end);
    return p;
}

/* Removes the mount point from the beginning of the path. The mount point alone is refused, because it is what remains
 * of /mnt/kv/$DIR if the variable is empty, and would open all files. */
static enum rgkv_err strip_mountpoint(struct invite *i, const char *mountpoint, struct buf *why)
{
    const char *top = mountpoint + strspn(mountpoint, "/");
    char *path = i->line.path;
    size_t len = strlen(top);
    i->names_mountpoint = len && text_starts(path, top) && (!path[len] || path[len] == '/');
    if (!i->names_mountpoint)
        return RGKV_OK;
    if (!path[len])
        return FAILURE(why, RGKV_INVALID, "the path is the mount point: name a directory, or write / for all files");
    memmove(path, path + len + 1, strlen(path + len + 1) + 1);
    return RGKV_OK;
}

enum rgkv_err invite_parse(struct bytes text, const char *mountpoint, struct invite *ret_i, struct buf *why)
{
    struct parts p = parts_of(text);
    struct invite i = {0};
    enum rgkv_err err = access_parse_invite(p.plain, &i.line, why);
    if (!err && p.is_absolute)
        err = strip_mountpoint(&i, mountpoint, why);
    i.line.once = !p.reusable;
    if (!err)
        *ret_i = i;
    return err;
}
