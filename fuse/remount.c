#include "fuse/remount.h"

#include <fcntl.h>
#include <stdio.h>
#include <sys/mount.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "fuse/mountpoint.h"

static const struct flag {
    const char *set, *clear;
    unsigned long has, is; /* of statvfs, of mount */
} flags[] = {
    {"ro", "rw", ST_RDONLY, MS_RDONLY},
    {"nosuid", NULL, ST_NOSUID, MS_NOSUID}, /* these two are never cleared: see rgkvfs(8) */
    {"nodev", NULL, ST_NODEV, MS_NODEV},
    {"noexec", "exec", ST_NOEXEC, MS_NOEXEC},
    {"noatime", "atime", ST_NOATIME, MS_NOATIME},
    {"nodiratime", "diratime", ST_NODIRATIME, MS_NODIRATIME},
    {"sync", "async", ST_SYNCHRONOUS, MS_SYNCHRONOUS},
    {"relatime", "norelatime", ST_RELATIME, MS_RELATIME},
};

/* A flag that the options do not name keeps its state. */
static unsigned long flags_wanted(const struct options *o, const struct statvfs *now)
{
    unsigned long wanted = 0;
    for (size_t i = 0; i < ARRAY_LEN(flags); i++) {
        int choice = options_choice(o, flags[i].set, flags[i].clear);
        if (choice > 0 || (!choice && now->f_flag & flags[i].has))
            wanted |= flags[i].is;
    }
    return wanted;
}

static enum rgkv_err write_options(const struct options *o, const struct buf *changes, struct buf *why)
{
    char path[OPTION_BYTES_MAX + 32];
    snprintf(path, sizeof path, "%s/.ctrl/mount/options", o->mountpoint);
    int fd = open(path, O_WRONLY | O_CLOEXEC);
    bool done = fd >= 0 && write(fd, changes->data, changes->len) == (ssize_t)changes->len;
    if (!done)
        buf_printf(why, "%s refused %.*s: %s", o->mountpoint, (int)changes->len, (const char *)changes->data,
                   strerror(errno));
    if (fd >= 0)
        close(fd);
    return done ? RGKV_OK : RGKV_IO;
}

/* mount(8) repeats the options of /etc/fstab, so the present choice is accepted. An older release names none, and locks
 * locally. */
static bool changes_locks(const struct options *o)
{
    char path[OPTION_BYTES_MAX + 32], line[OPTION_BYTES_MAX + 32];
    int wanted = options_choice(o, "locks=cluster", "locks=local"), present = -1;
    snprintf(path, sizeof path, "%s/.ctrl/mount/options", o->mountpoint);
    FILE *file = wanted ? fopen(path, "re") : NULL;
    if (!file)
        return wanted != 0;
    while (fgets(line, sizeof line, file))
        if (!strcmp(line, "locks cluster\n"))
            present = 1;
    (void)fclose(file);
    return wanted != present;
}

static enum rgkv_err set_flags(const struct options *o, unsigned long wanted, struct buf *why)
{
    if (!mount("none", o->mountpoint, NULL, MS_REMOUNT | wanted, NULL))
        return RGKV_OK;
    buf_printf(why, "%s cannot be remounted: %s", o->mountpoint, strerror(errno));
    return RGKV_IO;
}

/* A read-only mount also refuses writes to its control tree, so the options are written while it is writable. */
enum rgkv_err remount(const struct options *o, struct buf *why)
{
    struct mounted there;
    struct statvfs now;
    if (!mountpoint_probe(o->mountpoint, &there) || !there.rgkvfs || statvfs(o->mountpoint, &now)) {
        buf_printf(why, "%s is not an rgkvfs mount, so it cannot be remounted", o->mountpoint);
        return RGKV_NOT_FOUND;
    }
    if (changes_locks(o)) {
        buf_printf(why, "a remount cannot change the option locks, since programs may hold locks: unmount %s first",
                   o->mountpoint);
        return RGKV_INVALID;
    }
    struct buf changes = {0};
    unsigned long wanted = flags_wanted(o, &now);
    bool read_only = wanted & MS_RDONLY;
    options_print_changes(o, &changes);
    enum rgkv_err err = changes.len && read_only ? write_options(o, &changes, why) : RGKV_OK;
    if (!err)
        err = set_flags(o, wanted, why);
    if (!err && changes.len && !read_only)
        err = write_options(o, &changes, why);
    buf_release(&changes);
    return err;
}
