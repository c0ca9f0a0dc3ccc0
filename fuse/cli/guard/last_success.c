#include "fuse/cli/guard/last_success.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/xattr.h>

#include "base/period.h"

bool last_success_covers(uint64_t last_s, uint32_t period_s, uint64_t now_s)
{
    return period_is_same(period_s, last_s, now_s) || (last_s > now_s && last_s - now_s <= CLOCK_SKEW_S_MAX);
}

struct fd_path {
    char text[32];
};

/* fsetxattr(2) refuses a descriptor with O_PATH, but this path leads to the same file. */
static struct fd_path path_of(int fd)
{
    struct fd_path path;
    (void)snprintf(path.text, sizeof path.text, "/proc/self/fd/%d", fd);
    return path;
}

int last_success_open(int fd) { return open(path_of(fd).text, O_PATH | O_CLOEXEC); }

bool last_success_read(int file, uint64_t *ret_s)
{
    char text[24] = "", *end;
    if (getxattr(path_of(file).text, LAST_SUCCESS_XATTR, text, sizeof text - 1) < 0 && errno != ENODATA &&
        errno != ERANGE)
        return false;
    uint64_t seconds = strtoull(text, &end, 10);
    *ret_s = *end ? 0 : seconds;
    return true;
}

bool last_success_write(int file, uint64_t wall_s)
{
    char text[24];
    (void)snprintf(text, sizeof text, "%" PRIu64, wall_s);
    return !setxattr(path_of(file).text, LAST_SUCCESS_XATTR, text, strlen(text), 0);
}
