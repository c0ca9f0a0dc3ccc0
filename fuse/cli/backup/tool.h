/* The backup tools. Each tool has one source file, and only that file knows its command lines and its output.
 *
 * Each function that returns an error also appends a sentence to `why`: IO if the tool cannot be run, has failed or has
 * printed something unexpected, and CANCELLED if the watcher has ended it. */
#ifndef RGKV_FUSE_BACKUP_TOOL_H
#define RGKV_FUSE_BACKUP_TOOL_H

#include <sys/stat.h>

#include "fuse/cli/backup/manifest.h"
#include "fuse/cli/backup/settings.h"
#include "fuse/cli/backup/watcher.h"

/* One backup, as a tool's functions get it. */
struct tool_source {
    const char *id;
    const struct backup_watcher *watcher;
    struct buf *why;
};

/* Receives a tool's listing. Paths begin with a top-level name. Of `st`, only S_IFDIR or its absence is known, unless
 * the tool has `lists_digest`. */
struct tool_listener {
    void (*name)(void *context, struct bytes path, const struct stat *st);
    void *context;
};

struct tool_backups {
    struct tool_backup {
        char *id;
        int64_t time_us; /* Since 1970. 0: the tool does not tell it. */
    } * all;
    size_t n, capacity;
};

struct tool_extraction {
    const struct backup_manifest *manifest; /* NULL: the backup has none. */
    const char *const *paths;
    size_t n_paths;
    const char *directory;
};

struct backup_tool {
    const char *name;
    const char *repository_variable; /* The tool's own variable. NULL: the repository is a path on its command line. */
    /* True if the listing has all types, sizes and times, so that the digest can be checked. The other tools never
     * update a backup in place. Their failed runs can omit names but cannot mix two versions, so the number of names is
     * enough to prove completeness. */
    bool lists_digest;
    const char
        *replacement; /* What the listing prints for each byte of invalid UTF-8. NULL: names are listed exactly. */

    /* Backs up the current directory, whose manifest is `m`. Returns the exit status. It may replace the process. */
    int (*back_up)(const struct backup_settings *s, const struct backup_manifest *m);
    /* Adds the backups that have the settings' name, in any order. */
    enum rgkv_err (*find)(const struct backup_settings *s, struct tool_backups *out, struct buf *why);
    /* Lists the top-level name `top` and all below it, or all names if `top` is NULL. It may list additional names. */
    enum rgkv_err (*list)(const struct tool_source *b, const char *top, const struct tool_listener *l);
    /* Appends the text of the manifest. If `is_quiet` is true, the tool's messages are discarded. */
    enum rgkv_err (*read_manifest)(const struct tool_source *b, bool is_quiet, struct buf *out);
    enum rgkv_err (*extract)(const struct tool_source *b, const struct tool_extraction *x);
    bool (*restores_holes)(void); /* NULL: it always does. */
};

extern const struct backup_tool tool_restic, tool_borg, tool_rsync, tool_tar;

/* ---- for the files of the tools ---- */

/* A command line under construction. {0} is empty. */
struct tool_command {
    struct buf words;      /* Each ends with a NUL. */
    const char *directory; /* The tool's working directory, or NULL. */
    const char *variable;  /* NAME=VALUE for its environment, or NULL. */
    struct bytes input;
    bool is_quiet;
    /* The standard output is appended to `output`, or is split at `separator` and passed to `record`, which returns
     * false for a malformed record. If neither is set, the output is discarded. */
    struct buf *output;
    bool (*record)(const void *context, struct bytes text);
    const void *context;
    char separator;
};

void tool_add_words(struct tool_command *c, const char *const *words);
#define TOOL_ADD(c, ...) tool_add_words(c, (const char *const[]){__VA_ARGS__, NULL})
void tool_add_word(struct tool_command *c, const char *format, ...) PRINTF(2, 3);

/* These run the command, and release it. The first two wait for its end, and the tool ends with this process. */
MUST_USE enum rgkv_err tool_run(struct tool_command *c, const struct tool_source *b);
int tool_run_for_status(struct tool_command *c); /* The tool has this process's streams. Returns its exit status. */
int tool_exec(struct tool_command *c);           /* Returns only if the tool cannot be run, with the exit status. */

void tool_backups_add(struct tool_backups *b, const char *id, int64_t time_us);
void tool_backups_release(struct tool_backups *b);
/* Parses "2027-01-31T14:00:00", an optional fraction, and an optional zone, whose default is UTC. Returns 0 if the text
 * is malformed. Pure. */
int64_t tool_parse_time_us(const char *text);

#endif
