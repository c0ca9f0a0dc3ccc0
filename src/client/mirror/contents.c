/* The data and the holes of regular files. */
#include "client/mirror/tasks.h"

#define BLOCK_BYTES 4096u /* A difference is written in whole blocks. */

/* ---- requests and calls ---- */

static void stat_target(struct task *t)
{
    t->source.base = t->reply.attr.base;
    task_read_target(t, (struct kv_request){.op = KV_STAT}, t->contents.then);
}

/* Reads the `base` (rows/attr.h) of source and target, if `worth_it` is set and both are the same inode. */
static void ask_bases(struct task *t, bool worth_it, step *then)
{
    t->contents.then = then;
    if (worth_it && is_same_file(t))
        task_read_source(t, (struct kv_request){.op = KV_STAT}, stat_target);
    else
        then(t);
}

/* Valid right after ask_bases(). True if the target is the source's inode, with at most appends since the snapshot. */
static bool has_only_grown(const struct task *t) { return t->source.base && t->source.base == t->reply.attr.base; }

static void ask_extent(struct task *t, step *then)
{
    task_read_source(t, (struct kv_request){.op = KV_GET, .flags = KV_EXTENT, .offset = t->contents.at}, then);
}

/* False: the task has failed. */
static bool take_extent(struct task *t)
{
    struct contents *c = &t->contents;
    struct reader r = reader_of(buf_bytes(&t->reply.data));
    c->source.from = read_le64(&r);
    c->source.to = read_le64(&r);
    if (r.ok && c->at <= c->source.from && c->source.from <= c->source.to && c->at < c->source.to)
        return true;
    task_fail(t, RGKV_PROTOCOL);
    return false;
}

static void seek(struct task *t, enum volume_op op, step *then)
{
    task_try(t, (struct volume_call){.op = op, .offset = t->contents.at}, then);
}

/* Gives the result of seek(), or UINT64_MAX at the end of the file. False: the task has failed. */
static bool take_seek(struct task *t, uint64_t *ret_offset)
{
    *ret_offset = t->reply.err ? UINT64_MAX : t->reply.number;
    if (!t->reply.err || t->reply.err == RGKV_NO_DATA)
        return true;
    task_fail(t, t->reply.err);
    return false;
}

static void resize(struct task *t, uint64_t size, step *then)
{
    task_must(t, (struct volume_call){.op = VOLUME_SETATTR, .set = VOLUME_SET_SIZE, .size = size}, then);
}

/* ---- shrinking ---- */

static step next_hole;

/* Frees the target's data in the source's hole that begins at `at`. A target that ends within the hole is truncated,
 * because punching would leave its last chunk allocated. */
static void clear_hole(struct task *t)
{
    struct contents *c = &t->contents;
    const struct kv_span hole = {c->at, c->source.from};
    uint64_t data;
    if (!take_seek(t, &data))
        return;
    c->at = c->source.to;
    if (hole.from == hole.to || (data >= hole.to && !c->punches_all))
        next_hole(t);
    else if (hole.to >= task_stat(t).size)
        resize(t, hole.from, next_hole);
    else
        task_must(t,
                  (struct volume_call){.op = VOLUME_FALLOCATE,
                                       .flags = VOLUME_PUNCH | VOLUME_KEEP_SIZE,
                                       .offset = hole.from,
                                       .length = hole.to - hole.from},
                  next_hole);
}

static void found_hole(struct task *t)
{
    if (take_extent(t))
        seek(t, VOLUME_SEEK_DATA, clear_hole);
}

/* SEEK_DATA misses ranges reserved by fallocate. So if the target still has more bytes allocated than the source, a
 * second round punches every hole of the source. */
static void check_allocation(struct task *t)
{
    t->contents.punches_all = true;
    t->contents.at = 0;
    if (kv_attr_allocated(&t->reply.attr) > kv_attr_allocated(&t->source))
        next_hole(t);
    else
        t->contents.cleared(t);
}

static void ask_allocation(struct task *t)
{
    task_read_target(t, (struct kv_request){.op = KV_STAT}, check_allocation);
}

static void next_hole(struct task *t)
{
    if (t->source.hole_bytes && t->contents.at < task_stat(t).size)
        ask_extent(t, found_hole);
    else if (t->source.hole_bytes && !t->contents.punches_all)
        task_must(t, (struct volume_call){.op = VOLUME_SYNC}, ask_allocation);
    else
        t->contents.cleared(t);
}

/* Truncates the target. That changes its base, so this step first notes whether the file has only grown, as a log does.
 * The fill could no longer see that such a file needs no copying. A truncation to the present size frees a range that
 * is reserved beyond the end. That truncation is skipped if the base is unchanged: fallocate changes the base, too, so
 * the snapshot had the same range. */
static void cut(struct task *t)
{
    uint64_t size = task_stat(t).size;
    t->contents.cleared = task_end;
    if (has_only_grown(t))
        pair_get(t)->same_data = true;
    if (size > t->source.size || (t->contents.reserves && !has_only_grown(t)))
        resize(t, MIN(size, t->source.size), next_hole);
    else
        next_hole(t);
}

void contents_shrink(struct task *t) { ask_bases(t, t->source.size >= LARGE_FILE_BYTES || t->contents.reserves, cut); }

/* ---- copying ---- */

static step next_piece, copy;

/* Returns true if the last read has failed. The first DAMAGED error truncates the target and restarts the copy. Any
 * other error, or a second DAMAGED, fails the task.
 *
 * Damage in the target is a reason to roll back, so it must not stop the rollback: an empty target is not read for a
 * comparison. A read of the source can also fail on the target's damage, because the target's rows are stored between
 * the source's chunks. So the second attempt reads one chunk at a time. */
static bool handle_failed_read(struct task *t)
{
    if (t->reply.err == RGKV_DAMAGED && !t->contents.met_damage) {
        t->contents.met_damage = true;
        resize(t, 0, copy);
        return true;
    }
    if (t->reply.err)
        task_fail(t, t->reply.err);
    return t->reply.err;
}

static void finish(struct task *t)
{
    if (task_stat(t).size != t->source.size)
        resize(t, t->source.size, attrs_restore);
    else
        attrs_restore(t);
}

/* Checks the allocation again after the copy. The prune's check misses a reserved hole if the target lacked the same
 * amount of data elsewhere. */
static void copied(struct task *t)
{
    t->contents.cleared = finish;
    if (t->source.hole_bytes && t->contents.old_size)
        task_must(t, (struct volume_call){.op = VOLUME_SYNC}, ask_allocation);
    else
        finish(t);
}

/* Returns the end of the run of equal blocks (or, without `equal`, of differing blocks) that begins at `from`. */
static size_t run_end(const struct contents *c, size_t from, bool equal)
{
    for (size_t len; from < c->piece.len; from += len) {
        len = MIN(BLOCK_BYTES, c->piece.len - from);
        if (equal != (from + len <= c->old.len && !memcmp(c->piece.data + from, c->old.data + from, len)))
            break;
    }
    return from;
}

static void write_next_run(struct task *t)
{
    struct contents *c = &t->contents;
    size_t from = run_end(c, c->piece_done, true);
    c->piece_done = run_end(c, from, false);
    if (from < c->piece_done) {
        const struct bytes run = bytes_of(c->piece.data + from, c->piece_done - from);
        task_must(t, (struct volume_call){.op = VOLUME_WRITE, .offset = c->at + from, .data = run}, write_next_run);
        return;
    }
    c->at += c->piece.len;
    task_count(t, c->piece.len);
    next_piece(t);
}

static void take_reply(struct task *t, struct buf *to)
{
    const struct buf spare = *to;
    *to = t->reply.data;
    t->reply.data = spare;
}

static void compare_piece(struct task *t)
{
    if (handle_failed_read(t))
        return;
    take_reply(t, &t->contents.old);
    write_next_run(t);
}

static uint64_t piece_bytes(const struct contents *c)
{
    uint64_t max_bytes = c->met_damage ? VALUE_CHUNK_BYTES - c->at % VALUE_CHUNK_BYTES : VOLUME_IO_BYTES_MAX;
    return MIN(MIN(c->source.to, c->target_to) - c->at, max_bytes);
}

static void got_piece(struct task *t)
{
    struct contents *c = &t->contents;
    if (handle_failed_read(t))
        return;
    take_reply(t, &c->piece);
    buf_clear(&c->old);
    c->piece_done = 0;
    if (c->piece.len != piece_bytes(c))
        task_fail(t, RGKV_PROTOCOL);
    else if (c->compares)
        task_try(t, (struct volume_call){.op = VOLUME_READ, .offset = c->at, .length = c->piece.len}, compare_piece);
    else
        write_next_run(t);
}

static void ask_piece(struct task *t)
{
    const struct kv_request q = {.op = KV_GET, .offset = t->contents.at, .length = piece_bytes(&t->contents)};
    task_read_source(t, q, got_piece);
    t->may_fail = true;
}

static void found_target_data(struct task *t)
{
    if (take_seek(t, &t->contents.target_to))
        next_piece(t);
}

/* A hole in the target is written without comparing: it reads like allocated zeros, but lacks their space. */
static void found_target_hole(struct task *t)
{
    struct contents *c = &t->contents;
    if (!take_seek(t, &c->target_to))
        return;
    c->compares = c->target_to > c->at;
    if (c->compares)
        next_piece(t);
    else
        seek(t, VOLUME_SEEK_DATA, found_target_data);
}

static void found_source_data(struct task *t)
{
    if (!take_extent(t))
        return;
    t->contents.at = t->contents.source.from;
    next_piece(t);
}

static void next_piece(struct task *t)
{
    struct contents *c = &t->contents;
    if (c->at >= c->old_size) {
        c->target_to = UINT64_MAX;
        c->compares = false;
    }
    if (c->at >= t->source.size)
        copied(t);
    else if (c->at >= c->source.to)
        ask_extent(t, found_source_data);
    else if (c->at >= c->target_to)
        seek(t, VOLUME_SEEK_HOLE, found_target_hole);
    else
        ask_piece(t);
}

static void copy(struct task *t)
{
    t->contents.at = 0;
    t->contents.old_size = task_stat(t).size;
    t->contents.source.to = t->source.hole_bytes ? 0 : t->source.size;
    next_piece(t);
}

/* A refused clone has changed nothing, so fall back to copying. A persistent error then fails the copy. */
static void cloned(struct task *t)
{
    if (t->reply.err)
        copy(t);
    else
        attrs_restore(t);
}

static void clone_or_copy(struct task *t)
{
    const struct kv_attr *a = &t->source;
    struct buf *key = &t->contents.piece;
    struct bytes start, path;
    task_source_address(t, &start, &path);
    if (kv_attr_allocated(a) < LARGE_FILE_BYTES || start.len + 1 + path.len > KEY_BYTES_MAX) {
        copy(t);
        return;
    }
    buf_set(key, start);
    buf_put_u8(key, '/');
    buf_put(key, path);
    const struct change_source source = {t->m->source.fs_snapshot, {a->ino, a->version}};
    task_try(t, (struct volume_call){.op = VOLUME_CLONE, .source = source, .data = buf_bytes(key), .size = a->size},
             cloned);
}

static void restore_unless_equal(struct task *t)
{
    const struct pair *p = pair_find(t);
    if (has_only_grown(t) || (p && p->same_data))
        finish(t);
    else
        clone_or_copy(t);
}

void contents_restore(struct task *t)
{
    ask_bases(t, t->target.size == t->source.size && t->source.size > BLOCK_BYTES, restore_unless_equal);
}
