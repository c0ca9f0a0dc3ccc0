#include "fuse/catalog/private_mount.h"

#include <poll.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fuse/host/files.h"
#include "fuse/host/mountpoint.h"
#include "fuse/host/program.h"

#define POLL_MS 10

/* MS_SLAVE lets the host's unmounts propagate; otherwise this namespace would keep other volumes mounted for days. The
 * tmpfs keeps a killed mount from leaving its sockets on the host. */
enum rgkv_err private_mounts_enter(struct buf *why)
{
    if (unshare(CLONE_NEWNS) || mount(NULL, "/", NULL, MS_REC | MS_SLAVE, NULL))
        return file_failure("a mount namespace", "made", why);
    if ((mkdir(PRIVATE_MOUNTS_DIR, 0700) && errno != EEXIST) ||
        mount("tmpfs", PRIVATE_MOUNTS_DIR, "tmpfs", 0, "mode=0700"))
        return file_failure(PRIVATE_MOUNTS_DIR, "made", why);
    return RGKV_OK;
}

/* Executes the mount in a session of its own, so that the terminal's signals do not reach it: it keeps its lease during
 * Ctrl-Z, and Ctrl-C does not unmount it while it is in use. */
[[noreturn]] static void exec_mount(const struct cluster *c, const char *volume, const char *path)
{
    char program[PATH_MAX];
    struct buf controllers = {0}, options = {0};
    const struct addr_list list = addr_list_of_view(&c->view);
    addr_list_print(&list, &controllers);
    if (volume)
        buf_printf(&options, "volume=%s,nocreate,hard,ctrl=none,snapdir=none", volume);
    else
        buf_printf(&options, "acl,hard,snapdir=none");
    program_find("rgkvfs", program);
    (void)setsid();
    if (!access(net_client_key_file(c->client), R_OK))
        setenv("RGKVFS_KEY", net_client_key_file(c->client), 1);
    unsetenv("NOTIFY_SOCKET");
    unsetenv("SUDO_UID"); /* The mount would say that only root can use it. */
    program_exec(PROGRAM_ARGV(program, buf_string(&controllers), path, "-f", "-o", buf_string(&options)));
}

void private_mount_start(const struct cluster *c, const char *volume, const char *path, struct private_mount *ret_m)
{
    (void)snprintf(ret_m->path, sizeof ret_m->path, "%s", path);
    (void)mkdir(path, 0700); /* After a failure, the mount says that the directory is missing. */
    pid_t child = program_fork();
    if (!child)
        exec_mount(c, volume, path);
    ret_m->process = MAX(child, 0);
}

/* The mount point may lie in another private mount, so its device must also differ from that of its parent. */
static bool is_mounted(const struct private_mount *m)
{
    char parent[PATH_MAX];
    struct mounted there, above;
    (void)snprintf(parent, sizeof parent, "%.*s", (int)(strrchr(m->path, '/') - m->path), m->path);
    return mountpoint_probe(m->path, &there) && there.rgkvfs && mountpoint_probe(parent, &above) &&
           strcmp(there.device, above.device) != 0;
}

enum rgkv_err private_mount_await(const struct private_mount *m, const volatile sig_atomic_t *stop, struct buf *why)
{
    while (!is_mounted(m)) {
        if (*stop)
            return FAILURE(why, RGKV_CANCELLED, "the command was interrupted");
        if (program_has_ended(m->process))
            return FAILURE(why, RGKV_IO, "the command's own mount does not start");
        (void)poll(NULL, 0, POLL_MS);
    }
    return RGKV_OK;
}

enum rgkv_err private_mount_finish(struct private_mount *m, struct buf *why)
{
    if (umount2(m->path, 0))
        return file_failure("the copy", "unmounted", why);
    int status = program_wait(m->process);
    m->process = 0;
    return status ? FAILURE(why, RGKV_IO, "the command's own mount has failed") : RGKV_OK;
}

void private_mount_kill(struct private_mount *m)
{
    if (!m->process)
        return;
    (void)kill(m->process, SIGKILL);
    (void)program_wait(m->process);
    (void)umount2(m->path, MNT_DETACH);
    m->process = 0;
}
