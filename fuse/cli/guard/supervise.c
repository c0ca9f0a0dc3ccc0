#include "fuse/cli/guard/supervise.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <sysexits.h>
#include <unistd.h>

#include "fuse/cli/guard/descendants.h"
#include "fuse/cli/guard/guard.h"
#include "loop/clock.h"

#define POLLER_EXIT_US 1000000u

struct supervisor {
    const struct supervised *job;
    pid_t poller, guard;
    int signals, guard_socket;
    sigset_t received;
    struct guard_report report; /* The newest. */
};

static struct supervised_end cannot_start(int error)
{
    guard_complain("cannot start the command: %s", strerror(error));
    return (struct supervised_end){.status = EX_OSERR};
}

/* Replaces `fd` with a socket in whose queue it stays unread. The socket keeps the file open and locked, and children
 * inherit it. Unlike the file it can be closed without a reply from the mount, so they can exit if that is frozen. */
static bool wrap_in_socket(int fd)
{
    int ends[2];
    union {
        struct cmsghdr header;
        char bytes[CMSG_SPACE(sizeof fd)];
    } rights = {.bytes = ""};
    struct iovec byte = {.iov_base = (char[]){0}, .iov_len = 1};
    struct msghdr message = {.msg_iov = &byte,
                             .msg_iovlen = 1,
                             .msg_control = &rights,
                             .msg_controllen = sizeof rights};
    rights.header.cmsg_len = CMSG_LEN(sizeof fd);
    rights.header.cmsg_level = SOL_SOCKET;
    rights.header.cmsg_type = SCM_RIGHTS;
    memcpy(CMSG_DATA(&rights.header), &fd, sizeof fd);
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends))
        return false;
    bool wrapped = sendmsg(ends[0], &message, 0) == 1 && fcntl(ends[1], F_DUPFD, 10) >= 0; /* Scripts use 0 to 9. */
    close(ends[0]);
    close(ends[1]);
    if (wrapped)
        close(fd);
    return wrapped;
}

/* All signals stay blocked in the children. This process takes those of job control, and stops with its job. */
static bool start_children(struct supervisor *s, struct guard_options *o)
{
    const struct lease_source *source = &s->job->source;
    int ends[2];
    sigset_t all, job_control;
    sigfillset(&all);
    sigprocmask(SIG_SETMASK, &all, &o->command_mask);
    sigaction(SIGCHLD, &(struct sigaction){.sa_handler = SIG_DFL}, &o->command_sigchld);
    if (prctl(PR_SET_CHILD_SUBREAPER, 1) || (s->poller = lease_start_poller(source, &o->leases)) < 0 ||
        (source->fd >= 0 && !wrap_in_socket(source->fd)) || socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends))
        return false;
    s->guard_socket = ends[0];
    o->parent = ends[1];
    sigemptyset(&job_control);
    for (const int *number = (const int[]){SIGTSTP, SIGTTIN, SIGTTOU, SIGCONT, 0}; *number; number++) {
        sigaddset(&job_control, *number);
        sigdelset(&all, *number);
    }
    if ((s->signals = signalfd(-1, &all, SFD_CLOEXEC | SFD_NONBLOCK)) < 0 || (s->guard = fork()) < 0)
        return false;
    if (!s->guard) {
        close(s->guard_socket);
        guard_run(o);
    }
    close(o->parent);
    close(o->leases);
    sigprocmask(SIG_UNBLOCK, &job_control, NULL);
    return true;
}

/* The terminal signals the whole job, so the command has those signals already. A hangup goes to the session leader. */
static bool must_forward(const struct signalfd_siginfo *info)
{
    if (info->ssi_signo == SIGCHLD || info->ssi_signo == SIGPIPE)
        return false;
    bool from_terminal = info->ssi_code == SI_KERNEL && info->ssi_signo != SIGALRM;
    return !from_terminal || (info->ssi_signo == SIGHUP && getsid(0) == getpid());
}

static void forward_signals(struct supervisor *s)
{
    for (struct signalfd_siginfo info; read(s->signals, &info, sizeof info) == sizeof info;) {
        int number = (int)info.ssi_signo;
        sigaddset(&s->received, number);
        if (must_forward(&info))
            send(s->guard_socket, &number, sizeof number, MSG_NOSIGNAL | MSG_DONTWAIT);
    }
}

/* False: no further report will come. */
static bool read_report(struct supervisor *s)
{
    struct guard_report report;
    ssize_t len = read(s->guard_socket, &report, sizeof report);
    if (len != sizeof report)
        return len < 0 && errno == ECONNRESET; /* The guard has left a signal unread. Its report follows. */
    if (report.cause && !s->report.cause)
        guard_complain("%s: %s", s->job->path, s->job->explain(report.cause));
    s->report = report;
    return !report.finished;
}

static void follow_guard(struct supervisor *s)
{
    struct pollfd inputs[] = {{.fd = s->signals, .events = POLLIN}, {.fd = s->guard_socket, .events = POLLIN}};
    for (bool more = true; more;) {
        if (poll(inputs, ARRAY_LEN(inputs), -1) <= 0)
            continue;
        forward_signals(s);
        more = !inputs[1].revents || read_report(s);
    }
}

/* The guard's orphans are children of this process now. */
static void kill_orphans(void)
{
    for (pid_t child = 0; child >= 0; child = waitpid(-1, NULL, WNOHANG))
        if (!child) {
            descendants_signal(SIGKILL);
            usleep(10000);
        }
}

/* The lock must be free when this process has exited. But the poller cannot exit while the mount is frozen. */
static void reap_helpers(const struct supervisor *s)
{
    struct pollfd input = {.fd = s->signals, .events = POLLIN};
    struct signalfd_siginfo info;
    uint64_t until_us = clock_boot_us() + POLLER_EXIT_US;
    kill(s->poller, SIGKILL);
    waitpid(s->guard, NULL, 0);
    while (!waitpid(s->poller, NULL, WNOHANG) && clock_boot_us() < until_us)
        if (poll(&input, 1, 100) > 0)
            (void)!read(s->signals, &info, sizeof info);
}

/* A shell ends its script at Ctrl-C only if the child died of that signal. */
static void die_of(int number)
{
    sigset_t one;
    sigemptyset(&one);
    sigaddset(&one, number);
    prctl(PR_SET_DUMPABLE, 0);
    signal(number, SIG_DFL);
    sigprocmask(SIG_UNBLOCK, &one, NULL);
    raise(number);
}

int supervise_exit(struct supervised_end end)
{
    if (end.signal)
        die_of(end.signal);
    return end.status;
}

static struct supervised_end end_of(const struct supervisor *s)
{
    int status = s->report.wait_status;
    if (s->report.error)
        return cannot_start(s->report.error);
    if (s->report.cause)
        return (struct supervised_end){.status = EX_TEMPFAIL};
    if (WIFEXITED(status))
        return (struct supervised_end){.status = WEXITSTATUS(status)};
    int number = WTERMSIG(status);
    return (struct supervised_end){.status = 128 + number, .signal = sigismember(&s->received, number) ? number : 0};
}

struct supervised_end supervise(const struct supervised *job)
{
    struct supervisor s = {.job = job};
    struct guard_options o = {.command = job->command, .function = job->function, .lease = job->lease};
    sigemptyset(&s.received);
    if (!start_children(&s, &o))
        return cannot_start(errno);
    follow_guard(&s);
    if (!s.report.finished) {
        kill_orphans();
        guard_complain("%s: the process rgkvfs-guard was killed, so the command was killed", job->path);
        return (struct supervised_end){.status = EX_TEMPFAIL};
    }
    reap_helpers(&s);
    return end_of(&s);
}
