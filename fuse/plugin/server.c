#include "fuse/plugin/server.h"

#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/wait.h>
#include <unistd.h>

#include "fuse/catalog/clone.h"
#include "fuse/catalog/removal.h"
#include "fuse/host/files.h"
#include "fuse/host/listener.h"
#include "fuse/host/program.h"
#include "fuse/plugin/attach/known.h"
#include "fuse/plugin/attach/readdress.h"
#include "fuse/plugin/attach/release.h"
#include "fuse/plugin/attach/settings.h"
#include "fuse/plugin/attach/shared.h"
#include "fuse/plugin/docker/http.h"
#include "fuse/plugin/docker/resume.h"
#include "fuse/plugin/kubernetes/failover.h"
#include "fuse/plugin/kubernetes/pods.h"
#include "loop/clock.h"
#include "loop/notify.h"

#define CHILDREN_MAX 256u
#define SYSTEMD_SOCKET 3 /* sd_listen_fds(3) */
#define TICK_MS 1000

/* ---- chores ---- */

/* The chores are silent during an outage, which rgkvfs status reports. */
static void with_cluster(enum rgkv_err (*chore)(struct cluster *c, struct buf *why))
{
    struct cluster c;
    struct buf why = {0};
    if (!settings_connect(&c, SETTINGS_REQUEST_US, &why))
        (void)chore(&c, &why);
    cluster_close(&c);
    buf_release(&why);
}

static enum rgkv_err refresh(struct cluster *c, struct buf *why)
{
    json_t *names = known_names();
    enum rgkv_err err = known_refresh(c, names, why);
    json_decref(names);
    return err ? err : failover_reply_to_ping(c, why); /* A node without any kubeconfig must lose its taint, too. */
}

static void learn_volumes(void) { with_cluster(refresh); }
static void purge_volumes(void)
{
    with_cluster(clone_purge);
    with_cluster(removal_purge);
}

static const struct {
    void (*run)(void);
    unsigned pause_s;
    bool (*is_wanted)(void); /* NULL: always. */
} chores[] = {
    {release_unused, 5},
    {shared_check_all, 10},
    {pods_tidy, 5},
    {learn_volumes, 30},
    {purge_volumes, 600},
    {resume_containers, 2},
    {readdress_mounts, 5},
    {failover_watch, 1, failover_can_watch},
    {failover_keep_replying, 1, failover_is_node},
};

/* ---- children ---- */

struct server {
    int lock, listener, signals;
    unsigned n_children;
    bool stopping;
    struct {
        pid_t pid; /* 0: it pauses. */
        uint64_t due_us;
    } chores[ARRAY_LEN(chores)];
};

/* Returns as fork(2) does. The child has none of the server's descriptors. */
static pid_t fork_child(struct server *s)
{
    pid_t child = fork();
    s->n_children += child > 0;
    if (child)
        return child;
    close(s->lock);
    close(s->listener);
    close(s->signals);
    program_unblock_signals();
    return 0;
}

static void start_chores(struct server *s)
{
    for (size_t i = 0; i < ARRAY_LEN(chores); i++) {
        if (s->chores[i].pid || clock_now_us() < s->chores[i].due_us || (chores[i].is_wanted && !chores[i].is_wanted()))
            continue;
        pid_t child = fork_child(s);
        if (!child) {
            (void)prctl(PR_SET_PDEATHSIG, SIGKILL); /* The next server repeats it. */
            chores[i].run();
            exit(0);
        }
        s->chores[i].pid = MAX(child, 0);
    }
}

static void accept_request(struct server *s)
{
    int connection = accept4(s->listener, NULL, NULL, SOCK_CLOEXEC);
    if (connection < 0)
        return;
    if (!listener_peer(connection).uid && !fork_child(s)) {
        http_serve(connection);
        exit(0);
    }
    close(connection);
}

static void note_end(struct server *s, pid_t child)
{
    s->n_children -= s->n_children > 0;
    for (size_t i = 0; i < ARRAY_LEN(chores); i++)
        if (s->chores[i].pid == child) {
            s->chores[i].pid = 0;
            s->chores[i].due_us = clock_now_us() + chores[i].pause_s * 1000000ull;
        }
}

static void serve(struct server *s)
{
    while (!s->stopping) {
        start_chores(s);
        struct pollfd both[] = {{.fd = s->n_children < CHILDREN_MAX ? s->listener : -1, .events = POLLIN},
                                {.fd = s->signals, .events = POLLIN}};
        (void)poll(both, ARRAY_LEN(both), TICK_MS);
        for (struct signalfd_siginfo info; read(s->signals, &info, sizeof info) > 0;)
            s->stopping |= info.ssi_signo != SIGCHLD;
        for (pid_t child; (child = waitpid(-1, NULL, WNOHANG)) > 0;)
            note_end(s, child);
        if (both[0].revents && !s->stopping)
            accept_request(s);
    }
}

static void await_children(const struct server *s)
{
    for (size_t i = 0; i < ARRAY_LEN(chores); i++)
        if (s->chores[i].pid)
            (void)kill(s->chores[i].pid, SIGTERM);
    for (unsigned i = 0; i < s->n_children; i++)
        (void)wait(NULL);
}

/* ---- the start ---- */

static bool has_socket_from_systemd(void)
{
    const char *pid = getenv("LISTEN_PID");
    return pid && strtol(pid, NULL, 10) == getpid() && !fcntl(SYSTEMD_SOCKET, F_SETFD, FD_CLOEXEC) &&
           !fcntl(SYSTEMD_SOCKET, F_SETFL, O_NONBLOCK);
}

/* The socket stays after the end. Docker then repeats its request, where it would otherwise miss the driver. */
static enum rgkv_err listen_on_socket(struct server *s, struct buf *why)
{
    const struct sockaddr_un address = {.sun_family = AF_UNIX, .sun_path = SETUP_PLUGIN_SOCKET};
    if (has_socket_from_systemd()) {
        s->listener = SYSTEMD_SOCKET;
        return RGKV_OK;
    }
    enum rgkv_err err = file_make_dirs(SETUP_PLUGIN_SOCKET_DIR, 0700, why);
    if (err)
        return err;
    (void)unlink(SETUP_PLUGIN_SOCKET);
    return listener_bind(&address, &s->listener, why);
}

static enum rgkv_err exclude_others(struct server *s, struct buf *why)
{
    s->lock = open(LOCAL_RUN_DIR "/lock", O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    if (s->lock < 0)
        return file_failure(LOCAL_RUN_DIR "/lock", "made", why);
    return flock(s->lock, LOCK_EX | LOCK_NB) ? FAILURE(why, RGKV_BUSY, "the plug-in runs already") : RGKV_OK;
}

enum rgkv_err server_run(const char *controllers, const char *options, struct buf *why)
{
    struct server s = {0};
    struct settings settings;
    enum rgkv_err err = exclude_others(&s, why);
    if (!err)
        err = settings_store(controllers, options, why);
    if (!err)
        err = settings_load(&settings, why);
    if (!err && (s.signals = program_watch_signals()) < 0)
        err = file_failure("signals", "watched", why);
    if (!err)
        err = listen_on_socket(&s, why);
    if (err)
        return err;
    (void)signal(SIGPIPE, SIG_IGN);
    notify_systemd("READY=1");
    unsetenv("NOTIFY_SOCKET");
    unsetenv("LISTEN_FDS"); /* Podman would pass one of its own descriptors to a container. */
    unsetenv("LISTEN_PID");
    unsetenv("LISTEN_FDNAMES");
    local_log("the plug-in serves " SETUP_PLUGIN_SOCKET);
    serve(&s);
    close(s.listener);
    await_children(&s);
    return RGKV_OK;
}
