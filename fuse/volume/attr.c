#include <unistd.h>

#include "fuse/core/call/stat.h"
#include "fuse/volume/mtime.h"
#include "fuse/volume/ops.h"
#include "fuse/volume/setid.h"

#define BLOCK_BYTES 4096

static struct stat stat_of(const struct volume_mount *vm, const struct volume_stat *file)
{
    bool is_root = file->ino == volume_root(vm->volume);
    return (struct stat){.st_ino = is_root ? vm->m->inodes.root->st_ino : kv_ino_shown(file->ino, vm->m->nshards),
                         .st_mode = attr_mode_here(vm->m, file->mode, file->security),
                         .st_nlink = file->links,
                         .st_uid = file->uid,
                         .st_gid = file->gid,
                         .st_size = (off_t)file->size,
                         .st_blksize = BLOCK_BYTES,
                         .st_blocks = (blkcnt_t)((file->allocated_bytes + 511) / 512),
                         .st_atim = timespec_of_ns(file->atime_ns),
                         .st_mtim = timespec_of_ns(file->mtime_ns),
                         .st_ctim = timespec_of_ns(file->ctime_ns)};
}

/* The kernel must not keep an estimate of `st_blocks`. */
static double attr_timeout_s(const struct volume_mount *vm, const struct volume_stat *file)
{
    return volume_allocation_is_exact(vm->volume, file) ? KEPT_FOR_EVER_S : 0;
}

struct fuse_entry_param entry_of_file(const struct volume_mount *vm, const struct volume_stat *file)
{
    uint64_t id = id_of_ino(vm, file->ino);
    return (struct fuse_entry_param){.ino = id,
                                     .generation = mount_generation_of(vm->m, id),
                                     .attr = stat_of(vm, file),
                                     .attr_timeout = attr_timeout_s(vm, file),
                                     .entry_timeout = KEPT_FOR_EVER_S};
}

/* The watches below `.ctrl` check their readers against these attributes. */
static void note_root(struct mount *m, const struct volume_stat *root)
{
    struct kv_attr *last = &m->inodes.root->last;
    last->mode = root->mode & ALLPERMS;
    last->uid = root->uid;
    last->gid = root->gid;
}

static void reply_attr(struct request *r, const struct volume_result *result)
{
    struct stat st = stat_of(r->vm, &result->file);
    if (result->file.ino == volume_root(r->vm->volume))
        note_root(r->call.m, &result->file);
    fuse_reply_attr(r->call.req, &st, attr_timeout_s(r->vm, &result->file));
    call_end(&r->call);
}

/* The root answers in every state, because the way to `.ctrl` leads through it. */
static void get_attributes(struct request *r, fuse_ino_t id, uint32_t flags, request_done *done)
{
    struct volume_result root = {.has_file = true};
    uint64_t ino = ino_of_id(r->vm, id);
    if (id == INODE_ROOT && volume_peek(r->vm->volume, ino, &root.file))
        done(r, &root);
    else
        request_run(r, &(struct volume_call){.op = VOLUME_GETATTR, .flags = flags, .ino = ino}, done);
}

/* With `fi`, an estimate of the block count suffices: the kernel passes an open file only if it needs the size for a
 * read or a seek, and never for fstat(2). */
void vol_getattr(fuse_req_t req, fuse_ino_t id, struct fuse_file_info *fi)
{
    get_attributes(request_begin(req, "getattr"), id, fi ? VOLUME_MAY_ESTIMATE : 0, reply_attr);
}

static void reply_executable(struct request *r, const struct volume_result *result)
{
    uint32_t mode = attr_mode_here(r->call.m, result->file.mode, result->file.security);
    call_reply_errno(&r->call, S_ISDIR(mode) || mode & 0111 ? 0 : EACCES);
}

/* The kernel sends ACCESS only if mount_kernel_checks_modes() is false, so the caller is root. Root may do everything
 * except run a file without an execute bit. */
void vol_access(fuse_req_t req, fuse_ino_t id, int mask)
{
    request_done *done = mask & X_OK ? reply_executable : request_reply_ok;
    get_attributes(request_begin(req, "access"), id, VOLUME_MAY_ESTIMATE, done);
}

static uint32_t fields_of(int to_set)
{
    return (to_set & FUSE_SET_ATTR_MODE ? KV_SET_MODE : 0) | (to_set & FUSE_SET_ATTR_UID ? KV_SET_UID : 0) |
           (to_set & FUSE_SET_ATTR_GID ? KV_SET_GID : 0) | (to_set & FUSE_SET_ATTR_SIZE ? VOLUME_SET_SIZE : 0) |
           (to_set & FUSE_SET_ATTR_ATIME ? KV_SET_ATIME : 0) | (to_set & FUSE_SET_ATTR_MTIME ? KV_SET_MTIME : 0);
}

static void set_nothing(struct request *r, struct volume_call *c)
{
    enum empty_setattr meaning = setid_empty_setattr(r->call.req, c->ino, &c->clear_mode);
    if (meaning == EMPTY_SETATTR_ANNOUNCES) {
        c->op = VOLUME_GETATTR;
        c->flags = VOLUME_MAY_ESTIMATE;
    }
    if (meaning == EMPTY_SETATTR_REFUSED)
        call_reply_errno(&r->call, EPERM);
    else
        request_run(r, c, reply_attr);
}

/* The kernel's own "now" is coarse, and so could lie before the time of an earlier write. */
void vol_setattr(fuse_req_t req, fuse_ino_t id, struct stat *attr, int to_set, struct fuse_file_info *fi)
{
    struct request *r = request_begin(req, "setattr");
    int64_t now_ns = mount_wall_ns();
    struct volume_call c = {.op = VOLUME_SETATTR,
                            .ino = ino_of_id(r->vm, id),
                            .set = fields_of(to_set),
                            .mode = attr->st_mode & ALLPERMS,
                            .uid = attr->st_uid,
                            .gid = attr->st_gid,
                            .size = (uint64_t)attr->st_size,
                            .atime_ns = to_set & FUSE_SET_ATTR_ATIME_NOW ? now_ns : ns_of_timespec(attr->st_atim),
                            .mtime_ns = to_set & FUSE_SET_ATTR_MTIME_NOW ? now_ns : ns_of_timespec(attr->st_mtim),
                            .now_ns = now_ns};
    if (!c.set) {
        set_nothing(r, &c);
        return;
    }
    c.clear_mode = setid_cleared_by_setattr(req, c.ino, c.set);
    mtime_run_setattr(r, &c, reply_attr);
}
