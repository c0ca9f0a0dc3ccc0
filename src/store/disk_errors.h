/* The meaning of the system's errors, for our own files and for those of RocksDB (P122).
 *
 *     NO_SPACE    the disk or the quota is full
 *     NO_MEMORY   the process or the machine lacks memory or file descriptors; the disk is not at fault
 *     IO          any other failure. It may pass, so by itself it is never damage
 *
 * A bad block and an outage of the storage give the same errno. So the process remembers each file with such an error
 * as a *suspect*, and a *recheck* later tells the two cases apart. All functions are thread-safe. */
#ifndef RGKV_STORE_DISK_ERRORS_H
#define RGKV_STORE_DISK_ERRORS_H

#include "store/vfs.h"

/* Returns NOT_FOUND, EXISTS or one of the codes above for the errno `number`. `path` may become a suspect. */
enum rgkv_err disk_error_of(int number, const char *path);
/* The same for a message that contains "PATH: " and the text of an errno. OK: the message has no known errno. */
enum rgkv_err disk_error_in(const char *message);

/* Reads the suspects below `dir` past the page cache, and forgets those that are readable or gone. First it tests the
 * disk with a temporary file in `dir`; a full disk is tested by a read of `other_path`. Without a suspect it does not
 * touch the disk. At most one call may run for a directory. Suspects whose names end with `mended_suffix`, which may be
 * NULL, are only opened, because their bad blocks are mended singly (P131).
 *
 * OK: no suspect is left. DAMAGED: a suspect is unreadable, although the disk works. IO, NO_MEMORY: the test failed. */
MUST_USE enum rgkv_err disk_errors_recheck(struct vfs *v, const char *dir, const char *other_path,
                                           const char *mended_suffix, struct buf *why);
/* Only tests the disk, with the temporary file `name` in `dir`. A full disk passes. */
bool disk_errors_test_passes(struct vfs *v, const char *dir, const char *name);

#endif
