/* Segment files: their names, their creation, the space reserved in them.
 *
 * A segment is made under a temporary name with all that it begins with, synced, renamed, and its directory synced. So a file
 * with a segment's name always has a whole header, and what is wrong with one is damage, never an interrupted creation.
 * A reused file takes the same steps; its path in the spares' directory serves as the temporary name. */
#include "store/wal/internal.h"

#include "base/mutant.h"

static const char *wal_path(const struct wal *w, const char *name, struct buf *out)
{
    buf_clear(out);
    buf_printf(out, "%s/%s", w->dir, name);
    return buf_string(out);
}

const char *wal_segment_path(const struct wal *w, uint64_t number, struct buf *out)
{
    return wal_file_path(w->dir, number, out);
}

void wal_segments_push(struct wal *w, const struct wal_segment *s)
{
    ARRAY_RESERVE_ONE(w->segments, w->n_segments, w->cap_segments);
    w->segments[w->n_segments++] = *s;
    wal_bytes_add(w, s->bytes);
    w->slack_bytes += s->slack_bytes;
}

void wal_bytes_add(struct wal *w, uint64_t bytes) { __atomic_fetch_add(&w->bytes, bytes, __ATOMIC_RELAXED); }

uint64_t wal_slack_bytes(const struct wal *w) { return w->slack_bytes; }

void wal_reduce_slack(struct wal *w, struct wal_segment *s, uint64_t bytes_max)
{
    uint64_t bytes = MIN(s->slack_bytes, bytes_max);
    s->slack_bytes -= bytes;
    w->slack_bytes -= bytes;
    wal_spares_reduce_slack(w->spares, bytes);
}

static void truncate_older(struct wal *w, const struct wal_segment *s)
{
    struct buf path = {0};
    struct vfs_file *f;
    if (w->vfs->ops->open(w->vfs, wal_segment_path(w, s->number, &path), false, &f) == RGKV_OK) {
        (void)w->vfs->ops->truncate(f, s->bytes);
        w->vfs->ops->close(f);
    }
    buf_release(&path);
}

/* The last segment keeps its reserve. A truncation that fails, or is lost in a crash, only wastes space. */
void wal_release_slack(struct wal *w)
{
    struct wal_segment *last = wal_last_segment(w);
    if (w->file && last->bytes + last->slack_bytes > w->reserved)
        (void)w->vfs->ops->truncate(w->file, MAX(w->reserved, last->bytes));
    for (struct wal_segment *s = w->segments; w->slack_bytes; s++) {
        if (s->slack_bytes && s != last)
            truncate_older(w, s);
        wal_reduce_slack(w, s, UINT64_MAX);
    }
}

/* The padding avoids a read: the kernel reads an old block from the disk before it changes only a part of the block.
 * The next batch overwrites the padding, which is no part of the log. So a sync writes no additional blocks. */
enum rgkv_err wal_write_padded(struct wal *w, struct vfs_file *f, uint64_t offset, struct buf *data, uint64_t pad_limit)
{
    uint64_t end = offset + data->len;
    size_t padding = MIN(wal_block_rest(end), pad_limit - MIN(pad_limit, end));
    memset(buf_grow(data, padding), 0, padding);
    enum rgkv_err err = w->vfs->ops->write_at(f, offset, buf_bytes(data));
    data->len -= padding;
    return err;
}

static uint64_t reserve_step(const struct wal *w)
{
    return MAX(MIN(w->segment_bytes, WAL_PREALLOCATE_BYTES), WAL_RESERVE_BYTES);
}

static enum rgkv_err reserve_rounded(struct wal *w, uint64_t to, uint64_t step)
{
    const struct wal_segment *s = wal_last_segment(w);
    uint64_t rounded = (to + step - 1) / step * step;
    if (to <= s->bytes + s->slack_bytes) /* Rounding must not make a reused file grow. */
        rounded = MIN(rounded, s->bytes + s->slack_bytes);
    enum rgkv_err err = w->vfs->ops->preallocate(w->file, rounded);
    if (!err)
        w->reserved = rounded;
    return err;
}

enum rgkv_err wal_reserve(struct wal *w, uint64_t to)
{
    if (to <= w->reserved)
        return RGKV_OK;
    enum rgkv_err err = to > WAL_LARGE_STEP_BYTES ? reserve_rounded(w, to, WAL_LARGE_STEP_BYTES) : RGKV_NO_SPACE;
    return err == RGKV_NO_SPACE ? reserve_rounded(w, to, reserve_step(w)) : err;
}

void wal_reserve_if_possible(struct wal *w)
{
    uint64_t to = wal_last_segment(w)->bytes + WAL_RESERVE_BYTES;
    if (wal_reserve(w, to) == RGKV_NO_SPACE) /* A truncation may have freed less than a whole step. */
        (void)reserve_rounded(w, to, 1);
}

struct made {
    struct vfs_file *file;
    uint64_t number, seed, bytes, reserved;
    const struct wal_spare *spare; /* NULL: the file is new. */
};

static enum rgkv_err write_start(struct wal *w, const struct wal_segment_start *start, struct made *made)
{
    uint64_t pad_limit = made->spare ? made->reserved : 0;
    struct wal_segment_header h = {
        .id = w->id, .number = made->number,
        .oldest_needed = start->alone ? made->number : start->oldest_needed,
        .base_index = start->base_index, .base_term = start->base_term,
        .first_sequence = w->next_sequence, .hard_state = start->hard_state,
        .salt = made->spare ? made->spare->salt : 0};
    struct buf header = {0};
    made->seed = wal_segment_header_encode(&h, &header);
    enum rgkv_err err = wal_write_padded(w, made->file, 0, &header, pad_limit);
    buf_release(&header);
    const struct wal_batch *b = start->batch;
    if (err || !b)
        return err;
    struct wal_place place = {.seed = made->seed, .offset = made->bytes, .sequence = w->next_sequence};
    wal_batch_seal(w->encoded.data, w->encoded.len, b->n_entries, &place, &start->after_batch);
    made->bytes += w->encoded.len;
    return wal_write_padded(w, made->file, place.offset, &w->encoded, pad_limit);
}

/* A step if there is space, else as much as hard state may need; a segment that is started so that others can be deleted
 * makes do with its header. */
static enum rgkv_err reserve_new(struct wal *w, const struct wal_segment_start *start, struct made *made)
{
    uint64_t need = WAL_SEGMENT_HEADER_BYTES + (start->batch ? w->encoded.len : 0), with_reserve = need + WAL_RESERVE_BYTES;
    uint64_t step = made->spare ? MIN(reserve_step(w), made->spare->bytes) : reserve_step(w);
    uint64_t wanted[] = {MAX(with_reserve, step), with_reserve, start->batch ? with_reserve : need};
    enum rgkv_err err = RGKV_NO_SPACE;
    for (unsigned i = 0; i < ARRAY_LEN(wanted) && err == RGKV_NO_SPACE; i++) {
        made->reserved = wanted[i];
        err = w->vfs->ops->preallocate(made->file, wanted[i]);
    }
    return err;
}

static enum rgkv_err fill(struct wal *w, const struct wal_segment_start *start, struct made *made)
{
    enum rgkv_err err = reserve_new(w, start, made);
    if (!err)
        err = write_start(w, start, made);
    if (err)
        return err;
    err = MUTANT(wal_spare_unsynced) && made->spare ? RGKV_OK : w->vfs->ops->sync(made->file);
    w->broken |= err != RGKV_OK;
    return err;
}

/* A spare needs no space in the log's directory until this rename, and a full ZFS refuses every rename. A rename that
 * fails with NO_SPACE has changed nothing, so that error does not mark the log as broken. */
static enum rgkv_err publish(struct wal *w, const char *temporary, const char *path, struct made *made)
{
    enum rgkv_err err = w->vfs->ops->rename(w->vfs, temporary, path);
    if (err == RGKV_NO_SPACE)
        return err;
    if (!err)
        err = w->vfs->ops->sync_dir(w->vfs, w->dir);
    if (!err) /* again, so that errors name the segment and not the temporary file */
        err = w->vfs->ops->open(w->vfs, path, false, &made->file);
    w->broken |= err != RGKV_OK;
    return err;
}

static enum rgkv_err make(struct wal *w, const struct wal_segment_start *start, const char *temporary, struct made *made)
{
    enum rgkv_err err = made->spare ? RGKV_OK : vfs_create_over(w->vfs, temporary, &made->file);
    if (err)
        return err;
    err = fill(w, start, made);
    w->vfs->ops->close(made->file);
    if (err)
        return err;
    struct buf path = {0};
    err = publish(w, temporary, wal_segment_path(w, made->number, &path), made);
    buf_release(&path);
    return err;
}

/* Says why, before the clean-up has an error of its own to tell of. */
static enum rgkv_err make_failed(struct wal *w, enum rgkv_err err, const char *temporary)
{
    w->broken |= err != RGKV_NO_SPACE;
    buf_clear(&w->why);
    buf_printf(&w->why, "%s", w->vfs->ops->error(w->vfs));
    (void)w->vfs->ops->unlink(w->vfs, temporary);
    return err;
}

/* The old last segment gives back what it had reserved. It does not matter if that fails, or is lost in a crash.
 * The slack stays, or the next life of the file would need zeros again. */
static void leave_last(struct wal *w)
{
    if (!w->file)
        return;
    const struct wal_segment *s = wal_last_segment(w);
    if (!s->slack_bytes || w->reserved > s->bytes + s->slack_bytes)
        (void)w->vfs->ops->truncate(w->file, s->bytes + s->slack_bytes);
    w->vfs->ops->close(w->file);
}

/* A spare that cannot be opened is no error: an administrator may have deleted it. */
static bool open_spare(struct wal *w, struct wal_spare *ret_spare, struct vfs_file **ret_f)
{
    if (!wal_spares_take(w->spares, ret_spare))
        return false;
    if (w->vfs->ops->open(w->vfs, ret_spare->path, false, ret_f) == RGKV_OK)
        return true;
    (void)w->vfs->ops->unlink(w->vfs, ret_spare->path);
    wal_spares_reduce_slack(w->spares, ret_spare->bytes);
    return false;
}

static void make_last(struct wal *w, const struct made *made, uint64_t base_index)
{
    leave_last(w);
    w->file = made->file;
    w->seed = made->seed;
    w->reserved = made->reserved;
    w->overwrites = made->spare != NULL;
    wal_segments_push(w, &(struct wal_segment){.number = made->number, .base_index = base_index, .bytes = made->bytes,
                                               .slack_bytes = made->spare ? made->spare->bytes : 0});
    wal_reduce_slack(w, wal_last_segment(w), made->bytes);
}

enum rgkv_err wal_segment_start(struct wal *w, const struct wal_segment_start *start)
{
    struct made made = {.bytes = WAL_SEGMENT_HEADER_BYTES, .number = start->number ? start->number : wal_last_segment(w)->number + 1};
    struct buf path = {0};
    struct wal_spare spare;
    made.spare = open_spare(w, &spare, &made.file) ? &spare : NULL;
    const char *temporary = made.spare ? spare.path : wal_path(w, "next.tmp", &path);
    enum rgkv_err err = make(w, start, temporary, &made);
    if (err)
        err = make_failed(w, err, temporary);
    buf_release(&path);
    if (!err)
        make_last(w, &made, start->base_index);
    else if (made.spare)
        wal_spares_reduce_slack(w->spares, spare.bytes);
    return err;
}
