/* The helper process that carries out extent reads (V17). It alone holds descriptors of segments.
 *
 * A read from a hanging disk cannot be interrupted. In a thread of the mount, or as the mount's asynchronous I/O, it
 * would delay the mount's exit and its execve(2) for as long as the disk hangs.
 *
 * Each *slot* lies in shared memory, and has a thread. The mount fills the slot and posts `start`. The thread reads,
 * verifies, and acknowledges with the slot's number. Each byte from the mount closes all descriptors. */
#ifndef RGKV_FUSE_EXTENT_PROCESS_H
#define RGKV_FUSE_EXTENT_PROCESS_H

#include <semaphore.h>

#include "client/extents/plan.h"
#include "net/segment_socket.h"

struct extent_slot {
    _Alignas(PLAN_ALIGN_BYTES) uint8_t buffer[PLAN_BUFFER_BYTES];
    sem_t start;
    struct segment_pass pass;
    struct extent_plan plan;
    bool is_verified;
};

/* Returns when the socket ends, or after a minute without reads. */
void extent_process_run(struct extent_slot slots[static EXTENT_READS_MAX], int socket);

#endif
