/* The real disk. Signals interrupt nothing (EINTR is retried), short writes go on, and a failed fsync is reported as
 * it is: whoever asked must not ask again (the kernel may have marked the pages clean). */
#include "store/vfs.h"

#include <dirent.h>
#include <fcntl.h>
#include <ftw.h>
#include <linux/magic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <sys/statvfs.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "store/disk_errors.h"

#define WRITE_BYTES_MAX (1u << 30) /* of one system call; Linux itself stops at 2 GiB */
#define DIRECT_BLOCK_BYTES VFS_DIRECT_BYTES
#define CACHED_BYTES (1u << 20)    /* of the end of a log */
#define LARGE_WRITE_BYTES (256u << 10) /* The journal adds little to the sync of such a write. */
#define STREAM_WRITE_BYTES (100u << 10) /* Two in a row count as large: a slow link delivers a stream in such parts. */
#define BULK_SYNCS 4u                  /* A large write is expected within so many syncs after the last one. */
#define OPENZFS_MAGIC 0x2fc12fc1u

struct vfs_posix {
    struct vfs vfs;
    int *locks; /* descriptors that hold a lock until the process ends */
    size_t n_locks;
};

struct vfs_file {
    int fd;
    uint64_t size;
    uint64_t written;    /* The bytes from here to `size` are reserved, and wait for write_reserved(). */
    unsigned bulk_syncs; /* The number of further syncs that leave them so. */
    uint64_t write_end;  /* The end of the last write. */
    size_t write_bytes;  /* Its length. */
    char *path;
};

/* Per thread, for several pool threads fail at once and each wants its own sentence. */
static _Thread_local char last_error[512];

static enum rgkv_err failed(const char *what, const char *path)
{
    int number = errno;
    snprintf(last_error, sizeof(last_error), "cannot %s %s: %s", what, path, strerror(number));
    return disk_error_of(number, path);
}

static const char *posix_error(struct vfs *v) { return last_error; }

/* Returns the magic number of the file's file system, or 0 after an error. */
static uint32_t type_of(const struct vfs_file *f)
{
    struct statfs fs;
    return fstatfs(f->fd, &fs) == 0 ? (uint32_t)fs.f_type : 0;
}

static bool copies_on_write(uint32_t type) { return type == BTRFS_SUPER_MAGIC || type == OPENZFS_MAGIC; }

static bool overwrites_in_place(uint32_t type) { return type == EXT4_SUPER_MAGIC || type == XFS_SUPER_MAGIC; }

bool vfs_posix_copies_on_write(const char *path)
{
    struct statfs fs;
    return statfs(path, &fs) == 0 && copies_on_write((uint32_t)fs.f_type);
}

static int open_again(const char *path, int flags)
{
    int fd;
    do
        fd = open(path, flags | O_CLOEXEC, 0600);
    while (fd < 0 && errno == EINTR);
    return fd;
}

static enum rgkv_err open_with(const char *path, int flags, struct vfs_file **ret_f)
{
    int fd = open_again(path, flags);
    if (fd < 0 && errno == EPERM) /* O_NOATIME is only for the file's owner. */
        fd = open_again(path, flags & ~O_NOATIME);
    if (fd < 0)
        return failed(flags & O_CREAT ? "create" : "open", path);
    struct stat st;
    if (fstat(fd, &st) != 0) {
        enum rgkv_err err = failed("stat", path);
        close(fd);
        return err;
    }
    struct vfs_file *f = mem_alloc(sizeof(*f));
    *f = (struct vfs_file){.fd = fd, .size = (uint64_t)st.st_size, .path = mem_strdup(path)};
    f->written = f->size;
    *ret_f = f;
    return RGKV_OK;
}

static enum rgkv_err posix_open(struct vfs *v, const char *path, bool create, struct vfs_file **ret_f)
{
    return open_with(path, O_RDWR | (create ? O_CREAT | O_EXCL : 0), ret_f);
}

static enum rgkv_err posix_open_to_read(struct vfs *v, const char *path, struct vfs_file **ret_f)
{
    return open_with(path, O_RDONLY | O_NOATIME, ret_f);
}

static void posix_close(struct vfs_file *f)
{
    if (!f)
        return;
    close(f->fd);
    mem_free(f->path);
    mem_free(f);
}

static enum rgkv_err posix_read(struct vfs_file *f, uint64_t offset, size_t len, struct buf *out)
{
    size_t before = out->len, got = 0;
    uint8_t *to = buf_grow(out, len);
    while (got < len) {
        ssize_t n = pread(f->fd, to + got, MIN(len - got, WRITE_BYTES_MAX), (off_t)(offset + got));
        if (n < 0 && errno == EINTR)
            continue;
        if (n < 0) {
            out->len = before;
            return failed("read", f->path);
        }
        if (n == 0)
            break;
        got += (size_t)n;
    }
    out->len = before + got;
    return RGKV_OK;
}

/* Returns what pread() does. errno is EINVAL if the file system has no direct reads, or needs larger blocks. */
static ssize_t read_direct(int fd, void *to, size_t len, uint64_t offset)
{
    int flags = fcntl(fd, F_GETFL);
    if (flags < 0 || fcntl(fd, F_SETFL, flags | O_DIRECT) != 0)
        return -1;
    ssize_t n = TEMP_FAILURE_RETRY(pread(fd, to, len, (off_t)offset));
    return fcntl(fd, F_SETFL, flags) == 0 ? n : -1;
}

static enum rgkv_err posix_read_uncached(struct vfs_file *f, uint64_t offset, size_t len, struct buf *out)
{
    size_t skip = offset % DIRECT_BLOCK_BYTES, before = out->len;
    size_t rounded = (skip + len + DIRECT_BLOCK_BYTES - 1) / DIRECT_BLOCK_BYTES * DIRECT_BLOCK_BYTES;
    uint8_t *to = buf_grow(out, rounded + DIRECT_BLOCK_BYTES);
    uint8_t *aligned = to + (0 - (uintptr_t)to) % DIRECT_BLOCK_BYTES;
    ssize_t n = read_direct(f->fd, aligned, rounded, offset - skip);
    out->len = before;
    if (n < 0 && errno != EINVAL)
        return failed("read", f->path);
    if (n < (ssize_t)(skip + len))
        return posix_read(f, offset, len, out);
    memmove(to, aligned + skip, len);
    out->len += len;
    return RGKV_OK;
}

/* Returns what pwrite() does with O_DIRECT. */
static ssize_t write_direct(int fd, const void *from, size_t len, uint64_t offset)
{
    int flags = fcntl(fd, F_GETFL);
    if (flags < 0 || fcntl(fd, F_SETFL, flags | O_DIRECT) != 0)
        return -1;
    ssize_t n = pwrite(fd, from, len, (off_t)offset);
    return fcntl(fd, F_SETFL, flags) == 0 ? n : -1;
}

/* Writes a first part of the bytes, and returns what pwrite() does. The whole blocks of a large write bypass the page
 * cache, which halves the processor time. The last block is always cached, because the next append would otherwise
 * read it from the disk. Only ext4 and XFS get direct writes: on btrfs, for example, they would disable compression.
 *
 * If a direct write is refused or fails, the same bytes go to the page cache. A failing disk therefore shows at the
 * sync, whatever the size of the write (P116). */
static ssize_t write_part(struct vfs_file *f, const uint8_t *from, size_t len, uint64_t offset)
{
    bool is_aligned = ((uintptr_t)from - offset) % DIRECT_BLOCK_BYTES == 0;
    if (len < LARGE_WRITE_BYTES || !is_aligned || !overwrites_in_place(type_of(f)))
        return pwrite(f->fd, from, len, (off_t)offset);
    size_t head_bytes = (0 - offset) % DIRECT_BLOCK_BYTES;
    if (head_bytes)
        return pwrite(f->fd, from, head_bytes, (off_t)offset);
    ssize_t n = write_direct(f->fd, from, (len - 1) / DIRECT_BLOCK_BYTES * DIRECT_BLOCK_BYTES, offset);
    return n > 0 ? n : pwrite(f->fd, from, len, (off_t)offset);
}

static enum rgkv_err posix_write_at(struct vfs_file *f, uint64_t offset, struct bytes data)
{
    size_t done = 0;
    while (done < data.len) {
        ssize_t n = write_part(f, data.data + done, MIN(data.len - done, WRITE_BYTES_MAX), offset + done);
        if (n < 0 && errno == EINTR)
            continue;
        if (n < 0)
            return failed("write to", f->path);
        done += (size_t)n;
        f->size = MAX(f->size, offset + done);
        f->written = MAX(f->written, offset + done);
    }
    if (data.len >= LARGE_WRITE_BYTES || MIN(data.len, f->write_bytes) >= STREAM_WRITE_BYTES)
        f->bulk_syncs = BULK_SYNCS;
    f->write_end = offset + data.len;
    f->write_bytes = data.len;
    return RGKV_OK;
}

static enum rgkv_err posix_append(struct vfs_file *f, struct bytes data) { return posix_write_at(f, f->size, data); }

/* A full ZFS truncates the file, and then finds no space to log that. The error is still returned, because a sync would
 * not make such a truncation durable. */
static enum rgkv_err posix_truncate(struct vfs_file *f, uint64_t len)
{
    int rc;
    do
        rc = ftruncate(f->fd, (off_t)len);
    while (rc != 0 && errno == EINTR);
    enum rgkv_err err = rc == 0 ? RGKV_OK : failed("truncate", f->path);
    struct stat st;
    if (!err || (fstat(f->fd, &st) == 0 && (uint64_t)st.st_size == len))
        f->size = f->written = len;
    return err;
}

/* A block's first write, and with it the next sync, waits for the file system's journal: so all reserved blocks are
 * written together. Large writes would overwrite the zeros at once, and each byte would go to the disk twice.
 * On f2fs the sync after a first write is even a checkpoint of the whole file system, if the file has two names.
 * The blocks read as zeros anyway, so a full disk is no error. */
static enum rgkv_err write_reserved(struct vfs_file *f)
{
    static uint8_t zeros[64 << 10];
    enum rgkv_err err = RGKV_OK;
    if (f->bulk_syncs) {
        f->bulk_syncs--;
        return RGKV_OK;
    }
    while (!err && f->written < f->size)
        err = posix_write_at(f, f->written, bytes_of(zeros, MIN(f->size - f->written, sizeof(zeros))));
    return err == RGKV_NO_SPACE ? RGKV_OK : err;
}

/* No retry on EINTR either: fdatasync has no such error on Linux, and after any other the pages may be clean. */
static enum rgkv_err posix_sync(struct vfs_file *f)
{
    enum rgkv_err err = write_reserved(f);
    if (err)
        return err;
    return fdatasync(f->fd) == 0 ? RGKV_OK : failed("sync", f->path);
}

static void posix_evict(struct vfs_file *f) { (void)posix_fadvise(f->fd, 0, 0, POSIX_FADV_DONTNEED); }

/* Only logs grow this way, and they are rarely read. Their next bytes reuse the pages: a virtual machine is slow to touch new ones. */
static void uncache_old(struct vfs_file *f)
{
    if (f->write_end > CACHED_BYTES)
        (void)posix_fadvise(f->fd, 0, (off_t)(f->write_end - CACHED_BYTES), POSIX_FADV_DONTNEED);
}

/* Requests only the new bytes: ZFS refuses a range that exceeds the free space, even if the file has most of it. */
static enum rgkv_err posix_preallocate(struct vfs_file *f, uint64_t len)
{
    uncache_old(f);
    if (len <= f->size)
        return RGKV_OK;
    int rc;
    do
        rc = fallocate(f->fd, 0, (off_t)f->size, (off_t)(len - f->size));
    while (rc != 0 && errno == EINTR);
    if (rc != 0 && (errno == EOPNOTSUPP || errno == ENOSYS))
        return posix_truncate(f, len);
    if (rc != 0) {
        enum rgkv_err err = failed("reserve space for", f->path);
        /* what was allocated until the disk was full is given back */
        return ftruncate(f->fd, (off_t)f->size) == 0 ? err : failed("truncate", f->path);
    }
    f->size = len;
    if (copies_on_write(type_of(f))) /* Zeros would save no later work, and on btrfs would use up the reservation. */
        f->written = len;
    return RGKV_OK;
}

/* ZFS never reserves, and its count of blocks can hide that, because the count includes metadata and further copies. */
static bool posix_is_allocated(struct vfs_file *f)
{
    struct stat st;
    return type_of(f) != OPENZFS_MAGIC && fstat(f->fd, &st) == 0 && st.st_blocks * S_BLKSIZE >= st.st_size;
}

static uint64_t posix_size(struct vfs_file *f) { return f->size; }

/* Only ext4 and XFS are known to overwrite in place. A copy-on-write file system allocates for each write, and tmpfs
 * would hold memory for no gain. A copied file may have holes. */
static bool posix_can_overwrite(struct vfs_file *f)
{
    struct stat st;
    if (!overwrites_in_place(type_of(f)))
        return false;
    return fstat(f->fd, &st) == 0 && st.st_nlink == 1 && st.st_size && st.st_blocks * S_BLKSIZE >= st.st_size;
}

static bool punch_hole(int fd, uint64_t offset, uint64_t len)
{
    return TEMP_FAILURE_RETRY(fallocate(fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, (off_t)offset, (off_t)len)) == 0;
}

/* btrfs accepts holes, but frees the blocks of one allocation only when all of them are punched. The trial lies far
 * behind the end of the file, which another thread may be extending. */
static bool posix_can_punch(struct vfs_file *f)
{
    uint32_t type = type_of(f);
    return type && type != BTRFS_SUPER_MAGIC && punch_hole(f->fd, 1ull << 33, DIRECT_BLOCK_BYTES);
}

static enum rgkv_err posix_punch(struct vfs_file *f, uint64_t offset, uint64_t len)
{
    return punch_hole(f->fd, offset, len) || errno == EOPNOTSUPP ? RGKV_OK : failed("punch a hole in", f->path);
}

/* The file `journal_task` holds a process id, or "<none>". False also if sysfs cannot be read. */
static bool ext4_has_journal(dev_t device)
{
    char path[VFS_PATH_BYTES], target[VFS_PATH_BYTES] = "", first;
    snprintf(path, sizeof(path), "/sys/dev/block/%u:%u", major(device), minor(device));
    const char *name = readlink(path, target, sizeof(target) - 1) > 0 ? strrchr(target, '/') : NULL;
    if (!name)
        return false;
    snprintf(path, sizeof(path), "/sys/fs/ext4%.255s/journal_task", name);
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return false;
    bool has_journal = read(fd, &first, 1) == 1 && first != '<';
    close(fd);
    return has_journal;
}

/* ext4 and XFS commit all changes of metadata in order, through one journal. */
static bool posix_orders_holes(struct vfs_file *f)
{
    uint32_t type = type_of(f);
    struct stat st;
    return type == XFS_SUPER_MAGIC || (type == EXT4_SUPER_MAGIC && fstat(f->fd, &st) == 0 && ext4_has_journal(st.st_dev));
}

static enum rgkv_err posix_link(struct vfs *v, const char *from, const char *to)
{
    return link(from, to) == 0 ? RGKV_OK : failed("link", from);
}

static enum rgkv_err posix_rename(struct vfs *v, const char *from, const char *to)
{
    return rename(from, to) == 0 ? RGKV_OK : failed("rename", from);
}

static enum rgkv_err posix_unlink(struct vfs *v, const char *path)
{
    return unlink(path) == 0 ? RGKV_OK : failed("remove", path);
}

static enum rgkv_err posix_mkdir(struct vfs *v, const char *path)
{
    if (mkdir(path, 0700) == 0)
        return RGKV_OK;
    struct stat st;
    if (errno == EEXIST && stat(path, &st) == 0 && S_ISDIR(st.st_mode))
        return RGKV_OK;
    return failed("make the directory", path);
}

static int remove_one(const char *path, const struct stat *st, int type, struct FTW *where)
{
    return remove(path) == 0 || errno == ENOENT ? 0 : -1;
}

static enum rgkv_err posix_remove_tree(struct vfs *v, const char *path)
{
    if (nftw(path, remove_one, 16, FTW_DEPTH | FTW_PHYS) == 0 || errno == ENOENT)
        return RGKV_OK;
    return failed("remove", path);
}

static enum rgkv_err posix_sync_dir(struct vfs *v, const char *path)
{
    int fd = open_again(path, O_RDONLY | O_DIRECTORY);
    if (fd < 0)
        return failed("open the directory", path);
    enum rgkv_err err = fsync(fd) == 0 ? RGKV_OK : failed("sync the directory", path);
    close(fd);
    return err;
}

static int real_name(const struct dirent *e)
{
    return strcmp(e->d_name, ".") != 0 && strcmp(e->d_name, "..") != 0;
}

/* Not alphasort: that follows the locale. */
static int by_bytes(const struct dirent **a, const struct dirent **b) { return strcmp((*a)->d_name, (*b)->d_name); }

static enum rgkv_err posix_list(struct vfs *v, const char *path, struct buf *out)
{
    struct dirent **names;
    int n = scandir(path, &names, real_name, by_bytes);
    if (n < 0)
        return failed("list", path);
    for (int i = 0; i < n; i++) {
        buf_put(out, bytes_of(names[i]->d_name, strlen(names[i]->d_name) + 1));
        free(names[i]);
    }
    free(names);
    return RGKV_OK;
}

static bool lock_whole(int fd)
{
    struct flock lock = {.l_type = F_WRLCK, .l_whence = SEEK_SET};
    return fcntl(fd, F_OFD_SETLK, &lock) == 0;
}

static enum rgkv_err posix_lock(struct vfs *v, const char *path)
{
    struct vfs_posix *p = (struct vfs_posix *)v;
    int fd = open_again(path, O_RDWR | O_CREAT);
    if (fd < 0)
        return failed("open", path);
    if (!lock_whole(fd)) {
        bool held = errno == EAGAIN || errno == EACCES;
        enum rgkv_err err = failed("lock", path);
        if (held)
            snprintf(last_error, sizeof(last_error), "%s is locked: another process uses this directory; perhaps the node is running already", path);
        close(fd);
        return held ? RGKV_CONFLICT : err;
    }
    p->locks = mem_realloc(p->locks, (p->n_locks + 1) * sizeof(*p->locks));
    p->locks[p->n_locks++] = fd;
    return RGKV_OK;
}

static enum rgkv_err posix_free_space(struct vfs *v, const char *path, uint64_t *ret_free, uint64_t *ret_total)
{
    struct statvfs st;
    if (statvfs(path, &st) != 0)
        return failed("ask for the free space of", path);
    *ret_free = (uint64_t)st.f_bavail * st.f_frsize;
    *ret_total = (uint64_t)st.f_blocks * st.f_frsize;
    return RGKV_OK;
}

static const struct vfs_ops posix_ops = {
    .open = posix_open,
    .open_to_read = posix_open_to_read,
    .close = posix_close,
    .read = posix_read,
    .read_uncached = posix_read_uncached,
    .append = posix_append,
    .write_at = posix_write_at,
    .truncate = posix_truncate,
    .sync = posix_sync,
    .evict = posix_evict,
    .preallocate = posix_preallocate,
    .is_allocated = posix_is_allocated,
    .size = posix_size,
    .can_overwrite = posix_can_overwrite,
    .can_punch = posix_can_punch,
    .punch = posix_punch,
    .orders_holes = posix_orders_holes,
    .link = posix_link,
    .rename = posix_rename,
    .unlink = posix_unlink,
    .mkdir = posix_mkdir,
    .remove_tree = posix_remove_tree,
    .sync_dir = posix_sync_dir,
    .list = posix_list,
    .lock = posix_lock,
    .free_space = posix_free_space,
    .error = posix_error,
};

struct vfs *vfs_posix_new(void)
{
    struct vfs_posix *p = mem_zalloc(sizeof(*p));
    p->vfs.ops = &posix_ops;
    return &p->vfs;
}

void vfs_posix_free(struct vfs *v)
{
    struct vfs_posix *p = (struct vfs_posix *)v;
    if (!p)
        return;
    for (size_t i = 0; i < p->n_locks; i++)
        close(p->locks[i]);
    mem_free(p->locks);
    mem_free(p);
}
