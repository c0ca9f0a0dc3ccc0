/* The guard is the parent of a command that runs under a lease, and ends it with all descendants at the deadlines
 * (deadline.h). It calls no file system but /proc and prints nothing, so a frozen mount cannot delay it. */
#ifndef RGKV_FUSE_GUARD_GUARD_H
#define RGKV_FUSE_GUARD_GUARD_H

#include <signal.h>

#include "base/base.h"
#include "fuse/cli/guard/deadline.h"

/* A function that a child runs in place of a program. It returns the exit status. */
struct guard_function {
    int (*run)(const void *context);
    const void *context;
};

struct guard_options {
    char *const *command; /* NULL: `function` takes its place. */
    struct guard_function function;
    sigset_t command_mask;            /* The command starts with this signal mask … */
    struct sigaction command_sigchld; /* … and this action. */
    struct lease lease;               /* As it was last confirmed. */
    int leases;                       /* The poller's pipe. */
    /* A SOCK_SEQPACKET socket. The parent sends an int for each signal that the command is to get. The guard sends a
     * report when it starts to end the command, and one before it exits. */
    int parent;
};

/* Sets the name that begins each complaint. It keeps the pointer. */
void guard_set_name(const char *name);
/* Prints that name and a line to the standard error, with unsafe characters escaped. */
void guard_complain(const char *format, ...) PRINTF(1, 2);

struct guard_report {
    enum stop_cause cause;
    bool finished;   /* No descendant is left. */
    int wait_status; /* Of the command, if it is finished. */
    int error;       /* The errno if the command could not be started. */
};

/* Call it in a new child, with all signals blocked. */
[[noreturn]] void guard_run(const struct guard_options *o);

#endif
