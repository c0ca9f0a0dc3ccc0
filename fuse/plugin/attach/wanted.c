#include "fuse/plugin/attach/wanted.h"

#include <fcntl.h>
#include <sys/file.h>
#include <unistd.h>

#include "fuse/catalog/spec.h"
#include "loop/clock.h"

#define EARLIER_US 5000000u /* The engine may have reacted to the end of a container before the note. */

struct wanted wanted_of(const char *name)
{
    json_t *file = local_read(LOCAL_WANTED_DIR, name);
    const struct wanted w = {json_get_count(file, "since_us"), json_get_count(file, "noted_us"),
                             json_is_true(json_object_get(file, "by_podman_restart"))};
    json_decref(file);
    return w;
}

static int lock_directory(void)
{
    int dir = open(LOCAL_WANTED_DIR, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (dir >= 0)
        (void)flock(dir, LOCK_EX);
    return dir;
}

void wanted_note(const char *name, bool by_podman_restart)
{
    struct buf why = {0};
    int dir = spec_name_is_valid(name) ? lock_directory() : -1; /* Skips a writer's slot: only pods use it. */
    if (dir < 0)
        return;
    const struct wanted old = wanted_of(name);
    uint64_t since_us = old.since_us;
    if (!since_us || by_podman_restart)
        since_us = clock_wall_us() - (by_podman_restart ? 0 : EARLIER_US);
    json_t *file = json_pack("{so so sb}", "since_us", json_count(since_us), "noted_us", json_count(clock_now_us()),
                             "by_podman_restart", by_podman_restart || old.by_podman_restart);
    if (local_write(LOCAL_WANTED_DIR, name, file, &why))
        local_log("%s", buf_string(&why));
    buf_release(&why);
    close(dir);
}

void wanted_drop(const char *name, uint64_t before_us)
{
    int dir = lock_directory();
    if (dir < 0)
        return;
    if (wanted_of(name).noted_us < before_us)
        (void)unlinkat(dir, name, 0);
    close(dir);
}
