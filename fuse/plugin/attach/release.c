#include "fuse/plugin/attach/release.h"

#include <unistd.h>

#include "fuse/host/files.h"
#include "fuse/plugin/attach/binds.h"
#include "fuse/plugin/attach/containers.h"
#include "fuse/plugin/attach/shared.h"
#include "fuse/plugin/attach/supervisor.h"
#include "fuse/plugin/attach/users.h"
#include "loop/clock.h"

#define DETACH_US 3000000u /* With shared_end() it stays below the 5 s that Podman has by default. */
#define BUSY_AGAIN_US 100000u
#define IDLE_US 60000000u

/* `used` is the result of containers_sources(). */
static bool is_seen_in_use(const struct slot *s, const json_t *used)
{
    char source[NAME_MAX + 1];
    struct binds host = {0};
    if (!slot_source(s, source))
        return false;
    binds_read(&host, mount_table_open());
    bool in_use = json_object_get(used, source) || binds_has_further(&host, source);
    binds_release(&host);
    return in_use;
}

static bool release_if_unused(const struct slot *s, uint64_t until_us)
{
    json_t *used = containers_sources();
    bool released = !is_seen_in_use(s, used) && supervisor_release(s, users_of(s).engine_runs, until_us);
    json_decref(used);
    return released;
}

/* For a slot without a supervisor. */
static void finish(struct slot *s)
{
    supervisor_clear_up_after(s);
    shared_end(s);
    slot_discard(s);
}

/* The last process of a container may outlive the engine's request by a moment. */
void release_user(const char *name, const char *id)
{
    struct slot s;
    uint64_t until_us = clock_now_us() + DETACH_US;
    if (!slot_try_lock(&s, name, until_us))
        return;
    bool unused = users_remove(&s, id);
    while (unused && !release_if_unused(&s, until_us) && clock_now_us() < until_us)
        (void)usleep(BUSY_AGAIN_US);
    if (slot_await_end(&s, unused ? until_us : 0))
        finish(&s);
    slot_unlock(&s);
}

void release_settle(const char *name)
{
    struct slot s;
    uint64_t until_us = clock_now_us() + DETACH_US;
    if (slot_try_lock(&s, name, until_us) && slot_await_end(&s, slot_is_mounted(&s) ? 0 : until_us))
        finish(&s);
    slot_unlock(&s);
}

static void release_if_idle(const struct slot *s, const json_t *used)
{
    struct users users = users_of(s);
    bool is_due = !users.any || clock_now_us() >= users.used_us + IDLE_US, was_mounted = slot_is_mounted(s);
    if (is_seen_in_use(s, used) || (is_due && !release_if_unused(s, clock_now_us() + DETACH_US)))
        users_note_use(s);
    else if (is_due && was_mounted)
        local_log("no container uses the volume %s, so it is released", s->name);
}

/* Adds the names in `dir` that have no slot. */
static void add_others(json_t *names, const char *dir)
{
    json_t *all = local_list(dir), *name;
    size_t i;
    json_array_foreach(all, i, name)
        if (!file_exists(LOCAL_SLOTS_DIR, json_string_value(name)))
            json_array_append(names, name);
    json_decref(all);
}

void release_unused(void)
{
    json_t *names = local_list(LOCAL_SLOTS_DIR), *name;
    json_t *used = json_array_size(names) ? containers_sources() : NULL;
    size_t i;
    add_others(names, LOCAL_SHARES_DIR);
    /* Podman would give a container a directory that a script has made in place of a mount. */
    add_others(names, LOCAL_MOUNTS_DIR);
    json_array_foreach(names, i, name) {
        struct slot s;
        if (!slot_name_is_valid(json_string_value(name)) || !slot_try_lock(&s, json_string_value(name), 0))
            continue;
        if (slot_supervisor(&s))
            release_if_idle(&s, used);
        else
            finish(&s);
        slot_unlock(&s);
    }
    json_decref(names);
    json_decref(used);
}
