/* Overwritten pages: against a model, and what they cost in rows and bytes. KV_SEED chooses another random run. */
#include "tests/unit/kv_move_help.h"
#include "tests/unit/kv_snapshot_help.h"

#include "kv/move/move.h"
#include "kv/pin/protocol.h"

#define CHUNK VALUE_CHUNK_BYTES
#define PAGE 8192u

static uint8_t noise[DATA_BYTES_MAX];
static struct prng prng;

static uint32_t draw(uint64_t n) { return (uint32_t)prng_below(&prng, n); }
static struct bytes draw_bytes(size_t len) { return bytes_of(noise + draw(sizeof(noise) - len + 1), len); }

static void fill_noise(uint64_t seed)
{
    prng_init(&prng, seed);
    for (size_t i = 0; i < sizeof(noise); i++)
        noise[i] = (uint8_t)prng_next(&prng);
}

static int make_noise(void **state)
{
    fill_noise(getenv("KV_SEED") ? strtoull(getenv("KV_SEED"), NULL, 10) : 1);
    return 0;
}

/* ---- a cold disk: each request finds no data row cached, and may read only those that it has prefetched ---- */

static const struct table_ops *plain;
static struct table_ops cold_ops;
static struct buf cached; /* A miss list. */
static bool must_not_wait;
static struct cost {
    uint64_t bytes, rows, scans, rounds; /* The bytes and rows are those of chunks. */
    uint64_t loop_scans;                 /* The scans that are no prefetch. */
} cost;

static bool is_data(struct bytes key) { return key.len > 2 && key.data[2] == ROW_DATA; }

static bool is_cached(struct bytes from, struct bytes to)
{
    struct reader r = reader_of(buf_bytes(&cached));
    bool found = !is_data(from);
    for (struct cold_range c; !found && cold_next(&r, &c);)
        found = bytes_cmp(c.from, from) <= 0 && bytes_cmp(to, c.to.len ? c.to : c.from) <= 0;
    return found;
}

static void count_row(struct bytes key, size_t len)
{
    struct data_id id;
    if (!row_data_id(key, &id) || id.chunk >= CHUNK_MAP)
        return;
    cost.rows++;
    cost.bytes += len;
}

static enum rgkv_err cold_get_now(struct table *t, struct bytes key, struct buf *out)
{
    return is_cached(key, key) ? plain->get(t, NULL, key, out) : RGKV_PENDING;
}

static struct table_iter *cold_iter_now(struct table *t, struct bytes from, struct bytes to)
{
    table_mem_cold(t, !is_cached(from, to));
    return plain->iter_now(t, from, to);
}

static enum rgkv_err cold_get(struct table *t, const struct table_snapshot *s, struct bytes key, struct buf *out)
{
    assert_true(!must_not_wait || is_cached(key, key));
    return plain->get(t, s, key, out);
}

static struct table_iter *cold_iter(struct table *t, const struct table_snapshot *s, struct bytes from, struct bytes to)
{
    assert_true(!must_not_wait || is_cached(from, to));
    cost.loop_scans += is_data(from);
    return plain->iter(t, s, from, to);
}

static struct rig *with_cold_disk(struct rig *r)
{
    plain = r->table->ops;
    cold_ops = *plain;
    cold_ops.get_now = cold_get_now;
    cold_ops.iter_now = cold_iter_now;
    cold_ops.get = cold_get;
    cold_ops.iter = cold_iter;
    r->table->ops = &cold_ops;
    return r;
}

static void prefetch(struct rig *r, struct buf *misses)
{
    struct reader list = reader_of(buf_bytes(misses));
    struct buf row = {0};
    assert_true(misses->len && cached.len < COLD_LIST_BYTES_MAX);
    for (struct cold_range c; cold_next(&list, &c); buf_clear(&row)) {
        if (!c.to.len && !plain->get(r->table, NULL, c.from, &row))
            count_row(c.from, row.len);
        if (!c.to.len)
            continue;
        struct table_iter *i = plain->iter(r->table, NULL, c.from, c.to);
        for (unsigned n = 0; n < c.rows && plain->iter_next(i); n++)
            count_row(plain->iter_key(i), plain->iter_value(i).len);
        plain->iter_free(i);
        cost.scans++;
    }
    cost.rounds++;
    buf_put(&cached, buf_bytes(misses));
    buf_release(misses);
    buf_release(&row);
}

static enum rgkv_err try(struct rig *r, struct kv_request q)
{
    struct buf misses = {0};
    q.client = r->client;
    q.large = true;
    while (!kv_is_cached(r->kv, &(struct kv_command){.kind = KV_REQUEST, .request = q}, 0, &misses))
        prefetch(r, &misses);
    must_not_wait = true;
    enum rgkv_err err = rig_do(r, q);
    must_not_wait = false;
    buf_release(&cached);
    return err;
}

static void change(struct rig *r, struct kv_request q) { assert_int_equal(try(r, q), RGKV_OK); }

static struct bytes read_cold(struct rig *r, struct kv_request get, uint64_t offset, uint64_t len)
{
    struct buf misses = {0};
    enum rgkv_err err;
    get.large = true;
    get.offset = offset;
    get.length = len;
    buf_clear(&r->out);
    must_not_wait = true;
    while ((err = kv_read_now(r->kv, &get, &r->out, &r->reply, &misses)) == RGKV_PENDING)
        prefetch(r, &misses);
    must_not_wait = false;
    buf_release(&cached);
    assert_int_equal(err, RGKV_OK);
    assert_int_equal(r->reply.err, RGKV_OK);
    return r->reply.data;
}

/* ---- requests ---- */

static void write_at(struct rig *r, const char *key, uint64_t offset, struct bytes data)
{
    struct kv_request q = ask(KV_PATCH, key);
    q.ranges = &(struct kv_range){offset, (uint32_t)data.len};
    q.n_ranges = 1;
    q.data = data;
    change(r, q);
}

static void append_to(struct rig *r, const char *key, struct bytes data)
{
    struct kv_request q = ask(KV_APPEND, key);
    q.data = data;
    change(r, q);
}

/* A request for the version that the file has now. */
static struct kv_request this_version(struct rig *r, const char *key)
{
    struct kv_request q = ask(KV_GET, key);
    q.large = true;
    assert_int_equal(rig_read(r, q), RGKV_OK);
    q.flags = KV_IF_VERSION | KV_IF_INO | KV_MUST_EXIST | KV_NAMELESS;
    q.ino = r->reply.attr.ino;
    q.version = r->reply.attr.version;
    return q;
}

static void pin(struct rig *r, struct kv_request version)
{
    version.op = KV_PIN;
    assert_int_equal(rig_do(r, version), RGKV_OK);
}

static void unpin(struct rig *r, struct kv_request version)
{
    uint8_t data[PIN_TARGET_BYTES];
    le_write(data, version.ino, 8);
    le_write(data + 8, version.version, 8);
    assert_int_equal(rig_do(r, (struct kv_request){.op = KV_UNPIN, .data = bytes_of(data, sizeof data)}), RGKV_OK);
}

static struct rig *rig_of_format(enum format format)
{
    struct rig *r = rig_new_first(1);
    assert_int_equal(rig_apply(r, &(struct kv_command){.kind = KV_FORMAT, .epoch = format}), RGKV_OK);
    return with_cold_disk(r);
}

/* Returns the total size of the keys and values of all data rows. */
static uint64_t stored_bytes(struct rig *r)
{
    struct rowkey from = row_kind(0, ROW_DATA), to = rowkey_end(from);
    uint64_t bytes = 0;
    rig_save(r);
    struct table_iter *i = plain->iter(r->table, NULL, rowkey_bytes(&from), rowkey_bytes(&to));
    while (plain->iter_next(i))
        bytes += plain->iter_key(i).len + plain->iter_value(i).len;
    plain->iter_free(i);
    return bytes;
}

/* ---- the model ---- */

#define MODEL_BYTES (3 * CHUNK)
#define VIEWS 3u

struct file {
    uint32_t size;
    uint8_t bytes[MODEL_BYTES]; /* Zeros follow the end. */
};

/* A version that must stay readable. */
struct view {
    enum { UNUSED, RECENT, PINNED, SNAPSHOT } kind;
    uint64_t until_us; /* RECENT */
    struct kv_request get;
    struct file file;
};

struct world {
    struct rig *rig;
    uint64_t epoch, last_snapshot;
    struct file files[2];
    struct view views[VIEWS];
};

static const char *const keys[] = {"d/a", "d/b"};

static struct kv_range draw_range(void)
{
    static const uint32_t pages[] = {4096, PAGE, PAGE, PAGE, 2 * PAGE, 5 * PAGE, CHUNK};
    uint32_t len = pages[draw(ARRAY_LEN(pages))], offset = draw(MODEL_BYTES / len) * len;
    if (!draw(4)) {
        len = 1 + draw(len);
        offset = draw(MODEL_BYTES - len);
    }
    return (struct kv_range){offset, len};
}

static void assert_like(struct rig *r, struct kv_request get, const struct file *f, bool all)
{
    for (unsigned i = 0; i < 3; i++) {
        struct kv_range s = all && !i ? (struct kv_range){0, MODEL_BYTES} : draw_range();
        s.offset = MIN(s.offset, f->size);
        struct bytes wanted = bytes_of(f->bytes + s.offset, MIN(s.len, f->size - s.offset));
        assert_true(bytes_eq(read_cold(r, get, s.offset, s.len), wanted));
    }
}

static void file_resize(struct file *f, uint32_t size)
{
    memset(f->bytes + size, 0, MODEL_BYTES - size);
    f->size = size;
}

static void file_write(struct file *f, uint64_t offset, struct bytes data)
{
    memcpy(f->bytes + offset, data.data, data.len);
    f->size = (uint32_t)MAX(f->size, offset + data.len);
}

static void step_patch(struct rig *r, const char *key, struct file *f)
{
    struct kv_range ranges[DATA_BYTES_MAX / CHUNK];
    struct kv_request q = ask(KV_PATCH, key);
    struct buf data = {0};
    if (!draw(30)) {
        q.flags = KV_TRUNCATE;
        file_resize(f, (uint32_t)(q.new_size = draw_range().offset));
    }
    for (unsigned n = draw(4) ? !q.flags : 1 + draw(ARRAY_LEN(ranges)); q.n_ranges < n; q.n_ranges++) {
        struct kv_range s = ranges[q.n_ranges] = draw_range();
        struct bytes bytes = draw_bytes(s.len);
        buf_put(&data, bytes);
        file_write(f, s.offset, bytes);
    }
    q.ranges = ranges;
    q.data = buf_bytes(&data);
    change(r, q);
    buf_release(&data);
}

static void step_punch(struct rig *r, const char *key, struct file *f)
{
    struct kv_range s = draw_range();
    struct kv_request q = ask(KV_PATCH, key);
    q.flags = KV_PUNCH;
    q.span = (struct kv_span){s.offset, draw(2) ? s.offset + s.len : MODEL_BYTES};
    change(r, q);
    memset(f->bytes + s.offset, 0, q.span.to - s.offset);
}

static void step_append(struct rig *r, const char *key, struct file *f)
{
    uint32_t len = draw(2) ? draw(3000) : draw_range().len;
    struct bytes data = draw_bytes(MIN(len, MODEL_BYTES - f->size));
    append_to(r, key, data);
    file_write(f, f->size, data);
}

static void step_put(struct rig *r, const char *key, struct file *f)
{
    struct kv_request q = ask(KV_PUT, key);
    q.data = draw_bytes(draw(2) ? draw(MODEL_BYTES) : 0);
    change(r, q);
    file_resize(f, 0);
    file_write(f, 0, q.data);
}

/* The store refuses a source with too many generations. */
static void step_clone(struct world *w, unsigned i)
{
    struct kv_request source = this_version(w->rig, keys[!i]), q = ask(KV_PUT, keys[i]);
    q.flags = KV_CLONE;
    q.key2 = source.key;
    q.clone = (struct kv_clone){source.ino, source.version};
    enum rgkv_err err = try(w->rig, q);
    assert_true(!err || err == RGKV_STALE);
    if (!err)
        w->files[i] = w->files[!i];
}

static void view_end(struct world *w, struct view *v)
{
    if (v->kind == PINNED)
        unpin(w->rig, v->get);
    if (v->kind == SNAPSHOT)
        drop(w->rig, v->get.fs_snapshot);
    v->kind = UNUSED;
}

/* True if the patch has only added bytes (P155). As after an append, the file itself then serves the view's version,
 * and a read does not end at the old size. */
static bool has_only_grown(struct rig *r, const char *key, const struct view *v)
{
    this_version(r, key);
    if (!kv_attr_continues(&r->reply.attr, v->get.version))
        return false;
    assert_true(bytes_eq(read_cold(r, v->get, 0, v->file.size), bytes_of(v->file.bytes, v->file.size)));
    return true;
}

/* Skips a value that is stored inline, whose old versions are not kept. A pin needs an old version, hence the write. */
static void step_view(struct world *w, unsigned i)
{
    struct view *v = &w->views[draw(VIEWS)];
    view_end(w, v);
    if (w->files[i].size <= VALUE_INLINE_BYTES)
        return;
    *v = (struct view){1 + draw(3), w->rig->time_us + OLD_VERSION_TTL_US, this_version(w->rig, keys[i]), w->files[i]};
    if (v->kind == SNAPSHOT) {
        v->get = ask(KV_GET, keys[i]);
        assert_int_equal(take(w->rig, v->get.fs_snapshot = ++w->last_snapshot), RGKV_OK);
    }
    step_patch(w->rig, keys[i], &w->files[i]);
    if (v->kind != SNAPSHOT && has_only_grown(w->rig, keys[i], v))
        v->kind = UNUSED;
    if (v->kind == PINNED)
        pin(w->rig, v->get);
}

static void step_time(struct world *w)
{
    rig_do(w->rig, (struct kv_request){.op = KV_PIN_RENEW});
    clock_to(w->rig, w->rig->time_us + draw(25) * SECOND);
    for (struct view *v = w->views; v < w->views + VIEWS; v++)
        if (v->kind == RECENT && w->rig->time_us >= v->until_us)
            view_end(w, v);
}

static void step_move(struct world *w)
{
    struct rig *from = w->rig, *to = rig_of_format(from->kv->format);
    to->time_us = from->time_us;
    to->seq = from->seq;
    for (struct view *v = w->views; v < w->views + VIEWS; v++)
        if (v->kind == SNAPSHOT)
            view_end(w, v);
    assert_int_equal(rig_shard(from, KV_FREEZE, 0, ++w->epoch, 0), RGKV_OK);
    assert_int_equal(rig_shard(to, KV_IMPORT, 0, w->epoch, 1), RGKV_OK);
    rig_copy(from, to, w->epoch, 1u << 20);
    assert_int_equal(rig_shard(to, KV_ACTIVATE, 0, w->epoch, 0), RGKV_OK);
    rig_free(from);
    w->rig = to;
}

static void random_step(struct world *w)
{
    unsigned i = !draw(4), choice = draw(200);
    struct file *f = &w->files[i];
    if (choice < 140)
        step_patch(w->rig, keys[i], f);
    else if (choice < 152)
        step_append(w->rig, keys[i], f);
    else if (choice < 156)
        step_punch(w->rig, keys[i], f);
    else if (choice < 157)
        step_put(w->rig, keys[i], f);
    else if (choice < 158)
        step_clone(w, draw(2));
    else if (choice < 163)
        step_view(w, i);
    else if (choice < 183)
        step_time(w);
    else if (choice < 199)
        rig_reopen(w->rig);
    else
        step_move(w);
    assert_like(w->rig, ask(KV_GET, keys[i]), f, !draw(4));
    const struct view *v = &w->views[draw(VIEWS)];
    if (v->kind)
        assert_like(w->rig, v->get, &v->file, !draw(4));
}

/* Each stored row of a chunk with a list is a listed or an unlisted one, so no hidden row was forgotten. */
static void assert_no_hidden_rows(struct rig *r)
{
    struct rowkey from = row_kind(0, ROW_DATA), to = rowkey_end(from);
    struct data_id id;
    struct row_list l;
    rig_save(r);
    struct table_iter *i = plain->iter(r->table, NULL, rowkey_bytes(&from), rowkey_bytes(&to));
    while (plain->iter_next(i) && row_data_id(plain->iter_key(i), &id)) {
        if (id.chunk >= CHUNK_MAP || !row_list_read(&r->kv->rows, 0, id.generation, id.chunk, &l))
            continue;
        bool known = id.revision <= l.unlisted_revision;
        for (const struct listed_row *row = l.rows; row < l.rows + l.n; row++)
            known |= row->revision == id.revision && row->slice == id.slice;
        assert_true(known);
    }
    plain->iter_free(i);
    assert_data_rows_live(r, 0);
}

static void world_run(struct world *w, unsigned steps)
{
    *w = (struct world){.rig = rig_of_format(FORMAT_PAGES - 1), .epoch = 1};
    rig_serve_all(w->rig);
    change(w->rig, ask(KV_MKDIR, "d"));
    for (unsigned i = 0; i < 2; i++)
        step_put(w->rig, keys[i], &w->files[i]);
    for (unsigned i = 0; i < steps; i++) {
        if (i == steps / 5)
            rig_format(w->rig);
        random_step(w);
    }
    for (unsigned i = 0; i < VIEWS; i++)
        view_end(w, &w->views[i]);
    collect_all(w->rig);
    assert_no_hidden_rows(w->rig);
    for (unsigned i = 0; i < 2; i++) {
        assert_like(w->rig, ask(KV_GET, keys[i]), &w->files[i], true);
        change(w->rig, ask(KV_DELETE, keys[i]));
    }
    collect_all(w->rig);
    assert_int_equal(stored_bytes(w->rig), 0);
    rig_free(w->rig);
}

static void all_kept_versions_equal_their_model_across_the_format_switch(void **state)
{
    struct world *w = mem_alloc(sizeof(*w));
    for (unsigned i = 0; i < (getenv("RGKVFS_FULL") ? 200u : 10u); i++)
        world_run(w, 600);
    mem_free(w);
}

/* Members of all releases must store the same rows. The sum is that of code that writes the ranges one by one. */
static void ranges_that_are_written_together_give_the_same_rows(void **state)
{
    const struct prng seeded = prng;
    struct world *w = mem_alloc(sizeof(*w));
    uint64_t sum = 0;
    fill_noise(1);
    *w = (struct world){.rig = rig_of_format(FORMAT_RESTORES), .epoch = 1};
    rig_serve_all(w->rig);
    change(w->rig, ask(KV_MKDIR, "d"));
    for (unsigned i = 0; i < 2; i++)
        step_put(w->rig, keys[i], &w->files[i]);
    for (unsigned i = 0; i < 3000; i++) {
        random_step(w);
        sum += i % 10 ? 0 : checksum(w->rig);
    }
    rig_free(w->rig);
    mem_free(w);
    prng = seeded;
    assert_int_equal(sum, 0x6e37db7294b4b0au);
}

/* ---- costs ---- */

#define FILE_BYTES DATA_BYTES_MAX

static struct rig *with_file(enum format format)
{
    struct rig *r = rig_of_format(format);
    rig_serve_all(r);
    change(r, ask(KV_MKDIR, "d"));
    change(r, ask(KV_PUT, "d/f"));
    append_to(r, "d/f", draw_bytes(FILE_BYTES));
    return r;
}

/* Writes pages at random, but only those in `mask`, which has a bit for each page of a chunk. */
static void overwrite(struct rig *r, uint32_t page_bytes, uint32_t mask, uint32_t shift_bytes, unsigned writes)
{
    while (writes--) {
        uint32_t page = draw(FILE_BYTES / page_bytes - !!shift_bytes);
        if (mask >> page % (CHUNK / page_bytes) & 1)
            write_at(r, "d/f", page * page_bytes + draw(shift_bytes + 1), draw_bytes(page_bytes));
    }
}

/* Returns the sums for all pages of the file. */
static struct cost cost_of_pages(struct rig *r)
{
    rig_reopen(r);
    cost = (struct cost){0};
    for (uint32_t offset = 0; offset < FILE_BYTES; offset += PAGE)
        assert_int_equal(read_cold(r, ask(KV_GET, "d/f"), offset, PAGE).len, PAGE);
    return cost;
}

static void a_cold_page_costs_its_list_and_one_small_row(void **state)
{
    const unsigned pages = FILE_BYTES / PAGE;
    struct rig *r = with_file(FORMAT_PAGES);
    for (unsigned pass = 0; pass < 6; pass++) {
        struct cost c = cost_of_pages(r);
        assert_true(c.rows == pages && c.scans == 0 && c.rounds == 2 * pages);
        assert_in_range(c.bytes, FILE_BYTES, pages * (DATA_HEAD_BYTES + (pass < 5 ? SLICE_BYTES : PAGE + 100)));
        overwrite(r, PAGE, UINT32_MAX, 0, pass * pages);
    }
    rig_free(r);
}

static void a_patch_reads_a_chunk_once_for_all_its_ranges(void **state)
{
    struct rig *r = with_file(FORMAT_PAGES);
    struct kv_range ranges[16];
    struct kv_request q = ask(KV_PATCH, "d/f");
    for (; q.n_ranges < ARRAY_LEN(ranges); q.n_ranges++)
        ranges[q.n_ranges] = (struct kv_range){q.n_ranges % 2 * CHUNK + q.n_ranges / 2 * PAGE, PAGE / 2};
    q.ranges = ranges;
    q.data = draw_bytes(q.n_ranges * PAGE / 2);
    rig_reopen(r);
    cost = (struct cost){0};
    change(r, q);
    assert_int_equal(cost.scans, 2);
    assert_int_equal(cost.loop_scans, 2);
    rig_free(r);
}

/* A shard's epoch is in the high bits of its revisions, next to the bits that a row list uses for the slice. */
static void slices_are_found_in_a_late_life_of_the_shard(void **state)
{
    const uint64_t epoch = (1u << 17) - 1;
    struct rig *r = rig_of_format(FORMAT_PAGES);
    assert_int_equal(rig_shard(r, KV_IMPORT, 0, epoch, 0), RGKV_OK);
    assert_int_equal(rig_shard(r, KV_ACTIVATE, 0, epoch, 0), RGKV_OK);
    change(r, ask(KV_MKDIR, "d"));
    change(r, ask(KV_PUT, "d/f"));
    append_to(r, "d/f", draw_bytes(FILE_BYTES));
    assert_true(this_version(r, "d/f").version >> 56);
    assert_int_equal(cost_of_pages(r).rows, FILE_BYTES / PAGE);
    rig_free(r);
}

static void an_old_version_costs_the_same_where_it_has_not_changed(void **state)
{
    struct rig *r = with_file(FORMAT_PAGES);
    struct kv_request old = this_version(r, "d/f");
    write_at(r, "d/f", 0, draw_bytes(PAGE));
    rig_reopen(r);
    cost = (struct cost){0};
    read_cold(r, old, PAGE, PAGE);
    assert_true(cost.rows == 1 && cost.bytes == DATA_HEAD_BYTES + SLICE_BYTES);
    rig_free(r);
}

static void assert_little_waste(enum format format, uint32_t page_bytes, uint32_t mask, uint32_t shift_bytes)
{
    struct rig *r = with_file(format);
    if (format < FORMAT_PAGES)
        rig_format(r);
    for (unsigned i = 0; i < 12; i++) {
        overwrite(r, page_bytes, mask, shift_bytes, FILE_BYTES / page_bytes / 2);
        collect_all(r);
        assert_in_range(stored_bytes(r), FILE_BYTES, FILE_BYTES * 3 / 2);
    }
    if (format == FORMAT_PAGES || mask == UINT32_MAX)
        assert_in_range(cost_of_pages(r).bytes, FILE_BYTES, 3 * FILE_BYTES);
    rig_free(r);
}

static void live_rows_take_at_most_half_as_much_again(void **state)
{
    for (enum format format = FORMAT_PAGES - 1; format <= FORMAT_PAGES; format++) {
        for (uint32_t page_bytes = 4096; page_bytes <= 16384; page_bytes *= 2) {
            assert_little_waste(format, page_bytes, UINT32_MAX, 0);
            assert_little_waste(format, page_bytes, UINT32_MAX, page_bytes - 1);
            assert_little_waste(format, page_bytes, 0x5555, 0);
            assert_little_waste(format, page_bytes, 0x7777, 0);
            assert_little_waste(format, page_bytes, 0xfffe, 0);
        }
    }
}

static void writes_that_hide_rows_and_their_collection_read_none(void **state)
{
    struct rig *r = with_file(FORMAT_PAGES);
    struct buf misses = {0};
    rig_reopen(r);
    cost = (struct cost){0};
    for (uint32_t len = PAGE; len <= CHUNK; len *= 8)
        for (uint32_t offset = 0; offset < FILE_BYTES; offset += len)
            write_at(r, "d/f", offset, draw_bytes(len));
    assert_int_equal(cost.rows, 0);
    rig_reopen(r);
    assert_true(kv_is_cached(r->kv, &(struct kv_command){.kind = KV_CLOCK, .time_us = 100 * SECOND}, 0, &misses));
    must_not_wait = true;
    collect_all(r);
    must_not_wait = false;
    assert_in_range(stored_bytes(r), FILE_BYTES, FILE_BYTES * 101 / 100);
    rig_free(r);
}

static void a_pin_and_a_snapshot_keep_only_the_rows_of_their_versions(void **state)
{
    struct rig *r = with_file(FORMAT_PAGES);
    struct kv_request first = this_version(r, "d/f");
    for (unsigned pass = 0; pass < 3; pass++) {
        for (uint32_t offset = 0; offset < FILE_BYTES; offset += PAGE)
            write_at(r, "d/f", offset, draw_bytes(PAGE));
        assert_true(pass || !take(r, 1));
    }
    pin(r, first);
    clock_to(r, r->time_us + OLD_VERSION_TTL_US + SECOND);
    assert_in_range(stored_bytes(r), 3 * FILE_BYTES, 3 * FILE_BYTES * 101 / 100);
    assert_in_range(held_bytes(r, 1), FILE_BYTES, FILE_BYTES * 101 / 100);
    unpin(r, first);
    drop(r, 1);
    collect_all(r);
    assert_in_range(stored_bytes(r), FILE_BYTES, FILE_BYTES * 101 / 100);
    rig_free(r);
}

/* The collector deletes the short truncation row by row, and the long one by a range deletion. */
static void the_lists_of_truncated_chunks_go(void **state)
{
    for (unsigned mib = 1; mib <= 16; mib *= 16) {
        struct rig *r = with_file(FORMAT_PAGES);
        for (unsigned i = 0; i < mib; i++)
            append_to(r, "d/f", draw_bytes(FILE_BYTES));
        assert_int_equal(truncate_to(r, "d/f", CHUNK), RGKV_OK);
        collect_all(r);
        assert_int_equal(rows_of_kind(r, ROW_DATA), CHUNK / SLICE_BYTES + 1);
        rig_free(r);
    }
}

static void a_group_of_the_older_format_refuses_slices_and_lists(void **state)
{
    struct rig *r = with_file(FORMAT_PAGES);
    struct rowkey from = row_shard_range(0), to = rowkey_end(from);
    unsigned refused[UINT8_MAX] = {0};
    struct meta scratch;
    write_at(r, "d/f", SLICE_BYTES, draw_bytes(SLICE_BYTES));
    rig_save(r);
    struct table_iter *i = plain->iter(r->table, NULL, rowkey_bytes(&from), rowkey_bytes(&to));
    while (plain->iter_next(i)) {
        struct bytes key = plain->iter_key(i), value = plain->iter_value(i);
        struct data_id id;
        assert_true(row_valid(FORMAT_PAGES, 0, 1, key, value, &scratch));
        refused[key.data[2]] += !row_valid(FORMAT_PAGES - 1, 0, 1, key, value, &scratch);
        if (row_data_id(key, &id) && id.chunk >= CHUNK_LISTS)
            assert_false(row_valid(FORMAT_PAGES, 0, 1, key, bytes_first(value, value.len - 1), &scratch));
    }
    plain->iter_free(i);
    assert_int_equal(refused[ROW_DATA], FILE_BYTES / SLICE_BYTES);
    assert_int_equal(refused[ROW_QUEUE], 1);
    rig_free(r);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(all_kept_versions_equal_their_model_across_the_format_switch),
        cmocka_unit_test(a_cold_page_costs_its_list_and_one_small_row),
        cmocka_unit_test(ranges_that_are_written_together_give_the_same_rows),
        cmocka_unit_test(a_patch_reads_a_chunk_once_for_all_its_ranges),
        cmocka_unit_test(slices_are_found_in_a_late_life_of_the_shard),
        cmocka_unit_test(an_old_version_costs_the_same_where_it_has_not_changed),
        cmocka_unit_test(live_rows_take_at_most_half_as_much_again),
        cmocka_unit_test(writes_that_hide_rows_and_their_collection_read_none),
        cmocka_unit_test(a_pin_and_a_snapshot_keep_only_the_rows_of_their_versions),
        cmocka_unit_test(the_lists_of_truncated_chunks_go),
        cmocka_unit_test(a_group_of_the_older_format_refuses_slices_and_lists),
    };
    return cmocka_run_group_tests(tests, make_noise, NULL);
}
