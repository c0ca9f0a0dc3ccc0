#include "fuse/plugin/docker/engine.h"

#include <inttypes.h>
#include <stdio.h>

#include "fuse/host/files.h"
#include "fuse/host/output.h"

#define LIMIT "timeout", "--foreground", "--kill-after=10", "120"
#define DOCKER "docker", "--host=unix:///run/docker.sock"
#define PODMAN "podman", "--remote=false"
#define COMMAND(e, ...)                                                                                                \
    ((e) == ENGINE_DOCKER ? PROGRAM_ARGV(LIMIT, DOCKER, __VA_ARGS__) : PROGRAM_ARGV(LIMIT, PODMAN, __VA_ARGS__))

/* In the state "start" dockerd takes no commands yet, so each request to the plug-in comes from dockerd itself. */
bool engine_is_starting(enum engine e)
{
    const char *unit = e == ENGINE_DOCKER ? "docker.service" : "podman-restart.service";
    return program_has_systemd() &&
           output_is(PROGRAM_ARGV("systemctl", "show", "--property=SubState", "--value", unit), "start");
}

/* `ids` has one container id per line. */
static json_t *inspect(enum engine e, char *ids)
{
    struct buf argv = {0}, text = {0};
    char *rest;
    for (const char *const *word = COMMAND(e, "container", "inspect"); *word; word++)
        buf_put(&argv, bytes_of(word, sizeof *word));
    for (char *id = strtok_r(ids, "\n", &rest); id; id = strtok_r(NULL, "\n", &rest))
        buf_put(&argv, bytes_of(&id, sizeof id));
    buf_put(&argv, bytes_of(&(char *){NULL}, sizeof(char *)));
    json_t *all = NULL;
    if (!output_read((const char *const *)argv.data, &text)) /* A limit may exceed Jansson's integers. */
        all = json_loadb((const char *)text.data, text.len, JSON_DECODE_INT_AS_REAL | JSON_ALLOW_NUL, NULL);
    buf_release(&argv);
    buf_release(&text);
    return all;
}

/* Checks files only: a connection to dockerd's socket would start dockerd, and an unused Podman may not work. */
static bool is_in_use(enum engine e)
{
    if (e == ENGINE_DOCKER)
        return file_exists("/run", "docker.pid");
    return file_exists("/run", "libpod") || file_exists("/run", "containers");
}

json_t *engine_containers(enum engine e)
{
    struct buf ids = {0};
    if (!is_in_use(e))
        return json_array();
    int status = output_read(COMMAND(e, "ps", "--all", "--quiet", "--no-trunc"), &ids);
    json_t *all = NULL;
    if (status == PROGRAM_NOT_RUN || (!status && !ids.len))
        all = json_array();
    else if (!status)
        all = inspect(e, buf_string(&ids));
    buf_release(&ids);
    return all;
}

bool engine_podman_events(uint64_t since_us, struct buf *out)
{
    char since[48];
    (void)snprintf(since, sizeof since, "--since=%" PRIu64 ".%06" PRIu64, since_us / 1000000, since_us % 1000000);
    return !output_read(PROGRAM_ARGV(LIMIT, PODMAN, "events", "--stream=false", since, "--filter=type=container",
                                     "--format", "{{.ID}} {{.Status}}"),
                        out);
}

/* Runs Podman in its own scope, or a restart of the plug-in would kill the container's monitor. The ordering is for the
 * shutdown: podman-restart.service stops the container, and then the plug-in gets its Unmount. */
bool engine_start(enum engine e, const char *id)
{
    if (e == ENGINE_DOCKER || !program_has_systemd())
        return !program_wait(program_start(PROGRAM_LOUD, COMMAND(e, "start", id)));
    return PROGRAM_RUN(PROGRAM_LOUD, "systemd-run", "--quiet", "--scope", "--collect",
                       "--description=Podman container that rgkvfs has started",
                       "--property=Before=podman-restart.service", "--property=After=rgkvfs-plugin.service", LIMIT,
                       PODMAN, "start", id);
}
