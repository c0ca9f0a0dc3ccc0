/* Extent reads (V17): the owner against a real state machine. The segments of this test never lose an extent, so an
 * outdated piece passes its checksum and shows as wrong bytes. */
#include "tests/unit/volume_rig.h"

#include "client/extents/internal.h"
#include "rows/cold.h"
#include "rows/extent.h"

#define MIB (UINT64_C(1) << 20)
#define MS UINT64_C(1000)
#define PAGE UINT64_C(8192)
#define BLOCK ((uint64_t)VOLUME_IO_BYTES_MAX)
#define FILE_BYTES (3 * MIB)
#define BASE (MAP_WINDOW_BYTES - MIB) /* The data lie in two windows, behind a hole. */
#define SEGMENT_BYTES MIB
#define EXTENT_BYTES_MIN 4096u

struct stored {
    struct extent extent;
    UT_hash_handle hh;
};

static struct fixture {
    struct world *w;
    struct prng prng;
    struct table_ops ops, reference_ops;
    struct table references;
    struct stored *stored;
    struct buf log, reference; /* All segments in a row; the current value of an iterator. */
    bool has_no_extents;
    unsigned rows_seen, n_started;
    uint64_t started_bytes;
    struct extent_plan plans[EXTENT_READS_MAX]; /* A free slot has no parts. */
    uint64_t ino;
    struct buf model; /* The file from BASE on. */
} t;

/* ---- the node's table and segments ---- */

static struct extent extent_of(struct bytes data)
{
    uint64_t checksum = hash64(data);
    struct stored *s;
    HASH_FIND(hh, t.stored, &checksum, sizeof checksum, s);
    if (!s) {
        s = mem_zalloc(sizeof *s);
        buf_put(&t.log, bytes_str("header"));
        s->extent = (struct extent){0, (uint32_t)(t.log.len / SEGMENT_BYTES), t.log.len % SEGMENT_BYTES,
                                    (uint32_t)data.len, checksum};
        buf_put(&t.log, data);
        HASH_ADD(hh, t.stored, extent.checksum, sizeof checksum, s);
    }
    return s->extent;
}

static struct bytes reference_of(const struct table_iter *i)
{
    struct bytes row = t.ops.iter_value(i);
    t.rows_seen++;
    if (t.has_no_extents || row.len < EXTENT_BYTES_MIN)
        return row;
    struct extent e = extent_of(bytes_from(row, DATA_HEAD_BYTES));
    e.head = (uint32_t)le_read(row.data, DATA_HEAD_BYTES);
    buf_clear(&t.reference);
    extent_encode(&e, &t.reference);
    return buf_bytes(&t.reference);
}

static struct table_iter *iterate(struct table *table, const struct table_snapshot *s, struct bytes from,
                                  struct bytes to)
{
    return t.ops.iter(t.w->rig->table, s, from, to);
}

static struct table_iter *iterate_nothing(struct table *table, struct bytes from, struct bytes to)
{
    return iterate(table, NULL, from, from);
}

static enum rgkv_err uncached(const struct table_iter *i) { return RGKV_PENDING; }
static struct table *unresolved(struct table *table) { return &t.references; }

static void start_read(unsigned slot, const struct extent_plan *plan)
{
    assert_int_equal(t.plans[slot].n_parts, 0);
    t.plans[slot] = *plan;
    t.n_started++;
    for (unsigned i = 0; i < plan->n_parts; i++)
        t.started_bytes += plan->parts[i].len;
}

static void end_read(unsigned slot, bool rots)
{
    static uint8_t buffer[PLAN_BUFFER_BYTES];
    struct extent_plan *p = &t.plans[slot];
    for (const struct plan_run *run = p->runs; run < p->runs + p->n_runs; run++) {
        size_t from = run->segment * SEGMENT_BYTES + run->offset;
        assert_int_equal((run->offset | run->len | run->at) % PLAN_ALIGN_BYTES, 0);
        assert_true(run->at + run->len <= sizeof buffer);
        memcpy(buffer + run->at, t.log.data + from, MIN(run->len, t.log.len - from));
    }
    buffer[p->parts[prng_below(&t.prng, p->n_parts)].at] ^= rots;
    assert_int_equal(extent_plan_verify(p, buffer), !rots);
    p->n_parts = 0;
    client_extents_read(t.w->cluster->c, slot, rots ? NULL : buffer, t.w->now_us);
    world_take_effects(t.w);
}

/* Drops all maps, and allows or forbids extent reads. */
static void allow(bool is_allowed, uint64_t cache_bytes)
{
    client_extents_set(t.w->cluster->c, &(struct extent_options){0});
    client_extents_set(t.w->cluster->c, &(struct extent_options){is_allowed, .cache_bytes = cache_bytes});
}

static void settle(void)
{
    for (unsigned before = UINT_MAX; before != t.n_started;) {
        before = t.n_started;
        for (unsigned slot = 0; slot < EXTENT_READS_MAX; slot++)
            if (t.plans[slot].n_parts)
                end_read(slot, false);
        world_drain(t.w);
    }
}

/* ---- calls, with offsets from BASE ---- */

static struct volume_result ok(struct volume_call c)
{
    c.ino = c.ino ? c.ino : t.ino;
    struct volume_result r = world_call(t.w, c);
    assert_int_equal(r.err, RGKV_OK);
    return r;
}

static void model_grow(uint64_t size)
{
    size_t added = size - MIN(size, t.model.len);
    if (added)
        memset(buf_grow(&t.model, added), 0, added);
}

static void write_random(uint64_t offset, uint64_t len)
{
    static uint64_t words[BLOCK / sizeof(uint64_t)];
    for (size_t i = 0; i * sizeof *words < len; i++)
        words[i] = prng_next(&t.prng);
    ok((struct volume_call){VOLUME_WRITE, .offset = BASE + offset, .data = bytes_of(words, len)});
    model_grow(offset + len);
    memcpy(t.model.data + offset, words, len);
}

static void fill(void)
{
    for (uint64_t offset = 0; offset < FILE_BYTES; offset += BLOCK)
        write_random(offset, BLOCK);
    settle();
    rig_save(t.w->rig);
}

struct read {
    struct outcome outcome;
    uint64_t offset, len;
};

static struct read reads[EXTENT_READS_MAX + 1];

static void compare(struct world *w, struct outcome *o)
{
    for (const struct read *r = reads; r < reads + ARRAY_LEN(reads); r++) {
        if (o != &r->outcome)
            continue;
        struct bytes rest = bytes_from(buf_bytes(&t.model), MIN(r->offset, t.model.len));
        assert_int_equal(o->result.err, RGKV_OK);
        assert_true(bytes_eq(o->result.data, bytes_first(rest, MIN(r->len, rest.len))));
    }
}

/* True: it has become an extent read. */
static bool begin(struct read *r, uint64_t offset, uint64_t len)
{
    unsigned before = t.n_started;
    *r = (struct read){.offset = offset, .len = len};
    world_begin(t.w, (struct volume_call){VOLUME_READ, .ino = t.ino, .offset = BASE + offset, .length = len},
                &r->outcome);
    return t.n_started > before;
}

static bool reads_extents(uint64_t offset)
{
    bool by_extents = begin(reads, offset, PAGE);
    settle();
    assert_true(reads->outcome.done);
    return by_extents;
}

static void get_maps(void)
{
    assert_false(reads_extents(0) || reads_extents(MIB));
    assert_true(reads_extents(0) && reads_extents(MIB));
}

static int setup(void **state)
{
    t = (struct fixture){.w = world_new(), .references = {&t.reference_ops}};
    prng_init(&t.prng, 1);
    t.reference_ops = t.ops = *t.w->rig->table->ops;
    t.ops.unresolved = unresolved;
    t.reference_ops.iter = iterate;
    t.reference_ops.iter_value = reference_of;
    t.w->rig->table->ops = &t.ops;
    world_read_extents(t.w, start_read);
    t.w->ended = compare;
    world_mount(t.w, LARGE_CACHE);
    allow(true, LARGE_CACHE);
    t.ino = ok((struct volume_call){VOLUME_CREATE, .ino = t.w->root, .name = bytes_str("f"), .mode = S_IFREG}).file.ino;
    fill();
    assert_false(reads_extents(0)); /* The engine connects, and finds its local node. */
    t.w->n_maps = 0;
    return 0;
}

static int teardown(void **state)
{
    struct stored *s = t.stored;
    HASH_CLEAR(hh, t.stored);
    for (struct stored *next; s; s = next) {
        next = s->hh.next;
        mem_free(s);
    }
    world_free(t.w);
    buf_release(&t.log);
    buf_release(&t.reference);
    buf_release(&t.model);
    return 0;
}

/* ---- maps ---- */

static void assert_reason_for(struct local_member member, struct extent_path path, const char *code)
{
    const char *reason = client_extent_reason(t.w->cluster->c, member, path);
    if (!bytes_starts(bytes_str(reason), bytes_str(code)))
        fail_msg("the reason is \"%s\", and not %s", reason, code);
}

static void assert_reason(const char *code)
{
    assert_reason_for((struct local_member){"node"}, (struct extent_path){true, true, true}, code);
}

static void each_obstacle_has_its_reason(void **state)
{
    const struct local_member member = {"node"};
    assert_reason("starting:");
    allow(false, LARGE_CACHE);
    assert_reason_for((struct local_member){0}, (struct extent_path){0}, "no_local_member:");
    assert_reason_for((struct local_member){"node", .is_avoided = true}, (struct extent_path){0}, "slow_node:");
    assert_reason_for(member, (struct extent_path){0}, "not_root:");
    assert_reason_for(member, (struct extent_path){.is_root = true}, "no_tls:");
    assert_reason_for(member, (struct extent_path){.has_tls = true, .is_root = true}, "no_local_socket:");
    assert_reason("no_rights:");
    allow(true, EXTENT_CACHE_SIZE_MIN - 1);
    assert_reason("small_cache:");
}

static void mapped_blocks_need_no_request_and_few_reads_of_the_disk(void **state)
{
    get_maps();
    unsigned sent = t.w->n_sent[KV_GET];
    assert_true(begin(reads, MIB - BLOCK / 2 + 1, BLOCK));
    assert_in_range(t.plans[0].n_runs, 1, 2);
    settle();
    assert_int_equal(t.w->n_sent[KV_GET], sent);
}

static void a_large_read_waits_for_its_map_but_only_briefly(void **state)
{
    unsigned sent = t.w->n_sent[KV_GET];
    assert_false(begin(reads, 0, BLOCK));
    assert_int_equal(t.w->n_sent[KV_GET], sent + 1);
    flight_deliver(t.w, 0);
    assert_int_equal(t.n_started, 1);
    settle();
    assert_true(reads->outcome.done);

    assert_false(begin(reads, 2 * MIB, BLOCK));
    assert_int_equal(t.w->n_flights, 1);
    t.w->now_us += 5 * MS;
    world_take_effects(t.w);
    flight_deliver(t.w, 1);
    assert_true(reads->outcome.done);
}

/* As after `tar x`: the rows at the ends of each batch are too short for extents. */
static void a_file_of_unaligned_writes_is_mostly_read_from_extents(void **state)
{
    const uint64_t step = BLOCK / 4;
    for (uint64_t offset = MIB + step; offset < FILE_BYTES; offset += step) {
        write_random(offset - 4000, 8000);
        settle();
    }
    rig_save(t.w->rig);
    get_maps();
    for (uint64_t offset = MIB; offset < FILE_BYTES; offset += BLOCK) {
        begin(reads, offset, BLOCK);
        settle();
        assert_true(reads->outcome.done);
    }
    assert_in_range(t.started_bytes, 2 * MIB * 9 / 10, 2 * MIB);
    assert_int_equal(t.w->n_maps, 2);
}

static void a_failed_gap_sends_the_whole_read_to_the_node(void **state)
{
    get_maps();
    write_random(MIB + BLOCK / 2, 1);
    settle();
    assert_true(begin(reads, MIB, BLOCK));
    struct flight *gap = t.w->flights[flight_of(t.w, KV_GET)];
    assert_in_range(gap->request.length, 1, VALUE_CHUNK_BYTES);
    gap->executed = true;
    gap->reply.err = RGKV_IO;
    flight_deliver(t.w, flight_of(t.w, KV_GET));
    end_read(0, false);
    assert_false(reads->outcome.done);
    assert_int_equal(t.w->flights[t.w->n_flights - 1]->request.length, BLOCK);
    settle();
    assert_true(reads->outcome.done);
}

static void a_write_outdates_only_its_pieces_also_in_a_map_in_flight(void **state)
{
    begin(reads, 0, PAGE);
    flight_deliver(t.w, 0);
    flight_execute(t.w, flight_of(t.w, KV_GET));
    write_random(BLOCK, 1);
    settle();
    write_random(BLOCK / 2, 1);
    settle();
    assert_true(reads_extents(0));
    assert_false(reads_extents(BLOCK) || reads_extents(BLOCK / 2));
}

static void a_clone_drops_the_maps_and_is_mapped_itself(void **state)
{
    struct rig *r = t.w->rig;
    struct buf old = {0};
    buf_set(&old, buf_bytes(&t.model));
    assert_int_equal(rig_apply(r, &(struct kv_command){.kind = KV_BARRIER, .fs_snapshot = 1}), RGKV_OK);
    assert_int_equal(stat_of(r, "v/f"), RGKV_OK);
    const struct change_source source = {1, {r->reply.attr.ino, r->reply.attr.version}};
    t.ino = ok((struct volume_call){VOLUME_CREATE, .ino = t.w->root, .name = bytes_str("g"), .mode = S_IFREG}).file.ino;
    fill();
    get_maps();
    ok((struct volume_call){VOLUME_CLONE, .data = bytes_str("v/f"), .size = BASE + FILE_BYTES, .source = source});
    buf_release(&t.model);
    t.model = old;
    get_maps();
    write_random(0, BLOCK);
    settle();
    rig_save(r);
    allow(true, LARGE_CACHE);
    assert_false(reads_extents(BLOCK));
    assert_true(reads_extents(0));
    assert_false(reads_extents(BLOCK));
}

static void maps_count_as_memory_and_fit_into_the_cache(void **state)
{
    uint64_t without = world_status(t.w).memory_bytes;
    get_maps();
    assert_true(world_status(t.w).memory_bytes > without + 4096);
    client_extents_set(t.w->cluster->c, &(struct extent_options){true, .cache_bytes = 4096});
    world_take_effects(t.w);
    assert_int_equal(world_status(t.w).memory_bytes, without);
    assert_false(reads_extents(0));
    assert_int_equal(t.w->n_maps, 2);
    allow(true, LARGE_CACHE);
    get_maps();
}

static void without_extents_maps_are_rare_and_short(void **state)
{
    t.has_no_extents = true;
    for (unsigned i = 0; i < 2000; i++)
        assert_false(reads_extents(prng_below(&t.prng, FILE_BYTES)));
    assert_in_range(t.w->n_maps, 2, 12);
    assert_in_range(t.rows_seen, 1, 5ul * t.w->n_maps);
    assert_reason("no_extents:");
}

static void empty_windows_of_a_huge_file_are_seldom_mapped(void **state)
{
    ok((struct volume_call){VOLUME_SETATTR, .set = VOLUME_SET_SIZE, .size = 1000ul * MAP_WINDOW_BYTES});
    settle();
    for (uint64_t i = 2; i < 1000; i++)
        ok((struct volume_call){VOLUME_READ, .offset = i * MAP_WINDOW_BYTES, .length = PAGE});
    assert_in_range(t.w->n_maps, 1, 12);
}

static void the_prefetch_for_a_cold_map_reads_references_and_few_whole_rows(void **state)
{
    struct buf out = {0}, misses = {0}, fetched = {0};
    struct kv_reply reply;
    begin(reads, MIB, PAGE);
    flight_deliver(t.w, 0);
    t.reference_ops.iter_now = iterate_nothing;
    t.reference_ops.iter_error = uncached;
    assert_int_equal(kv_read_now(t.w->rig->kv, &t.w->flights[0]->request, &out, &reply, &misses), RGKV_PENDING);
    kv_fetch(t.w->rig->table, buf_bytes(&misses), &fetched);
    assert_int_equal(t.log.len / MIB, 2);
    assert_int_equal(fetched.len, 0);
    t.has_no_extents = true;
    t.rows_seen = 0;
    kv_fetch(t.w->rig->table, buf_bytes(&misses), &fetched);
    assert_in_range(t.rows_seen, 5, 8);
    buf_release(&out);
    buf_release(&misses);
}

static void a_malformed_map_gives_no_piece(void **state)
{
    const struct map_piece bad[] = {{.len = 1, .extent_len = 1},
                                    {.from = MAP_WINDOW_BYTES - 1, .len = 2, .extent_len = 2},
                                    {.from = MIB, .len = 2, .skip = 1, .extent_len = 2},
                                    {.from = MIB, .len = 1, .extent_len = UINT32_MAX},
                                    {.from = MIB, .len = 1, .offset = UINT32_MAX, .extent_len = 1}};
    for (unsigned i = 0; i < ARRAY_LEN(bad); i++) {
        allow(true, LARGE_CACHE);
        begin(reads, 0, PAGE);
        flight_deliver(t.w, 0);
        flight_execute(t.w, 0);
        struct flight *map = t.w->flights[0];
        map_piece_put(&map->out, &bad[0]);
        map_piece_put(&map->out, &bad[i]);
        map->reply.data = buf_bytes(&map->out);
        settle();
        assert_false(reads_extents(0));
    }
}

/* ---- the end of extent reads ---- */

static void a_steady_reader_renews_its_permit_until_the_node_refuses(void **state)
{
    get_maps();
    for (unsigned i = 0; i < 10; i++) {
        world_pass(t.w, EXTENT_PERMIT_US / 4);
        assert_true(reads_extents(0));
    }
    t.w->maps_fail = RGKV_NOT_LEADER;
    world_pass(t.w, EXTENT_PERMIT_US / 2);
    assert_true(reads_extents(0));
    assert_false(reads_extents(0));
    assert_reason("node_refuses:");
    t.w->maps_fail = RGKV_OK;
    world_pass(t.w, SECOND);
    get_maps();
}

static void a_node_that_lags_ends_the_permit_but_keeps_the_maps(void **state)
{
    get_maps();
    t.w->maps_fail = RGKV_BUSY;
    world_pass(t.w, EXTENT_PERMIT_US / 2);
    assert_true(reads_extents(0) && reads_extents(0));
    world_pass(t.w, EXTENT_PERMIT_US / 2);
    t.w->maps_fail = RGKV_OK;
    assert_false(reads_extents(0));
    assert_true(reads_extents(0) && reads_extents(MIB));
}

static void a_permit_counts_from_its_request(void **state)
{
    begin(reads, 0, PAGE);
    t.w->now_us += LOCAL_QUEUED_US / 2;
    settle();
    world_pass(t.w, EXTENT_PERMIT_US - LOCAL_QUEUED_US / 2);
    assert_false(reads_extents(0));
    assert_true(reads_extents(0));
}

static void another_member_a_long_pause_or_a_lost_pass_drops_the_maps(void **state)
{
    get_maps();
    t.w->map_source.member++;
    world_pass(t.w, EXTENT_PERMIT_US);
    assert_false(reads_extents(0));
    get_maps();
    world_pass(t.w, 11 * SECOND);
    get_maps();
    unsigned maps = t.w->n_maps;
    allow(false, LARGE_CACHE);
    assert_false(reads_extents(0));
    assert_int_equal(t.w->n_maps, maps);
}

static void a_lost_volume_gives_no_bytes_of_a_running_read(void **state)
{
    get_maps();
    t.w->ended = NULL;
    t.w->renewals_fail = RGKV_DISOWNED;
    assert_true(begin(reads, 0, PAGE));
    t.w->now_us += 60 * SECOND;
    end_read(0, false);
    assert_int_equal(world_await(t.w, &reads->outcome).err, RGKV_FENCED);
}

static void a_wrong_checksum_sends_the_read_and_the_next_one_to_the_node(void **state)
{
    get_maps();
    assert_true(begin(reads, 0, PAGE));
    end_read(0, true);
    flight_deliver(t.w, flight_of(t.w, KV_GET));
    assert_true(reads->outcome.done);
    assert_reason("read_failed:");
    assert_false(reads_extents(0));
    assert_true(reads_extents(MIB));
    assert_reason("on:");
}

static void a_hanging_disk_delays_three_reads_and_is_then_left_out(void **state)
{
    get_maps();
    for (unsigned i = 0; i < 3; i++) {
        assert_true(begin(reads, 0, PAGE));
        world_pass(t.w, 11 * MS);
        assert_true(reads->outcome.done);
    }
    assert_reason("slow_disk:");
    assert_false(reads_extents(0));
    world_pass(t.w, SECOND);
    reads_extents(0);
    assert_true(reads_extents(0));
}

static void the_node_serves_the_reads_that_find_no_slot(void **state)
{
    get_maps();
    for (unsigned i = 0; i < ARRAY_LEN(reads); i++)
        assert_int_equal(begin(&reads[i], 2 * PAGE * i, PAGE), i < EXTENT_READS_MAX);
    settle();
}

/* ---- random operations ---- */

static uint64_t below(uint64_t n) { return prng_below(&t.prng, n); }

static void change_randomly(void)
{
    uint64_t offset = below(FILE_BYTES), len = 1 + below(below(2) ? PAGE : BLOCK / 2), kind = below(8);
    if (kind == 0) {
        uint64_t size = FILE_BYTES - len;
        ok((struct volume_call){VOLUME_SETATTR, .set = VOLUME_SET_SIZE, .size = BASE + size});
        model_grow(size);
        t.model.len = size;
    } else if (kind == 1) {
        ok((struct volume_call){VOLUME_FALLOCATE, VOLUME_PUNCH, .offset = BASE + offset, .length = len});
        model_grow(offset + len);
        memset(t.model.data + offset, 0, len);
    } else {
        write_random(offset, len);
    }
}

static void step_randomly(void)
{
    unsigned kind = (unsigned)below(64), slot = (unsigned)below(4);
    if (kind < 16 && reads[slot].outcome.done)
        begin(&reads[slot], below(FILE_BYTES), 1 + below(below(4) ? PAGE : BLOCK));
    else if (kind < 40 && t.plans[slot].n_parts)
        end_read(slot, !below(32));
    else if (kind >= 40 && kind < 58 && t.w->n_flights)
        (below(3) ? flight_deliver : flight_execute)(t.w, (unsigned)below(t.w->n_flights));
    else if (kind == 58)
        change_randomly();
    else if (kind == 59)
        rig_save(t.w->rig);
    else if (kind == 60 && !below(16))
        allow(true, LARGE_CACHE);
    t.w->now_us += below(MS / 2);
    world_take_effects(t.w);
}

static void reads_equal_a_model_under_random_changes_and_delays(void **state)
{
    for (unsigned i = 0; i < ARRAY_LEN(reads); i++)
        reads[i].outcome.done = true;
    for (unsigned i = getenv("RGKVFS_FULL") ? 300000 : 20000; i; i--)
        step_randomly();
    settle();
    assert_in_range(t.n_started, 500, UINT_MAX);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(each_obstacle_has_its_reason),
        TEST(mapped_blocks_need_no_request_and_few_reads_of_the_disk),
        TEST(a_large_read_waits_for_its_map_but_only_briefly),
        TEST(a_file_of_unaligned_writes_is_mostly_read_from_extents),
        TEST(a_failed_gap_sends_the_whole_read_to_the_node),
        TEST(a_write_outdates_only_its_pieces_also_in_a_map_in_flight),
        TEST(a_clone_drops_the_maps_and_is_mapped_itself),
        TEST(maps_count_as_memory_and_fit_into_the_cache),
        TEST(without_extents_maps_are_rare_and_short),
        TEST(empty_windows_of_a_huge_file_are_seldom_mapped),
        TEST(the_prefetch_for_a_cold_map_reads_references_and_few_whole_rows),
        TEST(a_malformed_map_gives_no_piece),
        TEST(a_steady_reader_renews_its_permit_until_the_node_refuses),
        TEST(a_node_that_lags_ends_the_permit_but_keeps_the_maps),
        TEST(a_permit_counts_from_its_request),
        TEST(another_member_a_long_pause_or_a_lost_pass_drops_the_maps),
        TEST(a_lost_volume_gives_no_bytes_of_a_running_read),
        TEST(a_wrong_checksum_sends_the_read_and_the_next_one_to_the_node),
        TEST(a_hanging_disk_delays_three_reads_and_is_then_left_out),
        TEST(the_node_serves_the_reads_that_find_no_slot),
        TEST(reads_equal_a_model_under_random_changes_and_delays),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
