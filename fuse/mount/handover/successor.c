#include "fuse/mount/handover/successor.h"

#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/format.h"
#include "base/quote.h"
#include "loop/clock.h"

/* All releases must agree on these. */
#define STATE_VARIABLE "RGKVFS_HANDOVER"
#define TRIAL_OPTION "--handover-trial"
#define TRIAL_PASSED "rgkvfs: ready to take over\n"

#define TRIAL_OUTPUT_BYTES_MAX 4096u

static void set_inherited(const struct buf *descriptors, bool inherited)
{
    for (size_t at = 0; at < descriptors->len; at += sizeof(int)) {
        int fd;
        memcpy(&fd, descriptors->data + at, sizeof fd);
        (void)fcntl(fd, F_SETFD, inherited ? 0 : FD_CLOEXEC);
    }
}

/* ---- the trial ---- */

/* A trial that outlived a killed mount would keep the kernel's connection open, and all calls would hang. So the kernel
 * kills this process group when the pipe's other end is closed. PR_SET_PDEATHSIG would miss a script's children. */
static void die_with_writer(int lifeline)
{
    (void)fcntl(lifeline, F_SETOWN, -getpid());
    (void)fcntl(lifeline, F_SETSIG, SIGKILL);
    (void)fcntl(lifeline, F_SETFL, O_ASYNC);
    (void)fcntl(lifeline, F_SETFD, 0);
}

[[noreturn]] static void trial_run(const char *program, int output, int lifeline)
{
    (void)setpgid(0, 0);
    die_with_writer(lifeline);
    offer_to_oom_killer();
    if (dup2(output, STDOUT_FILENO) >= 0 && dup2(output, STDERR_FILENO) >= 0)
        execl(program, "rgkvfs", TRIAL_OPTION, (char *)NULL);
    const char *error = strerror(errno);
    (void)!write(output, error, strlen(error));
    _exit(127);
}

/* False: the time is over before the output has ended. */
static bool read_output(int fd, unsigned trial_ms, struct buf *output)
{
    uint64_t until_us = clock_now_us() + trial_ms * 1000ull;
    for (uint64_t now_us; (now_us = clock_now_us()) < until_us;) {
        char part[512];
        if (poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, (int)((until_us - now_us) / 1000 + 1)) <= 0)
            continue;
        ssize_t n = read(fd, part, sizeof part);
        if (n <= 0)
            return true;
        if (output->len < TRIAL_OUTPUT_BYTES_MAX)
            buf_put(output, bytes_of(part, (size_t)n));
    }
    return false;
}

static bool has_passed(struct bytes output)
{
    struct bytes passed = bytes_str(TRIAL_PASSED);
    return output.len >= passed.len && bytes_eq(bytes_from(output, output.len - passed.len), passed);
}

static void explain(bool ended, int status, struct bytes output, struct buf *why)
{
    struct bytes line = bytes_take_word(&output, "\n");
    if (!ended)
        buf_printf(why, "the new program was not ready in time (a second try may find it in the page cache)");
    else if (WIFSIGNALED(status) && WTERMSIG(status) != SIGKILL)
        buf_printf(why, "the new program has crashed (%s)", strsignal(WTERMSIG(status)));
    else
        buf_printf(why, "the new program has failed");
    if (line.len) {
        buf_printf(why, ": ");
        quote_text(why, line);
    }
}

/* The whole process group is killed, because a script's children would keep the mount's descriptors. */
static bool trial_passes(const char *program, unsigned trial_ms, int lifeline, struct buf *why)
{
    struct buf output = {0};
    int fds[2], status = 0;
    if (pipe2(fds, O_CLOEXEC))
        return FAILURE(why, false, "the new program cannot be started: %s", strerror(errno));
    pid_t child = fork();
    if (!child)
        trial_run(program, fds[1], lifeline);
    if (child < 0)
        buf_printf(&output, "%s", strerror(errno));
    close(fds[1]);
    bool ended = read_output(fds[0], trial_ms, &output);
    close(fds[0]);
    if (child > 0) {
        (void)kill(-child, SIGKILL);
        (void)kill(child, SIGKILL);
        (void)waitpid(child, &status, 0);
    }
    bool passed = ended && has_passed(buf_bytes(&output));
    if (!passed)
        explain(ended, status, buf_bytes(&output), why);
    buf_release(&output);
    return passed;
}

/* ---- the old program ---- */

static bool is_unchanged(const char *program, const struct stat *before)
{
    struct stat now;
    return !stat(program, &now) && now.st_dev == before->st_dev && now.st_ino == before->st_ino &&
           !memcmp(&now.st_ctim, &before->st_ctim, sizeof now.st_ctim);
}

static void try_and_run(const char *program, char *const *argv, unsigned trial_ms, struct buf *why)
{
    struct stat tried = {0};
    int lifeline[2];
    if (pipe2(lifeline, O_CLOEXEC)) {
        buf_printf(why, "the new program cannot be started: %s", strerror(errno));
        return;
    }
    (void)stat(program, &tried);
    bool passed = trial_passes(program, trial_ms, lifeline[0], why);
    close(lifeline[0]);
    close(lifeline[1]);
    if (!passed)
        return;
    if (!is_unchanged(program, &tried)) {
        buf_printf(why, "the new program has changed during its trial");
        return;
    }
    execv(program, argv);
    buf_printf(why, "the new program cannot be started: %s", strerror(errno));
}

void successor_run(const char *program, char *const *argv, const struct saved_state *saved, unsigned trial_ms,
                   struct buf *why)
{
    char number[16];
    (void)snprintf(number, sizeof number, "%d", saved->file);
    (void)setenv(STATE_VARIABLE, number, 1);
    set_inherited(&saved->descriptors, true);
    try_and_run(program, argv, trial_ms, why);
    set_inherited(&saved->descriptors, false);
    (void)unsetenv(STATE_VARIABLE);
}

/* ---- the new program ---- */

void successor_fail(const char *sentence)
{
    (void)fprintf(stderr, "%s\n", sentence);
    _exit(1);
}

void successor_release_archive(struct archive *a, unsigned tag, char *release, size_t size)
{
    (void)snprintf(release, size, "%s", PACKAGE_VERSION);
    archive_text(a, tag, release, size);
    if (strverscmp(release, FLOOR_RELEASE) >= 0)
        return;
    struct buf why = {0};
    buf_printf(&why, "a mount of a release before %s cannot be upgraded in place: see rgkv-one-stop(7)", FLOOR_RELEASE);
    archive_fail(a, buf_string(&why));
    buf_release(&why);
}

bool successor_begin(struct buf *state)
{
    const char *number = getenv(STATE_VARIABLE);
    struct stat st;
    if (!number)
        return false;
    int fd = (int)strtol(number, NULL, 10);
    if (fstat(fd, &st))
        successor_fail(STATE_VARIABLE " names no saved state");
    buf_grow(state, (size_t)st.st_size);
    for (ssize_t at = 0, n; at < st.st_size; at += n)
        if ((n = pread(fd, state->data + at, (size_t)(st.st_size - at), at)) <= 0)
            successor_fail("the saved state cannot be read");
    close(fd);
    (void)unsetenv(STATE_VARIABLE);
    return true;
}

void successor_loaded(const struct archive_pass *loaded, int argc, char *const *argv)
{
    if (loaded->failure[0])
        successor_fail(loaded->failure);
    if (argc == 2 && !strcmp(argv[1], TRIAL_OPTION))
        _exit(write(STDOUT_FILENO, TRIAL_PASSED, strlen(TRIAL_PASSED)) < 0);
    set_inherited(&loaded->descriptors, false);
}
