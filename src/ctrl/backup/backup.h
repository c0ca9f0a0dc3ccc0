/* Backups, as the controller records them. The controller copies nothing: it lets one run of
 * `rgkvfs backup` go on at a time, and keeps the outcome. Pure.
 *
 *     idle ──BEGIN, if a backup is due──▶ running ──END──────────────────────────▶ idle, and a success or a failure
 *                                          │ ▲  └───no RENEW within the lease───▶ idle, and a failure
 *                                          RENEW
 *
 * The run takes the snapshot BACKUP_SNAPSHOT_NAME. The controller drops it in the entry that ends the run, so a machine
 * that dies leaves none. A run has a lease here and no lock on a file, because a lock is given up after an outage of a
 * few seconds, and because its file would stand among the users' files.
 *
 * A run that names a period is *regular*. Since FORMAT_HISTORIES, only a regular run counts as the backup of its
 * period, because any other run is an additional copy that may go elsewhere.
 *
 * Times in seconds count from 1970, by the clock of the controller's leader. The lease counts in logged time. */
#ifndef RGKV_CTRL_BACKUP_BACKUP_H
#define RGKV_CTRL_BACKUP_BACKUP_H

#include "base/format.h"
#include "ctrl/inventory/presence.h"

#define BACKUP_SNAPSHOT_NAME "rgkvfs-backup"
#define BACKUP_LEASE_US 30000000u
#define BACKUP_PERIOD_S_MAX (366u * 86400u)
#define BACKUPS_NEED_UPGRADE FORMAT_NEEDED("backups need", FORMAT_APPLICATIONS)
#define REHEARSALS_NEED_UPGRADE FORMAT_NEEDED("recording this needs", FORMAT_HISTORIES)
#define BACKUP_EXIT_HELD_BACK 79 /* The run wrote nothing, because it might replace another cluster's backup. */

/* The numbers of this file's enums are stored. */
enum backup_action {
    BACKUP_BEGIN,
    BACKUP_RENEW,
    BACKUP_END,
    BACKUP_OFF,
    /* Since FORMAT_HISTORIES: */
    BACKUP_BEGIN_NOW, /* Like BEGIN, with the same fields, but the run is due in any case. */
    BACKUP_REHEARSED, /* `rgkvfs restore --check` has succeeded. */
    BACKUP_RESTORED,  /* All files were restored from a backup. */
    BACKUP_ACTION_COUNT
};

static inline bool backup_action_begins(enum backup_action a) { return a == BACKUP_BEGIN || a == BACKUP_BEGIN_NOW; }
static inline enum format backup_action_format(enum backup_action a)
{
    return a >= BACKUP_BEGIN_NOW ? FORMAT_HISTORIES : FORMAT_APPLICATIONS;
}

/* The part of a struct ctrl_command that only CTRL_BACKUP has. */
struct backup_command {
    enum backup_action action;
    union {                /* Not 0, except for OFF and REHEARSED. */
        uint64_t run;      /* BEGIN, RENEW, END: a random number that names the run. */
        uint64_t backup_s; /* REHEARSED: the time of the backup's snapshot. 0: it is unknown. */
        uint64_t cluster;  /* RESTORED: the cluster that made the backup. */
    };
    uint64_t wall_s;           /* The controller's leader sets it. */
    uint32_t period_s;         /* BEGIN. 0: the run is due in any case, and the recorded period stays. */
    uint8_t exit_status;       /* END */
    char host[HOST_BYTES_MAX]; /* BEGIN */
};

enum backup_fault {
    BACKUP_FAULT_NONE,
    BACKUP_FAULT_COMMAND,  /* The command has failed. */
    BACKUP_FAULT_SNAPSHOT, /* The snapshot was not taken, was dropped, or has become incomplete. */
    BACKUP_FAULT_SILENT,   /* The lease has expired. */
    BACKUP_FAULT_COUNT
};

struct backup_run {
    uint64_t id; /* 0: no run goes on. */
    uint64_t began_s;
    uint64_t renewed_us;
    bool is_additional; /* It is not regular. */
    char host[HOST_BYTES_MAX];
};

struct backup_success {
    bool exists;
    uint64_t snapshot_s; /* The backup has the files of this moment. */
    char host[HOST_BYTES_MAX];
};

struct backup_failure {
    enum backup_fault fault; /* NONE: no run has failed since the last success. */
    uint8_t exit_status;
    uint64_t began_s;
    char host[HOST_BYTES_MAX];
};

struct backup_rehearsal {
    uint64_t time_s;   /* 0: no rehearsal has succeeded. */
    uint64_t backup_s; /* As in the command. */
};

/* {0}: backups were never used, or were switched off. */
struct backup_record {
    bool in_use;
    uint64_t first_run_s;
    uint32_t period_s; /* 0: no run has named one. */
    struct backup_run run;
    struct backup_success success;
    struct backup_failure failure;
    struct {
        bool exists;
        uint64_t snapshot_s;
    } regular; /* The last success of a regular run. */
    struct backup_rehearsal rehearsal;
    uint64_t restored_cluster; /* The cluster whose files this one has taken over by a restore, or 0. */
};

/* INVALID or RANGE, with a sentence in `why`. */
MUST_USE enum rgkv_err backup_command_check(const struct backup_command *k, struct buf *why);
bool backup_host_allows(char c); /* True for letters, digits, '.', '-' and '_'. */

/* True unless the last run has succeeded, and a regular run has saved a snapshot of the current period. Periods count
 * from 1970. */
bool backup_is_due(const struct backup_record *r, uint32_t period_s, uint64_t wall_s);
bool backup_lease_has_expired(const struct backup_record *r, uint64_t time_us);
/* The age of the last success, or else the time since the first run. The record must be in use. */
uint64_t backup_age_s(const struct backup_record *r, uint64_t wall_s);
bool backup_is_overdue(const struct backup_record *r, uint64_t wall_s); /* True if that exceeds two periods. */

/* The row of a record that is in use. Malformed bytes clear value->ok. */
void backup_record_encode(const struct backup_record *r, struct buf *out);
void backup_record_decode(struct reader *value, struct backup_record *ret_r);

#endif
