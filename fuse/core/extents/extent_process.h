/* The helper process that carries out extent reads (V17). It alone holds descriptors of segments.
 *
 * A read from a hanging disk cannot be interrupted. In a thread of the mount, or as the mount's asynchronous I/O, it
 * would delay the mount's exit and its execve(2) for as long as the disk hangs.
 *
 * Each *slot* lies in shared memory, and has a thread. The mount fills the slot and posts `start`. The thread reads,
 * verifies, and acknowledges with the slot's number. Each byte from the mount closes all descriptors.
 *
 * The helper can live as long as the mount, and a forked process would keep a copy of the mount's caches. So it
 * executes the mount's program again, under the name EXTENT_PROCESS_NAME. */
#ifndef RGKV_FUSE_EXTENT_PROCESS_H
#define RGKV_FUSE_EXTENT_PROCESS_H

#include <semaphore.h>

#include "client/extents/plan.h"
#include "net/segment_socket.h"

struct extent_slot {
    alignas(PLAN_ALIGN_BYTES) uint8_t buffer[PLAN_BUFFER_BYTES];
    sem_t start;
    struct segment_pass pass;
    struct extent_plan plan;
    bool is_verified;
};

#define EXTENT_PROCESS_NAME "rgkv-extents"
#define EXTENT_SLOTS_BYTES (EXTENT_READS_MAX * sizeof(struct extent_slot))

/* Turns a forked copy of the mount into the helper. `slots_fd` is a file with the slots. `mount_point` is used only for
 * the command line that ps(1) shows. The helper ends when the socket ends, or after a minute without reads. */
[[noreturn]] void extent_process_start(int socket, int slots_fd, const char *mount_point);
[[noreturn]] void extent_process_main(void); /* For main(), if the program runs under EXTENT_PROCESS_NAME. */

#endif
