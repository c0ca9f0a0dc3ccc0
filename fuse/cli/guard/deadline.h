/* Decides when a command that runs under a lock gets SIGTERM and SIGKILL. Deadlines only move closer once the command
 * is to be ended: a lease that is confirmed again does not save it. Times are clock_boot_us(). Pure. */
#ifndef RGKV_FUSE_GUARD_DEADLINE_H
#define RGKV_FUSE_GUARD_DEADLINE_H

#include "fuse/cli/guard/lease.h"

enum stop_cause { STOP_NONE, STOP_UNCONFIRMED, STOP_LOST, STOP_NO_MOUNT, STOP_NO_PARENT };

struct deadlines {
    uint64_t term_us, kill_us;
    enum stop_cause cause; /* The first one. */
    bool command_exited;
};

struct deadlines deadlines_of(uint64_t confirmed_us);
void deadlines_tick(struct deadlines *d, uint64_t now_us);
void deadlines_lease(struct deadlines *d, struct lease lease, uint64_t now_us);
void deadlines_parent_died(struct deadlines *d);
/* The processes that the command has left get a moment to finish, as a `tee` of its output needs. */
void deadlines_command_exited(struct deadlines *d, uint64_t now_us);

#endif
