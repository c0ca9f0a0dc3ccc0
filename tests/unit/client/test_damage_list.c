/* The list of damaged files, from a real state machine's pages to its text. */
#include <inttypes.h>

#include "client/damage_list/damage_list.h"
#include "client/damage_list/paths.h"
#include "ctrl/snapshot/list.h"
#include "kv/damage/search.h"
#include "tests/unit/kv_snapshot_help.h"

#define CHUNK ((size_t)VALUE_CHUNK_BYTES)
#define LOST_BYTE 'X' /* The rows that end with this byte count as lost. */
#define OK(call) assert_int_equal(call, RGKV_OK)

static struct rig *r;
static struct world {
    struct buf snapshots, text, lost;
    uint64_t last_snapshot, root;
    unsigned requests, prefetches;
    void (*after_first_page)(void);
} w;

static int setup(void **state)
{
    r = rig_new(1);
    return on(r, KV_MKDIR, "d");
}

static int teardown(void **state)
{
    rig_free(r);
    buf_release(&w.snapshots);
    buf_release(&w.text);
    buf_release(&w.lost);
    w = (struct world){0};
    return 0;
}

static struct bytes filled(uint8_t byte, size_t len)
{
    static uint8_t bytes[2 * CHUNK];
    return bytes_of(memset(bytes, byte, len), len);
}

static void add_chunk(const char *key, uint8_t byte) { OK(append(r, key, filled(byte, CHUNK))); }

/* The second of three chunks is lost. */
static void make_hit(const char *key)
{
    add_chunk(key, 'a');
    add_chunk(key, LOST_BYTE);
    add_chunk(key, 'a');
}

static const char *numbered(const char *prefix, unsigned i)
{
    static char key[64];
    snprintf(key, sizeof(key), "%s%u", prefix, i);
    return key;
}

static uint64_t ino_of(const char *key)
{
    OK(stat_of(r, key));
    return r->reply.attr.ino;
}

static enum rgkv_err clone_to(const char *from, const char *to)
{
    if (stat_of(r, from))
        return r->reply.err;
    struct kv_request q = ask(KV_PUT, to);
    q.flags = KV_CLONE;
    q.key2 = bytes_str(from);
    q.clone = (struct kv_clone){.ino = r->reply.attr.ino, .version = r->reply.attr.version};
    return rig_do(r, q);
}

/* Its name is "s" and its id. `volume` may be NULL. */
static void snapshot(const char *volume)
{
    struct fs_snapshot_entry e = {.snapshot = {.id = ++w.last_snapshot, .scope.ino = volume ? ino_of(volume) : 0}};
    snprintf(e.snapshot.name, sizeof(e.snapshot.name), "s%" PRIu64, e.snapshot.id);
    snprintf(e.snapshot.scope.directory, sizeof(e.snapshot.scope.directory), "%s", volume ? volume : "");
    OK(take(r, e.snapshot.id));
    fs_snapshot_list_put(&w.snapshots, &e);
}

static struct lost_rows find_lost_rows(void)
{
    rig_save(r);
    buf_clear(&w.lost);
    struct table_iter *i = table_iter(r->table, NULL, BYTES_EMPTY, BYTES_EMPTY);
    while (r->table->ops->iter_next(i)) {
        struct bytes key = r->table->ops->iter_key(i), value = r->table->ops->iter_value(i);
        struct lost_row row = {.shard = key.data[1]};
        if (row_data_id(key, &row.id) && row.id.chunk < CHUNK_MAP && value.data[value.len - 1] == LOST_BYTE)
            buf_put(&w.lost, bytes_of(&row, sizeof(row)));
    }
    r->table->ops->iter_free(i);
    return (struct lost_rows){(const void *)w.lost.data, w.lost.len / sizeof(struct lost_row)};
}

static struct bytes serve(const struct kv_request *q, struct lost_rows lost)
{
    struct buf misses = {0};
    buf_clear(&r->out);
    enum rgkv_err err = kv_damage_list(r->kv, q, lost, &r->out, &r->reply, &misses);
    w.prefetches += misses.len > 0;
    OK(err == RGKV_PENDING ? kv_damage_list(r->kv, q, lost, &r->out, &r->reply, NULL) : err);
    OK(r->reply.err);
    buf_release(&misses);
    return r->reply.data;
}

static enum rgkv_err search(void)
{
    const struct lost_rows lost = find_lost_rows();
    struct damage_list *l = damage_list_new(r->nshards, w.root);
    enum rgkv_err err = RGKV_OK;
    w.requests = 0;
    for (struct client_request q; !err && damage_list_request(l, &q);) {
        err = damage_list_reply(l, q.kv ? serve(q.kv, lost) : buf_bytes(&w.snapshots));
        if (!w.requests++ && w.after_first_page)
            w.after_first_page();
    }
    buf_clear(&w.text);
    damage_list_print(l, &w.text);
    damage_list_free(l);
    return err;
}

static const char *list(void)
{
    OK(search());
    return buf_string(&w.text);
}

static unsigned count_of(const char *part)
{
    unsigned n = 0;
    for (struct bytes rest = buf_bytes(&w.text); rest.len;)
        n += bytes_starts(bytes_take_field(&rest, '\n'), bytes_str(part));
    return n;
}

/* ---- names ---- */

static void a_group_without_lost_rows_costs_one_request_and_no_row(void **state)
{
    rig_free(r);
    r = rig_with_names();
    add_chunk(A, 'a');
    table_mem_cold(r->table, 1);
    assert_string_equal(list(), "");
    assert_true(w.requests == 1 && !w.prefetches);
    make_hit("f");
    assert_string_equal(list(), "file /f\n");
    assert_true(w.requests == 2 && w.prefetches == 1);
}

static void all_links_and_clones_are_named_and_quoted(void **state)
{
    make_hit("d/f");
    add_chunk("d/other", 'a');
    OK(rename_to(r, KV_HARD_LINK, "d/other", "d/other2", 0));
    OK(rename_to(r, KV_HARD_LINK, "d/f", "d/a b\n\xff", 0));
    OK(clone_to("d/f", "copy"));
    assert_string_equal(list(), "file \"/d/a b\\n\\xff\"\nfile /copy\nfile /d/f\n");
}

static void a_redirected_directory_has_its_name_of_each_time(void **state)
{
    char expected[128];
    rig_free(r);
    r = rig_with_names();
    OK(go(r, KV_MKDIR, A));
    make_hit(path(A, "f"));
    snapshot(NULL);
    OK(renamed(r, A, B, 0));
    snprintf(expected, sizeof(expected), "file /%s/f\nsnapshot /%s/f s1\n", B, A);
    assert_string_equal(list(), expected);
}

static void directories_of_the_first_format_are_named(void **state)
{
    rig_free(r);
    r = rig_new_first(1);
    rig_serve_all(r);
    OK(on(r, KV_MKDIR, "d") || on(r, KV_MKDIR, "d/e"));
    make_hit("d/e/f");
    rig_format(r);
    snapshot(NULL);
    OK(rename_to(r, KV_RENAME, "d", "new", 0) || on(r, KV_MKDIR, "d"));
    assert_string_equal(list(), "file /new/e/f\nsnapshot /d/e/f s1\n");
}

static void a_volumes_snapshot_has_the_volumes_present_name(void **state)
{
    make_hit("d/f");
    snapshot("d");
    OK(on(r, KV_DELETE, "d/f") || rename_to(r, KV_RENAME, "d", "e", 0));
    assert_string_equal(list(), "snapshot /d/f e@s1\n");
    OK(on(r, KV_RMDIR, "e"));
    assert_string_equal(list(), "snapshot /d/f d@s1\n");
}

static void the_list_of_a_directory_has_no_foreign_name(void **state)
{
    make_hit("d/earlier");
    snapshot(NULL);
    OK(rename_to(r, KV_RENAME, "d", "foreign", 0) || on(r, KV_MKDIR, "d"));
    make_hit("d/own");
    OK(rename_to(r, KV_HARD_LINK, "d/own", "d/link", 0) || rename_to(r, KV_RENAME, "d/link", "foreign/link", 0));
    snapshot(NULL);
    w.root = ino_of("d");
    assert_string_equal(list(), "file /own\nsnapshot /own s2\n");
}

static void pin(uint64_t ino, uint64_t version)
{
    uint8_t room[KEY_NUMBER_BYTES];
    uint32_t flags = KV_NAMELESS | KV_IF_INO | KV_MUST_EXIST | (version ? KV_IF_VERSION : 0);
    struct kv_request q = {.op = KV_PIN, .key = key_for_ino(ino, room), .flags = flags, .ino = ino, .version = version};
    OK(rig_do(r, q));
}

static void removed_and_replaced_files_that_are_open_have_their_numbers(void **state)
{
    char expected[128];
    make_hit("d/removed");
    make_hit("d/replaced");
    uint64_t removed = ino_of("d/removed"), replaced = ino_of("d/replaced"), version = version_of(r, "d/replaced");
    OK(on(r, KV_DELETE, "d/removed") || put(r, "d/replaced", "new"));
    assert_string_equal(list(), "");
    pin(removed, 0);
    pin(replaced, version);
    snapshot(NULL);
    snprintf(expected, sizeof(expected), "unnamed %" PRIu64 "\nunnamed %" PRIu64 " s1\nunnamed %" PRIu64 "\n",
             kv_ino_shown(removed, 1), kv_ino_shown(removed, 1), kv_ino_shown(replaced, 1));
    assert_string_equal(list(), expected);
}

/* ---- hidden rows ---- */

static void an_overwritten_or_truncated_row_hits_only_the_snapshot(void **state)
{
    make_hit("cut");
    make_hit("patched");
    snapshot(NULL);
    OK(truncate_to(r, "cut", CHUNK + 1) || patch(r, "patched", CHUNK, filled('b', 100)));
    assert_string_equal(list(), "file /cut\nfile /patched\nsnapshot /cut s1\nsnapshot /patched s1\n");
    OK(truncate_to(r, "cut", CHUNK) || patch(r, "patched", CHUNK, filled('b', CHUNK)));
    assert_string_equal(list(), "snapshot /cut s1\nsnapshot /patched s1\n");
}

static void an_intact_clone_that_keeps_the_row_is_named_last(void **state)
{
    make_hit("f");
    OK(clone_to("f", "copy") || patch(r, "copy", CHUNK, filled('b', CHUNK)));
    assert_string_equal(list(), "file /f\n");
    OK(on(r, KV_DELETE, "f"));
    collect_all(r);
    assert_string_equal(list(), "intact /copy\n");
}

/* ---- pages ---- */

static void a_page_can_end_within_a_file(void **state)
{
    for (unsigned i = 0; i < 40; i++)
        add_chunk("f", LOST_BYTE);
    for (unsigned i = 0; i < 39; i++)
        OK(patch(r, "f", i * CHUNK, filled('b', CHUNK)));
    make_hit("g");
    assert_string_equal(list(), "file /f\nfile /g\n");
    assert_int_equal(w.requests, 3);
}

/* The first page has "d/f", and the second page has "z" and its file. */
static void make_two_pages(void)
{
    make_hit("d/f");
    for (unsigned i = 0; i < 1200; i++)
        OK(put(r, numbered("d/g", i), ""));
    OK(on(r, KV_MKDIR, "d/z"));
    make_hit("d/z/f");
}

static void remove_files_and_take_snapshot(void)
{
    OK(on(r, KV_DELETE, "d/f") || on(r, KV_DELETE, "d/z/f"));
    snapshot(NULL);
}

static void changes_between_pages_leave_the_lines_of_snapshots_exact(void **state)
{
    make_two_pages();
    snapshot(NULL);
    w.after_first_page = remove_files_and_take_snapshot;
    assert_string_equal(list(), "file /d/f\nsnapshot /d/f s1\nsnapshot /d/z/f s1\n");
}

static void rename_behind_cursor(void) { OK(rename_to(r, KV_RENAME, "d/z", "d/a", 0)); }

static void a_missed_directory_fails_the_search(void **state)
{
    make_two_pages();
    w.after_first_page = rename_behind_cursor;
    assert_int_equal(search(), RGKV_CONFLICT);
}

static void a_huge_list_has_all_live_files_and_says_that_it_is_cut(void **state)
{
    make_hit("f");
    for (unsigned i = 1; i < 1000; i++)
        OK(clone_to("f", numbered("g", i)));
    for (unsigned i = 0; i <= DAMAGE_SNAPSHOT_PATHS_MAX / 1000; i++)
        snapshot(NULL);
    OK(search());
    assert_true(count_of("file ") == 1000 && count_of("snapshot ") == DAMAGE_SNAPSHOT_PATHS_MAX);
    assert_int_equal(count_of("incomplete: "), 1);
}

static void a_cut_reply_is_malformed(void **state)
{
    make_hit("d/f");
    OK(search());
    for (size_t len = 0; len < r->reply.data.len; len++) {
        struct damage_list *l = damage_list_new(1, 0);
        assert_int_equal(damage_list_reply(l, bytes_first(r->reply.data, len)), RGKV_PROTOCOL);
        damage_list_free(l);
    }
}

/* ---- a model: a path is hit if a read of it returns a lost byte ---- */

/* Patches and cuts are aligned, so that no rewrite mixes lost bytes with others in one row. */
static void change_at_random(struct prng *g)
{
    static const char *const dirs[] = {"d/a", "d/b", "d/a/a", "e"};
    static const char *const files[] = {"f", "d/f", "d/g", "d/a/f", "d/b/f", "d/a/a/f", "e/f"};
    const char *dir = dirs[prng_below(g, ARRAY_LEN(dirs))], *dir2 = dirs[prng_below(g, ARRAY_LEN(dirs))];
    const char *file = files[prng_below(g, ARRAY_LEN(files))], *file2 = files[prng_below(g, ARRAY_LEN(files))];
    uint64_t offset = prng_below(g, 3) * CHUNK, choice = prng_below(g, 16);
    struct kv_request cut = ask(KV_PATCH, file);
    cut.flags = KV_TRUNCATE;
    cut.large = true;
    cut.new_size = offset;
    if (choice < 5 && !append(r, file, BYTES_EMPTY))
        patch(r, file, offset, filled(choice < 2 ? LOST_BYTE : 'a', CHUNK));
    else if (choice < 7)
        on(r, choice == 6 ? KV_RMDIR : KV_MKDIR, dir);
    else if (choice < 10)
        rename_to(r, choice == 7 ? KV_RENAME : KV_HARD_LINK, file, file2, 0);
    else if (choice == 10)
        rename_to(r, KV_RENAME, dir, dir2, 0);
    else if (choice == 11)
        clone_to(file, file2);
    else if (choice < 15)
        rig_do(r, choice == 12 ? cut : ask(KV_DELETE, file));
    else
        snapshot(NULL);
}

/* Returns the number of hit paths in that snapshot. */
static unsigned assert_hits_are_listed(const char *text, uint64_t id)
{
    struct tree t = tree_names(r, id);
    unsigned hits = 0;
    for (unsigned i = 0; i < t.n; i++) {
        char line[512];
        struct kv_request q = {.op = KV_GET, .key = bytes_str(t.entries[i].path), .length = DATA_BYTES_MAX};
        if (read_in(r, id, 0, q) || !r->reply.data.len || !memchr(r->reply.data.data, LOST_BYTE, r->reply.data.len))
            continue;
        snprintf(line, sizeof(line), "%s /%s%s\n", id ? "snapshot" : "file", t.entries[i].path,
                 id ? numbered(" s", (unsigned)id) : "");
        assert_non_null(strstr(text, line));
        hits++;
    }
    tree_release(&t);
    return hits;
}

static void the_list_has_exactly_the_paths_that_read_lost_bytes(void **state)
{
    struct prng g;
    uint64_t oldest = 1;
    prng_init(&g, getenv("SEED") ? strtoull(getenv("SEED"), NULL, 10) : 1);
    for (unsigned round = 0; round < 300; round++) {
        for (unsigned i = 0; i < 10; i++)
            change_at_random(&g);
        while (oldest + 4 < w.last_snapshot)
            drop(r, oldest++);
        clock_to(r, r->time_us + 20 * SECOND);
        const char *text = list();
        unsigned hits = assert_hits_are_listed(text, 0);
        for (uint64_t id = oldest; id <= w.last_snapshot; id++)
            hits += assert_hits_are_listed(text, id);
        if (count_of("file ") + count_of("snapshot ") + count_of("unnamed ") != hits)
            fail_msg("round %u has %u hit paths, but this list:\n%s", round, hits, text);
    }
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_group_without_lost_rows_costs_one_request_and_no_row),
        TEST(all_links_and_clones_are_named_and_quoted),
        TEST(a_redirected_directory_has_its_name_of_each_time),
        TEST(directories_of_the_first_format_are_named),
        TEST(a_volumes_snapshot_has_the_volumes_present_name),
        TEST(the_list_of_a_directory_has_no_foreign_name),
        TEST(removed_and_replaced_files_that_are_open_have_their_numbers),
        TEST(an_overwritten_or_truncated_row_hits_only_the_snapshot),
        TEST(an_intact_clone_that_keeps_the_row_is_named_last),
        TEST(a_page_can_end_within_a_file),
        TEST(changes_between_pages_leave_the_lines_of_snapshots_exact),
        TEST(a_missed_directory_fails_the_search),
        TEST(a_huge_list_has_all_live_files_and_says_that_it_is_cut),
        TEST(a_cut_reply_is_malformed),
        TEST(the_list_has_exactly_the_paths_that_read_lost_bytes),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
