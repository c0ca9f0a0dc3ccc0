#include "fuse/cli/command/watch_route.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include "base/quote.h"

/* ---- finding ---- */

struct walk {
    struct route *route;
    char real[PATH_MAX]; /* The names that are resolved. Empty for the root directory. */
    char rest[PATH_MAX]; /* The names that are left. */
};

static bool means_missing(int number) { return number == ENOENT || number == ENOTDIR || number == ESTALE; }

/* Returns 0 or an errno. */
static int join(char out[static PATH_MAX], const char *first, const char *second)
{
    char joined[PATH_MAX];
    if ((size_t)snprintf(joined, PATH_MAX, "%s%s", first, second) >= PATH_MAX)
        return ENAMETOOLONG;
    memcpy(out, joined, strlen(joined) + 1);
    return 0;
}

static int add_stop(struct route *r, const char *real)
{
    char version[PATH_MAX];
    struct stop stop = {};
    int number = lstat(real, &stop.st) ? errno : mount_path_split(real, &stop.place);
    if (number || (number = join(version, stop.place.mount, "/.ctrl/version")))
        return number;
    stop.has_watch = !access(version, F_OK);
    if (!stop.has_watch && !means_missing(errno) && errno != EACCES)
        return errno;
    r->stops = mem_realloc(r->stops, (r->n_stops + 1) * sizeof stop);
    r->stops[r->n_stops++] = stop;
    return 0;
}

static int follow_link(struct walk *w, const char *link)
{
    char target[PATH_MAX] = "";
    if (readlink(link, target, sizeof target - 1) < 0)
        return errno == EINVAL ? ESTALE : errno;
    if (*target == '/')
        *w->real = '\0';
    w->route->is_link |= !*w->rest;
    int number = add_stop(w->route, link);
    return number ? number : join(w->rest, target, w->rest);
}

/* Resolves the first name of w->rest, or sets `missing` and leaves that name there. */
static int step(struct walk *w)
{
    char name[PATH_MAX], next[PATH_MAX];
    struct statx st;
    const char *first = w->rest + strspn(w->rest, "/"), *rest = first + strcspn(first, "/");
    (void)snprintf(name, sizeof name, "/%.*s", (int)(rest - first), first);
    if (!strcmp(name, "/..") && *w->real)
        *strrchr(w->real, '/') = '\0';
    if (!strcmp(name, "/") || !strcmp(name, "/.") || !strcmp(name, "/.."))
        return join(w->rest, rest, "");
    if (join(next, w->real, name))
        return ENAMETOOLONG;
    if (statx(AT_FDCWD, next, AT_SYMLINK_NOFOLLOW | AT_STATX_FORCE_SYNC, STATX_TYPE, &st)) {
        w->route->missing = errno == ENOENT ? ENOENT : 0;
        return w->route->missing ? 0 : errno;
    }
    bool is_link = S_ISLNK(st.stx_mode);
    if (is_link ? w->route->n_stops + 1 == ROUTE_STOPS_MAX : *rest && !S_ISDIR(st.stx_mode)) {
        w->route->missing = is_link ? ELOOP : ENOTDIR;
        return 0;
    }
    memmove(w->rest, rest, strlen(rest) + 1);
    return is_link ? follow_link(w, next) : join(w->real, next, "");
}

/* Sets r->awaited to the route's end plus the unresolved names in `rest`. It stops before "..", because the meaning of
 * later names depends on what will be created. */
static int note_awaited(struct route *r, char *rest)
{
    int number = 0;
    r->awaited = route_end(r)->place;
    for (char *name; !number && (name = strsep(&rest, "/")) && strcmp(name, "..") != 0;)
        if (*name && strcmp(name, ".") != 0)
            number = mount_path_append(&r->awaited, name);
    return number;
}

static int walk(struct route *r)
{
    struct walk w = {.route = r};
    int number = join(w.rest, r->path, "");
    r->n_stops = 0;
    r->missing = 0;
    r->is_link = false;
    while (!number && *w.rest && !r->missing)
        number = step(&w);
    if (!number)
        number = add_stop(r, *w.real ? w.real : "/");
    return number || !r->missing ? number : note_awaited(r, w.rest);
}

/* Sets r->path. */
static int make_absolute(struct route *r, const char *path)
{
    struct stat here, named;
    if (!*path)
        return ENOENT;
    if (*path != '/') {
        if (!getcwd(r->path, PATH_MAX - 1) || stat(".", &here) || stat(r->path, &named))
            return errno;
        r->is_outdated = here.st_ino != named.st_ino;
        r->path[strlen(r->path)] = '/';
    }
    return join(r->path, r->path, path);
}

int route_find(const char *path, struct route **ret_route)
{
    struct route *r = mem_zalloc(sizeof *r);
    int number = make_absolute(r, path);
    if (!number)
        for (unsigned tries = 16; means_missing(number = walk(r)) && tries; tries--)
            continue; /* A name has gone during the walk. */
    if (number)
        route_free(r);
    else
        *ret_route = r;
    return number == ESTALE ? ENOENT : number;
}

void route_free(struct route *r)
{
    if (r)
        mem_free(r->stops);
    mem_free(r);
}

/* ---- questions ---- */

const struct stop *route_first_watched(const struct route *r)
{
    ARRAY_FOR_EACH(const struct stop, s, r->stops, r->n_stops)
        if (s->has_watch)
            return s;
    return NULL;
}

const char *route_shown_path(const struct route *r)
{
    const struct stop *first = route_first_watched(r);
    if (first && !route_end(r)->has_watch)
        return first->place.inner;
    return r->missing ? r->awaited.inner : route_end(r)->place.inner;
}

static bool place_equals(const struct mount_path *a, const struct mount_path *b)
{
    return !strcmp(a->mount, b->mount) && !strcmp(a->inner, b->inner);
}

/* A directory is watched by its inode, and anything else by its name. */
static bool stop_equals(const struct stop *a, const struct stop *b)
{
    bool has_dir = S_ISDIR(a->st.st_mode) || S_ISDIR(b->st.st_mode);
    return place_equals(&a->place, &b->place) && (!has_dir || a->st.st_ino == b->st.st_ino);
}

bool route_end_equals(const struct route *a, const struct route *b) { return stop_equals(route_end(a), route_end(b)); }

bool route_equals(const struct route *a, const struct route *b)
{
    if (a->n_stops != b->n_stops || !a->missing != !b->missing)
        return false;
    for (unsigned i = 0; i + 1 < a->n_stops; i++)
        if (!stop_equals(&a->stops[i], &b->stops[i]))
            return false;
    if (!a->missing)
        return route_end_equals(a, b);
    bool is_deeper = strlen(route_end(b)->place.inner) > strlen(route_end(a)->place.inner);
    return place_equals(&a->awaited, &b->awaited) && (is_deeper || route_end_equals(a, b));
}

bool route_shares_shard(const struct route *r, unsigned stop)
{
    const struct mount_path *a = &r->stops[stop].place, *b = &route_end(r)->place;
    size_t len = strcspn(a->inner, "/");
    return !strcmp(a->mount, b->mount) && len == strcspn(b->inner, "/") && !strncmp(a->inner, b->inner, len);
}

static bool is_at_or_below(struct bytes path, struct bytes dir)
{
    return bytes_starts(path, dir) && (path.len == dir.len || path.data[dir.len] == '/');
}

enum route_relation route_relation_of(const struct route *r, struct bytes quoted_paths)
{
    struct bytes awaited = bytes_str(r->awaited.inner), end = bytes_str(route_end(r)->place.inner);
    enum route_relation relation = RELATION_NONE;
    struct buf path = {0};
    for (; quote_take_name(&quoted_paths, &path); buf_clear(&path)) {
        struct bytes p = buf_bytes(&path);
        enum route_relation own = is_at_or_below(p, awaited)   ? RELATION_AWAITED
                                  : bytes_eq(p, end)           ? RELATION_WATCHED
                                  : is_at_or_below(awaited, p) ? RELATION_ON_THE_WAY
                                                               : RELATION_NONE;
        relation = MAX(relation, own);
    }
    buf_release(&path);
    return relation;
}
