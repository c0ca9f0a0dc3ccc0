/* rgkvfs notify: runs a command if the state or the warnings differ from those that it has reported last.
 *
 * notify_record.h remembers that report. */
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

#include "fuse/cli/command/notify_record.h"
#include "fuse/cli/command/notify_text.h"
#include "fuse/cli/command/outcome.h"
#include "fuse/cli/command/table.h"
#include "fuse/host/files.h"
#include "fuse/host/own_mount.h"
#include "fuse/host/program.h"
#include "loop/config_file.h"

#define NO_MOUNT "none"
#define COMMAND_LIMIT_S 120
#define STATUS_LIMIT_S 10
#define SECOND_LOOK_S 5 /* A shard's move or a new leader hides a warning for about a second. */

/* ---- other programs ---- */

/* Starts a program with `fd` as its output. Returns as program_fork() does. */
static pid_t start_into(int fd, const char *const *argv)
{
    pid_t child = program_fork();
    if (!child) {
        dup2(fd, STDOUT_FILENO);
        program_exec(argv);
    }
    return child;
}

/* Appends the content of a memfd, and closes it. -1 has no content. */
static void take_output(int fd, struct buf *out)
{
    char block[4096];
    for (ssize_t n; (n = pread(fd, block, sizeof block, (off_t)out->len)) > 0;)
        buf_put(out, bytes_of(block, (size_t)n));
    if (fd >= 0)
        close(fd);
}

/* Appends the output of `rgkvfs status --json`, which has the host names. A report must go out even if the mount hangs
 * now, so a slow command is killed, and not waited for. */
static void read_status(const char *where, struct buf *out)
{
    int fd = memfd_create("status", MFD_CLOEXEC);
    pid_t child = fd < 0 ? -1 : start_into(fd, PROGRAM_ARGV("/proc/self/exe", "status", "--json", where));
    for (unsigned i = 0; child > 0 && i < STATUS_LIMIT_S * 20 && !program_has_ended(child); i++)
        usleep(50000);
    if (child > 0 && program_has_ended(child))
        (void)program_wait(child);
    else if (child > 0)
        kill(child, SIGKILL);
    take_output(fd, out);
}

/* Runs `rgkvfs check`, which returns in time even if the mount hangs, and asks the cluster directly without a mount.
 * Only a notice that differs from the `last` fingerprint gets host names, because no other is reported. */
static void look(const char *mount, uint64_t last, struct notice *ret_n)
{
    struct buf output = {0}, status = {0};
    int fd = memfd_create("check", MFD_CLOEXEC), code = -1;
    const char *where = strcmp(mount, NO_MOUNT) ? mount : "--cluster";
    if (fd >= 0)
        code = program_wait(start_into(fd, PROGRAM_ARGV("/proc/self/exe", "check", "--json", where)));
    take_output(fd, &output);
    notice_init(ret_n, buf_bytes(&output), BYTES_EMPTY, code != COMMAND_WRONG, mount);
    if (ret_n->may_name_hosts && ret_n->fingerprint != last) {
        read_status(where, &status);
        notice_release(ret_n);
        notice_init(ret_n, buf_bytes(&output), buf_bytes(&status), code != COMMAND_WRONG, mount);
    }
    buf_release(&output);
    buf_release(&status);
}

static void sign(struct notice *n, bool is_first)
{
    char host[HOST_NAME_MAX + 1] = "";
    gethostname(host, HOST_NAME_MAX);
    buf_printf(&n->text, "\n%s rgkvfs notify on %s.%s\n", is_first ? "This is the first report of" : "Reported by",
               host, is_first ? " The next one comes when something changes." : "");
}

/* Runs the command in a session of its own, so that its children can be killed with it. After a normal exit they live
 * on, because mail(1) delivers in a child. The signals stay blocked, so that the result is still recorded. */
static enum rgkv_err run_command(int input, const char *const *command, struct buf *why)
{
    static const int numbers[] = {SIGCHLD, SIGALRM, SIGTERM, SIGINT, SIGHUP};
    sigset_t watched, mask;
    int number = SIGCHLD;
    sigemptyset(&watched);
    ARRAY_FOR_EACH(const int, s, numbers, ARRAY_LEN(numbers))
        sigaddset(&watched, *s);
    sigprocmask(SIG_BLOCK, &watched, &mask);
    pid_t child = program_fork();
    if (!child) {
        setsid();
        sigprocmask(SIG_SETMASK, &mask, NULL);
        dup2(input, STDIN_FILENO);
        program_exec(command);
    }
    alarm(COMMAND_LIMIT_S);
    while (number == SIGCHLD && !program_has_ended(child))
        sigwait(&watched, &number);
    alarm(0);
    if (number != SIGCHLD) { /* No wait: a process that is blocked in a hung mount would not end. */
        kill(child, SIGKILL);
        kill(-child, SIGKILL);
        return FAILURE(why, RGKV_IO, "the command was killed %s; the next run tries again",
                       number == SIGALRM ? "after two minutes" : "because this run was told to end");
    }
    int status = program_wait(child);
    if (status > 0)
        return FAILURE(why, RGKV_IO, "the command has failed with status %d; the next run tries again", status);
    return status ? FAILURE(why, RGKV_IO, "the command was killed or could not start; the next run tries again")
                  : RGKV_OK;
}

/* The standard input is a memfd and no pipe, so a command that does not read it blocks nothing. */
static enum rgkv_err deliver(struct notice *n, const char *const *command, struct buf *why)
{
    enum rgkv_err err;
    int fd = memfd_create("report", MFD_CLOEXEC);
    setenv("RGKVFS_STATE", n->state, 1);
    setenv("RGKVFS_SUMMARY", buf_string(&n->summary), 1);
    if (fd < 0 || pwrite(fd, n->text.data, n->text.len, 0) != (ssize_t)n->text.len)
        err = file_failure("the report", "stored", why);
    else
        err = run_command(fd, command, why);
    if (fd >= 0)
        close(fd);
    return err;
}

/* ---- the command ---- */

/* Returns true if there is something to report. A change of the warnings alone needs two looks that agree. */
static bool find_change(const char *mount, uint64_t last, struct notice *ret_n)
{
    look(mount, last, ret_n);
    uint64_t first = ret_n->fingerprint;
    if (last > NOTICE_UNSENT && !notice_same_warnings(first, last)) {
        sleep(SECOND_LOOK_S);
        notice_release(ret_n);
        look(mount, last, ret_n);
        if (!notice_same_warnings(ret_n->fingerprint, first) && notice_same_state(ret_n->fingerprint, last))
            return false;
    }
    return ret_n->fingerprint != last && !ret_n->is_premature;
}

/* Records NOTICE_UNSENT first: a failing command may still have delivered, so the next run must report any state. */
static enum rgkv_err report(struct notify_record *record, struct notice *n, const char *const *command, struct buf *why)
{
    bool is_first = record->fingerprint == NOTICE_NEVER_SENT;
    sign(n, is_first);
    if (!is_first)
        (void)notify_record_write(record, NOTICE_UNSENT);
    enum rgkv_err err = deliver(n, command, why);
    if (err)
        return err;
    printf("reported: %s\n", buf_string(&n->summary));
    return notify_record_write(record, n->fingerprint) ? RGKV_OK
                                                       : file_failure("the record of the report", "written", why);
}

static enum rgkv_err notify(const char *mount, const char *const *command, struct buf *why)
{
    struct notice n = {0};
    struct notify_record record;
    enum rgkv_err err = notify_record_open(&record, why);
    if (!err && find_change(mount, record.fingerprint, &n))
        err = report(&record, &n, command, why);
    notify_record_close(&record);
    notice_release(&n);
    return err;
}

static enum rgkv_err notify_as_configured(const char *path, struct buf *why)
{
    static const char *const shell[] = {"bash", "-e", "-o", "pipefail", "-c", "eval \"$RGKVFS_NOTIFY_COMMAND\"", NULL};
    struct config c;
    enum rgkv_err err = config_read_file(&c, path, CONFIG_NOTIFY_COMMAND, why) ? RGKV_INVALID : RGKV_OK;
    const char *command = c.values[CONFIG_NOTIFY_COMMAND].text;
    config_print_notes(&c, "rgkvfs");
    if (!err && (!command || !command[strspn(command, " \t\n")]))
        err = FAILURE(why, RGKV_INVALID, "RGKVFS_NOTIFY_COMMAND is not set in %s; see rgkv-notify(7)", path);
    if (!err) {
        own_mount_fill_in(&c, CONFIG_NOTIFY_MOUNT);
        config_export(&c);
        err = notify(c.values[CONFIG_NOTIFY_MOUNT].text, shell, why);
    }
    config_release(&c);
    return err;
}

int command_notify(const struct invocation *in)
{
    struct buf why = {0};
    enum rgkv_err err;
    if (in->config && !in->n_words)
        err = notify_as_configured(in->config, &why);
    else if (!in->config && in->n_before_dashes == 1 && in->n_words > 1)
        err = notify(in->words[0], (const char *const *)in->words + 1, &why);
    else
        err = FAILURE(&why, RGKV_INVALID, "write rgkvfs notify MOUNTPOINT -- COMMAND, or rgkvfs notify --config FILE");
    return command_end(err, &why);
}
