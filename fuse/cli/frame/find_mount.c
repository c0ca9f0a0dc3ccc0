#include "fuse/cli/frame/find_mount.h"

#include <glob.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/quote.h"
#include "fuse/cli/frame/reply.h"
#include "fuse/host/mount_table.h"
#include "fuse/host/mountpoint.h"
#include "fuse/plugin/attach/binds.h"

static bool below(const char *path, const char *mountpoint)
{
    size_t len = strlen(mountpoint);
    return !strncmp(path, mountpoint, len) && (!path[len] || path[len] == '/');
}

static int probe_control_files(const char *path) { return reply_probe(path, "version"); }

struct found_mounts {
    unsigned n;
    bool inside;      /* The working directory is in one of them. */
    struct buf names; /* Their quoted paths, with commas. */
};

/* Leaves the innermost mount of the working directory in `ret_path`, or else the last one. With `needs_ctrl` the
 * function asks each mount, which may hang. The plug-in's mounts never have control files, and only root could ask
 * them. A stale copy is considered only if it contains the working directory. */
static void scan_mounts(bool needs_ctrl, char ret_path[PATH_MAX], struct found_mounts *found)
{
    char here[PATH_MAX];
    struct mount_table table = mount_table_open();
    if (!getcwd(here, sizeof here))
        here[0] = '\0';
    for (struct mount_entry e; mount_table_next(&table, &e);) {
        if (!e.rgkvfs || binds_is_of_plugin(&e) || (e.is_stale && !below(here, e.path)) ||
            (needs_ctrl && probe_control_files(e.path) == ENOENT))
            continue;
        buf_printf(&found->names, "%s", found->n++ ? ", " : "");
        quote_name(&found->names, bytes_str(e.path));
        if (found->inside && !(below(here, e.path) && below(e.path, ret_path)))
            continue;
        found->inside = below(here, e.path);
        memcpy(ret_path, e.path, strlen(e.path) + 1);
    }
    mount_table_close(&table);
}

static void explain_no_mount(struct buf *why)
{
    glob_t links = {0};
    buf_printf(why, "there is no rgkvfs mount: ");
    if (glob("/etc/systemd/system/*.wants/rgkvfs@*.service", 0, NULL, &links) == 0)
        buf_printf(why, "its service is stopped, or still waits for the cluster: see systemctl status '%s'",
                   strrchr(links.gl_pathv[0], '/') + 1);
    else
        buf_printf(why, "rgkvfs init founds a cluster, rgkvfs connect joins one, and rgkvfs HOST:PORT,... MOUNTPOINT "
                        "only mounts one");
    globfree(&links);
}

bool command_mount_find(char ret_path[PATH_MAX], bool needs_ctrl, struct buf *why)
{
    struct found_mounts all = {0}, usable = {0};
    scan_mounts(false, ret_path, &all);
    bool found = all.n == 1 || all.inside;
    if (all.n && needs_ctrl && (!found || probe_control_files(ret_path) == ENOENT)) {
        if (!all.inside)
            scan_mounts(true, ret_path, &usable);
        found = usable.n == 1 && !all.inside;
        if (all.inside || !usable.n)
            buf_printf(why, "%s no control files (ctrl=none, or a bound directory): name a mount that has them",
                       all.inside ? "the mount of the working directory has" : "the rgkvfs mounts here have");
    }
    if (!all.n)
        explain_no_mount(why);
    else if (!found && !why->len)
        buf_printf(why, "there are several mounts: write the mount point behind the command (%s)",
                   buf_string(usable.n ? &usable.names : &all.names));
    buf_release(&all.names);
    buf_release(&usable.names);
    return found;
}

bool command_mount_any(void)
{
    char unused[PATH_MAX] = "";
    struct found_mounts all = {0};
    scan_mounts(false, unused, &all);
    buf_release(&all.names);
    return all.n > 0;
}

bool command_mount_covers(const char *name)
{
    char path[PATH_MAX + NAME_MAX + 2];
    size_t longest = 0;
    bool covers = false;
    if (name[0] == '.' || !getcwd(path, PATH_MAX))
        return false;
    snprintf(path + strlen(path), NAME_MAX + 2, "%s%s", path[1] ? "/" : "", name);
    struct mount_table table = mount_table_open();
    for (struct mount_entry e; mount_table_next(&table, &e);)
        if (below(path, e.path) && strlen(e.path) >= longest) {
            longest = strlen(e.path);
            covers = e.rgkvfs && path[longest];
        }
    mount_table_close(&table);
    return covers;
}

bool command_mount_exists(const char *path)
{
    char unused[PATH_MAX] = "";
    struct found_mounts usable = {0};
    if (path)
        return probe_control_files(path) != ENOENT;
    scan_mounts(true, unused, &usable);
    buf_release(&usable.names);
    return usable.n > 0;
}

int command_mount_check(const char *path, struct buf *why)
{
    struct mounted there;
    int number = probe_control_files(path);
    if (!number)
        return 0;
    if (number == ENOENT && mountpoint_probe(path, &there) && there.rgkvfs)
        number = ENOTSUP;
    quote_name(why, bytes_str(path));
    if (number == ENOTCONN)
        buf_printf(why, " is a mount whose process has ended: run rgkvfs umount, and mount it again");
    else if (number == EHOSTDOWN)
        buf_printf(why, " cannot be examined, because the cluster does not answer");
    else if (number == ENOTSUP)
        buf_printf(why, " has no control files: it is below the mount point, or the mount has the option ctrl=none");
    else if (number == EACCES && !stat(path, &(struct stat){0}))
        buf_printf(why, " is not accessible: the mode of the directory forbids it");
    else if (number == EACCES)
        buf_printf(why, " is not accessible: a mount without -o allow_other serves only the user who made it");
    else
        buf_printf(why, " is not an rgkvfs mount");
    return number;
}

bool command_mount_is_stale(const char *path)
{
    struct mounted there;
    struct mount_entry e;
    return mountpoint_probe(path, &there) && mount_table_find_device(there.device, &e) && e.is_stale;
}
