#include "fuse/cli/command/check.h"

#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

#include "ctrl/status/remedy.h"
#include "ctrl/status/status_json.h"
#include "fuse/cli/command/files.h"
#include "fuse/cli/command/outcome.h"

#define DEADLINE_S 7 /* The mount gives up on the controller sooner, and Nagios on a plugin after 10 s. */

/* Returns an object like that of the file json/state, for an outage that no controller has judged. */
static json_t *outage_json(const char *why)
{
    struct problems list = {0};
    struct buf summary = {0};
    json_t *o = json_object();
    remedy_add(problem_add(&list, PROBLEM_OTHER_OUTAGE, NULL, "%s", why), REMEDY_INSPECT, NULL,
               "`rgkvfs status` says more.");
    problems_to_json(&list, o);
    buf_printf(&summary, "%s: %s", cluster_state_word(CLUSTER_DOWN), why);
    json_put(o, "summary", json_text(buf_bytes(&summary)));
    buf_release(&summary);
    problems_release(&list);
    return o;
}

int command_check_report(json_t *state, bool json)
{
    struct buf line = {0};
    int code = CLUSTER_SOUND;
    while (code < CLUSTER_DOWN && !bytes_eq(json_get_text(state, "state"), bytes_str(cluster_state_word(code))))
        code++;
    if (json) {
        json_print(state, &line);
    } else {
        buf_put(&line, json_get_text(state, "summary"));
        buf_put_u8(&line, '\n');
        json_decref(state);
    }
    fwrite(line.data, 1, line.len, stdout);
    buf_release(&line);
    return code;
}

/* Returns the mount's json/state. If that cannot be read, returns an outage with the reason that `health` gives. */
static json_t *read_state(const char *mount)
{
    json_t *state = reply_read_json(mount, "json/state");
    if (state)
        return state;
    if (errno == ENOTCONN)
        return outage_json("the process of the mount has ended: unmount it, and mount it again");
    const char *failure = strerror(errno);
    json_t *health = reply_read_json(mount, "json/health");
    const char *why = json_string_value(json_array_get(json_object_get(health, "why"), 0));
    state = outage_json(why ? why : failure);
    json_decref(health);
    return state;
}

int command_check(const struct invocation *in) { return command_check_report(read_state(in->mount), in->json); }

/* ---- the deadline ---- */

/* Copies the child's output. False: the child has written nothing in time. */
static bool relay(int fd)
{
    char text[4096];
    ssize_t n = 1;
    while (n > 0 && poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, DEADLINE_S * 1000) > 0)
        if ((n = read(fd, text, sizeof text)) > 0)
            fwrite(text, 1, (size_t)n, stdout);
    return n <= 0;
}

/* No signal ends a call that a hung mount has already read. So a child makes the calls, and holds none of the caller's
 * pipes. */
void command_check_supervise(const struct invocation *in)
{
    int fds[2], status = 0;
    signal(SIGCHLD, SIG_DFL);
    pid_t child = pipe(fds) ? -1 : fork();
    if (child < 0) {
        printf("rgkvfs: no process can be started: %s\n", strerror(errno));
        exit(COMMAND_WRONG);
    }
    if (child == 0) {
        dup2(fds[1], STDOUT_FILENO);
        dup2(fds[1], STDERR_FILENO);
        return;
    }
    close(fds[1]);
    if (relay(fds[0])) {
        bool has_exited = waitpid(child, &status, 0) == child && WIFEXITED(status);
        exit(command_finish(has_exited ? WEXITSTATUS(status) : COMMAND_WRONG));
    }
    kill(child, SIGKILL);
    exit(command_check_report(outage_json("the process of the mount does not answer: it is stopped or hangs"),
                              in->json));
}
