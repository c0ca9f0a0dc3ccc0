#include "fuse/host/program.h"

#include <fcntl.h>
#include <libgen.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/wait.h>
#include <unistd.h>

pid_t program_fork(void)
{
    struct sigaction action;
    if (!sigaction(SIGCHLD, NULL, &action) && action.sa_handler == SIG_IGN) /* The kernel would discard the status. */
        (void)signal(SIGCHLD, SIG_DFL);
    pid_t parent = getpid(), child = fork();
    if (!child && (prctl(PR_SET_PDEATHSIG, SIGKILL) || getppid() != parent))
        _exit(PROGRAM_NOT_RUN);
    return child;
}

void program_exec(const char *const *argv)
{
    execvp(argv[0], (char *const *)argv);
    dprintf(STDERR_FILENO, "rgkvfs: %s cannot be run: %s\n", argv[0], strerror(errno));
    _exit(PROGRAM_NOT_RUN);
}

pid_t program_start(enum program_output output, const char *const *argv)
{
    pid_t child = program_fork();
    if (child)
        return child;
    int null = open("/dev/null", O_RDWR | O_CLOEXEC), last = output == PROGRAM_QUIET ? STDERR_FILENO : STDIN_FILENO;
    for (int stream = STDIN_FILENO; null >= 0 && stream <= last; stream++)
        dup2(null, stream);
    program_exec(argv);
}

bool program_has_ended(pid_t child)
{
    siginfo_t info = {0};
    return child <= 0 || waitid(P_PID, (id_t)child, &info, WEXITED | WNOHANG | WNOWAIT) || info.si_pid;
}

int program_wait(pid_t child)
{
    int status = 0;
    bool has_exited = child > 0 && TEMP_FAILURE_RETRY(waitpid(child, &status, 0)) == child && WIFEXITED(status);
    return has_exited ? WEXITSTATUS(status) : -1;
}

void program_find(const char *name, char ret_path[static PATH_MAX])
{
    char self[PATH_MAX];
    if (!realpath("/proc/self/exe", self) || snprintf(ret_path, PATH_MAX, "%s/%s", dirname(self), name) >= PATH_MAX ||
        access(ret_path, X_OK))
        snprintf(ret_path, PATH_MAX, "%s", name);
}

bool program_has_systemd(void) { return !access("/run/systemd/system", F_OK); } /* sd_booted(3) */

int program_watch_signals(void)
{
    static const int numbers[] = {SIGTERM, SIGINT, SIGHUP, SIGCHLD};
    sigset_t set;
    sigemptyset(&set);
    for (size_t i = 0; i < ARRAY_LEN(numbers); i++)
        sigaddset(&set, numbers[i]);
    (void)signal(SIGCHLD, SIG_DFL);
    sigprocmask(SIG_SETMASK, &set, NULL);
    return signalfd(-1, &set, SFD_CLOEXEC | SFD_NONBLOCK);
}

void program_unblock_signals(void)
{
    sigset_t none;
    sigemptyset(&none);
    sigprocmask(SIG_SETMASK, &none, NULL);
}

void program_set_oom_score(const char *adjustment)
{
    int fd = open("/proc/self/oom_score_adj", O_WRONLY | O_CLOEXEC);
    if (fd < 0)
        return;
    (void)!write(fd, adjustment, strlen(adjustment));
    close(fd);
}
