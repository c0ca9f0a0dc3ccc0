/* The headroom: disk space in the file DIR/headroom, with which a node starts and serves the controller on a disk
 * without a free byte (P29).
 *
 * Unlike the ballast, the file outlasts the process, so no other program takes its space in a restart. It is lent for a
 * single write and taken back at once, so the groups' logs do not get it. Any thread may call; the calls block. */
#ifndef RGKV_STORE_HEADROOM_H
#define RGKV_STORE_HEADROOM_H

#include "store/vfs.h"

#define HEADROOM_NAME "headroom"

enum headroom_share { HEADROOM_NONE, HEADROOM_HALF, HEADROOM_ALL }; /* The most that a write may borrow. */

struct headroom;

struct headroom *headroom_new(struct vfs *v, const char *dir); /* Borrows both. */
void headroom_free(struct headroom *h);
void headroom_fill(struct headroom *h); /* Allocates what is missing, if the disk has room. */
/* Returns the result of `write`. After NO_SPACE `write` is called again, each time with more of the headroom free. */
MUST_USE enum rgkv_err headroom_run(struct headroom *h, enum headroom_share share, enum rgkv_err (*write)(void *arg),
                                    void *arg);

#endif
