/* Sums up a tool's listing of one backup, and compares it with the backup's manifest. `path` is as in repository.h. */
#ifndef RGKV_FUSE_BACKUP_LISTING_H
#define RGKV_FUSE_BACKUP_LISTING_H

#include "fuse/cli/backup/tool.h"

struct backup_listing {
    struct backup_manifest found; /* An entry for each listed top-level name, spelled as the tool lists it. */
    uint64_t names_at_path;       /* The number of names at and below `path`. */
    bool has_manifest;            /* Valid only if `path` is "". */
};

/* Lists the top-level name of `path`, or all names. `snapshot_s` is the time in the manifest, if that is known. The
 * caller releases `ret_l->found` in each case. */
MUST_USE enum rgkv_err backup_listing_read(const struct backup_tool *tool, const struct tool_source *b,
                                           const char *path, uint64_t snapshot_s, struct backup_listing *ret_l);
/* Returns true if the listing for `path` matches the manifest. Otherwise appends a clause that says why not. */
bool backup_listing_matches(const struct backup_tool *tool, const struct backup_listing *l,
                            const struct backup_manifest *m, const char *path, struct buf *flaw);

#endif
