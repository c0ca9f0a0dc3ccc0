/* The allocated bytes that the owner reports right after a change are those that the store reports later (V19).
 *
 * The model is a second volume, which gets each change and stores it at once. In the tested volume two calls wait at
 * once, replies come late and out of order, and the owner is short of memory, upgraded and remounted.
 *
 *     SEEDS=1000 ./test_volume_allocation */
#include "tests/unit/kv_batch_help.h"
#include "tests/unit/volume_rig.h"

#define CHUNK ((uint64_t)VALUE_CHUNK_BYTES)
#define REGION ((uint64_t)HOLE_MAP_REGION_BYTES)

enum { FILES = 2, CALLS = 2, STEPS = 600, SEEDS = 60, WRITE_BYTES_MAX = 3 * VALUE_CHUNK_BYTES };

static const char *const paths[FILES] = {"v/a", "v/b"};

static struct volume_result ok(struct world *w, struct volume_call c)
{
    struct volume_result r = world_call(w, c);
    assert_string_equal(rgkv_err_name(r.err), rgkv_err_name(RGKV_OK));
    return r;
}

/* Creates or looks up the file with this index, and returns its number. */
static uint64_t hold(struct world *w, enum volume_op op, unsigned file)
{
    const struct bytes name = bytes_str(strchr(paths[file], '/') + 1);
    return ok(w, (struct volume_call){op, .ino = w->root, .name = name, .mode = S_IFREG}).file.ino;
}

static struct kv_attr stored(struct world *w, unsigned file)
{
    struct kv_request q = ask(KV_STAT, paths[file]);
    q.large = true;
    assert_int_equal(rig_read(w->rig, q), RGKV_OK);
    return w->rig->reply.attr;
}

static uint64_t stored_bytes(struct world *w, unsigned file)
{
    const struct kv_attr a = stored(w, file);
    return kv_attr_allocated(&a);
}

static struct volume_call write_of(uint64_t ino, uint64_t offset, uint64_t length, uint8_t byte)
{
    static uint8_t bytes[WRITE_BYTES_MAX];
    return (struct volume_call){VOLUME_WRITE, .ino = ino, .offset = offset,
                                .data = bytes_of(memset(bytes, byte, length), length)};
}

static struct volume_call truncation_of(uint64_t ino, uint64_t size)
{
    return (struct volume_call){VOLUME_SETATTR, .ino = ino, .set = VOLUME_SET_SIZE, .size = size};
}

/* ---- the model ---- */

struct slot {
    struct outcome outcome;
    struct volume_call call;
    unsigned file;
    bool is_in_model;
    uint8_t byte;                     /* Of a write. */
    uint64_t least_bytes, most_bytes; /* The file's allocated bytes during the call. */
};

static struct {
    struct prng prng;
    struct world *world;
    uint64_t inos[FILES], tested_inos[FILES];
    struct slot slots[CALLS];
    struct volume_call clone;
    bool has_limit, spans_regions;
    unsigned n_counted, n_estimated, n_clones;
} model;

static uint64_t draw(uint64_t n) { return prng_below(&model.prng, n); }

static void model_apply(struct slot *s)
{
    if (s->is_in_model)
        return;
    s->is_in_model = true;
    struct volume_call c = s->call;
    c.ino = model.inos[s->file];
    ok(model.world, c.op == VOLUME_WRITE ? write_of(c.ino, c.offset, c.data.len, s->byte) : c);
    world_drain(model.world);
    uint64_t bytes = stored_bytes(model.world, s->file);
    ARRAY_FOR_EACH(struct slot, other, model.slots, CALLS) {
        other->least_bytes = other->file == s->file ? MIN(other->least_bytes, bytes) : other->least_bytes;
        other->most_bytes = other->file == s->file ? MAX(other->most_bytes, bytes) : other->most_bytes;
    }
    model.n_clones += c.op == VOLUME_CLONE;
}

/* True if the store has the change of a call that has not ended, as happens to a checked change. */
static bool is_stored_early(struct world *w, const struct slot *s)
{
    return !s->outcome.done && stored(w, s->file).ctime_ns == s->call.now_ns;
}

static void ended(struct world *w, struct outcome *o)
{
    struct slot *s = CONTAINER_OF(o, slot, outcome), *other = &model.slots[s == model.slots];
    const struct volume_stat *got = &o->result.file;
    if ((o->result.err == RGKV_QUOTA && model.has_limit) || (o->result.err && s->call.op == VOLUME_CLONE))
        return;
    assert_int_equal(o->result.err, RGKV_OK);
    if (other->file == s->file && is_stored_early(w, other)) {
        if (s->call.op == VOLUME_GETATTR) /* It may show either state. */
            return;
        model_apply(other);
    }
    if (s->call.op == VOLUME_GETATTR)
        assert_in_range(got->allocated_bytes, s->least_bytes, s->most_bytes);
    else
        model_apply(s);
    bool is_exact = volume_allocation_is_exact(w->volume, got);
    if (is_exact)
        assert_int_equal(got->allocated_bytes, stored_bytes(model.world, s->file));
    model.n_counted += is_exact;
    model.n_estimated += !is_exact;
}

/* ---- the workload ---- */

/* Offsets gather at the ends of chunks, of regions, of inline values and of the file. */
static uint64_t draw_offset(uint64_t size)
{
    static const uint64_t within[] = {0, 0, 0, 1, 100, VALUE_INLINE_BYTES, VALUE_INLINE_BYTES + 1, CHUNK - 1};
    uint64_t region = model.spans_regions ? draw(4) : 0;
    if (!draw(5))
        return size + within[draw(ARRAY_LEN(within))];
    return region * REGION - (region ? 3 * CHUNK : 0) + draw(7) * CHUNK + within[draw(ARRAY_LEN(within))];
}

static struct volume_call draw_change(uint64_t size, uint8_t byte)
{
    static const uint32_t modes[] = {VOLUME_PUNCH | VOLUME_KEEP_SIZE,
                                     VOLUME_PUNCH | VOLUME_KEEP_SIZE,
                                     VOLUME_PUNCH,
                                     VOLUME_RESERVE,
                                     VOLUME_RESERVE | VOLUME_KEEP_SIZE,
                                     VOLUME_RESERVE | VOLUME_PUNCH,
                                     VOLUME_RESERVE | VOLUME_PUNCH | VOLUME_KEEP_SIZE,
                                     0};
    uint64_t what = draw(100), a = draw_offset(size), b = draw_offset(size);
    if (what < 45)
        return write_of(0, a, draw(2) ? 1 + draw(5000) : CHUNK * (1 + draw(3)), byte);
    if (what < 65)
        return truncation_of(0, a);
    if (what < 68 && !model.has_limit)
        return model.clone;
    return (struct volume_call){VOLUME_FALLOCATE, modes[draw(ARRAY_LEN(modes))], .offset = MIN(a, b),
                                .length = MAX(MAX(a, b) - MIN(a, b), 1)};
}

static void begin_call(struct world *w, struct slot *s, unsigned file, bool changes)
{
    s->file = file;
    s->byte = draw(3) ? 'x' : 0;
    s->least_bytes = s->most_bytes = stored_bytes(model.world, file);
    s->call = changes ? draw_change(stored(model.world, file).size, s->byte) : (struct volume_call){VOLUME_GETATTR};
    s->call.ino = model.tested_inos[file];
    s->call.now_ns = ++w->now_ns;
    s->is_in_model = false;
    world_begin(w, s->call, &s->outcome);
}

static void finish_all(struct world *w)
{
    ARRAY_FOR_EACH(struct slot, s, model.slots, CALLS)
        world_await(w, &s->outcome);
}

static void mount(struct world *w, uint64_t cache_bytes, enum volume_op op)
{
    w->ended = NULL;
    world_mount(w, cache_bytes);
    for (unsigned file = 0; file < FILES; file++) {
        model.tested_inos[file] = hold(w, op, file);
        assert_int_equal(
            ok(w, (struct volume_call){VOLUME_GETATTR, .ino = model.tested_inos[file]}).file.allocated_bytes,
            stored_bytes(model.world, file));
    }
    world_drain(w);
    if (draw(2))
        volume_open(w->volume, model.tested_inos[0]);
    w->ended = ended;
}

static void remount(struct world *w)
{
    finish_all(w);
    world_unmount(w);
    mount(w, w->options.cache_bytes, VOLUME_LOOKUP);
}

static void take_step(struct world *w)
{
    struct slot *s = &model.slots[draw(CALLS)];
    uint64_t what = draw(100);
    if (what < 50 && s->outcome.done) {
        begin_call(w, s, (unsigned)draw(FILES), draw(3));
    } else if (what < 65 && w->n_flights) {
        flight_execute(w, (unsigned)draw(w->n_flights));
    } else if (what < 88 && w->n_flights) {
        flight_deliver(w, (unsigned)draw(w->n_flights));
    } else if (what < 95) {
        w->now_us += draw(30000);
    } else if (what < 96) {
        finish_all(w);
        world_upgrade(w);
    } else {
        remount(w);
    }
    world_take_effects(w);
}

static void keep_held(struct world *w, uint64_t ino) {}

/* Returns a world whose snapshot has a sparse file, and sets the call that clones that file. */
static struct world *world_with_source(void)
{
    struct world *w = world_new();
    const struct kv_request stat = ask(KV_STAT, "source");
    assert_int_equal(append(w->rig, "source", bytes_str("a")), RGKV_OK);
    assert_int_equal(patch(w->rig, "source", 4 * CHUNK, bytes_str("z")), RGKV_OK);
    assert_int_equal(rig_apply(w->rig, &(struct kv_command){.kind = KV_BARRIER, .fs_snapshot = 1}), RGKV_OK);
    assert_int_equal(rig_read(w->rig, stat), RGKV_OK);
    model.clone = (struct volume_call){VOLUME_CLONE, .data = stat.key, .size = 4 * CHUNK + 1};
    model.clone.source = (struct change_source){1, {w->rig->reply.attr.ino, w->rig->reply.attr.version}};
    w->evicted = keep_held;
    return w;
}

static void run_seed(uint64_t seed)
{
    struct world *w = world_with_source();
    prng_init(&model.prng, seed);
    model.world = world_with_source();
    model.spans_regions = seed % 2;
    model.has_limit = seed % 5 == 4;
    world_mount(model.world, LARGE_CACHE);
    for (unsigned file = 0; file < FILES; file++)
        model.inos[file] = hold(model.world, VOLUME_CREATE, file);
    world_drain(model.world);
    if (model.has_limit)
        world_set_limit(w, "600K");
    ARRAY_FOR_EACH(struct slot, s, model.slots, CALLS)
        s->outcome.done = true;
    mount(w, seed % 3 ? LARGE_CACHE : 0, VOLUME_CREATE);
    for (unsigned i = 0; i < STEPS; i++)
        take_step(w);
    remount(w);
    world_free(w);
    world_free(model.world);
}

static void each_count_is_that_of_the_store(void **state)
{
    const char *seeds = getenv("SEEDS");
    for (uint64_t seed = 0; seed < (seeds ? strtoull(seeds, NULL, 10) : SEEDS); seed++)
        run_seed(seed);
    assert_true(model.n_counted > model.n_estimated && model.n_estimated && model.n_clones);
}

/* ---- the cost ---- */

/* Returns the number of a file that is not in memory, and has one byte at each multiple of `step`. */
static uint64_t cold_image(struct world *w, uint64_t size, uint64_t step)
{
    world_mount(w, LARGE_CACHE);
    uint64_t ino = hold(w, VOLUME_CREATE, 0);
    ok(w, truncation_of(ino, size));
    for (uint64_t offset = 0; offset < size; offset += step)
        ok(w, write_of(ino, offset, 1, 'x'));
    assert_int_equal(w->n_sent[KV_GET], 0);
    world_unmount(w);
    world_mount(w, LARGE_CACHE);
    return hold(w, VOLUME_LOOKUP, 0);
}

static uint64_t bytes_from_memory(struct world *w, uint64_t ino)
{
    struct outcome o;
    world_begin(w, (struct volume_call){VOLUME_GETATTR, .ino = ino}, &o);
    assert_true(o.done && !o.result.err);
    return o.result.file.allocated_bytes;
}

static void a_large_image_needs_few_loads_and_no_stat_waits(void **state)
{
    enum { PIECES = 1024, LOADS_MAX = 40 };
    const uint64_t step = 128 * CHUNK;
    struct world *w = world_new();
    uint64_t ino = cold_image(w, PIECES * step, step);
    for (uint64_t i = 0; i < PIECES; i++) {
        ok(w, write_of(ino, i * 397 % PIECES * step + CHUNK - 1, 2, 'x'));
        assert_int_equal(bytes_from_memory(w, ino), (PIECES + i + 1) * CHUNK);
    }
    assert_in_range(w->n_sent[KV_GET], 2, LOADS_MAX);
    world_drain(w);
    assert_int_equal(stored_bytes(w, 0), bytes_from_memory(w, ino));
    world_free(w);
}

static void writes_without_a_stat_soon_stop_loading(void **state)
{
    enum { PIECES = 2048, LOADS_MAX = 8 };
    const uint64_t step = 128 * CHUNK;
    struct world *w = world_new();
    uint64_t ino = cold_image(w, PIECES * step, step);
    for (uint64_t i = 0; i < PIECES; i++)
        ok(w, write_of(ino, i * 397 % PIECES * step + CHUNK, 1, 'x'));
    assert_int_equal(w->n_sent[KV_GET], LOADS_MAX);
    assert_int_equal(ok(w, (struct volume_call){VOLUME_GETATTR, .ino = ino}).file.allocated_bytes, 2 * CHUNK * PIECES);
    world_free(w);
}

static void a_write_outlives_the_failure_of_its_load(void **state)
{
    struct world *w = world_new();
    struct outcome o;
    uint64_t ino = cold_image(w, 8 * CHUNK, 4 * CHUNK);
    world_begin(w, write_of(ino, CHUNK, 1, 'x'), &o);
    while (!o.done) {
        unsigned i = flight_of(w, KV_GET);
        flight_execute(w, i);
        w->flights[i]->reply.err = RGKV_DAMAGED;
        flight_deliver(w, i);
    }
    assert_int_equal(o.result.err, RGKV_OK);
    assert_int_equal(ok(w, (struct volume_call){VOLUME_GETATTR, .ino = ino}).file.allocated_bytes, 3 * CHUNK);
    world_free(w);
}

/* The reservation exceeds the promised room, so the store has it before memory does. */
static void a_map_that_shows_a_checked_change_is_ignored(void **state)
{
    const uint64_t size = 2ull * BATCH_ROOM_BYTES_MAX;
    struct world *w = world_new();
    struct outcome write, reservation;
    uint64_t ino = cold_image(w, size, REGION);
    world_begin(w, write_of(ino, CHUNK, 1, 'x'), &write);
    world_begin(w, (struct volume_call){VOLUME_FALLOCATE, VOLUME_RESERVE, .ino = ino, .length = size}, &reservation);
    unsigned last = w->n_flights - 1;
    assert_true(last > flight_of(w, KV_GET));
    flight_execute(w, last);
    w->flights[last]->reply.err = RGKV_DAMAGED;
    flight_deliver(w, last);
    flight_execute(w, flight_of(w, KV_VOLUME_BATCH));
    flight_deliver(w, flight_of(w, KV_GET));
    assert_false(world_await(w, &reservation).err || world_await(w, &write).err);
    assert_int_equal(ok(w, (struct volume_call){VOLUME_GETATTR, .ino = ino}).file.allocated_bytes, size);
    world_free(w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_count_is_that_of_the_store),
        cmocka_unit_test(a_large_image_needs_few_loads_and_no_stat_waits),
        cmocka_unit_test(writes_without_a_stat_soon_stop_loading),
        cmocka_unit_test(a_write_outlives_the_failure_of_its_load),
        cmocka_unit_test(a_map_that_shows_a_checked_change_is_ignored),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
