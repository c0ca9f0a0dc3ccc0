/* Looks at the source of an import before the copy, and compares the two trees after it. cp(1) is silent about
 * attributes that it drops, and about files that change meanwhile. */
#ifndef RGKV_FUSE_CATALOG_IMPORT_TREE_H
#define RGKV_FUSE_CATALOG_IMPORT_TREE_H

#include "fuse/catalog/import.h"

struct import_tree {
    const struct import *job;
    const char *source;    /* An absolute path without symbolic links. Borrowed. */
    uint64_t bytes, names; /* The bytes are the allocated ones. */
    uint64_t devices, mounts;
    uint64_t failures;       /* Files that are lost or wrong in the copy. */
    uint64_t dropped;        /* Extended attributes and times that volumes cannot hold. */
    uint64_t open_files;     /* Files that equal their copies, but that a program has open for writing. */
    uint64_t surveyed_us;    /* The wall clock at the end of the survey. */
    bool is_on_rgkvfs;       /* The source may have lifetimes, which no list of attributes shows. */
    struct buf private_dirs; /* The paths of the private directories below the source, each with its NUL. */
};

/* Counts all but `dropped` and `private_dirs`. The job hears of the first few of each kind. */
void import_tree_survey(struct import_tree *t);
/* Counts `failures` and `dropped` in the same way, and reads all data of both trees for that. It sets the extended
 * attributes that the copy lacks, and fills `private_dirs`, which the caller releases. */
void import_tree_compare(struct import_tree *t, const char *copy);
/* Counts one more of a kind, and reports it to the job if it is among the first few. `path` may be NULL. */
void import_tree_note(struct import_tree *t, uint64_t *count, const char *path, const char *format, ...) PRINTF(4, 5);

#endif
