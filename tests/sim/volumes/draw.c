/* Programs choose calls as a kernel would send them: for held files of the right type. Many of them fail. */
#include "tests/sim/extents/rig.h"
#include "tests/sim/extents/tables.h"
#include "tests/sim/volumes/model.h"

#define FILES_MAX 20u
#define DIRS_MAX 5u /* With the root. The other models have room for this depth. */
#define TRIES 4u

struct drawing {
    struct sim_volumes *z;
    struct volume_mount *mount;
    const struct model *files;
    struct model_call *c;
};

static unsigned draw_below(struct drawing *d, uint64_t n) { return volumes_draw(d->z, n); }
static bool one_in(struct drawing *d, unsigned n) { return !draw_below(d, n); }

/* Type 0 is any. Of the removed files only regular ones are drawn. False: the kernel holds no such file. */
static bool draw_file(struct drawing *d, uint32_t type, unsigned *ret_slot)
{
    unsigned found = 0;
    for (unsigned slot = 0; slot < MODEL_FILES; slot++) {
        const struct volume_stat *a = &d->files->files[slot].stat;
        bool fits = (!type || (a->mode & S_IFMT) == type) && (a->links || S_ISREG(a->mode));
        if (fits && (slot == MODEL_ROOT || d->mount->kernel[slot].holds) && one_in(d, ++found))
            *ret_slot = slot;
    }
    return found;
}

static const struct model_file *file_of(const struct drawing *d) { return &d->files->files[d->c->file]; }

static void draw_name(struct drawing *d, bool exists, unsigned *ret_dir, unsigned *ret_name)
{
    for (unsigned tries = 0; tries < TRIES; tries++) {
        draw_file(d, S_IFDIR, ret_dir);
        *ret_name = draw_below(d, OWNER_NAMES);
        if (exists == (d->files->files[*ret_dir].children[*ret_name] != 0))
            return;
    }
}

/* Most sizes are small, and some lie near the end of a value that is stored inline or of a chunk. */
static uint32_t draw_size(struct drawing *d)
{
    uint32_t edge = one_in(d, 2) ? VALUE_INLINE_BYTES : VALUE_CHUNK_BYTES;
    if (!one_in(d, 6))
        return draw_below(d, 200);
    return edge < d->z->file_bytes && one_in(d, 2) ? edge - 2 + draw_below(d, 4) : draw_below(d, d->z->file_bytes);
}

static void draw_data(struct drawing *d, uint32_t len)
{
    uint8_t fill = (uint8_t)draw_below(d, 256);
    d->c->data = blob_alloc(len);
    for (uint32_t i = 0; i < len; i++)
        d->c->data->data[i] = (uint8_t)('a' + (fill + i + i / 251) % 26);
}

/* ---- changes ---- */

static bool draw_free_slot(struct drawing *d)
{
    for (unsigned slot = MODEL_ROOT + 1; slot < MODEL_FILES; slot++)
        if (!d->files->files[slot].stat.links && !d->mount->kernel[slot].holds) {
            d->c->created = slot;
            return true;
        }
    return false;
}

static bool draw_creation(struct drawing *d)
{
    static const uint32_t modes[] = {S_IFREG | 0644, S_IFREG | 0600, S_IFREG | 06755, S_IFREG | 0644,
                                     S_IFDIR | 0755, S_IFDIR | 0700, S_IFLNK | 0777,  S_IFIFO | 0640};
    struct volume_call *q = &d->c->call;
    draw_name(d, false, &d->c->file, &d->c->name);
    q->mode = modes[draw_below(d, q->op == VOLUME_TMPFILE ? 2 : ARRAY_LEN(modes))];
    q->uid = draw_below(d, 3);
    q->gid = draw_below(d, 3);
    if (model_count(d->files, 0) >= FILES_MAX || (S_ISDIR(q->mode) && model_count(d->files, S_IFDIR) >= DIRS_MAX))
        return false;
    if (S_ISLNK(q->mode))
        draw_data(d, 1 + draw_below(d, 40));
    return draw_free_slot(d);
}

static bool draw_link(struct drawing *d)
{
    draw_name(d, false, &d->c->dir2, &d->c->name2);
    return draw_file(d, one_in(d, 8) ? S_IFLNK : S_IFREG, &d->c->file) &&
           (file_of(d)->stat.links || file_of(d)->linkable);
}

static bool draw_rename(struct drawing *d)
{
    static const uint32_t flags[] = {0, 0, 0, VOLUME_NOREPLACE, VOLUME_EXCHANGE};
    d->c->call.flags = flags[draw_below(d, ARRAY_LEN(flags))];
    draw_name(d, true, &d->c->file, &d->c->name);
    draw_name(d, d->c->call.flags == VOLUME_EXCHANGE || one_in(d, 3), &d->c->dir2, &d->c->name2);
    return true;
}

/* The write is too long for an inline value, and does not compress. */
static void draw_extent(struct drawing *d)
{
    struct buf noise = {0};
    d->c->call.length = VALUE_INLINE_BYTES + 1 + draw_below(d, 1000);
    rig_put_noise(&noise, draw_below(d, UINT32_MAX), d->c->call.length);
    d->c->data = blob_new(buf_bytes(&noise));
    buf_release(&noise);
}

static bool wants_extents(struct drawing *d)
{
    return sim_has_extents(d->mount->sim) && d->z->file_bytes > VALUE_INLINE_BYTES && !one_in(d, 4);
}

static bool draw_content(struct drawing *d)
{
    struct volume_call *q = &d->c->call;
    if (!draw_file(d, S_IFREG, &d->c->file))
        return false;
    uint64_t size = file_of(d)->stat.size;
    q->offset = one_in(d, 3) ? MIN(size, d->z->file_bytes) : draw_size(d);
    q->length = 1 + draw_size(d);
    q->clear_mode = one_in(d, 4) ? S_ISUID | S_ISGID : 0;
    if (q->op == VOLUME_FALLOCATE)
        q->flags = one_in(d, 3) ? 0 : VOLUME_PUNCH | (one_in(d, 2) ? VOLUME_KEEP_SIZE : 0);
    if (q->op == VOLUME_FALLOCATE && one_in(d, 2))
        q->flags |= VOLUME_RESERVE | (one_in(d, 4) ? VOLUME_KEEP_SIZE : 0);
    if (q->op == VOLUME_WRITE && wants_extents(d)) {
        draw_extent(d);
    } else if (q->op == VOLUME_WRITE) {
        q->flags = size < d->z->file_bytes && one_in(d, 4) ? VOLUME_APPEND : 0;
        if (q->offset + q->length <= size && one_in(d, 2))
            q->flags = VOLUME_WRITE_BACK;
        draw_data(d, (uint32_t)q->length);
    }
    return true;
}

static bool draw_attributes(struct drawing *d)
{
    struct volume_call *q = &d->c->call;
    draw_file(d, 0, &d->c->file);
    uint32_t mode = file_of(d)->stat.mode;
    q->set = draw_below(d, KV_SET_ALL + 1);
    q->set &= draw_below(d, KV_SET_ALL + 1) & (S_ISLNK(mode) ? ~KV_SET_MODE : ~0);
    q->set |= S_ISREG(mode) && one_in(d, 2) ? VOLUME_SET_SIZE : 0;
    q->mode = draw_below(d, S_ISFIFO(mode) ? 01000 : 010000);
    q->clear_mode = S_ISREG(mode) && one_in(d, 4) ? S_ISUID : 0;
    q->uid = draw_below(d, 3);
    q->gid = draw_below(d, 3);
    q->size = one_in(d, 3) ? 0 : draw_size(d);
    q->atime_ns = draw_below(d, 1000);
    q->mtime_ns = draw_below(d, 1000);
    return q->set;
}

static bool draw_xattr(struct drawing *d)
{
    static const uint32_t flags[] = {0, 0, VOLUME_NOREPLACE, VOLUME_REPLACE};
    d->c->name = draw_below(d, MODEL_XATTRS);
    if (!draw_file(d, one_in(d, 3) ? S_IFDIR : S_IFREG, &d->c->file))
        return false;
    if (d->c->call.op == VOLUME_SETXATTR) {
        d->c->call.flags = flags[draw_below(d, ARRAY_LEN(flags))];
        draw_data(d, 4);
    }
    return true;
}

/* ---- all calls ---- */

static bool draw_arguments(struct drawing *d)
{
    struct model_call *c = d->c;
    switch (c->call.op) {
    case VOLUME_LOOKUP:
    case VOLUME_UNLINK:
    case VOLUME_RMDIR:
        draw_name(d, true, &c->file, &c->name);
        return true;
    case VOLUME_SETATTR:
        return draw_attributes(d);
    case VOLUME_CREATE:
    case VOLUME_TMPFILE:
        return draw_creation(d);
    case VOLUME_LINK:
        return draw_link(d);
    case VOLUME_RENAME:
        return draw_rename(d);
    case VOLUME_READLINK:
        return draw_file(d, S_IFLNK, &c->file);
    case VOLUME_READDIR:
        c->name = one_in(d, 3) ? draw_below(d, MODEL_NAMES) : MODEL_NAMES;
        c->call.length = 100;
        return draw_file(d, S_IFDIR, &c->file);
    case VOLUME_READ:
        c->call.offset = one_in(d, 2) ? 0 : draw_size(d);
        c->call.length = one_in(d, 2) ? VOLUME_IO_BYTES_MAX : 1 + draw_size(d);
        if (wants_extents(d)) {
            c->call.offset = draw_below(d, VALUE_INLINE_BYTES);
            c->call.length = 1 + draw_below(d, 500);
        }
        return draw_file(d, S_IFREG, &c->file);
    case VOLUME_WRITE:
    case VOLUME_FALLOCATE:
        return draw_content(d);
    case VOLUME_GETXATTR:
    case VOLUME_LISTXATTR:
    case VOLUME_SETXATTR:
    case VOLUME_REMOVEXATTR:
        return draw_xattr(d);
    default:
        return draw_file(d, 0, &c->file) && (c->call.op != VOLUME_SYNC || d->z->syncs);
    }
}

static bool draw_call(struct volume_mount *m, const enum volume_op *ops, size_t n, struct model_call *ret_c)
{
    /* A change without a result may still fail, so only the state before it has files for sure. */
    struct drawing d = {m->sim->volumes, m, m->states[m->n_states - 1 - m->tentative].files, ret_c};
    *ret_c = (struct model_call){.call.op = ops[draw_below(&d, n)]};
    if (draw_arguments(&d))
        return true;
    blob_unref(ret_c->data);
    return false;
}

bool draw_change(struct volume_mount *m, struct model_call *ret_c)
{
    static const enum volume_op ops[] = {VOLUME_CREATE,     VOLUME_CREATE,  VOLUME_CREATE,    VOLUME_CREATE,
                                         VOLUME_WRITE,      VOLUME_WRITE,   VOLUME_WRITE,     VOLUME_WRITE,
                                         VOLUME_WRITE,      VOLUME_WRITE,   VOLUME_RENAME,    VOLUME_RENAME,
                                         VOLUME_RENAME,     VOLUME_UNLINK,  VOLUME_UNLINK,    VOLUME_RMDIR,
                                         VOLUME_SETATTR,    VOLUME_SETATTR, VOLUME_FALLOCATE, VOLUME_LINK,
                                         VOLUME_LINK,       VOLUME_TMPFILE, VOLUME_SETXATTR,  VOLUME_SETXATTR,
                                         VOLUME_REMOVEXATTR};
    if (!draw_call(m, ops, ARRAY_LEN(ops), ret_c))
        return false;
    ret_c->call.flags |= m->sim->volumes->syncs && !volumes_draw(m->sim->volumes, 30) ? VOLUME_DURABLE : 0;
    return true;
}

bool draw_read(struct volume_mount *m, struct model_call *ret_c)
{
    static const enum volume_op ops[] = {VOLUME_LOOKUP,   VOLUME_LOOKUP,    VOLUME_LOOKUP,  VOLUME_LOOKUP,
                                         VOLUME_READ,     VOLUME_READ,      VOLUME_READ,    VOLUME_READ,
                                         VOLUME_READDIR,  VOLUME_READDIR,   VOLUME_GETATTR, VOLUME_READLINK,
                                         VOLUME_GETXATTR, VOLUME_LISTXATTR, VOLUME_SYNC};
    return draw_call(m, ops, ARRAY_LEN(ops), ret_c);
}
