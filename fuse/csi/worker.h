/* The processes that run the calls, one for each. A process sends its reply through a pipe, and learns from that pipe
 * that its caller has gone. It has no other descriptor of the server, and may outlive it. */
#ifndef RGKV_FUSE_CSI_WORKER_H
#define RGKV_FUSE_CSI_WORKER_H

#include <sys/types.h>

#include "fuse/csi/call.h"
#include "fuse/csi/session.h"

struct worker {
    pid_t pid;                  /* 0: the struct is free. */
    struct grpc_stream *stream; /* NULL: the call has its reply, or was cancelled. */
    int pipe;                   /* It is open while there is a stream. */
    const char *method;
    struct buf reply; /* The part that has arrived. */
};

/* Starts the process with a free struct. Each failure becomes the stream's reply. */
void worker_start(struct worker *w, const struct csi_method *method, struct grpc_stream *stream, const void *request);
void worker_read(struct worker *w);   /* Takes what the pipe has, and passes a complete reply on. */
void worker_cancel(struct worker *w); /* Forgets the stream. The process goes on. */
void worker_reaped(struct worker *w); /* The process has ended. The struct is free afterwards. */

#endif
