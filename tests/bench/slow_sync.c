/* A disk with slow commits, for LD_PRELOAD: fsync, fdatasync and syncfs of its files return later.
 *
 *     SLOW_SYNC_DEVICE=N   st_dev of the disk's file system; without it, all files are slow
 *     SLOW_SYNC_MS=T       the added time
 *
 * Files of other file systems are left alone, so a program on a mount pays only for the syncs of the mount's servers.
 * No other call is wrapped, so reads and writes keep their speed. */
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <time.h>
#include <unistd.h>

static dev_t slow_device;
static struct timespec delay;

static unsigned long long number(const char *name)
{
    const char *text = getenv(name);
    return text ? strtoull(text, NULL, 10) : 0;
}

__attribute__((constructor)) static void slow_sync_init(void)
{
    unsigned long long ms = number("SLOW_SYNC_MS");
    slow_device = number("SLOW_SYNC_DEVICE");
    delay = (struct timespec){.tv_sec = (time_t)(ms / 1000), .tv_nsec = (long)(ms % 1000) * 1000000};
}

/* fstat would cost a request on a FUSE mount. */
static bool is_on_slow_disk(int fd)
{
    struct statx status;
    if (!slow_device)
        return true;
    return statx(fd, "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, 0, &status) == 0 &&
           makedev(status.stx_dev_major, status.stx_dev_minor) == slow_device;
}

static int sync_slowly(const char *name, int fd)
{
    int (*call)(int) = (int (*)(int))dlsym(RTLD_NEXT, name);
    int result = call(fd);
    if (result == 0 && is_on_slow_disk(fd)) {
        struct timespec left = delay;
        while (nanosleep(&left, &left) != 0 && errno == EINTR)
            continue;
    }
    return result;
}

int fsync(int fd) { return sync_slowly("fsync", fd); }
int fdatasync(int fd) { return sync_slowly("fdatasync", fd); }
int syncfs(int fd) { return sync_slowly("syncfs", fd); }
