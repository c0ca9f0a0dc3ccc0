#include "fuse/host/mountpoint.h"

#include <dirent.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <unistd.h>

#include <linux/fs.h> /* After sys/mount.h, which has some of its names. */

#include "fuse/host/mount_table.h"
#include "fuse/host/program.h"

/* ---- what is there ---- */

/* An O_PATH descriptor ends at the topmost mount, whatever the table of mounts says of paths; what it ends at is not asked for anything.
 * (With O_DIRECTORY an automount would mount.) */
static bool mount_id(const char *path, int *ret_id)
{
    char name[64], line[256];
    int fd = open(path, O_PATH | O_CLOEXEC);
    snprintf(name, sizeof name, "/proc/self/fdinfo/%d", fd);
    FILE *f = fd >= 0 ? fopen(name, "re") : NULL;
    bool found = false;
    while (f && !found && fgets(line, sizeof line, f))
        found = sscanf(line, "mnt_id: %d", ret_id) == 1;
    if (f)
        fclose(f);
    if (fd >= 0)
        close(fd);
    return found;
}

bool mountpoint_probe(const char *path, struct mounted *ret_mounted)
{
    int id;
    struct mount_entry e;
    bool found = false;
    if (!mount_id(path, &id))
        return false;
    struct mount_table table = mount_table_open();
    while (!found && mount_table_next(&table, &e))
        found = e.id == id;
    mount_table_close(&table);
    if (found) {
        memcpy(ret_mounted->device, e.device, sizeof ret_mounted->device);
        ret_mounted->rgkvfs = e.rgkvfs;
        ret_mounted->owner = e.owner;
    }
    return found;
}

/* Forces a request to the mount. The kernel would answer stat(2) from its cache, which keeps the attributes of a volume
 * for ever. */
bool mountpoint_dead(const char *path)
{
    struct statx st;
    return statx(AT_FDCWD, path, AT_STATX_FORCE_SYNC | AT_NO_AUTOMOUNT, STATX_BASIC_STATS, &st) && errno == ENOTCONN;
}

/* ---- taking it down ---- */

void mountpoint_detach(const char *path)
{
    if (umount2(path, MNT_DETACH | UMOUNT_NOFOLLOW) && errno == EPERM)
        (void)PROGRAM_RUN(PROGRAM_QUIET, "fusermount3", "-u", "-z", "-q", "--", path);
}

/* ---- before something is mounted ---- */

/* Not a directory of such a mount. */
static bool mounted_already(const char *path)
{
    struct mounted there;
    struct statx st;
    bool root = !statx(AT_FDCWD, path, AT_STATX_DONT_SYNC, 0, &st) && st.stx_attributes & STATX_ATTR_MOUNT_ROOT;
    return root && mountpoint_probe(path, &there) && there.rgkvfs;
}

bool mountpoint_is_empty(const char *path)
{
    DIR *d = opendir(path);
    unsigned n = 0;
    while (d && n < 3 && readdir(d))
        n++;
    if (d)
        closedir(d);
    return n < 3; /* itself and its parent */
}

enum rgkv_err mountpoint_check(const struct options *o, struct buf *why)
{
    struct stat st;
    if (mountpoint_dead(o->mountpoint))
        mountpoint_detach(o->mountpoint);
    if (stat(o->mountpoint, &st) && strchr(o->mountpoint, ':') && !strchr(o->mountpoint, '/'))
        buf_printf(why, "no mount point is given: rgkvfs %s /mnt/kv", o->mountpoint);
    else if (stat(o->mountpoint, &st))
        buf_printf(why, "mount point %s: %s", o->mountpoint, strerror(errno));
    else if (!S_ISDIR(st.st_mode))
        buf_printf(why, "mount point %s is not a directory", o->mountpoint);
    else if (!o->nonempty && mounted_already(o->mountpoint))
        buf_printf(why, "mount point %s is an rgkvfs mount already: %s %s ends it", o->mountpoint,
                   geteuid() ? "fusermount3 -u" : "umount", o->mountpoint);
    else if (!o->nonempty && !mountpoint_is_empty(o->mountpoint))
        buf_printf(why, "mount point %s is not empty (-o nonempty mounts over it)", o->mountpoint);
    else
        return RGKV_OK;
    return RGKV_INVALID;
}

static bool set_immutable(int fd, bool is_immutable)
{
    int flags;
    if (ioctl(fd, FS_IOC_GETFLAGS, &flags))
        return false;
    flags = is_immutable ? flags | FS_IMMUTABLE_FL : flags & ~FS_IMMUTABLE_FL;
    return !ioctl(fd, FS_IOC_SETFLAGS, &flags);
}

void mountpoint_seal(const char *path)
{
    struct statx st;
    if (statx(AT_FDCWD, path, AT_STATX_DONT_SYNC | AT_NO_AUTOMOUNT, STATX_MODE, &st) ||
        st.stx_attributes & STATX_ATTR_MOUNT_ROOT || !mountpoint_is_empty(path))
        return;
    int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd >= 0 && st.stx_mode & ALLPERMS) {
        (void)set_immutable(fd, false); /* The flag would refuse the new mode. */
        (void)fchmod(fd, 0);
    }
    if (fd < 0 || !set_immutable(fd, true))
        (void)fprintf(stderr,
                      "rgkvfs: warning: the mount point cannot be made immutable (%s), so root can write there "
                      "while nothing is mounted\n",
                      strerror(errno));
    if (fd >= 0)
        close(fd);
}
