/* The cache against a scripted leader. The simulator compares its answers with those of real groups. */
#include <stdio.h>

#include "tests/unit/client_fake.h"

#include "base/prng.h"
#include "client/cache/cache_internal.h"

#define GID 101u
#define DIR (1ull << 51 | 1)
#define FILE_INO (1ull << 51 | 2)
#define DIR_KEY "/0008000000000001"
#define PAGE 4096u
enum { MISS = -1, FLIGHTS_MAX = 16 };

struct flight {
    struct kv_request q;
    struct cache_ticket ticket;
};

struct rig {
    struct cache *k;
    struct ctrl_shard shard;
    struct ctrl_view view;
    uint64_t now_us, stream, number;
    struct stream_renewal renewal; /* The last one. */
    struct buf facts, data;
    struct kv_reply reply;
    struct flight flights[FLIGHTS_MAX];
    unsigned n_flights;
    uint64_t base_before; /* Of the next reply. */
};

/* False: none is due. */
static bool renew(struct rig *r, enum stream_verdict verdict)
{
    struct buf data = {0}, reply = {0};
    struct kv_request q;
    if (!cache_next_renewal(r->k, &r->view, r->now_us, &data, &q))
        return false;
    assert_true(stream_renewal_parse(q.data, &r->renewal));
    buf_put_u8(&reply, (uint8_t)verdict);
    recalls_head_put(&reply, &(struct recalls_head){GID, r->stream, r->number + 1});
    cache_renewed(r->k, &q, &(struct kv_reply){.data = buf_bytes(&reply)}, r->now_us);
    buf_release(&data);
    buf_release(&reply);
    return true;
}

/* The result stays in place, as the cache needs it, until FLIGHTS_MAX more have begun. */
static struct flight *begin(struct rig *r, struct kv_request q)
{
    struct flight *f = &r->flights[r->n_flights++ % FLIGHTS_MAX];
    struct buf lease = {0};
    f->q = q;
    cache_begin(r->k, &f->q, &f->ticket);
    cache_put_lease(r->k, &f->ticket, GID, r->now_us, &lease);
    buf_release(&lease);
    return f;
}

static void fact(struct rig *r, struct fact f)
{
    if (!r->facts.len)
        facts_head_put(&r->facts, &(struct facts_head){GID, r->stream, r->number});
    fact_put(&r->facts, &f);
}

static struct kv_attr file_attr(uint64_t version, uint64_t size)
{
    return (struct kv_attr){.type = KV_FILE, .ino = FILE_INO, .version = version, .base = version, .size = size};
}

static void attr_fact(struct rig *r, struct kv_attr a)
{
    fact(r, (struct fact){.kind = FACT_ATTR, .key = a.ino, .attr = a});
}

static void name_fact(struct rig *r, const char *name, uint64_t ino)
{
    fact(r, (struct fact){.kind = FACT_NAME, .key = DIR, .name = bytes_str(name), .ino = ino});
}

/* The reply has the facts that were collected. */
static void finish(struct rig *r, struct flight *f, struct kv_attr attr, struct bytes data)
{
    struct kv_reply reply = {.attr = attr, .has_attr = attr.type, .data = data, .facts = buf_bytes(&r->facts)};
    reply.base_before = r->base_before;
    cache_finish(r->k, &f->ticket, &f->q, RGKV_OK, &reply);
    buf_clear(&r->facts);
}

static struct kv_request named(enum kv_op op, const char *key)
{
    return (struct kv_request){.op = op, .key = bytes_str(key)};
}

static struct kv_request of_file(enum kv_op op, uint64_t offset, uint64_t length)
{
    return (struct kv_request){.op = op,
                               .key = bytes_str(DIR_KEY "/f"),
                               .flags = KV_IF_INO | KV_MUST_EXIST,
                               .ino = FILE_INO,
                               .offset = offset,
                               .length = length};
}

static int answer(struct rig *r, struct kv_request q)
{
    buf_clear(&r->data);
    return cache_answer(r->k, &q, r->now_us, &r->data, &r->reply) ? (int)r->reply.err : MISS;
}

static uint64_t cached_version(struct rig *r)
{
    return answer(r, of_file(KV_STAT, 0, 0)) == RGKV_OK ? r->reply.attr.version : 0;
}

static void read_file(struct rig *r, struct kv_attr attr, struct bytes data)
{
    struct flight *f = begin(r, of_file(KV_GET, 0, data.len));
    name_fact(r, "f", FILE_INO);
    attr_fact(r, attr);
    finish(r, f, attr, data);
}

static void recall_file(struct rig *r)
{
    struct buf message = {0};
    recalls_head_put(&message, &(struct recalls_head){GID, r->stream, ++r->number});
    read_recall_put(&message, &(struct read_recall){.kind = RECALL_KEY, .key = FILE_INO});
    cache_take_recalls(r->k, buf_bytes(&message));
    buf_release(&message);
}

static void start(struct rig *r, struct cache_options options)
{
    cache_configure(r->k, &options);
    renew(r, STREAM_NONE); /* Other options may have ended a stream. */
    r->stream++;
    r->number = 0;
    struct flight *f = begin(r, of_file(KV_STAT, 0, 0));
    finish(r, f, file_attr(1, 0), BYTES_EMPTY);
    renew(r, STREAM_UNCONFIRMED);
    assert_true(renew(r, STREAM_CONFIRMED));
}

static int setup(void **state)
{
    struct rig *r = *state = mem_zalloc(sizeof(*r));
    r->k = cache_new();
    r->now_us = 1000000;
    r->shard.holder = GID;
    r->view = (struct ctrl_view){.nshards = 1, .shards = &r->shard};
    start(r, (struct cache_options){.bytes_max = 1 << 20});
    return 0;
}

static int teardown(void **state)
{
    struct rig *r = *state;
    cache_free(r->k);
    buf_release(&r->facts);
    buf_release(&r->data);
    mem_free(r);
    return 0;
}

static void a_lease_counts_from_the_renewal_and_resumes_after_a_lapse(void **state)
{
    struct rig *r = *state;
    read_file(r, file_attr(5, 3), bytes_str("abc"));
    r->now_us += READ_LEASE_US - 1;
    assert_int_equal(answer(r, of_file(KV_GET, 1, 100)), RGKV_OK);
    assert_true(bytes_eq(r->reply.data, bytes_str("bc")));
    r->now_us++;
    assert_int_equal(cached_version(r), 0);
    assert_true(renew(r, STREAM_UNCONFIRMED));
    assert_int_equal(cached_version(r), 0);
    assert_true(renew(r, STREAM_CONFIRMED));
    assert_int_equal(cached_version(r), 5);
}

static void a_recall_is_acknowledged_at_once_and_outdates_older_facts(void **state)
{
    struct rig *r = *state;
    read_file(r, file_attr(5, 0), BYTES_EMPTY);
    struct flight *late = begin(r, of_file(KV_STAT, 0, 0));
    attr_fact(r, file_attr(5, 0));
    recall_file(r);
    finish(r, late, file_attr(5, 0), BYTES_EMPTY);
    assert_int_equal(cached_version(r), 0);
    assert_true(renew(r, STREAM_CONFIRMED));
    assert_int_equal(r->renewal.acked, 1);
}

/* The number of losses, or -1 for all. */
static int take_losses(struct rig *r)
{
    const uint64_t *inos;
    unsigned n;
    if (!cache_take_losses(r->k, r->now_us, &inos, &n))
        return -1;
    assert_true(!n || inos[0] == FILE_INO);
    return (int)n;
}

static void each_way_to_lose_a_lease_is_reported(void **state)
{
    struct rig *r = *state;
    take_losses(r);
    read_file(r, file_attr(5, 0), BYTES_EMPTY);
    assert_int_equal(take_losses(r), 0);
    recall_file(r);
    assert_int_equal(take_losses(r), 1);
    read_file(r, file_attr(6, 0), BYTES_EMPTY);
    struct flight *change = begin(r, of_file(KV_PATCH, 0, 0));
    assert_int_equal(take_losses(r), 1);
    attr_fact(r, file_attr(7, 0));
    finish(r, change, file_attr(7, 0), BYTES_EMPTY);
    assert_int_equal(take_losses(r), 1);
    for (unsigned i = 0; i < 2000; i++) {
        recall_file(r);
        read_file(r, file_attr(7, 0), BYTES_EMPTY);
    }
    assert_int_equal(take_losses(r), -1);
    assert_int_equal(take_losses(r), 0);
    r->now_us += READ_LEASE_US;
    assert_int_equal(take_losses(r), -1);
    assert_true(renew(r, STREAM_CONFIRMED));
    assert_int_equal(take_losses(r), 0);
    cache_streams_abandon(r->k);
    assert_int_equal(take_losses(r), -1);
}

static void a_new_stream_keeps_only_the_pages(void **state)
{
    struct rig *r = *state;
    read_file(r, file_attr(5, 3), bytes_str("abc"));
    r->stream++;
    cache_renew_now(r->k, GID);
    assert_true(renew(r, STREAM_UNCONFIRMED) && renew(r, STREAM_CONFIRMED));
    assert_int_equal(cached_version(r), 0);
    read_file(r, file_attr(5, 3), BYTES_EMPTY);
    assert_int_equal(answer(r, of_file(KV_GET, 0, 3)), RGKV_OK);
    recall_file(r);
    read_file(r, file_attr(6, 3), BYTES_EMPTY);
    assert_int_equal(answer(r, of_file(KV_GET, 0, 3)), MISS);
}

static void an_own_patch_suspends_the_file_and_then_updates_its_pages(void **state)
{
    struct rig *r = *state;
    static const uint8_t zeros[3 * PAGE];
    read_file(r, file_attr(5, sizeof(zeros)), bytes_of(zeros, sizeof(zeros)));
    struct kv_request patch = of_file(KV_PATCH, 0, 0);
    patch.flags |= KV_TRUNCATE;
    patch.new_size = 2 * PAGE + 1;
    patch.data = bytes_str("xy");
    patch.ranges = &(struct kv_range){PAGE - 1, 2};
    patch.n_ranges = 1;
    struct flight *read = begin(r, of_file(KV_STAT, 0, 0)), *change = begin(r, patch);
    assert_int_equal(cached_version(r), 0);
    attr_fact(r, file_attr(6, patch.new_size));
    finish(r, change, file_attr(6, patch.new_size), BYTES_EMPTY);
    attr_fact(r, file_attr(5, sizeof(zeros)));
    finish(r, read, file_attr(5, sizeof(zeros)), BYTES_EMPTY);
    assert_int_equal(cached_version(r), 6);
    assert_int_equal(answer(r, of_file(KV_GET, PAGE - 2, 4)), RGKV_OK);
    assert_memory_equal(r->reply.data.data, "\0xy\0", 4);
    assert_int_equal(answer(r, of_file(KV_GET, 2ull * PAGE, 4)), MISS);
}

static void own_changes_that_overlap_or_bring_no_facts_drop_the_lease(void **state)
{
    struct rig *r = *state;
    read_file(r, file_attr(5, 0), BYTES_EMPTY);
    struct flight *first = begin(r, of_file(KV_SETATTR, 0, 0)), *second = begin(r, of_file(KV_SETATTR, 0, 0));
    attr_fact(r, file_attr(7, 0));
    finish(r, second, file_attr(7, 0), BYTES_EMPTY);
    attr_fact(r, file_attr(6, 0));
    finish(r, first, file_attr(6, 0), BYTES_EMPTY);
    assert_int_equal(cached_version(r), 0);
    read_file(r, file_attr(7, 0), BYTES_EMPTY);
    struct flight *recorded = begin(r, of_file(KV_SETATTR, 0, 0));
    finish(r, recorded, file_attr(8, 0), BYTES_EMPTY);
    assert_int_equal(cached_version(r), 0);
}

static struct flight *begin_patch(struct rig *r, const struct kv_range *range)
{
    struct kv_request q = of_file(KV_PATCH, 0, 0);
    q.n_ranges = 1;
    q.ranges = range;
    q.data = bytes_str("x");
    return begin(r, q);
}

static void finish_patch(struct rig *r, struct flight *f, uint64_t version)
{
    r->base_before = version - 1;
    attr_fact(r, file_attr(version, 3));
    finish(r, f, file_attr(version, 3), BYTES_EMPTY);
}

/* The version that a local read of these bytes names, or 0. */
static uint64_t version_for_read(struct rig *r, uint64_t offset, uint64_t length)
{
    const struct kv_request q = of_file(KV_GET, offset, length);
    const struct kv_attr *a = cache_attr_for_read(r->k, &q, r->now_us);
    return a ? a->version : 0;
}

static void own_patches_that_overlap_keep_the_lease_in_either_order(void **state)
{
    static const struct kv_range ranges[] = {{0, 1}, {1, 1}};
    struct rig *r = *state;
    for (uint64_t version = 5, is_swapped = 0; is_swapped < 2; is_swapped++, version += 10) {
        read_file(r, file_attr(version, 3), bytes_str("abc"));
        struct flight *patches[] = {begin_patch(r, &ranges[0]), begin_patch(r, &ranges[1])};
        finish_patch(r, patches[is_swapped], version + 1 + is_swapped);
        assert_int_equal(version_for_read(r, 2, 1), version + 1 + is_swapped);
        finish_patch(r, patches[!is_swapped], version + 2 - is_swapped);
        assert_int_equal(cached_version(r), version + 2);
        assert_int_equal(answer(r, of_file(KV_GET, 0, 3)), is_swapped ? MISS : RGKV_OK);
        assert_true(is_swapped || bytes_eq(r->reply.data, bytes_str("xxc")));
    }
}

static void a_local_read_passes_only_own_patches_of_other_bytes(void **state)
{
    struct rig *r = *state;
    read_file(r, file_attr(5, 3), BYTES_EMPTY);
    assert_int_equal(version_for_read(r, 0, PAGE), 5);
    struct flight *patch = begin_patch(r, &(struct kv_range){1, 1});
    assert_int_equal(version_for_read(r, 0, 1), 5);
    assert_int_equal(version_for_read(r, 2, 1), 5);
    assert_int_equal(version_for_read(r, 0, 2), 0);
    assert_int_equal(version_for_read(r, 2, 2), 0); /* It would see the end of the file. */
    struct flight *other = begin(r, of_file(KV_SETATTR, 0, 0));
    assert_int_equal(version_for_read(r, 0, 1), 0);
    finish_patch(r, patch, 6);
    attr_fact(r, file_attr(7, 3));
    finish(r, other, file_attr(7, 3), BYTES_EMPTY);
    assert_int_equal(version_for_read(r, 0, 1), 0);
    read_file(r, file_attr(7, 3), BYTES_EMPTY);
    r->now_us += READ_LEASE_US;
    assert_int_equal(version_for_read(r, 0, 1), 0);
}

static void a_change_without_an_outcome_ends_the_stream(void **state)
{
    struct rig *r = *state;
    struct flight *f = begin(r, of_file(KV_SETATTR, 0, 0));
    cache_finish(r->k, &f->ticket, &f->q, RGKV_UNKNOWN, NULL);
    read_file(r, file_attr(5, 0), BYTES_EMPTY);
    assert_int_equal(cached_version(r), 0);
    assert_true(renew(r, STREAM_NONE));
    assert_true(r->renewal.flags & STREAM_ABANDON);
    assert_true(cache_is_idle(r->k));
}

static void a_listing_is_complete_after_its_last_page_and_follows_own_changes(void **state)
{
    struct rig *r = *state;
    struct kv_request list = named(KV_LIST, DIR_KEY), next = list;
    struct kv_attr dir = {.type = KV_DIR, .ino = DIR, .version = 1, .indexed = true};
    struct flight *f = begin(r, list);
    attr_fact(r, dir);
    name_fact(r, "f", FILE_INO);
    attr_fact(r, file_attr(5, 0));
    fact(r, (struct fact){.kind = FACT_PAGE, .key = DIR, .name = bytes_str("f")});
    finish(r, f, (struct kv_attr){0}, BYTES_EMPTY);
    assert_int_equal(answer(r, named(KV_STAT, DIR_KEY "/a")), RGKV_NOT_FOUND);
    assert_int_equal(answer(r, named(KV_STAT, DIR_KEY "/g")), MISS);
    next.list_after = bytes_str("g"); /* This page leaves a gap. */
    for (unsigned i = 0; i < 2; i++, next.list_after = bytes_str("f")) {
        assert_int_equal(answer(r, list), MISS);
        f = begin(r, next);
        fact(r, (struct fact){.kind = FACT_LAST_PAGE, .key = DIR});
        finish(r, f, (struct kv_attr){0}, BYTES_EMPTY);
    }
    f = begin(r, named(KV_SYMLINK, DIR_KEY "/a"));
    name_fact(r, "a", FILE_INO + 1);
    attr_fact(r, (struct kv_attr){.type = KV_LINK, .ino = FILE_INO + 1, .version = 6});
    finish(r, f, (struct kv_attr){0}, BYTES_EMPTY);
    list.list.names_max = 1;
    assert_int_equal(answer(r, list), RGKV_OK);
    struct reader page = reader_of(r->reply.data);
    struct kv_dirent d;
    assert_true(kv_dirent_next(&page, &d) && bytes_eq(d.name, bytes_str("a")) && r->reply.more && !page.rest.len);
    recall_file(r);
    list.list_after = bytes_str("a");
    assert_int_equal(answer(r, list), MISS);
}

/* ---- own changes of names (P166) ---- */

static struct kv_attr dir_attr(uint64_t version)
{
    const int64_t ns = (int64_t)version * 1000;
    return (struct kv_attr){
        .type = KV_DIR, .ino = DIR, .version = version, .indexed = true, .mtime_ns = ns, .ctime_ns = ns};
}

static void list_empty_dir(struct rig *r)
{
    struct flight *f = begin(r, named(KV_LIST, DIR_KEY));
    attr_fact(r, dir_attr(1));
    fact(r, (struct fact){.kind = FACT_LAST_PAGE, .key = DIR});
    finish(r, f, (struct kv_attr){0}, BYTES_EMPTY);
}

static struct flight *begin_creation(struct rig *r, const char *key, uint64_t version)
{
    struct kv_request q = named(KV_PUT, key);
    q.flags = KV_CREATE_ONLY;
    q.parent_ns = dir_attr(version).ctime_ns;
    return begin(r, q);
}

static void finish_creation(struct rig *r, struct flight *f, const char *name, uint64_t version)
{
    struct kv_attr file = file_attr(version, 0);
    file.ino += version;
    attr_fact(r, dir_attr(version));
    attr_fact(r, file);
    name_fact(r, name, file.ino);
    finish(r, f, file, BYTES_EMPTY);
}

/* The directory's mtime as a mount shows it, or MISS. */
static int64_t shown_time_ns(struct rig *r)
{
    struct kv_request q = named(KV_STAT, DIR_KEY);
    q.hints.foresees_creations = true;
    return answer(r, q) == MISS ? MISS : r->reply.attr.mtime_ns;
}

static void creations_of_different_names_keep_the_lease_in_either_order(void **state)
{
    for (unsigned is_swapped = 0; is_swapped < 2; is_swapped++) {
        teardown(state);
        setup(state);
        struct rig *r = *state;
        list_empty_dir(r);
        struct flight *creations[] = {begin_creation(r, DIR_KEY "/a", 2), begin_creation(r, DIR_KEY "/b", 3)};
        assert_int_equal(answer(r, named(KV_STAT, DIR_KEY "/c")), RGKV_NOT_FOUND);
        assert_true(answer(r, named(KV_STAT, DIR_KEY "/a")) == MISS && answer(r, named(KV_LIST, DIR_KEY)) == MISS);
        assert_true(answer(r, named(KV_STAT, DIR_KEY)) == MISS && shown_time_ns(r) == dir_attr(3).mtime_ns);
        finish_creation(r, creations[is_swapped], is_swapped ? "b" : "a", 2 + is_swapped);
        assert_int_equal(shown_time_ns(r), is_swapped ? MISS : dir_attr(3).mtime_ns);
        finish_creation(r, creations[!is_swapped], is_swapped ? "a" : "b", 3 - is_swapped);
        assert_true(answer(r, named(KV_STAT, DIR_KEY)) == RGKV_OK && r->reply.attr.version == 3);
        assert_true(!answer(r, named(KV_STAT, DIR_KEY "/a")) && !answer(r, named(KV_STAT, DIR_KEY "/b")));
    }
}

static void a_change_that_may_not_commute_with_a_creation_ends_the_lease(void **state)
{
    struct rig *r = *state;
    const struct kv_request rivals[] = {
        named(KV_DELETE, DIR_KEY "/a"),
        named(KV_SETATTR, DIR_KEY),
        {.op = KV_RENAME, .key = bytes_str(DIR_KEY "/b"), .key2 = bytes_str(DIR_KEY "/a")},
        {.op = KV_RENAME, .key = bytes_str(DIR_KEY "/b"), .key2 = bytes_str("/0008000000000009/b")}};
    ARRAY_FOR_EACH(const struct kv_request, q, rivals, ARRAY_LEN(rivals)) {
        list_empty_dir(r);
        struct flight *creation = begin_creation(r, DIR_KEY "/a", 2), *rival = begin(r, *q);
        assert_int_equal(shown_time_ns(r), MISS);
        finish_creation(r, creation, "a", 2);
        attr_fact(r, dir_attr(3));
        finish(r, rival, (struct kv_attr){0}, BYTES_EMPTY);
        assert_int_equal(answer(r, named(KV_STAT, DIR_KEY "/c")), MISS);
    }
}

/* Looks an unknown name up, and returns the size of the directory whose listing the request asks for. */
static uint64_t lookup_batch(struct rig *r)
{
    struct flight *f = begin(r, named(KV_STAT, DIR_KEY "/unknown"));
    struct kv_request copy = f->q;
    cache_add_batch(r->k, &f->ticket, r->now_us, &copy);
    attr_fact(r, dir_attr(1));
    finish(r, f, (struct kv_attr){0}, BYTES_EMPTY);
    return copy.batch_files;
}

static void missed_lookups_ask_for_a_listing_three_times_and_not_after_a_storm(void **state)
{
    struct rig *r = *state;
    struct buf message = {0};
    uint64_t n_names = 0, n_batches = 0;
    cache_configure(r->k, &(struct cache_options){.bytes_max = 64 << 20});
    for (unsigned n_misses = 0; n_misses < 200; n_misses++) {
        const uint64_t batch = lookup_batch(r);
        assert_true(batch <= 32ull * n_misses);
        n_names = MAX(n_names, batch);
        n_batches += batch > 0;
    }
    assert_true(n_batches == 3 && n_names == READ_BATCH_FILES_MAX);
    recalls_head_put(&message, &(struct recalls_head){GID, r->stream, ++r->number});
    read_recall_put(&message, &(struct read_recall){.kind = RECALL_SHARD});
    cache_take_recalls(r->k, buf_bytes(&message));
    buf_release(&message);
    for (unsigned n_misses = 0; n_misses < 200; n_misses++)
        assert_int_equal(lookup_batch(r), 0);
    r->now_us += 600000000;
    assert_int_equal(lookup_batch(r) + lookup_batch(r), 64);
}

enum { NAMES = 3000 };

static struct bytes name_of(unsigned i)
{
    static char text[16];
    snprintf(text, sizeof text, "%04u", i);
    return bytes_str(text);
}

static void assert_page_after(struct rig *r, const bool *present, unsigned after)
{
    struct kv_request list = named(KV_LIST, DIR_KEY);
    list.list.names_max = 5;
    list.list_after = name_of(after);
    assert_int_equal(answer(r, list), RGKV_OK);
    struct reader page = reader_of(r->reply.data);
    struct kv_dirent d;
    unsigned found = 0;
    for (unsigned i = after + 1; i < NAMES; i++)
        if (present[i] && ++found <= list.list.names_max)
            assert_true(kv_dirent_next(&page, &d) && bytes_eq(d.name, name_of(i)));
    assert_true(!page.rest.len && r->reply.more == (found > list.list.names_max));
}

static unsigned height(const struct name_node *n)
{
    unsigned lower = n ? height(n->lower) : 0, higher = n ? height(n->higher) : 0;
    return n ? 1 + MAX(lower, higher) : 0;
}

/* The names come in order, which is the worst for a search tree. Every third one is known to be absent. */
static void a_page_begins_anywhere_after_a_short_search_while_names_come_and_go(void **state)
{
    struct rig *r = *state;
    bool present[NAMES];
    struct prng prng;
    prng_init(&prng, 1);
    struct flight *f = begin(r, named(KV_LIST, DIR_KEY));
    attr_fact(r, (struct kv_attr){.type = KV_DIR, .ino = DIR, .version = 1, .indexed = true});
    attr_fact(r, file_attr(5, 0));
    for (unsigned i = 0; i < NAMES; i++) {
        present[i] = i % 3;
        name_fact(r, (const char *)name_of(i).data, present[i] ? FILE_INO : 0);
    }
    fact(r, (struct fact){.kind = FACT_LAST_PAGE, .key = DIR});
    finish(r, f, (struct kv_attr){0}, BYTES_EMPTY);
    for (unsigned step = 0; step < 2 * NAMES; step++) {
        unsigned i = (unsigned)prng_below(&prng, NAMES);
        present[i] = prng_below(&prng, 2);
        entry_set_name(r->k, entry_find(r->k, DIR), name_of(i), present[i] ? FILE_INO : 0);
        assert_page_after(r, present, (unsigned)prng_below(&prng, NAMES));
    }
    assert_in_range(height(entry_find(r->k, DIR)->dir.order), 10, 60);
}

static void memory_is_bounded_and_what_is_used_stays(void **state)
{
    struct rig *r = *state;
    static const uint8_t page[PAGE];
    read_file(r, file_attr(5, 0), BYTES_EMPTY);
    for (uint64_t i = 1; i <= 1000; i++) {
        struct kv_attr other = file_attr(5, PAGE);
        other.ino += i;
        read_file(r, other, bytes_of(page, PAGE));
        assert_int_equal(cached_version(r), 5);
        assert_true(cache_stats(r->k).bytes <= 1 << 20);
    }
    assert_in_range(cache_stats(r->k).entries, 200, 256);
}

static void a_kernel_delays_the_acknowledgement(void **state)
{
    struct rig *r = *state;
    uint64_t id;
    struct bytes recalls;
    start(r, (struct cache_options){.bytes_max = 1 << 20, .kernel = true});
    read_file(r, file_attr(5, 0), BYTES_EMPTY);
    recall_file(r);
    assert_true(cache_next_recall(r->k, &id, &recalls));
    r->now_us += READ_LEASE_RENEW_US;
    assert_true(renew(r, STREAM_UNCONFIRMED) && r->renewal.acked == 0);
    assert_int_equal(cached_version(r), 5);
    cache_recalled(r->k, id);
    assert_int_equal(cached_version(r), 0);
    assert_true(renew(r, STREAM_CONFIRMED) && r->renewal.acked == 1);

    cache_configure(r->k, &(struct cache_options){0});
    assert_false(renew(r, STREAM_NONE));
    assert_true(cache_next_recall(r->k, &id, &recalls) && recalls.data[0] == RECALL_ALL);
    cache_recalled(r->k, id);
    assert_true(renew(r, STREAM_NONE) && cache_is_idle(r->k));
}

static void an_unused_cache_ends_its_stream_and_frees_its_memory(void **state)
{
    struct rig *r = *state;
    read_file(r, file_attr(5, 3), bytes_str("abc"));
    for (unsigned i = 0; i < 1000 && !cache_is_idle(r->k); i++) {
        r->now_us = cache_deadline_us(r->k);
        assert_true(renew(r, STREAM_CONFIRMED));
    }
    assert_int_equal(cache_deadline_us(r->k), UINT64_MAX);
    assert_int_equal(cache_stats(r->k).bytes, 0);
}

static void a_renewal_does_not_wait_for_the_request_that_looks_for_the_leader(void **state)
{
    struct fake *f = fake_connected();
    client_cache_set(f->c, &(struct cache_options){.bytes_max = 1 << 20}, f->now);
    fake_get(f, 0, 0);
    fake_get(f, 1, 0);
    assert_int_equal(fake_count(f, KV_GET), 1);
    assert_int_equal(fake_count(f, KV_CACHE_RENEW), 1);
    fake_free(f);
}

/* ---- batches ---- */

#define N_FILES 1000u

static const char *file_name(unsigned i)
{
    static char name[8];
    snprintf(name, sizeof(name), "%04u", i % 10000);
    return name;
}

static struct kv_attr small_attr(unsigned i)
{
    return (struct kv_attr){.type = KV_FILE, .ino = FILE_INO + i, .version = 1, .base = 1, .size = 4};
}

static void small_facts(struct rig *r, unsigned i, bool has_value)
{
    name_fact(r, file_name(i), FILE_INO + i);
    attr_fact(r, small_attr(i));
    if (has_value)
        fact(r, (struct fact){.kind = FACT_VALUE, .key = FILE_INO + i, .value = bytes_str(file_name(i))});
}

static void list_small_files(struct rig *r)
{
    cache_configure(r->k, &(struct cache_options){.bytes_max = 64 << 20});
    struct flight *f = begin(r, named(KV_LIST, DIR_KEY));
    for (unsigned i = 0; i < N_FILES; i++)
        small_facts(r, i, false);
    fact(r, (struct fact){.kind = FACT_LAST_PAGE, .key = DIR});
    finish(r, f, (struct kv_attr){0}, BYTES_EMPTY);
}

/* Reads a file as an open does. Returns the size of the batch that the leader has answered, or -1 for a hit. */
static int read_small(struct rig *r, unsigned i)
{
    char key[32];
    snprintf(key, sizeof(key), DIR_KEY "/%s", file_name(i));
    struct kv_request q = of_file(KV_GET, 0, PAGE);
    q.key = bytes_str(key);
    q.ino += i;
    if (answer(r, q) == RGKV_OK) {
        assert_true(bytes_eq(r->reply.data, bytes_str(file_name(i))));
        return -1;
    }
    struct flight *f = begin(r, q);
    struct kv_request repeated = q;
    cache_add_batch(r->k, &f->ticket, r->now_us, &q);
    cache_add_batch(r->k, &f->ticket, r->now_us, &repeated);
    assert_int_equal(repeated.batch_files, 0);
    small_facts(r, i, false);
    for (unsigned next = 0, n = 0; next < N_FILES && n < q.batch_files; next++)
        if (bytes_cmp(bytes_str(file_name(next)), q.list_after) > 0 && ++n)
            small_facts(r, next, true);
    finish(r, f, small_attr(i), bytes_str(file_name(i)));
    return (int)q.batch_files;
}

static void a_listed_directory_is_fetched_once_in_any_order(void **state)
{
    static const unsigned strides[] = {1, N_FILES - 1, 383};
    ARRAY_FOR_EACH(const unsigned, stride, strides, ARRAY_LEN(strides)) {
        teardown(state);
        setup(state);
        struct rig *r = *state;
        unsigned n_misses = 0, n_fetched = 0;
        list_small_files(r);
        for (unsigned i = 0; i < N_FILES; i++) {
            int batch = read_small(r, i * *stride % N_FILES);
            assert_true(i >= 7 || batch == 0);
            n_misses += batch >= 0;
            n_fetched += (unsigned)MAX(batch, 0);
        }
        assert_true(n_misses <= 12 && n_fetched <= N_FILES);
    }
}

static uint64_t listing_batch(struct rig *r)
{
    struct flight *f = begin(r, named(KV_LIST, DIR_KEY));
    struct kv_request copy = f->q;
    cache_add_batch(r->k, &f->ticket, r->now_us, &copy);
    finish(r, f, (struct kv_attr){0}, BYTES_EMPTY);
    return copy.batch_files;
}

static void a_listing_asks_for_values_only_while_prefetched_ones_are_read(void **state)
{
    struct rig *r = *state;
    list_small_files(r);
    assert_int_equal(listing_batch(r), 0);
    for (unsigned i = 0; i < N_FILES; i++)
        read_small(r, i);
    assert_int_equal(listing_batch(r), READ_BATCH_FILES_MAX);
    cache_configure(r->k, &(struct cache_options){.bytes_max = 1 << 20});
    assert_in_range(listing_batch(r), 1, (1 << 20) / 4 / PAGE);
    r->now_us += 2000000;
    assert_int_equal(listing_batch(r), 0);
}

static void a_value_is_taken_only_together_with_its_attributes(void **state)
{
    struct rig *r = *state;
    list_small_files(r);
    struct flight *f = begin(r, named(KV_LIST, DIR_KEY));
    attr_fact(r, small_attr(1));
    fact(r, (struct fact){.kind = FACT_VALUE, .key = FILE_INO + 2, .value = bytes_str("none")});
    finish(r, f, (struct kv_attr){0}, BYTES_EMPTY);
    f = begin(r, named(KV_LIST, DIR_KEY));
    small_facts(r, 3, true);
    recall_file(r);
    finish(r, f, (struct kv_attr){0}, BYTES_EMPTY);
    assert_true(read_small(r, 2) == 0 && read_small(r, 3) == 0);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_lease_counts_from_the_renewal_and_resumes_after_a_lapse),
        TEST(a_recall_is_acknowledged_at_once_and_outdates_older_facts),
        TEST(each_way_to_lose_a_lease_is_reported),
        TEST(a_new_stream_keeps_only_the_pages),
        TEST(an_own_patch_suspends_the_file_and_then_updates_its_pages),
        TEST(own_changes_that_overlap_or_bring_no_facts_drop_the_lease),
        TEST(own_patches_that_overlap_keep_the_lease_in_either_order),
        TEST(a_local_read_passes_only_own_patches_of_other_bytes),
        TEST(a_change_without_an_outcome_ends_the_stream),
        TEST(a_listing_is_complete_after_its_last_page_and_follows_own_changes),
        TEST(creations_of_different_names_keep_the_lease_in_either_order),
        TEST(a_change_that_may_not_commute_with_a_creation_ends_the_lease),
        TEST(missed_lookups_ask_for_a_listing_three_times_and_not_after_a_storm),
        TEST(a_page_begins_anywhere_after_a_short_search_while_names_come_and_go),
        TEST(memory_is_bounded_and_what_is_used_stays),
        TEST(a_listed_directory_is_fetched_once_in_any_order),
        TEST(a_listing_asks_for_values_only_while_prefetched_ones_are_read),
        TEST(a_value_is_taken_only_together_with_its_attributes),
        TEST(a_kernel_delays_the_acknowledgement),
        TEST(an_unused_cache_ends_its_stream_and_frees_its_memory),
        cmocka_unit_test(a_renewal_does_not_wait_for_the_request_that_looks_for_the_leader),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
