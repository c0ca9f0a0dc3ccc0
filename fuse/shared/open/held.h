/* Keeps the files and versions that this mount has open in the store, by pins (src/kv/pin/protocol.h).
 *
 * An open file is checked once after its open, and again whenever a poll names its slot. A reader whose whole value
 * stays in memory (heads.h) is not checked. A node whose file has no name left is `nameless` until its last close, and
 * all its requests have KV_NAMELESS. */
#ifndef RGKV_FUSE_HELD_H
#define RGKV_FUSE_HELD_H

#include "base/archive.h"
#include "fuse/core/call/call.h"

#define HELD_VERSIONS 2u /* The one being read, and the one of the kernel's pages. */

struct held {
    uint64_t pinned[HELD_VERSIONS];     /* The versions that it wants of the pinner; 0: none. */
    uint64_t checked[HELD_VERSIONS];    /* The versions that it had at the last check. */
    struct handle *prev, *next;         /* Among the watched files; `prev` is NULL if it is not watched. */
    struct handle *due_prev, *due_next; /* The same for those that need a check. */
    struct check *check;                /* In flight, or NULL. */
};

void held_start(struct mount *m); /* Sets m->shared->held_files. The client must exist. */
void held_stop(struct mount *m);  /* For the end of the mount, after its commits: its pins end. */
bool held_has_stopped(const struct mount *m);
void held_free(struct mount *m); /* After the loop has ended, and all files are released. */

void held_update(struct handle *h);  /* After the open, and after a read or a lock, which may change its version. */
void held_release(struct handle *h); /* After it has left the list of its node. */

/* The store has not found this node's file. False: it is not open, or was never stored. */
bool held_nameless(struct mount *m, struct inode *n);
/* Takes the reply to call_ask_node for an open file. True: the file has lost its name, and the caller repeats the
 * request. */
bool held_retries(struct call *c, struct inode *n, const struct client_effect *e);
/* The same for a call on the attributes of c->node. With -o cache=S that may have come by an outdated name. */
bool held_retries_attr(struct call *c, const struct client_effect *e);
/* held_pin takes a reference to the pin of a removed file, for a change that has no open file, and held_unpin drops
 * that reference. held_pin returns false, and takes no reference, if the file cannot be addressed. */
bool held_pin(struct mount *m, const struct inode *n);
void held_unpin(struct mount *m, const struct inode *n);
void held_named(struct mount *m, struct inode *n); /* The file has got a name, or its last close has come. */

void held_archive(struct archive *a, unsigned tag, struct handle *h);
void held_files_archive(struct archive *a, unsigned tag, struct mount *m); /* Saves nothing without pins. */

#endif
