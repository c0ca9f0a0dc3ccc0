/* Deleting reads no extent, and needs no readable data row (P124).
 *
 * Two members apply the same commands. The sound member has a plain table. In the table of the damaged member, large
 * rows become references to a segment that does not exist. After each command both must have the same rows. */
#include "tests/unit/kv_help.h"

#include "base/prng.h"
#include "kv/bad_chunks.h"
#include "kv/lifetime.h"
#include "kv/volume/batch.h"
#include "rows/cold.h"
#include "rows/extent.h"
#include "store/extents/extent_table.h"
#include "tests/unit/store_dir.h"
#include "wire/msg.h"

#define CHUNK ((size_t)VALUE_CHUNK_BYTES)
#define EXTENT_BYTES_MIN 1000u

static uint8_t noise[4 * CHUNK];
static struct {
    struct rig *sound, *damaged;
    struct rig *destination; /* Of a move of the shard, or NULL. */
    struct extent_table_options extents;
    bool rows_unreadable; /* The damaged member cannot read any data row. */
    bool prefetches_fail; /* Reads of extents may be tried, as long as no command needs them. */
    bool keeps_new_rows;  /* The damaged member loses no further rows. */
    unsigned failed_reads;
    uint64_t history; /* A hash of the rows after each command. */
} t;

/* ---- the two members ---- */

static enum rgkv_err refuse_data(const struct table *table, struct bytes key, bool may_wait)
{
    t.failed_reads += row_is_data(key);
    return row_is_data(key) ? RGKV_DAMAGED : RGKV_OK;
}

/* Replaces the large rows by references if `loses`. Returns a hash in which a row and its reference are equal. */
static uint64_t visit_rows(struct table *table, bool loses)
{
    struct table_iter *i = table_iter(table, NULL, BYTES_EMPTY, bytes_str(TABLE_APPLIED_KEY));
    struct buf reference = {0};
    uint64_t hash = 0;
    while (table->ops->iter_next(i)) {
        struct table_change c = {TABLE_PUT, table->ops->iter_key(i), table->ops->iter_value(i)};
        if (extent_key_fits(c.key) && c.value.len >= EXTENT_BYTES_MIN) {
            struct reader r = reader_of(c.value);
            uint32_t head = read_le32(&r);
            buf_clear(&reference);
            extent_encode(&(struct extent){head, 1, 0, (uint32_t)r.rest.len, hash64(r.rest)}, &reference);
            c.value = buf_bytes(&reference);
            assert_int_equal(table_write(table, &c, loses), RGKV_OK);
        }
        hash = hash64_seeded(c.value, hash64_seeded(c.key, hash));
    }
    table->ops->iter_free(i);
    buf_release(&reference);
    return hash;
}

/* Each read of an extent fails, also that of a prefetch. */
static bool read_has_failed(void)
{
    return t.damaged->table->ops->take_read_error(t.damaged->table, &t.damaged->out) != RGKV_OK;
}

/* Some references are not cached at the first attempt, so they get onto the miss list. */
static void prefetch(const struct kv_command *c)
{
    struct buf misses = {0};
    for (unsigned every = 0; every < 5; every++) {
        table_mem_cold(t.extents.inner, every);
        kv_is_cached(t.damaged->kv, c, 0, &misses);
        kv_prefetch(t.damaged->table, buf_bytes(&misses));
        buf_clear(&misses);
    }
    table_mem_cold(t.extents.inner, 0);
    buf_release(&misses);
}

static void apply(struct kv_command c)
{
    unsigned failed_before = t.failed_reads;
    t.damaged->time_us = t.sound->time_us;
    assert_int_equal(rig_apply(t.sound, &c), RGKV_OK);
    rig_save(t.sound);
    table_mem_before_read(t.extents.inner, t.rows_unreadable ? refuse_data : NULL);
    prefetch(&c);
    assert_int_equal(rig_apply(t.damaged, &c), RGKV_OK);
    rig_save(t.damaged);
    table_mem_before_read(t.extents.inner, NULL);
    if (!t.prefetches_fail)
        assert_int_equal(read_has_failed(), t.failed_reads > failed_before);
    uint64_t rows = visit_rows(t.sound->table, false);
    assert_int_equal(visit_rows(t.extents.inner, !t.keeps_new_rows), rows);
    t.history = t.history * 31 + rows;
}

static void members_start(enum format format)
{
    memset(&t, 0, sizeof(t));
    t.sound = rig_new_first(1);
    t.damaged = rig_new_first(1);
    t.extents = (struct extent_table_options){.inner = t.damaged->table,
                                              .free = table_free,
                                              .vfs = vfs_posix_new(),
                                              .dir = in_store_dir("extents"),
                                              .shared = extents_shared_new(CHUNK),
                                              .places = wal_places_new(store_dir, WAL_LARGE_ENTRY_BYTES),
                                              .sizes = EXTENT_SIZES_DEFAULT};
    kv_free(t.damaged->kv);
    assert_int_equal(extent_table_open(&t.extents, &t.damaged->table, NULL), RGKV_OK);
    rig_open(t.damaged);
    apply((struct kv_command){.kind = KV_FORMAT, .epoch = format});
    apply((struct kv_command){.kind = KV_IMPORT, .epoch = 1});
    apply((struct kv_command){.kind = KV_ACTIVATE, .epoch = 1});
}

static void members_free(void)
{
    rig_free(t.sound);
    rig_free(t.damaged);
    extents_shared_free(t.extents.shared);
    wal_places_free(t.extents.places);
    vfs_posix_free(t.extents.vfs);
}

/* ---- commands ---- */

static struct kv_attr change(enum kv_op op, const char *name, struct kv_request q)
{
    q.op = op;
    q.key = bytes_str(name);
    q.client = t.sound->client;
    q.seq = q.floor = ++t.sound->seq;
    q.born_us = t.sound->time_us;
    apply((struct kv_command){.kind = KV_REQUEST, .request = q});
    return t.sound->last.reply.attr;
}

static struct kv_request with_data(size_t len) { return (struct kv_request){.data = bytes_of(noise, len)}; }
static void remove_file(const char *name) { change(KV_DELETE, name, with_data(0)); }

static void write_at(const char *name, uint64_t upload, uint64_t offset, size_t len)
{
    struct kv_range range = {offset, (uint32_t)len};
    struct kv_request q = {.data = bytes_of(noise, len), .ranges = &range, .n_ranges = 1, .upload.id = upload};
    change(upload ? KV_UPLOAD_WRITE : KV_PATCH, name, q);
}

/* Writes the file in pieces, as a volume does. */
static void create(const char *name, size_t len)
{
    change(KV_PUT, name, with_data(0));
    for (size_t at = 0; at < len; at += sizeof(noise))
        write_at(name, 0, at, MIN(len - at, sizeof(noise)));
}

static void cut(const char *name, uint64_t size)
{
    change(KV_PATCH, name, (struct kv_request){.flags = KV_TRUNCATE, .new_size = size});
}

static uint64_t begin_upload(void)
{
    uint64_t id = change(KV_UPLOAD_OPEN, "upload", with_data(0)).version;
    write_at("upload", id, 0, 3 * CHUNK);
    return id;
}

static void pass_time(uint64_t us)
{
    t.sound->time_us += us + SECOND;
    while (kv_clock_due(t.sound->kv, t.sound->time_us, 0))
        apply((struct kv_command){.kind = KV_CLOCK});
}

static void take_snapshot(void) { apply((struct kv_command){.kind = KV_BARRIER, .fs_snapshot = 1}); }

/* The damaged member counts the rows, and the sound member sends them. */
static void copy_first_round(void)
{
    struct kv_shard_status s = {0};
    struct kv_command sum;
    uint64_t steps;
    assert_int_equal(rig_shard(t.destination, KV_IMPORT, 0, 2, 1), RGKV_OK);
    apply((struct kv_command){.kind = KV_COPY, .epoch = 2, .round = 1});
    assert_true(kv_copy_next(t.damaged->kv, &(struct kv_pull){.epoch = 2}, &sum, &steps));
    apply(sum);
    for (; !s.import_round; kv_shard_status(t.destination->kv, 0, &s))
        rig_copy_piece(t.sound, t.destination, 2, CHUNK);
}

static void collect_everything(bool has_snapshot)
{
    if (t.destination)
        copy_first_round();
    pass_time(OLD_VERSION_TTL_US);
    if (has_snapshot)
        apply((struct kv_command){.kind = KV_DROP_SNAPSHOT, .fs_snapshot = 1});
    pass_time(kv_format(t.sound->kv) >= FORMAT_ABSENCES ? UPLOAD_KEPT_US : UPLOAD_TTL_US);
    pass_time(OLD_VERSION_TTL_US);
    assert_int_equal(rows_of_table(t.sound, "\0\0d", 3), 0);
}

/* ---- workloads ---- */

static void end_files_in_each_way(size_t len, bool has_snapshot, bool rows_unreadable)
{
    const char *const names[] = {"removed", "put", "renamed over", "emptied", "expired", "cloned"};
    for (size_t i = 0; i < ARRAY_LEN(names); i++)
        create(names[i], len);
    const struct kv_attr source = t.sound->last.reply.attr;
    change(KV_PUT, "clone",
           (struct kv_request){.flags = KV_CLONE, .key2 = bytes_str("cloned"), .clone = {source.ino, source.version}});
    change(KV_XATTR_SET, "expired",
           (struct kv_request){.xattr_name = bytes_str(LIFETIME_TTL_XATTR), .data = bytes_str("1")});
    assert_int_equal(stat_of(t.sound, "expired"), RGKV_OK);
    const struct kv_request expire = {.op = KV_EXPIRE, .flags = KV_IF_INO, .ino = t.sound->reply.attr.ino};
    change(KV_PUT, "one put", with_data(3 * CHUNK));
    begin_upload(); /* This one expires. */
    uint64_t dropped = begin_upload();
    if (has_snapshot)
        take_snapshot();

    t.rows_unreadable = rows_unreadable;
    change(KV_UPLOAD_DROP, "upload", (struct kv_request){.upload.id = dropped});
    remove_file("removed");
    change(KV_PUT, "put", with_data(1));
    change(KV_RENAME, "put", (struct kv_request){.key2 = bytes_str("renamed over")});
    cut("emptied", 0);
    remove_file("cloned");
    remove_file("clone");
    pass_time(SECOND + LIFETIME_GRACE_US);
    apply((struct kv_command){.kind = KV_REQUEST, .request = expire});
    remove_file("one put");
    collect_everything(has_snapshot);
}

static void end_parts_of_files(bool has_snapshot)
{
    create("sliced", 20 * CHUNK);
    change(KV_PUT, "unlisted", with_data(4 * CHUNK));
    for (unsigned i = 0; i < 31; i++) /* The next write to this chunk rewrites it. */
        write_at("unlisted", 0, i, 1);
    if (has_snapshot)
        take_snapshot();
    write_at("sliced", 0, 0, 2 * CHUNK);
    write_at("unlisted", 0, 0, 2 * CHUNK);
    change(KV_PATCH, "sliced", (struct kv_request){.flags = KV_PUNCH, .large = true, .span = {3 * CHUNK, 5 * CHUNK}});
    cut("sliced", 7 * CHUNK);
    cut("unlisted", 3 * CHUNK);
    pass_time(OLD_VERSION_TTL_US);
    remove_file("sliced");
    remove_file("unlisted");
    collect_everything(has_snapshot);
}

static const size_t lengths[] = {20000, 2 * CHUNK + 5000, 12 * CHUNK, 20 * CHUNK};

/* Returns a hash of all states that the members went through. */
static uint64_t run_all_workloads(enum format format)
{
    uint64_t history = 0;
    for (unsigned has_snapshot = 0; has_snapshot < 2; has_snapshot++) {
        for (size_t i = 0; i <= ARRAY_LEN(lengths); i++) {
            members_start(format);
            if (i < ARRAY_LEN(lengths))
                end_files_in_each_way(lengths[i], has_snapshot, false);
            else
                end_parts_of_files(has_snapshot);
            history = history * 31 + t.history;
            members_free();
        }
    }
    return history;
}

/* ---- tests ---- */

static void deleting_reads_no_extent(void **state) { run_all_workloads(FORMAT_NEWEST); }

/* The hash comes from the code of release 0.14.0, with two sound members. It must never change (P11). */
static void before_the_switch_each_command_leaves_the_rows_of_the_older_release(void **state)
{
    assert_int_equal(run_all_workloads(FORMAT_EXTENTS), 0x813e0c29dc029e8c);
}

static void files_are_deleted_although_the_table_cannot_read_their_rows(void **state)
{
    for (unsigned has_snapshot = 0; has_snapshot < 2; has_snapshot++) {
        for (size_t i = 0; i < ARRAY_LEN(lengths); i++) {
            members_start(FORMAT_NEWEST);
            end_files_in_each_way(lengths[i], has_snapshot, true);
            assert_true(t.failed_reads);
            members_free();
        }
    }
}

static void one_command_collects_many_short_files(void **state)
{
    members_start(FORMAT_NEWEST);
    for (unsigned i = 0; i < 21; i++)
        create("file", 5000);
    t.sound->time_us += OLD_VERSION_TTL_US + SECOND;
    apply((struct kv_command){.kind = KV_CLOCK});
    assert_int_equal(rows_of_table(t.sound, "\0\0d", 3), 1);
    members_free();
}

static void a_start_and_the_drop_of_a_shard_read_no_extent(void **state)
{
    members_start(FORMAT_NEWEST);
    create("file", CHUNK);
    rig_reopen(t.damaged);
    assert_false(read_has_failed());
    apply((struct kv_command){.kind = KV_FREEZE, .epoch = 2});
    apply((struct kv_command){.kind = KV_DROP, .epoch = 2});
    assert_int_equal(rows_of_table(t.sound, "\0\0d", 3), 0);
    members_free();
}

static void a_read_of_a_lost_extent_still_fails(void **state)
{
    const struct kv_request q = {.op = KV_GET, .key = bytes_str("file"), .length = CHUNK};
    members_start(FORMAT_NEWEST);
    create("file", CHUNK);
    assert_int_equal(kv_read(t.damaged->kv, &q, &t.damaged->out, &t.damaged->reply), RGKV_DAMAGED);
    assert_true(read_has_failed());
    members_free();
}

/* ---- lost rows (P132) ---- */

/* The new rows are short, so they stay readable. */
static void lost_rows_that_only_a_snapshot_needs_fail_no_read(void **state)
{
    const struct kv_request q = {.op = KV_GET, .key = bytes_str("file"), .length = 2 * CHUNK};
    members_start(FORMAT_NEWEST);
    create("file", 2 * CHUNK);
    take_snapshot();
    change(KV_PATCH, "file", (struct kv_request){.flags = KV_PUNCH, .span = {0, 2 * CHUNK}, .large = true});
    write_at("file", 0, 10, 100);
    write_at("file", 0, CHUNK + 10, 100);
    assert_int_equal(kv_read(t.sound->kv, &q, &t.sound->out, &t.sound->reply), RGKV_OK);
    assert_int_equal(kv_read(t.damaged->kv, &q, &t.damaged->out, &t.damaged->reply), RGKV_OK);
    assert_int_equal(t.damaged->reply.data.len, 2 * CHUNK);
    assert_memory_equal(t.damaged->reply.data.data, t.sound->reply.data.data, 2 * CHUNK);
    members_free();
}

static bool has_bad_row(const void *arg, struct bytes from, struct bytes to) { return true; }

static uint64_t draw_offset(struct prng *p) { return prng_below(p, 5) * CHUNK + prng_below(p, 2) * prng_below(p, 900); }

/* apply() fails if the damaged member needs an extent. */
static void patches_that_pass_the_check_need_no_lost_row(void **state)
{
    static const uint32_t kinds[] = {0, 0, 0, KV_TRUNCATE, KV_PUNCH, KV_GROW, KV_PUNCH | KV_GROW};
    struct unapplied *ahead = unapplied_new(0);
    unsigned passed = 0, refused = 0;
    struct prng p;
    prng_init(&p, 1);
    members_start(FORMAT_NEWEST);
    t.prefetches_fail = true;
    for (unsigned i = 0; i < 600; i++) {
        if (i % 30 == 0)
            create("file", CHUNK + draw_offset(&p) + 5000 * prng_below(&p, 2));
        const struct kv_range range = {draw_offset(&p), prng_chance(&p, 1, 3) ? CHUNK : 50};
        struct kv_request q = {.op = KV_PATCH, .key = bytes_str("file"), .large = true};
        q.flags = kinds[prng_below(&p, ARRAY_LEN(kinds))];
        if (q.flags == KV_TRUNCATE)
            q.new_size = range.offset;
        else if (q.flags)
            q.span = (struct kv_span){range.offset, range.offset + range.len};
        else
            q.ranges = &range, q.n_ranges = 1, q.data = bytes_of(noise, range.len);
        unapplied_begin(ahead, 0);
        if (kv_check_bad_chunks(t.damaged->kv, &q, &(struct bad_chunks){has_bad_row, &t}, ahead, NULL)) {
            refused++;
            continue;
        }
        change(KV_PATCH, "file", q);
        passed++;
    }
    assert_true(passed > 100 && refused > 100);
    unapplied_free(ahead);
    members_free();
}

/* ---- a leader that knows none of its lost rows; apply() fails if an entry that it has logged reads one ---- */

static struct {
    struct unapplied *ahead;
    struct blob *log[64];
    uint64_t applied, last;
    unsigned refused;
} leader;

static void leader_start(void)
{
    members_start(FORMAT_NEWEST);
    t.prefetches_fail = true;
    memset(&leader, 0, sizeof(leader));
    leader.ahead = unapplied_new(0);
}

static void leader_apply(uint64_t index)
{
    t.keeps_new_rows = true;
    while (leader.applied < MIN(index, leader.last)) {
        struct blob *entry = leader.log[++leader.applied % ARRAY_LEN(leader.log)];
        struct arena arena = {0};
        struct kv_command c;
        assert_int_equal(kv_command_decode(blob_bytes(entry), &arena, &c), RGKV_OK);
        apply(c);
        arena_release(&arena);
        blob_unref(entry);
    }
    t.keeps_new_rows = false;
}

static void leader_free(void)
{
    leader_apply(leader.last);
    unapplied_free(leader.ahead);
    members_free();
}

static enum rgkv_err leader_check(const struct kv_request *q, struct buf *misses)
{
    unapplied_begin(leader.ahead, leader.applied);
    return kv_check_bad_chunks(t.damaged->kv, q, &(struct bad_chunks){0}, leader.ahead, misses);
}

/* Follows node/disk/precheck.c. Returns true if the request was logged. */
static bool leader_propose(struct kv_request q)
{
    struct buf misses = {0};
    q.client = t.sound->client;
    q.seq = q.floor = ++t.sound->seq;
    q.born_us = t.sound->time_us;
    q.large = true;
    leader_apply(unapplied_last_diversion(leader.ahead, &q));
    enum rgkv_err err = leader_check(&q, &misses);
    buf_release(&misses);
    if (err == RGKV_PENDING)
        err = leader_check(&q, NULL);
    leader.refused += err != RGKV_OK;
    if (err)
        return false;
    assert_true(++leader.last - leader.applied <= ARRAY_LEN(leader.log));
    leader.log[leader.last % ARRAY_LEN(leader.log)] = kv_command_encode(&(struct kv_command){KV_REQUEST, .request = q});
    unapplied_logged(leader.ahead, &q, leader.last);
    return true;
}

#define FILE_BYTES (2 * CHUNK + 9000)

/* Prefers the borders of chunks, and the end of a file of FILE_BYTES. */
static struct kv_range draw_range(struct prng *p)
{
    static const uint32_t lens[] = {1, 4096, 9000, 9000, 12000, 20000, CHUNK};
    const uint64_t starts[] = {0, 9000, prng_below(p, 4000), prng_below(p, CHUNK), prng_below(p, CHUNK)};
    const uint64_t chunk = prng_below(p, 3) + prng_chance(p, 1, 20), start = starts[prng_below(p, ARRAY_LEN(starts))];
    return (struct kv_range){chunk * CHUNK + start, lens[prng_below(p, ARRAY_LEN(lens))]};
}

static struct kv_request draw_request(struct prng *p, struct kv_range ranges[static 2])
{
    struct kv_request q = {.op = KV_PATCH, .key = bytes_str("a")};
    const uint64_t kind = prng_below(p, 20);
    ranges[0] = draw_range(p);
    ranges[1] = draw_range(p);
    if (kind == 0)
        return (struct kv_request){.op = KV_EXCHANGE, .key = q.key, .key2 = bytes_str("b")};
    if (kind <= 2)
        return (struct kv_request){.op = KV_APPEND, .key = q.key, .data = bytes_of(noise, ranges->len)};
    if (kind <= 4) {
        q.flags = (uint32_t[]){KV_PUNCH, KV_GROW, KV_PUNCH | KV_GROW}[prng_below(p, 3)];
        q.span = (struct kv_span){ranges->offset, ranges->offset + ranges->len};
        return q;
    }
    if (kind == 5) {
        q.flags = KV_TRUNCATE;
        q.new_size = draw_range(p).offset;
    }
    q.ranges = ranges;
    q.n_ranges = kind == 5 ? (unsigned)prng_below(p, 2) : 1 + (kind < 10);
    q.data = bytes_of(noise, 0);
    for (unsigned i = 0; i < q.n_ranges; i++)
        q.data.len += ranges[i].len;
    return q;
}

static void a_leader_logs_no_request_that_meets_an_unknown_lost_row(void **state)
{
    unsigned refused = 0, logged = 0;
    struct prng p;
    prng_init(&p, 1);
    for (unsigned run = 0; run < 150; run++) {
        leader_start();
        change(KV_PUT, run % 2 ? "a" : "b", with_data(FILE_BYTES));
        create(run % 2 ? "b" : "a", run % 3 ? FILE_BYTES : CHUNK);
        for (unsigned i = 0; i < 30; i++) {
            logged += leader_propose(draw_request(&p, (struct kv_range[2]){0}));
            leader_apply(leader.applied + prng_chance(&p, run % 4, 4));
        }
        refused += leader.refused;
        leader_free();
    }
    assert_true(logged > 1000 && refused > 500);
}

static struct change draw_change(struct prng *p, uint64_t ino)
{
    const struct kv_range r = draw_range(p);
    const uint64_t kind = prng_below(p, 20);
    if (kind == 0)
        return (struct change){CHANGE_TRUNCATE, .ino = ino, .offset = r.offset};
    if (kind <= 2)
        return (struct change){CHANGE_ALLOCATE, kind == 1 ? CHANGE_PUNCHES : CHANGE_GROWS, .ino = ino,
                               .offset = r.offset, .length = r.len};
    return (struct change){CHANGE_WRITE, .ino = ino, .offset = kind <= 6 ? FILE_BYTES : r.offset,
                           .data = bytes_of(noise, r.len)};
}

static void a_leader_logs_no_batch_that_meets_an_unknown_lost_row(void **state)
{
    unsigned refused = 0, logged = 0;
    uint8_t key[KEY_NUMBER_BYTES];
    struct buf data = {0};
    struct prng p;
    prng_init(&p, 1);
    for (unsigned run = 0; run < 100; run++) {
        leader_start();
        change(KV_MKDIR, "v", with_data(0));
        const uint64_t ino = change(KV_PUT, "v/a", with_data(FILE_BYTES)).ino;
        pass_time(0);
        const struct kv_attr volume = change(KV_VOLUME_TAKE, "v", (struct kv_request){.data = bytes_str("host")});
        for (unsigned i = 0; i < 30; i++) {
            buf_clear(&data);
            batch_head_put(&data, &(struct batch_head){volume.version, leader.last + 1});
            for (uint64_t n = 1 + prng_below(&p, 3); n--;)
                change_put(&data, (struct change[]){draw_change(&p, ino)});
            logged += leader_propose((struct kv_request){.op = KV_VOLUME_BATCH,
                                                         .key = key_for_ino(volume.ino, key),
                                                         .data = buf_bytes(&data)});
            leader_apply(leader.applied + prng_chance(&p, run % 4, 8));
        }
        refused += leader.refused;
        leader_free();
    }
    assert_true(logged > 500 && refused > 500);
    buf_release(&data);
}

/* Returns how many adjacent writes into one lost chunk pass the check while none is applied. */
static uint64_t writes_until_refusal(uint32_t len)
{
    struct kv_range range = {0, len};
    const struct kv_request q = {
        .op = KV_PATCH, .key = bytes_str("a"), .ranges = &range, .n_ranges = 1, .data = bytes_of(noise, len)};
    leader_start();
    change(KV_PUT, "a", with_data(FILE_BYTES));
    while (leader_propose(q))
        range.offset += len;
    leader_free();
    return leader.last;
}

static void a_leader_reads_a_chunk_only_for_the_write_that_rewrites_it(void **state)
{
    assert_int_equal(writes_until_refusal(4096), 7);
}

static void a_leader_counts_the_rows_of_unapplied_writes(void **state)
{
    assert_int_equal(writes_until_refusal(1), 31);
}

static void a_leader_reads_no_chunk_for_pages_that_replace_their_rows(void **state)
{
    struct kv_range page = {0, 4096};
    const struct kv_request q = {
        .op = KV_PATCH, .key = bytes_str("a"), .ranges = &page, .n_ranges = 1, .data = bytes_of(noise, page.len)};
    leader_start();
    change(KV_PUT, "a", with_data(FILE_BYTES));
    for (uint64_t i = 0; i < 21; i++) {
        page.offset = i % 7 * page.len;
        assert_true(leader_propose(q));
        leader_apply(7);
    }
    page.offset += page.len;
    assert_false(leader_propose(q));
    leader_free();
}

static void P141_deleting_during_a_move_reads_no_extent_and_reaches_the_destination(void **state)
{
    for (unsigned i = 0; i < 2 * ARRAY_LEN(lengths); i++) {
        members_start(FORMAT_NEWEST);
        t.destination = rig_new_blank(1);
        end_files_in_each_way(lengths[i / 2], i % 2, false);
        rig_copy(t.sound, t.destination, 2, CHUNK);
        assert_int_equal(rows_of_table(t.destination, "\0\0d", 3), 0);
        rig_free(t.destination);
        members_free();
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(deleting_reads_no_extent),
        cmocka_unit_test(before_the_switch_each_command_leaves_the_rows_of_the_older_release),
        cmocka_unit_test(files_are_deleted_although_the_table_cannot_read_their_rows),
        cmocka_unit_test(one_command_collects_many_short_files),
        cmocka_unit_test(a_start_and_the_drop_of_a_shard_read_no_extent),
        cmocka_unit_test(a_read_of_a_lost_extent_still_fails),
        cmocka_unit_test(lost_rows_that_only_a_snapshot_needs_fail_no_read),
        cmocka_unit_test(patches_that_pass_the_check_need_no_lost_row),
        cmocka_unit_test(a_leader_logs_no_request_that_meets_an_unknown_lost_row),
        cmocka_unit_test(a_leader_logs_no_batch_that_meets_an_unknown_lost_row),
        cmocka_unit_test(a_leader_reads_a_chunk_only_for_the_write_that_rewrites_it),
        cmocka_unit_test(a_leader_counts_the_rows_of_unapplied_writes),
        cmocka_unit_test(a_leader_reads_no_chunk_for_pages_that_replace_their_rows),
        cmocka_unit_test(P141_deleting_during_a_move_reads_no_extent_and_reaches_the_destination),
    };
    for (size_t i = 0; i < sizeof(noise); i++)
        noise[i] = (uint8_t)(i * 131 + (i >> 8));
    return cmocka_run_group_tests(tests, store_dir_make, store_dir_remove);
}
