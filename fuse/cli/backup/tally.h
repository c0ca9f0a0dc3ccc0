/* Computes the tallies of manifest.h, from a tree of files or from a tool's listing. */
#ifndef RGKV_FUSE_BACKUP_TALLY_H
#define RGKV_FUSE_BACKUP_TALLY_H

#include <sys/stat.h>

#include "fuse/cli/backup/manifest.h"
#include "fuse/cli/backup/watcher.h"

/* Adds one name. `path` begins with its top-level name, and `snapshot_s` is the time in the manifest. Pure. */
void backup_tally_add(struct backup_tally *t, struct bytes path, const struct stat *st, uint64_t snapshot_s);

struct tally_walk {
    uint64_t snapshot_s;
    const struct backup_watcher *watcher;
    /* Optional. It is called for each name of a regular file that has several. */
    void (*linked)(void *context, uint64_t ino);
    void *context;
};

/* Adds `path` in the directory `top`, and all names below it. Follows no symbolic link at or below `path`. Returns 0,
 * ECANCELED, or the errno of the first name that cannot be read. */
int backup_tally_tree(struct backup_tally *t, int top, const char *path, const struct tally_walk *w);

#endif
