/* Makes the manifest of the backup's snapshot, which is the current directory. */
#ifndef RGKV_FUSE_BACKUP_SURVEY_H
#define RGKV_FUSE_BACKUP_SURVEY_H

#include "fuse/cli/backup/manifest.h"

enum survey_outcome {
    SURVEY_DONE,   /* Names may still be missing, for lack of permission or because of a rollback. */
    SURVEY_FLAWED, /* A name is missing for another reason, which was printed. */
    SURVEY_FAILED, /* There is no manifest. The reason was printed. */
};

/* Reads all directories, and sets the time and the entries of `m`. */
enum survey_outcome survey_snapshot(struct backup_manifest *m);
/* Makes the mount show the manifest in the snapshot (host/manifest_file.h). Returns 0 or an errno. */
int survey_publish(const struct backup_manifest *m);

#endif
