/* BorgBackup 1.x. An archive is called NAME-TIME, with the settings' name. */
#include <fnmatch.h>

#include "base/json.h"
#include "fuse/cli/backup/tool.h"

#define TIME_PATTERN "[0-9][0-9][0-9][0-9]-[0-9][0-9]-[0-9][0-9]T[0-9][0-9]:[0-9][0-9]:[0-9][0-9]"
#define LOCK_WAIT "--lock-wait=60"
#define LOCALE "LC_ALL=C.UTF-8" /* borg converts names to the encoding of its locale. */

/* The name has microseconds, because borg refuses a second archive of the same name. */
static int back_up(const struct backup_settings *s, const struct backup_manifest *m)
{
    struct tool_command c = {0};
    TOOL_ADD(&c, "borg", "create", LOCK_WAIT, "--numeric-ids");
    tool_add_word(&c, "::%s-{utcnow:%%Y-%%m-%%dT%%H:%%M:%%S.%%f}", s->name);
    TOOL_ADD(&c, ".");
    return tool_exec(&c);
}

/* The recipe of release 0.16.0 names its archives by the time alone, in a repository that nothing else uses. Such
 * archives count only for the default name, so that a cluster with another name can share that repository. */
static bool is_ours(const struct backup_settings *s, const char *archive)
{
    size_t len = strlen(s->name);
    if (!strncmp(archive, s->name, len) && !fnmatch("-" TIME_PATTERN "*", archive + len, 0))
        return true;
    return !strcmp(s->name, config_definitions[CONFIG_BACKUP_NAME].fallback) && !fnmatch(TIME_PATTERN, archive, 0);
}

static bool add_archives(const struct backup_settings *s, const json_t *list, struct tool_backups *out)
{
    for (size_t i = 0; i < json_array_size(list); i++) {
        const json_t *archive = json_array_get(list, i);
        int64_t time_us = tool_parse_time_us(json_get_string(archive, "start"));
        if (!time_us)
            return false;
        if (is_ours(s, json_get_string(archive, "name")))
            tool_backups_add(out, json_get_string(archive, "name"), time_us);
    }
    return json_is_array(list);
}

static enum rgkv_err find(const struct backup_settings *s, struct tool_backups *out, struct buf *why)
{
    struct buf text = {0};
    struct tool_command c = {.output = &text, .variable = "TZ=UTC"};
    TOOL_ADD(&c, "borg", "list", LOCK_WAIT, "--json");
    enum rgkv_err err = tool_run(&c, &(struct tool_source){.why = why});
    json_t *reply = json_parse(buf_bytes(&text));
    if (!err && !add_archives(s, json_object_get(reply, "archives"), out))
        err = FAILURE(why, RGKV_IO, "the output of borg is not as expected");
    json_decref(reply);
    buf_release(&text);
    return err;
}

/* A record is the letter of the type, and then the path. */
static bool take_record(const void *context, struct bytes text)
{
    const struct tool_listener *l = context;
    if (text.len < 2)
        return false;
    l->name(l->context, bytes_from(text, 1), &(struct stat){.st_mode = text.data[0] == 'd' ? S_IFDIR : 0});
    return true;
}

/* "pp:" selects a path literally, with all below it. */
static enum rgkv_err list(const struct tool_source *b, const char *top, const struct tool_listener *l)
{
    struct tool_command c = {.record = take_record, .context = l, .separator = 0, .variable = LOCALE};
    TOOL_ADD(&c, "borg", "list", LOCK_WAIT, "--format={type}{path}{NUL}");
    tool_add_word(&c, "::%s", b->id);
    if (top)
        tool_add_word(&c, "pp:%s", top);
    return tool_run(&c, b);
}

static enum rgkv_err read_manifest(const struct tool_source *b, bool is_quiet, struct buf *out)
{
    struct tool_command c = {.output = out, .is_quiet = is_quiet};
    TOOL_ADD(&c, "borg", "extract", LOCK_WAIT, "--stdout");
    tool_add_word(&c, "::%s", b->id);
    tool_add_word(&c, "pp:" MANIFEST_NAME);
    return tool_run(&c, b);
}

static enum rgkv_err extract(const struct tool_source *b, const struct tool_extraction *x)
{
    struct tool_command c = {.directory = x->directory, .variable = LOCALE};
    TOOL_ADD(&c, "borg", "extract", LOCK_WAIT, "--numeric-ids", "--sparse");
    tool_add_word(&c, "::%s", b->id);
    for (size_t i = 0; i < x->n_paths; i++)
        tool_add_word(&c, "pp:%s", x->paths[i]);
    return tool_run(&c, b);
}

const struct backup_tool tool_borg = {
    .name = "borg",
    .repository_variable = "BORG_REPO",
    .replacement = "?",
    .back_up = back_up,
    .find = find,
    .list = list,
    .read_manifest = read_manifest,
    .extract = extract,
};
