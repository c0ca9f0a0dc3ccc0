#include "fuse/cli/frame/cluster_mount.h"

#include <stdlib.h>
#include <unistd.h>

#include "base/quote.h"
#include "fuse/cli/frame/find_mount.h"
#include "fuse/cli/frame/mount_origin.h"
#include "fuse/cli/frame/reply.h"
#include "fuse/host/mount_table.h"
#include "fuse/plugin/attach/binds.h"

struct choice {
    char path[PATH_MAX]; /* "": no mount is chosen yet. */
    struct mount_origin origin;
    unsigned rank;
};

static bool is_usable(const struct mount_entry *e)
{
    if (!e->rgkvfs || e->is_stale || binds_is_of_plugin(e))
        return false;
    int number = reply_probe(e->path, "version");
    return number != ENOENT && number != EACCES;
}

/* Returns a higher number for a better mount. Only root and its owner may send commands through a mount, and only if
 * its control files are writable. A mount with a prefix adds the problems of that directory to the cluster's state. */
static unsigned rank_of(const struct mount_entry *e, const struct mount_origin *o, bool needs_all_files)
{
    return 8u * (needs_all_files && !o->has_prefix) + 4u * (e->owner == geteuid()) + 2u * !o->is_read_only +
           !o->has_prefix;
}

static bool is_same_key(const char *a, const char *b)
{
    char real_a[PATH_MAX], real_b[PATH_MAX];
    return !strcmp(a, b) || (realpath(a, real_a) && realpath(b, real_b) && !strcmp(real_a, real_b));
}

/* Lets the mount compete with the choice so far. Returns false and the cause if the two are not known to be equal. */
static bool consider(const struct mount_entry *e, bool needs_all_files, struct choice *c, struct buf *cause)
{
    struct mount_origin o;
    if (mount_origin_read(e->path, &o, cause))
        return false;
    if (!o.cluster) {
        quote_name(cause, bytes_str(e->path));
        buf_printf(cause, " does not name its cluster");
        return false;
    }
    if (c->path[0] && (o.cluster != c->origin.cluster || !is_same_key(o.key, c->origin.key))) {
        buf_printf(cause, "they have different %s", o.cluster != c->origin.cluster ? "clusters" : "key files");
        return false;
    }
    unsigned rank = rank_of(e, &o, needs_all_files);
    if (!c->path[0] || rank > c->rank) {
        *c = (struct choice){.origin = o, .rank = rank};
        memcpy(c->path, e->path, strlen(e->path) + 1);
    }
    return true;
}

static bool choose_among_equals(struct choice *c, bool needs_all_files, struct buf *cause)
{
    struct mount_table table = mount_table_open();
    bool are_equal = true;
    for (struct mount_entry e; are_equal && mount_table_next(&table, &e);)
        are_equal = !is_usable(&e) || consider(&e, needs_all_files, c, cause);
    mount_table_close(&table);
    if (are_equal && needs_all_files && c->origin.has_prefix)
        buf_printf(cause, "each of them shows only one directory");
    return c->path[0] && !cause->len;
}

bool cluster_mount_find(char ret_path[static PATH_MAX], bool needs_all_files, struct buf *why)
{
    struct choice c = {0};
    struct buf cause = {0};
    if (command_mount_find(ret_path, true, why))
        return true;
    bool is_inside = command_mount_covers("any"); /* Inside a mount, no other mount may be chosen. */
    bool found = !is_inside && choose_among_equals(&c, needs_all_files, &cause);
    if (found) {
        memcpy(ret_path, c.path, sizeof c.path);
        buf_clear(why);
    } else if (cause.len) {
        buf_printf(why, "; %s", buf_string(&cause));
    }
    buf_release(&cause);
    return found;
}
