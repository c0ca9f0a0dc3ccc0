/* restic. The settings' name is the host of its snapshots. Reading takes no lock, so that it works beside the lock of a
 * machine that has died, and with read-only storage. */
#include "base/json.h"
#include "fuse/cli/backup/tool.h"

static int back_up(const struct backup_settings *s, const struct backup_manifest *m)
{
    struct tool_command c = {0};
    TOOL_ADD(&c, "restic", "backup", "--host", s->name, ".");
    return tool_exec(&c);
}

static bool add_snapshots(const json_t *list, struct tool_backups *out)
{
    for (size_t i = 0; i < json_array_size(list); i++) {
        const json_t *snapshot = json_array_get(list, i);
        int64_t time_us = tool_parse_time_us(json_get_string(snapshot, "time"));
        if (!time_us || !json_get_text(snapshot, "short_id").len)
            return false;
        tool_backups_add(out, json_get_string(snapshot, "short_id"), time_us);
    }
    return json_is_array(list);
}

static enum rgkv_err find(const struct backup_settings *s, struct tool_backups *out, struct buf *why)
{
    struct buf text = {0};
    struct tool_command c = {.output = &text};
    TOOL_ADD(&c, "restic", "snapshots", "--no-lock", "--json", "--host", s->name);
    enum rgkv_err err = tool_run(&c, &(struct tool_source){.why = why});
    json_t *list = json_parse(buf_bytes(&text));
    if (!err && !add_snapshots(list, out))
        err = FAILURE(why, RGKV_IO, "the output of restic is not as expected");
    json_decref(list);
    buf_release(&text);
    return err;
}

/* The first line describes the snapshot, and has no path. */
static bool take_line(const void *context, struct bytes line)
{
    const struct tool_listener *l = context;
    json_t *node = json_parse(line);
    struct bytes path = json_get_text(node, "path");
    const char *type = json_get_string(node, "type");
    mode_t mode = !strcmp(type, "dir") ? S_IFDIR : !strcmp(type, "socket") ? S_IFSOCK : 0;
    if (path.len)
        l->name(l->context, bytes_from(path, 1), &(struct stat){.st_mode = mode});
    json_decref(node);
    return node != NULL;
}

static enum rgkv_err list(const struct tool_source *b, const char *top, const struct tool_listener *l)
{
    struct tool_command c = {.record = take_line, .context = l, .separator = '\n'};
    TOOL_ADD(&c, "restic", "ls", "--no-lock", "--json", "--recursive", "--", b->id);
    if (top)
        tool_add_word(&c, "/%s", top);
    return tool_run(&c, b);
}

static enum rgkv_err read_manifest(const struct tool_source *b, bool is_quiet, struct buf *out)
{
    struct tool_command c = {.output = out, .is_quiet = is_quiet};
    TOOL_ADD(&c, "restic", "dump", "--no-lock", "--quiet", "--", b->id);
    tool_add_word(&c, "/" MANIFEST_NAME);
    return tool_run(&c, b);
}

/* The option exists since restic 0.15. */
static bool restores_holes(void)
{
    static enum { UNKNOWN, YES, NO } answer;
    struct buf help = {0}, why = {0};
    struct tool_command c = {.output = &help, .is_quiet = true};
    if (answer == UNKNOWN) {
        TOOL_ADD(&c, "restic", "restore", "--help");
        answer = !tool_run(&c, &(struct tool_source){.why = &why}) && strstr(buf_string(&help), "--sparse") ? YES : NO;
    }
    buf_release(&help);
    buf_release(&why);
    return answer == YES;
}

static void add_pattern(struct tool_command *c, const char *path)
{
    buf_printf(&c->words, "--include=/");
    for (; *path; path++)
        buf_printf(&c->words, "%s%c", strchr("\\*?[]", *path) ? "\\" : "", *path);
    buf_put_u8(&c->words, 0);
}

static enum rgkv_err extract(const struct tool_source *b, const struct tool_extraction *x)
{
    struct tool_command c = {0};
    TOOL_ADD(&c, "restic", "restore", "--no-lock", "--quiet", "--target", x->directory);
    if (restores_holes())
        TOOL_ADD(&c, "--sparse");
    for (size_t i = 0; i < x->n_paths; i++)
        add_pattern(&c, x->paths[i]);
    TOOL_ADD(&c, "--", b->id);
    return tool_run(&c, b);
}

const struct backup_tool tool_restic = {
    .name = "restic",
    .repository_variable = "RESTIC_REPOSITORY",
    .replacement = "\xef\xbf\xbd" /* U+FFFD */,
    .back_up = back_up,
    .find = find,
    .list = list,
    .read_manifest = read_manifest,
    .extract = extract,
    .restores_holes = restores_holes,
};
