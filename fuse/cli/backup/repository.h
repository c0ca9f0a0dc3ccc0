/* Reads backups through the tool that the settings name: chooses one, extracts it, and checks the result.
 *
 * In all functions, `path` is the part of the backup that is wanted: "" for all files, a top-level name such as "db",
 * or a deeper path such as "db/etc/conf". It has no empty component, no "." or "..", and no slash at either end.
 * Completeness is judged for the top-level name of `path`, or for all names if `path` is "".
 *
 * The settings must name a tool. Each error comes with a sentence in `why`; the tool prints its own messages to the
 * standard error. IO: the tool cannot be run, or has failed. CANCELLED: the watcher has stopped the work. */
#ifndef RGKV_FUSE_BACKUP_REPOSITORY_H
#define RGKV_FUSE_BACKUP_REPOSITORY_H

#include "fuse/cli/backup/manifest.h"
#include "fuse/cli/backup/settings.h"
#include "fuse/cli/backup/watcher.h"

enum backup_proof {
    BACKUP_COMPLETE,    /* The tool's listing matches the manifest. */
    BACKUP_INCOMPLETE,  /* It does not: the run has failed, or its command has excluded files. */
    BACKUP_NO_MANIFEST, /* The backup is from release 0.16.0 or earlier, or from another program. */
};

struct chosen_backup {
    char *id; /* The name by which repository_choose() finds this backup again. */
    enum backup_proof proof;
    /* With BACKUP_NO_MANIFEST, the manifest is built from the listing, and has only names, kinds and file counts. */
    struct backup_manifest manifest;
    uint64_t fingerprint; /* It changes if rsync or tar replaces the backup that has this id. */
    struct buf flaw;      /* With BACKUP_INCOMPLETE, a clause such as "it lacks db". */
};

/* Chooses a backup, and reads its manifest. The caller releases `ret_b` after a success.
 *
 * If `id` is NULL, the function takes the newest complete backup that has the settings' name, and prints a line to the
 * standard error for each newer one that it skips. Otherwise it takes the named backup even if that is not complete,
 * and the caller must check `proof`. An id is that of a restic snapshot, the name of a borg archive, or the path of
 * rsync's directory or tar's archive, which need not be the one in the settings.
 *
 * NOT_FOUND: there is no such backup, or the chosen one has a manifest and does not contain `path`. */
MUST_USE enum rgkv_err repository_choose(const struct backup_settings *s, const char *id, const char *path,
                                         const struct backup_watcher *w, struct chosen_backup *ret_b, struct buf *why);
void chosen_backup_release(struct chosen_backup *b);

/* Extracts each path to `directory`/PATH, with numeric owners, modes, times, ACLs, extended attributes, hard links and
 * holes, as far as the tool can. The paths do not overlap, and "" is not among them. `directory` is absolute, and may
 * already contain empty top-level directories. For a deeper path, it may also receive other files of the same top-level
 * name, and the directories above the path may lack their attributes.
 *
 * NOT_FOUND: the backup does not contain one of the paths. */
MUST_USE enum rgkv_err repository_extract(const struct backup_settings *s, const struct chosen_backup *b,
                                          const char *const *paths, size_t n_paths, const char *directory,
                                          const struct backup_watcher *w, struct buf *why);

/* Checks one path that repository_extract() has extracted from a backup that is BACKUP_COMPLETE, by comparing the tree
 * with the manifest. The manifest has no tally for a deeper path, so the function then compares the number of names
 * with the tool's listing, and checks that the backup was not replaced meanwhile. DAMAGED: they differ. */
MUST_USE enum rgkv_err repository_verify(const struct backup_settings *s, const struct chosen_backup *b,
                                         const char *path, const char *directory, const struct backup_watcher *w,
                                         struct buf *why);

/* Returns an upper bound for the bytes of file contents that the extraction of `e` allocates with this tool. */
uint64_t repository_bytes_needed(const struct backup_settings *s, const struct manifest_entry *e);

/* Tells which cluster made the newest backup that has the settings' name, complete or not. The number is 0 if that
 * backup has no manifest. NOT_FOUND: the destination has no backup. */
MUST_USE enum rgkv_err repository_newest_cluster(const struct backup_settings *s, uint64_t *ret_cluster,
                                                 struct buf *why);

/* Appends a table of the backups that have the settings' name, the newest last, with the ids that a user can name. */
MUST_USE enum rgkv_err repository_print_list(const struct backup_settings *s, struct buf *out, struct buf *why);

#endif
