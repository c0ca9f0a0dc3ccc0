/* The commands for keys; rgkv-keys(7) describes them for users. Each is in the file of its name, and parses its own
 * options. They return the exit statuses of `rgkvfs txn`.
 *
 *   call.c     options, errors and transactions    store_mount.c     the store through a mount
 *   tree.c     the pages of a scan                 store_cluster.c   the store without one
 *   record.c   a key as a line of JSON             plan.c            the keys that an import will create
 *   input.c    the files that an import reads */
#ifndef RGKV_FUSE_KEYS_COMMANDS_H
#define RGKV_FUSE_KEYS_COMMANDS_H

#include "fuse/cli/frame/args.h"

enum { TXN_STATUS_FALSE = 1, TXN_STATUS_DOWN, TXN_STATUS_WRONG, TXN_STATUS_UNKNOWN };
int txn_status_of(int number); /* The exit status for the errno of a transaction, which is not 0. */

int command_get(const struct invocation *in);
int command_put(const struct invocation *in);
int command_del(const struct invocation *in);
int command_export(const struct invocation *in);
int command_import(const struct invocation *in);

#endif
