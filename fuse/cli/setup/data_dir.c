#include "fuse/cli/setup/data_dir.h"

#include <dirent.h>
#include <libgen.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "base/quote.h"
#include "base/size.h"
#include "fuse/cli/setup/fresh.h"
#include "fuse/host/mountpoint.h"
#include "fuse/host/program.h"
#include "loop/data_disk.h"

/* Without systemd nothing else makes the link. An empty directory in its place would hide the bind mount. */
static enum rgkv_err bind_and_link(const char *dir, struct buf *why)
{
    enum rgkv_err err = data_disk_bind(dir, why);
    (void)rmdir(DATA_LINK);
    if (!err && symlink("private/rgkv", DATA_LINK) && errno != EEXIST)
        return file_failure(DATA_LINK, "made", why);
    return err;
}

enum rgkv_err data_dir_open(struct host *h, struct buf *why)
{
    struct data_disk d;
    if (host_node_runs())
        return RGKV_OK;
    data_disk_probe(&d);
    if (data_disk_missing(&d)) {
        data_disk_explain(&d, why);
        return RGKV_NOT_FOUND;
    }
    enum rgkv_err err = d.is_bound ? bind_and_link(d.dir, why) : RGKV_OK;
    return err ? err : host_read(h, why);
}

/* ---- --data ---- */

/* A missing parent is a typo, or a disk that is not mounted. */
static enum rgkv_err resolve(const char *given, char ret_dir[static PATH_MAX], struct buf *why)
{
    char above[PATH_MAX], name[PATH_MAX], parent[PATH_MAX];
    if (!given[0] || strlen(given) >= PATH_MAX || !quote_is_safe(bytes_str(given)))
        return FAILURE(why, RGKV_INVALID, "the name after --data is empty, too long, or has a control character");
    if (realpath(given, ret_dir))
        return RGKV_OK;
    if (errno != ENOENT)
        return file_failure(given, "the data directory", why);
    snprintf(above, sizeof above, "%s", given);
    snprintf(name, sizeof name, "%s", given);
    const char *up = dirname(above);
    if (!realpath(up, parent))
        return FAILURE(why, RGKV_NOT_FOUND, "--data: there is no directory %s. Is its disk mounted?", up);
    if (snprintf(ret_dir, PATH_MAX, "%s/%s", parent[1] ? parent : "", basename(name)) >= PATH_MAX)
        return FAILURE(why, RGKV_INVALID, "the name after --data is too long");
    return RGKV_OK;
}

/* A missing directory counts as empty. */
static bool is_empty(const char *path, bool ignores_former)
{
    bool empty = true;
    DIR *dir = opendir(path);
    if (!dir)
        return errno == ENOENT;
    for (const struct dirent *e; empty && (e = readdir(dir));)
        empty = !strcmp(e->d_name, ".") || !strcmp(e->d_name, "..") || !strcmp(e->d_name, "lost+found") ||
                (ignores_former && fresh_is_set_aside(e->d_name));
    closedir(dir);
    return empty;
}

static bool is_in_rgkvfs(const char *dir)
{
    char copy[PATH_MAX];
    struct mounted there;
    snprintf(copy, sizeof copy, "%s", dir);
    return (mountpoint_probe(dir, &there) || mountpoint_probe(dirname(copy), &there)) && there.rgkvfs;
}

static bool is_of_node(const char *dir)
{
    return (file_exists(dir, "manifest") && (file_exists(dir, "key") || file_exists(dir, "replicas"))) ||
           fresh_is_unfinished(dir);
}

static enum rgkv_err refuse_move(const char *from, const char *to, struct buf *why)
{
    buf_printf(
        why, "--data has no effect: this machine keeps its data in %s already. To move the data, run: rgkvd-move-data ",
        from);
    quote_shell(why, bytes_str(to));
    return RGKV_EXISTS;
}

/* The directory must have no other files, because systemd changes their owner to the service's user. */
static enum rgkv_err check_usable(const char *dir, const char *mountpoint, struct buf *why)
{
    struct data_disk d;
    char disk[PATH_MAX];
    data_disk_probe(&d);
    if (d.is_bound || path_is_mount_point(d.dir) || !is_empty(d.dir, false))
        return refuse_move(d.is_bound ? d.dir : DATA_LINK, dir, why);
    if (path_is_within(dir, mountpoint) || is_in_rgkvfs(dir))
        return FAILURE(why, RGKV_INVALID, "--data needs a directory of a disk, and %s is in the rgkvfs mount", dir);
    if (path_is_within(dir, DATA_PARENT) || path_is_within(dir, DATA_LINK))
        return FAILURE(why, RGKV_INVALID, "--data cannot be %s, which belongs to systemd", dir);
    if (data_disk_is_unmounted(dir, disk))
        return FAILURE(why, RGKV_NOT_FOUND, "--data: the disk of %s is not mounted. Run: mount %s", dir, disk);
    if (data_disk_is_in_use(dir))
        return FAILURE(why, RGKV_BUSY, "--data: a running node uses %s. Stop it, or choose another directory", dir);
    if (!is_of_node(dir) && !is_empty(dir, true))
        return FAILURE(why, RGKV_NOT_EMPTY, "%s is not an empty directory: give --data a new one, such as %s/rgkv", dir,
                       dir[1] ? dir : "");
    return RGKV_OK;
}

enum rgkv_err data_dir_choose(struct host *h, const char *given, const char *mountpoint, struct buf *why)
{
    char dir[PATH_MAX];
    enum rgkv_err err = given ? resolve(given, dir, why) : RGKV_OK;
    if (err || !given || !strcmp(dir, DATA_LINK) || !strcmp(dir, DATA_DIR) || path_is_same_file(dir, DATA_LINK))
        return err;
    if ((err = check_usable(dir, mountpoint, why)))
        return err;
    memcpy(h->new_dir, dir, sizeof dir);
    return host_read(h, why);
}

static enum rgkv_err add_to_fstab(const char *dir, struct buf *why)
{
    struct buf text = {0};
    enum rgkv_err err = file_read(DATA_DISK_FSTAB, &text, why);
    if (text.len && text.data[text.len - 1] != '\n')
        buf_put_u8(&text, '\n');
    for (const char *c = dir; *c; c++)
        buf_printf(&text, strchr(" \t\n\\", *c) ? "\\%03o" : "%c", *c);
    buf_printf(&text, " " DATA_DIR " none bind,nofail 0 0\n");
    if (!err)
        err = file_replace(DATA_DISK_FSTAB, buf_bytes(&text), why);
    buf_release(&text);
    return err;
}

/* Writes /etc/fstab before it mounts, so that data_dir_open() can finish after an interruption. */
enum rgkv_err data_dir_bind(const struct host *h, struct buf *why)
{
    const char *dir = h->new_dir;
    if (!dir[0])
        return RGKV_OK;
    enum rgkv_err err = file_make_dirs(dir, 0700, why);
    if (!err && access(dir, W_OK))
        err = file_failure(dir, "written", why);
    if (!err)
        err = add_to_fstab(dir, why);
    if (err)
        return err;
    printf("A new line in " DATA_DISK_FSTAB " binds %s to " DATA_DIR ".\n", dir);
    if (program_has_systemd())
        (void)PROGRAM_RUN(PROGRAM_LOUD, "systemctl", "daemon-reload");
    return bind_and_link(dir, why);
}

void data_dir_print(void)
{
    struct data_disk d;
    struct statvfs fs;
    struct buf line = {0};
    data_disk_probe(&d);
    buf_printf(&line, "The data goes to %s, on the file system %s", d.is_bound ? d.dir : DATA_LINK, d.mount_point);
    if (!statvfs(d.dir, &fs) || !statvfs(d.mount_point, &fs)) {
        buf_printf(&line, ", which has ");
        size_print(&line, (uint64_t)fs.f_bavail * fs.f_frsize);
        buf_printf(&line, " free");
    }
    printf("%s.\n", buf_string(&line));
    buf_release(&line);
}
