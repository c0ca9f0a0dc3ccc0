/* Looks at the source of an import before the copy, and compares the two trees after it. cp(1) is silent about
 * attributes that it drops, and about files that change meanwhile. */
#ifndef RGKV_FUSE_CATALOG_IMPORT_TREE_H
#define RGKV_FUSE_CATALOG_IMPORT_TREE_H

#include "fuse/catalog/import.h"

struct import_tree {
    const struct import *job;
    const char *source;    /* An absolute path without symbolic links. Borrowed. */
    uint64_t bytes, names; /* `bytes` counts allocated space, not file sizes. */
    uint64_t devices, mounts;
    uint64_t failures;       /* Files that are lost or wrong in the copy, or open for writing. */
    uint64_t dropped;        /* Extended attributes and times that volumes cannot hold. */
    uint64_t surveyed_us;    /* The wall clock at the end of the survey. */
    bool is_on_rgkvfs;       /* Such a source may have TTLs, which listxattr(2) does not show. */
    struct buf private_dirs; /* The paths of the private directories below the source, each with its NUL. */
};

/* Fills in the counts, except for `dropped`. The first few findings of each kind go to job->note. */
void import_tree_survey(struct import_tree *t);
/* Reads all data of both trees, and counts `failures` and `dropped`. It sets the extended attributes that the copy
 * lacks, and fills `private_dirs`, which the caller releases. */
void import_tree_compare(struct import_tree *t, const char *copy);
/* Increments `*count`, and passes the message to job->note while the count is small. `path` may be NULL. */
void import_tree_note(struct import_tree *t, uint64_t *count, const char *path, const char *format, ...) PRINTF(4, 5);

#endif
