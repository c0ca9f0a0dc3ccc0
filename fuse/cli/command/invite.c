/* `rgkvfs invite`: writes a line to .ctrl/invite, and prints the key file that it reads from the same descriptor. */
#include <libgen.h>
#include <stdio.h>

#include "base/quote.h"
#include "fuse/cli/command/files.h"
#include "fuse/cli/command/table.h"
#include "fuse/host/mountpoint.h"

#define OWN_KEY_RELEASE "0.17.0" /* An older mount returns the latest key of any program. */

static bool is_quota(const struct invocation *in, int i)
{
    return i < in->n_words && text_starts(in->words[i], "max=");
}

static bool has_path(const struct invocation *in) { return in->n_words < 2 || strcmp(in->words[1], "admin") != 0; }

/* Checks the operands, and counts those before MOUNTPOINT. `read` and `write` require PATH, because a line without it
 * gives access to all files. Otherwise an empty variable, or a PATH that is mistaken for MOUNTPOINT, could widen the
 * credential. */
enum rgkv_err command_invite_operands(const struct invocation *in, int *ret_n, struct buf *why)
{
    int n = has_path(in) ? 3 : 2;
    if (in->n_words < n || (has_path(in) && is_quota(in, 2)))
        return FAILURE(why, RGKV_INVALID,
                       "write rgkvfs invite NAME read|write PATH (/ means all files), or rgkvfs invite NAME admin");
    for (int i = 0; i < n; i++)
        if (!*in->words[i] || strpbrk(in->words[i], " \t\n\v\f\r"))
            return FAILURE(why, RGKV_INVALID, "the arguments of invite cannot be empty, or contain spaces");
    *ret_n = n + is_quota(in, n);
    return RGKV_OK;
}

/* True if the absolute path, or its nearest ancestor that exists, lies on a mount of rgkvfs. */
static bool is_on_a_mount(const char *path)
{
    struct mounted there = {0};
    char *copy = mem_strdup(path), *at = copy;
    while (strlen(at) > 1 && !mountpoint_probe(at, &there))
        at = dirname(at);
    mem_free(copy);
    return there.rgkvfs;
}

/* True if `path` is below the mount point that the mount reports in mount/options. The mount translates such a path
 * into one from the cluster's root. */
static bool is_below_mountpoint(const char *mount, const char *path)
{
    struct buf options = {0}, top = {0};
    bool was_read = !reply_read(mount, "mount/options", &options);
    struct bytes rest = buf_bytes(&options);
    bool is_known =
        was_read && bytes_eq(bytes_take_word(&rest, " "), bytes_str("mountpoint")) && quote_take_name(&rest, &top);
    buf_put_u8(&top, '/');
    size_t len = top.len;
    bool is_below = is_known && text_starts(path, buf_string(&top)) && path[len + strspn(path + len, "/")];
    buf_release(&options);
    buf_release(&top);
    return is_below;
}

/* Prints an error and returns false if PATH looks like a local path on an rgkvfs mount, but the mount would take it
 * literally as a path from the cluster's root. */
static bool check_path(const char *mount, const char *path)
{
    struct buf name = {0};
    if (path[0] != '/' || is_below_mountpoint(mount, path) || !is_on_a_mount(path))
        return true;
    quote_name(&name, bytes_str(path));
    fprintf(stderr,
            "rgkvfs: %s is a mount point, or lies on another mount than the one that invites. Write a PATH that begins "
            "at the cluster's root, such as projects/web, or / for all files\n",
            buf_string(&name));
    buf_release(&name);
    return false;
}

/* Writes the request to .ctrl/invite, and reads the key file into `key`. PATH is quoted where needed, so that none of
 * its characters is taken for a separator. */
static int ask(const struct invocation *in, struct buf *key)
{
    struct buf line = {0};
    for (int i = 0; i < in->n_words; i++) {
        if (i == 2 && has_path(in))
            quote_name(&line, bytes_str(in->words[i]));
        else
            buf_put(&line, bytes_str(in->words[i]));
        buf_put_u8(&line, ' ');
    }
    int code = command_ask_file(in->mount, "invite", (char *[]){buf_string(&line)}, 1, key);
    buf_release(&line);
    return code;
}

int command_invite(const struct invocation *in)
{
    struct buf version = {0}, key = {0};
    if (has_path(in) && !check_path(in->mount, in->words[2]))
        return COMMAND_WRONG;
    if (!command_read_file(in->mount, "version", &version))
        return COMMAND_DOWN;
    bool is_safe = reply_version_is_since(buf_string(&version), OWN_KEY_RELEASE);
    buf_release(&version);
    if (!is_safe) {
        fprintf(stderr, "rgkvfs: the running mount is of an older release: restart it, or run rgkvfs upgrade\n");
        return COMMAND_REFUSED;
    }
    int code = ask(in, &key);
    if (key.len) {
        fwrite(key.data, 1, key.len, stdout);
        explicit_bzero(key.data, key.len);
    }
    buf_release(&key);
    return code;
}
