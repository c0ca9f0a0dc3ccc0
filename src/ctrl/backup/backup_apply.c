/* The commands of backups, as drawn in backup.h. */
#include "ctrl/backup/backup_apply.h"

#include <stdio.h>

#include "ctrl/backup/backup_rows.h"
#include "ctrl/snapshot/machine.h"
#include "ctrl/state.h"

const struct backup_record *ctrl_backup(const struct ctrl *c) { return &c->backup; }

static void end_run(struct ctrl *c)
{
    c->backup.run = (struct backup_run){0};
    ctrl_snapshots_drop(c, BACKUP_SNAPSHOT_NAME);
}

static void fail(struct ctrl *c, enum backup_fault fault, uint8_t exit_status)
{
    struct backup_record *b = &c->backup;
    b->failure = (struct backup_failure){.fault = fault, .exit_status = exit_status, .began_s = b->run.began_s};
    memcpy(b->failure.host, b->run.host, sizeof(b->failure.host));
    end_run(c);
}

static void succeed(struct ctrl *c, uint64_t snapshot_s)
{
    struct backup_record *b = &c->backup;
    b->failure = (struct backup_failure){0};
    b->success = (struct backup_success){.exists = true, .snapshot_s = snapshot_s};
    memcpy(b->success.host, b->run.host, sizeof(b->success.host));
    if (!b->run.is_additional) {
        b->regular.exists = true;
        b->regular.snapshot_s = snapshot_s;
    }
    end_run(c);
}

static struct backup_record *record_in_use(struct ctrl *c, const struct backup_command *k)
{
    if (!c->backup.in_use)
        c->backup = (struct backup_record){.in_use = true, .first_run_s = k->wall_s};
    return &c->backup;
}

/* A refused run still sets the period, so a longer one counts before the old one is overdue. */
static void apply_begin(struct ctrl *c, const struct backup_command *k, struct ctrl_result *r)
{
    struct backup_record *b = record_in_use(c, k);
    if (k->period_s)
        b->period_s = k->period_s;
    if (b->run.id) {
        ctrl_refuse(r, RGKV_BUSY, "a backup is running on %s", b->run.host);
    } else if (k->action == BACKUP_BEGIN && !backup_is_due(b, k->period_s, k->wall_s)) {
        ctrl_refuse(r, RGKV_EXISTS, "%s has made the backup of this period", b->success.host);
    } else {
        ctrl_snapshots_drop(c, BACKUP_SNAPSHOT_NAME);
        b->run = (struct backup_run){.id = k->run, .began_s = k->wall_s, .renewed_us = c->time_us};
        b->run.is_additional = !k->period_s && c->view.format >= FORMAT_HISTORIES;
        snprintf(b->run.host, sizeof(b->run.host), "%s", k->host);
    }
}

/* A command may skip the files that it cannot read and still exit with 0, so its snapshot must have lasted. */
static void apply_end(struct ctrl *c, const struct backup_command *k, struct ctrl_result *r)
{
    const struct fs_snapshot *s = fs_snapshot_by_name(&c->snapshots, BACKUP_SNAPSHOT_NAME);
    if (!s || s->incomplete) {
        fail(c, BACKUP_FAULT_SNAPSHOT, k->exit_status);
        ctrl_refuse(r, RGKV_NOT_FOUND, "the snapshot of the backup is missing or incomplete");
    } else if (k->exit_status) {
        fail(c, BACKUP_FAULT_COMMAND, k->exit_status);
    } else {
        succeed(c, s->time_s);
    }
}

/* A machine that was frozen may have taken its snapshot after its run had ended. */
static void refuse_ended_run(struct ctrl *c, struct ctrl_result *r)
{
    if (!c->backup.run.id)
        ctrl_snapshots_drop(c, BACKUP_SNAPSHOT_NAME);
    ctrl_refuse(r, RGKV_STALE, "this run has ended: it was silent for %u s, or backups were switched off",
                BACKUP_LEASE_US / 1000000);
}

static void apply_action(struct ctrl *c, const struct backup_command *k, struct ctrl_result *r)
{
    if (c->view.format < backup_action_format(k->action)) {
        ctrl_refuse(r, RGKV_NOT_PERMITTED, REHEARSALS_NEED_UPGRADE);
    } else if (backup_action_begins(k->action)) {
        apply_begin(c, k, r);
    } else if (k->action == BACKUP_REHEARSED) {
        record_in_use(c, k)->rehearsal = (struct backup_rehearsal){.time_s = k->wall_s, .backup_s = k->backup_s};
    } else if (k->action == BACKUP_RESTORED) {
        record_in_use(c, k)->restored_cluster = k->cluster;
    } else if (k->action == BACKUP_OFF) {
        end_run(c);
        c->backup = (struct backup_record){0};
    } else if (k->run != c->backup.run.id) {
        refuse_ended_run(c, r);
    } else if (k->action == BACKUP_RENEW) {
        c->backup.run.renewed_us = c->time_us;
    } else {
        apply_end(c, k, r);
    }
}

void ctrl_apply_backup(struct ctrl *c, const struct ctrl_command *k, struct ctrl_result *r)
{
    if (c->view.format < FORMAT_APPLICATIONS) {
        ctrl_refuse(r, RGKV_NOT_PERMITTED, BACKUPS_NEED_UPGRADE);
        return;
    }
    bool expired = backup_lease_has_expired(&c->backup, c->time_us);
    if (expired)
        fail(c, BACKUP_FAULT_SILENT, 0);
    r->config_num = c->config.num;
    if (k->op == CTRL_BACKUP)
        apply_action(c, &k->backup, r);
    else if (!expired)
        ctrl_refuse(r, RGKV_STALE, "no lease of a backup has expired");
    ctrl_rows_put_backup(c);
}
