/* Holds the timers of a mount, for LD_PRELOAD. tests/lib/timers.py is the interface for tests.
 *
 * RGKV_HELD names a directory. A timer is held while its file exists there:
 *
 *     idle     the mount does not commit a write buffer that has been idle for a second, nor a new file by itself
 *     clock    the clock of the mount's client stands still, so no lease ends and no request times out
 *
 * If the file `hurry` exists when an upload begins, the mount renews its uploads ten times a second.
 *
 * RGKV_AHEAD names a file, for a mount or a node. Each of its bytes advances the monotonic clocks by a second.
 * RGKV_PAUSES does the same for the clock by which a mount measures its writers' pauses, but not for its leases. */
#include <dlfcn.h>
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>
#include <uv.h>

#define REAL(name) ((typeof(&(name)))dlsym(RTLD_NEXT, #name))
/* No other timer of the mount has this period (fuse/shared/open/commit_timer.c). staging.sh fails if it changes. */
#define IDLE_CHECK_MS 200
#define RENEW_MS 2003 /* MULTIPART_RENEW_MS. slow-upload.sh fails if it changes. */
#define HURRIED_MS 100

static bool is_held(const char *name)
{
    const char *directory = getenv("RGKV_HELD");
    char path[PATH_MAX];
    if (!directory)
        return false;
    int errno_before = errno;
    (void)snprintf(path, sizeof path, "%s/%s", directory, name);
    bool held = access(path, F_OK) == 0;
    errno = errno_before;
    return held;
}

static uv_timer_cb commit_idle;

static void commit_unless_held(uv_timer_t *timer)
{
    if (!is_held("idle"))
        commit_idle(timer);
}

int uv_timer_start(uv_timer_t *handle, uv_timer_cb cb, uint64_t timeout, uint64_t repeat)
{
    if (repeat == IDLE_CHECK_MS && cb != commit_unless_held) { /* libuv repeats a timer through this function. */
        commit_idle = cb;
        cb = commit_unless_held;
    }
    if (repeat == RENEW_MS && is_held("hurry"))
        timeout = repeat = HURRIED_MS;
    return REAL(uv_timer_start)(handle, cb, timeout, repeat);
}

static time_t seconds_in(const char *variable)
{
    const char *path = getenv(variable);
    struct stat file;
    return path && stat(path, &file) == 0 ? file.st_size : 0;
}

static int read_clock(clockid_t clock_id, struct timespec *tp)
{
    static typeof(&clock_gettime) real;
    if (!real)
        real = REAL(clock_gettime);
    int result = real(clock_id, tp);
    if (!result && (clock_id == CLOCK_MONOTONIC || clock_id == CLOCK_BOOTTIME))
        tp->tv_sec += seconds_in("RGKV_AHEAD");
    if (!result && clock_id == CLOCK_MONOTONIC)
        tp->tv_sec += seconds_in("RGKV_PAUSES");
    return result;
}

/* Only the mount's loop reads CLOCK_BOOTTIME. The clock jumps forward when the hold ends, as after a suspend. */
int clock_gettime(clockid_t clock_id, struct timespec *tp)
{
    static struct timespec boot_time;
    static bool stands_still;
    if (clock_id != CLOCK_BOOTTIME)
        return read_clock(clock_id, tp);
    bool held = is_held("clock");
    if (!(held && stands_still) && read_clock(clock_id, &boot_time) != 0)
        return -1;
    stands_still = held;
    *tp = boot_time;
    return 0;
}
