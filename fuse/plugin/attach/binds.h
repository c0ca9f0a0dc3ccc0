/* Decides which entries of a mount table show that its namespace uses a volume. Pure.
 *
 * A volume's mount appears in many namespaces that do not use it: systemd copies the host's mounts for each sandboxed
 * service, and an engine for each container that binds / or /run. Such a copy keeps the end of its path. An engine puts
 * a volume at a path of the container's choice. */
#ifndef RGKV_FUSE_PLUGIN_ATTACH_BINDS_H
#define RGKV_FUSE_PLUGIN_ATTACH_BINDS_H

#include "base/bytes.h"
#include "fuse/host/mount_table.h"

struct bind {
    char *path, *source;
};

struct binds { /* {0} is empty. */
    struct bind *all;
    size_t n, cap;
};

bool binds_is_of_plugin(const struct mount_entry *e); /* True if the source is NAME@RANDOM, as the plug-in sets it. */
/* Adds the table's mounts of the plug-in, except those in a bind of LOCAL_MOUNTS_DIR, and closes the table. */
void binds_read(struct binds *b, struct mount_table table);
void binds_release(struct binds *b);
/* Returns the source of the topmost mount in `b` at that path, borrowed; or NULL. */
const char *binds_source_at(const struct binds *b, const char *path);
/* True if the host has bound the volume somewhere besides its mount point. */
bool binds_has_further(const struct binds *host, const char *source);
/* True if `seen`, a mount in another namespace, is a real use: it is not just a copy of one of the host's mounts. */
bool binds_is_use(const struct binds *host, const struct bind *seen);

#endif
