/* Large files and their holes: against a model, and what each step costs in rows. */
#include "tests/unit/kv_snapshot_help.h"

#define CHUNK ((uint64_t)VALUE_CHUNK_BYTES)
#define GIB (1ull << 30)

static uint8_t noise[DATA_BYTES_MAX]; /* No byte is zero. */

static int make_noise(void **state)
{
    struct prng p;
    prng_init(&p, 1);
    for (size_t i = 0; i < sizeof(noise); i++)
        noise[i] = (uint8_t)(1 + prng_below(&p, 255));
    return 0;
}

static struct kv_request large(enum kv_op op, const char *key)
{
    struct kv_request q = ask(op, key);
    q.large = true;
    return q;
}

/* ---- the table's reads of data rows: each must be probed before, and all are counted ---- */

static const struct table_ops *plain;
static struct table_ops watched;
static struct buf probed;
static bool applying;
static uint64_t bytes_read;

static bool is_data(struct bytes key) { return key.len > 2 && key.data[2] == ROW_DATA; }

static void assert_probed(struct bytes from, struct bytes to)
{
    struct reader r = reader_of(buf_bytes(&probed));
    bool found = !applying || !is_data(from);
    for (struct cold_range c; !found && cold_next(&r, &c);)
        found = bytes_cmp(c.from, from) <= 0 && bytes_cmp(to, c.to) <= 0;
    struct data_id id = {0};
    if (!found && row_data_id(from, &id))
        print_error("chunk %u was not probed\n", id.chunk);
    assert_true(found);
}

static struct table_iter *iter_probed(struct table *t, struct bytes from, struct bytes to)
{
    cold_add(&probed, &(struct cold_range){from, to, 1});
    return plain->iter(t, NULL, from, to);
}

static enum rgkv_err get_probed(struct table *t, struct bytes key, struct buf *out)
{
    cold_add(&probed, &(struct cold_range){key, key, 1});
    return plain->get(t, NULL, key, out);
}

static struct table_iter *iter_checked(struct table *t, const struct table_snapshot *s, struct bytes from,
                                       struct bytes to)
{
    assert_probed(from, to);
    return plain->iter(t, s, from, to);
}

static enum rgkv_err get_checked(struct table *t, const struct table_snapshot *s, struct bytes key, struct buf *out)
{
    assert_probed(key, key);
    return plain->get(t, s, key, out);
}

static bool next_counted(struct table_iter *i)
{
    bool some = plain->iter_next(i);
    bytes_read += some && is_data(plain->iter_key(i)) ? plain->iter_value(i).len : 0;
    return some;
}

static struct rig *watch(struct rig *r)
{
    plain = r->table->ops;
    watched = *plain;
    watched.iter_now = iter_probed;
    watched.get_now = get_probed;
    watched.iter = iter_checked;
    watched.get = get_checked;
    watched.iter_next = next_counted;
    r->table->ops = &watched;
    return r;
}

static enum rgkv_err try(struct rig *r, struct kv_request q)
{
    struct buf cold = {0};
    q.client = r->client;
    q.shard = kv_key_shard(q.key, r->nshards);
    assert_true(kv_is_cached(r->kv, &(struct kv_command){.kind = KV_REQUEST, .request = q}, 0, &cold));
    applying = r->table->ops == &watched;
    enum rgkv_err err = rig_do(r, q);
    applying = false;
    buf_release(&probed);
    return err;
}

/* ---- requests ---- */

static void change(struct rig *r, struct kv_request q) { assert_int_equal(try(r, q), RGKV_OK); }

static void write_at(struct rig *r, const char *key, uint64_t offset, struct bytes data)
{
    struct kv_request q = large(KV_PATCH, key);
    q.ranges = &(struct kv_range){offset, (uint32_t)data.len};
    q.n_ranges = 1;
    q.data = data;
    change(r, q);
}

static enum rgkv_err resize(struct rig *r, const char *key, uint64_t size)
{
    struct kv_request q = large(KV_PATCH, key);
    q.flags = KV_TRUNCATE;
    q.new_size = size;
    return try(r, q);
}

static void allocate(struct rig *r, const char *key, uint32_t flags, uint64_t from, uint64_t to)
{
    struct kv_request q = large(KV_PATCH, key);
    q.flags = flags;
    q.span = (struct kv_span){from, to};
    change(r, q);
}

static struct kv_attr attr_of(struct rig *r, const char *key)
{
    assert_int_equal(rig_read(r, large(KV_STAT, key)), RGKV_OK);
    return r->reply.attr;
}

static enum rgkv_err clone_of(struct rig *r, uint64_t snapshot, const char *from, struct kv_attr a, const char *to)
{
    struct kv_request q = large(KV_PUT, to);
    q.flags = KV_CLONE;
    q.key2 = bytes_str(from);
    q.fs_snapshot = snapshot;
    q.clone = (struct kv_clone){a.ino, a.version};
    return try(r, q);
}

/* Returns the number of pieces. */
static unsigned cross(struct rig *r, const char *from, const char *to, uint32_t piece_bytes)
{
    struct buf out = {0};
    struct kv_range range;
    struct kv_request q;
    unsigned pieces = 0;
    assert_int_equal(rename_to(r, KV_RENAME, from, to, 0), RGKV_PENDING);
    const struct kv_intent *i = kv_intent_at(r->kv, 0);
    for (uint64_t offset = 0; !pieces || r->last.reply.more; pieces++, offset = r->last.reply.attr.size) {
        assert_int_equal(kv_rename_target_request(r->kv, i, offset, piece_bytes, &out, &range, &q), RGKV_OK);
        assert_int_equal(between(r, q), RGKV_OK);
        assert_int_equal(between(r, q), RGKV_OK); /* A second copy changes nothing. */
    }
    between(r, (struct kv_request){.op = KV_SETTLE, .shard = i->shard, .key = i->key, .intent.number = i->number});
    buf_release(&out);
    return pieces;
}

static void fill_mib(struct rig *r, const char *key, unsigned mib)
{
    while (mib--)
        assert_int_equal(append(r, key, bytes_of(noise, sizeof(noise))), RGKV_OK);
}

/* ---- the model ---- */

/* Only these chunks get data. They lie around the borders of the map's nodes, of 4 GiB, of 24 bits, and at the end. */
static const uint32_t places[] = {0,     1,     2,     63,      64,      127,      128,      16383,
                                  16384, 65535, 65536, 2097151, 2097152, 16777215, 16777216, VALUE_CHUNKS_MAX - 1};
#define PLACES ARRAY_LEN(places)

struct model {
    uint64_t size;
    bool stored[PLACES];
    bool reserved[2 * PLACES]; /* For each *cell*: a place, or the chunks between it and the next one. */
    uint64_t reserved_end;
    uint8_t bytes[PLACES][CHUNK];
};

static uint64_t length_in(const struct model *m, unsigned p)
{
    return MIN(m->size - MIN(m->size, places[p] * CHUNK), CHUNK);
}

static unsigned place_of(uint64_t offset)
{
    unsigned p = 0;
    while (p < PLACES && places[p] != offset / CHUNK)
        p++;
    return p;
}

static uint64_t cell_start(unsigned cell)
{
    return cell < 2 * PLACES ? (places[cell / 2] + cell % 2) * CHUNK : VALUE_BYTES_MAX;
}

static void model_reserve(struct model *m, uint64_t from, uint64_t to)
{
    for (unsigned cell = 0; cell < 2 * PLACES; cell++)
        m->reserved[cell] |= cell_start(cell) < to && from < cell_start(cell + 1);
    m->reserved_end = MAX(m->reserved_end, to);
}

static void model_unreserve_from(struct model *m, uint64_t end)
{
    for (unsigned cell = 0; cell < 2 * PLACES; cell++)
        m->reserved[cell] &= cell_start(cell) < end;
    m->reserved_end = MIN(m->reserved_end, end);
}

static void model_resize(struct model *m, uint64_t size)
{
    if (size <= m->size)
        model_unreserve_from(m, size);
    m->size = size;
    for (unsigned p = 0; p < PLACES; p++) {
        uint64_t len = length_in(m, p);
        if (m->stored[p])
            memset(m->bytes[p] + len, 0, CHUNK - len);
        m->stored[p] &= len > 0;
    }
}

static void model_write(struct model *m, uint64_t offset, struct bytes data)
{
    for (size_t n; data.len; offset += n, data = bytes_from(data, n)) {
        unsigned p = place_of(offset);
        n = MIN(data.len, CHUNK - offset % CHUNK);
        memcpy(m->bytes[p] + offset % CHUNK, data.data, n);
        m->stored[p] = true;
        m->size = MAX(m->size, offset + n);
    }
}

static void model_punch(struct model *m, uint64_t from, uint64_t to)
{
    static const uint8_t zeros[CHUNK];
    for (unsigned p = 0; p < PLACES; p++) {
        uint64_t start = places[p] * CHUNK, first = MAX(from, start), end = MIN(to, start + length_in(m, p));
        if (first >= end)
            continue;
        memset(m->bytes[p] + (first - start), 0, end - first);
        bool may_be_reserved = start < m->reserved_end && end - first < length_in(m, p);
        m->stored[p] &= may_be_reserved || memcmp(m->bytes[p], zeros, CHUNK) != 0;
    }
    for (unsigned cell = 0; cell < 2 * PLACES && cell_start(cell) < m->size; cell++)
        m->reserved[cell] &= cell_start(cell) < from || MIN(cell_start(cell + 1), m->size) > to;
}

/* A patch leaves a small value in its meta row, without holes. */
static void model_patched(struct model *m) { m->stored[0] |= m->size && m->size <= VALUE_INLINE_BYTES; }

static uint64_t model_allocated(const struct model *m)
{
    uint64_t sum = 0;
    for (unsigned p = 0; p < PLACES; p++)
        sum += m->stored[p] && !m->reserved[2 * p] ? length_in(m, p) : 0;
    for (unsigned cell = 0; cell < 2 * PLACES && cell_start(cell) < m->size; cell++)
        sum += m->reserved[cell] ? MIN(cell_start(cell + 1), m->size) - cell_start(cell) : 0;
    return sum;
}

static struct kv_span model_extent(const struct model *m, uint64_t offset)
{
    unsigned p = 0;
    while (p < PLACES && (!m->stored[p] || places[p] * CHUNK + length_in(m, p) <= offset))
        p++;
    if (p == PLACES)
        return (struct kv_span){m->size, m->size};
    uint64_t from = MAX(offset, places[p] * CHUNK);
    while (p + 1 < PLACES && m->stored[p + 1] && places[p + 1] == places[p] + 1)
        p++;
    return (struct kv_span){from, places[p] * CHUNK + length_in(m, p)};
}

/* `get` names the file and its version. */
static void assert_like(struct rig *r, struct kv_request get, const struct model *m)
{
    for (unsigned p = 0; p < PLACES && (!p || length_in(m, p)); p++) {
        struct kv_request seek = get;
        seek.flags |= KV_EXTENT;
        seek.offset = places[p] * CHUNK + p % 2 * 1000;
        assert_int_equal(rig_read(r, seek), RGKV_OK);
        struct kv_span want = model_extent(m, seek.offset);
        assert_int_equal(le_read(r->reply.data.data, 8), want.from);
        assert_int_equal(le_read(r->reply.data.data + 8, 8), want.to);
        get.offset = places[p] * CHUNK;
        get.length = CHUNK + 100;
        assert_int_equal(rig_read(r, get), RGKV_OK);
        assert_int_equal(r->reply.data.len, MIN(m->size - get.offset, get.length));
        assert_true(bytes_starts(r->reply.data, bytes_of(m->bytes[p], length_in(m, p))));
    }
    assert_int_equal(r->reply.attr.size, m->size);
    assert_int_equal(kv_attr_allocated(&r->reply.attr), model_allocated(m));
}

/* ---- random steps ---- */

struct world {
    struct rig *rig;
    struct prng prng;
    char keys[2][40]; /* In one shard. */
    struct model files[2], old, snapshot;
    struct kv_attr snapshot_attr; /* Of the first file. */
    uint64_t snapshot_id;
};

static uint64_t draw(struct world *w, uint64_t n) { return prng_below(&w->prng, n); }

static uint64_t draw_offset(struct world *w)
{
    static const uint32_t within[] = {0, 0, 100, 3000, 5000, CHUNK - 2000, CHUNK - 1};
    return places[draw(w, draw(w, 2) ? 3 : PLACES)] * CHUNK + within[draw(w, ARRAY_LEN(within))];
}

/* Bytes that end within the places. */
static struct bytes draw_data(struct world *w, uint64_t offset)
{
    static const uint32_t lengths[] = {1, 100, 3000, 5000, CHUNK, 2 * CHUNK};
    uint64_t room = 0;
    while (place_of(offset + room) < PLACES)
        room += CHUNK - (offset + room) % CHUNK;
    uint64_t len = lengths[draw(w, ARRAY_LEN(lengths))];
    return bytes_of(noise + draw(w, 1000), MIN(room, len));
}

static void step_patch(struct world *w, const char *key, struct model *m)
{
    struct kv_range ranges[3];
    struct kv_request q = large(KV_PATCH, key);
    struct buf data = {0};
    if (!draw(w, 3)) {
        q.flags = KV_TRUNCATE;
        q.new_size = draw(w, 10) ? draw_offset(w) : VALUE_BYTES_MAX;
        model_resize(m, q.new_size);
    }
    for (unsigned n = (unsigned)draw(w, 4); q.n_ranges < n;) {
        uint64_t offset = draw_offset(w);
        struct bytes bytes = draw_data(w, offset);
        ranges[q.n_ranges++] = (struct kv_range){offset, (uint32_t)bytes.len};
        buf_put(&data, bytes);
        model_write(m, offset, bytes);
    }
    q.ranges = ranges;
    q.data = buf_bytes(&data);
    change(w->rig, q);
    model_patched(m);
    buf_release(&data);
}

static void step_allocate(struct world *w, const char *key, struct model *m)
{
    static const uint32_t modes[] = {KV_PUNCH, KV_PUNCH, KV_GROW, KV_PUNCH | KV_GROW};
    uint64_t a = draw_offset(w), b = draw_offset(w);
    struct kv_request q = large(KV_PATCH, key);
    q.span = (struct kv_span){MIN(a, b), MAX(a, b)};
    q.reserves = a != b && !draw(w, 3);
    q.flags = q.reserves && !draw(w, 3) ? 0 : modes[draw(w, ARRAY_LEN(modes))];
    change(w->rig, q);
    if (q.flags & KV_PUNCH)
        model_punch(m, q.span.from, q.span.to);
    if (q.flags & KV_GROW && q.span.to > m->size)
        model_resize(m, q.span.to);
    if (q.reserves)
        model_reserve(m, q.span.from, q.span.to);
    else if (q.flags & KV_PUNCH && q.span.to >= m->reserved_end)
        model_unreserve_from(m, MAX(q.span.from, m->size));
    if (m->reserved_end > m->size)
        model_reserve(m, m->size, m->reserved_end);
    model_patched(m);
}

static void step_append(struct world *w, const char *key, struct model *m)
{
    struct kv_request q = large(KV_APPEND, key);
    q.data = draw_data(w, m->size);
    change(w->rig, q);
    model_write(m, m->size, q.data);
}

static void step_put(struct world *w, const char *key, struct model *m)
{
    static uint8_t value[3 * CHUNK];
    struct kv_request q = large(KV_PUT, key);
    uint64_t at = draw(w, sizeof(value) - 100);
    memset(value, 0, sizeof(value));
    memcpy(value + at, noise, 100);
    q.flags = KV_PUNCH;
    q.data = bytes_of(value, at + 100 + draw(w, sizeof(value) - at - 100));
    change(w->rig, q);
    model_resize(m, 0);
    model_resize(m, q.data.len);
    model_write(m, at, bytes_of(noise, 100));
}

static void step_upload(struct world *w, const char *key, struct model *m)
{
    struct kv_request piece = large(KV_UPLOAD_WRITE, key), commit = large(KV_PUT, key);
    change(w->rig, large(KV_UPLOAD_OPEN, key));
    piece.upload.id = commit.upload.id = w->rig->last.reply.attr.version;
    model_resize(m, 0);
    for (; commit.upload.pieces < 3; commit.upload.pieces++) {
        struct kv_range range = {draw_offset(w), 0};
        piece.data = draw_data(w, range.offset);
        range.len = (uint32_t)piece.data.len;
        piece.ranges = &range;
        piece.n_ranges = 1;
        change(w->rig, piece);
        model_write(m, range.offset, piece.data);
        commit.upload.hash += kv_piece_hash(&piece);
    }
    uint64_t length = draw_offset(w);
    model_resize(m, MAX(m->size, length));
    commit.flags = KV_UPLOADED;
    commit.upload.length = m->size;
    change(w->rig, commit);
}

static void step_clone(struct world *w, unsigned i)
{
    struct kv_attr source = attr_of(w->rig, w->keys[!i]);
    struct kv_request q = large(KV_PUT, w->keys[i]);
    q.flags = KV_CLONE | (draw(w, 2) ? KV_TRUNCATE : 0);
    q.key2 = bytes_str(w->keys[!i]);
    q.clone = (struct kv_clone){source.ino, source.version};
    q.new_size = q.flags & KV_TRUNCATE ? draw_offset(w) : source.size;
    if (try(w->rig, q))
        return;
    assert_true(q.new_size <= source.size);
    w->files[i] = w->files[!i];
    model_resize(&w->files[i], q.new_size);
}

static void step_snapshot(struct world *w)
{
    struct kv_request get = large(KV_GET, w->keys[0]);
    get.fs_snapshot = w->snapshot_id;
    if (w->snapshot_id)
        assert_like(w->rig, get, &w->snapshot);
    if (w->snapshot_id && !clone_of(w->rig, w->snapshot_id, w->keys[0], w->snapshot_attr, w->keys[1])) {
        w->files[1] = w->snapshot;
        model_unreserve_from(&w->files[1], w->snapshot.size);
    }
    if (w->snapshot_id)
        drop(w->rig, w->snapshot_id);
    w->snapshot_id = draw(w, 2) ? w->rig->applied : 0;
    if (w->snapshot_id)
        assert_int_equal(take(w->rig, w->snapshot_id), RGKV_OK);
    w->snapshot = w->files[0];
    w->snapshot_attr = attr_of(w->rig, w->keys[0]);
}

/* The version before a change in place stays readable, if it had rows. */
static void step_in_place(struct world *w, const char *key, struct model *m)
{
    struct kv_request get = large(KV_GET, key);
    get.flags = KV_IF_VERSION;
    get.version = attr_of(w->rig, key).version;
    bool checks = m->size > VALUE_INLINE_BYTES && !draw(w, 8);
    if (checks)
        w->old = *m;
    (draw(w, 3) ? step_patch : step_allocate)(w, key, m);
    if (!checks)
        return;
    clock_to(w->rig, w->rig->time_us + OLD_VERSION_TTL_US - SECOND);
    assert_like(w->rig, get, &w->old);
}

static void random_step(struct world *w)
{
    unsigned i = (unsigned)draw(w, 2);
    const char *key = w->keys[i];
    struct model *m = &w->files[i];
    uint64_t choice = draw(w, 40);
    if (choice < 26) {
        step_in_place(w, key, m);
    } else if (choice < 32) {
        step_append(w, key, m);
    } else if (choice < 34) {
        (draw(w, 2) ? step_put : step_upload)(w, key, m);
    } else if (choice < 36) {
        step_snapshot(w);
    } else if (choice == 36) {
        step_clone(w, i);
    } else if (choice == 37) {
        cross(w->rig, key, B, 30000);
        cross(w->rig, B, key, DATA_BYTES_MAX);
        model_unreserve_from(m, 0);
    } else if (choice == 38) {
        rig_reopen(w->rig);
    } else if (choice == 39 && !w->snapshot_id) {
        collect_all(w->rig);
        rig_save(w->rig);
        assert_data_rows_live(w->rig, kv_key_shard(bytes_str(A), SHARDS));
    }
    assert_like(w->rig, large(KV_GET, key), m);
}

static void files_with_holes_behave_like_their_model(void **state)
{
    struct world *w = mem_zalloc(sizeof(*w));
    struct rig *r = w->rig = watch(rig_with_names());
    struct kv_shard_status s;
    prng_init(&w->prng, getenv("SEED") ? strtoull(getenv("SEED"), NULL, 10) : 1);
    assert_int_equal(on(r, KV_MKDIR, A), RGKV_OK);
    for (unsigned i = 0; i < 2; i++)
        assert_int_equal(put(r, strcpy(w->keys[i], path(A, i ? "b" : "a")), ""), RGKV_OK);
    for (unsigned i = 0; i < (getenv("RGKVFS_FULL") ? 30000u : 2000u); i++)
        random_step(w);
    kv_shard_status(r->kv, kv_key_shard(bytes_str(A), SHARDS), &s);
    assert_int_equal(s.bytes, model_allocated(&w->files[0]) + model_allocated(&w->files[1]));
    if (w->snapshot_id)
        drop(r, w->snapshot_id);
    for (unsigned i = 0; i < 2; i++)
        assert_int_equal(on(r, KV_DELETE, w->keys[i]), RGKV_OK);
    collect_all(r);
    assert_int_equal(rows_of_kind(r, ROW_DATA), 0);
    rig_free(r);
    mem_free(w);
}

static void the_first_punch_of_a_clone_reads_only_probed_rows(void **state)
{
    struct rig *r = watch(rig_new(1));
    put(r, "f", "");
    for (uint64_t i = 0; i < 4; i++)
        write_at(r, "f", i * GIB, bytes_str("xy"));
    assert_int_equal(resize(r, "f", 4 * GIB), RGKV_OK);
    assert_int_equal(clone_of(r, 0, "f", attr_of(r, "f"), "copy"), RGKV_OK);
    rig_reopen(r);
    allocate(r, "copy", KV_PUNCH, 1, 3 * GIB + 1);
    assert_int_equal(attr_of(r, "copy").hole_bytes, 4 * GIB - 2 * CHUNK);
    rig_free(r);
}

/* ---- costs ---- */

static void the_largest_file_takes_a_few_rows(void **state)
{
    struct rig *r = rig_with_names();
    put(r, A, "x");
    assert_int_equal(resize(r, A, VALUE_BYTES_MAX + 1), RGKV_TOO_LARGE);
    assert_int_equal(resize(r, A, VALUE_BYTES_MAX), RGKV_OK);
    assert_int_equal(append(r, A, bytes_str("y")), RGKV_TOO_LARGE);
    write_at(r, A, VALUE_BYTES_MAX - 1, bytes_str("z"));
    assert_int_equal(cross(r, A, B, DATA_BYTES_MAX), 2);
    assert_int_equal(resize(r, B, 10 * GIB), RGKV_OK);
    allocate(r, B, KV_PUNCH | KV_GROW, 0, VALUE_BYTES_MAX);
    assert_in_range(rows_of_kind(r, ROW_DATA), 1, 40);
    collect_all(r);
    assert_int_equal(attr_of(r, B).hole_bytes, VALUE_BYTES_MAX);
    assert_in_range(rows_of_kind(r, ROW_DATA), 0, 1); /* A tally may stay. */
    rig_free(r);
}

static void a_reservation_writes_a_few_rows_however_holes_and_data_alternate(void **state)
{
    struct rig *r = rig_new(1);
    struct kv_request q = large(KV_PATCH, "f");
    put(r, "f", "");
    for (uint64_t i = 0; i < 200; i++)
        write_at(r, "f", i * GIB, bytes_str("x"));
    uint64_t rows = rows_of_kind(r, ROW_DATA);
    q.reserves = true;
    q.span = (struct kv_span){2 * CHUNK, 199 * GIB};
    change(r, q);
    assert_int_equal(attr_of(r, "f").hole_bytes, CHUNK);
    assert_in_range(rows_of_kind(r, ROW_DATA) - rows, 1, 7);
    rig_free(r);
}

static void a_hole_is_collected_unread_and_later_writes_stay(void **state)
{
    struct rig *r = watch(rig_new(1));
    fill_mib(r, "f", 40);
    write_at(r, "f", 10 << 20, bytes_str("before"));
    allocate(r, "f", KV_PUNCH, CHUNK, 40 << 20);
    write_at(r, "f", 20 << 20, bytes_str("after"));
    rig_reopen(r);
    bytes_read = 0;
    collect_all(r);
    assert_in_range(bytes_read, 1, 8 << 20); /* The chunks of one tally, and a row for each step. */
    assert_in_range(rows_of_kind(r, ROW_DATA), 2, 10);
    assert_int_equal(get_at(r, "f", version_of(r, "f"), 20 << 20, 6), RGKV_OK);
    assert_memory_equal(r->reply.data.data, "after", 6);
    rig_free(r);
}

static void a_small_write_reads_no_chunk_even_after_a_restart(void **state)
{
    struct rig *r = watch(rig_new(1));
    fill_mib(r, "f", 8);
    rig_reopen(r);
    bytes_read = 0;
    for (uint64_t chunk = 0; chunk < 127; chunk++)
        write_at(r, "f", chunk * CHUNK + 4096, bytes_of(noise, 4096));
    assert_int_equal(bytes_read, 0);
    for (unsigned i = 0; i < 10 * CHUNK_ROWS_MAX; i++)
        write_at(r, "f", 2 * i, bytes_str("x"));
    collect_all(r);
    /* A chunk has four slices, a page and a list. Those of the first append have one row for the slices. */
    assert_in_range(rows_of_kind(r, ROW_DATA), 6 * 127 - 3 * 16, 6 * 128 - 3 * 16 + CHUNK_ROWS_MAX + 8);
    rig_free(r);
}

/* Each truncation cuts some nodes of the map. The later nodes, with all their versions, are none of its rows. */
static void P140_the_prefetch_after_truncations_reads_about_as_much_as_the_collection(void **state)
{
    struct rig *r = watch(rig_new(1));
    uint64_t prefetched = 0, collected = 0;
    struct prng p;
    prng_init(&p, 1);
    assert_int_equal(put(r, "f", ""), RGKV_OK);
    for (unsigned i = 0; i < 1000; i++) {
        write_at(r, "f", prng_below(&p, GIB / 4), bytes_of(noise, 512));
        assert_int_equal(resize(r, "f", prng_below(&p, GIB / 4)), RGKV_OK);
    }
    for (r->time_us += 2 * OLD_VERSION_TTL_US; kv_clock_due(r->kv, r->time_us, 0);) {
        struct kv_command clock = {.kind = KV_CLOCK, .time_us = r->time_us};
        struct buf misses = {0};
        rig_save(r);
        bytes_read = 0;
        if (!kv_is_cached(r->kv, &clock, 0, &misses))
            kv_prefetch(r->table, buf_bytes(&misses));
        prefetched += bytes_read;
        bytes_read = 0;
        assert_int_equal(rig_apply(r, &clock), RGKV_OK);
        collected += bytes_read;
        buf_release(&misses);
        buf_release(&probed);
    }
    assert_in_range(prefetched, collected / 2, 3 * collected);
    rig_free(r);
}

static void small_writes_between_clones_stay_readable(void **state)
{
    struct rig *r = rig_new_first(1);
    assert_int_equal(rig_apply(r, &(struct kv_command){.kind = KV_FORMAT, .epoch = FORMAT_PAGES - 1}), RGKV_OK);
    rig_serve_all(r);
    fill_mib(r, "f", 1);
    for (unsigned i = 0; i < SHARED_MAX * (CHUNK_ROWS_MAX - 1); i++) {
        if (i % (CHUNK_ROWS_MAX - 1) == 0)
            assert_int_equal(clone_of(r, 0, "f", attr_of(r, "f"), "copy"), RGKV_OK);
        write_at(r, "f", 2 * i, bytes_str("x"));
    }
    assert_int_equal(get(r, "f"), RGKV_OK);
    assert_true(r->reply.data.data[0] == 'x' && r->reply.data.data[1] == noise[1]);
    rig_free(r);
}

/* ---- older clients and groups ---- */

static void an_old_client_gets_no_holes_and_no_large_writes(void **state)
{
    struct rig *r = rig_new(1);
    struct kv_dirent d;
    put(r, "f", "");
    assert_int_equal(truncate_to(r, "f", 4 * GIB + 1), RGKV_TOO_LARGE);
    assert_int_equal(truncate_to(r, "f", 4 * GIB), RGKV_OK);
    assert_int_equal(r->last.reply.attr.hole_bytes, 0);
    for (unsigned is_new = 0; is_new < 2; is_new++) {
        struct kv_request list = {.op = KV_LIST, .large = is_new}, stat = ask(KV_STAT, "f");
        stat.large = is_new;
        assert_int_equal(rig_read(r, stat), RGKV_OK);
        assert_int_equal(r->reply.attr.hole_bytes, is_new * 4 * GIB);
        assert_int_equal(rig_read(r, list), RGKV_OK);
        struct reader page = reader_of(r->reply.data);
        assert_true(kv_dirent_next(&page, &d) && reader_done(&page));
        assert_int_equal(d.attr.hole_bytes, is_new * 4 * GIB);
    }
    rig_free(r);
}

static void a_cut_from_before_the_switch_keeps_the_new_holes(void **state)
{
    struct rig *r = rig_new_before_large(1);
    fill_mib(r, "f", 1);
    assert_int_equal(truncate_to(r, "f", 4 * GIB), RGKV_OK);
    assert_int_equal(append(r, "f", bytes_str("x")), RGKV_TOO_LARGE);
    assert_int_equal(truncate_to(r, "f", 5000), RGKV_OK);
    rig_format(r);
    write_at(r, "f", 3 * CHUNK + 1, bytes_str("x"));
    collect_all(r);
    assert_int_equal(attr_of(r, "f").hole_bytes, 2 * CHUNK);
    assert_int_equal(get(r, "f"), RGKV_OK);
    for (size_t i = 0; i < 3 * CHUNK + 1; i++)
        assert_int_equal(r->reply.data.data[i], i < 5000 ? noise[i] : 0);
    rig_free(r);
}

static void holes_move_only_to_a_group_that_has_switched(void **state)
{
    struct rig *from = rig_new(1), *to = rig_new_first(1);
    struct buf rows = {0};
    struct kv_pulled pulled;
    assert_int_equal(rig_apply(to, &(struct kv_command){.kind = KV_FORMAT, .epoch = FORMAT_LARGE - 1}), RGKV_OK);
    put(from, "f", "x");
    write_at(from, "f", 5000 * GIB, bytes_str("y"));
    assert_int_equal(rig_shard(from, KV_FREEZE, 0, 2, 0), RGKV_OK);
    pull_all(from, 2, &rows, &pulled);
    assert_false(kv_takes_rows(to->kv, &(struct kv_command){.kind = KV_CHUNK, .rows = buf_bytes(&rows)}));
    rig_format(to);
    move(from, to, 2);
    assert_int_equal(status(to).bytes, CHUNK + 1);
    assert_int_equal(get_at(to, "f", version_of(to, "f"), 5000 * GIB - 1, 5), RGKV_OK);
    assert_true(bytes_eq(to->reply.data, bytes_of("\0y", 2)));
    buf_release(&rows);
    rig_free(from);
    rig_free(to);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(files_with_holes_behave_like_their_model),
        cmocka_unit_test(the_first_punch_of_a_clone_reads_only_probed_rows),
        cmocka_unit_test(the_largest_file_takes_a_few_rows),
        cmocka_unit_test(a_reservation_writes_a_few_rows_however_holes_and_data_alternate),
        cmocka_unit_test(a_hole_is_collected_unread_and_later_writes_stay),
        cmocka_unit_test(a_small_write_reads_no_chunk_even_after_a_restart),
        cmocka_unit_test(P140_the_prefetch_after_truncations_reads_about_as_much_as_the_collection),
        cmocka_unit_test(small_writes_between_clones_stay_readable),
        cmocka_unit_test(an_old_client_gets_no_holes_and_no_large_writes),
        cmocka_unit_test(a_cut_from_before_the_switch_keeps_the_new_holes),
        cmocka_unit_test(holes_move_only_to_a_group_that_has_switched),
    };
    return cmocka_run_group_tests(tests, make_noise, NULL);
}
