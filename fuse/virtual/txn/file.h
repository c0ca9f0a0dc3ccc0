/* The file `.ctrl/txn`. Its name, attributes and locks are those of the control tree.
 *
 *   line.c      the grammar of a line           request.c   the data of the KV_TXN
 *   text.c      lines from pieces, and limits   commit.c    the steps from `commit` to the reply
 *   file.c      the calls of the kernel         victims.c   open files that lose their name
 *   scan.c      the reads of whole trees that `rgkvfs get`, `del`, `export` and `import` order
 *
 * An open file acts for the process that opened it. After an error it refuses all further writes: shells go on after a
 * failed `echo`, and stdio libraries repeat a failed write at close. Either could commit a part of a transaction, or
 * one that was reported as failed.
 *
 * A read returns one line: `ok N` after N commits, `unfinished SENTENCE`, or `ERRNO SENTENCE`. */
#ifndef RGKV_FUSE_TXN_FILE_H
#define RGKV_FUSE_TXN_FILE_H

#include "fuse/core/call/virtual_tree.h"

extern const struct virtual_tree txn_tree;

#endif
