/* A WRITE request, as ops_write.c and ops_pages.c share it. */
#ifndef RGKV_FUSE_WRITE_CALL_H
#define RGKV_FUSE_WRITE_CALL_H

#include "fuse/shared/open/handle.h"

struct write_call {
    struct call call; /* node: the file */
    struct handle *h;
    uint64_t offset;
    struct buf data;       /* a copy, since the write may have to wait */
    bool of_map;           /* a write-back of mapped pages, whatever the flags of the open were */
    bool at_end;           /* the current state of O_APPEND, which fcntl(2) can set and clear */
    bool synchronous;      /* O_SYNC, O_DSYNC, RWF_SYNC, RWF_DSYNC or a mount with -o sync */
    bool direct;           /* O_DIRECT */
    bool alone;            /* it gets a request of its own, and bypasses the write buffer */
    bool probed;           /* it has asked for a margin */
    bool fits;             /* a margin covers it, so it may return before the store has it */
    enum rgkv_err refusal; /* its error, while the kernel drops its pages */

    struct { /* While it is in the queue of its file's mapping. */
        call_then *then;
        bool taken;       /* The current sender has taken this write-back. */
        uint64_t version; /* The version of the file from which the pages were made. */
        struct write_call *prev, *next;
    } pages;
};

/* Stores the pages of a write-back. The earlier writes to the file must be stored already. `then` receives RGKV_IO if
 * the pages would undo a change by another mount. */
void write_back_pages(struct write_call *c, call_then *then);

#endif
