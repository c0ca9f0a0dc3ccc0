#include "fuse/plugin/attach/slot.h"

#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fuse/catalog/spec.h"
#include "fuse/host/files.h"
#include "fuse/plugin/attach/binds.h"
#include "loop/clock.h"

struct slot_name slot_name_of(const char *volume, bool is_writer)
{
    struct slot_name name;
    (void)snprintf(name.text, sizeof name.text, "%s%s", volume, is_writer ? SLOT_WRITER : "");
    return name;
}

static void copy_volume(const char *name, char ret_volume[static NAME_MAX + 1])
{
    const char *colon = strchr(name, *SLOT_WRITER);
    size_t len = colon && !strcmp(colon, SLOT_WRITER) ? (size_t)(colon - name) : strlen(name);
    (void)snprintf(ret_volume, NAME_MAX + 1, "%.*s", (int)len, name);
}

bool slot_is_writer(const struct slot *s) { return strcmp(s->name, s->volume) != 0; }

bool slot_name_is_valid(const char *name)
{
    char volume[NAME_MAX + 1];
    copy_volume(name, volume);
    return spec_name_is_valid(volume);
}

void slot_init(struct slot *s, const char *name)
{
    s->name = name;
    copy_volume(name, s->volume);
    s->dir = local_path(LOCAL_SLOTS_DIR, name);
    s->mountpoint = local_path(LOCAL_MOUNTS_DIR, name);
    s->lock = -1;
}

static int open_file(const struct slot *s, const char *name, int flags)
{
    return open(local_path(s->dir.text, name).text, O_RDWR | O_CLOEXEC | flags, 0600);
}

/* The last holder may discard the slot at any moment before the lock is ours. */
static enum rgkv_err try_lock(struct slot *s)
{
    struct stat st;
    if (mkdir(s->dir.text, 0700) && errno != EEXIST)
        return RGKV_IO;
    s->lock = open_file(s, "lock", O_CREAT);
    if (s->lock < 0)
        return errno == ENOENT ? RGKV_BUSY : RGKV_IO;
    if (!flock(s->lock, LOCK_EX | LOCK_NB) && !fstat(s->lock, &st) && st.st_nlink)
        return RGKV_OK;
    slot_unlock(s);
    return RGKV_BUSY;
}

enum rgkv_err slot_lock(struct slot *s, uint64_t until_us, struct buf *why)
{
    enum rgkv_err err;
    while ((err = try_lock(s)) == RGKV_BUSY && clock_now_us() < until_us)
        (void)usleep(SLOT_POLL_US);
    if (err == RGKV_BUSY)
        return FAILURE(why, err, "an earlier request for the volume %s still waits for the cluster", s->name);
    return err ? file_failure(s->dir.text, "locked", why) : RGKV_OK;
}

void slot_unlock(struct slot *s)
{
    if (s->lock >= 0)
        close(s->lock);
    s->lock = -1;
}

/* The lock goes last, because the next request may enter the directory from then on. */
void slot_discard(struct slot *s)
{
    static const char *const files[] = {"order", "controllers", "users", "release", "running",
                                        "mount", "failure",     "log",   "lock"};
    for (size_t i = 0; i < ARRAY_LEN(files); i++)
        (void)unlink(local_path(s->dir.text, files[i]).text);
    (void)rmdir(s->dir.text);
}

/* Unlike flock(2), a lock of fcntl(2) names its process, and is not inherited by the mount. */
int slot_lock_running(const struct slot *s, bool wait)
{
    int fd = open_file(s, "running", O_CREAT);
    if (fd < 0 || !fcntl(fd, wait ? F_SETLKW : F_SETLK, &(struct flock){.l_type = F_WRLCK}))
        return fd;
    close(fd);
    return -1;
}

pid_t slot_supervisor(const struct slot *s)
{
    struct flock holder = {.l_type = F_WRLCK};
    int fd = open_file(s, "running", 0);
    if (fd < 0)
        return 0;
    bool held = !fcntl(fd, F_GETLK, &holder) && holder.l_type != F_UNLCK;
    close(fd);
    return held ? MAX(holder.l_pid, 0) : 0;
}

bool slot_source(const struct slot *s, char ret_source[static NAME_MAX + 1])
{
    json_t *mount = local_read(s->dir.text, "mount");
    (void)snprintf(ret_source, NAME_MAX + 1, "%s", json_get_string(mount, "source"));
    json_decref(mount);
    return ret_source[0];
}

bool slot_is_mounted(const struct slot *s)
{
    char source[NAME_MAX + 1];
    struct binds host = {0};
    if (!slot_source(s, source))
        return false;
    binds_read(&host, mount_table_open());
    const char *there = binds_source_at(&host, s->mountpoint.text);
    bool mounted = there && !strcmp(there, source);
    binds_release(&host);
    return mounted;
}

bool slot_serves(const struct slot *s)
{
    json_t *mount = local_read(s->dir.text, "mount");
    bool serves = !json_is_true(json_object_get(mount, "stopping")) && !file_exists(s->dir.text, "release") &&
                  slot_supervisor(s) && slot_is_mounted(s);
    json_decref(mount);
    return serves;
}

bool slot_await_end(const struct slot *s, uint64_t until_us)
{
    while (slot_supervisor(s) && clock_now_us() < until_us)
        (void)usleep(SLOT_POLL_US);
    return !slot_supervisor(s);
}

bool slot_await_release(const struct slot *s, uint64_t until_us)
{
    while (file_exists(s->dir.text, "release") && slot_supervisor(s)) {
        if (clock_now_us() >= until_us)
            return false;
        (void)usleep(SLOT_POLL_US);
    }
    return true;
}

void slot_stop_supervisor(const struct slot *s)
{
    pid_t supervisor = slot_supervisor(s);
    if (supervisor)
        (void)kill(supervisor, SIGTERM);
}

bool slot_try_lock(struct slot *s, const char *name, uint64_t until_us)
{
    struct buf unused = {0};
    slot_init(s, name);
    bool locked = !slot_lock(s, until_us, &unused);
    buf_release(&unused);
    return locked;
}
