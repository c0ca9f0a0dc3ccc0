#include "fuse/cli/backup/backup_command.h"

#include <dirent.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sysexits.h>
#include <unistd.h>

#include "base/quote.h"
#include "fuse/cli/backup/backup_mount.h"
#include "fuse/cli/backup/steps.h"
#include "fuse/cli/frame/patience.h"
#include "fuse/cli/frame/reply.h"
#include "fuse/cli/guard/descendants.h"
#include "fuse/cli/guard/guard.h"
#include "fuse/cli/guard/supervise.h"
#include "kv/lock/protocol.h"
#include "loop/clock.h"

#define RENEW_US 3000000u
#define ROLLBACK_WAIT_US 600000000u

struct run {
    const char *mount; /* An absolute path. */
    uint64_t id;
    struct lease lease; /* From the last renewal before the command. */
    struct buf halves;  /* Names of the half rolled back directories, for a message. */
};

/* ---- the lease ---- */

/* The lease counts from before the request, because the controller logs it later. */
static struct lease renew(const struct lease_source *source)
{
    const struct run *r = source->context;
    uint64_t sent_us = clock_boot_us();
    int error = backup_mount_send(r->mount, &(struct backup_command){.action = BACKUP_RENEW, .run = r->id}, NULL);
    if (!error)
        return (struct lease){LEASE_HELD, sent_us, BACKUP_LEASE_US - LEASE_EXPIRY_US};
    if (error == ENOTCONN || error == ECONNABORTED || error == ENOENT)
        return (struct lease){.state = LEASE_NO_MOUNT};
    return (struct lease){.state = error == ESTALE ? LEASE_LOST : LEASE_UNKNOWN};
}

static const char *explain_stop(enum stop_cause cause)
{
    if (cause == STOP_UNCONFIRMED)
        return "the cluster has not confirmed this run for 25 seconds: ending the command";
    return cause == STOP_NO_MOUNT ? "the mount has ended: ending the command"
                                  : "the cluster has ended this run: killing the command";
}

/* ---- the steps ---- */

static void name_host(char host[static HOST_BYTES_MAX])
{
    if (gethostname(host, HOST_BYTES_MAX) || !host[0])
        snprintf(host, HOST_BYTES_MAX, "_");
    for (char *c = host; *c; c++)
        if (!backup_host_allows(*c))
            *c = '_';
}

/* With a period, most runs find that they are not needed, and that is no failure. */
static int status_of_refusal(const struct backup_job *j, int error, const char *why)
{
    if (j->period_s && j->urgency == BACKUP_IF_DUE && (error == EBUSY || error == EEXIST)) {
        printf("no backup is due: %s\n", why);
        return 0;
    }
    guard_complain("cannot begin: %s", why);
    return error == EPERM || error == EACCES || error == EROFS ? EX_NOPERM : EX_TEMPFAIL;
}

static void renew_now(struct run *r) { r->lease = renew(&(struct lease_source){.context = r}); }

/* Fills in `halves`. Returns true if a rollback is still running, so that a later snapshot may be complete. Other
 * errors are ignored here: the backup command gets them itself. */
static bool find_halves(struct run *r)
{
    struct patience p;
    struct dirent **names = NULL;
    bool may_shrink = false;
    buf_clear(&r->halves);
    patience_begin(&p, PATIENCE_READS);
    int n = scandir(".", &names, NULL, NULL);
    patience_end(&p, 0);
    renew_now(r);
    for (int i = 0; i < n; i++) {
        bool is_wanted = names[i]->d_type == DT_DIR && r->lease.state == LEASE_HELD;
        int error = is_wanted ? backup_mount_look_up(names[i]->d_name) : 0;
        may_shrink |= error == EBUSY;
        if (error == EBUSY || error == EUCLEAN) {
            buf_printf(&r->halves, "%s", r->halves.len ? ", " : "");
            quote_name(&r->halves, bytes_str(names[i]->d_name));
        }
        if (r->lease.state == LEASE_HELD && clock_boot_us() - r->lease.confirmed_us > RENEW_US)
            renew_now(r);
        free(names[i]);
    }
    free(names);
    return may_shrink;
}

/* Takes the snapshot again and again while a rollback is running, for a limited time. */
static bool enter_new_snapshot(struct run *r)
{
    struct buf why = {0};
    uint64_t end_us = clock_now_us() + ROLLBACK_WAIT_US;
    int error = backup_mount_enter_snapshot(r->mount, &why);
    for (bool first = true; !error && find_halves(r) && clock_now_us() < end_us; first = false) {
        if (first)
            guard_complain("waiting for the rollback of %s", buf_string(&r->halves));
        error = backup_mount_drop_snapshot(r->mount, &why);
        if (!error) {
            (void)sleep(RENEW_US / 1000000);
            error = backup_mount_enter_snapshot(r->mount, &why);
        }
    }
    if (error)
        guard_complain("cannot take the snapshot: %s", buf_string(&why));
    buf_release(&why);
    return !error;
}

/* Runs the command, or else the function, under the lease. The signal mask is restored, so that Ctrl-C can end a report
 * that waits for the cluster. */
static struct supervised_end run_guarded(struct run *r, char *const *command, struct guard_function function)
{
    if (r->lease.state != LEASE_HELD) {
        guard_complain("the cluster does not confirm this run, so the command is not started");
        return (struct supervised_end){.status = EX_TEMPFAIL};
    }
    struct lease_source source = {.query = renew, .context = r, .fd = -1, .interval_us = RENEW_US};
    sigset_t mask;
    sigprocmask(SIG_SETMASK, NULL, &mask);
    struct supervised_end end =
        supervise(&(struct supervised){r->mount, command, source, r->lease, explain_stop, function});
    sigprocmask(SIG_SETMASK, &mask, NULL);
    return end;
}

/* An incomplete snapshot is still backed up, because its other files matter, but the run then fails. */
static struct supervised_end run_command(struct run *r, const struct backup_job *j)
{
    if (!enter_new_snapshot(r))
        return (struct supervised_end){.status = EX_TEMPFAIL};
    if (j->has_wrong_settings) /* Without a snapshot, the cluster would record a snapshot failure. */
        return (struct supervised_end){.status = EX_CONFIG};
    struct supervised_end prepared = run_guarded(r, NULL, (struct guard_function){backup_step_prepare, j});
    if (prepared.status && prepared.status != EX_DATAERR)
        return prepared;
    renew_now(r);
    struct supervised_end end = run_guarded(r, j->command, (struct guard_function){backup_step_run_tool, j});
    end.status = end.status ? end.status : prepared.status;
    if (r->halves.len) {
        guard_complain("the backup lacks %s because of an unfinished rollback: see rgkvfs status",
                       buf_string(&r->halves));
        end.status = end.status ? end.status : EX_DATAERR;
    }
    return end;
}

static int report(const struct run *r, int status)
{
    struct backup_command end = {.action = BACKUP_END, .run = r->id, .exit_status = (uint8_t)status};
    struct buf why = {0};
    int error = backup_mount_send(r->mount, &end, &why);
    if (status)
        guard_complain("the backup has failed with status %d", status);
    else if (error)
        guard_complain("the command has succeeded, but the cluster has not confirmed the backup: %s", buf_string(&why));
    buf_release(&why);
    return status || !error ? status : EX_TEMPFAIL;
}

/* Begins the run. Returns 0, or an errno with its reason in `why`. A cluster or a mount of release 0.16.0 refuses
 * BEGIN_NOW, so the function falls back to BEGIN without a period, which that release counts as a regular run. */
static int begin(const struct run *r, const struct backup_job *j, struct buf *why)
{
    bool is_early = j->period_s && j->urgency != BACKUP_IF_DUE;
    struct backup_command k = {.action = is_early ? BACKUP_BEGIN_NOW : BACKUP_BEGIN,
                               .run = r->id,
                               .period_s = j->period_s};
    memcpy(k.host, j->host, sizeof k.host);
    int error = backup_mount_send(r->mount, &k, why);
    if (!is_early || (error != EPERM && error != EINVAL))
        return error;
    buf_clear(why);
    k.action = BACKUP_BEGIN;
    k.period_s = 0;
    return backup_mount_send(r->mount, &k, why);
}

/* Makes one backup, and returns the exit status. */
static int back_up(const struct backup_job *j)
{
    struct run r = {.mount = j->mount, .id = clock_random() | 1};
    struct buf why = {0};
    int error = begin(&r, j, &why);
    int status = error ? status_of_refusal(j, error, buf_string(&why)) : 0;
    buf_release(&why);
    if (error)
        return status;
    struct supervised_end end = run_command(&r, j);
    end.status = report(&r, end.status);
    buf_release(&r.halves);
    return supervise_exit(end);
}

static int run_job(struct backup_job j)
{
    struct buf why = {0};
    char mount[PATH_MAX];
    const char *given = j.mount;
    int status = EX_CONFIG;
    j.mount = mount;
    name_host(j.host);
    if (!descendants_visible())
        buf_printf(&why, "/proc of this pid namespace is not mounted");
    else if (!realpath(given, mount))
        buf_printf(&why, "%s: %s", given, strerror(errno));
    else if (backup_mount_check(mount, &why))
        status = back_up(&j);
    if (why.len)
        guard_complain("%s", buf_string(&why));
    buf_release(&why);
    return status;
}

/* ---- the settings ---- */

static enum backup_urgency urgency_of(const struct invocation *a)
{
    return a->backup.replace ? BACKUP_REPLACING : a->backup.now ? BACKUP_NOW : BACKUP_IF_DUE;
}

/* Makes a backup with the settings in `path`. Nobody reads a timer's log, so invalid settings are recorded as a failed
 * backup, which `status` shows on each machine. A run with --now or --replace and a file other than the timer's is an
 * additional copy. The exception is --replace without a tool, which only a regular backup can make lasting. */
static int run_configured(const char *path, enum backup_urgency urgency)
{
    static char *const shell[] = {"bash", "-e", "-o", "pipefail", "-c", "eval \"$RGKVFS_BACKUP_COMMAND\"", NULL};
    struct backup_settings s;
    struct buf why = {0};
    bool wrong = backup_settings_read(&s, path, "rgkvfs backup", &why);
    bool is_by_hand = urgency == BACKUP_NOW || (urgency == BACKUP_REPLACING && s.tool);
    bool is_additional = is_by_hand && strcmp(path, BACKUP_SETTINGS_PATH) != 0;
    if (wrong)
        guard_complain("%s", buf_string(&why));
    int status = run_job((struct backup_job){.mount = s.mount,
                                             .period_s = is_additional ? 0 : s.period_s,
                                             .urgency = urgency,
                                             .settings = &s,
                                             .command = s.command ? shell : NULL,
                                             .has_wrong_settings = wrong});
    backup_settings_release(&s);
    buf_release(&why);
    return wrong ? EX_CONFIG : status;
}

/* Replaces this process by the command, with the variables of the settings. */
static int run_with_settings(const char *path, char *const *command)
{
    struct backup_settings s;
    struct buf why = {0};
    int status = EX_CONFIG;
    if (!backup_settings_read(&s, path, "rgkvfs backup", &why)) {
        execvp(command[0], command);
        status = FAILURE(&why, EX_UNAVAILABLE, "cannot run %s: %s", command[0], strerror(errno));
    }
    guard_complain("%s", buf_string(&why));
    backup_settings_release(&s);
    buf_release(&why);
    return status;
}

/* ---- the command line ---- */

/* Returns NULL if the operands are right. */
static const char *mistake_in(const struct invocation *a)
{
    if (a->backup.run)
        return a->n_before_dashes || !a->n_words || a->period_s || urgency_of(a)
                   ? "--run needs -- COMMAND, and accepts no option except --config"
                   : NULL;
    if (a->config)
        return a->n_words || a->period_s ? "--config cannot be combined with --every, MOUNTPOINT or COMMAND" : NULL;
    if (!a->n_words && !a->period_s)
        return access(BACKUP_SETTINGS_PATH, F_OK) ? "MOUNTPOINT is missing, and so is " BACKUP_SETTINGS_PATH : NULL;
    if (!a->n_before_dashes || !a->words[0][0])
        return "MOUNTPOINT is missing";
    if (a->n_before_dashes > 1)
        return "-- must stand between MOUNTPOINT and COMMAND";
    return a->n_words == 1 ? "-- and COMMAND must follow MOUNTPOINT" : NULL;
}

int backup_command_run(const struct invocation *a)
{
    guard_set_name("rgkvfs backup");
    patience_set_statuses(EX_TEMPFAIL, EX_TEMPFAIL);
    if (mistake_in(a)) {
        guard_complain("%s; see rgkvfs backup --help", mistake_in(a));
        return EX_USAGE;
    }
    if (a->backup.run)
        return run_with_settings(a->config ? a->config : BACKUP_SETTINGS_PATH, a->words);
    if (a->config)
        return run_configured(a->config, urgency_of(a));
    if (!a->n_words)
        return run_configured(BACKUP_SETTINGS_PATH, MAX(urgency_of(a), BACKUP_NOW));
    return run_job((struct backup_job){
        .mount = a->words[0], .period_s = a->period_s, .urgency = urgency_of(a), .command = a->words + 1});
}
