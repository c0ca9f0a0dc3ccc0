/* Starts the next program with the saved state: first in a child process as a trial, and then in place of this one. */
#ifndef RGKV_FUSE_HANDOVER_SUCCESSOR_H
#define RGKV_FUSE_HANDOVER_SUCCESSOR_H

#include "fuse/mount/handover/saver.h"

/* ---- the old program ---- */

/* The successor inherits the descriptors of `saved`. The function blocks for at most `trial_ms`. It returns only
 * after a failure, with a sentence in `why`; nothing has changed then. */
void successor_run(const char *program, char *const *argv, const struct saved_state *saved, unsigned trial_ms,
                   struct buf *why);

/* ---- the new program ---- */

/* Saves this program's release, or loads that of the old program into `release`. Loading fails for a release that is
 * older than the previous one (base/format.h). */
void successor_release_archive(struct archive *a, unsigned tag, char *release, size_t size);
/* True if this process is a successor or its trial. `state` then gets the saved bytes. */
bool successor_begin(struct buf *state);
/* Call it when the pass has loaded all. A failure ends the process, and so does a successful trial. */
void successor_loaded(const struct archive_pass *loaded, int argc, char *const *argv);
[[noreturn]] void successor_fail(const char *sentence);

#endif
