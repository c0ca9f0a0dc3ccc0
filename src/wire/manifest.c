/* The manifest of a data directory, as the content of a small file:
 *
 *     0  u32 magic "RGKM"   4  u8 version (2)   5  u8 format (0: 1)   6  u16 0   8  u32 image bytes   12  u32 bulk bytes
 *    16  u64 XXH3 of bytes 0..15, seeding XXH3 of the rest   24  tpl image, then bulk
 *
 * A newer format than 1 stands where release 0.1.0 wants a 0: it says that the manifest is of another release (base/format.h). Since
 * FORMAT_BOOT_EPOCHS there is a table of boot epochs, and a replica has more flags. Since FORMAT_GUIDED it also has its history.
 * One table has all members: first the controller's founding ones, then each replica's in order. */
#include "wire/fields.h"

#define MANIFEST_VERSION 2
#define HEADER_BYTES 24u
#define CHECKED_HEADER_BYTES 16u

static const uint8_t magic[4] = {'R', 'G', 'K', 'M'};

enum { TABLE_MEMBERS, TABLE_CONTROLLERS, TABLE_REPLICAS, TABLE_EPOCHS };
enum { FLAG_BLANK = 1, FLAG_OLD = 2, FLAG_ALONE = 4, FLAG_REBUILDING = 8, FLAG_SEALED = 16, FLAG_SALVAGES = 32, FLAG_LOG_ONLY = 64,
       FLAG_TABLE_DELETED = 128, FLAG_KEPT = 256 };

#define TABLES(replica_columns)                                                                                   \
    [TABLE_MEMBERS] = {.columns = RAFT_MEMBER_COLUMNS, .rows_max = MEMBERS_MAX * (REPLICAS_MAX + 1)},             \
    [TABLE_CONTROLLERS] = {.columns = 1, .rows_max = MEMBERS_MAX},                                                \
    [TABLE_REPLICAS] = {.columns = (replica_columns), .rows_max = REPLICAS_MAX}
#define EPOCHS [TABLE_EPOCHS] = {.columns = START_COLUMNS, .rows_max = BOOT_EPOCHS_MAX}
static const struct shape shape_first = {.numbers = 4 + FOUNDING_NUMBERS, .n_tables = 3, .tables = {TABLES(5)}};
static const struct shape shape_with_epochs = {.numbers = 4 + FOUNDING_NUMBERS, .n_tables = 4, .tables = {TABLES(5), EPOCHS}};
static const struct shape shape_with_history = {.numbers = 4 + FOUNDING_NUMBERS, .n_tables = 4, .tables = {TABLES(9), EPOCHS}};

static const struct shape *shape_of(uint32_t format)
{
    return format >= FORMAT_GUIDED ? &shape_with_history : format >= FORMAT_BOOT_EPOCHS ? &shape_with_epochs : &shape_first;
}

static uint64_t manifest_checksum(struct bytes file)
{
    uint64_t seed = hash64(bytes_first(file, CHECKED_HEADER_BYTES));
    return hash64_seeded(bytes_from(file, HEADER_BYTES), seed);
}

/* ---- out ---- */

static void manifest_rows(const struct manifest *m, unsigned ret_rows[SHAPE_TABLES_MAX])
{
    ASSERT(m->n_controllers <= MEMBERS_MAX && m->n_replicas <= REPLICAS_MAX);
    ret_rows[TABLE_MEMBERS] = m->founding.n;
    for (unsigned i = 0; i < m->n_replicas; i++)
        ret_rows[TABLE_MEMBERS] += m->replicas[i].founding.n;
    ret_rows[TABLE_CONTROLLERS] = m->n_controllers;
    ret_rows[TABLE_REPLICAS] = m->n_replicas;
    ret_rows[TABLE_EPOCHS] = m->format >= FORMAT_BOOT_EPOCHS ? m->n_epochs : 0;
}

static void put_replica(struct body_out *o, const struct manifest_replica *r)
{
    uint32_t flags = (r->blank ? FLAG_BLANK : 0) | (r->old ? FLAG_OLD : 0) | (r->alone ? FLAG_ALONE : 0) |
                     (r->rebuilding ? FLAG_REBUILDING : 0) | (r->sealed ? FLAG_SEALED : 0) | (r->salvages ? FLAG_SALVAGES : 0) |
                     (r->log_only ? FLAG_LOG_ONLY : 0) | (r->table_deleted ? FLAG_TABLE_DELETED : 0) | (r->kept ? FLAG_KEPT : 0);
    const struct recovery_fork *fork = &r->history.fork;
    ASSERT(r->founding.n <= MEMBERS_MAX);
    put_row(o, TABLE_REPLICAS, (uint64_t[]){r->gid, r->incarnation, r->member, pair_of(r->nshards, flags), r->founding.n,
                                            r->history.id, fork->parent, fork->index, fork->term});
    for (unsigned i = 0; i < r->founding.n; i++)
        put_raft_member(o, TABLE_MEMBERS, &r->founding.members[i]);
}

static void put_manifest(struct body_out *o, const struct manifest *m)
{
    put_number(o, m->node);
    put_number(o, m->cluster);
    put_text(o, m->addr);
    put_number(o, m->view);
    put_founding(o, TABLE_MEMBERS, &m->founding);
    for (unsigned i = 0; i < m->n_controllers; i++)
        put_row(o, TABLE_CONTROLLERS, (uint64_t[]){put_row_text(o, m->controllers[i])});
    for (unsigned i = 0; i < m->n_replicas; i++)
        put_replica(o, &m->replicas[i]);
    for (unsigned i = 0; m->format >= FORMAT_BOOT_EPOCHS && i < m->n_epochs; i++)
        put_boot_epoch(o, TABLE_EPOCHS, &m->epochs[i]);
}

void manifest_encode(const struct manifest *m, struct buf *out)
{
    size_t file_at = out->len;
    unsigned rows[SHAPE_TABLES_MAX] = {0};
    struct body_out o;
    manifest_rows(m, rows);
    memset(buf_grow(out, HEADER_BYTES), 0, HEADER_BYTES);
    body_out_begin(&o, shape_of(m->format), rows, out);
    put_manifest(&o, m);
    size_t image_bytes = body_out_end(&o);
    uint8_t *header = out->data + file_at;
    size_t file_bytes = out->len - file_at;
    memcpy(header, magic, sizeof(magic));
    header[4] = MANIFEST_VERSION;
    header[5] = m->format > FORMAT_FIRST ? (uint8_t)m->format : 0;
    le_write(header + 8, image_bytes, 4);
    le_write(header + 12, file_bytes - HEADER_BYTES - image_bytes, 4);
    le_write(header + CHECKED_HEADER_BYTES, manifest_checksum(bytes_of(header, file_bytes)), 8);
}

/* ---- in ---- */

static void take_replica(struct body_in *in, uint32_t format, struct manifest_replica *r)
{
    const uint64_t *row = take_row(in, TABLE_REPLICAS);
    r->gid = row[0];
    r->incarnation = row[1];
    r->member = row[2];
    r->nshards = (uint32_t)row[3];
    uint64_t last = format >= FORMAT_GUIDED ? FLAG_KEPT : format >= FORMAT_MENDING ? FLAG_TABLE_DELETED : format >= FORMAT_BAD_DISKS ? FLAG_SALVAGES :
                    format >= FORMAT_LARGE ? FLAG_REBUILDING : format >= FORMAT_BOOT_EPOCHS ? FLAG_ALONE : FLAG_BLANK;
    uint64_t flags = in_range(in, row[3] >> 32, 0, 2 * last - 1);
    r->rebuilding = flags & FLAG_REBUILDING;
    r->sealed = flags & FLAG_SEALED;
    r->salvages = flags & FLAG_SALVAGES;
    r->log_only = flags & FLAG_LOG_ONLY;
    r->table_deleted = flags & FLAG_TABLE_DELETED;
    r->blank = flags & FLAG_BLANK;
    r->old = flags & FLAG_OLD;
    r->alone = flags & FLAG_ALONE;
    r->kept = flags & FLAG_KEPT;
    if (format >= FORMAT_GUIDED) {
        r->history.id = row[5];
        r->history.fork = (struct recovery_fork){row[6], row[7], row[8]};
    }
    r->founding.n = (unsigned)in_range(in, row[4], 0, MEMBERS_MAX);
    for (unsigned i = 0; i < r->founding.n && in->ok; i++)
        take_raft_member(in, TABLE_MEMBERS, &r->founding.members[i]);
}

static void take_manifest(struct body_in *in, struct manifest *m)
{
    m->node = take_number(in);
    m->cluster = take_number(in);
    take_text(in, m->addr, sizeof(m->addr));
    m->view = take_number(in);
    take_founding(in, TABLE_MEMBERS, &m->founding);
    m->n_controllers = in->rows[TABLE_CONTROLLERS];
    for (unsigned i = 0; i < m->n_controllers && in->ok; i++)
        take_row_text(in, take_row(in, TABLE_CONTROLLERS)[0], m->controllers[i], sizeof(m->controllers[i]));
    m->n_replicas = in->rows[TABLE_REPLICAS];
    for (unsigned i = 0; i < m->n_replicas && in->ok; i++)
        take_replica(in, m->format, &m->replicas[i]);
    m->n_epochs = m->format >= FORMAT_BOOT_EPOCHS ? in->rows[TABLE_EPOCHS] : 0;
    for (unsigned i = 0; i < m->n_epochs && in->ok; i++)
        take_boot_epoch(in, TABLE_EPOCHS, &m->epochs[i]);
}

static bool manifest_open(struct bytes file, uint32_t *ret_format, struct bytes *ret_image, struct bytes *ret_bulk)
{
    struct reader r = reader_of(file);
    bool ours = bytes_eq(read_bytes(&r, sizeof(magic)), bytes_of(magic, sizeof(magic)));
    ours &= read_u8(&r) == MANIFEST_VERSION;
    *ret_format = read_u8(&r);
    ours &= *ret_format != FORMAT_FIRST && read_le16(&r) == 0;
    *ret_format = MAX(*ret_format, (uint32_t)FORMAT_FIRST);
    uint32_t image_bytes = read_le32(&r), bulk_bytes = read_le32(&r);
    uint64_t checksum = read_le64(&r);
    *ret_image = read_bytes(&r, image_bytes);
    *ret_bulk = read_bytes(&r, bulk_bytes);
    return ours && reader_done(&r) && checksum == manifest_checksum(file);
}

enum rgkv_err manifest_decode(struct bytes file, struct manifest *ret_m)
{
    struct bytes image, bulk;
    struct body_in in;
    uint32_t format;
    if (!manifest_open(file, &format, &image, &bulk))
        return RGKV_DAMAGED;
    if (format > FORMAT_NEWEST)
        return RGKV_RANGE;
    if (!body_in_begin(&in, shape_of(format), image, bulk, NULL))
        return RGKV_DAMAGED;
    struct manifest *m = mem_zalloc(sizeof(*m));
    m->format = format;
    take_manifest(&in, m);
    bool ok = body_in_end(&in);
    if (ok)
        *ret_m = *m;
    mem_free(m);
    return ok ? RGKV_OK : RGKV_DAMAGED;
}
