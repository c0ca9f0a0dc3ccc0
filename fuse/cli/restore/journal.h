/* The state of a restore, as JSON files in a directory: `plan`, and one file for each item, named by its index. Each
 * save is atomic and durable. The empty file `valid` exists until the restore has ended, because on full disks a file
 * can be deleted, but not saved. Another release may resume the restore, so never change the meaning of a field. */
#ifndef RGKV_FUSE_RESTORE_JOURNAL_H
#define RGKV_FUSE_RESTORE_JOURNAL_H

#include <limits.h>

#include "fuse/cli/backup/manifest.h"
#include "base/bytes.h"

struct dir_settings {
    bool is_private, snapshots_off;
    uint64_t max_bytes; /* 0: no limit. */
};

enum item_state {
    ITEM_WANTED,  /* The staging directory, if any, is incomplete. */
    ITEM_FETCHED, /* It is complete. */
    ITEM_PLACING, /* The target may have changed. `before` is valid. */
    ITEM_PLACED,  /* The target is complete, but may still have the rollback marker. */
    ITEM_UNDONE,
};

/* One top-level directory of the backup. */
struct item {
    char name[NAME_MAX + 1];
    enum item_state state;
    uint64_t bytes, names;      /* Upper bounds from the manifest. */
    char staging[NAME_MAX + 1]; /* "": none has been chosen. */
    uint64_t staging_ino;       /* If the target has this number, the restore has created it. */
    struct dir_settings wanted, before;
    bool had_record;         /* The target was a volume before. */
    char undo[NAME_MAX + 1]; /* The target's undo snapshot, or "". */
};

enum stage {
    STAGE_FETCHING,
    STAGE_EMPTYING, /* Old files are being deleted to make space. The fetch follows. */
    STAGE_PLACING,
    STAGE_PLACING_FILES, /* All directories are placed. */
    STAGE_UNDOING,
};

struct journal {
    const char *dir; /* Borrowed. */
    bool has_plan;   /* False: the rest is zeros. */
    bool has_ended;  /* Only the staging directories remain to be erased. */
    enum stage stage;
    char path[PATH_MAX], backup[PATH_MAX]; /* What is restored, and the id of the backup. */
    uint64_t fingerprint;                  /* See struct chosen_backup. */
    uint64_t cluster;                      /* The cluster that has made the backup. 0: there is no manifest. */
    bool has_emptied;                      /* Old files were deleted without an undo snapshot. */
    bool has_fetched_rest;                 /* The root's files and the records of the volumes are in the workspace. */
    bool has_touched_files;                /* The root's files may have changed. */
    char files_undo[NAME_MAX + 1];         /* The cluster's snapshot that has the root's old files, or "". */
    bool has_root_rights;                  /* The restore sets the owner and mode of the cluster's root. */
    bool has_root_before;                  /* `root_before` is valid. */
    struct root_rights root_wanted, root_before;
    struct item *items;
    size_t n_items;
};

/* Loads the journal in `j->dir`. A missing plan is not an error. Fails with IO or DAMAGED. */
MUST_USE enum rgkv_err journal_load(struct journal *j, struct buf *why);
/* Saves all items, and then the plan. */
MUST_USE enum rgkv_err journal_create(struct journal *j, struct buf *why);
MUST_USE enum rgkv_err journal_save_plan(const struct journal *j, struct buf *why);
MUST_USE enum rgkv_err journal_save_item(const struct journal *j, const struct item *i, struct buf *why);
/* Records that the restore can neither be resumed nor undone any more. */
MUST_USE enum rgkv_err journal_end(struct journal *j, struct buf *why);
/* Deletes the plan, and clears `j`. */
MUST_USE enum rgkv_err journal_delete(struct journal *j, struct buf *why);
void journal_clear(struct journal *j); /* Frees the items, and keeps only `dir`. */

/* True if the restore has changed only its workspace and its staging directories. */
static inline bool journal_is_harmless(const struct journal *j)
{
    return j->stage == STAGE_FETCHING && !j->has_emptied;
}

#endif
