#include "fuse/plugin/attach/binds.h"

#include "fuse/host/local.h"

#define LAYER_ID_DIGITS 64u

bool binds_is_of_plugin(const struct mount_entry *e)
{
    const char *at = strchr(e->source, '@');
    return e->rgkvfs && !e->owner && at && strlen(at + 1) == 8 && strspn(at + 1, "0123456789abcdef") == 8;
}

/* True if a container has bound the directory of all mount points to the parent of `path`. */
static bool is_in_bound_directory(const json_t *bound, const char *path)
{
    const char *last = strrchr(path, '/');
    return last && json_object_getn(bound, path, (size_t)(last - path));
}

void binds_read(struct binds *b, struct mount_table table)
{
    json_t *bound = json_object();
    for (struct mount_entry e; mount_table_next(&table, &e);) {
        const char *root_name = strrchr(e.root, '/');
        if (root_name && !strcmp(root_name, strrchr(LOCAL_MOUNTS_DIR, '/')) && strcmp(e.path, LOCAL_MOUNTS_DIR) != 0)
            json_object_set_new_nocheck(bound, e.path, json_true());
        if (!binds_is_of_plugin(&e) || is_in_bound_directory(bound, e.path))
            continue;
        ARRAY_RESERVE_ONE(b->all, b->n, b->cap);
        b->all[b->n++] = (struct bind){.path = mem_strdup(e.path), .source = mem_strdup(e.source)};
    }
    json_decref(bound);
    mount_table_close(&table);
}

void binds_release(struct binds *b)
{
    ARRAY_FOR_EACH(struct bind, each, b->all, b->n) {
        mem_free(each->path);
        mem_free(each->source);
    }
    mem_free(b->all);
    *b = (struct binds){0};
}

const char *binds_source_at(const struct binds *b, const char *path)
{
    for (size_t i = b->n; i--;)
        if (!strcmp(b->all[i].path, path))
            return b->all[i].source;
    return NULL;
}

/* The last two names, with their slashes. */
static const char *tail_of(const char *path)
{
    const char *last = strrchr(path, '/'), *before = last ? memrchr(path, '/', (size_t)(last - path)) : NULL;
    return before ? before : path;
}

/* This needs no table of the host, which may have unmounted the volume already. */
static bool is_mount_point(const struct bind *b)
{
    const char *tail = tail_of(b->path), *dir = strrchr(LOCAL_MOUNTS_DIR, '/');
    return text_starts(tail, dir) && tail[strlen(dir)] == '/';
}

bool binds_has_further(const struct binds *host, const char *source)
{
    ARRAY_FOR_EACH(const struct bind, b, host->all, host->n)
        if (!strcmp(b->source, source) && !is_mount_point(b))
            return true;
    return false;
}

/* During `docker cp` the host has a container's volumes below the container's root, whose path has a long ID. */
static bool is_below_container_root(const char *host_path, const char *seen_path)
{
    size_t n_host = strlen(host_path), n_seen = strlen(seen_path);
    if (n_host <= n_seen || strcmp(host_path + n_host - n_seen, seen_path) != 0)
        return false;
    for (size_t i = 0; i < n_host - n_seen; i++)
        if (host_path[i] == '/' && strspn(host_path + i + 1, "0123456789abcdef") == LAYER_ID_DIGITS)
            return i + LAYER_ID_DIGITS < n_host - n_seen;
    return false;
}

static bool is_copy(const struct bind *host, const struct bind *seen)
{
    return !strcmp(tail_of(host->path), tail_of(seen->path)) && !is_below_container_root(host->path, seen->path);
}

bool binds_is_use(const struct binds *host, const struct bind *seen)
{
    ARRAY_FOR_EACH(const struct bind, b, host->all, host->n)
        if (!strcmp(b->source, seen->source) && is_copy(b, seen))
            return false;
    return !is_mount_point(seen);
}
