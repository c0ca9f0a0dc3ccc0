/* Stops a mount between the check of its leases and its reply to the kernel, for LD_PRELOAD.
 *
 * RGKV_LATE_REPLY names a file. If that file exists at a reply that has a timeout, the mount removes it and stops
 * itself with SIGSTOP. RGKV_LATE_CALL selects the replies: those to GETATTR if it is "getattr", else those to LOOKUP.
 * The reply's timeouts become an hour, so they cannot end during a test. */
#include <dlfcn.h>
#include <errno.h>
#include <linux/fuse.h>
#include <signal.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <sys/uio.h>
#include <unistd.h>

#define REAL(name) ((__typeof__(&(name)))dlsym(RTLD_NEXT, #name))
#define HOUR_S 3600

static void stop_if_armed(uint64_t *seconds, uint64_t *more_seconds)
{
    const char *path = getenv("RGKV_LATE_REPLY");
    int errno_before = errno;
    if (path && unlink(path) == 0) {
        *seconds = *more_seconds = HOUR_S;
        (void)raise(SIGSTOP);
    }
    errno = errno_before;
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
        if (of_getattr && iovec[1].iov_len == sizeof *attr && attr->attr_valid_nsec)
            stop_if_armed(&attr->attr_valid, &attr->attr_valid);
        else if (!of_getattr && iovec[1].iov_len == sizeof *entry && entry->entry_valid_nsec)
            stop_if_armed(&entry->entry_valid, entry->attr_valid_nsec ? &entry->attr_valid : &entry->entry_valid);
    }
    return REAL(writev)(fd, iovec, count);
}
