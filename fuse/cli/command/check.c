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
#include "fuse/cli/command/status.h"

#define DEADLINE_S 7 /* The mount gives up on the controller sooner, and Nagios on a plugin after 10 s. */

/* Returns an object like that of the file json/state, for a state that no controller has judged. */
static json_t *state_json(enum cluster_state state, const char *why)
{
    struct problems list = {0};
    struct buf summary = {0};
    json_t *o = json_object();
    if (state != CLUSTER_SOUND)
        remedy_add(problem_add(&list, state == CLUSTER_DOWN ? PROBLEM_OTHER_OUTAGE : PROBLEM_OTHER_FAULT, NULL, "%s",
                               why),
                   REMEDY_INSPECT, NULL, "`rgkvfs status` says more.");
    else if (strstr(why, " is full")) /* Only this warning is in the first line of a page. */
        problem_add(&list, PROBLEM_VOLUME_FULL, NULL, "%s", why);
    problems_to_json(&list, o);
    buf_printf(&summary, "%s: %s", cluster_state_word(state), why);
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

/* Before all nodes and the mount run release 0.8.0 there is no judgement, and `health` knows only some problems. Its
 * "degraded" means that files cannot be used. */
static json_t *state_from_health(const json_t *health)
{
    const char *why = json_string_value(json_array_get(json_object_get(health, "why"), 0));
    const json_t *lost = json_array_get(json_object_get(health, "lost"), 0);
    const char *addr = json_string_value(json_object_get(lost, "addr"));
    char text[2 * ADDR_BYTES_MAX];
    if (!bytes_eq(json_get_text(health, "health"), bytes_str("ok")))
        return state_json(CLUSTER_DOWN, why ? why : "a group has not answered yet");
    if (!addr)
        return state_json(CLUSTER_SOUND, "all groups answer (disks and firewalls are checked after the upgrade)");
    snprintf(text, sizeof text, "%s is silent", addr);
    return state_json(CLUSTER_DEGRADED, text);
}

/* An old mount passes on the page of a new controller, whose first line is the summary. NULL: the page is old. */
static json_t *state_from_page(const char *mount)
{
    struct buf text = {0};
    json_t *state = NULL;
    (void)reply_read(mount, "status", &text);
    char *line = buf_string(&text);
    line[strcspn(line, "\n")] = '\0';
    const char *colon = strstr(line, ": ");
    for (enum cluster_state s = CLUSTER_SOUND; colon && s <= CLUSTER_DOWN; s++)
        if (bytes_eq(bytes_of(line, (size_t)(colon - line)), bytes_str(cluster_state_word(s))))
            state = state_json(s, colon + 2);
    buf_release(&text);
    return state;
}

static json_t *read_state(const char *mount)
{
    struct buf text = {0};
    json_t *state = reply_read(mount, "json/state", &text) ? NULL : json_parse(buf_bytes(&text));
    buf_release(&text);
    if (state)
        return state;
    json_t *health = command_health_json(mount);
    if (!health)
        return state_json(CLUSTER_DOWN, errno == ENOTCONN ? "the process of the mount has ended: unmount it, and mount "
                                                            "it again"
                                                          : strerror(errno));
    if (bytes_eq(json_get_text(health, "health"), bytes_str("ok")))
        state = state_from_page(mount);
    if (!state)
        state = state_from_health(health);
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
    exit(command_check_report(state_json(CLUSTER_DOWN,
                                         "the process of the mount does not answer: it is stopped or hangs"),
                              in->json));
}
