/* The manifest that each backup has at its top, as the file MANIFEST_NAME. It describes the backup's snapshot.
 *
 * A tool saves the manifest even in a run that fails, so its presence proves nothing. A reader instead compares the
 * tree of each top-level name with its *tally*, a set of counts and a digest. The text has one line for the backup, one
 * for each top-level name, and an end:
 *
 *     rgkvfs-manifest 1 cluster=HEX time_s=N host=NAME links_cross=0 uid=0 gid=0 mode=755
 *     directory db names=41 bytes=N allocated=N links=0 digest=HEX uid=0 gid=0 mode=755 private=1 snapshots=1 max=N
 *     missing web
 *     end 2
 *
 * Names are quoted as by quote_name(). A reader ignores the fields that it does not know. Pure. */
#ifndef RGKV_FUSE_BACKUP_MANIFEST_H
#define RGKV_FUSE_BACKUP_MANIFEST_H

#include "base/bytes.h"
#include "ctrl/inventory/presence.h"
#include "fuse/host/manifest_file.h"

/* The sums over a top-level name and all names below it. Sockets are left out, because most tools skip them. */
struct backup_tally {
    uint64_t names;
    uint64_t bytes;     /* Total size of the regular files, counting holes, and each hard link separately. */
    uint64_t allocated; /* The same without the holes. */
    uint64_t links;     /* The number of names of regular files that have several names. */
    uint64_t digest;    /* Of each path and type, and of the size and modification time of each regular file. */
};

enum manifest_kind {
    MANIFEST_DIRECTORY,
    MANIFEST_FILE,    /* Any other type. */
    MANIFEST_MISSING, /* The backup could not read all of it, as in an unfinished rollback. Only `name` is set. */
};

struct manifest_entry {
    char *name;
    enum manifest_kind kind;
    struct backup_tally tally;
    uint32_t uid, gid, mode; /* The mode lacks the type. */
    /* The settings of a directory. They are here because a tool or its target may drop the attributes trusted.*. */
    bool is_private;
    bool snapshots_off;
    uint64_t max_bytes; /* 0: it has no limit. */
};

/* The owner and mode of the cluster's root, which the tools do not bring back. */
struct root_rights {
    uint32_t uid, gid, mode; /* The mode lacks the type. */
};

struct backup_manifest {
    uint64_t cluster;
    uint64_t time_s; /* Of the snapshot, since 1970. */
    char host[HOST_BYTES_MAX];
    struct root_rights root;
    bool links_cross;               /* A file has hard links below several top-level names. */
    struct manifest_entry *entries; /* Sorted by name, as by strcmp(). */
    size_t n_entries, capacity;
};

void manifest_format(const struct backup_manifest *m, struct buf *out);
/* Fails with INVALID if the text is malformed or cut short. `ret_m` is unchanged then. */
MUST_USE enum rgkv_err manifest_parse(struct bytes text, struct backup_manifest *ret_m);
/* Returns the entry of the first component of `path`, or NULL. */
const struct manifest_entry *manifest_find(const struct backup_manifest *m, struct bytes path);
/* Appends an entry, which is zero except for its name. The pointer is valid until the next call. */
struct manifest_entry *manifest_add(struct backup_manifest *m, struct bytes name);
void manifest_sort(struct backup_manifest *m);
void manifest_release(struct backup_manifest *m);

#endif
