#include "fuse/plugin/docker/resume.h"

#include <unistd.h>

#include "fuse/plugin/attach/settings.h"
#include "fuse/plugin/attach/slot.h"
#include "fuse/plugin/attach/wanted.h"
#include "fuse/plugin/docker/due.h"
#include "fuse/plugin/docker/engine.h"
#include "loop/clock.h"

#define ASK_US 3000000u
#define FREE_S 3u             /* A restart of the owner's container frees the volume for a moment. */
#define RECORDED_US 20000000u /* An engine records its failure within this time after wanted_note(). */
#define CHECK_S 2u
#define BUSY_CHECKS_MAX 10u  /* After so many checks, ask the engines whether a container still waits. */
#define FRUITLESS_PAUSE_S 8u /* After a round that started nothing: the engines' commands are costly. */

struct round {
    struct cluster cluster;
    json_t *names; /* The wanted volumes. */
    json_t *busy;  /* A set: the wanted volumes that were unavailable at the last check. */
    json_t *kept;  /* A set: the volumes for which a container still waits. */
    bool has_started, is_incomplete;
};

bool resume_is_available(const char *name, const struct registry_entry *e)
{
    struct slot s;
    slot_init(&s, name);
    if (e->dir.mark.source.id)
        return false;
    return e->shared || !e->dir.owner.token || e->dir.owner.expired || slot_supervisor(&s);
}

static bool is_available(struct round *r, const char *name)
{
    struct registry_entry e;
    struct buf unused = {0};
    if (!spec_name_is_valid(name) || json_object_get(r->busy, name))
        return false;
    enum rgkv_err err = registry_find(&r->cluster, name, &e, &unused);
    buf_release(&unused);
    if (registry_is_absent(err))
        wanted_drop(name, UINT64_MAX);
    return !err && resume_is_available(name, &e);
}

/* `volume` is a wanted volume of the container itself (`is_own`), or of a container that it depends on. */
static bool is_due(struct round *r, enum engine e, const json_t *container, const char *volume, bool is_own)
{
    struct buf events = {0};
    if (!spec_name_is_valid(volume) || !due_is_down(container))
        return false;
    const struct wanted w = wanted_of(volume);
    if (!w.since_us)
        return false;
    if (e == ENGINE_DOCKER)
        return due_in_docker(container, is_own);
    bool is_known = engine_podman_events(w.since_us, &events);
    bool due = is_known && due_in_podman(container, buf_bytes(&events), w.by_podman_restart);
    r->is_incomplete |= !is_known;
    buf_release(&events);
    return due;
}

static bool start(struct round *r, enum engine e, const json_t *container)
{
    const char *name = json_get_string(container, "Name");
    bool runs = engine_start(e, json_get_string(container, "Id"));
    local_log(runs ? "the container %s has waited for a volume, and runs now" : "the container %s does not start",
              name + (*name == '/'));
    r->has_started |= runs;
    return runs;
}

/* Notes all the container's volumes as wanted, so that a refusal of any of them ends with DUE_PROMISE. */
static bool start_if_available(struct round *r, enum engine e, const json_t *container, const json_t *volumes)
{
    json_t *volume;
    size_t i;
    json_array_foreach(volumes, i, volume)
        if (!is_available(r, json_string_value(volume)))
            return false;
    json_array_foreach(volumes, i, volume)
        if (!wanted_of(json_string_value(volume)).since_us)
            wanted_note(json_string_value(volume), false);
    return start(r, e, container);
}

static void start_dependents(struct round *r, enum engine e, const json_t *all, const json_t *needed,
                             const char *volume)
{
    json_t *container;
    size_t i;
    json_array_foreach(all, i, container) {
        json_t *volumes = due_volumes(container);
        if (due_needs(container, needed) && is_due(r, e, container, volume, false))
            (void)start_if_available(r, e, container, volumes);
        json_decref(volumes);
    }
}

static void resume(struct round *r, enum engine e, const json_t *all, const json_t *container)
{
    json_t *volumes = due_volumes(container), *volume;
    const char *cause = NULL;
    size_t i;
    json_array_foreach(volumes, i, volume)
        if (!cause && is_due(r, e, container, json_string_value(volume), true))
            cause = json_string_value(volume);
    if (cause && start_if_available(r, e, container, volumes))
        start_dependents(r, e, all, container, cause);
    else if (cause || due_is_restarting(container))
        json_array_foreach(volumes, i, volume)
            json_put(r->kept, json_string_value(volume), json_true());
    json_decref(volumes);
}

static void resume_in(struct round *r, enum engine e)
{
    json_t *all = engine_is_starting(e) ? NULL : engine_containers(e), *container;
    size_t i;
    r->is_incomplete |= !all;
    json_array_foreach(all, i, container)
        resume(r, e, all, container);
    json_decref(all);
}

static bool has_available(struct round *r)
{
    json_t *name;
    size_t i;
    json_decref(r->names);
    r->names = local_list(LOCAL_WANTED_DIR);
    json_object_clear(r->busy);
    json_array_foreach(r->names, i, name)
        if (!is_available(r, json_string_value(name)))
            json_put(r->busy, json_string_value(name), json_true());
    return json_object_size(r->busy) < json_array_size(r->names);
}

static void resume_all(struct round *r)
{
    json_t *name;
    size_t i;
    for (unsigned n = 1; !has_available(r) && n < BUSY_CHECKS_MAX; n++)
        (void)sleep(CHECK_S);
    (void)sleep(FREE_S);
    uint64_t began_us = clock_now_us();
    resume_in(r, ENGINE_DOCKER);
    resume_in(r, ENGINE_PODMAN);
    json_array_foreach(r->names, i, name)
        if (!r->is_incomplete && !json_object_get(r->kept, json_string_value(name)))
            wanted_drop(json_string_value(name), began_us - MIN(began_us, RECORDED_US));
    if (!r->has_started)
        (void)sleep(FRUITLESS_PAUSE_S);
}

void resume_containers(void)
{
    struct round r = {.names = local_list(LOCAL_WANTED_DIR), .busy = json_object(), .kept = json_object()};
    struct buf unused = {0};
    if (json_array_size(r.names) && !settings_connect(&r.cluster, ASK_US, &unused))
        resume_all(&r);
    cluster_close(&r.cluster);
    json_decref(r.names);
    json_decref(r.busy);
    json_decref(r.kept);
    buf_release(&unused);
}
