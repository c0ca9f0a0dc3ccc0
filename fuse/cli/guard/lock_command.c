#include "fuse/cli/guard/lock_command.h"

#include <fcntl.h>
#include <libgen.h>
#include <linux/magic.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <sys/time.h>
#include <sysexits.h>
#include <time.h>
#include <unistd.h>

#include "fuse/cli/frame/find_mount.h"
#include "fuse/cli/frame/patience.h"
#include "fuse/cli/guard/descendants.h"
#include "fuse/cli/guard/guard.h"
#include "fuse/cli/guard/last_success.h"
#include "fuse/cli/guard/lease.h"
#include "fuse/cli/guard/supervise.h"

#define ALARM_AGAIN_US 100000 /* The first alarm may come just before flock() begins to wait. */
#define AFTER_WAIT_S 5u       /* The time limit ends at least so much later than -w. */

static volatile sig_atomic_t timed_out;
static struct patience patience; /* It runs only with -n or -w. */

[[noreturn]] static void fail(const struct invocation *a, int status, const char *what, const char *why)
{
    guard_complain("%s %s: %s", what, a->words[0], patience.expired ? PATIENCE_SILENT : why);
    exit(status);
}

[[noreturn]] static void refuse(const struct invocation *a, const char *why)
{
    guard_complain("a lock on %s would not hold across machines: %s", a->words[0], why);
    exit(EX_CONFIG);
}

static void refuse_if_local(const struct invocation *a, enum lease_state state)
{
    if (state == LEASE_LOCAL_OPTION)
        refuse(a, "the mount has the option locks=local");
    if (state == LEASE_UNSUPPORTED)
        refuse(a, "it is not a file of an rgkvfs mount");
}

/* Before FILE is created: the usual cause is a mount point on which nothing is mounted. */
static void refuse_other_file_system(const struct invocation *a)
{
    struct statfs fs;
    char *copy = mem_strdup(a->words[0]);
    const char *existing = a->words[0];
    bool known = !statfs(existing, &fs) || (errno == ENOENT && !statfs(existing = dirname(copy), &fs));
    bool is_stale = known && command_mount_is_stale(existing);
    mem_free(copy);
    if (is_stale)
        refuse(a, STALE_REFUSAL);
    if (known && fs.f_type != FUSE_SUPER_MAGIC)
        refuse(a, "it is not on an rgkvfs mount");
}

/* The statuses are those of flock(1). */
static int status_of_open_error(int error)
{
    if (error == ENOMEM || error == EMFILE || error == ENFILE)
        return EX_OSERR;
    return error == EROFS || error == ENOSPC ? EX_CANTCREAT : EX_NOINPUT;
}

static int open_file(const struct invocation *a)
{
    struct stat st;
    int fd = open(a->words[0], O_RDONLY | O_CREAT | O_NOCTTY | O_NONBLOCK | O_CLOEXEC, 0666);
    if (fd < 0 && errno == EISDIR)
        refuse(a, "it is a directory; lock a file in it");
    if (fd < 0)
        fail(a, status_of_open_error(errno), "cannot open", strerror(errno));
    if (!fstat(fd, &st) && !S_ISREG(st.st_mode))
        refuse(a, "it is not a regular file");
    refuse_if_local(a, lease_query(fd).state);
    return fd;
}

/* False if the file was removed or replaced. With -o cache, stat() could still show it. */
static bool is_at_path(const struct invocation *a, int fd)
{
    struct statx locked, named;
    if (!statx(fd, "", AT_EMPTY_PATH | AT_STATX_FORCE_SYNC, STATX_INO | STATX_NLINK, &locked) &&
        !statx(AT_FDCWD, a->words[0], AT_STATX_FORCE_SYNC, STATX_INO, &named))
        return locked.stx_nlink && locked.stx_ino == named.stx_ino && locked.stx_dev_minor == named.stx_dev_minor;
    if (errno != ENOENT && errno != ESTALE)
        fail(a, EX_DATAERR, "cannot lock", strerror(errno));
    return false;
}

/* False: the caller must open the file again. */
static bool lock_file(const struct invocation *a, int fd, struct lease *ret_lease)
{
    if (flock(fd, (a->shared ? LOCK_SH : LOCK_EX) | (a->wait_us ? 0 : LOCK_NB))) {
        if (errno == EWOULDBLOCK || (errno == EINTR && timed_out))
            exit(a->conflict_status);
        if (errno == ESTALE || (errno == EINTR && !patience.expired))
            return false;
        fail(a, errno == ENOLCK || errno == ENOMEM ? EX_OSERR : EX_DATAERR, "cannot lock",
             errno == EIO ? "a program still holds a lost lock; .ctrl/error of the mount names it" : strerror(errno));
    }
    if (!is_at_path(a, fd))
        return false;
    *ret_lease = lease_query(fd);
    refuse_if_local(a, ret_lease->state);
    if (ret_lease->state == LEASE_LOCAL_FILE)
        refuse(a, "a program on this mount has had a lock on it since before the upgrade of the cluster");
    if (ret_lease->state != LEASE_HELD)
        fail(a, EX_TEMPFAIL, "cannot lock", "the mount does not confirm the lock that it has granted");
    return true;
}

static void on_alarm(int number) { timed_out = 1; }

/* Returns the locked file, or exits. The signal's action and mask are restored, because the command inherits them. */
static int acquire(const struct invocation *a, struct lease *ret_lease)
{
    struct sigaction action;
    sigset_t alarm_only, mask;
    bool timed = a->wait_us && a->wait_us != WAIT_UNLIMITED;
    struct timeval wait = {(time_t)(a->wait_us / 1000000), (suseconds_t)(a->wait_us % 1000000)};
    if (timed) {
        sigemptyset(&alarm_only);
        sigaddset(&alarm_only, SIGALRM);
        sigprocmask(SIG_UNBLOCK, &alarm_only, &mask);
        sigaction(SIGALRM, &(struct sigaction){.sa_handler = on_alarm}, &action);
        setitimer(ITIMER_REAL, &(struct itimerval){.it_value = wait, .it_interval.tv_usec = ALARM_AGAIN_US}, NULL);
    }
    int fd = open_file(a);
    while (!lock_file(a, fd, ret_lease)) {
        if (timed_out)
            exit(a->conflict_status);
        close(fd);
        fd = open_file(a);
    }
    if (timed) {
        setitimer(ITIMER_REAL, &(struct itimerval){0}, NULL);
        sigaction(SIGALRM, &action, NULL);
        sigprocmask(SIG_SETMASK, &mask, NULL);
    }
    return fd;
}

static const char *explain(enum stop_cause cause)
{
    if (cause == STOP_UNCONFIRMED)
        return "the cluster has not confirmed the lock for 4 seconds: ending the command";
    return cause == STOP_NO_MOUNT ? "the mount has ended: ending the command" : "the lock is lost: killing the command";
}

/* ---- once in each period ---- */

struct periodic_run {
    int file; /* The locked file, with O_PATH. */
    uint64_t started_s;
};

/* Begins a run of a periodic job. Exits if the job has already succeeded in this period. Also exits if the record is
 * not writable, because the job would then repeat endlessly. */
static struct periodic_run begin_periodic_run(const struct invocation *a, int locked)
{
    struct timespec now; /* time(2) lags by a tick, so it may still show the period before cron's minute. */
    uint64_t last_s;
    int file = last_success_open(locked);
    if (file < 0 || !last_success_read(file, &last_s))
        fail(a, EX_NOINPUT, "cannot read the last success from", strerror(errno));
    clock_gettime(CLOCK_REALTIME, &now);
    if (last_success_covers(last_s, a->period_s, (uint64_t)now.tv_sec))
        exit(0);
    if (!last_success_write(file, last_s))
        fail(a, EX_CANTCREAT, "--every cannot record a success in", strerror(errno));
    return (struct periodic_run){file, (uint64_t)now.tv_sec};
}

/* Records the run's success. This process still holds the lock, so the next holder sees the record. If the lock was
 * lost, the write is fenced. */
static void record_success(const struct invocation *a, const struct periodic_run *run)
{
    patience_set_statuses(EX_TEMPFAIL, EX_TEMPFAIL);
    patience_begin(&patience, PATIENCE_CHANGES);
    if (patience_end(&patience, last_success_write(run->file, run->started_s) ? 0 : errno))
        fail(a, EX_TEMPFAIL, "the command may be repeated, because its success cannot be recorded in", strerror(errno));
}

/* Makes -n and -E 0 the defaults of --every. Most calls of a periodic job have nothing to do, and must not pile up
 * behind a long run. */
static struct invocation with_defaults(struct invocation a)
{
    if (a.period_s && !a.has_wait)
        a.wait_us = 0;
    if (a.period_s && !a.has_conflict_status)
        a.conflict_status = 0;
    return a;
}

/* ---- the command ---- */

/* Checks the operands. `command` follows FILE and an optional "--". */
static enum rgkv_err check_operands(const struct invocation *a, char *const *command, struct buf *why)
{
    if (!a->n_words)
        return FAILURE(why, RGKV_INVALID, "FILE and COMMAND are missing");
    if (a->period_s && a->shared)
        return FAILURE(why, RGKV_INVALID, "--every needs an exclusive lock, so it cannot be combined with --shared");
    if (!command[0])
        return FAILURE(why, RGKV_INVALID, "COMMAND is missing after %s", a->words[0]);
    if (command > a->words + 1 || command[0][0] != '-')
        return RGKV_OK;
    if (!strcmp(command[0], "-c"))
        return FAILURE(why, RGKV_INVALID, "a line for the shell needs: rgkvfs lock FILE -- sh -c LINE");
    return FAILURE(why, RGKV_INVALID, "options such as %s come before FILE", command[0]);
}

int lock_command_run(const struct invocation *in)
{
    const struct invocation options = with_defaults(*in), *a = &options;
    struct lease lease;
    char *const *command = a->words + 1 + (a->n_words > 1 && !strcmp(a->words[1], "--"));
    struct buf why = {0};
    guard_set_name("rgkvfs lock");
    if (check_operands(a, command, &why)) {
        guard_complain("%s; see rgkvfs lock --help", buf_string(&why));
        buf_release(&why);
        return EX_USAGE;
    }
    if (!descendants_visible())
        fail(a, EX_OSERR, "cannot guard", "/proc of this pid namespace is not mounted");
    bool is_limited = a->wait_us != WAIT_UNLIMITED;
    if (is_limited) {
        patience_extend(a->wait_us / 1000000 + AFTER_WAIT_S);
        patience_set_statuses(EX_NOINPUT, EX_NOINPUT);
        patience_begin(&patience, PATIENCE_READS);
    }
    refuse_other_file_system(a);
    int fd = acquire(a, &lease);
    struct periodic_run run = a->period_s ? begin_periodic_run(a, fd) : (struct periodic_run){0};
    if (is_limited)
        patience_end(&patience, 0);
    struct supervised job = {a->words[0], command, lease_source_of_lock(fd), lease, explain};
    struct supervised_end end = supervise(&job);
    if (a->period_s && !end.status)
        record_success(a, &run);
    return supervise_exit(end);
}
