/* A program may be started with a closed standard stream, as by `2>&-`. The next file or socket would get that stream's
 * descriptor. The file would then receive log lines, or be closed when the program goes to the background. */
#ifndef RGKV_LOOP_STANDARD_STREAMS_H
#define RGKV_LOOP_STANDARD_STREAMS_H

#include <fcntl.h>
#include <unistd.h>

/* Opens /dev/null for each closed stream. Call this before any other file is opened. stdin is opened write-only and the
 * others read-only, so that using them still fails with EBADF. Does nothing if /dev/null cannot be opened. */
static inline void standard_streams_reserve(void)
{
    for (int fd = STDIN_FILENO; fd <= STDERR_FILENO; fd++)
        if (fcntl(fd, F_GETFD) < 0 && open("/dev/null", fd == STDIN_FILENO ? O_WRONLY : O_RDONLY) < 0)
            return;
}

#endif
