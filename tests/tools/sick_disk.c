/* A disk that can fall sick: a FUSE file system that shows the directory STORE, and caches nothing.
 *
 *     sick-disk STORE CONTROL MOUNTPOINT
 *
 * While one of these files exists in the directory CONTROL,
 *
 *     eio       reads, syncs and changes fail with EIO
 *     hang      reads, syncs and changes wait
 *     slow      each read and each sync takes SLOW_US
 *     garbled   root reads a wrong bit in each block; other users read the right bytes
 *     no-links  the file system has no hard links
 *     no-holes  the file system punches no holes
 *
 * A symbolic link CONTROL/bad-INODE whose target is an offset makes the block there unreadable, also after a write.
 *
 * Looking up, listing and statfs always work, because a kernel answers them from memory. Each affected call appends a
 * line to CONTROL/met. Unlike ext4 on a failing device, the file system works again when the sickness is over. */
#define FUSE_USE_VERSION 31
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <fuse.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#define SLOW_US 500000
#define POLL_US 50000
#define BLOCK_BYTES 4096

enum access { ACCESS_READ, ACCESS_SYNC, ACCESS_CHANGE };

static int store, control, met;

static bool has(const char *sickness) { return faccessat(control, sickness, F_OK, 0) == 0; }

/* False, with errno: the call fails. */
static bool admits(enum access access)
{
    static const char *const names[] = {"read", "sync", "change"};
    bool is_slow = access != ACCESS_CHANGE && has("slow"), fails = has("eio");
    if (is_slow || fails || has("hang"))
        dprintf(met, "%s\n", names[access]);
    if (is_slow)
        usleep(SLOW_US);
    while (has("hang"))
        usleep(POLL_US);
    errno = EIO;
    return !fails;
}

static int result(ssize_t n) { return n < 0 ? -errno : (int)n; }

#define SUFFER(access, call) result(admits(access) ? (call) : -1)

static const char *relative(const char *path) { return path[1] ? path + 1 : "."; }
static int fd_of(const struct fuse_file_info *file) { return (int)file->fh; }

static void *disk_init(struct fuse_conn_info *connection, struct fuse_config *config)
{
    config->use_ino = config->hard_remove = config->nullpath_ok = config->direct_io = 1;
    return NULL;
}

static int disk_getattr(const char *path, struct stat *st, struct fuse_file_info *file)
{
    return result(file ? fstat(fd_of(file), st) : fstatat(store, relative(path), st, AT_SYMLINK_NOFOLLOW));
}

static int disk_statfs(const char *path, struct statvfs *st) { return result(fstatvfs(store, st)); }

static int disk_create(const char *path, mode_t mode, struct fuse_file_info *file)
{
    if (file->flags & (O_CREAT | O_TRUNC) && !admits(ACCESS_CHANGE))
        return -errno;
    int fd = openat(store, relative(path), file->flags & ~O_DIRECT, mode);
    file->fh = (uint64_t)fd;
    return fd < 0 ? -errno : 0;
}

static int disk_open(const char *path, struct fuse_file_info *file) { return disk_create(path, 0, file); }
static int disk_release(const char *path, struct fuse_file_info *file) { return result(close(fd_of(file))); }

static int disk_readdir(const char *path, void *out, fuse_fill_dir_t fill, off_t at, struct fuse_file_info *file,
                        enum fuse_readdir_flags flags)
{
    DIR *directory = fdopendir(openat(fd_of(file), ".", O_RDONLY));
    if (!directory)
        return -errno;
    for (const struct dirent *entry; (entry = readdir(directory));)
        fill(out, entry->d_name, NULL, 0, 0);
    return result(closedir(directory));
}

static bool meets_bad_block(int fd, size_t len, off_t at)
{
    struct stat st;
    char name[32], target[32] = "";
    if (fstat(fd, &st) != 0)
        return false;
    snprintf(name, sizeof(name), "bad-%llu", (unsigned long long)st.st_ino);
    if (readlinkat(control, name, target, sizeof(target) - 1) < 0)
        return false;
    off_t bad = strtoll(target, NULL, 10);
    return bad < st.st_size && at < bad + BLOCK_BYTES && bad < at + (off_t)len;
}

static int disk_read(const char *path, char *out, size_t len, off_t at, struct fuse_file_info *file)
{
    int n = meets_bad_block(fd_of(file), len, at) ? -EIO : SUFFER(ACCESS_READ, pread(fd_of(file), out, len, at));
    if (fuse_get_context()->uid == 0 && has("garbled"))
        for (int i = 0; i < n; i += BLOCK_BYTES)
            out[i] ^= 1;
    return n;
}

static int disk_write(const char *path, const char *data, size_t len, off_t at, struct fuse_file_info *file)
{
    return SUFFER(ACCESS_CHANGE, pwrite(fd_of(file), data, len, at));
}

static int disk_sync(const char *path, int only_data, struct fuse_file_info *file)
{
    return SUFFER(ACCESS_SYNC, fsync(fd_of(file)));
}

static int disk_truncate(const char *path, off_t len, struct fuse_file_info *file)
{
    return file ? SUFFER(ACCESS_CHANGE, ftruncate(fd_of(file), len)) : -ENOSYS;
}

static int disk_fallocate(const char *path, int mode, off_t at, off_t len, struct fuse_file_info *file)
{
    if (mode & FALLOC_FL_PUNCH_HOLE && has("no-holes"))
        return -EOPNOTSUPP;
    return SUFFER(ACCESS_CHANGE, fallocate(fd_of(file), mode, at, len));
}

static int disk_mkdir(const char *path, mode_t mode)
{
    return SUFFER(ACCESS_CHANGE, mkdirat(store, relative(path), mode));
}

static int disk_unlink(const char *path) { return SUFFER(ACCESS_CHANGE, unlinkat(store, relative(path), 0)); }

static int disk_rmdir(const char *path) { return SUFFER(ACCESS_CHANGE, unlinkat(store, relative(path), AT_REMOVEDIR)); }

static int disk_rename(const char *from, const char *to, unsigned flags)
{
    return SUFFER(ACCESS_CHANGE, renameat2(store, relative(from), store, relative(to), flags));
}

static int disk_link(const char *from, const char *to)
{
    return has("no-links") ? -EPERM : SUFFER(ACCESS_CHANGE, linkat(store, relative(from), store, relative(to), 0));
}

static int disk_chmod(const char *path, mode_t mode, struct fuse_file_info *file)
{
    return SUFFER(ACCESS_CHANGE, file ? fchmod(fd_of(file), mode) : fchmodat(store, relative(path), mode, 0));
}

static int disk_chown(const char *path, uid_t user, gid_t group, struct fuse_file_info *file)
{
    return file ? SUFFER(ACCESS_CHANGE, fchown(fd_of(file), user, group))
                : SUFFER(ACCESS_CHANGE, fchownat(store, relative(path), user, group, 0));
}

static const struct fuse_operations operations = {
    .init = disk_init,
    .getattr = disk_getattr,
    .statfs = disk_statfs,
    .create = disk_create,
    .open = disk_open,
    .opendir = disk_open,
    .release = disk_release,
    .releasedir = disk_release,
    .readdir = disk_readdir,
    .read = disk_read,
    .write = disk_write,
    .fsync = disk_sync,
    .fsyncdir = disk_sync,
    .truncate = disk_truncate,
    .fallocate = disk_fallocate,
    .mkdir = disk_mkdir,
    .unlink = disk_unlink,
    .rmdir = disk_rmdir,
    .rename = disk_rename,
    .link = disk_link,
    .chmod = disk_chmod,
    .chown = disk_chown,
};

/* Turns LeakSanitizer off for this program, because libfuse does not free all its memory after a lazy unmount. */
int __lsan_is_turned_off(void);
int __lsan_is_turned_off(void) { return 1; }

int main(int argc, char **argv)
{
    if (argc != 4) {
        fputs("usage: sick-disk STORE CONTROL MOUNTPOINT\n", stderr);
        return 2;
    }
    store = open(argv[1], O_RDONLY | O_DIRECTORY);
    control = open(argv[2], O_RDONLY | O_DIRECTORY);
    met = openat(control, "met", O_WRONLY | O_CREAT | O_APPEND, 0600);
    if (store < 0 || met < 0) {
        perror("sick-disk");
        return 1;
    }
    /* Each hanging call takes a thread, and statfs must still find one. */
    char *arguments[] = {argv[0], "-f", "-oallow_other,max_threads=100,max_idle_threads=100", argv[3], NULL};
    return fuse_main(4, arguments, &operations, NULL);
}
