/* Formats (little-endian):
 *
 *   step     le64 directory, u8 length, name, u8 private << 1 | guarded; if so, le16 mode, le32 uid, le32 gid
 *   record   u8 operation, flags, type, the other file's type; le64 revision, client, inode number, size; if there is
 *            another file, its le64 inode number and size; le16 length and the path; with two places, the second path
 *   poll     le64 after, u8 flags, filter
 *   page     le64 position, u8 flags */
#include "kv/watch/protocol.h"

#include "base/mutant.h"

enum {
    RECORD_GONE = 1,
    RECORD_OTHER_GONE = 2,
    RECORD_REDIRECT = 4,
    RECORD_CROSSES = 8,
    RECORD_UNCLOSED = 16,
    RECORD_FLAGS_ALL = 31,
};
enum { POLL_BATCHES = 1, POLL_CLOSES = 2 /* Always set: a node of the previous release needs it. */ };
enum { PAGE_LOST = 1, PAGE_RENEW = 2, PAGE_PROMPT = 4, PAGE_FLAGS_ALL = 7 };

#define FILTER_BYTES_MIN 32u
#define FILTER_BYTES_PER_KEY 2u
#define FILTER_HASHES 3u

/* ---- paths ---- */

void watch_step_put(struct buf *out, const struct watch_step *s)
{
    ASSERT(s->name.len <= KEY_COMPONENT_BYTES_MAX);
    buf_put_le64(out, s->dir);
    buf_put_u8(out, (uint8_t)s->name.len);
    buf_put(out, s->name);
    buf_put_u8(out, (uint8_t)(s->is_private << 1 | s->guarded));
    if (!s->guarded)
        return;
    buf_put_le16(out, (uint16_t)s->mode);
    buf_put_le32(out, s->uid);
    buf_put_le32(out, s->gid);
}

bool watch_step_next(struct reader *r, struct watch_step *ret_s)
{
    if (!r->ok || !r->rest.len)
        return false;
    ret_s->dir = read_le64(r);
    ret_s->name = read_bytes(r, read_u8(r));
    uint8_t flags = read_u8(r);
    ret_s->guarded = flags != 0;
    ret_s->is_private = flags & 2;
    ret_s->mode = ret_s->guarded ? read_le16(r) : 0;
    ret_s->uid = ret_s->guarded ? read_le32(r) : 0;
    ret_s->gid = ret_s->guarded ? read_le32(r) : 0;
    return r->ok;
}

struct watch_step watch_path_last(struct bytes path)
{
    struct reader r = reader_of(path);
    struct watch_step last = {0};
    for (struct watch_step s; watch_step_next(&r, &s);)
        last = s;
    return last;
}

/* The steps from the directory on. The result is empty if the path does not pass it. */
static struct bytes path_from(struct bytes path, uint64_t dir)
{
    struct reader r = reader_of(path);
    for (struct watch_step s; watch_step_next(&r, &s); path = r.rest)
        if (s.dir == dir)
            return path;
    return BYTES_EMPTY;
}

bool watch_path_passes(struct bytes path, uint64_t dir) { return path_from(path, dir).len > 0; }

static void path_put(struct buf *out, struct bytes path)
{
    ASSERT(path.len <= UINT16_MAX);
    buf_put_le16(out, (uint16_t)path.len);
    buf_put(out, path);
}

static struct bytes path_read(struct reader *r)
{
    struct bytes path = read_bytes(r, read_le16(r));
    struct reader steps = reader_of(path);
    for (struct watch_step s; watch_step_next(&steps, &s);)
        ;
    r->ok &= steps.ok;
    return path;
}

/* ---- records ---- */

void watch_record_put(struct buf *out, const struct watch_record *e)
{
    buf_put_u8(out, (uint8_t)e->op);
    buf_put_u8(out, (e->file.gone ? RECORD_GONE : 0) | (e->other.gone ? RECORD_OTHER_GONE : 0) |
                        (e->redirect ? RECORD_REDIRECT : 0) | (e->crosses ? RECORD_CROSSES : 0) |
                        (e->unclosed ? RECORD_UNCLOSED : 0));
    buf_put_u8(out, (uint8_t)e->file.type);
    buf_put_u8(out, (uint8_t)e->other.type);
    buf_put_le64(out, e->revision);
    buf_put_le64(out, e->client);
    buf_put_le64(out, e->file.ino);
    buf_put_le64(out, e->size);
    if (e->other.type) {
        buf_put_le64(out, e->other.ino);
        buf_put_le64(out, e->other_size);
    }
    path_put(out, e->at);
    if (watch_op_has_two_places(e->op))
        path_put(out, e->to);
}

bool watch_record_next(struct reader *r, struct watch_record *ret_e)
{
    if (!r->ok || !r->rest.len)
        return false;
    uint8_t op = read_u8(r), flags = read_u8(r), type = read_u8(r), other_type = read_u8(r);
    r->ok &= op && op <= WATCH_OP_LAST && flags <= RECORD_FLAGS_ALL && type && type <= KV_LINK;
    r->ok &= other_type <= KV_LINK && (other_type || op != WATCH_EXCHANGE);
    if (!r->ok)
        return false;
    struct watch_record e = {.op = op,
                             .file = {.type = type, .gone = flags & RECORD_GONE},
                             .other = {.type = other_type, .gone = flags & RECORD_OTHER_GONE},
                             .redirect = flags & RECORD_REDIRECT,
                             .crosses = flags & RECORD_CROSSES,
                             .unclosed = flags & RECORD_UNCLOSED};
    e.revision = read_le64(r);
    e.client = read_le64(r);
    e.file.ino = read_le64(r);
    e.size = read_le64(r);
    if (other_type) {
        e.other.ino = read_le64(r);
        e.other_size = read_le64(r);
    }
    e.at = path_read(r);
    if (watch_op_has_two_places(e.op))
        e.to = path_read(r);
    *ret_e = e;
    return r->ok;
}

static void forget_other(struct watch_record *e)
{
    e->other = (struct watch_file){0};
    e->other_size = 0;
}

static void swap_files(struct watch_record *e)
{
    struct watch_record before = *e;
    e->file = before.other;
    e->size = before.other_size;
    e->other = before.file;
    e->other_size = before.size;
}

/* The directory's own name is outside, so only changes of its attributes and its end remain. */
static bool confine_to_itself(struct watch_record *e, uint64_t dir)
{
    if (e->other.ino == dir && e->other.gone) {
        swap_files(e);
        forget_other(e);
        e->op = WATCH_RMDIR;
        e->redirect = e->crosses = false;
    }
    return e->file.ino == dir && (e->op == WATCH_ATTR || e->op == WATCH_RMDIR);
}

/* Only one of two places is inside. */
static void confine_to_half(struct watch_record *e)
{
    bool leaves = e->at.len && e->op == WATCH_RENAME;
    if (leaves)
        forget_other(e);
    else if (e->at.len)
        swap_files(e);
    else
        e->at = e->to;
    e->op = leaves ? WATCH_MOVED_OUT : WATCH_MOVED_IN;
    e->to = BYTES_EMPTY;
}

bool watch_record_confine(struct watch_record *e, uint64_t dir)
{
    if (!dir || MUTANT(watch_unconfined))
        return true;
    e->at = path_from(e->at, dir);
    e->to = path_from(e->to, dir);
    if (!e->at.len && !e->to.len)
        return confine_to_itself(e, dir);
    if (watch_op_has_two_places(e->op) && !(e->at.len && e->to.len))
        confine_to_half(e);
    return true;
}

/* ---- the filter ---- */

void watch_filter_init(struct buf *filter, size_t n_keys)
{
    size_t len = MIN(MAX(n_keys * FILTER_BYTES_PER_KEY, FILTER_BYTES_MIN), WATCH_FILTER_BYTES_MAX);
    buf_clear(filter);
    memset(buf_grow(filter, len), 0, len);
}

static uint64_t key_hash(uint64_t ino, enum watch_reach reach)
{
    return hash64_seeded(bytes_of(&(uint64_t){htole64(ino)}, sizeof ino), reach);
}

static size_t bit_of(uint64_t hash, unsigned i, size_t filter_len)
{
    return (hash >> 20 * i & 0xfffff) % (filter_len * 8);
}

void watch_filter_add(struct buf *filter, uint64_t ino, enum watch_reach reach)
{
    uint64_t hash = key_hash(ino, reach);
    for (unsigned i = 0; i < FILTER_HASHES; i++) {
        size_t bit = bit_of(hash, i, filter->len);
        filter->data[bit / 8] |= (uint8_t)(1u << bit % 8);
    }
}

bool watch_filter_has(struct bytes filter, uint64_t ino, enum watch_reach reach)
{
    uint64_t hash = key_hash(ino, reach);
    for (unsigned i = 0; filter.len && i < FILTER_HASHES; i++) {
        size_t bit = bit_of(hash, i, filter.len);
        if (!(filter.data[bit / 8] & 1u << bit % 8))
            return false;
    }
    return true;
}

static bool filter_passes_path(struct bytes filter, struct bytes path)
{
    struct reader r = reader_of(path);
    for (struct watch_step s; watch_step_next(&r, &s);)
        if (watch_filter_has(filter, s.dir, WATCH_DEEP) || (!r.rest.len && watch_filter_has(filter, s.dir, WATCH_NEAR)))
            return true;
    return false;
}

bool watch_filter_passes(struct bytes filter, const struct watch_record *e)
{
    return watch_moves_dir(e->op, &e->file, &e->other) || watch_filter_has(filter, e->file.ino, WATCH_NEAR) ||
           (e->other.type && watch_filter_has(filter, e->other.ino, WATCH_NEAR)) || filter_passes_path(filter, e->at) ||
           filter_passes_path(filter, e->to);
}

/* ---- polls ---- */

void watch_poll_put(struct buf *out, const struct watch_poll *p)
{
    buf_put_le64(out, p->after);
    buf_put_u8(out, (p->batches ? POLL_BATCHES : 0) | POLL_CLOSES);
    buf_put(out, p->filter);
}

bool watch_poll_parse(struct bytes in, struct watch_poll *ret_p)
{
    struct reader r = reader_of(in);
    ret_p->after = read_le64(&r);
    uint8_t flags = read_u8(&r);
    ret_p->batches = flags & POLL_BATCHES;
    ret_p->filter = r.rest;
    return r.ok && r.rest.len <= WATCH_FILTER_BYTES_MAX;
}

void watch_page_write(uint8_t to[WATCH_PAGE_HEAD_BYTES], const struct watch_page *p)
{
    le_write(to, p->position, 8);
    to[8] = (p->lost ? PAGE_LOST : 0) | (p->renew ? PAGE_RENEW : 0) | (p->prompt ? PAGE_PROMPT : 0);
}

void watch_page_read(struct reader *r, struct watch_page *ret_p)
{
    ret_p->position = read_le64(r);
    uint8_t flags = read_u8(r);
    ret_p->lost = flags & PAGE_LOST;
    ret_p->renew = flags & PAGE_RENEW;
    ret_p->prompt = flags & PAGE_PROMPT;
    r->ok &= flags <= PAGE_FLAGS_ALL;
}
