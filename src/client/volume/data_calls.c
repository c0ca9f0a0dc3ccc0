/* The calls on a file's attributes and data. */
#include "base/mutant.h"
#include "client/volume/allocation.h"
#include "client/volume/calls.h"
#include "kv/mode.h"

#define PREFETCH_UNIT_BYTES (512u << 10)
#define PREFETCH_AFTER_BYTES (128u << 10) /* Of sequential reads. The kernel's own readahead serves shorter runs. */
#define PREFETCH_BYTES_MAX (4u << 20)
#define PREFETCH_SHARE 8u /* All prefetching gets an eighth of the cache. */

static enum rgkv_err regular_only(const struct file *f)
{
    return file_is_regular(f) ? RGKV_OK : file_is_dir(f) ? RGKV_IS_DIR : RGKV_INVALID;
}

static enum rgkv_err range_check(const struct file *f, uint64_t offset, uint64_t len)
{
    enum rgkv_err err = regular_only(f);
    return err || (offset <= VALUE_BYTES_MAX && len <= VALUE_BYTES_MAX - offset) ? err : RGKV_TOO_LARGE;
}

enum rgkv_err call_getattr(struct volume *v, struct call *c)
{
    uint64_t allocated_bytes = 0;
    enum rgkv_err err = need_stat(v, c, c->file);
    if (err || (err = need_allocation(v, c, &allocated_bytes)))
        return err;
    call_give_stat(c, c->file);
    c->result.file.allocated_bytes = allocated_bytes;
    return RGKV_OK;
}

enum rgkv_err call_readlink(struct volume *v, struct call *c)
{
    enum rgkv_err err = S_ISLNK(c->file->stat.mode) ? need_target(v, c, c->file) : RGKV_INVALID;
    if (!err)
        c->result.data = bytes_str(c->file->target);
    return err;
}

enum rgkv_err call_sync(struct volume *v, struct call *c)
{
    bool syncs_all = file_is_dir(c->file) && !MUTANT(dir_sync_partial);
    if (file_is_regular(c->file) && c->file->serial > queue_stored(v->queue))
        queue_note_sync(v->queue, c->file->stat.ino, v->now_us);
    return need_stored(v, c, syncs_all ? queue_newest(v->queue) : MUTANT(sync_early) ? 0 : c->file->serial);
}

/* ---- reads ---- */

/* The kernel sends its readahead as several reads at once, which may overtake each other. */
static void note_read(struct contents *s, struct kv_span span)
{
    bool follows = span.from <= s->read_end + (s->run_bytes >= PREFETCH_AFTER_BYTES ? PREFETCH_UNIT_BYTES : 0) &&
                   span.from + MIN(s->run_bytes, PREFETCH_UNIT_BYTES) >= s->read_end;
    s->run_bytes = follows ? s->run_bytes + (span.to - span.from) : 0;
    s->read_end = follows ? MAX(s->read_end, span.to) : span.to;
}

static void prefetch(struct volume *v, struct file *f)
{
    const struct contents *s = &f->contents;
    uint64_t share = v->memory.limit_bytes / PREFETCH_SHARE;
    if (s->run_bytes < PREFETCH_AFTER_BYTES || v->memory.block_bytes + PREFETCH_UNIT_BYTES > share)
        return;
    uint64_t end = roundup(s->read_end + MIN(MIN(2 * s->run_bytes, PREFETCH_BYTES_MAX), share), PREFETCH_UNIT_BYTES);
    prefetch_blocks(v, f, (struct kv_span){s->read_end, MIN(end, MIN(s->settled_size, f->stat.size))});
}

/* Most reads are exactly one block, which then needs no copy. */
static struct bytes bytes_of_span(struct volume *v, struct file *f, struct kv_span span)
{
    mem_free(v->out_block);
    v->out_block = contents_take_block(&v->memory, f, span);
    if (v->out_block)
        return bytes_of(v->out_block, span.to - span.from);
    buf_clear(&v->out);
    contents_read(&v->memory, f, span, buf_grow(&v->out, span.to - span.from));
    return buf_bytes(&v->out);
}

enum rgkv_err call_read(struct volume *v, struct call *c)
{
    struct file *f = c->file;
    enum rgkv_err err = c->args.length > DATA_BYTES_MAX ? RGKV_INVALID : regular_only(f);
    if (err || c->args.offset >= f->stat.size || !c->args.length)
        return err;
    if (is_being_checked(v, f) && v->checked->args.op == VOLUME_CLONE) /* No edit would correct a block. */
        return RGKV_PENDING;
    struct kv_span span = {c->args.offset, MIN(c->args.offset + c->args.length, f->stat.size)};
    err = need_blocks(v, c, f, contents_needed(f, span));
    if (!c->waits) {
        note_read(&f->contents, span);
        prefetch(v, f);
    }
    if (err)
        return err;
    if (is_being_checked(v, f))
        return RGKV_PENDING;
    c->result.data = bytes_of_span(v, f, span);
    return RGKV_OK;
}

/* Only the store knows the holes. Its answer is that of a moment during the call. */
static enum rgkv_err find_extent(struct volume *v, struct call *c, struct kv_span *data, uint64_t *size)
{
    const struct kv_request q = {.op = KV_GET, .flags = KV_EXTENT, .offset = c->args.offset};
    enum rgkv_err err = need_answer(v, c, c->file->serial, &q);
    if (err)
        return err;
    struct reader r = reader_of(buf_bytes(&c->answer));
    data->from = read_le64(&r);
    data->to = read_le64(&r);
    *size = c->answer_attr.size;
    return r.ok ? RGKV_OK : RGKV_PROTOCOL;
}

enum rgkv_err call_seek(struct volume *v, struct call *c)
{
    const struct file *f = c->file;
    uint64_t offset = c->args.offset, size = f->stat.size;
    struct kv_span data = {offset, size};
    enum rgkv_err err = regular_only(f);
    if (!err && offset < size && (f->contents.holes_guessed || f->stat.allocated_bytes < size))
        err = find_extent(v, c, &data, &size);
    if (err)
        return err;
    if (offset >= size || (c->args.op == VOLUME_SEEK_DATA && data.from >= size))
        return RGKV_NO_DATA;
    c->result.number = c->args.op == VOLUME_SEEK_DATA ? data.from : data.from > offset ? offset : data.to;
    return RGKV_OK;
}

/* ---- changes ---- */

static uint32_t mode_after(const struct call *c, uint32_t set)
{
    const struct volume_stat *s = &c->file->stat;
    uint32_t mode = security_mode(s->mode, s->security) & ~(c->args.clear_mode & (S_ISUID | S_ISGID));
    return set & KV_SET_MODE ? (mode & S_IFMT) | (c->args.mode & ALLPERMS) : mode;
}

/* Commits the change with the attributes in `set`, and applies those and the new size. The caller applies the data. */
static enum rgkv_err commit_with_attrs(struct volume *v, struct call *c, struct change change, uint32_t set)
{
    const struct volume_call *args = &c->args;
    struct volume_stat *s = &c->file->stat;
    uint32_t mode = mode_after(c, set);
    change.ino = s->ino;
    change.set = set | (mode != security_mode(s->mode, s->security) ? KV_SET_MODE : 0);
    change.mode = change.set & KV_SET_MODE ? mode_in_batch(mode) : 0;
    change.uid = args->uid;
    change.gid = args->gid;
    change.atime_ns = args->atime_ns;
    change.mtime_ns = args->mtime_ns;
    enum rgkv_err err = change.kind == CHANGE_SETATTR ? RGKV_OK : need_hole_map(v, c, &change);
    if (err || (err = need_rights(v, c, &change)) || (err = call_commit(v, c, &change)))
        return err;
    if (change.kind != CHANGE_SETATTR)
        allocation_apply(&v->memory, c->file, &change);
    s->mode = change.set & KV_SET_MODE ? mode : s->mode;
    rights_follow(&v->memory, c->file, &change);
    s->uid = set & KV_SET_UID ? args->uid : s->uid;
    s->gid = set & KV_SET_GID ? args->gid : s->gid;
    s->atime_ns = set & KV_SET_ATIME ? args->atime_ns : s->atime_ns;
    s->mtime_ns = set & KV_SET_MTIME ? args->mtime_ns : change.kind == CHANGE_SETATTR ? s->mtime_ns : args->now_ns;
    call_stamp(v, c, c->file);
    return RGKV_OK;
}

static enum rgkv_err truncate_file(struct volume *v, struct call *c)
{
    struct file *f = c->file;
    uint64_t size = c->args.size;
    const struct kv_span zeros = {MIN(size, f->stat.size), UINT64_MAX};
    enum rgkv_err err = range_check(f, size, 0);
    if (!err)
        err =
            commit_with_attrs(v, c, (struct change){.kind = CHANGE_TRUNCATE, .offset = size}, c->args.set & KV_SET_ALL);
    if (err)
        return err;
    edit_add(&v->memory, f, c->serial, zeros, BYTES_EMPTY);
    return RGKV_OK;
}

enum rgkv_err call_setattr(struct volume *v, struct call *c)
{
    uint32_t set = c->args.set;
    if (set & KV_SET_MODE && S_ISLNK(c->file->stat.mode))
        return RGKV_NOT_PERMITTED;
    enum rgkv_err err = need_stat(v, c, c->file);
    if (!err)
        err = set & VOLUME_SET_SIZE
                  ? truncate_file(v, c)
                  : commit_with_attrs(v, c, (struct change){.kind = CHANGE_SETATTR}, set & KV_SET_ALL);
    if (!err)
        call_give_stat(c, c->file);
    return err;
}

static enum rgkv_err write_at(struct volume *v, struct call *c, uint64_t offset, struct bytes data)
{
    struct file *f = c->file;
    enum rgkv_err err =
        commit_with_attrs(v, c, (struct change){.kind = CHANGE_WRITE, .offset = offset, .data = data}, 0);
    if (err)
        return err;
    edit_add(&v->memory, f, c->serial, (struct kv_span){offset, offset + data.len}, data);
    return RGKV_OK;
}

enum rgkv_err call_write(struct volume *v, struct call *c)
{
    uint64_t offset = c->args.flags & VOLUME_APPEND ? c->file->stat.size : c->args.offset;
    struct bytes data = c->args.data;
    enum rgkv_err err = data.len > VOLUME_IO_BYTES_MAX ? RGKV_INVALID : range_check(c->file, offset, data.len);
    if (!err && data.len)
        err = write_at(v, c, offset, data);
    if (!err)
        call_give_stat(c, c->file);
    return err;
}

/* Without any flag the change has only times and modes. */
static struct change allocation(const struct volume_call *args)
{
    uint32_t flags =
        (args->flags & VOLUME_PUNCH ? CHANGE_PUNCHES : 0) | (args->flags & VOLUME_KEEP_SIZE ? 0 : CHANGE_GROWS);
    flags |= args->flags & VOLUME_RESERVE ? CHANGE_RESERVES : 0;
    if (!flags)
        return (struct change){.kind = CHANGE_ALLOCATE, .flags = CHANGE_GROWS};
    return (struct change){.kind = CHANGE_ALLOCATE, .flags = flags, .offset = args->offset, .length = args->length};
}

enum rgkv_err call_fallocate(struct volume *v, struct call *c)
{
    struct file *f = c->file;
    const struct change change = allocation(&c->args);
    enum rgkv_err err = c->args.length ? range_check(f, c->args.offset, c->args.length) : RGKV_INVALID;
    if (!err)
        err = commit_with_attrs(v, c, change, 0);
    if (err)
        return err;
    bool punches = change.flags & CHANGE_PUNCHES;
    uint64_t end = change.offset + change.length;
    edit_add(&v->memory, f, c->serial, (struct kv_span){punches ? change.offset : end, end}, BYTES_EMPTY);
    call_give_stat(c, f);
    return RGKV_OK;
}

/* A clone replaces the file's content in the cluster, and its bytes never pass through this client. Reads would find
 * the old content in memory, so the call waits for the file's edits and loads, and then drops its blocks and maps. */
enum rgkv_err call_clone(struct volume *v, struct call *c)
{
    struct file *f = c->file;
    const struct change change = {.kind = CHANGE_CLONE,
                                  .source = c->args.source,
                                  .data = c->args.data,
                                  .length = c->args.size};
    enum rgkv_err err = file_is_removed(f) ? RGKV_INVALID : range_check(f, 0, change.length);
    if (err)
        return err;
    if (c->stage == CALL_OPEN && (f->contents.edits || f->loads)) {
        queue_flush(v->queue, f->serial);
        return RGKV_PENDING;
    }
    if ((err = commit_with_attrs(v, c, change, c->args.set & KV_SET_ALL)))
        return err;
    blocks_drop(&v->memory, f);
    client_maps_drop(v->engine, f->stat.ino);
    f->contents.settled_size = change.length;
    call_give_stat(c, f);
    return RGKV_OK;
}
