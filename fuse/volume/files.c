/* An open file has no state of its own: the kernel's requests name the file, and its pages are always valid. */
#include <fcntl.h>
#include <unistd.h>

#include "fuse/core/call/statfs.h"
#include "fuse/volume/caches.h"
#include "fuse/volume/ops.h"
#include "fuse/volume/setid.h"

enum { FH_READS, FH_WRITES }; /* The kernel's file handle. */

void file_opened(struct request *r, uint64_t ino)
{
    r->fi.fh = (r->fi.flags & O_ACCMODE) == O_RDONLY ? FH_READS : FH_WRITES;
    r->fi.keep_cache = true;
    r->fi.noflush = true;
    volume_open(r->vm->volume, ino);
    if (r->fi.fh == FH_WRITES)
        writers_add(&r->vm->writers, ino, r->fi.flags);
}

/* The reply to an open, a write or a fallocate has no mode. */
static void report_cleared_bits(struct request *r)
{
    if (r->asked.clear_mode)
        caches_drop_attributes(r->vm, r->asked.ino);
}

static void reply_opened(struct request *r, const struct volume_result *result)
{
    report_cleared_bits(r);
    file_opened(r, r->asked.ino);
    fuse_reply_open(r->call.req, &r->fi);
    call_end(&r->call);
}

/* Each open asks the volume, so that it waits while the lease is unconfirmed, and fails after a loss (V9). */
void vol_open(fuse_req_t req, fuse_ino_t id, struct fuse_file_info *fi)
{
    struct request *r = request_begin(req, "open");
    struct volume_call c = {.op = VOLUME_GETATTR, .flags = VOLUME_MAY_ESTIMATE, .ino = id};
    if (fi->flags & O_TRUNC) {
        c = (struct volume_call){.op = VOLUME_SETATTR, .ino = id, .set = VOLUME_SET_SIZE};
        c.clear_mode = setid_cleared_by_setattr(req, id, c.set);
    }
    r->fi = *fi;
    request_run(r, &c, reply_opened);
}

void vol_release(fuse_req_t req, fuse_ino_t id, struct fuse_file_info *fi)
{
    struct volume_mount *vm = volume_mount_of(req);
    if (fi->fh == FH_WRITES) {
        writers_remove(&vm->writers, id, fi->flags);
        volume_writer_closed(vm->volume, id);
    }
    volume_close(vm->volume, id);
    fuse_reply_err(req, 0);
}

void vol_read(fuse_req_t req, fuse_ino_t id, size_t size, off_t off, struct fuse_file_info *fi)
{
    struct request *r = request_begin(req, "read");
    r->call.m->stats.reads++;
    r->call.m->stats.read_bytes += size;
    request_run(r, &(struct volume_call){.op = VOLUME_READ, .ino = id, .offset = (uint64_t)off, .length = size},
                request_reply_data);
}

static void reply_written(struct request *r, const struct volume_result *result)
{
    r->call.m->stats.writes++;
    r->call.m->stats.write_bytes += r->size;
    report_cleared_bits(r);
    call_reply_write(&r->call, r->size);
}

/* The kernel finds the offset of an append. It follows a write for O_SYNC by an FSYNC, unless that write is direct and
 * asynchronous. */
void vol_write(fuse_req_t req, fuse_ino_t id, const char *data, size_t size, off_t off, struct fuse_file_info *fi)
{
    struct request *r = request_begin(req, "write");
    struct volume_call c = {.op = VOLUME_WRITE,
                            .flags = fi->flags & O_DSYNC && fi->flags & O_DIRECT ? VOLUME_DURABLE : 0,
                            .ino = id,
                            .offset = (uint64_t)off,
                            .data = bytes_of(data, size),
                            .clear_mode = setid_cleared_by_write(req, id)};
    c.flags |= fi->writepage ? VOLUME_WRITE_BACK : 0;
    r->size = size;
    request_run(r, &c, reply_written);
}

static void reply_allocated(struct request *r, const struct volume_result *result)
{
    report_cleared_bits(r);
    request_reply_ok(r, result);
}

void vol_fallocate(fuse_req_t req, fuse_ino_t id, int mode, off_t off, off_t len, struct fuse_file_info *fi)
{
    const int zeroing = FALLOC_FL_PUNCH_HOLE | FALLOC_FL_ZERO_RANGE;
    struct request *r = request_begin(req, "fallocate");
    struct volume_call c = {.op = VOLUME_FALLOCATE, .ino = id, .offset = (uint64_t)off, .length = (uint64_t)len};
    c.flags = (mode & zeroing ? VOLUME_PUNCH : 0) | (mode & FALLOC_FL_KEEP_SIZE ? VOLUME_KEEP_SIZE : 0);
    c.flags |= mode & FALLOC_FL_PUNCH_HOLE ? 0 : VOLUME_RESERVE;
    c.clear_mode = setid_cleared_by_fallocate(req, id);
    if (mode & ~(zeroing | FALLOC_FL_KEEP_SIZE))
        call_reply_errno(&r->call, EOPNOTSUPP);
    else
        request_run(r, &c, reply_allocated);
}

static void reply_position(struct request *r, const struct volume_result *result)
{
    fuse_reply_lseek(r->call.req, (off_t)result->number);
    call_end(&r->call);
}

static void seek_failed(struct request *r, const struct volume_result *result)
{
    if (result->err == RGKV_NO_DATA)
        call_reply_errno(&r->call, ENXIO);
    else
        request_reply_error(r, result);
}

/* The kernel handles all but SEEK_DATA and SEEK_HOLE itself. A negative offset lies beyond every end. */
void vol_lseek(fuse_req_t req, fuse_ino_t id, off_t off, int whence, struct fuse_file_info *fi)
{
    struct request *r = request_begin(req, "lseek");
    enum volume_op op = whence == SEEK_DATA ? VOLUME_SEEK_DATA : VOLUME_SEEK_HOLE;
    r->failed = seek_failed;
    request_run(r, &(struct volume_call){.op = op, .ino = id, .offset = (uint64_t)off}, reply_position);
}

static bool flush_deletions(struct mount *m) { return volume_flush_deletions(m->volume->volume, mount_boot_us()); }

void vol_statfs(fuse_req_t req, fuse_ino_t id) { statfs_serve(volume_mount_of(req)->m, req, NULL, flush_deletions); }

void vol_fsync(fuse_req_t req, fuse_ino_t id, int datasync, struct fuse_file_info *fi)
{
    struct request *r = request_begin(req, "fsync");
    request_run(r, &(struct volume_call){.op = VOLUME_SYNC, .ino = ino_of_id(r->vm, id)}, request_reply_ok);
}
