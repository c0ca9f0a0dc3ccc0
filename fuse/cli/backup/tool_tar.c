/* GNU tar. The repository is one archive, whose path is the id, and whose members begin with "./". --xattrs includes
 * the ACLs with their numbers, whereas --acls would store the names of users. */
#include <fcntl.h>
#include <sysexits.h>
#include <unistd.h>

#include "fuse/cli/backup/tool.h"
#include "fuse/cli/guard/guard.h"
#include "fuse/host/files.h"

#define TAR "tar", "--force-local", "--numeric-owner"

static bool lacks_a_name(const struct backup_manifest *m)
{
    ARRAY_FOR_EACH(const struct manifest_entry, e, m->entries, m->n_entries)
        if (e->kind == MANIFEST_MISSING)
            return true;
    return false;
}

/* A top-level name must be extractable alone, so hard links that cross such names become separate files. */
static int write_archive(const char *path, const struct backup_manifest *m)
{
    struct tool_command c = {0};
    TOOL_ADD(&c, TAR, "--create", "--auto-compress", "--xattrs", "--sparse", "--file", path);
    if (m->links_cross)
        TOOL_ADD(&c, "--hard-dereference");
    TOOL_ADD(&c, ".");
    return tool_run_for_status(&c);
}

/* Writes the archive beside the old one, and replaces that only with a complete archive that is on the disk. */
static int replace_archive(const char *path, const char *new_path, const struct backup_manifest *m, struct buf *why)
{
    (void)unlink(new_path);
    int fd = open(new_path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (fd < 0) {
        (void)!file_failure(new_path, "created", why);
        return EX_CANTCREAT;
    }
    int status = write_archive(new_path, m);
    if (!status && (fsync(fd) ? file_failure(new_path, "written", why) : file_rename(new_path, path, why)))
        status = EX_IOERR;
    if (status)
        (void)unlink(new_path);
    close(fd);
    return status;
}

/* The new archive's name keeps the suffix, by which tar chooses the compression. */
static int back_up(const struct backup_settings *s, const struct backup_manifest *m)
{
    struct buf new_path = {0}, why = {0};
    const char *name = strrchr(s->repository, '/') + 1;
    buf_printf(&new_path, "%.*s.new-%s", (int)(name - s->repository), s->repository, name);
    int status = lacks_a_name(m)
                     ? FAILURE(&why, EX_DATAERR, "the snapshot is incomplete, so %s was not replaced", s->repository)
                     : replace_archive(s->repository, buf_string(&new_path), m, &why);
    if (why.len)
        guard_complain("%s", buf_string(&why));
    buf_release(&new_path);
    buf_release(&why);
    return status;
}

static enum rgkv_err find(const struct backup_settings *s, struct tool_backups *out, struct buf *why)
{
    struct stat st;
    if (stat(s->repository, &st))
        return errno == ENOENT ? RGKV_OK : file_failure(s->repository, "read", why);
    if (st.st_size)
        tool_backups_add(out, s->repository, (int64_t)st.st_mtime * 1000000);
    return RGKV_OK;
}

/* Takes what follows a backslash: three octal digits, or a letter as in C. */
static uint8_t take_escape(struct reader *r)
{
    static const char letters[] = "abfnrtv", bytes[] = "\a\b\f\n\r\t\v";
    uint8_t first = read_u8(r);
    const char *letter = first ? strchr(letters, first) : NULL;
    if (first < '0' || first > '7')
        return letter ? (uint8_t)bytes[letter - letters] : first;
    uint8_t second = read_u8(r), third = read_u8(r);
    return (uint8_t)((first & 7) << 6 | (second & 7) << 3 | (third & 7));
}

/* A line is an escaped name, which ends with a slash for a directory. */
static bool take_line(const void *context, struct bytes line)
{
    const struct tool_listener *l = context;
    struct buf path = {0};
    struct reader r = reader_of(bytes_from(line, bytes_starts(line, bytes_str("./")) ? 2 : 0));
    while (r.ok && r.rest.len) {
        uint8_t c = read_u8(&r);
        buf_put_u8(&path, c == '\\' ? take_escape(&r) : c);
    }
    bool is_directory = path.len && path.data[path.len - 1] == '/';
    path.len -= is_directory;
    if (path.len)
        l->name(l->context, buf_bytes(&path), &(struct stat){.st_mode = is_directory ? S_IFDIR : 0});
    buf_release(&path);
    return r.ok;
}

static enum rgkv_err list(const struct tool_source *b, const char *top, const struct tool_listener *l)
{
    struct tool_command c = {.record = take_line, .context = l, .separator = '\n'};
    TOOL_ADD(&c, TAR, "--list", "--quoting-style=escape", "--file", b->id);
    return tool_run(&c, b);
}

/* The manifest is among the first members, and --occurrence stops there. */
static enum rgkv_err read_manifest(const struct tool_source *b, bool is_quiet, struct buf *out)
{
    struct tool_command c = {.output = out, .is_quiet = is_quiet};
    TOOL_ADD(&c, TAR, "--extract", "--to-stdout", "--occurrence", "--file", b->id);
    tool_add_word(&c, "./" MANIFEST_NAME);
    return tool_run(&c, b);
}

/* tar stores a file's contents only under its first name. If a top-level directory has hard links, a deeper path
 * therefore needs all of that directory. */
static void add_member(const struct tool_extraction *x, const char *path, struct buf *members)
{
    const struct manifest_entry *e = x->manifest ? manifest_find(x->manifest, bytes_str(path)) : NULL;
    buf_printf(members, "./%s%c", e && e->tally.links && !x->manifest->links_cross ? e->name : path, 0);
}

static enum rgkv_err extract(const struct tool_source *b, const struct tool_extraction *x)
{
    struct buf members = {0};
    for (size_t i = 0; i < x->n_paths; i++)
        add_member(x, x->paths[i], &members);
    struct tool_command c = {.input = buf_bytes(&members)};
    TOOL_ADD(&c, TAR, "--extract", "--same-permissions", "--xattrs", "--xattrs-include=*", "--warning=no-timestamp",
             "--file", b->id, "--directory", x->directory, "--null", "--no-unquote", "--no-wildcards",
             "--files-from=-");
    enum rgkv_err err = tool_run(&c, b);
    buf_release(&members);
    return err;
}

const struct backup_tool tool_tar = {
    .name = "tar",
    .back_up = back_up,
    .find = find,
    .list = list,
    .read_manifest = read_manifest,
    .extract = extract,
};
