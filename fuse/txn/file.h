/* The file `.ctrl/txn`. ops/ops_table.c sends the calls for its open files here; its name and attributes are in the
 * control tree.
 *
 *   line.c      the grammar of a line           request.c   the data of the KV_TXN
 *   text.c      lines from pieces, and limits   commit.c    the steps from `commit` to the reply
 *   file.c      the calls of the kernel         victims.c   open files that lose their name
 *
 * An open file acts for the process that opened it. After an error it refuses all further writes: shells go on after a
 * failed `echo`, and stdio libraries repeat a failed write at close. Either could commit a part of a transaction, or
 * one that was reported as failed.
 *
 * A read returns one line: `ok N` after N commits, `unfinished SENTENCE`, or `ERRNO SENTENCE`. */
#ifndef RGKV_FUSE_TXN_FILE_H
#define RGKV_FUSE_TXN_FILE_H

#include "base/archive.h"
#include "fuse/mount/mount.h"

/* open, read, write, poll and release. */
extern const struct fuse_lowlevel_ops txn_ops;

struct txn_file;
void txn_file_archive(struct archive *a, struct txn_file *f); /* NULL for loading. */
void txn_files_release(void); /* For the end of the mount, after all calls have ended. */

#endif
