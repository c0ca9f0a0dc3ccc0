/* The lease under which a command runs, and the process that polls it. */
#ifndef RGKV_FUSE_GUARD_LEASE_H
#define RGKV_FUSE_GUARD_LEASE_H

#include <sys/types.h>

#include "base/base.h"

enum lease_state {
    LEASE_HELD,
    LEASE_UNLOCKED,
    LEASE_LOST,
    LEASE_LOCAL_FILE,   /* The file was removed, or locked before the upgrade of the cluster. */
    LEASE_LOCAL_OPTION, /* -o locks=local */
    LEASE_UNSUPPORTED,  /* The file is on another file system. */
    LEASE_NO_MOUNT,     /* The mount has ended. */
    LEASE_REVOKED,      /* Lost, but it gave no mutual exclusion, so the command gets time to exit. */
    LEASE_UNKNOWN,      /* The query failed for another reason. */
};

struct lease {
    enum lease_state state;
    uint64_t confirmed_us; /* LEASE_HELD: the mount sent a confirmed renewal at this clock_boot_us(), or later. */
    uint64_t extra_us;     /* LEASE_HELD: the lease lasts so much longer than that of a lock. */
};

struct lease_source {
    struct lease (*query)(const struct lease_source *source);
    const void *context;  /* For `query`. */
    int fd;               /* The locked file, or -1 if the lease is not that of a lock. */
    uint64_t interval_us; /* From the start of one query to that of the next. */
};

/* Queries the mount for the lease behind the lock on an open file. It blocks while the mount is frozen, and even
 * SIGKILL may not end that. */
struct lease lease_query(int fd);
struct lease_source lease_source_of_lock(int fd);
struct lease lease_of_error(int number); /* The result of a query that has failed with this errno. */
/* Starts a child that writes a struct lease to a pipe after each query, until it is killed or the caller exits.
 * Returns its pid and the end to read; or -1 and errno. */
pid_t lease_start_poller(const struct lease_source *source, int *ret_pipe);

#endif
