/* The route of a path: the symbolic links that it passes, and where it ends. `rgkvfs watch` watches each of these
 * stops. The route of a missing path ends at the last directory that exists. */
#ifndef RGKV_FUSE_COMMAND_WATCH_ROUTE_H
#define RGKV_FUSE_COMMAND_WATCH_ROUTE_H

#include <sys/stat.h>

#include "base/bytes.h"
#include "fuse/cli/frame/mount_path.h"

#define ROUTE_STOPS_MAX 41u /* Linux follows 40 links. */

struct stop {
    struct mount_path place;
    struct stat st;
    bool has_watch; /* It is in a mount that has .ctrl/watch. */
};

struct route {
    char path[PATH_MAX];       /* Absolute, with its links. */
    int missing;               /* 0, or why the path leads nowhere: ENOENT, ENOTDIR or ELOOP. */
    struct mount_path awaited; /* If `missing`: the end's path plus the unresolved names. */
    bool is_link;              /* The last name of the path is a symbolic link. */
    bool is_outdated;          /* The path was relative, and the kernel still has the directory's old name. */
    unsigned n_stops;          /* The links, and then the end. */
    struct stop *stops;
};

/* Resolves `path` into a new route. Returns 0 or an errno, and has no time limit of its own. */
MUST_USE int route_find(const char *path, struct route **ret_route);
void route_free(struct route *r); /* NULL is fine. */

static inline const struct stop *route_end(const struct route *r) { return &r->stops[r->n_stops - 1]; }
const struct stop *route_first_watched(const struct route *r); /* Or NULL. */
const char *route_shown_path(const struct route *r);           /* For the line `ready`. */
/* True if the watches of one route serve the other, too. Two missing paths may end at different directories. */
bool route_equals(const struct route *a, const struct route *b);
bool route_end_equals(const struct route *a, const struct route *b);
/* True if the stop is in the same top-level directory as the end, so that their revisions can be compared. */
bool route_shares_shard(const struct route *r, unsigned stop);

/* How the paths in a watch line relate to the missing path. "One" below means one of the line's paths. */
enum route_relation {
    RELATION_NONE,
    RELATION_ON_THE_WAY, /* One is a name between the end and the awaited path. */
    RELATION_AWAITED,    /* One is the awaited path, or lies below it. */
    RELATION_WATCHED,    /* One is the end itself. */
};
enum route_relation route_relation_of(const struct route *r, struct bytes quoted_paths);

#endif
