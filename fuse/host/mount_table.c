#include "fuse/host/mount_table.h"

#include <stdlib.h>
#include <string.h>
#include <sys/sysmacros.h>

#define OWNER ",user_id="
#define GROUP ",group_id="
#define TYPE " - fuse.rgkvfs "

/* Decodes the octal escapes of blanks and backslashes. */
static void unescape(char *path)
{
    char *to = path;
    for (const char *at = path; *at; at++)
        if (*at == '\\' && at[1] && at[2] && at[3]) {
            *to++ = (char)((at[1] - '0') << 6 | (at[2] - '0') << 3 | (at[3] - '0'));
            at += 3;
        } else {
            *to++ = *at;
        }
    *to = '\0';
}

/* A line is "ID PARENT DEVICE ROOT PATH OPTIONS… - TYPE SOURCE OPTIONS". */
static bool parse(const char *line, struct mount_entry *ret_e)
{
    char *rest;
    ret_e->id = (int)strtol(line, &rest, 10);
    if (sscanf(rest, "%*s %23s %4095[^ ] %4095[^ ]", ret_e->device, ret_e->root, ret_e->path) != 3)
        return false;
    const char *options = strrchr(line, ' '), *owner = options ? strstr(options, OWNER) : NULL;
    ret_e->owner = owner ? (uid_t)strtoul(owner + strlen(OWNER), NULL, 10) : 0;
    const char *group = options ? strstr(options, GROUP) : NULL;
    ret_e->group = group ? (gid_t)strtoul(group + strlen(GROUP), NULL, 10) : 0;
    const char *type = strstr(line, TYPE), *source = type ? type + strlen(TYPE) : "";
    ret_e->rgkvfs = type != NULL;
    (void)snprintf(ret_e->source, sizeof ret_e->source, "%.*s", (int)strcspn(source, " "), source);
    ret_e->is_stale = !strcmp(ret_e->source, MOUNT_SOURCE_STALE);
    unescape(ret_e->root);
    unescape(ret_e->path);
    return true;
}

struct mount_table mount_table_open(void) { return (struct mount_table){.file = fopen("/proc/self/mountinfo", "re")}; }

bool mount_table_next(struct mount_table *t, struct mount_entry *ret_e)
{
    while (t->file && getline(&t->line, &t->room, t->file) > 0)
        if (parse(t->line, ret_e))
            return true;
    return false;
}

void mount_table_close(struct mount_table *t)
{
    if (t->file)
        (void)fclose(t->file);
    free(t->line);
}

bool mount_table_find_device(const char *device, struct mount_entry *ret_e)
{
    struct mount_table table = mount_table_open();
    bool found = false;
    while (!found && mount_table_next(&table, ret_e))
        found = !strcmp(ret_e->device, device);
    mount_table_close(&table);
    return found;
}

bool mount_table_parse_device(const char *text, dev_t *ret_device)
{
    char *end;
    unsigned long major = strtoul(text, &end, 10);
    *ret_device = *end == ':' ? makedev(major, strtoul(end + 1, NULL, 10)) : 0;
    return *end == ':';
}
