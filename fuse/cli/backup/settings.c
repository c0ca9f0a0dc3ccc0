#include "fuse/cli/backup/settings.h"

#include <stdlib.h>

#include "ctrl/backup/backup_text.h"
#include "fuse/cli/backup/tool.h"
#include "fuse/host/own_mount.h"

#define TOOLS "restic, borg, rsync or tar"

static const struct backup_tool *tool_named(const char *name)
{
    static const struct backup_tool *const tools[] = {&tool_restic, &tool_borg, &tool_rsync, &tool_tar};
    for (size_t i = 0; name && i < ARRAY_LEN(tools); i++)
        if (!strcmp(name, tools[i]->name))
            return tools[i];
    return NULL;
}

/* False for only blank lines and comments: a shell would run those with success, which would count as a backup. */
static bool has_command(const char *text)
{
    for (struct bytes rest = bytes_str(text ? text : ""), line; (line = bytes_take_word(&rest, "\n")).len;) {
        struct bytes word = bytes_take_word(&line, " \t");
        if (word.len && word.data[0] != '#')
            return true;
    }
    return false;
}

static const char *text_of(const struct backup_settings *s, enum config_variable v)
{
    const char *text = s->config.values[v].text;
    return text && *text ? text : NULL;
}

/* The message does not quote the value, because that may contain a password. */
static enum rgkv_err refuse(const struct backup_settings *s, enum config_variable v, const char *rule, struct buf *why)
{
    const char *origin = s->config.values[v].origin;
    return FAILURE(why, RGKV_INVALID, "%s: %s must be %s", origin ? origin : s->config.first_path,
                   config_definitions[v].name, rule);
}

static bool is_name(const char *name)
{
    size_t len = 0;
    while (name && backup_host_allows(name[len]))
        len++;
    return len && !name[len] && *name != '-';
}

/* The tools run in the snapshot and in other directories, where a relative path would mean something else. */
static enum rgkv_err check_repository(const struct backup_settings *s, struct buf *why)
{
    const char *r = s->repository ? s->repository : "";
    if (s->tool == &tool_tar && (*r != '/' || r[strlen(r) - 1] == '/'))
        return refuse(s, CONFIG_BACKUP_REPOSITORY, "the absolute path of an archive", why);
    const char *colon = strchr(r, ':'), *directory = *r == '/' ? r : colon ? colon + 1 : "";
    if (s->tool == &tool_rsync && !directory[strspn(directory, "/.:~")])
        return refuse(s, CONFIG_BACKUP_REPOSITORY, "a directory for the backup alone, as /PATH or HOST:PATH", why);
    if (*r && *r != '/' && !colon)
        return refuse(s, CONFIG_BACKUP_REPOSITORY, "an absolute path or a remote repository", why);
    return RGKV_OK;
}

static enum rgkv_err take_tool(struct backup_settings *s, struct buf *why)
{
    s->tool = tool_named(text_of(s, CONFIG_BACKUP_TOOL));
    s->repository = text_of(s, CONFIG_BACKUP_REPOSITORY);
    s->name = text_of(s, CONFIG_BACKUP_NAME);
    if (!s->tool)
        return refuse(s, CONFIG_BACKUP_TOOL, TOOLS, why);
    if (!is_name(s->name))
        return refuse(s, CONFIG_BACKUP_NAME, "a word of letters, digits, dots, hyphens and underscores", why);
    return check_repository(s, why);
}

static enum rgkv_err take_values(struct backup_settings *s, struct buf *why)
{
    const struct config_value *every = &s->config.values[CONFIG_BACKUP_EVERY];
    size_t before = why->len;
    buf_printf(why, "%s: ", every->origin);
    if (backup_parse_period(bytes_str(every->text), &s->period_s, why))
        return RGKV_INVALID;
    why->len = before;
    if (has_command(text_of(s, CONFIG_BACKUP_COMMAND)))
        s->command = text_of(s, CONFIG_BACKUP_COMMAND);
    if (text_of(s, CONFIG_BACKUP_TOOL))
        return take_tool(s, why);
    if (!s->command)
        return FAILURE(why, RGKV_INVALID, "RGKVFS_BACKUP_COMMAND is not set in %s, nor is RGKVFS_BACKUP_TOOL",
                       s->config.first_path);
    return RGKV_OK;
}

enum rgkv_err backup_settings_read(struct backup_settings *s, const char *path, const char *program, struct buf *why)
{
    *s = (struct backup_settings){0};
    enum rgkv_err err = config_read_file(&s->config, path, CONFIG_BACKUP_COMMAND, why);
    if (!err)
        err = take_values(s, why);
    own_mount_fill_in(&s->config, CONFIG_BACKUP_MOUNT);
    s->mount = s->config.values[CONFIG_BACKUP_MOUNT].text;
    config_print_notes(&s->config, program);
    config_export(&s->config);
    if (!err && s->repository && s->tool->repository_variable)
        setenv(s->tool->repository_variable, s->repository, 1);
    return err;
}

enum rgkv_err backup_settings_require_tool(const struct backup_settings *s, struct buf *why)
{
    if (s->tool)
        return RGKV_OK;
    return FAILURE(why, RGKV_INVALID,
                   "%s does not say how to read the backups: add RGKVFS_BACKUP_TOOL (" TOOLS
                   ") and RGKVFS_BACKUP_REPOSITORY; see rgkv-backup(7)",
                   s->config.first_path);
}

void backup_settings_release(struct backup_settings *s) { config_release(&s->config); }
