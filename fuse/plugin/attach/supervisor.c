#include "fuse/plugin/attach/supervisor.h"

#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mount.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#include "fuse/catalog/registry.h"
#include "fuse/host/files.h"
#include "fuse/host/program.h"
#include "fuse/plugin/attach/containers.h"
#include "fuse/plugin/attach/pod_file.h"
#include "fuse/plugin/attach/settings.h"
#include "fuse/plugin/attach/terminate.h"
#include "fuse/plugin/attach/unused.h"
#include "fuse/plugin/attach/wanted.h"
#include "loop/clock.h"
#include "loop/notify.h"

#define CONTAINERS_STOP_US 60000000u
#define TERMINATE_EVERY_US 1000000u
#define OWN_END_US 3000000u
#define STORE_US 60000000u
#define PROBE_US 5000000u
#define STOP_POLL_MS 100
#define STACKED_MOUNTS_MAX 16u

/* ---- clearing up ---- */

static void move_stray_files(const struct slot *s)
{
    char aside[PATH_MAX];
    (void)snprintf(aside, sizeof aside, LOCAL_RUN_DIR "/stray-%s-%08x", s->name, arc4random());
    if (!rename(s->mountpoint.text, aside))
        local_log("a program wrote to %s while nothing was mounted there: its files are in %s", s->mountpoint.text,
                  aside);
}

/* The mount point goes first. Podman restarts a container without a Mount request, and the container must not get an
 * empty directory then. rmdir(2) also detaches the copies of the mount in other namespaces. */
static void clear_up(const struct slot *s)
{
    char source[NAME_MAX + 1];
    for (unsigned i = 0; i < STACKED_MOUNTS_MAX && !umount2(s->mountpoint.text, MNT_DETACH | UMOUNT_NOFOLLOW); i++)
        continue;
    if (rmdir(s->mountpoint.text) && errno == ENOTEMPTY)
        move_stray_files(s);
    unsigned n = slot_source(s, source) ? containers_kill(source) : 0;
    if (n) {
        wanted_note(s->name, false);
        local_log("the mount of the volume %s has ended, so the %u processes of its containers were killed", s->name,
                  n);
    }
    (void)unlink(local_path(s->dir.text, "mount").text);
}

void supervisor_clear_up_after(const struct slot *s)
{
    int running = slot_lock_running(s, false);
    if (running < 0)
        return;
    clear_up(s);
    close(running);
}

/* ---- the process ---- */

struct supervisor {
    struct slot slot;
    char source[NAME_MAX + 1];
    struct sockaddr_un address; /* Of `reports`. */
    int reports, signals;
    int mounts;  /* The host's mount table, which reports each change to poll(2). */
    pid_t mount; /* 0: it has ended. */
    bool has_served;
    bool is_detached;    /* UNUSED_DETACHED */
    uint64_t stop_by_us; /* 0: no signal has come. */
    struct buf failure;  /* The first cause. */
};

/* The path of the slot may be too long for a socket. */
static struct sockaddr_un address_of(pid_t supervisor)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    (void)snprintf(address.sun_path, sizeof address.sun_path, LOCAL_RUN_DIR "/notify-%d", supervisor);
    return address;
}

static enum rgkv_err open_descriptors(struct supervisor *sv, struct buf *why)
{
    sv->signals = program_watch_signals();
    sv->mounts = open("/proc/self/mountinfo", O_RDONLY | O_CLOEXEC);
    sv->address = address_of(getpid());
    (void)unlink(sv->address.sun_path);
    sv->reports = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (sv->signals < 0 || sv->reports < 0 || bind(sv->reports, (struct sockaddr *)&sv->address, sizeof sv->address))
        return file_failure(sv->address.sun_path, "made", why);
    return RGKV_OK;
}

/* A mount without its supervisor could lose its volume unnoticed, so it dies with it. */
[[noreturn]] static void exec_mount(const struct supervisor *sv, const json_t *order)
{
    char program[PATH_MAX], fsname[sizeof sv->source + 8];
    program_unblock_signals();
    program_find("rgkvfs", program);
    (void)snprintf(fsname, sizeof fsname, "fsname=%s", sv->source);
    if (*json_get_string(order, "key"))
        setenv("RGKVFS_KEY", json_get_string(order, "key"), 1);
    setenv("NOTIFY_SOCKET", sv->address.sun_path, 1);
    program_exec(PROGRAM_ARGV(program, json_get_string(order, "controllers"), sv->slot.mountpoint.text, "-f", "-o",
                              json_get_string(order, "options"), "-o", fsname));
}

static enum rgkv_err write_mount_file(const struct supervisor *sv, struct buf *why)
{
    json_t *mount = json_pack("{ss sb sb}", "source", sv->source, "stopping", sv->stop_by_us != 0, "releases", true);
    return local_write(sv->slot.dir.text, "mount", mount, why);
}

/* An order is used once, so that only a Mount request takes the volume. */
static enum rgkv_err start_mount(struct supervisor *sv, struct buf *why)
{
    const struct slot *s = &sv->slot;
    json_t *order = local_read(s->dir.text, "order");
    if (!order)
        return FAILURE(why, RGKV_IO, "no container has asked for the volume %s", s->name);
    (void)unlink(local_path(s->dir.text, "order").text);
    (void)unlink(local_path(s->dir.text, "release").text);
    (void)snprintf(sv->source, sizeof sv->source, "%s@%08x", s->name, arc4random());
    enum rgkv_err err = write_mount_file(sv, why);
    if (!err && mkdir(s->mountpoint.text, 0700))
        err = file_failure(s->mountpoint.text, "made", why);
    pid_t child = err ? -1 : program_fork();
    if (!child)
        exec_mount(sv, order);
    json_decref(order);
    sv->mount = MAX(child, 0);
    return err || child > 0 ? err : file_failure("the mount", "started", why);
}

static void take_reports(struct supervisor *sv)
{
    static const char field[] = "\nSTATUS=";
    char lines[4096];
    for (ssize_t n; (n = recv(sv->reports, lines, sizeof lines - 1, 0)) > 0;) {
        lines[n] = '\0';
        sv->has_served |= text_starts(lines, "READY=1");
        const char *status = text_starts(lines, "ERRNO=") ? strstr(lines, field) : NULL;
        if (status && !sv->failure.len)
            buf_printf(&sv->failure, "%s", status + strlen(field));
    }
}

static void reap(struct supervisor *sv, int flags)
{
    int status = 0;
    if (!sv->mount || !waitpid(sv->mount, &status, flags))
        return;
    sv->mount = 0;
    take_reports(sv);
    if (status && !sv->failure.len)
        buf_printf(&sv->failure, "the mount of the volume %s has ended %s %d", sv->slot.name,
                   WIFSIGNALED(status) ? "by the signal" : "with the status",
                   WIFSIGNALED(status) ? WTERMSIG(status) : WEXITSTATUS(status));
}

static void take_events(struct supervisor *sv, int timeout_ms)
{
    struct pollfd inputs[] = {{.fd = sv->reports, .events = POLLIN},
                              {.fd = sv->signals, .events = POLLIN},
                              {.fd = sv->mounts, .events = POLLPRI}};
    (void)poll(inputs, ARRAY_LEN(inputs), timeout_ms);
    for (struct signalfd_siginfo info; read(sv->signals, &info, sizeof info) > 0;)
        if (info.ssi_signo != SIGCHLD && !sv->stop_by_us)
            sv->stop_by_us = clock_now_us() + CONTAINERS_STOP_US;
    take_reports(sv);
    reap(sv, WNOHANG);
}

static bool serves(const struct supervisor *sv)
{
    return sv->mount && !sv->failure.len && (!sv->has_served || sv->is_detached || slot_is_mounted(&sv->slot));
}

/* False: the mount goes on. */
static bool end_if_unused(struct supervisor *sv, bool counts_accesses)
{
    if (sv->is_detached || !slot_is_mounted(&sv->slot)) /* It may not have begun yet. */
        return !sv->is_detached;
    enum unused_result result = unused_unmount(sv->slot.mountpoint.text, sv->mount, counts_accesses);
    sv->is_detached = result == UNUSED_DETACHED;
    return result == UNUSED_ENDED;
}

static bool is_released(struct supervisor *sv)
{
    json_t *request = local_read(sv->slot.dir.text, "release");
    if (!request)
        return false;
    bool ended = end_if_unused(sv, json_is_true(json_object_get(request, "counts_accesses")));
    json_decref(request);
    (void)unlink(local_path(sv->slot.dir.text, "release").text);
    return ended;
}

/* A kubelet that has stopped leaves its binds, so only the containers of its pods are awaited. */
static bool is_needed(struct supervisor *sv)
{
    return containers_use(sv->source) || !(end_if_unused(sv, false) || pod_files_have_bind(sv->source));
}

/* Keeps the mount while its containers end, because a database must still be able to write then. */
static void await_containers(struct supervisor *sv)
{
    for (uint64_t due_us = 0; serves(sv) && clock_now_us() < sv->stop_by_us && is_needed(sv);) {
        if (clock_now_us() >= due_us) {
            unsigned n = terminate_containers(sv->source);
            if (n)
                local_log("the volume %s is stopping, so %u of its containers got SIGTERM", sv->slot.name, n);
            due_us = clock_now_us() + TERMINATE_EVERY_US;
        }
        take_events(sv, STOP_POLL_MS);
    }
}

static void watch(struct supervisor *sv)
{
    struct buf unused = {0};
    while (serves(sv) && !sv->stop_by_us && !is_released(sv))
        take_events(sv, -1);
    (void)write_mount_file(sv, &unused);
    await_containers(sv);
    buf_release(&unused);
}

static void await_end(struct supervisor *sv, uint64_t for_us)
{
    for (uint64_t until_us = clock_now_us() + for_us; sv->mount && clock_now_us() < until_us;)
        take_events(sv, STOP_POLL_MS);
}

static bool cluster_answers(const char *name)
{
    struct cluster c;
    struct buf unused = {0};
    enum rgkv_err err = settings_connect(&c, PROBE_US, &unused);
    if (!err)
        err = registry_stat(&c, name, &(struct top_dir){0}, &unused);
    cluster_close(&c);
    buf_release(&unused);
    return !err || err == RGKV_NOT_FOUND;
}

/* The time of an outage does not count: a kill would lose changes, and no other mount could start anyway. */
static void kill_if_stuck(struct supervisor *sv)
{
    await_end(sv, PROBE_US);
    for (uint64_t answered_us = 0; sv->mount && answered_us < STORE_US; await_end(sv, PROBE_US))
        answered_us = cluster_answers(sv->slot.volume) ? answered_us + PROBE_US : 0;
    if (!sv->mount)
        return;
    local_log("the mount of the volume %s does not end although the cluster answers, so it is killed: changes that "
              "were not synced may be lost",
              sv->slot.name);
    (void)kill(sv->mount, SIGKILL);
}

/* A mount that has served ends by itself once it is unmounted, unless a program of the host has a file open. A signal
 * would cut the return of its locks short. */
static void end_mount(struct supervisor *sv)
{
    await_end(sv, sv->has_served ? OWN_END_US : 0);
    if (sv->mount)
        (void)kill(sv->mount, SIGTERM);
    kill_if_stuck(sv);
    reap(sv, 0);
}

static void supervise(struct supervisor *sv)
{
    struct buf unused = {0};
    clear_up(&sv->slot);
    enum rgkv_err err = open_descriptors(sv, &sv->failure);
    notify_systemd("READY=1");
    dup2(STDERR_FILENO, STDOUT_FILENO); /* That is the same word for start_detached(). */
    if (!err && !start_mount(sv, &sv->failure))
        watch(sv);
    if (sv->has_served && sv->failure.len) /* A container may have ended by itself, of the errors that it got. */
        wanted_note(sv->slot.name, false);
    clear_up(&sv->slot);
    end_mount(sv);
    (void)unlink(sv->address.sun_path);
    if (sv->failure.len)
        (void)!local_write(sv->slot.dir.text, "failure", json_pack("{so}", "why", json_text(buf_bytes(&sv->failure))),
                           &unused);
    buf_release(&unused);
}

enum rgkv_err supervisor_run(const char *name, struct buf *why)
{
    struct supervisor sv = {0};
    slot_init(&sv.slot, name);
    int running = slot_lock_running(&sv.slot, true);
    if (running < 0)
        return FAILURE(why, RGKV_IO, "no container has asked for the volume %s", name);
    program_set_oom_score("-999"); /* The unit sets this, too. */
    supervise(&sv);
    close(running);
    buf_put(why, buf_bytes(&sv.failure));
    buf_release(&sv.failure);
    return why->len ? RGKV_IO : RGKV_OK;
}

/* ---- a request to release ---- */

static bool knows_release(const struct slot *s)
{
    json_t *mount = local_read(s->dir.text, "mount");
    bool knows = json_is_true(json_object_get(mount, "releases"));
    json_decref(mount);
    return knows;
}

/* Releases a slot whose file `mount` is missing, or does not say that the supervisor takes the file `release`. */
static bool release_by_signal(const struct slot *s)
{
    if (umount2(s->mountpoint.text, UMOUNT_NOFOLLOW) && errno == EBUSY)
        return false;
    slot_stop_supervisor(s);
    return true;
}

static void wake(pid_t supervisor)
{
    const struct sockaddr_un address = address_of(supervisor);
    int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (fd < 0)
        return;
    (void)sendto(fd, "\n", 1, 0, (const struct sockaddr *)&address, sizeof address);
    close(fd);
}

bool supervisor_release(const struct slot *s, bool counts_accesses, uint64_t until_us)
{
    struct buf why = {0};
    pid_t supervisor = slot_supervisor(s);
    if (!supervisor || !knows_release(s))
        return release_by_signal(s);
    if (local_write(s->dir.text, "release", json_pack("{sb}", "counts_accesses", counts_accesses), &why))
        local_log("%s", buf_string(&why));
    buf_release(&why);
    wake(supervisor);
    return slot_await_release(s, until_us) && !slot_is_mounted(s);
}

/* ---- its start ---- */

/* The second fork lets the supervisor outlive this process. */
[[noreturn]] static void exec_detached(const struct slot *s, int ready)
{
    char program[PATH_MAX];
    program_find("rgkvfs", program);
    if (setsid() < 0 || fork() || chdir("/") || !freopen("/dev/null", "r", stdin) ||
        !freopen(local_path(s->dir.text, "log").text, "w", stderr))
        _exit(0);
    dup2(ready, STDOUT_FILENO);
    closefrom(STDERR_FILENO + 1);
    unsetenv("NOTIFY_SOCKET");
    program_exec(PROGRAM_ARGV(program, "plugin", "supervise", s->name));
}

static enum rgkv_err start_detached(const struct slot *s, struct buf *why)
{
    int ready[2];
    char unused;
    if (pipe2(ready, O_CLOEXEC))
        return file_failure("the mount", "started", why);
    pid_t child = program_fork();
    if (!child)
        exec_detached(s, ready[1]);
    enum rgkv_err err = program_wait(child) == 0 ? RGKV_OK : file_failure("the mount", "started", why);
    close(ready[1]);
    (void)!TEMP_FAILURE_RETRY(read(ready[0], &unused, 1));
    close(ready[0]);
    return err;
}

/* systemctl would do nothing for a unit whose supervisor has ended a moment ago, so the unit is restarted. */
enum rgkv_err supervisor_start(const struct slot *s, struct buf *why)
{
    char unit[NAME_MAX + 1];
    (void)unlink(local_path(s->dir.text, "failure").text);
    if (!program_has_systemd())
        return start_detached(s, why);
    (void)snprintf(unit, sizeof unit, "rgkvfs-volume@%s.service", s->name);
    if (PROGRAM_RUN(PROGRAM_QUIET, "systemctl", "--job-mode=ignore-dependencies", "restart", unit))
        return RGKV_OK;
    return FAILURE(why, RGKV_IO, "systemd does not start %s: see journalctl -u %s", unit, unit);
}
