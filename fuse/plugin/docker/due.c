#include "fuse/plugin/docker/due.h"

static const json_t *state_of(const json_t *container) { return json_object_get(container, "State"); }
static const json_t *host_config_of(const json_t *container) { return json_object_get(container, "HostConfig"); }

static bool has_status(const json_t *container, const char *status)
{
    return !strcmp(json_get_string(state_of(container), "Status"), status);
}

static bool has_policy(const json_t *container, const char *policy)
{
    return !strcmp(json_get_string(json_object_get(host_config_of(container), "RestartPolicy"), "Name"), policy);
}

json_t *due_volumes(const json_t *container)
{
    json_t *names = json_array(), *mount;
    size_t i;
    json_array_foreach(json_object_get(container, "Mounts"), i, mount)
        if (!strcmp(json_get_string(mount, "Driver"), "rgkvfs"))
            json_add(names, json_string(json_get_string(mount, "Name")));
    return names;
}

bool due_is_down(const json_t *container)
{
    return (has_policy(container, "always") || has_policy(container, "unless-stopped") ||
            has_policy(container, "on-failure")) &&
           (has_status(container, "exited") || has_status(container, "created") || has_status(container, "stopped"));
}

bool due_is_restarting(const json_t *container) { return has_status(container, "restarting"); }

bool due_needs(const json_t *container, const json_t *other)
{
    const char *id = json_get_string(other, "Id"), *name = json_get_string(other, "Name");
    const char *kind = "container:", *network = json_get_string(host_config_of(container), "NetworkMode");
    json_t *dependency;
    size_t i;
    json_array_foreach(json_object_get(container, "Dependencies"), i, dependency)
        if (json_equal(dependency, json_object_get(other, "Id")))
            return true;
    if (!text_starts(network, kind))
        return false;
    return !strcmp(network + strlen(kind), id) || !strcmp(network + strlen(kind), name + (*name == '/'));
}

/* Docker records why the last start has failed, and clears that when a start succeeds. */
bool due_in_docker(const json_t *container, bool for_volume)
{
    const char *error = json_get_string(state_of(container), "Error");
    return due_is_down(container) && (for_volume ? strstr(error, DUE_PROMISE) != NULL : *error != '\0');
}

static bool is_one_of(struct bytes word, const char *const *words)
{
    while (*words && !bytes_eq(word, bytes_str(*words)))
        words++;
    return *words != NULL;
}

/* Podman 4 records no error, and Podman 5 none for a restart by the policy. But such a restart is an event, which
 * "start" follows if it succeeds. And podman-restart.service tries each container that has the policy "always". */
bool due_in_podman(const json_t *container, struct bytes events, bool by_podman_restart)
{
    static const char *const settling[] = {"create", "start", "stop", "kill", NULL};
    bool is_due = by_podman_restart && has_policy(container, "always");
    while (events.len) {
        struct bytes status = bytes_take_field(&events, '\n'), id = bytes_take_field(&status, ' ');
        if (!bytes_eq(id, json_get_text(container, "Id")))
            continue;
        is_due = bytes_eq(status, bytes_str("restart")) || (is_due && !is_one_of(status, settling));
    }
    return is_due && due_is_down(container) && !json_is_true(json_object_get(state_of(container), "StoppedByUser"));
}
