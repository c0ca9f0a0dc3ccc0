#include "fuse/cli/guard/register_command.h"

#include <fcntl.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <sysexits.h>
#include <unistd.h>

#include "base/format.h"
#include "fuse/cli/frame/patience.h"
#include "fuse/cli/guard/descendants.h"
#include "fuse/cli/guard/registration.h"
#include "fuse/cli/guard/supervise.h"
#include "kv/lock/protocol.h"
#include "loop/clock.h"

#define TTL_S_MIN 10u /* With this TTL, the command is signalled at the same times as under a lock. */
#define RENEW_US 1000000u
#define REMOVAL_S_MAX 5u

static_assert(LEASE_EXPIRY_US <= TTL_S_MIN * 1000000, "the command is killed before its file can expire");

static struct registration registration;

static int renew(struct lease *ret_lease)
{
    uint64_t started_us = clock_boot_us();
    int number = registration_renew(&registration);
    if (number)
        *ret_lease = number == REGISTRATION_GONE ? (struct lease){.state = LEASE_REVOKED} : lease_of_error(number);
    else
        *ret_lease = (struct lease){LEASE_HELD, started_us, (registration.ttl_s - TTL_S_MIN) * 1000000ull};
    return number;
}

static struct lease query(const struct lease_source *source)
{
    struct lease lease;
    renew(&lease);
    return lease;
}

static const char *explain(enum stop_cause cause)
{
    if (cause == STOP_UNCONFIRMED)
        return "the registration could not be renewed in time: ending the command";
    return cause == STOP_NO_MOUNT ? "the mount has ended: ending the command"
                                  : "the registration was removed or replaced, or has expired: ending the command";
}

/* ---- the remover ---- */

/* A process that removes the file when its pipe is closed. The supervisor and the guard hold the other end, so that
 * happens when the command has ended, even if the supervisor was killed. */
struct remover {
    pid_t pid;
    int pipe;
};

/* Runs the remover: waits for a byte or EOF on `input`, and then removes the file. The process starts its own session
 * and blocks signals, so that signals for the job cannot kill it first. It closes the standard streams, because their
 * reader would otherwise wait for it. In an outage it gives up, and the file expires. */
[[noreturn]] static void remove_at_end_of(int input)
{
    sigset_t signals;
    prctl(PR_SET_NAME, "rgkvfs-remover");
    sigfillset(&signals);
    sigprocmask(SIG_SETMASK, &signals, NULL);
    setsid();
    dup2(input, STDIN_FILENO);
    close_range(STDOUT_FILENO, ~0u, 0);
    (void)!read(STDIN_FILENO, (char[1]){}, 1);
    (void)signal(SIGALRM, SIG_IGN); /* This discards a pending signal. */
    (void)signal(SIGALRM, SIG_DFL);
    sigdelset(&signals, SIGALRM);
    sigprocmask(SIG_SETMASK, &signals, NULL);
    alarm(REMOVAL_S_MAX);
    _exit(registration_remove(&registration) != 0);
}

/* Both members are -1 if the process cannot be started. */
static struct remover remover_start(void)
{
    int ends[2];
    if (pipe2(ends, O_CLOEXEC))
        return (struct remover){-1, -1};
    pid_t pid = fork();
    if (!pid)
        remove_at_end_of(ends[0]);
    close(ends[0]);
    if (pid > 0)
        return (struct remover){pid, ends[1]};
    close(ends[1]);
    return (struct remover){-1, -1};
}

/* Tells the remover to remove the file, and returns true if it succeeds. The wait is limited, because a remover that is
 * blocked in a frozen mount may be unable to exit. */
static bool remover_finish(struct remover r)
{
    int status;
    pid_t ended = 0;
    if (r.pipe < 0)
        return false;
    (void)!write(r.pipe, "", 1); /* Closing is not enough: a poller in a frozen mount still holds the pipe. */
    close(r.pipe);
    for (uint64_t until_us = clock_boot_us() + REMOVAL_S_MAX * 1000000ull; !ended && clock_boot_us() < until_us;)
        if (!(ended = waitpid(r.pid, &status, WNOHANG)))
            usleep(2000);
    return ended > 0 && status == 0;
}

/* ---- the command ---- */

static const char *check_usage(const struct invocation *in, uint32_t ttl_s)
{
    if (in->n_words < 4 || strcmp(in->words[2], "--") != 0)
        return "the operands are FILE VALUE -- COMMAND, and options come before FILE";
    return ttl_s < TTL_S_MIN ? "--ttl must be at least 10s" : NULL;
}

/* Creates the file, and renews it once. False: `why` has the cause. */
static bool begin(const struct invocation *in, uint32_t ttl_s, struct lease *ret_lease, struct buf *why)
{
    if (registration_init(&registration, in->words[0], in->words[1], ttl_s, why) ||
        registration_create(&registration, why))
        return false;
    int number = renew(ret_lease);
    if (number == EINVAL)
        buf_printf(why, FORMAT_NEEDED("a registration needs a mount and", FORMAT_KEYS));
    else if (number)
        buf_printf(why, "%s", number == REGISTRATION_GONE ? "another program has replaced it" : strerror(number));
    if (number)
        (void)!registration_remove(&registration);
    return !number;
}

int register_command_run(const struct invocation *in)
{
    uint32_t ttl_s = in->given & ARG_TTL ? in->ttl_s : TTL_S_MIN;
    struct supervised job = {.source = {.query = query, .fd = -1, .interval_us = RENEW_US}, .explain = explain};
    struct patience patience;
    struct buf why = {0};
    guard_set_name("rgkvfs register");
    if (check_usage(in, ttl_s)) {
        guard_complain("%s; see rgkvfs register --help", check_usage(in, ttl_s));
        return EX_USAGE;
    }
    job.path = in->words[0];
    job.command = in->words + 3;
    if (!descendants_visible()) {
        guard_complain("cannot guard %s: /proc of this pid namespace is not mounted", job.path);
        return EX_OSERR;
    }
    patience_set_statuses(EX_CANTCREAT, EX_CANTCREAT);
    patience_begin(&patience, PATIENCE_CHANGES);
    bool has_begun = begin(in, ttl_s, &job.lease, &why);
    patience_end(&patience, 0);
    if (!has_begun) {
        guard_complain("cannot create %s: %s", job.path, patience.expired ? PATIENCE_SILENT : buf_string(&why));
        buf_release(&why);
        return EX_CANTCREAT;
    }
    struct remover remover = remover_start();
    struct supervised_end end = supervise(&job);
    if (remover.pipe >= 0 && waitpid(remover.pid, NULL, WNOHANG)) { /* It is killed if the guard dies. */
        close(remover.pipe);
        remover = remover_start();
    }
    if (!remover_finish(remover))
        guard_complain("cannot remove %s now; it will expire", job.path);
    return supervise_exit(end);
}
