#include "fuse/cli/guard/guard.h"

#include <limits.h>
#include <poll.h>
#include <stdarg.h>
#include <stdio.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/timerfd.h>
#include <sys/wait.h>
#include <sysexits.h>
#include <unistd.h>

#include "base/quote.h"
#include "fuse/cli/guard/descendants.h"
#include "fuse/host/program.h"
#include "loop/clock.h"

#define KILL_AGAIN_US 100000u

enum input { INPUT_LEASES, INPUT_PARENT, INPUT_CHILDREN, INPUT_TIMER, INPUT_COUNT };

struct guard {
    struct pollfd inputs[INPUT_COUNT]; /* The fd is -1 after the end of the input. */
    struct deadlines deadlines;
    struct guard_report report;
    pid_t command; /* 0 after its exit. */
    bool term_sent;
};

/* The exit statuses are those of flock(1), so program_exec() does not fit. */
[[noreturn]] static void exec_command(const struct guard_options *o)
{
    sigaction(SIGCHLD, &o->command_sigchld, NULL);
    sigprocmask(SIG_SETMASK, &o->command_mask, NULL);
    if (!o->command) {
        close(o->parent); /* Otherwise the parent would not notice the death of the guard. */
        _exit(o->function.run(o->function.context));
    }
    execvp(o->command[0], o->command);
    int error = errno;
    guard_complain("cannot run %s: %s", o->command[0], strerror(error));
    _exit(error == ENOMEM ? EX_OSERR : EX_UNAVAILABLE);
}

static void send_report(struct guard *g)
{
    g->report.cause = g->deadlines.cause;
    send(g->inputs[INPUT_PARENT].fd, &g->report, sizeof g->report, MSG_NOSIGNAL | MSG_DONTWAIT);
}

static void read_lease(struct guard *g)
{
    struct lease lease;
    if (read(g->inputs[INPUT_LEASES].fd, &lease, sizeof lease) == sizeof lease)
        deadlines_lease(&g->deadlines, lease, clock_boot_us());
    else
        g->inputs[INPUT_LEASES].fd = -1;
}

static void read_parent(struct guard *g)
{
    int number;
    if (read(g->inputs[INPUT_PARENT].fd, &number, sizeof number) != sizeof number) {
        g->inputs[INPUT_PARENT].fd = -1;
        deadlines_parent_died(&g->deadlines);
    } else if (g->command) {
        kill(g->command, number);
    }
}

static void reap_children(struct guard *g)
{
    struct signalfd_siginfo info;
    int status;
    pid_t child;
    (void)!read(g->inputs[INPUT_CHILDREN].fd, &info, sizeof info);
    while ((child = waitpid(-1, &status, WNOHANG)) > 0)
        if (child == g->command) {
            g->command = 0;
            g->report.wait_status = status;
            deadlines_command_exited(&g->deadlines, clock_boot_us());
        }
    g->report.finished = child < 0;
}

/* Sends the signals that are due, and returns the time of the next ones. */
static uint64_t enforce_deadlines(struct guard *g)
{
    uint64_t now_us = clock_boot_us();
    deadlines_tick(&g->deadlines, now_us);
    if (now_us >= g->deadlines.kill_us) {
        if (g->command)
            kill(g->command, SIGKILL);
        descendants_signal(SIGKILL);
        return clock_boot_us() + KILL_AGAIN_US;
    }
    if (now_us >= g->deadlines.term_us && !g->term_sent) {
        g->term_sent = true;
        descendants_signal(SIGTERM);
        descendants_signal(SIGCONT); /* A stopped process cannot handle SIGTERM. */
    }
    return g->term_sent ? g->deadlines.kill_us : g->deadlines.term_us;
}

/* The timeout of poll() would not count the time for which the machine is suspended. */
static void wait_for_input(struct guard *g, uint64_t until_us)
{
    struct itimerspec timer = {.it_value = {(time_t)(until_us / 1000000), (long)(until_us % 1000000 * 1000)}};
    timerfd_settime(g->inputs[INPUT_TIMER].fd, TFD_TIMER_ABSTIME, &timer, NULL);
    if (poll(g->inputs, INPUT_COUNT, -1) <= 0)
        return;
    if (g->inputs[INPUT_LEASES].revents)
        read_lease(g);
    if (g->inputs[INPUT_PARENT].revents)
        read_parent(g);
    deadlines_tick(&g->deadlines, clock_boot_us()); /* After a pause it is unknown when the command exited. */
    if (g->inputs[INPUT_CHILDREN].revents)
        reap_children(g);
}

/* The command stays in the caller's process group, so the terminal and job control treat it as usual. The guard leaves
 * that group: a SIGSTOP or SIGKILL to the job must not reach it. */
static bool start_command(struct guard *g, const struct guard_options *o)
{
    deadlines_tick(&g->deadlines, clock_boot_us());
    if (g->deadlines.cause)
        return false;
    if (g->inputs[INPUT_CHILDREN].fd < 0 || g->inputs[INPUT_TIMER].fd < 0 || prctl(PR_SET_CHILD_SUBREAPER, 1) ||
        (g->command = program_fork()) < 0) {
        g->report.error = errno;
        return false;
    }
    if (!g->command)
        exec_command(o);
    setsid();
    return true;
}

void guard_run(const struct guard_options *o)
{
    sigset_t sigchld;
    sigemptyset(&sigchld);
    sigaddset(&sigchld, SIGCHLD);
    prctl(PR_SET_NAME, "rgkvfs-guard");
    struct guard g = {
        .inputs[INPUT_LEASES] = {.fd = o->leases, .events = POLLIN},
        .inputs[INPUT_PARENT] = {.fd = o->parent, .events = POLLIN},
        .inputs[INPUT_CHILDREN] = {.fd = signalfd(-1, &sigchld, SFD_CLOEXEC), .events = POLLIN},
        .inputs[INPUT_TIMER] = {.fd = timerfd_create(CLOCK_BOOTTIME, TFD_CLOEXEC), .events = POLLIN},
        .deadlines = deadlines_of(o->lease.confirmed_us + o->lease.extra_us),
    };
    g.report.finished = !start_command(&g, o);
    while (!g.report.finished) {
        uint64_t next_us = enforce_deadlines(&g);
        if (g.report.cause != g.deadlines.cause)
            send_report(&g);
        wait_for_input(&g, next_us);
    }
    send_report(&g);
    _exit(0);
}

static const char *program_name = "rgkvfs";

void guard_set_name(const char *name) { program_name = name; }

void guard_complain(const char *format, ...)
{
    char text[2 * PATH_MAX];
    struct buf safe = {0};
    va_list args;
    va_start(args, format);
    vsnprintf(text, sizeof text, format, args);
    va_end(args);
    quote_text(&safe, bytes_str(text));
    fprintf(stderr, "%s: %s\n", program_name, buf_string(&safe));
    buf_release(&safe);
}
