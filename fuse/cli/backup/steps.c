#include "fuse/cli/backup/steps.h"

#include <stdlib.h>
#include <sysexits.h>

#include "fuse/cli/backup/backup_mount.h"
#include "fuse/cli/backup/repository.h"
#include "fuse/cli/backup/survey.h"
#include "fuse/cli/backup/tool.h"
#include "fuse/cli/guard/guard.h"
#include "fuse/host/files.h"

/* True if rgkvfs-backup.timer has started this run. systemd sets TRIGGER_UNIT only since release 252, so without that
 * variable a service checks whether the timer is waiting for its unit to finish. */
static bool is_from_timer(void)
{
    struct buf state = {0}, why = {0};
    struct tool_command c = {.output = &state, .is_quiet = true};
    if (getenv("TRIGGER_UNIT") || !getenv("INVOCATION_ID"))
        return getenv("TRIGGER_UNIT");
    TOOL_ADD(&c, "systemctl", "show", "--property=SubState", "rgkvfs-backup.timer");
    bool is_running = !tool_run(&c, &(struct tool_source){.why = &why}) &&
                      bytes_eq(buf_bytes(&state), bytes_str("SubState=running\n"));
    buf_release(&state);
    buf_release(&why);
    return is_running;
}

static int hold_back(const struct backup_job *j, const char *reason)
{
    if (!reason)
        return 0;
    guard_complain("nothing was written: %s", reason);
    guard_complain("restore the earlier backup first, or allow its replacement once: rgkvfs backup --replace%s%s",
                   j->settings ? " --config " : " ", j->settings ? j->settings->config.first_path : "--every ...");
    return BACKUP_EXIT_HELD_BACK;
}

static int check_destination(const struct backup_job *j, const struct cluster_facts *c)
{
    struct buf why = {0};
    uint64_t owner = 0;
    enum rgkv_err err = repository_newest_cluster(j->settings, &owner, &why);
    if (err && err != RGKV_NOT_FOUND)
        guard_complain("cannot read the destination: %s; --replace skips this check", buf_string(&why));
    buf_release(&why);
    if (err)
        return err == RGKV_NOT_FOUND ? 0 : EX_UNAVAILABLE;
    return hold_back(j, takeover_judge_destination(c, owner));
}

static int publish(const struct backup_job *j, const struct backup_manifest *m)
{
    int error = survey_publish(m);
    if (error == EROFS)
        guard_complain("the mount at %s is of an older release: run rgkvfs upgrade", j->mount);
    else if (error)
        guard_complain("cannot put the manifest into the snapshot: %s", strerror(error));
    return !error ? 0 : error == EROFS ? EX_CONFIG : EX_TEMPFAIL;
}

int backup_step_prepare(const void *job)
{
    const struct backup_job *j = job;
    struct cluster_facts c;
    int error = backup_mount_read_facts(j->mount, &c);
    if (error) {
        guard_complain("%s: %s", j->mount, strerror(error));
        return EX_TEMPFAIL;
    }
    bool is_checked = backup_job_is_checked(j), has_tool = j->settings && j->settings->tool;
    if (is_checked && backup_mount_has_restore(j->mount)) { /* The run would replace the backup that it still needs. */
        guard_complain("nothing was written: a restore is running or unfinished; see rgkvfs restore --help");
        return EX_TEMPFAIL;
    }
    int status = is_checked && has_tool ? check_destination(j, &c) : 0;
    if (status)
        return status;
    struct backup_manifest m = {.cluster = c.id};
    memcpy(m.host, j->host, sizeof m.host);
    enum survey_outcome outcome = survey_snapshot(&m);
    if (outcome == SURVEY_FAILED)
        return EX_TEMPFAIL;
    if (is_checked && !has_tool)
        status = hold_back(j, takeover_judge_free_command(&c, &m, !c.has_regular_backup && is_from_timer()));
    if (!status)
        status = publish(j, &m);
    manifest_release(&m);
    return status || outcome == SURVEY_DONE ? status : EX_DATAERR;
}

int backup_step_run_tool(const void *job)
{
    const struct backup_settings *s = ((const struct backup_job *)job)->settings;
    struct buf text = {0}, why = {0};
    struct backup_manifest m = {0};
    int status = EX_TEMPFAIL;
    if (file_read(MANIFEST_NAME, &text, &why) || manifest_parse(buf_bytes(&text), &m))
        guard_complain("%s", why.len ? buf_string(&why) : "the snapshot has lost its manifest");
    else
        status = s->tool->back_up(s, &m);
    manifest_release(&m);
    buf_release(&text);
    buf_release(&why);
    return status;
}
