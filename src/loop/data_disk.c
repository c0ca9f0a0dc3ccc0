#include "loop/data_disk.h"

#include <fcntl.h>
#include <mntent.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <unistd.h>

/* ---- paths ---- */

static void copy_path(char to[static PATH_MAX], const char *from) { snprintf(to, PATH_MAX, "%s", from); }

static void strip_slashes(char *path)
{
    for (size_t len = strlen(path); len > 1 && path[len - 1] == '/';)
        path[--len] = 0;
}

static void go_up(char *absolute)
{
    char *slash = strrchr(absolute, '/');
    slash[slash == absolute] = 0;
}

bool path_is_within(const char *path, const char *dir)
{
    size_t len = strlen(dir);
    return dir[0] == '/' && text_starts(path, dir) && (len == 1 || !path[len] || path[len] == '/');
}

bool path_is_same_file(const char *a, const char *b)
{
    struct stat x, y;
    return !stat(a, &x) && !stat(b, &y) && x.st_dev == y.st_dev && x.st_ino == y.st_ino;
}

static bool has_other_device_than_parent(const char *path)
{
    char parent[PATH_MAX + sizeof "/.."];
    struct stat own, above;
    snprintf(parent, sizeof parent, "%s/..", path);
    return !stat(path, &own) && !stat(parent, &above) && own.st_dev != above.st_dev;
}

/* STATX_ATTR_MOUNT_ROOT needs Linux 5.8. Older kernels fall back to comparing devices. */
bool path_is_mount_point(const char *path)
{
    struct statx st;
    if (!statx(AT_FDCWD, path, 0, 0, &st) && st.stx_attributes_mask & STATX_ATTR_MOUNT_ROOT)
        return st.stx_attributes & STATX_ATTR_MOUNT_ROOT;
    return has_other_device_than_parent(path);
}

/* Resolves the longest prefix of the path that exists. */
static void resolve(const char *absolute, char ret_path[static PATH_MAX])
{
    char path[PATH_MAX];
    copy_path(path, absolute);
    while (!realpath(path, ret_path) && path[1])
        go_up(path);
}

/* Both tests are needed: a btrfs subvolume has its own device number but is no mount point, and a bind mount within one
 * file system is the reverse. */
static void find_file_system(const char *dir, char ret_path[static PATH_MAX])
{
    resolve(dir, ret_path);
    while (ret_path[1] && !(path_is_mount_point(ret_path) && has_other_device_than_parent(ret_path)))
        go_up(ret_path);
}

static bool has_manifest(const char *dir)
{
    char path[PATH_MAX + sizeof "/manifest"];
    snprintf(path, sizeof path, "%s/manifest", dir);
    return !access(path, F_OK);
}

/* ---- /etc/fstab ---- */

static struct mntent *next_entry(FILE *fstab)
{
    struct mntent *e = getmntent(fstab);
    if (e) {
        strip_slashes(e->mnt_dir);
        strip_slashes(e->mnt_fsname);
    }
    return e;
}

static bool binds_data(const struct mntent *e)
{
    return (!strcmp(e->mnt_dir, DATA_DIR) || !strcmp(e->mnt_dir, DATA_LINK)) && e->mnt_fsname[0] == '/' &&
           (hasmntopt(e, "bind") || hasmntopt(e, "rbind"));
}

/* Finds the source of the bind mount in fstab. If the bind mount has the node's data and its source does not, the
 * source's disk was unmounted. The line is then ignored, so that the empty directory does not replace the data. */
static void find_source(FILE *fstab, struct data_disk *d)
{
    for (const struct mntent *e; (e = next_entry(fstab));) {
        if (!binds_data(e) || (path_is_mount_point(DATA_DIR) && has_manifest(DATA_DIR) && !has_manifest(e->mnt_fsname)))
            continue;
        copy_path(d->dir, e->mnt_fsname);
        d->is_bound = true;
    }
}

/* Compares the paths as strings before any stat(), because an unrelated mount in fstab may hang. */
static void find_unmounted(FILE *fstab, struct data_disk *d)
{
    char real[PATH_MAX];
    resolve(d->dir, real);
    for (const struct mntent *e; !d->unmounted[0] && (e = next_entry(fstab));) {
        const char *at = e->mnt_dir;
        bool needed = path_is_within(DATA_DIR, at) || path_is_within(DATA_LINK, at) || path_is_within(d->dir, at) ||
                      path_is_within(real, at);
        if (needed && at[1] && !binds_data(e) && !path_is_mount_point(at))
            copy_path(d->unmounted, at);
    }
}

/* ---- the disk ---- */

static void read_record(char ret_path[static PATH_MAX])
{
    FILE *f = fopen(DATA_DISK_RECORD, "re");
    if (!f)
        return;
    if (fgets(ret_path, PATH_MAX, f))
        ret_path[strcspn(ret_path, "\n")] = 0;
    fclose(f);
}

const char *data_disk_service_dir(void)
{
    return access(DATA_LINK, F_OK) && !access(DATA_DIR, F_OK) ? DATA_DIR : DATA_LINK;
}

void data_disk_probe(struct data_disk *ret_d)
{
    struct stat st;
    *ret_d = (struct data_disk){0};
    copy_path(ret_d->dir, !lstat(DATA_LINK, &st) && S_ISDIR(st.st_mode) ? DATA_LINK : DATA_DIR);
    FILE *fstab = setmntent(DATA_DISK_FSTAB, "re");
    if (fstab) {
        find_source(fstab, ret_d);
        rewind(fstab); /* NOLINT(bugprone-unsafe-functions): seeking in a regular file cannot fail. */
        find_unmounted(fstab, ret_d);
        endmntent(fstab);
    }
    find_file_system(ret_d->dir, ret_d->mount_point);
    read_record(ret_d->recorded);
    ret_d->has_node = has_manifest(ret_d->dir);
}

bool data_disk_is_unmounted(const char *dir, char ret_mount_point[static PATH_MAX])
{
    struct data_disk d = {0};
    FILE *fstab = setmntent(DATA_DISK_FSTAB, "re");
    copy_path(d.dir, dir);
    if (fstab) {
        find_unmounted(fstab, &d);
        endmntent(fstab);
    }
    copy_path(ret_mount_point, d.unmounted);
    return d.unmounted[0];
}

const char *data_disk_missing(const struct data_disk *d)
{
    if (d->unmounted[0])
        return d->unmounted;
    bool is_beneath = path_is_within(d->recorded, d->mount_point) && strcmp(d->recorded, d->mount_point) != 0;
    return is_beneath && !d->has_node ? d->recorded : NULL;
}

void data_disk_explain(const struct data_disk *d, struct buf *out)
{
    const char *disk = d->unmounted[0] ? d->unmounted : d->recorded;
    buf_printf(out, "the node waits for its data disk: ");
    if (!d->unmounted[0] && path_is_mount_point(disk))
        buf_printf(out, "its data was on %s, and is not in %s", disk, d->dir);
    else
        buf_printf(out, "%s is not mounted", disk);
    buf_printf(out, ". To go on without that disk, as a new node, remove ");
    if (d->unmounted[0])
        buf_printf(out, "its line from " DATA_DISK_FSTAB "%s", d->recorded[0] ? ", and " : "");
    if (d->recorded[0])
        buf_printf(out, "the file " DATA_DISK_RECORD);
}

bool data_disk_is_in_use(const char *dir)
{
    char path[PATH_MAX];
    struct flock lock = {.l_type = F_WRLCK, .l_whence = SEEK_SET};
    snprintf(path, sizeof path, "%s/lock", dir);
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return false;
    bool held = !fcntl(fd, F_OFD_GETLK, &lock) && lock.l_type != F_UNLCK;
    close(fd);
    return held;
}

static bool make_dir(const char *path) { return !mkdir(path, 0700) || errno == EEXIST; }

/* Unmounts DATA_DIR first: a boot without the disk has bound the empty directory under the disk's mount point. */
enum rgkv_err data_disk_bind(const char *dir, struct buf *why)
{
    while (!path_is_same_file(dir, DATA_DIR) && !umount2(DATA_DIR, MNT_DETACH))
        ;
    if (path_is_same_file(dir, DATA_DIR) ||
        (make_dir(dir) && make_dir(DATA_PARENT) && make_dir(DATA_DIR) && !mount(dir, DATA_DIR, NULL, MS_BIND, NULL)))
        return RGKV_OK;
    return FAILURE(why, RGKV_IO, "%s cannot be bound to " DATA_DIR ": %s", dir, strerror(errno));
}
