#include "fuse/cli/guard/lease.h"

#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/xattr.h>
#include <time.h>
#include <unistd.h>

#include "fuse/core/call/lock_xattr.h"
#include "loop/clock.h"

#define POLL_US 100000u

/* The age counts back from the start of the query, so a slow reply makes the lease look older, never newer. */
static struct lease parse(const char *text, uint64_t started_us)
{
    static const char leased[] = "leased ";
    static const char *const names[] = {
        [LEASE_UNLOCKED] = "unlocked",
        [LEASE_LOST] = "lost",
        [LEASE_LOCAL_FILE] = "local",
        [LEASE_LOCAL_OPTION] = "local option",
    };
    if (!strncmp(text, leased, strlen(leased))) {
        uint64_t age_ms = strtoull(text + strlen(leased), NULL, 10);
        return (struct lease){.state = LEASE_HELD, .confirmed_us = started_us - MIN(age_ms, started_us / 1000) * 1000};
    }
    for (enum lease_state state = LEASE_UNLOCKED; state < ARRAY_LEN(names); state++)
        if (!strcmp(text, names[state]))
            return (struct lease){.state = state};
    return (struct lease){.state = LEASE_UNKNOWN};
}

struct lease lease_of_error(int number)
{
    return (struct lease){.state = number == ENOTCONN || number == ECONNABORTED ? LEASE_NO_MOUNT : LEASE_UNKNOWN};
}

struct lease lease_query(int fd)
{
    char text[64] = "";
    uint64_t started_us = clock_boot_us();
    if (fgetxattr(fd, LOCK_STATE_XATTR, text, sizeof text - 1) >= 0)
        return parse(text, started_us);
    if (errno == ENODATA || errno == EOPNOTSUPP)
        return (struct lease){.state = LEASE_UNSUPPORTED};
    return lease_of_error(errno);
}

static struct lease query_lock(const struct lease_source *source) { return lease_query(source->fd); }

struct lease_source lease_source_of_lock(int fd)
{
    return (struct lease_source){.query = query_lock, .fd = fd, .interval_us = POLL_US};
}

/* Its own session keeps it running after Ctrl-Z. It closes the standard streams because it may outlive its parent in a
 * frozen mount, and their reader would wait for it. */
[[noreturn]] static void poll_forever(const struct lease_source *source, int out, pid_t parent)
{
    prctl(PR_SET_NAME, "rgkvfs-poller");
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    setsid();
    for (int stream = STDIN_FILENO; stream <= STDERR_FILENO; stream++)
        if (stream != source->fd && stream != out)
            close(stream);
    while (getppid() == parent) {
        uint64_t next_us = clock_boot_us() + source->interval_us;
        struct lease lease = source->query(source);
        if (write(out, &lease, sizeof lease) < 0)
            break;
        uint64_t now_us = clock_boot_us();
        usleep((useconds_t)(next_us - MIN(next_us, now_us)));
    }
    _exit(0);
}

pid_t lease_start_poller(const struct lease_source *source, int *ret_pipe)
{
    int ends[2];
    if (pipe2(ends, O_CLOEXEC))
        return -1;
    pid_t parent = getpid(), poller = fork();
    if (!poller) {
        close(ends[0]);
        poll_forever(source, ends[1], parent);
    }
    close(ends[1]);
    if (poller < 0)
        close(ends[0]);
    else
        *ret_pipe = ends[0];
    return poller;
}
