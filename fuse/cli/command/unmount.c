/* The command sends no request to the file system, so it also works on a mount whose calls wait or fail. */
#include "fuse/cli/command/unmount.h"

#include <poll.h>
#include <stdio.h>
#include <sys/mount.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/quote.h"
#include "fuse/mount/handover/socket.h"
#include "fuse/mount/handover/unmount.h"
#include "fuse/host/mount_table.h"
#include "fuse/host/program.h"

#define SILENT_MS 3000 /* After so long the command says what it waits for. */

static const char mount_ended[] = "unmounted, but the mount's process had ended before it released the volume: changes "
                                  "that were not synced may be lost";

int unmount_report(const char *path, int code, const char *sentence)
{
    struct buf line = {0};
    quote_text(&line, bytes_str(path));
    buf_printf(&line, ": ");
    quote_text(&line, bytes_str(sentence));
    (void)fprintf(stderr, "rgkvfs: %s\n", buf_string(&line));
    buf_release(&line);
    return code;
}

/* Root avoids fusermount3: a system with only the bundle may lack it, and Ubuntu's AppArmor profile confines it to a
 * few directories. */
static int unmount_as_root(const char *path)
{
    char sentence[128];
    if (!umount(path))
        return COMMAND_OK;
    (void)snprintf(sentence, sizeof sentence, "cannot unmount: %s", strerror(errno));
    return unmount_report(path, COMMAND_REFUSED, sentence);
}

/* fusermount3 prints its own errors. */
static int unmount_as_user(const char *path)
{
    int status = program_wait(program_start(PROGRAM_LOUD, PROGRAM_ARGV("fusermount3", "-u", "--", path)));
    return !status ? COMMAND_OK : status == PROGRAM_NOT_RUN ? COMMAND_WRONG : COMMAND_REFUSED;
}

int unmount_connect(const struct mounted *there, int (*connect_to)(int dir, dev_t device))
{
    dev_t device;
    int dir = mount_table_parse_device(there->device, &device) ? upgrade_socket_dir(there->owner, false) : -1;
    if (dir < 0)
        return -1;
    int fd = connect_to(dir, device), number = errno;
    close(dir);
    if (fd >= 0 && !upgrade_socket_is_of(fd, there->owner)) { /* A user may have put a link to another socket there. */
        close(fd);
        fd = -1;
        number = EPERM;
    }
    errno = number;
    return fd;
}

static int report_in_use(const char *path, const struct mounted *there)
{
    struct buf sentence = {0};
    struct mount_entry e;
    buf_printf(&sentence, "unmounted here, but the volume is not released: it is still mounted ");
    if (mount_table_find_device(there->device, &e)) {
        buf_printf(&sentence, "at ");
        quote_name(&sentence, bytes_str(e.path));
    } else {
        buf_printf(&sentence, "in a container or another mount namespace");
    }
    int code = unmount_report(path, COMMAND_REFUSED, buf_string(&sentence));
    buf_release(&sentence);
    return code;
}

static int await_release(int fd, const char *path, const struct mounted *there)
{
    char packet[1024];
    struct pollfd reply = {.fd = fd, .events = POLLIN};
    (void)send(fd, &(char){UNMOUNT_AWAIT_END}, 1, MSG_NOSIGNAL);
    if (!TEMP_FAILURE_RETRY(poll(&reply, 1, SILENT_MS)))
        unmount_report(path, COMMAND_OK, "unmounted; waiting until the cluster has stored and released the volume");
    (void)TEMP_FAILURE_RETRY(poll(&reply, 1, -1));
    ssize_t n = recv(fd, packet, sizeof packet - 1, 0);
    if (n <= 0)
        return unmount_report(path, COMMAND_REFUSED, mount_ended);
    packet[n] = '\0';
    if (packet[0] == UNMOUNT_IN_USE)
        return report_in_use(path, there);
    return packet[0] == UNMOUNT_DONE ? COMMAND_OK : unmount_report(path, COMMAND_REFUSED, packet + 1);
}

int command_unmount(const struct invocation *in)
{
    struct mounted there;
    errno = 0;
    int fd = mountpoint_probe(in->mount, &there) ? unmount_connect(&there, unmount_socket_connect) : -1;
    bool has_died = fd < 0 && errno == ECONNREFUSED;
    int code = geteuid() ? unmount_as_user(in->mount) : unmount_as_root(in->mount);
    if (!code && has_died)
        code = unmount_report(in->mount, COMMAND_REFUSED, mount_ended);
    else if (!code && fd >= 0)
        code = await_release(fd, in->mount, &there);
    if (fd >= 0)
        close(fd);
    return code;
}
