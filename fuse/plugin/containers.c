#include "fuse/plugin/containers.h"

#include <dirent.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/pidfd.h>
#include <unistd.h>

#include "fuse/caller/procfs.h"
#include "fuse/plugin/binds.h"

#define KILL_ROUNDS_MAX 100u
#define KILL_PAUSE_US 50000u

static struct mount_table table_of(pid_t pid)
{
    char path[48];
    (void)snprintf(path, sizeof path, "/proc/%d/mountinfo", pid);
    return (struct mount_table){.file = fopen(path, "re")};
}

/* The host's table is read before and after the other one, so that a copy of a mount that comes or goes meanwhile is
 * recognised. Otherwise a service of the host could be killed. */
static json_t *sources_of(pid_t pid)
{
    struct binds host = {0}, seen = {0};
    json_t *sources = json_object();
    binds_read(&host, mount_table_open());
    binds_read(&seen, table_of(pid));
    if (seen.n)
        binds_read(&host, mount_table_open());
    ARRAY_FOR_EACH(const struct bind, b, seen.all, seen.n)
        if (binds_is_use(&host, b))
            json_object_set_new(sources, b->source, json_true());
    binds_release(&host);
    binds_release(&seen);
    return sources;
}

/* The first mount of a table has an id that no other namespace has. `tables` keeps the result for each such mount, so
 * that a table is read once for all of its processes. The result is borrowed, and NULL if the process has ended. */
static json_t *cached_sources_of(pid_t pid, json_t *tables)
{
    struct mount_table table = table_of(pid);
    struct mount_entry first;
    char key[PATH_MAX + 16];
    bool alive = mount_table_next(&table, &first);
    mount_table_close(&table);
    if (!alive)
        return NULL;
    (void)snprintf(key, sizeof key, "%d %s", first.id, first.path);
    json_t *sources = json_object_get(tables, key);
    if (sources)
        return sources;
    sources = sources_of(pid);
    table = table_of(pid); /* The result counts for the others only if the process has lived until now. */
    int id = first.id;
    if (mount_table_next(&table, &first) && first.id == id)
        json_object_set_nocheck(tables, key, sources);
    mount_table_close(&table);
    json_decref(sources);
    return json_object_get(tables, key);
}

/* False: /proc cannot tell. */
static bool for_each_process(void (*visit)(void *arg, pid_t pid, json_t *sources), void *arg)
{
    DIR *all = procfs_is_usable() ? opendir("/proc") : NULL;
    if (!all)
        return false;
    json_t *tables = json_object();
    for (const struct dirent *d; (d = readdir(all));) {
        pid_t pid = (pid_t)strtol(d->d_name, NULL, 10);
        json_t *sources = pid > 0 ? cached_sources_of(pid, tables) : NULL;
        if (sources)
            visit(arg, pid, sources);
    }
    json_decref(tables);
    closedir(all);
    return true;
}

static void collect(void *all, pid_t pid, json_t *sources) { json_object_update(all, sources); }

json_t *containers_sources(void)
{
    json_t *all = json_object();
    if (for_each_process(collect, all))
        return all;
    json_decref(all);
    return NULL;
}

bool containers_use(const char *source)
{
    json_t *all = containers_sources();
    bool used = !all || json_object_get(all, source);
    json_decref(all);
    return used;
}

struct round {
    const char *source;
    unsigned n_killed;
};

/* The table is read again behind a pidfd, because the number may have passed to another process. */
static void kill_if_user(void *arg, pid_t pid, json_t *sources)
{
    struct round *r = arg;
    int process = json_object_get(sources, r->source) ? pidfd_open(pid, 0) : -1;
    if (process < 0)
        return;
    json_t *again = sources_of(pid);
    if (json_object_get(again, r->source) && !pidfd_send_signal(process, SIGKILL, NULL, 0))
        r->n_killed++;
    json_decref(again);
    close(process);
}

/* A further round finds the children that were forked meanwhile. */
unsigned containers_kill(const char *source)
{
    unsigned most = 0;
    for (unsigned i = 0; i < KILL_ROUNDS_MAX; i++) {
        struct round r = {.source = source};
        if (!for_each_process(kill_if_user, &r) || !r.n_killed)
            break;
        most = MAX(most, r.n_killed);
        (void)usleep(KILL_PAUSE_US);
    }
    return most;
}
