#include "fuse/cli/backup/backup_mount.h"

#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/staging_name.h"
#include "ctrl/backup/backup_text.h"
#include "fuse/cli/frame/patience.h"
#include "fuse/cli/frame/reply.h"

static bool shows_all_files(struct bytes options)
{
    for (struct bytes line; (line = bytes_take_word(&options, "\n")).len;)
        if (bytes_eq(line, bytes_str("prefix /")))
            return true;
    return false;
}

/* Demands a mount of all files: the backup is recorded for the whole cluster, and `rsync --delete` would empty it. */
bool backup_mount_check(const char *mount, struct buf *why)
{
    struct buf options = {0};
    int error = reply_read(mount, "mount/options", &options);
    if (error == ENOENT || error == ENOTDIR)
        buf_printf(why, "%s is not the top of an rgkvfs mount with control files", mount);
    else if (error)
        buf_printf(why, "%s: %s", mount, strerror(error));
    else if (!shows_all_files(buf_bytes(&options)))
        buf_printf(why, "%s shows only one directory: name a mount of all files", mount);
    buf_release(&options);
    return !why->len && reply_begin(mount, why);
}

/* Appends the first reason to `why`, and releases `reasons`. */
static int explain(int error, struct buf *reasons, struct buf *why)
{
    struct bytes rest = buf_bytes(reasons), first = bytes_take_word(&rest, "\n");
    if (error && why)
        buf_put(why, first.len ? first : bytes_str(strerror(error)));
    buf_release(reasons);
    return error;
}

int backup_mount_send(const char *mount, const struct backup_command *k, struct buf *why)
{
    struct buf line = {0};
    backup_print_command(k, &line);
    struct written w = reply_write(mount, "backup", buf_bytes(&line));
    buf_release(&line);
    return explain(w.number, &w.reasons, why);
}

int backup_mount_report_rehearsal(const char *mount, uint64_t backup_s, struct buf *why)
{
    return backup_mount_send(mount, &(struct backup_command){.action = BACKUP_REHEARSED, .backup_s = backup_s}, why);
}

int backup_mount_report_restore(const char *mount, uint64_t cluster, struct buf *why)
{
    return backup_mount_send(mount, &(struct backup_command){.action = BACKUP_RESTORED, .cluster = cluster}, why);
}

static struct bytes line_of(struct bytes text, const char *first_word)
{
    for (struct bytes line; (line = bytes_take_word(&text, "\n")).len;)
        if (bytes_eq(bytes_take_word(&line, " "), bytes_str(first_word)))
            return line;
    return BYTES_EMPTY;
}

/* Parses the mount's options and the backup record. The record has a separate line for the last regular backup only if
 * the last success was an additional copy. */
static struct cluster_facts facts_of(struct bytes options, struct bytes record)
{
    struct bytes regular = line_of(record, "regular");
    return (struct cluster_facts){
        .id = strtoull(reply_field(options, "cluster").text, NULL, 16),
        .restored_cluster = strtoull(reply_field(line_of(record, "restored"), "cluster").text, NULL, 16),
        .has_regular_backup = reply_number(regular.len ? regular : line_of(record, "success"), "time_s"),
        .is_held_back = reply_number(line_of(record, "failure"), "exit_status") == BACKUP_EXIT_HELD_BACK};
}

int backup_mount_read_facts(const char *mount, struct cluster_facts *ret_c)
{
    struct buf options = {0}, record = {0};
    int error = reply_read(mount, "backup", &record);
    if (!error)
        error = reply_read(mount, "mount/options", &options);
    if (!error)
        *ret_c = facts_of(buf_bytes(&options), buf_bytes(&record));
    buf_release(&options);
    buf_release(&record);
    return error;
}

bool backup_mount_has_restore(const char *mount)
{
    struct buf path = {0};
    buf_printf(&path, "%s/" RESTORE_WORKSPACE, mount);
    int error = backup_mount_look_up(buf_string(&path));
    buf_release(&path);
    return !error || error == EACCES;
}

/* The path never changes, so that restic and borg find their last backup, and skip unchanged files. */
static int change_snapshot(const char *mount, const char *op, int (*change)(const char *path), struct buf *why)
{
    static const char name[] = "snapshots/" BACKUP_SNAPSHOT_NAME;
    struct patience p;
    struct buf text = {0}, reasons = {0};
    struct error_log before = reply_mark_log(mount);
    buf_printf(&text, "%s/.ctrl/%s", mount, name);
    patience_begin(&p, PATIENCE_CHANGES);
    int error = patience_end(&p, change(buf_string(&text)) ? errno : 0);
    if (error)
        reply_read_reasons(mount, &before, (struct logged_call){op, name, error}, &reasons);
    reply_explain_silence(error, &reasons);
    buf_release(&before.text);
    buf_release(&text);
    return explain(error, &reasons, why);
}

static int enter(const char *path) { return mkdir(path, 0755) || chdir(path) || setenv("PWD", path, 1); }

int backup_mount_enter_snapshot(const char *mount, struct buf *why)
{
    return change_snapshot(mount, "mkdir", enter, why);
}

int backup_mount_drop_snapshot(const char *mount, struct buf *why)
{
    return change_snapshot(mount, "rmdir", rmdir, why);
}

int backup_mount_look_up(const char *name)
{
    struct patience p;
    struct stat st;
    patience_begin(&p, PATIENCE_READS);
    return patience_end(&p, lstat(name, &st) ? errno : 0);
}
