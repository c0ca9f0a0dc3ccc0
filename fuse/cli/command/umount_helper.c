#include "fuse/cli/command/umount_helper.h"

#include <poll.h>
#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>

#include "fuse/cli/command/unmount.h"
#include "fuse/mount/handover/socket.h"
#include "fuse/mount/handover/unmount.h"
#include "fuse/core/state/mount.h"
#include "fuse/host/mount_table.h"
#include "fuse/host/program.h"

#define HELPER "umount.fuse.rgkvfs"
#define UMOUNT_PROGRAM "/bin/umount"
#define WORDS_MAX 16
#define WAIT_US 30000000u /* For all waits together. systemd gives an unmount 90 seconds. */
#define CONNECT_AGAIN_MS 20

enum { UMOUNT_USAGE = 1, UMOUNT_FAILURE = 32 };

struct unmounting {
    char *path;
    char **flags; /* NULL ends them. */
    struct mounted there;
    uint64_t deadline_us;
};

bool umount_helper_is(const char *program) { return !strcmp(basename(program), HELPER); }

/* -c keeps umount(8) from resolving the path again. Only root may pass that option. */
static int run_umount(const struct unmounting *u)
{
    const char *argv[WORDS_MAX + 3] = {UMOUNT_PROGRAM, getuid() ? "-i" : "-ic"}, **end = argv + 2;
    for (char **flag = u->flags; *flag; flag++)
        *end++ = *flag;
    *end++ = "--";
    *end = u->path;
    int status = program_wait(program_start(PROGRAM_LOUD, argv));
    return status < 0 || status == PROGRAM_NOT_RUN ? UMOUNT_FAILURE : status;
}

/* ---- which unmounts wait ---- */

/* -l and -f are the ways out of a mount that hangs. With -N the path belongs to another mount namespace. */
static bool flags_allow_waiting(char **flags)
{
    for (; *flags; flags++)
        if (!strcmp(*flags, "-l") || !strcmp(*flags, "-f") || !strcmp(*flags, "-N"))
            return false;
    return true;
}

/* Later mounts of the device are binds. The volume stays mounted without them, so their unmount need not wait. */
static bool is_first_mount(const struct unmounting *u)
{
    struct mount_entry e;
    return mount_table_find_device(u->there.device, &e) && !strcmp(e.path, u->path);
}

/* ---- the mount's replies ---- */

static int remaining_ms(const struct unmounting *u)
{
    uint64_t now_us = mount_boot_us();
    return now_us < u->deadline_us ? (int)((u->deadline_us - now_us) / 1000) : 0;
}

/* Only the socket for upgrades stays open while the mount executes a new program. */
static bool is_alive(const struct unmounting *u)
{
    int fd = unmount_connect(&u->there, upgrade_socket_connect);
    if (fd < 0)
        return errno == EAGAIN;
    close(fd);
    return true;
}

/* Returns a connection, or -1: the time is over, or this is no living mount of a volume. */
static int connect_to_volume(const struct unmounting *u)
{
    for (; remaining_ms(u); (void)poll(NULL, 0, CONNECT_AGAIN_MS)) {
        int fd = unmount_connect(&u->there, unmount_socket_connect);
        if (fd >= 0 || !(errno == EAGAIN || (errno == ECONNREFUSED && is_alive(u))))
            return fd;
    }
    return -1;
}

/* Closes `fd`. A mount that is silent or dies counts as UNMOUNT_FAILED. */
static enum unmount_outcome await_stored(const struct unmounting *u, int fd)
{
    char outcome = UNMOUNT_FAILED;
    struct pollfd reply = {.fd = fd, .events = POLLIN};
    if (fd < 0)
        return UNMOUNT_FAILED;
    (void)send(fd, &(char){UNMOUNT_AWAIT_STORED}, 1, MSG_NOSIGNAL);
    if (TEMP_FAILURE_RETRY(poll(&reply, 1, remaining_ms(u))) > 0)
        (void)recv(fd, &outcome, 1, 0);
    close(fd);
    return outcome == UNMOUNT_UNRELEASED ? UNMOUNT_DONE : (enum unmount_outcome)outcome;
}

/* Waits again after the unmount, because a program may have made changes since the first wait. */
static int unmount_and_await_rest(const struct unmounting *u)
{
    int fd = connect_to_volume(u), code = run_umount(u);
    if (!code && await_stored(u, fd) != UNMOUNT_DONE)
        return unmount_report(u->path, UMOUNT_FAILURE, "unmounted, but the cluster has not confirmed the last changes");
    if (code && fd >= 0)
        close(fd);
    return code;
}

/* The first wait comes before the unmount, so that a failure leaves a mount that can be unmounted again. */
static int unmount_when_stored(const struct unmounting *u)
{
    int fd = connect_to_volume(u);
    if (fd < 0 && remaining_ms(u))
        return run_umount(u);
    enum unmount_outcome outcome = await_stored(u, fd);
    if (outcome == UNMOUNT_FAILED)
        return unmount_report(u->path, UMOUNT_FAILURE,
                              "not unmounted: the cluster has not confirmed the last changes. See rgkvfs health, and "
                              "try again; umount -l does not wait");
    return outcome == UNMOUNT_DONE ? unmount_and_await_rest(u) : run_umount(u);
}

int umount_helper_run(int argc, char **argv)
{
    if (argc < 2 || argc > WORDS_MAX || argv[1][0] != '/')
        return unmount_report(HELPER, UMOUNT_USAGE, "this is a helper of umount(8): run umount MOUNTPOINT");
    struct unmounting u = {.path = argv[1], .flags = argv + 2, .deadline_us = mount_boot_us() + WAIT_US};
    bool may_wait = flags_allow_waiting(u.flags) && mountpoint_probe(u.path, &u.there) && is_first_mount(&u);
    return may_wait ? unmount_when_stored(&u) : run_umount(&u);
}
