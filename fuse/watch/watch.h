/* The files below .ctrl/watch. ops/ops_table.c sends every call for one of their nodes here.
 *
 *   line.c      the lines that a watch prints, and the position in its name
 *   nodes.c     the nodes that the kernel knows
 *   reader.c    an open watch: its unread lines, and the programs that wait for them
 *   lookup.c    names and attributes
 *   ops.c       the other calls of the kernel
 *
 * `.ctrl` does not list `watch`, and its directories list nothing: a program that reads all files would never end. */
#ifndef RGKV_FUSE_WATCH_WATCH_H
#define RGKV_FUSE_WATCH_WATCH_H

#include "fuse/call/call.h"
#include "fuse/watch/nodes.h"

#define WATCH_CTRL_NAME "watch"

struct watch_nodes *watch_nodes_of(struct mount *m); /* The first call makes them. */
void watch_release_all(struct mount *m);             /* At the end, after all calls and before the client closes. */

/* The operations for nodes of this tree, except those that name two nodes, and forget. */
extern const struct fuse_lowlevel_ops watch_ops;
void watch_forget(struct mount *m, uint64_t id, uint64_t lookups);
void watch_lookup_entrance(fuse_req_t req); /* Answers the lookup of .ctrl/watch. */

#endif
