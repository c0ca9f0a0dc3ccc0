/* rsync. The repository is a directory, which holds one backup. Its path is the id. */
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sysexits.h>
#include <time.h>
#include <unistd.h>

#include "fuse/cli/backup/tool.h"
#include "fuse/cli/guard/guard.h"
#include "fuse/host/files.h"

/* With --protect-args, no remote shell splits the path. */
#define COPY "rsync", "-aAXHS", "--numeric-ids", "--protect-args"

/* Makes a directory that only this user can enter. Returns false, with errno, if that fails. */
static bool make_private_directory(char ret_path[static 32])
{
    snprintf(ret_path, 32, "/tmp/rgkvfs-backup-XXXXXX");
    return mkdtemp(ret_path);
}

/* The target knows nothing of private volumes, so its top directory must keep other users out. rsync merges its
 * sources, and gives that directory the owner and mode of the first one, which is therefore an empty private directory.
 * --modify-window=-1 notices a file that has changed twice within one second. */
static int back_up(const struct backup_settings *s, const struct backup_manifest *m)
{
    char empty[32];
    struct tool_command c = {0};
    if (!make_private_directory(empty)) {
        guard_complain("cannot create a directory in /tmp: %s", strerror(errno));
        return EX_CANTCREAT;
    }
    TOOL_ADD(&c, COPY, "--modify-window=-1", "--delete", "--");
    tool_add_word(&c, "%s/", empty);
    TOOL_ADD(&c, "./");
    tool_add_word(&c, "%s/", s->repository);
    int status = tool_run_for_status(&c);
    (void)rmdir(empty);
    return status;
}

/* ---- listings, with lines such as "-rw-r--r--  4096 2027/01/31 14:00:00 db/file" ---- */

static mode_t type_of(char letter)
{
    static const char letters[] = "-dlpscb";
    static const mode_t types[] = {S_IFREG, S_IFDIR, S_IFLNK, S_IFIFO, S_IFSOCK, S_IFCHR, S_IFBLK};
    const char *found = letter ? strchr(letters, letter) : NULL;
    return found ? types[found - letters] : 0;
}

/* Decodes a listed name. rsync prints an unprintable byte as \#ooo, and escapes the backslash of a literal \#ooo in the
 * same way. */
static void unescape(const char *text, struct buf *out)
{
    while (*text) {
        bool is_escape = text_starts(text, "\\#") && strspn(text + 2, "01234567") >= 3;
        buf_put_u8(out, (uint8_t)(is_escape ? (text[2] - '0') << 6 | (text[3] - '0') << 3 | (text[4] - '0') : *text));
        text += is_escape ? 5 : 1;
    }
}

/* Returns the escaped name, or NULL if the line is malformed. */
static const char *parse_line(const char *line, struct stat *ret_st)
{
    struct tm time = {0};
    char *at = strchr(line, ' ');
    *ret_st = (struct stat){.st_mode = type_of(*line)};
    if (!at || !ret_st->st_mode)
        return NULL;
    ret_st->st_size = strtoll(at, &at, 10);
    time.tm_year = (int)strtol(at, &at, 10) - 1900; /* strptime() takes only four digits. */
    at = strptime(at, "/%m/%d %H:%M:%S", &time);
    ret_st->st_mtime = timegm(&time);
    return at && *at == ' ' ? at + 1 : NULL;
}

/* Takes one line of the listing, and ignores other lines, such as a daemon's greeting. That is safe, because a name
 * that is skipped by mistake makes the digest differ. */
static bool take_line(const void *context, struct bytes text)
{
    const struct tool_listener *l = context;
    struct buf line = {0}, path = {0};
    struct stat st;
    buf_put(&line, text);
    const char *name = parse_line(buf_string(&line), &st);
    if (name) {
        unescape(name, &path);
        l->name(l->context, buf_bytes(&path), &st);
    }
    buf_release(&line);
    buf_release(&path);
    return true;
}

/* Without --links, a line has no target after the name of a symbolic link. */
static struct tool_command listing_command(const struct tool_listener *l)
{
    struct tool_command c = {.record = take_line, .context = l, .separator = '\n', .variable = "TZ=UTC"};
    TOOL_ADD(&c, "rsync", "--list-only", "--no-human-readable", "--protect-args");
    return c;
}

/* Passes paths as a list of files, because rsync would expand wildcards in its arguments. `input` owns the list. */
static void select_paths(struct tool_command *c, const char *const *paths, size_t n, struct buf *input)
{
    for (size_t i = 0; i < n; i++)
        buf_printf(input, "./%s%c", paths[i], 0);
    c->input = buf_bytes(input);
    TOOL_ADD(c, "--from0", "--files-from=-");
}

static void add_source(struct tool_command *c, const char *id)
{
    TOOL_ADD(c, "--");
    tool_add_word(c, "%s/", id);
}

/* With a list of files, rsync requires a destination argument even for a listing, which writes nothing. */
static enum rgkv_err list(const struct tool_source *b, const char *top, const struct tool_listener *l)
{
    struct buf input = {0};
    struct tool_command c = listing_command(l);
    TOOL_ADD(&c, "--recursive");
    if (top) {
        TOOL_ADD(&c, "--ignore-missing-args");
        select_paths(&c, &top, 1, &input);
    }
    add_source(&c, b->id);
    if (top)
        TOOL_ADD(&c, "/");
    enum rgkv_err err = tool_run(&c, b);
    buf_release(&input);
    return err;
}

/* Notes that the directory is not empty. lost+found does not count, because a new file system has it. */
static void note_name(void *has_names, struct bytes path, const struct stat *st)
{
    *(bool *)has_names |= !bytes_eq(path, bytes_str(".")) && !bytes_eq(path, bytes_str("lost+found"));
}

static enum rgkv_err lists_names(const char *source, bool *ret_has_names, struct buf *why)
{
    const struct tool_listener l = {note_name, ret_has_names};
    struct tool_command c = listing_command(&l);
    *ret_has_names = false;
    TOOL_ADD(&c, "--dirs", "--ignore-missing-args", "--", source);
    return tool_run(&c, &(struct tool_source){.why = why});
}

/* Lists the directory itself first, because only then does rsync tell a missing directory from a failure. */
static enum rgkv_err find(const struct backup_settings *s, struct tool_backups *out, struct buf *why)
{
    struct buf source = {0};
    bool has_names = true;
    buf_put(&source, bytes_str(s->repository));
    while (source.data[source.len - 1] == '/')
        source.len--;
    enum rgkv_err err = lists_names(buf_string(&source), &has_names, why);
    source.data[source.len - 1] = '/';
    if (!err && has_names)
        err = lists_names(buf_string(&source), &has_names, why);
    if (!err && has_names)
        tool_backups_add(out, s->repository, 0);
    buf_release(&source);
    return err;
}

/* ---- copying ---- */

static enum rgkv_err read_manifest(const struct tool_source *b, bool is_quiet, struct buf *out)
{
    char directory[32], file[64];
    struct tool_command c = {.is_quiet = is_quiet};
    if (!make_private_directory(directory))
        return file_failure("a directory in /tmp", "created", b->why);
    snprintf(file, sizeof file, "%s/" MANIFEST_NAME, directory);
    TOOL_ADD(&c, "rsync", "--protect-args", "--");
    tool_add_word(&c, "%s/" MANIFEST_NAME, b->id);
    TOOL_ADD(&c, file);
    enum rgkv_err err = tool_run(&c, b);
    if (!err)
        err = file_read(file, out, b->why);
    (void)unlink(file);
    (void)rmdir(directory);
    return err;
}

static enum rgkv_err extract(const struct tool_source *b, const struct tool_extraction *x)
{
    struct buf input = {0};
    struct tool_command c = {0};
    TOOL_ADD(&c, COPY, "--recursive");
    select_paths(&c, x->paths, x->n_paths, &input);
    add_source(&c, b->id);
    tool_add_word(&c, "%s/", x->directory);
    enum rgkv_err err = tool_run(&c, b);
    buf_release(&input);
    return err;
}

const struct backup_tool tool_rsync = {
    .name = "rsync",
    .lists_digest = true,
    .back_up = back_up,
    .find = find,
    .list = list,
    .read_manifest = read_manifest,
    .extract = extract,
};
