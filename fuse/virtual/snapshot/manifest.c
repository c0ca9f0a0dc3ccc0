/* The manifest at the top of the backup's snapshot (host/manifest_file.h). The mount keeps the text of the last one.
 *
 * The manifest shows the sizes of private volumes, so only root and the user who mounted see the file. For other users
 * it is absent and not unreadable, because an unreadable file would fail a backup command that has switched users.
 * A stored file with the same name, which a restore by hand leaves behind, is hidden. */
#include "fuse/core/call/privacy.h"
#include "fuse/virtual/snapshot/internal.h"

#define MANIFEST_INO UINT64_MAX /* No stored file has this number. */

static bool is_backup_root(const struct snap_node *n) { return snap_is_of_backup(n) && snap_is_cluster_root(n); }

bool snap_names_manifest(const struct snap_node *dir, struct bytes name)
{
    return bytes_eq(name, bytes_str(MANIFEST_NAME)) && is_backup_root(dir);
}

bool snap_is_manifest(const struct snap_node *n) { return n->key.ino == MANIFEST_INO; }

bool snap_manifest_admits(const struct call *c)
{
    struct identity user = privacy_caller(c);
    bool admits = user.uid == c->m->uid || privacy_admits(&user);
    identity_release(&user);
    return admits;
}

/* Returns NULL unless the mount has the complete manifest of the call's snapshot. */
static const struct snap_manifest *manifest_of(const struct snap_call *c)
{
    const struct snap_manifest *f = &snapshots_of(c->call.m)->manifest;
    return f->shown_ns && f->snapshot == c->node->key.snapshot ? f : NULL;
}

/* The version and the time differ for each manifest, so that no tool takes the file for unchanged. */
bool snap_find_manifest(const struct snap_call *c, struct kv_attr *ret_a)
{
    const struct snap_manifest *f = manifest_of(c);
    if (!f || !is_backup_root(c->node))
        return false;
    *ret_a = (struct kv_attr){.type = KV_FILE,
                              .ino = MANIFEST_INO,
                              .version = f->snapshot,
                              .size = f->text.len,
                              .mode = 0400,
                              .uid = c->call.m->uid,
                              .gid = c->call.m->gid,
                              .atime_ns = f->shown_ns,
                              .mtime_ns = f->shown_ns,
                              .ctime_ns = f->shown_ns};
    return true;
}

void snap_manifest_read(struct snap_call *c, size_t size, off_t off)
{
    const struct snap_manifest *f = manifest_of(c);
    if (!f) {
        call_reply_errno(&c->call, ESTALE);
        return;
    }
    struct bytes rest = bytes_from(buf_bytes(&f->text), MIN((uint64_t)off, f->text.len));
    call_reply_data(&c->call, bytes_first(rest, MIN(size, rest.len)));
}

/* Adds a part to the manifest of the call's snapshot, and returns 0 or an errno. A complete manifest never changes. */
static int append(struct snap_call *c, struct bytes part, bool is_last)
{
    struct snap_manifest *f = &snapshots_of(c->call.m)->manifest;
    if (manifest_of(c))
        return EROFS;
    if (f->snapshot != c->node->key.snapshot) {
        buf_release(&f->text);
        *f = (struct snap_manifest){.snapshot = c->node->key.snapshot};
    }
    if (part.len > MANIFEST_BYTES_MAX - f->text.len)
        return EFBIG;
    buf_put(&f->text, part);
    if (is_last) {
        f->shown_ns = mount_wall_ns();
        snap_listing_release(&c->node->listing);
    }
    return 0;
}

/* Answers setxattr(2) for all nodes of snapshots. */
void snap_manifest_receive(fuse_req_t req, fuse_ino_t id, const char *name, const char *value, size_t size, int flags)
{
    bool is_last = !strcmp(name, MANIFEST_END_XATTR);
    if (!is_last && strcmp(name, MANIFEST_PART_XATTR) != 0) {
        fuse_reply_err(req, EROFS);
        return;
    }
    struct snap_call *c = snap_begin(req, id, NULL, "setxattr", sizeof *c);
    if (!c)
        return;
    bool is_allowed = is_backup_root(c->node) && snap_manifest_admits(&c->call);
    call_reply_errno(&c->call, is_allowed ? append(c, bytes_of(value, size), is_last) : EROFS);
}
