#include "fuse/mount/remount.h"

#include <fcntl.h>
#include <stdio.h>
#include <sys/mount.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "base/quote.h"
#include "fuse/host/mountpoint.h"

static const struct flag {
    const char *set, *clear;
    unsigned long has, is; /* of statvfs, of mount */
} flags[] = {
    {"ro", "rw", ST_RDONLY, MS_RDONLY},
    {"nosuid", NULL, ST_NOSUID, MS_NOSUID}, /* these two are never cleared: see rgkvfs(8) */
    {"nodev", NULL, ST_NODEV, MS_NODEV},
    {"noexec", "exec", ST_NOEXEC, MS_NOEXEC},
    {"nodiratime", "diratime", ST_NODIRATIME, MS_NODIRATIME},
    {"sync", "async", ST_SYNCHRONOUS, MS_SYNCHRONOUS},
};

/* A flag that the options do not name keeps its state. */
static unsigned long flags_wanted(const struct options *o, const struct statvfs *now)
{
    unsigned long wanted = MS_NOATIME; /* No option makes a read update the access time. */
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

/* The options that a remount cannot change. */
struct fixed_options {
    bool locks_cluster, acl, reexport;
    bool volume, same_volume; /* It mounts a volume; and the one that the remount names. */
    enum control_access control;
};

static struct fixed_options fixed_options_of(const struct options *o)
{
    char path[OPTION_BYTES_MAX + 32], line[OPTION_BYTES_MAX + 32];
    snprintf(path, sizeof path, "%s/.ctrl/mount/options", o->mountpoint);
    FILE *file = fopen(path, "re");
    struct fixed_options present = {.control = !file && errno == ENOENT ? CONTROL_NONE : CONTROL_RW};
    if (!file)
        return present;
    struct buf named = {0};
    buf_printf(&named, "volume ");
    quote_name(&named, bytes_str(o->volume));
    buf_put_u8(&named, '\n');
    while (fgets(line, sizeof line, file)) {
        present.volume |= text_starts(line, "volume ");
        present.same_volume |= bytes_eq(bytes_str(line), buf_bytes(&named));
        present.locks_cluster |= !strcmp(line, "locks cluster\n");
        present.acl |= !strcmp(line, "acl 1\n");
        present.reexport |= !strcmp(line, "reexport 1\n");
        if (!strcmp(line, "ctrl ro\n"))
            present.control = CONTROL_RO;
    }
    (void)fclose(file);
    buf_release(&named);
    return present;
}

/* mount(8) repeats the options of /etc/fstab, so the present choice is accepted. */
static enum rgkv_err check_changes(const struct options *o, struct fixed_options present, const struct buf *changes,
                                   struct buf *why)
{
    int locks = options_choice(o, "locks=cluster", "locks=local"), acl = options_choice(o, "acl", "noacl");
    if (strstr(o->given, ",ctrl=") && o->control != present.control)
        buf_printf(why, "a remount cannot change the option ctrl: unmount %s first", o->mountpoint);
    else if (present.control != CONTROL_RW && (changes->len || (locks && present.control == CONTROL_NONE)))
        buf_printf(why, "%s has the option ctrl=%s, so a remount can change only ro, rw and the flags of mount(8)",
                   o->mountpoint, options_control_name(present.control));
    else if (o->volume[0] && !present.same_volume && present.control != CONTROL_NONE)
        buf_printf(why, "a remount cannot change the option volume: unmount %s first", o->mountpoint);
    else if (acl && (acl > 0) != present.acl && present.control != CONTROL_NONE)
        buf_printf(why, "a remount cannot add the option %s: unmount %s first", acl > 0 ? "acl" : "noacl",
                   o->mountpoint);
    else if (options_choice(o, "reexport", NULL) > 0 && !present.reexport && present.control != CONTROL_NONE)
        buf_printf(why, "a remount cannot add the option reexport: unmount %s first", o->mountpoint);
    else if (locks && present.volume)
        buf_printf(why, "%s mounts a volume, which has no option locks", o->mountpoint);
    else if (locks && (locks > 0) != present.locks_cluster)
        buf_printf(why, "a remount cannot change the option locks, since programs may hold locks: unmount %s first",
                   o->mountpoint);
    else
        return RGKV_OK;
    return RGKV_INVALID;
}

static enum rgkv_err set_flags(const struct options *o, unsigned long wanted, struct buf *why)
{
    if (!mount("none", o->mountpoint, NULL, MS_REMOUNT | wanted, NULL))
        return RGKV_OK;
    return FAILURE(why, RGKV_IO, "%s cannot be remounted: %s", o->mountpoint, strerror(errno));
}

/* A read-only mount also refuses writes to its control tree, so the options are written while it is writable. */
enum rgkv_err remount(const struct options *o, struct buf *why)
{
    struct mounted there;
    struct statvfs now;
    if (!mountpoint_probe(o->mountpoint, &there) || !there.rgkvfs || statvfs(o->mountpoint, &now))
        return FAILURE(why, RGKV_NOT_FOUND, "%s is not an rgkvfs mount, so it cannot be remounted", o->mountpoint);
    struct buf changes = {0};
    unsigned long wanted = flags_wanted(o, &now);
    bool read_only = wanted & MS_RDONLY;
    options_print_changes(o, &changes);
    struct fixed_options present = fixed_options_of(o);
    if (present.volume && wanted & MS_SYNCHRONOUS && !(now.f_flag & ST_SYNCHRONOUS))
        buf_printf(&changes, "%scommit=write", changes.len ? "," : ""); /* The kernel itself syncs only writes. */
    enum rgkv_err err = check_changes(o, present, &changes, why);
    if (!err && changes.len && read_only)
        err = write_options(o, &changes, why);
    if (!err)
        err = set_flags(o, wanted, why);
    if (!err && changes.len && !read_only)
        err = write_options(o, &changes, why);
    buf_release(&changes);
    return err;
}
