/* The snapshots of a top-level directory, which need not be a volume: its own, and the cluster's that contain it.
 *
 * A directory's own snapshots belong to its shard and inode number. So they follow it through a rename, a removal and
 * a restore, and a new directory of the same name has none. While no directory has the name `volume`, that name means
 * the directory that had the name in the snapshot. Each error leaves a sentence in `why`. */
#ifndef RGKV_FUSE_CATALOG_SNAPSHOTS_H
#define RGKV_FUSE_CATALOG_SNAPSHOTS_H

#include "base/json.h"
#include "ctrl/snapshot/snapshot.h"
#include "fuse/host/cluster.h"

/* Appends VOLUME@NAME as one safe word for a shell. */
void snapshots_print_name(const char *volume, const char *name, struct buf *out);

/* True if a directory has the name, or a deleted directory with snapshots had it. Most names with "@" are no
 * directories, so the timeout is short. A timeout or a refusal gives false. */
bool snapshots_knows(struct cluster *c, const char *volume);
/* Returns the length of VOLUME in VOLUME@NAME. Both may contain "@": the longest known VOLUME wins, or else the
 * shortest. `word` must have an "@" after its first byte. */
size_t snapshots_split(struct cluster *c, const char *word);

#define SNAPSHOTS_INCOMPLETE "is incomplete: a group was abandoned or recovered since"

/* A top-level directory as a snapshot has it. */
struct volume_snapshot {
    uint64_t id, time_s;
    bool is_own; /* False: it is a snapshot of the cluster. */
    bool is_incomplete;
    char name[FS_SNAPSHOT_NAME_BYTES_MAX + 1];
    uint32_t shard;
    uint64_t ino;
    char directory[KEY_COMPONENT_BYTES_MAX + 1]; /* Its name in the snapshot. */
    struct kv_attr attr;                         /* Its attributes there. */
};

/* Takes a snapshot of the directory, with all that its owner has synced. `name` NULL or "": the name comes from the
 * time. NOT_FOUND, EXISTS, INVALID. NOT_PERMITTED: a rollback is unfinished. */
MUST_USE enum rgkv_err snapshots_take(struct cluster *c, const char *volume, const char *name,
                                      struct volume_snapshot *ret_s, struct buf *why);
/* Takes a lasting snapshot (lasting.h). No snapshot may have the name, which must be valid for a volume (spec.h). */
MUST_USE enum rgkv_err snapshots_take_lasting(struct cluster *c, const char *volume, const char *name, struct buf *why);
/* Finds the directory's own snapshot of that name, or else the cluster's. NOT_FOUND: there is none, or it lacks the
 * directory. NOT_PERMITTED: it is incomplete, has left the directory out, or was taken during a rollback. */
MUST_USE enum rgkv_err snapshots_find(struct cluster *c, const char *volume, const char *name,
                                      struct volume_snapshot *ret_s, struct buf *why);
/* Like snapshots_find() for the word VOLUME@NAME, but accepts an incomplete snapshot that contains the directory. */
MUST_USE enum rgkv_err snapshots_find_to_read(struct cluster *c, const char *word, struct volume_snapshot *ret_s,
                                              struct buf *why);
/* Like snapshots_find() for an id from the volume's rollback marker, but accepts an incomplete snapshot. */
MUST_USE enum rgkv_err snapshots_find_marked(struct cluster *c, const char *volume, uint64_t id,
                                             struct volume_snapshot *ret_s, struct buf *why);
/* Drops one of the directory's own snapshots. NOT_FOUND. NOT_PERMITTED: it is the cluster's. BUSY: an unfinished
 * rollback needs it. */
MUST_USE enum rgkv_err snapshots_drop(struct cluster *c, const char *volume, const char *name, struct buf *why);
/* Drops the own snapshots of the directory, before it is deleted. A missing directory is no error. Lasting ones
 * (lasting.h) stay, and become orphans. Without the cluster secret, all snapshots stay. */
MUST_USE enum rgkv_err snapshots_drop_all(struct cluster *c, const char *directory, struct buf *why);

/* Gives an array of objects, oldest first, which the caller owns. `volume` NULL: the own snapshots of all directories.
 * Otherwise: that directory's own, the cluster's that have it, and those of removed and deleted ones of that name. A
 * directory among the `entries` (volume_entry_next) costs no request.
 *
 *     "volume"      the directory's present name, such as ".removed-db-…", or its name in the snapshot if it is gone
 *     "name", "id", "time" (seconds since 1970), "held_bytes"
 *     "own", "incomplete", "orphan" (the directory is gone) */
MUST_USE enum rgkv_err snapshots_list(struct cluster *c, const char *volume, struct bytes entries, json_t **ret_list,
                                      struct buf *why);
/* Lists only the temporary snapshots of clones (base/staging_name.h). It asks only the groups of their directories. */
MUST_USE enum rgkv_err snapshots_list_temporary(struct cluster *c, json_t **ret_list, struct buf *why);
/* Gives an array with the other top-level names in the shard of `s`, whose old data the snapshot holds, too. */
MUST_USE enum rgkv_err snapshots_neighbours(struct cluster *c, const struct volume_snapshot *s, json_t **ret_names,
                                            struct buf *why);

/* ---- by `scope.directory` and `name`, which no rename or removal changes ---- */

/* Gives the own snapshots of all directories, oldest first. The caller frees the array. */
MUST_USE enum rgkv_err snapshots_all(struct cluster *c, struct fs_snapshot **ret_all, size_t *ret_n, struct buf *why);
/* Like snapshots_find() and snapshots_drop(), for a snapshot from snapshots_all(). */
MUST_USE enum rgkv_err snapshots_locate(struct cluster *c, const struct fs_snapshot *f, struct volume_snapshot *ret_s,
                                        struct buf *why);
MUST_USE enum rgkv_err snapshots_drop_exactly(struct cluster *c, const struct fs_snapshot *f, struct buf *why);

#endif
