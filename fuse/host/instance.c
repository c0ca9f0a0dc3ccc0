#include "fuse/host/instance.h"

#include <ctype.h>
#include <dirent.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <stdlib.h>
#include <strings.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/quote.h"
#include "fuse/host/private_store.h"

#define FILE_PREFIX "rgkvfs@"
#define UNIT_VARIABLE "RGKVFS_WAITS_AT_BOOT" /* Only our unit sets it. Running mounts keep this name. */

bool instance_is_this_process(void) { return getenv(UNIT_VARIABLE); }

/* ---- names ---- */

void instance_put_name(const char *mountpoint, struct buf *out)
{
    const char *path = mountpoint + 1;
    for (const char *c = path; *c; c++)
        if (isalnum((uint8_t)*c) || strchr(c == path ? ":_" : ":_./", *c))
            buf_put_u8(out, *c == '/' ? '-' : (uint8_t)*c);
        else
            buf_printf(out, "\\x%02x", (uint8_t)*c);
}

/* Returns the byte that "xHH" at `text` stands for, or 0. */
static int hex_at(const char *text)
{
    if (text[0] != 'x' || !isxdigit((uint8_t)text[1]) || !isxdigit((uint8_t)text[2]))
        return 0;
    return (int)strtol((char[]){text[1], text[2], '\0'}, NULL, 16);
}

const char *instance_put_mountpoint(const char *instance, struct buf *out)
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

/* True if `name` stands for the last components of the path, as db does for /srv/db. */
static bool is_tail(const char *name, const char *instance)
{
    for (const char *dash = strchr(instance, '-'); dash; dash = strchr(dash + 1, '-'))
        if (is_misspelt(name, dash + 1))
            return true;
    return false;
}

/* Returns the part of a file's name after the program's name and a separator: srv-db for rgkvfs@srv-db, rgkvfs-srv-db
 * and rgkv.srv-db. Returns NULL for a file that is not ours. */
static const char *instance_part(const char *file)
{
    if (strncasecmp(file, "rgkv", strlen("rgkv")) != 0)
        return NULL;
    while (isalpha((uint8_t)*file))
        file++;
    return file + (*file && strchr("@-_.:", *file));
}

static bool is_file_of_service(const char *file)
{
    static const char *const files[] = {"rgkvd", "rgkvfs", "rgkvfs-backup", "rgkvfs-notify", "rgkvfs-plugin"};
    for (size_t i = 0; i < ARRAY_LEN(files); i++)
        if (!strcmp(file, files[i]))
            return true;
    return false;
}

/* True if the name is that of a backup copy, as people, editors and package managers leave behind. */
static bool is_backup(const char *file)
{
    static const char *const patterns[] = {"*~", "*.bak", "*.old", "*.orig", "*.save", "*.dpkg-*", "*.rpm*"};
    for (size_t i = 0; i < ARRAY_LEN(patterns); i++)
        if (!fnmatch(patterns[i], file, 0))
            return true;
    return false;
}

/* ---- the files beside the missing one ---- */

/* True if `name` is the correct instance name of another path that exists, as srv-my-db is for /srv/my/db. A mount at
 * that path may hang, so the check sends it no request. */
static bool has_own_mountpoint(const char *name)
{
    struct buf path = {0};
    struct statx st;
    const char *text = instance_put_mountpoint(name, &path);
    bool is_instance = !strstr(text, "//") && text[strlen(text) - 1] != '/';
    bool has = is_instance && (!statx(AT_FDCWD, text, AT_STATX_DONT_SYNC | AT_NO_AUTOMOUNT, 0, &st) || errno != ENOENT);
    buf_release(&path);
    return has;
}

/* True if reading the file `path` would change a setting. Otherwise its name is harmless: a drop-in may name the file
 * or override its settings. systemd may also have read the file, because it treats the correct path as a glob pattern,
 * which matches the name without backslashes. A file whose name lacks FILE_PREFIX may configure a second backup
 * service. In such a file, only the variables that are specific to mounts count. */
static bool would_change(const struct config *c, const char *path, bool has_prefix)
{
    struct config with;
    struct stat st;
    struct buf unused = {0};
    char *argv[] = {"--config", (char *)c->first_path, "--config", (char *)path};
    if (stat(path, &st) || !S_ISREG(st.st_mode))
        return false;
    bool changes = config_peek(&with, ARRAY_LEN(argv), argv, CONFIG_CONTROLLERS, &unused) != RGKV_OK && has_prefix;
    for (enum config_variable v = 0; v < CONFIG_VARIABLES; v++)
        if (with.values[v].text && (has_prefix || config_definitions[v].required == CONFIG_CONTROLLERS))
            changes |= !c->values[v].text || strcmp(c->values[v].text, with.values[v].text) != 0;
    config_release(&with);
    buf_release(&unused);
    return changes;
}

enum relation { UNRELATED, PERHAPS_MEANT, EVIDENTLY_MEANT };

/* Judges whether `file` is meant for this instance. A file like rgkvfs@db may be a leftover of a mount at /db. So that
 * file makes the unit for /srv/db fail only if the unit has never mounted there. Otherwise the file gets a warning. */
static enum relation relation_of(const char *file, const char *instance, const struct options *o)
{
    const char *name = instance_part(file);
    if (!name || is_file_of_service(file) || is_backup(file))
        return UNRELATED;
    bool misspelt = is_misspelt(name, instance), tail = is_tail(name, instance);
    if (text_starts(file, FILE_PREFIX) && has_own_mountpoint(name))
        return misspelt || tail ? PERHAPS_MEANT : UNRELATED;
    if (misspelt || (tail && !o->embedded && private_store_is_unmarked(o->mountpoint)))
        return EVIDENTLY_MEANT;
    return PERHAPS_MEANT;
}

static void put_command(const char *program, const char *first, const char *second, struct buf *out)
{
    buf_printf(out, "%s ", program);
    quote_shell(out, bytes_str(first));
    if (!second)
        return;
    buf_put_u8(out, ' ');
    quote_shell(out, bytes_str(second));
}

static void explain(const char *wrong, const char *right, struct buf *why)
{
    buf_printf(why, "no unit reads %s, because that name is not spelt as systemd expects. Run: ", wrong);
    put_command("mv", wrong, right, why);
}

static void warn(const char *other, const char *right, struct buf *notes)
{
    buf_printf(notes, "warning: this mount has no settings file of its own, and does not read ");
    quote_name(notes, bytes_str(other));
    buf_printf(notes, ". If that file is meant for this mount, run: ");
    put_command("mv", other, right, notes);
    buf_printf(notes, ". Otherwise, to silence this warning, run: ");
    put_command("touch", right, NULL, notes);
    buf_put_u8(notes, '\n');
}

/* `name` points to the last part of `path`. */
static enum rgkv_err check_neighbours(struct config *c, const struct options *o, const char *path, const char *name,
                                      struct buf *why)
{
    enum rgkv_err err = RGKV_OK;
    struct buf other = {0};
    buf_put(&other, bytes_of(path, (size_t)(name - path)));
    DIR *dir = opendir(buf_string(&other));
    for (const struct dirent *e; dir && !err && (e = readdir(dir));) {
        enum relation relation = relation_of(e->d_name, name + strlen(FILE_PREFIX), o);
        buf_clear(&other);
        buf_printf(&other, "%.*s%s", (int)(name - path), path, e->d_name);
        if (relation == UNRELATED || !would_change(c, buf_string(&other), text_starts(e->d_name, FILE_PREFIX)))
            continue;
        if (relation == PERHAPS_MEANT) {
            warn(buf_string(&other), path, &c->notes);
        } else {
            explain(buf_string(&other), path, why);
            err = RGKV_INVALID;
        }
    }
    if (dir)
        closedir(dir);
    buf_release(&other);
    return err;
}

enum rgkv_err instance_check_file(struct config *c, const struct options *o, int argc, char **argv, struct buf *why)
{
    for (int i = 2; i < argc; i++) {
        const char *slash = strrchr(argv[i], '/');
        if (!strcmp(argv[i - 1], "--config") && slash && text_starts(slash + 1, FILE_PREFIX) && access(argv[i], F_OK))
            return check_neighbours(c, o, argv[i], slash + 1, why);
    }
    return RGKV_OK;
}
