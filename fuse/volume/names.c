#include <fcntl.h>
#include <stdio.h>

#include "fuse/virtual/snapshot/snapshot.h"
#include "fuse/volume/ops.h"

static void reply_entry(struct request *r, const struct volume_result *result)
{
    struct fuse_entry_param entry = entry_of_file(r->vm, &result->file);
    fuse_reply_entry(r->call.req, &entry);
    call_end(&r->call);
}

/* ---- lookup ---- */

static bool names_snapshots(const struct request *r)
{
    const char *snapdir = r->call.m->options->snapdir;
    return r->asked.ino == volume_root(r->vm->volume) && bytes_eq(r->asked.name, bytes_str(snapdir));
}

static void lookup_failed(struct request *r, const struct volume_result *result)
{
    if (result->err != RGKV_NOT_FOUND) {
        request_reply_error(r, result);
    } else if (names_snapshots(r)) {
        snap_reply_entrance(&r->call, SNAP_IN_ROOT);
    } else { /* The node id 0 lets the kernel keep the absent name. */
        fuse_reply_entry(r->call.req, &(struct fuse_entry_param){.entry_timeout = KEPT_FOR_EVER_S});
        call_end(&r->call);
    }
}

/* mkdir(2) and O_EXCL make the kernel look up a name that it has. If that fails, as after timeout=, the kernel detaches
 * all that is mounted on the name or below it. So such a lookup does not wait for the lease, just as stat(2). */
static bool confirm_held_name(struct request *r, uint64_t dir, struct bytes name)
{
    struct volume *v = r->vm->volume;
    struct volume_result result = {0};
    if (volume_status(v, mount_boot_us()).state != VOLUME_UNCONFIRMED || !volume_peek_held(v, dir, name, &result.file))
        return false;
    volume_hold(v, result.file.ino);
    reply_entry(r, &result);
    return true;
}

void vol_lookup(fuse_req_t req, fuse_ino_t id, const char *name)
{
    struct request *r = request_begin(req, "lookup");
    const struct volume_call c = {.op = VOLUME_LOOKUP, .ino = ino_of_id(r->vm, id), .name = bytes_str(name)};
    r->failed = lookup_failed;
    if (!confirm_held_name(r, c.ino, c.name))
        request_run(r, &c, reply_entry);
}

/* ---- changes ---- */

/* Runs `c` for this name in the directory `id`. */
static void change_name(struct request *r, fuse_ino_t id, const char *name, struct volume_call c, request_done *done)
{
    const struct fuse_ctx *who = fuse_req_ctx(r->call.req);
    c.ino = ino_of_id(r->vm, id);
    c.name = bytes_str(name);
    c.umask = who->umask;
    c.uid = who->uid;
    c.gid = who->gid;
    if (is_control_name(r->vm, id, name))
        call_reply_errno(&r->call, EPERM);
    else
        request_run(r, &c, done);
}

void vol_mknod(fuse_req_t req, fuse_ino_t id, const char *name, mode_t mode, dev_t rdev)
{
    struct volume_call c = {.op = VOLUME_CREATE, .mode = mode};
    change_name(request_begin(req, "mknod"), id, name, c, reply_entry);
}

void vol_mkdir(fuse_req_t req, fuse_ino_t id, const char *name, mode_t mode)
{
    struct volume_call c = {.op = VOLUME_CREATE, .mode = S_IFDIR | (mode & ALLPERMS)};
    change_name(request_begin(req, "mkdir"), id, name, c, reply_entry);
}

void vol_symlink(fuse_req_t req, const char *target, fuse_ino_t id, const char *name)
{
    struct volume_call c = {.op = VOLUME_CREATE, .mode = S_IFLNK | ACCESSPERMS, .data = bytes_str(target)};
    change_name(request_begin(req, "symlink"), id, name, c, reply_entry);
}

static void reply_created(struct request *r, const struct volume_result *result)
{
    struct fuse_entry_param entry = entry_of_file(r->vm, &result->file);
    file_opened(r, result->file.ino);
    fuse_reply_create(r->call.req, &entry, &r->fi);
    call_end(&r->call);
}

/* session.c turns the kernel's TMPFILE into this call. */
void vol_create(fuse_req_t req, fuse_ino_t id, const char *name, mode_t mode, struct fuse_file_info *fi)
{
    bool nameless = (fi->flags & O_TMPFILE) == O_TMPFILE;
    struct volume_call c = {.op = nameless ? VOLUME_TMPFILE : VOLUME_CREATE, .mode = S_IFREG | (mode & ALLPERMS)};
    struct request *r = request_begin(req, "create");
    r->fi = *fi;
    change_name(r, id, nameless ? "" : name, c, reply_created);
}

void vol_link(fuse_req_t req, fuse_ino_t id, fuse_ino_t id2, const char *name)
{
    struct request *r = request_begin(req, "link");
    struct volume_call c = {.op = VOLUME_LINK,
                            .ino = ino_of_id(r->vm, id),
                            .dir2 = ino_of_id(r->vm, id2),
                            .name2 = bytes_str(name)};
    if (is_control_name(r->vm, id2, name))
        call_reply_errno(&r->call, EPERM);
    else
        request_run(r, &c, reply_entry);
}

void vol_unlink(fuse_req_t req, fuse_ino_t id, const char *name)
{
    change_name(request_begin(req, "unlink"), id, name, (struct volume_call){.op = VOLUME_UNLINK}, request_reply_ok);
}

void vol_rmdir(fuse_req_t req, fuse_ino_t id, const char *name)
{
    change_name(request_begin(req, "rmdir"), id, name, (struct volume_call){.op = VOLUME_RMDIR}, request_reply_ok);
}

void vol_rename(fuse_req_t req, fuse_ino_t id, const char *name, fuse_ino_t id2, const char *name2, unsigned flags)
{
    struct request *r = request_begin(req, "rename");
    struct volume_call c = {.op = VOLUME_RENAME, .dir2 = ino_of_id(r->vm, id2), .name2 = bytes_str(name2)};
    c.flags = (flags & RENAME_NOREPLACE ? VOLUME_NOREPLACE : 0) | (flags & RENAME_EXCHANGE ? VOLUME_EXCHANGE : 0);
    if (flags & ~(unsigned)(RENAME_NOREPLACE | RENAME_EXCHANGE))
        call_reply_errno(&r->call, EINVAL);
    else if (is_control_name(r->vm, id2, name2))
        call_reply_errno(&r->call, EPERM);
    else
        change_name(r, id, name, c, request_reply_ok);
}

/* ---- readlink ---- */

void vol_readlink(fuse_req_t req, fuse_ino_t id)
{
    struct request *r = request_begin(req, "readlink");
    request_run(r, &(struct volume_call){.op = VOLUME_READLINK, .ino = ino_of_id(r->vm, id)}, request_reply_data);
}
