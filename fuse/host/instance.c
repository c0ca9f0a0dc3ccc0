#include "fuse/host/instance.h"

#include <ctype.h>
#include <dirent.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/quote.h"

#define FILE_PREFIX "rgkvfs@"

/* Returns the byte that "xHH" at `text` stands for, or 0. */
static int hex_at(const char *text)
{
    if (text[0] != 'x' || !isxdigit((uint8_t)text[1]) || !isxdigit((uint8_t)text[2]))
        return 0;
    return (int)strtol((char[]){text[1], text[2], '\0'}, NULL, 16);
}

/* As `systemd-escape --unescape --path` does. */
static const char *put_mountpoint(const char *instance, struct buf *out)
{
    buf_put_u8(out, '/');
    for (const char *c = instance; *c; c++) {
        int escaped = *c == '\\' ? hex_at(c + 1) : 0;
        buf_put_u8(out, (uint8_t)(escaped ? escaped : *c == '-' ? '/' : *c));
        c += escaped ? 3 : 0;
    }
    return buf_string(out);
}

static size_t length_without_suffix(const char *name)
{
    const char *dot = strrchr(name, '.');
    return dot && (!strcmp(dot, ".service") || !strcmp(dot, ".conf")) ? (size_t)(dot - name) : strlen(name);
}

static int folded(int byte) { return byte == '_' ? '-' : tolower(byte); }

/* True if `name` is `instance` with some of these slips:
 * - A byte is not escaped, or its backslash is missing or doubled.
 * - A letter has the other case, or an underscore stands for a dash.
 * - A dash stands for the first or a last slash of the path.
 * - The name has the suffix of a unit or a drop-in. */
static bool is_misspelt(const char *name, const char *instance)
{
    const char *end = name + length_without_suffix(name);
    name += *name == '-';
    while (*instance && *name) {
        int escaped = *instance == '\\' ? hex_at(instance + 1) : 0;
        const char *hex = name + strspn(name, "\\");
        if (escaped && hex_at(hex) == escaped)
            name = hex + 3;
        else if (folded((uint8_t)*name++) != folded(escaped ? escaped : (uint8_t)*instance))
            return false;
        instance += escaped ? 4 : 1;
    }
    return !*instance && (!*name || name + (*name == '-') == end);
}

/* True if `name` is the correct instance name of another path that exists, as srv-my-db is for /srv/my/db. A mount at
 * that path may hang, so the check sends it no request. */
static bool has_own_mountpoint(const char *name)
{
    struct buf path = {0};
    struct statx st;
    const char *text = put_mountpoint(name, &path);
    bool is_instance = !strstr(text, "//") && text[strlen(text) - 1] != '/';
    bool has = is_instance && (!statx(AT_FDCWD, text, AT_STATX_DONT_SYNC | AT_NO_AUTOMOUNT, 0, &st) || errno != ENOENT);
    buf_release(&path);
    return has;
}

/* True if reading the file `path` would change a setting. Otherwise its misspelt name is harmless: a drop-in may name
 * the file or override its settings. systemd may also have read the file, because it treats the correct path as a glob
 * pattern, which matches the name without backslashes. */
static bool would_change(const struct config *c, const char *path)
{
    struct config with;
    struct buf unused = {0};
    char *argv[] = {"--config", (char *)c->first_path, "--config", (char *)path};
    bool changes = config_read(&with, ARRAY_LEN(argv), argv, CONFIG_CONTROLLERS, &unused) != RGKV_OK;
    for (enum config_variable v = 0; v < CONFIG_VARIABLES; v++)
        changes |= with.values[v].text && (!c->values[v].text || strcmp(c->values[v].text, with.values[v].text) != 0);
    config_release(&with);
    buf_release(&unused);
    return changes;
}

static void explain(const char *wrong, const char *right, struct buf *why)
{
    buf_printf(why, "no unit reads %s, because that name is not spelt as systemd expects. Type: mv ", wrong);
    quote_shell(why, bytes_str(wrong));
    buf_put_u8(why, ' ');
    quote_shell(why, bytes_str(right));
}

/* `name` points to the last part of `path`. */
static enum rgkv_err check_neighbours(const struct config *c, const char *path, const char *name, struct buf *why)
{
    enum rgkv_err err = RGKV_OK;
    struct buf other = {0};
    buf_put(&other, bytes_of(path, (size_t)(name - path)));
    DIR *dir = opendir(buf_string(&other));
    for (const struct dirent *e; dir && !err && (e = readdir(dir));) {
        const char *instance = text_starts(e->d_name, FILE_PREFIX) ? e->d_name + strlen(FILE_PREFIX) : NULL;
        if (!instance || !is_misspelt(instance, name + strlen(FILE_PREFIX)) || has_own_mountpoint(instance))
            continue;
        buf_clear(&other);
        buf_printf(&other, "%.*s%s", (int)(name - path), path, e->d_name);
        const char *wrong = buf_string(&other);
        if (would_change(c, wrong)) {
            explain(wrong, path, why);
            err = RGKV_INVALID;
        }
    }
    if (dir)
        closedir(dir);
    buf_release(&other);
    return err;
}

enum rgkv_err instance_check_file(const struct config *c, int argc, char **argv, struct buf *why)
{
    for (int i = 2; i < argc; i++) {
        const char *slash = strrchr(argv[i], '/');
        if (!strcmp(argv[i - 1], "--config") && slash && text_starts(slash + 1, FILE_PREFIX) && access(argv[i], F_OK))
            return check_neighbours(c, argv[i], slash + 1, why);
    }
    return RGKV_OK;
}
