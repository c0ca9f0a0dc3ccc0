#include "fuse/core/call/carried.h"

#include "fuse/host/origin.h"
#include "kv/usage/names.h"

static const struct carried all[] = {
    {"trusted.rgkv.max", USAGE_MAX_XATTR, false},
    {"trusted.rgkv.snapshots", USAGE_SNAPSHOTS_XATTR, false},
    {"trusted.rgkv.origins", ORIGINS_XATTR, true},
};

const struct carried *carried_find(const char *name)
{
    for (size_t i = 0; i < ARRAY_LEN(all); i++)
        if (!strcmp(name, all[i].name))
            return &all[i];
    return NULL;
}

const struct carried *carried_at(size_t i) { return i < ARRAY_LEN(all) ? &all[i] : NULL; }

/* A restore through a mount of the directory itself keeps that directory, so it must not set the origins. The mounts of
 * containers have ctrl=none, and accept none of these attributes, even from a privileged container. */
bool carried_is_taken(const struct mount *m, const struct inode *n, const struct carried *k, struct bytes value)
{
    const struct inode *root = m->inodes.root;
    if (n->type != KV_DIR || bytes_eq(value, bytes_str(CARRIED_NONE)))
        return false;
    if (inode_is_top(root))
        return n != root && n->names && n->names->parent == root;
    return n == root && !k->is_origins && m->options->control == CONTROL_RW && !strchr(m->options->prefix, '/');
}
