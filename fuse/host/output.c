#include "fuse/host/output.h"

#include <signal.h>
#include <sys/mman.h>
#include <unistd.h>

#include "loop/clock.h"

#define STREAMS 3
#define POLL_US 10000u

static int run(const char *const *argv, const int streams[static STREAMS], uint64_t limit_us)
{
    pid_t child = program_fork();
    if (!child) {
        for (int i = 0; i < STREAMS; i++)
            dup2(streams[i], i);
        program_exec(argv);
    }
    for (uint64_t due_us = clock_now_us() + limit_us; limit_us && !program_has_ended(child); usleep(POLL_US))
        if (clock_now_us() > due_us)
            (void)kill(child, SIGKILL);
    return program_wait(child);
}

static void read_all(int fd, struct buf *out)
{
    char piece[4096];
    for (ssize_t at = 0, n; out && (n = pread(fd, piece, sizeof piece, at)) > 0; at += n)
        buf_put(out, bytes_of(piece, (size_t)n));
}

/* Uses memfds, because a pipe would block the child until somebody reads it. */
int output_exchange(const char *const *argv, struct bytes input, uint64_t limit_us, struct buf *out, struct buf *errors)
{
    int streams[STREAMS], status = -1;
    bool is_ready = true;
    for (int i = 0; i < STREAMS; i++)
        is_ready &= (streams[i] = memfd_create(argv[0], MFD_CLOEXEC)) >= 0;
    if (is_ready && (!input.len || pwrite(streams[STDIN_FILENO], input.data, input.len, 0) == (ssize_t)input.len)) {
        status = run(argv, streams, limit_us);
        read_all(streams[STDOUT_FILENO], out);
        read_all(streams[STDERR_FILENO], errors);
    }
    for (int i = 0; i < STREAMS; i++)
        if (streams[i] >= 0)
            close(streams[i]);
    return status;
}

int output_read(const char *const *argv, struct buf *out) { return output_exchange(argv, BYTES_EMPTY, 0, out, NULL); }

bool output_is(const char *const *argv, const char *line)
{
    struct buf out = {0};
    (void)output_read(argv, &out);
    bool is_same = out.len == strlen(line) + 1 && bytes_starts(buf_bytes(&out), bytes_str(line));
    buf_release(&out);
    return is_same;
}
