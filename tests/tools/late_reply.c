/* Stops a mount right before a reply to the kernel, for LD_PRELOAD.
 *
 * RGKV_LATE_REPLY names a file. If that file exists at a selected reply, the mount removes it and stops itself with
 * SIGSTOP. RGKV_LATE_CALL selects the replies: "create" those to CREATE, "getattr" those to GETATTR, and any other word
 * those to LOOKUP. Of the last two kinds, only a reply with a timeout is selected. Its timeouts become an hour, so they
 * cannot end during a test. */
#include <dlfcn.h>
#include <errno.h>
#include <linux/fuse.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/uio.h>
#include <unistd.h>

#define REAL(name) ((typeof(&(name)))dlsym(RTLD_NEXT, #name))
#define HOUR_S 3600

/* True if the process has been stopped. */
static bool stop_if_armed(void)
{
    const char *path = getenv("RGKV_LATE_REPLY");
    int errno_before = errno;
    bool is_armed = path && unlink(path) == 0;
    if (is_armed)
        (void)raise(SIGSTOP);
    errno = errno_before;
    return is_armed;
}

static void delay_timeouts(uint64_t *seconds, uint64_t *more_seconds)
{
    if (stop_if_armed())
        *seconds = *more_seconds = HOUR_S;
}

/* libfuse writes a reply as its header and one struct. A notification has no request number. */
ssize_t writev(int fd, const struct iovec *iovec, int count)
{
    if (count == 2 && iovec[0].iov_len == sizeof(struct fuse_out_header) &&
        ((const struct fuse_out_header *)iovec[0].iov_base)->unique) {
        struct fuse_attr_out *attr = iovec[1].iov_base;
        struct fuse_entry_out *entry = iovec[1].iov_base;
        const char *call = getenv("RGKV_LATE_CALL");
        bool of_getattr = call && !strcmp(call, "getattr");
        if (call && !strcmp(call, "create")) {
            if (iovec[1].iov_len == sizeof *entry + sizeof(struct fuse_open_out))
                (void)stop_if_armed();
        } else if (of_getattr && iovec[1].iov_len == sizeof *attr && attr->attr_valid_nsec)
            delay_timeouts(&attr->attr_valid, &attr->attr_valid);
        else if (!of_getattr && iovec[1].iov_len == sizeof *entry && entry->entry_valid_nsec)
            delay_timeouts(&entry->entry_valid, entry->attr_valid_nsec ? &entry->attr_valid : &entry->entry_valid);
    }
    return REAL(writev)(fd, iovec, count);
}
