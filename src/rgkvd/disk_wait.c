#include "rgkvd/disk_wait.h"

#include <fcntl.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/mount.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/quote.h"
#include "loop/data_disk.h"
#include "loop/notify.h"

#define NOTICE_FILE "/run/rgkvd-disk/notice" /* systemd removes it when rgkvd-disk.service ends. */
#define PAUSE_FILE "/run/rgkvd-move-data.pause"
#define NOTICE_BYTES_MAX (3 * PATH_MAX)
#define MOUNT_EVERY_S 15u
#define RUN(...) run((const char *const[]){__VA_ARGS__, NULL})

static bool run(const char *const *argv)
{
    pid_t child;
    int status;
    return !posix_spawnp(&child, argv[0], NULL, NULL, (char *const *)argv, environ) &&
           waitpid(child, &status, 0) == child && status == 0;
}

static void report(const char *text)
{
    struct buf lines = {0};
    fprintf(stderr, "rgkvd: %s\n", text);
    buf_printf(&lines, "READY=1\nSTATUS=%s", text);
    notify_systemd(buf_string(&lines));
    buf_release(&lines);
}

/* Replaces the file atomically: a crash leaves the old line or the new one. */
static bool write_line(const char *path, const char *line)
{
    char temporary[PATH_MAX];
    snprintf(temporary, sizeof temporary, "%s.tmp", path);
    int fd = open(temporary, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0644);
    bool written = fd >= 0 && dprintf(fd, "%s\n", line) > 0 && !fsync(fd) && !rename(temporary, path) && !syncfs(fd);
    if (!written)
        fprintf(stderr, "rgkvd: %s cannot be written: %s\n", path, strerror(errno));
    if (fd >= 0)
        close(fd);
    return written;
}

/* ---- the disk is there ---- */

/* Moves a mount from DATA_LINK to DATA_DIR, because systemd needs its symbolic link at DATA_LINK and cannot rename a
 * mount point. Later mounts at DATA_LINK follow the link. */
static enum rgkv_err move_mount_from_link(struct buf *why)
{
    if (!path_is_mount_point(DATA_LINK) || path_is_same_file(DATA_LINK "/..", DATA_PARENT))
        return RGKV_OK;
    enum rgkv_err err = data_disk_bind(DATA_LINK, why);
    if (err)
        return err;
    if (umount(DATA_LINK) || rmdir(DATA_LINK) || symlink("private/rgkv", DATA_LINK))
        return FAILURE(why, RGKV_IO, "the mount at " DATA_LINK " cannot move to " DATA_DIR ": %s", strerror(errno));
    (void)RUN("systemctl", "daemon-reload"); /* The mount unit of a line in /etc/fstab gets the new name. */
    return RGKV_OK;
}

/* True while rgkvd-move-data copies the data. A running node would acknowledge writes that the copy lacks. */
static bool is_being_moved(void)
{
    int fd = open(PAUSE_FILE, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return false;
    bool is_locked = flock(fd, LOCK_SH | LOCK_NB) != 0;
    close(fd);
    return is_locked;
}

/* Makes the data directory ready. False: the node must not start, and `notice` says why. */
static bool prepare(struct data_disk *d, struct buf *notice)
{
    bool is_moved = is_being_moved(); /* Before the probe: a move that ends changes what the probe reads. */
    data_disk_probe(d);
    if (is_moved) {
        buf_printf(notice, "the node waits while rgkvd-move-data copies its data");
        return false;
    }
    if (data_disk_is_in_use(DATA_LINK)) /* `systemctl start` must not change the directory of a running node. */
        return true;
    if (data_disk_missing(d)) {
        data_disk_explain(d, notice);
        return false;
    }
    buf_printf(notice, "the node waits for its data directory: ");
    if (move_mount_from_link(notice) || (d->is_bound && data_disk_bind(d->dir, notice)))
        return false;
    data_disk_probe(d);
    return true;
}

/* Updates DATA_DISK_RECORD. Errors are ignored, so that the node also starts with a read-only /etc. */
static void record(const struct data_disk *d)
{
    if (data_disk_missing(d)) /* The node was already running: keep the record. */
        return;
    if (!strcmp(d->mount_point, "/")) {
        (void)unlink(DATA_DISK_RECORD);
        return;
    }
    if (strcmp(d->mount_point, d->recorded) != 0)
        (void)write_line(DATA_DISK_RECORD, d->mount_point);
    (void)RUN("systemctl", "start", "--no-block", "rgkvd-disk.target");
}

/* ---- it is missing ---- */

/* Retries the mount, because systemd ignores a device that appears after its timeout. The mount unit is preferred,
 * since it also unlocks and checks the device. mount(8) serves an fstab line that has no unit yet. */
static void try_mount(const char *mount_point)
{
    char real[PATH_MAX];
    if (!RUN("systemctl", "start", "--no-block", realpath(mount_point, real) ? real : mount_point))
        (void)RUN("mount", mount_point);
}

static bool announce(struct buf *notice)
{
    struct buf safe = {0};
    quote_text(&safe, buf_bytes(notice));
    const char *text = buf_string(&safe);
    bool written = write_line(NOTICE_FILE, text);
    if (written)
        report(text);
    buf_release(&safe);
    return written;
}

/* Returns when the disk is ready or the notice has changed. The node shows the notice, so both cases need a restart. */
static void await_change(struct data_disk *d, struct bytes notice)
{
    struct buf now = {0};
    unsigned seconds = 0;
    do {
        if (d->unmounted[0] && seconds++ % MOUNT_EVERY_S == 0)
            try_mount(d->unmounted);
        sleep(1);
        buf_clear(&now);
    } while (!prepare(d, &now) && bytes_eq(buf_bytes(&now), notice));
    buf_release(&now);
}

int disk_wait_run(void)
{
    static struct data_disk d;
    static struct buf notice;
    if (prepare(&d, &notice)) {
        record(&d);
        notify_systemd("READY=1");
        return 0;
    }
    if (!announce(&notice))
        return 1;
    await_change(&d, buf_bytes(&notice));
    /* The restart kills this process. The notice must stay until then, or a node could start in an old sandbox. */
    return !RUN("systemctl", "restart", "rgkvd-disk.service");
}

/* ---- in the node's process ---- */

bool disk_wait_is_on(const char *data, struct buf *why)
{
    char notice[NOTICE_BYTES_MAX];
    FILE *f = !strcmp(data, DATA_LINK) || path_is_same_file(data, DATA_DIR) ? fopen(NOTICE_FILE, "re") : NULL;
    if (!f)
        return false;
    if (fgets(notice, sizeof notice, f))
        buf_printf(why, "%.*s", (int)strcspn(notice, "\n"), notice);
    fclose(f);
    return true;
}

void disk_wait_idle(const char *notice)
{
    report(notice);
    for (;;)
        pause();
}
