/* The settings of backups, which `rgkvfs backup` and `rgkvfs restore` share (rgkv-backup-spec(7)). */
#ifndef RGKV_FUSE_BACKUP_SETTINGS_H
#define RGKV_FUSE_BACKUP_SETTINGS_H

#include "loop/config_file.h"

#define BACKUP_SETTINGS_PATH "/etc/default/rgkvfs-backup"

struct backup_tool;

/* The strings belong to `config`. */
struct backup_settings {
    struct config config;
    const char *mount;              /* It is set even after an error. */
    uint32_t period_s;              /* RGKVFS_BACKUP_EVERY */
    const char *command;            /* The user's own shell command. NULL: the tool's usual command is used. */
    const struct backup_tool *tool; /* NULL: the file has only a command. */
    const char *repository;         /* Or rsync's directory, or tar's archive. NULL: the tool has its own variable. */
    const char *name;               /* Tells this cluster's backups from the others in a repository. */
};

/* Reads the file, prints its notes to the standard error as `program`, and puts its variables into the environment
 * for the tool. The file must name a tool or a command. Errors: INVALID and IO, with a sentence in `why`. The caller
 * releases `s` in each case. */
MUST_USE enum rgkv_err backup_settings_read(struct backup_settings *s, const char *path, const char *program,
                                            struct buf *why);
/* Fails with INVALID, and a sentence that says what to add to the file, unless the settings name a tool. */
MUST_USE enum rgkv_err backup_settings_require_tool(const struct backup_settings *s, struct buf *why);
void backup_settings_release(struct backup_settings *s);

#endif
