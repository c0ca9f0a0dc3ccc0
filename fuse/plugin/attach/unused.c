#include "fuse/plugin/attach/unused.h"

#include <poll.h>
#include <sys/mount.h>
#include <sys/pidfd.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fuse/host/local.h"
#include "fuse/host/mount_table.h"

#define DESCRIPTORS_MAX 1024 /* The search ends here: a mount opens /dev/fuse early. */

/* Returns a duplicate of the process's /dev/fuse, or -1. Close it soon: it would make calls to a dead mount hang. */
static int borrow_connection(pid_t pid)
{
    struct stat fuse, st;
    int process = stat("/dev/fuse", &fuse) ? -1 : pidfd_open(pid, 0), connection = -1;
    if (process < 0)
        return -1;
    for (int i = 0; i < DESCRIPTORS_MAX && connection < 0; i++) {
        int fd = pidfd_getfd(process, i, 0);
        if (fd < 0)
            continue;
        if (!fstat(fd, &st) && S_ISCHR(st.st_mode) && st.st_rdev == fuse.st_rdev)
            connection = fd;
        else
            close(fd);
    }
    close(process);
    return connection;
}

struct remount {
    struct buf source, options;
    unsigned long flags;
};

static unsigned long flags_of(struct bytes words)
{
    static const struct {
        const char *word;
        unsigned long flag;
    } known[] = {
        {"ro", MS_RDONLY}, {"nosuid", MS_NOSUID}, {"nodev", MS_NODEV}, {"noexec", MS_NOEXEC}, {"noatime", MS_NOATIME}};
    unsigned long flags = 0;
    for (struct bytes word; (word = bytes_take_word(&words, ",")).len;)
        for (size_t i = 0; i < ARRAY_LEN(known); i++)
            flags |= bytes_eq(word, bytes_str(known[i].word)) ? known[i].flag : 0;
    return flags;
}

/* Reads the mount's flags (field 6) and options (the last field) from mountinfo. SELinux demands the same options. */
static struct remount remount_of(const char *path)
{
    struct remount r = {0};
    struct mount_table table = mount_table_open();
    for (struct mount_entry e; mount_table_next(&table, &e);) {
        struct bytes fields = bytes_str(table.line), field;
        if (strcmp(e.path, path) != 0)
            continue;
        buf_set(&r.source, bytes_str(e.source));
        for (unsigned i = 1; (field = bytes_take_word(&fields, " \n")).len; i++) {
            r.flags = i == 6 ? flags_of(field) : r.flags;
            buf_set(&r.options, field);
        }
    }
    mount_table_close(&table);
    return r;
}

/* If the connection is alive, mount(2) with its descriptor attaches the existing file system again. */
static enum unused_result put_back_if_alive(const char *path, int connection, struct remount *r)
{
    if (poll(&(struct pollfd){.fd = connection}, 1, 0) > 0)
        return UNUSED_ENDED;
    buf_printf(&r->options, ",fd=%d", connection);
    (void)mkdir(path, 0700);
    if (!mount(buf_string(&r->source), path, "fuse.rgkvfs", r->flags, buf_string(&r->options)))
        return UNUSED_KEPT;
    local_log("%s cannot be put back (%s), and ends after its last use", path, strerror(errno));
    (void)rmdir(path);
    return UNUSED_DETACHED;
}

/* rmdir(2) detaches the unused copies of the mount that newer mount namespaces have inherited. */
enum unused_result unused_unmount(const char *path, pid_t process, bool counts_accesses)
{
    struct remount r = remount_of(path);
    enum unused_result result = UNUSED_KEPT;
    if (!umount2(path, UMOUNT_NOFOLLOW | (counts_accesses ? MNT_EXPIRE : 0))) {
        (void)rmdir(path);
        int connection = borrow_connection(process);
        result = connection < 0 ? UNUSED_DETACHED : put_back_if_alive(path, connection, &r);
        if (connection >= 0)
            close(connection);
    }
    buf_release(&r.source);
    buf_release(&r.options);
    return result;
}
