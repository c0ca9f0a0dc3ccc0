/* Values in pieces (P27) and extended attributes. */
#include "kv/machine.h"
#include "kv/usage/names.h"
#include "tests/unit/kv_help.h"

static struct kv_request piece(uint64_t id, uint64_t offset, struct bytes data, struct kv_range *range)
{
    *range = (struct kv_range){offset, (uint32_t)data.len};
    struct kv_request q = ask(KV_UPLOAD_WRITE, "f");
    q.upload.id = id;
    q.data = data;
    q.n_ranges = 1;
    q.ranges = range;
    return q;
}

static uint64_t stage_begin(struct rig *r)
{
    assert_int_equal(on(r, KV_UPLOAD_OPEN, "f"), RGKV_OK);
    return r->last.reply.attr.version;
}

static enum rgkv_err stage_add(struct rig *r, struct kv_upload *s, uint64_t offset, struct bytes data)
{
    struct kv_range range;
    struct kv_request q = piece(s->id, offset, data, &range);
    s->pieces++;
    s->hash += kv_piece_hash(&q);
    s->length = MAX(s->length, offset + data.len);
    return rig_do(r, q);
}

static enum rgkv_err commit(struct rig *r, const char *key, const struct kv_upload *s, uint32_t flags)
{
    struct kv_request q = ask(KV_PUT, key);
    q.flags = KV_UPLOADED | flags;
    q.upload = *s;
    return rig_do(r, q);
}

static uint64_t stage_rows(struct rig *r) { return rows_of_table(r, "\0\0t", 3); }

static void fill_noise(uint8_t *to, size_t len)
{
    for (size_t i = 0; i < len; i++)
        to[i] = (uint8_t)(i * 131 + (i >> 8) + (i >> 16) * 7);
}

#define BIG (3u << 20)
static uint8_t noise[BIG];

static void assert_content(struct rig *r, const char *key, const uint8_t *want, uint64_t len)
{
    for (uint64_t at = 0; at < len; at += DATA_BYTES_MAX) {
        struct kv_request q = ask(KV_GET, key);
        q.offset = at;
        q.length = DATA_BYTES_MAX;
        assert_int_equal(rig_read(r, q), RGKV_OK);
        assert_int_equal(r->reply.attr.size, len);
        assert_int_equal(r->reply.data.len, MIN(DATA_BYTES_MAX, len - at));
        assert_memory_equal(r->reply.data.data, want + at, r->reply.data.len);
    }
}

static void stage_noise(struct rig *r, struct kv_upload *s, size_t len)
{
    fill_noise(noise, BIG);
    *s = (struct kv_upload){.id = stage_begin(r)};
    for (size_t at = 0; at < len; at += DATA_BYTES_MAX)
        assert_int_equal(stage_add(r, s, at, bytes_of(noise + at, MIN(DATA_BYTES_MAX, len - at))), RGKV_OK);
}

static void pieces_are_seen_by_nobody_before_their_commit(void **state)
{
    struct rig *r = rig_new(1);
    struct kv_upload s;
    put(r, "f", "old");
    stage_noise(r, &s, BIG);
    assert_value(r, "f", "old");
    assert_int_equal(commit(r, "f", &s, 0), RGKV_OK);
    assert_content(r, "f", noise, BIG);
    assert_int_equal(stage_rows(r), 0);
    rig_free(r);
}

static void pieces_may_come_in_any_order_and_leave_holes(void **state)
{
    struct rig *r = rig_new(1);
    struct kv_upload s = {.id = stage_begin(r)};
    fill_noise(noise, BIG);
    assert_int_equal(stage_add(r, &s, 2u << 20, bytes_of(noise + (2u << 20), 1u << 20)), RGKV_OK);
    assert_int_equal(stage_add(r, &s, 0, bytes_of(noise, 700000)), RGKV_OK);
    memset(noise + 700000, 0, (2u << 20) - 700000);
    assert_int_equal(commit(r, "f", &s, 0), RGKV_OK);
    assert_content(r, "f", noise, BIG);
    rig_free(r);
}

static void a_commit_that_means_other_pieces_changes_nothing(void **state)
{
    struct rig *r = rig_new(1);
    struct kv_upload s, lie;
    put(r, "f", "old");
    stage_noise(r, &s, BIG);
    lie = s;
    lie.pieces++;
    assert_int_equal(commit(r, "f", &lie, 0), RGKV_STALE);
    lie = s;
    lie.hash++;
    assert_int_equal(commit(r, "f", &lie, 0), RGKV_STALE);
    lie = s;
    lie.length--;
    assert_int_equal(commit(r, "f", &lie, 0), RGKV_STALE);
    lie = s;
    lie.id++;
    assert_int_equal(commit(r, "f", &lie, 0), RGKV_STALE);
    r->client++;
    assert_int_equal(commit(r, "f", &s, 0), RGKV_STALE);
    r->client--;
    assert_value(r, "f", "old");
    assert_int_equal(commit(r, "f", &s, 0), RGKV_OK);
    assert_content(r, "f", noise, BIG);
    rig_free(r);
}

static void a_commit_that_is_refused_leaves_the_stage_open(void **state)
{
    struct rig *r = rig_new(1);
    struct kv_upload s;
    put(r, "f", "old");
    stage_noise(r, &s, BIG);
    assert_int_equal(commit(r, "f", &s, KV_IF_EMPTY), RGKV_VERSION);
    assert_int_equal(commit(r, "none/f", &s, 0), RGKV_NOT_FOUND);
    truncate_to(r, "f", 0);
    assert_int_equal(commit(r, "f", &s, KV_IF_EMPTY), RGKV_OK);
    assert_content(r, "f", noise, BIG);
    assert_int_equal(commit(r, "f", &s, 0), RGKV_STALE);
    rig_free(r);
}

static void a_piece_without_its_stage_is_refused(void **state)
{
    struct rig *r = rig_new(1);
    struct kv_upload s = {.id = 99};
    assert_int_equal(stage_add(r, &s, 0, bytes_str("x")), RGKV_STALE);
    s.id = stage_begin(r);
    struct kv_request drop = ask(KV_UPLOAD_DROP, "f");
    drop.upload.id = s.id;
    assert_int_equal(rig_do(r, drop), RGKV_OK);
    assert_int_equal(stage_add(r, &s, 0, bytes_str("x")), RGKV_STALE);
    assert_int_equal(rig_do(r, drop), RGKV_OK);
    rig_free(r);
}

static void a_retried_piece_counts_once(void **state)
{
    struct rig *r = rig_new(1);
    struct kv_upload s = {.id = stage_begin(r)};
    assert_int_equal(stage_add(r, &s, 0, bytes_str("abc")), RGKV_OK);
    r->seq--;
    struct kv_range range;
    assert_int_equal(rig_do(r, piece(s.id, 0, bytes_str("abc"), &range)), RGKV_OK);
    assert_true(r->last.duplicate);
    assert_int_equal(commit(r, "f", &s, 0), RGKV_OK);
    assert_value(r, "f", "abc");
    rig_free(r);
}

static void an_empty_piece_renews_an_upload_and_changes_no_byte(void **state)
{
    struct rig *r = rig_new(1);
    struct kv_upload s;
    stage_noise(r, &s, BIG - 5);
    for (unsigned i = 0; i < 4; i++) {
        struct kv_request q = ask(KV_UPLOAD_WRITE, "f");
        q.upload.id = s.id;
        s.pieces++;
        s.hash += kv_piece_hash(&q);
        clock_to(r, r->time_us + UPLOAD_TTL_US / 2);
        assert_int_equal(rig_do(r, q), RGKV_OK);
    }
    assert_int_equal(commit(r, "f", &s, 0), RGKV_OK);
    assert_content(r, "f", noise, BIG - 5);
    rig_free(r);
}

static void an_abandoned_stage_is_collected_with_its_rows_and_a_busy_one_is_not(void **state)
{
    struct rig *r = rig_new(1);
    struct kv_upload s;
    stage_noise(r, &s, BIG);
    assert_true(rows_of_table(r, "\0\0d", 3) >= BIG / VALUE_CHUNK_BYTES);
    clock_to(r, r->time_us + UPLOAD_TTL_US / 2);
    assert_int_equal(stage_add(r, &s, 0, bytes_str("x")), RGKV_OK);
    clock_to(r, r->time_us + UPLOAD_TTL_US / 2 + SECOND);
    assert_int_equal(stage_rows(r), 1);
    clock_to(r, r->time_us + UPLOAD_KEPT_US);
    assert_int_equal(stage_rows(r), 0);
    assert_int_equal(rows_of_table(r, "\0\0d", 3), 0);
    assert_int_equal(commit(r, "f", &s, 0), RGKV_STALE);
    rig_free(r);
}

static void a_committed_value_is_not_collected_as_an_abandoned_stage(void **state)
{
    struct rig *r = rig_new(1);
    struct kv_upload s;
    stage_noise(r, &s, BIG);
    assert_int_equal(commit(r, "f", &s, 0), RGKV_OK);
    clock_to(r, r->time_us + 2 * UPLOAD_TTL_US);
    assert_content(r, "f", noise, BIG);
    assert_int_equal(stage_rows(r), 0);
    on(r, KV_DELETE, "f");
    clock_to(r, r->time_us + 2 * OLD_VERSION_TTL_US);
    assert_int_equal(rows_of_table(r, "\0\0d", 3), 0);
    rig_free(r);
}

static void a_dropped_stage_leaves_no_rows(void **state)
{
    struct rig *r = rig_new(1);
    struct kv_upload s;
    stage_noise(r, &s, BIG);
    struct kv_request drop = ask(KV_UPLOAD_DROP, "f");
    drop.upload.id = s.id;
    assert_int_equal(rig_do(r, drop), RGKV_OK);
    clock_to(r, r->time_us + UPLOAD_TTL_US + OLD_VERSION_TTL_US);
    assert_int_equal(rows_of_table(r, "\0\0d", 3), 0);
    assert_int_equal(rows_of_table(r, "\0\0t", 3), 0);
    rig_free(r);
}

static void a_reader_keeps_the_version_that_a_staged_put_replaced(void **state)
{
    struct rig *r = rig_new(1);
    struct kv_upload s;
    fill_noise(noise, BIG);
    append(r, "f", bytes_of(noise, 500000));
    uint64_t version = version_of(r, "f");
    stage_noise(r, &s, BIG);
    assert_int_equal(commit(r, "f", &s, 0), RGKV_OK);
    assert_int_equal(get_at(r, "f", version, 400000, 1000), RGKV_OK);
    assert_memory_equal(r->reply.data.data, noise + 400000, 1000);
    rig_free(r);
}

static void a_staged_value_may_be_cut_and_made_longer(void **state)
{
    struct rig *r = rig_new(1);
    struct kv_upload s;
    stage_noise(r, &s, 200000);
    struct kv_request cut = ask(KV_UPLOAD_WRITE, "f");
    cut.upload.id = s.id;
    cut.flags = KV_TRUNCATE;
    cut.new_size = 70000;
    assert_int_equal(rig_do(r, cut), RGKV_OK);
    s.pieces++;
    s.hash += kv_piece_hash(&cut);
    s.length = 150000;
    assert_int_equal(commit(r, "f", &s, 0), RGKV_OK);
    memset(noise + 70000, 0, 80000);
    assert_content(r, "f", noise, 150000);
    assert_int_equal(patch(r, "f", 149999, bytes_str("end")), RGKV_OK);
    memcpy(noise + 149999, "end", 3);
    assert_content(r, "f", noise, 150002);
    rig_free(r);
}

static void a_value_that_is_all_hole_has_its_length(void **state)
{
    struct rig *r = rig_new(1);
    struct kv_upload s = {.id = stage_begin(r), .length = OLD_VALUE_BYTES_MAX};
    assert_int_equal(commit(r, "f", &s, 0), RGKV_OK);
    stat_of(r, "f");
    assert_true(r->reply.attr.size == OLD_VALUE_BYTES_MAX);
    s = (struct kv_upload){.id = stage_begin(r), .length = OLD_VALUE_BYTES_MAX + 1};
    assert_int_equal(commit(r, "f", &s, 0), RGKV_TOO_LARGE);
    rig_free(r);
}

/* ---- extended attributes ---- */

static enum rgkv_err set(struct rig *r, const char *key, const char *name, struct bytes value, uint32_t flags)
{
    struct kv_request q = ask(KV_XATTR_SET, key);
    q.key2 = bytes_str(name);
    q.data = value;
    q.flags = flags;
    return rig_do(r, q);
}

static enum rgkv_err named(struct rig *r, enum kv_op op, const char *key, const char *name)
{
    struct kv_request q = ask(op, key);
    q.key2 = bytes_str(name);
    return kv_op_reads(op) ? rig_read(r, q) : rig_do(r, q);
}

static void assert_data(struct rig *r, const char *data, size_t len)
{
    assert_int_equal(r->reply.data.len, len);
    if (len)
        assert_memory_equal(r->reply.data.data, data, len);
}

static void attributes_are_set_read_listed_and_removed(void **state)
{
    struct rig *r = rig_new(1);
    put(r, "f", "v");
    assert_int_equal(named(r, KV_XATTR_GET, "f", "user.b"), RGKV_NO_DATA);
    assert_int_equal(set(r, "f", "user.b", bytes_str("two"), 0), RGKV_OK);
    assert_int_equal(set(r, "f", "user.a", bytes_str(""), 0), RGKV_OK);
    assert_int_equal(set(r, "f", "user.b", bytes_str("three"), KV_CREATE_ONLY), RGKV_EXISTS);
    assert_int_equal(set(r, "f", "user.c", bytes_str("three"), KV_MUST_EXIST), RGKV_NO_DATA);
    assert_int_equal(set(r, "f", "user.b", bytes_str("three"), KV_MUST_EXIST), RGKV_OK);
    assert_int_equal(named(r, KV_XATTR_GET, "f", "user.b"), RGKV_OK);
    assert_data(r, "three", 5);
    assert_int_equal(named(r, KV_XATTR_LIST, "f", ""), RGKV_OK);
    assert_data(r, "user.a\0user.b", 14);
    assert_int_equal(named(r, KV_XATTR_REMOVE, "f", "user.c"), RGKV_NO_DATA);
    assert_int_equal(named(r, KV_XATTR_REMOVE, "f", "user.a"), RGKV_OK);
    assert_int_equal(named(r, KV_XATTR_REMOVE, "f", "user.b"), RGKV_OK);
    assert_int_equal(rows_of_table(r, "\0\0x", 3), 0);
    assert_value(r, "f", "v");
    rig_free(r);
}

static void attributes_follow_their_file_and_go_with_it(void **state)
{
    struct rig *r = rig_new(1);
    put(r, "f", "v");
    on(r, KV_MKDIR, "d");
    set(r, "f", "user.a", bytes_str("1"), 0);
    put(r, "f", "other value");
    assert_int_equal(rename_to(r, KV_RENAME, "f", "d/g", 0), RGKV_OK);
    put(r, "f", "another file");
    assert_int_equal(named(r, KV_XATTR_GET, "f", "user.a"), RGKV_NO_DATA);
    assert_int_equal(named(r, KV_XATTR_GET, "d/g", "user.a"), RGKV_OK);
    assert_data(r, "1", 1);
    assert_int_equal(rename_to(r, KV_RENAME, "f", "d/g", 0), RGKV_OK); /* replaces it */
    assert_int_equal(rows_of_table(r, "\0\0x", 3), 0);
    set(r, "d", "user.a", bytes_str("1"), 0);
    on(r, KV_DELETE, "d/g");
    assert_int_equal(on(r, KV_RMDIR, "d"), RGKV_OK);
    assert_int_equal(rows_of_table(r, "\0\0x", 3), 0);
    rig_free(r);
}

static void attributes_together_are_bounded(void **state)
{
    struct rig *r = rig_new(1);
    static uint8_t large[XATTR_BYTES_MAX + 1];
    put(r, "f", "v");
    assert_int_equal(set(r, "f", "user.a", bytes_of(large, sizeof large), 0), RGKV_FULL);
    assert_int_equal(set(r, "f", "user.a", bytes_of(large, 40000), 0), RGKV_OK);
    assert_int_equal(set(r, "f", "user.b", bytes_of(large, 40000), 0), RGKV_FULL);
    assert_int_equal(set(r, "f", "user.b", bytes_of(large, 20000), 0), RGKV_OK);
    assert_int_equal(set(r, "f", "", bytes_str("x"), 0), RGKV_INVALID);
    char name[300];
    memset(name, 'n', sizeof name);
    name[256] = 0;
    assert_int_equal(set(r, "f", name, bytes_str("x"), 0), RGKV_RANGE);
    assert_int_equal(set(r, "none", "user.a", bytes_str("x"), 0), RGKV_NOT_FOUND);
    rig_free(r);
}

/* A machine that was restarted, and one that took the shard over, go on where the first was. */
static void stages_and_attributes_survive_a_restart(void **state)
{
    struct rig *r = rig_new(1);
    struct kv_upload s;
    stage_noise(r, &s, BIG);
    put(r, "g", "v");
    set(r, "g", "user.a", bytes_str("1"), 0);
    rig_reopen(r);
    assert_int_equal(commit(r, "f", &s, 0), RGKV_OK);
    assert_content(r, "f", noise, BIG);
    assert_int_equal(named(r, KV_XATTR_GET, "g", "user.a"), RGKV_OK);
    rig_free(r);
}

static void copy_shard(struct rig *from, struct rig *to)
{
    assert_int_equal(rig_shard(to, KV_IMPORT, 0, 2, 1), RGKV_OK);
    rig_copy(from, to, 2, 500000);
    assert_int_equal(rig_shard(to, KV_ACTIVATE, 0, 2, 0), RGKV_OK);
}

static void stages_and_attributes_move_with_their_shard(void **state)
{
    struct rig *from = rig_new(1), *to = rig_new_blank(1);
    struct kv_upload s;
    stage_noise(from, &s, 2u << 20);
    put(from, "g", "v");
    set(from, "g", "user.a", bytes_str("1"), 0);
    copy_shard(from, to);
    to->seq = from->seq;
    assert_int_equal(stage_add(to, &s, 2u << 20, bytes_of(noise + (2u << 20), 1u << 20)), RGKV_OK);
    assert_int_equal(commit(to, "f", &s, 0), RGKV_OK);
    assert_content(to, "f", noise, BIG);
    assert_int_equal(named(to, KV_XATTR_GET, "g", "user.a"), RGKV_OK);
    rig_free(from);
    rig_free(to);
}

/* ---- uploads whose mount is silent ---- */

#define HOUR (3600 * SECOND)
#define PIECE VALUE_CHUNK_BYTES

static struct rig *rig_in_format(uint32_t format)
{
    struct rig *r = rig_new_first(1);
    assert_int_equal(rig_apply(r, &(struct kv_command){.kind = KV_FORMAT, .epoch = format}), RGKV_OK);
    rig_serve_all(r);
    return r;
}

static void pass_hours(struct rig *r, unsigned hours)
{
    while (hours--)
        clock_to(r, r->time_us + HOUR);
}

static enum rgkv_err evict(struct rig *r, uint64_t id)
{
    return rig_apply(r, &(struct kv_command){.kind = KV_EVICT, .revision = id});
}

/* Returns the id of the upload that the leader would evict, or 0. */
static uint64_t next_victim(struct rig *r, uint64_t silence_us)
{
    struct kv_command c;
    return kv_next_eviction(r->kv, silence_us, r->time_us, &c) ? c.revision : 0;
}

static void an_upload_is_kept_for_a_day_since_the_format(void **state)
{
    for (uint32_t format = FORMAT_ABSENCES - 1; format <= FORMAT_ABSENCES; format++) {
        struct rig *r = rig_in_format(format);
        struct kv_upload s;
        stage_noise(r, &s, BIG);
        clock_to(r, r->time_us + UPLOAD_TTL_US);
        assert_int_equal(stage_rows(r), format == FORMAT_ABSENCES);
        rig_reopen(r);
        pass_hours(r, 24);
        assert_int_equal(commit(r, "f", &s, 0), format == FORMAT_ABSENCES ? RGKV_OK : RGKV_STALE);
        if (format == FORMAT_ABSENCES)
            assert_content(r, "f", noise, BIG);
        rig_free(r);
    }
}

static enum rgkv_err send_copy(struct rig *r, struct kv_request q, uint64_t seq, uint64_t born_us)
{
    q.client = r->client;
    q.seq = seq;
    q.floor = r->seq;
    q.born_us = born_us;
    return rig_apply(r, &(struct kv_command){.kind = KV_REQUEST, .request = q});
}

static void pieces_in_flight_outlast_a_night_and_count_once(void **state)
{
    struct rig *r = rig_new(1);
    struct kv_upload s = {.id = stage_begin(r)};
    struct kv_range ranges[2];
    const uint64_t born_us = r->time_us;
    const struct kv_request lost = piece(s.id, 3, bytes_str("def"), &ranges[1]);
    assert_int_equal(stage_add(r, &s, 0, bytes_str("abc")), RGKV_OK); /* Its reply is lost. */
    pass_hours(r, 5);
    rig_reopen(r);
    pass_hours(r, 5);
    assert_int_equal(send_copy(r, piece(s.id, 0, bytes_str("abc"), &ranges[0]), r->seq, born_us), RGKV_OK);
    assert_true(r->last.duplicate);
    assert_int_equal(send_copy(r, lost, r->seq + 1, born_us), RGKV_OK);
    r->seq++;
    s = (struct kv_upload){.id = s.id, .pieces = 2, .hash = s.hash + kv_piece_hash(&lost), .length = 6};
    assert_int_equal(commit(r, "f", &s, 0), RGKV_OK);
    assert_value(r, "f", "abcdef");
    pass_hours(r, 2);
    assert_int_equal(rows_of_table(r, "\0\0s", 3), 0);
    rig_free(r);
}

static void a_shard_keeps_a_bounded_number_of_silent_uploads(void **state)
{
    struct rig *r = rig_new(1);
    r->batch = 100;
    for (unsigned i = 0; i < SHARD_KEPT_UPLOADS_MAX + 10; i++)
        stage_begin(r);
    clock_to(r, r->time_us + UPLOAD_TTL_US);
    rig_finish(r);
    assert_int_equal(stage_rows(r), SHARD_KEPT_UPLOADS_MAX);
    rig_free(r);
}

static void only_an_idle_upload_is_evicted(void **state)
{
    struct rig *r = rig_new(1);
    struct kv_upload s;
    stage_noise(r, &s, BIG);
    r->time_us += UPLOAD_IDLE_US;
    assert_int_equal(next_victim(r, UPLOAD_TTL_US), 0);
    assert_int_equal(next_victim(r, UPLOAD_IDLE_US), s.id);
    assert_int_equal(stage_add(r, &s, 0, bytes_str("x")), RGKV_OK); /* It overtakes the eviction. */
    assert_int_equal(evict(r, s.id), RGKV_STALE);
    r->time_us += UPLOAD_IDLE_US;
    assert_int_equal(evict(r, s.id), RGKV_OK);
    assert_int_equal(commit(r, "f", &s, 0), RGKV_STALE);
    clock_to(r, r->time_us + OLD_VERSION_TTL_US);
    assert_int_equal(rows_of_table(r, "\0\0d", 3), 0);
    rig_free(r);
}

static void an_older_format_evicts_nothing(void **state)
{
    struct rig *r = rig_in_format(FORMAT_ABSENCES - 1);
    struct kv_upload s;
    stage_noise(r, &s, BIG);
    r->time_us += UPLOAD_IDLE_US;
    assert_int_equal(next_victim(r, UPLOAD_IDLE_US), 0);
    assert_int_equal(kv_doubtful_upload_bytes(r->kv, 0, 0, r->time_us), 0);
    assert_int_equal(evict(r, s.id), RGKV_INVALID);
    rig_free(r);
}

static void an_upload_is_in_doubt_until_its_next_sign_of_life(void **state)
{
    struct rig *r = rig_new(1);
    struct kv_upload s;
    const uint64_t other = r->client + 1;
    stage_noise(r, &s, BIG);
    const uint64_t full_us = r->time_us += SECOND;
    assert_int_equal(kv_doubtful_upload_bytes(r->kv, other, r->time_us - full_us, r->time_us), BIG);
    assert_int_equal(kv_doubtful_upload_bytes(r->kv, r->client, r->time_us - full_us, r->time_us), 0);
    r->time_us += SECOND;
    assert_int_equal(stage_add(r, &s, 0, bytes_str("x")), RGKV_OK);
    assert_int_equal(kv_doubtful_upload_bytes(r->kv, other, r->time_us - full_us, r->time_us), 0);
    r->time_us += UPLOAD_IDLE_US;
    assert_int_equal(kv_doubtful_upload_bytes(r->kv, other, r->time_us - full_us, r->time_us), BIG);
    kv_upload_refused(r->kv, &(struct kv_request){.op = KV_UPLOAD_WRITE, .client = r->client, .upload = s}, r->time_us);
    assert_int_equal(kv_doubtful_upload_bytes(r->kv, other, r->time_us - full_us, r->time_us), 0);
    assert_int_equal(next_victim(r, UPLOAD_IDLE_US), 0);
    rig_free(r);
}

static void a_moved_upload_is_kept_and_evicted_by_its_new_group(void **state)
{
    struct rig *from = rig_new(1), *to = rig_new_blank(1);
    struct kv_upload s;
    stage_noise(from, &s, 2u << 20);
    pass_hours(from, 5);
    copy_shard(from, to);
    assert_int_equal(next_victim(from, UPLOAD_IDLE_US), 0);
    pass_hours(to, 5);
    assert_int_equal(rows_of_table(to, "\0\0s", 3), 1);
    assert_int_equal(next_victim(to, 10 * HOUR), s.id);
    assert_int_equal(evict(to, s.id), RGKV_OK);
    rig_free(from);
    rig_free(to);
}

/* ---- … and a limit ---- */

static void set_limit(struct rig *r, const char *dir, unsigned pieces)
{
    char text[24];
    snprintf(text, sizeof text, "%u", USAGE_NAME_BYTES + pieces * PIECE);
    assert_int_equal(set(r, dir, USAGE_MAX_XATTR, bytes_str(text), 0), RGKV_OK);
}

static struct rig *rig_with_limits(uint32_t format, unsigned pieces)
{
    struct rig *r = rig_in_format(format);
    assert_int_equal(on(r, KV_MKDIR, "a"), RGKV_OK);
    assert_int_equal(on(r, KV_MKDIR, "b"), RGKV_OK);
    clock_to(r, r->time_us);
    set_limit(r, "a", pieces);
    set_limit(r, "b", pieces);
    return r;
}

struct writer {
    uint64_t client;
    const char *key;
    struct kv_upload upload;
    uint64_t born_us; /* Of the piece that waits, or 0. */
};

/* Sends the next piece, or an empty one, and opens the upload if needed. A piece that waits keeps its birth. */
static enum rgkv_err write_next(struct rig *r, struct writer *w, size_t len)
{
    struct kv_range range;
    r->client = w->client;
    if (!w->upload.id)
        w->upload.id = stage_begin(r);
    struct kv_request q = piece(w->upload.id, w->upload.length, bytes_of(noise, len), &range);
    q.key = bytes_str(w->key);
    q.flags = KV_FOLLOWS_REDIRECTS;
    q.n_ranges = len > 0;
    w->born_us = w->born_us ? w->born_us : r->time_us;
    enum rgkv_err err = send_copy(r, q, ++r->seq, w->born_us);
    w->born_us = err == RGKV_MOVING ? w->born_us : 0;
    if (err)
        return err;
    w->upload.pieces++;
    w->upload.hash += kv_piece_hash(&q);
    w->upload.length += len;
    return RGKV_OK;
}

static void write_pieces(struct rig *r, struct writer *w, unsigned pieces)
{
    while (pieces--)
        assert_int_equal(write_next(r, w, PIECE), RGKV_OK);
}

static void a_piece_at_a_limit_waits_for_the_largest_silent_upload_of_its_directory(void **state)
{
    struct rig *r = rig_with_limits(FORMAT_NEWEST, 4);
    struct writer small = {1, "a/small"}, large = {2, "a/large"}, apart = {3, "b/f"}, w = {4, "a/f"};
    write_pieces(r, &small, 1);
    write_pieces(r, &large, 2);
    write_pieces(r, &apart, 4);
    r->time_us += SECOND;
    write_pieces(r, &w, 1);
    assert_int_equal(write_next(r, &w, PIECE), RGKV_MOVING);
    const struct kv_request retry = {.op = KV_UPLOAD_WRITE, .client = w.client, .upload = w.upload};
    assert_true(kv_upload_waits(r->kv, &retry, r->time_us));
    r->time_us += UPLOAD_IDLE_US;
    assert_false(kv_upload_waits(r->kv, &retry, r->time_us));
    assert_int_equal(next_victim(r, UINT64_MAX), 0);
    assert_int_equal(write_next(r, &w, PIECE), RGKV_MOVING);
    assert_int_equal(evict(r, w.upload.id), RGKV_STALE);
    assert_int_equal(next_victim(r, UINT64_MAX), large.upload.id);
    assert_int_equal(evict(r, large.upload.id), RGKV_OK);
    write_pieces(r, &w, 2);
    assert_int_equal(next_victim(r, UINT64_MAX), 0);
    assert_int_equal(commit(r, w.key, &w.upload, 0), RGKV_OK);
    rig_free(r);
}

static void a_renewal_ends_the_wait_at_a_limit(void **state)
{
    struct rig *r = rig_with_limits(FORMAT_NEWEST, 2);
    struct writer slow = {1, "a/slow"}, w = {2, "a/f"};
    write_pieces(r, &slow, 2);
    r->time_us += SECOND;
    assert_int_equal(write_next(r, &w, PIECE), RGKV_MOVING);
    r->time_us += SECOND;
    assert_int_equal(write_next(r, &slow, 0), RGKV_OK);
    assert_int_equal(write_next(r, &w, PIECE), RGKV_QUOTA);
    rig_free(r);
}

static void no_upload_is_evicted_for_a_piece_that_cannot_fit(void **state)
{
    struct rig *r = rig_with_limits(FORMAT_NEWEST, 2);
    struct writer asleep = {1, "a/asleep"}, w = {2, "a/f"};
    write_pieces(r, &asleep, 1);
    pass_hours(r, 1);
    assert_int_equal(write_next(r, &w, 3 * PIECE), RGKV_QUOTA);
    assert_int_equal(next_victim(r, UINT64_MAX), 0);
    rig_free(r);
}

static void no_piece_waits_at_a_limit_in_an_older_format(void **state)
{
    struct rig *r = rig_with_limits(FORMAT_ABSENCES - 1, 2);
    struct writer killed = {1, "a/killed"}, w = {2, "a/f"};
    write_pieces(r, &killed, 2);
    r->time_us += UPLOAD_IDLE_US;
    assert_int_equal(write_next(r, &w, PIECE), RGKV_QUOTA);
    rig_free(r);
}

static void act_at_random(struct rig *r, struct prng *p, struct writer *w)
{
    struct kv_request drop = ask(KV_UPLOAD_DROP, w->key);
    drop.upload.id = w->upload.id;
    r->client = w->client;
    uint64_t choice = prng_below(p, 40);
    bool ended = false;
    if (choice < 24)
        ended = write_next(r, w, choice < 4 ? 0 : PIECE) == RGKV_STALE;
    else if (choice < 28 && w->upload.id)
        ended = commit(r, w->key, &w->upload, 0) == RGKV_OK;
    else if (choice < 29 && w->upload.id)
        ended = rig_do(r, drop) == RGKV_OK;
    else if (choice < 31)
        on(r, KV_DELETE, w->key);
    else if (choice < 33)
        evict(r, w->upload.id);
    else if (choice < 34)
        assert_int_equal(set(r, "a", USAGE_COUNTING_XATTR, bytes_str("1"), 0), RGKV_OK);
    else
        clock_to(r, r->time_us + prng_below(p, choice < 39 ? UPLOAD_IDLE_US : UPLOAD_KEPT_US));
    if (ended)
        *w = (struct writer){w->client, w->key};
}

/* Commands depend on the list in memory, so a replica that has restarted must have the same one. */
static void the_list_of_uploads_always_equals_the_one_that_is_loaded_from_the_rows(void **state)
{
    struct rig *r = rig_with_limits(FORMAT_NEWEST, 6);
    struct writer writers[] = {{1, "a/1"}, {1, "a/2"}, {2, "a/3"}, {3, "a/4"}, {3, "b/1"}, {4, "b/2"}, {4, "top"}};
    struct prng p;
    prng_init(&p, 1);
    for (unsigned i = 0; i < 2000; i++) {
        act_at_random(r, &p, &writers[prng_below(&p, ARRAY_LEN(writers))]);
        const unsigned n = r->kv->uploads[0].n;
        struct open_upload before[ARRAY_LEN(writers)];
        assert_in_range(n, 0, ARRAY_LEN(before));
        for (unsigned j = 0; j < n; j++)
            before[j] = r->kv->uploads[0].at[j];
        rig_reopen(r);
        assert_int_equal(r->kv->uploads[0].n, n);
        for (unsigned j = 0; j < n; j++)
            assert_memory_equal(&r->kv->uploads[0].at[j], &before[j], offsetof(struct open_upload, refused_us));
    }
    rig_free(r);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(pieces_are_seen_by_nobody_before_their_commit),
        cmocka_unit_test(pieces_may_come_in_any_order_and_leave_holes),
        cmocka_unit_test(a_commit_that_means_other_pieces_changes_nothing),
        cmocka_unit_test(a_commit_that_is_refused_leaves_the_stage_open),
        cmocka_unit_test(a_piece_without_its_stage_is_refused),
        cmocka_unit_test(a_retried_piece_counts_once),
        cmocka_unit_test(an_empty_piece_renews_an_upload_and_changes_no_byte),
        cmocka_unit_test(an_abandoned_stage_is_collected_with_its_rows_and_a_busy_one_is_not),
        cmocka_unit_test(a_committed_value_is_not_collected_as_an_abandoned_stage),
        cmocka_unit_test(a_dropped_stage_leaves_no_rows),
        cmocka_unit_test(a_reader_keeps_the_version_that_a_staged_put_replaced),
        cmocka_unit_test(a_staged_value_may_be_cut_and_made_longer),
        cmocka_unit_test(a_value_that_is_all_hole_has_its_length),
        cmocka_unit_test(attributes_are_set_read_listed_and_removed),
        cmocka_unit_test(attributes_follow_their_file_and_go_with_it),
        cmocka_unit_test(attributes_together_are_bounded),
        cmocka_unit_test(stages_and_attributes_survive_a_restart),
        cmocka_unit_test(stages_and_attributes_move_with_their_shard),
        cmocka_unit_test(an_upload_is_kept_for_a_day_since_the_format),
        cmocka_unit_test(pieces_in_flight_outlast_a_night_and_count_once),
        cmocka_unit_test(a_shard_keeps_a_bounded_number_of_silent_uploads),
        cmocka_unit_test(only_an_idle_upload_is_evicted),
        cmocka_unit_test(an_older_format_evicts_nothing),
        cmocka_unit_test(an_upload_is_in_doubt_until_its_next_sign_of_life),
        cmocka_unit_test(a_moved_upload_is_kept_and_evicted_by_its_new_group),
        cmocka_unit_test(a_piece_at_a_limit_waits_for_the_largest_silent_upload_of_its_directory),
        cmocka_unit_test(a_renewal_ends_the_wait_at_a_limit),
        cmocka_unit_test(no_upload_is_evicted_for_a_piece_that_cannot_fit),
        cmocka_unit_test(no_piece_waits_at_a_limit_in_an_older_format),
        cmocka_unit_test(the_list_of_uploads_always_equals_the_one_that_is_loaded_from_the_rows),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
