/* An open directory, listed in rounds as it is read. Names come in byte order, and each round continues after the last
 * name of the round before. So a name that stays is listed once, whatever others create or remove. Memory holds one
 * round. If all rounds together exceed their budget, the least recently read ones shrink to their last reply.
 *
 * Below the root a round is one page of names. The root is spread over all shards: a round merges a small page of each,
 * and ends with the first page that has more. If a shard cannot be reached the round fails, so a listing is never
 * silently short. In the first round each group gets one request for all of its shards. */
#ifndef RGKV_FUSE_DIRHANDLE_H
#define RGKV_FUSE_DIRHANDLE_H

#include "fuse/core/call/call.h"
#include "fuse/core/state/budget.h"
#include "fuse/core/state/dir_offsets.h"

struct dir_entry {
    size_t name_at; /* in `names`, ends with a NUL */
    uint64_t ino;
    mode_t type;     /* S_IFREG … */
    uint32_t offset; /* of the place after it; 0: it has none yet */
};

struct dirhandle {
    struct mount *m;
    struct inode *node;    /* a reference */
    uint64_t fh;           /* the kernel's file handle (call/fh.h) */
    struct buf after;      /* the round follows this name; empty: it is the first */
    uint64_t after_offset; /* the offset of that place */
    struct dir_entry *entries;
    unsigned n, cap;
    unsigned next; /* the entry at the offset of the last dirhandle_seek; n: it is in the next round */
    struct buf names;
    struct charge charge; /* the round's memory, between two calls */
    bool complete;        /* no round follows */
    bool released;
    unsigned generation;         /* replies to a cancelled round are dropped */
    uint32_t n_parts, next_part; /* shards of the root; else one */
    struct dir_part *parts;
    unsigned in_flight; /* the number of requests */
    enum rgkv_err failed;
    char why[160];
    struct call *waiter; /* the call that waits for the round */
    call_then *then;
};

struct dir_call { /* the head of calls that wait for a listing */
    struct call call;
    struct dirhandle *d;
};

struct dirhandle *dirhandle_new(struct mount *m, struct inode *n);
struct dirhandle *dirhandle_of(const struct fuse_file_info *fi);
void dirhandle_released(struct dirhandle *d);
/* Sets `next`. Offset 0 lists the directory anew, and so does an offset that the mount does not know: names may repeat
 * then, but none is skipped. */
void dirhandle_seek(struct dirhandle *d, uint64_t offset);
/* Call this after building the reply that starts at `next`. Charges the round to the budget, which may shrink other
 * rounds now, and this round until the next dirhandle_seek. */
void dirhandle_rest(struct dirhandle *d);
const char *dirhandle_name(const struct dirhandle *d, unsigned i);
uint32_t dirhandle_offset(struct dirhandle *d, unsigned i); /* of the place after entry i */
/* Replaces the entries by the next round, which is empty only if the listing is complete. `then` is called from the
 * loop, or at once if the directory cannot be addressed. NOT_FOUND: the directory was removed. STALE: it is addressed
 * by a path that no longer leads to it. */
void dirhandle_more(struct dirhandle *d, struct dir_call *c, call_then *then);

#endif
