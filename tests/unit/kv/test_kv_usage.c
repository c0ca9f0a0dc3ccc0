/* Usage counters and limits. */
#include <inttypes.h>

#include "kv/pin/protocol.h"
#include "kv/usage/audit.h"
#include "kv/usage/margin.h"
#include "kv/usage/usage.h"
#include "tests/unit/kv_snapshot_help.h"
#include "tests/unit/kv_txn_help.h"
#include "tests/unit/usage_recount.h"

#define NAME USAGE_NAME_BYTES
#define MANY 700u /* Names: more than two steps of a pass. */

static struct rig *r;
static uint8_t filler[4 * VALUE_CHUNK_BYTES];

static void mkdir_at(const char *key) { assert_int_equal(on(r, KV_MKDIR, key), RGKV_OK); }

static enum rgkv_err write_bytes(const char *key, size_t bytes)
{
    struct kv_request q = ask(KV_PUT, key);
    q.data = bytes_of(filler, bytes);
    q.flags = KV_FOLLOWS_REDIRECTS;
    return rig_do(r, q);
}

static enum rgkv_err change(enum kv_op op, const char *key, const char *key2)
{
    return rename_to(r, op, key, key2, KV_FOLLOWS_REDIRECTS);
}

static void mv(const char *from, const char *to) { assert_int_equal(change(KV_RENAME, from, to), RGKV_OK); }

static enum rgkv_err set(const char *key, const char *name, const char *value)
{
    struct kv_request q = ask(value ? KV_XATTR_SET : KV_XATTR_REMOVE, key);
    q.xattr_name = bytes_str(name);
    q.data = value ? bytes_str(value) : BYTES_EMPTY;
    return rig_do(r, q);
}

static void limit(const char *key, uint64_t bytes)
{
    char text[24];
    snprintf(text, sizeof(text), "%" PRIu64, bytes);
    assert_int_equal(set(key, USAGE_MAX_XATTR, text), RGKV_OK);
}

static enum rgkv_err read_xattr_of(const char *key, const char *name)
{
    struct kv_request q = ask(KV_XATTR_GET, key);
    q.xattr_name = bytes_str(name);
    return rig_read(r, q);
}

static uint64_t number(const char *key, const char *name)
{
    assert_int_equal(read_xattr_of(key, name), RGKV_OK);
    return strtoull(buf_string(&r->out), NULL, 10);
}

static bool audit_passes(void)
{
    struct usage_audit a = {.table = r->table};
    struct rowkey from = row_shard_range(0), to = rowkey_end(from);
    rig_save(r);
    struct table_iter *i = table_iter(r->table, NULL, rowkey_bytes(&from), rowkey_bytes(&to));
    while (r->table->ops->iter_next(i))
        assert_int_equal(usage_audit_row(&a, 0, r->table->ops->iter_key(i), r->table->ops->iter_value(i)), RGKV_OK);
    r->table->ops->iter_free(i);
    return usage_audit_passed(&a);
}

static void one_step(void)
{
    assert_int_equal(rig_apply(r, &(struct kv_command){.kind = KV_CLOCK}), RGKV_OK);
    assert_true(audit_passes());
}

#define assert_usage(key, files, bytes)                                                                                \
    do {                                                                                                               \
        clock_to(r, r->time_us);                                                                                       \
        assert_int_equal(number(key, USAGE_COUNTING_XATTR), 0);                                                        \
        assert_int_equal(number(key, USAGE_FILES_XATTR), files);                                                       \
        assert_int_equal(number(key, USAGE_BYTES_XATTR), bytes);                                                       \
    } while (0)

static const char *numbered(const char *dir, unsigned i)
{
    static char key[40];
    snprintf(key, sizeof(key), "%s/%04u", dir, i);
    return key;
}

/* Each tenth name is a directory with one file. All files have one byte. */
static void make_tree(const char *dir)
{
    mkdir_at(dir);
    for (unsigned i = 0; i < MANY; i++) {
        if (i % 10 == 0)
            mkdir_at(numbered(dir, i));
        assert_int_equal(write_bytes(i % 10 ? numbered(dir, i) : path(numbered(dir, i), "f"), 1), RGKV_OK);
    }
}
#define TREE_NAMES (1 + MANY + MANY / 10)

/* With one shard, all names are in it. */
static void start(uint32_t format)
{
    r = rig_new_first(1);
    rig_apply(r, &(struct kv_command){.kind = KV_FORMAT, .epoch = format});
    rig_serve_all(r);
    mkdir_at("a");
    mkdir_at("b");
}

static int setup(void **state)
{
    start(FORMAT_NEWEST);
    return 0;
}

static int teardown(void **state)
{
    clock_to(r, r->time_us);
    for (uint32_t i = 0; i < r->nshards; i++)
        assert_int_equal(usage_recount(r->kv, i), RECOUNT_EQUAL);
    assert_true(audit_passes());
    rig_free(r);
    return 0;
}

/* ---- counters ---- */

static void the_command_that_changes_a_file_changes_the_counter(void **state)
{
    mkdir_at("a/d");
    write_bytes("a/d/f", 100);
    write_bytes("in-the-root", 7);
    assert_int_equal(number("a", USAGE_BYTES_XATTR), 100);
    append(r, "a/d/f", bytes_of(filler, 20));
    assert_int_equal(number("a", USAGE_BYTES_XATTR), 120);
    truncate_to(r, "a/d/f", 50);
    assert_usage("a", 2, 50);
    mv("a/d/f", "b/f");
    assert_usage("a", 1, 0);
    assert_usage("b", 1, 50);
    mv("in-the-root", "b/f");
    assert_usage("b", 1, 7);
    assert_int_equal(read_xattr_of("a/d", USAGE_BYTES_XATTR), RGKV_NO_DATA);
    assert_int_equal(set("a", USAGE_BYTES_XATTR, "0"), RGKV_NOT_PERMITTED);
}

static void nothing_stays_of_a_removed_directory(void **state)
{
    mkdir_at("a/d");
    write_bytes("a/d/f", 5);
    limit("a", 10000);
    mv("a/d", "b/d");
    assert_int_equal(on(r, KV_RMDIR, "a"), RGKV_OK);
    on(r, KV_DELETE, "b/d/f");
    on(r, KV_RMDIR, "b/d");
    on(r, KV_RMDIR, "b");
    clock_to(r, r->time_us);
    assert_int_equal(rows_of_kind(r, ROW_USAGE), 1); /* The root's tag. */
}

static void a_file_with_several_names_counts_once_and_for_one_of_them(void **state)
{
    write_bytes("a/f", 100);
    link_to(r, "a/f", "a/g");
    append(r, "a/g", bytes_of(filler, 1));
    assert_usage("a", 2, 101);
    mv("a/g", "b/g");
    assert_usage("a", 1, 0);
    assert_usage("b", 1, 101);
    on(r, KV_DELETE, "b/g");
    assert_usage("a", 1, 101);
    assert_usage("b", 0, 0);
    on(r, KV_DELETE, "a/f");
    assert_usage("a", 0, 0);
}

static void a_renamed_top_level_directory_keeps_its_counter_and_limit(void **state)
{
    write_bytes("a/f", 3);
    limit("a", 5000);
    mv("a", "c");
    assert_int_equal(number("c", USAGE_COUNTING_XATTR), 0);
    assert_int_equal(number("c", USAGE_MAX_XATTR), 5000);
    mv("c", "b/c");
    assert_usage("b", 2, 3);
    mv("b/c", "c");
    assert_usage("b", 0, 0);
    assert_usage("c", 1, 3);
    assert_int_equal(read_xattr_of("c", USAGE_MAX_XATTR), RGKV_NO_DATA);
}

static void a_pass_is_exact_while_files_change_and_the_directory_goes_on(void **state)
{
    mkdir_at("c");
    make_tree("a/t");
    mv("a/t", "b/t");
    one_step();
    assert_int_equal(number("b", USAGE_COUNTING_XATTR), 1);
    assert_in_range(number("b", USAGE_FILES_XATTR), 2, 257);
    write_bytes("b/t/0001", 11);
    write_bytes("b/t/0699", 101);
    mv("b/t/0002", "b/t/9999");
    mv("b/t/0690", "b/t/0000/early");
    mv("b/t", "c/t");
    one_step();
    rig_reopen(r);
    assert_int_equal(change(KV_EXCHANGE, "c/t/0010", "b"), RGKV_OK);
    assert_usage("a", 0, 0);
    assert_usage("b", 1, 1);
    assert_usage("c", TREE_NAMES - 1, MANY + 110 - 1);
}

static void a_pass_reads_only_the_renamed_tree(void **state)
{
    make_tree("a/t");
    mv("a/t/0000", "b/small");
    one_step();
    assert_int_equal(number("a", USAGE_COUNTING_XATTR) + number("b", USAGE_COUNTING_XATTR), 0);
}

static void a_pass_goes_on_in_the_group_that_gets_its_shard(void **state)
{
    struct rig *to = rig_new_blank(1);
    make_tree("a/t");
    limit("b", 1000000);
    mv("a/t", "b/t");
    one_step();
    move(r, to, 2);
    to->seq = r->seq;
    rig_free(r);
    r = to;
    assert_usage("b", TREE_NAMES, MANY);
    assert_int_equal(number("b", USAGE_MAX_XATTR), 1000000);
}

static void the_directories_of_each_older_format_are_counted(void **state)
{
    for (uint32_t format = FORMAT_FIRST; format < FORMAT_LARGE; format += 6) {
        teardown(state);
        start(format);
        make_tree("a/t");
        if (format >= FORMAT_DIR_PREFIXES)
            link_to(r, "a/t/0001", "a/link");
        else
            write_bytes("a/link", 0);
        assert_int_equal(rows_of_kind(r, ROW_USAGE), 0);
        rig_apply(r, &(struct kv_command){.kind = KV_FORMAT, .epoch = FORMAT_LARGE});
        assert_int_equal(number("a", USAGE_COUNTING_XATTR), 1);
        mv("a/t/0020", "b/d");
        one_step();
        write_bytes("a/t/0001", 2);
        assert_usage("a", TREE_NAMES - 1, MANY);
        assert_usage("b", 2, 1);
    }
}

/* A file has names in b and c, and counts for c. Both directories are counted, while the filling of the alias index
 * is still busy with the many files of a. */
static void spread_file_before_its_names_are_indexed(void **state)
{
    teardown(state);
    start(FORMAT_UNREAD);
    mkdir_at("c");
    mkdir_at("d");
    for (unsigned i = 0; i < 4 * MANY; i++)
        write_bytes(numbered("a", i), 0);
    write_bytes("d/f", 100);
    link_to(r, "d/f", "d/g");
    mv("d/f", "b/f");
    mv("d/g", "c/g");
    clock_to(r, r->time_us + 2 * SECOND); /* Passes are overdue from then on, and so come first. */
    rig_apply(r, &(struct kv_command){.kind = KV_FORMAT, .epoch = FORMAT_HEALTH});
    while (number("b", USAGE_COUNTING_XATTR) || number("c", USAGE_COUNTING_XATTR))
        one_step();
    assert_int_equal(rows_of_kind(r, ROW_ALIAS), 0);
    assert_int_equal(number("c", USAGE_BYTES_XATTR), 100);
}

static void a_file_follows_its_other_name_although_that_name_is_indexed_later(void **state)
{
    spread_file_before_its_names_are_indexed(state);
    assert_int_equal(on(r, KV_DELETE, "c/g"), RGKV_OK);
    assert_usage("c", 0, 0);
    assert_usage("b", 1, 100);

    spread_file_before_its_names_are_indexed(state);
    write_bytes("c/new", 1);
    mv("c/new", "c/g");
    assert_usage("c", 1, 1);
    assert_usage("b", 1, 100);

    spread_file_before_its_names_are_indexed(state);
    assert_int_equal(on(r, KV_DELETE, "c/g"), RGKV_OK);
    assert_int_equal(on(r, KV_RMDIR, "c"), RGKV_OK);
    mv("b", "d/b");
    assert_usage("d", 2, 100);
}

static void the_audit_finds_a_wrong_counter_and_a_new_count_mends_it(void **state)
{
    write_bytes("a/f", 10);
    limit("a", 5000);
    stat_of(r, "a");
    counter_add((struct ledger){r->kv, 0}, r->reply.attr.ino, (struct amount){.bytes = 1});
    write_bytes("b/f", 1);
    assert_false(audit_passes());
    assert_int_equal(set("b", USAGE_COUNTING_XATTR, "1"), RGKV_OK);
    assert_usage("a", 1, 10);
    assert_int_equal(number("a", USAGE_MAX_XATTR), 5000);
}

static void the_audit_finds_a_directory_with_the_wrong_owner(void **state)
{
    uint8_t room[KEY_NUMBER_BYTES];
    mkdir_at("a/d");
    tag_create((struct ledger){r->kv, 0}, key_for_ino(r->last.reply.attr.ino, room), 0);
    write_bytes("a/d/f", 1);
    assert_false(audit_passes());
    set("a", USAGE_COUNTING_XATTR, "1");
}

/* ---- limits ---- */

static void a_limit_is_a_size_of_a_top_level_directory(void **state)
{
    mkdir_at("a/d");
    assert_int_equal(set("a", USAGE_MAX_XATTR, "1.5G"), RGKV_OK);
    assert_int_equal(number("a", USAGE_MAX_XATTR), 3 << 29);
    assert_int_equal(set("a", USAGE_MAX_XATTR, "0"), RGKV_INVALID);
    assert_int_equal(set("a", USAGE_MAX_XATTR, "much"), RGKV_INVALID);
    assert_int_equal(set("a/d", USAGE_MAX_XATTR, "1G"), RGKV_NOT_PERMITTED);
    assert_int_equal(rig_read(r, ask(KV_XATTR_LIST, "a")), RGKV_OK);
    assert_int_equal(r->out.len, 0);
    assert_int_equal(set("a", USAGE_MAX_XATTR, NULL), RGKV_OK);
    assert_int_equal(set("a", USAGE_MAX_XATTR, NULL), RGKV_NO_DATA);
}

static void a_full_directory_takes_only_what_adds_nothing(void **state)
{
    const size_t size = 2 * VALUE_CHUNK_BYTES;
    limit("a", NAME + size);
    write_bytes("b/f", 1);
    assert_int_equal(write_bytes("a/f", size + 1), RGKV_QUOTA);
    assert_int_equal(write_bytes("a/f", size), RGKV_OK);
    rig_reopen(r);
    uint64_t version = version_of(r, "a/f");
    assert_int_equal(patch(r, "a/f", size - 1, bytes_str("xy")), RGKV_FULL); /* As from release 0.1.0. */
    assert_int_equal(change(KV_HARD_LINK, "a/f", "a/g"), RGKV_QUOTA);
    assert_int_equal(change(KV_RENAME, "b/f", "a/g"), RGKV_QUOTA);
    assert_int_equal(change(KV_MKDIR, "a/d", ""), RGKV_QUOTA);
    assert_int_equal(version_of(r, "a/f"), version);
    assert_int_equal(get(r, "a/f"), RGKV_OK);
    assert_true(bytes_eq(r->reply.data, bytes_of(filler, size)));
    limit("a", 1);
    assert_int_equal(patch(r, "a/f", size - 2, bytes_str("xy")), RGKV_OK);
    assert_int_equal(write_bytes("a/f", size), RGKV_OK);
    assert_int_equal(truncate_to(r, "a/f", 10), RGKV_OK);
    mv("a/f", "a/g");
    mv("b/f", "a/g");
    assert_int_equal(on(r, KV_DELETE, "a/g"), RGKV_OK);
}

static void a_hole_costs_nothing_until_it_is_filled(void **state)
{
    struct kv_request q = ask(KV_PATCH, "a/f");
    limit("a", NAME + VALUE_CHUNK_BYTES);
    write_bytes("a/f", 0);
    q.large = true;
    q.flags = KV_FOLLOWS_REDIRECTS | KV_TRUNCATE;
    q.new_size = UINT64_C(1) << 40;
    assert_int_equal(rig_do(r, q), RGKV_OK);
    assert_usage("a", 1, 0);

    struct kv_request write = ask(KV_PATCH, "a/f");
    struct kv_range range = {0, 1};
    write.large = true;
    write.flags = KV_FOLLOWS_REDIRECTS;
    write.data = bytes_str("x");
    write.n_ranges = 1;
    write.ranges = &range;
    assert_int_equal(rig_do(r, write), RGKV_OK);
    assert_usage("a", 1, VALUE_CHUNK_BYTES);
    range.offset = 1;
    assert_int_equal(rig_do(r, write), RGKV_OK);
    range.offset = q.new_size / 2;
    assert_int_equal(rig_do(r, write), RGKV_QUOTA);

    q.flags = KV_PUNCH;
    q.new_size = 0;
    q.span = (struct kv_span){0, VALUE_CHUNK_BYTES};
    assert_int_equal(rig_do(r, q), RGKV_OK);
    assert_int_equal(rig_do(r, write), RGKV_OK);
}

static void a_hole_can_be_shortened_in_a_full_directory(void **state)
{
    struct kv_request q = ask(KV_PATCH, "a/f");
    limit("a", NAME);
    write_bytes("a/f", 0);
    q.large = true;
    q.flags = KV_FOLLOWS_REDIRECTS | KV_TRUNCATE;
    q.new_size = UINT64_C(1) << 30;
    assert_int_equal(rig_do(r, q), RGKV_OK);
    q.new_size = 4000;
    assert_int_equal(rig_do(r, q), RGKV_OK);
    assert_usage("a", 1, 4000);
    q.new_size = 4001;
    assert_int_equal(rig_do(r, q), RGKV_QUOTA);
}

static enum rgkv_err change_nameless(enum kv_op op, uint64_t ino, size_t bytes)
{
    struct kv_request q = ask(op, "a/f");
    q.flags = KV_IF_INO | KV_NAMELESS | KV_FOLLOWS_REDIRECTS | (op == KV_APPEND ? KV_MUST_EXIST : 0);
    q.ino = ino;
    q.data = bytes_of(filler, bytes);
    q.key2 = op == KV_HARD_LINK ? bytes_str("a/linked") : BYTES_EMPTY;
    return rig_do(r, q);
}

static void a_nameless_file_counts_for_its_former_directory_until_it_goes(void **state)
{
    write_bytes("a/f", 100);
    uint64_t ino = r->last.reply.attr.ino;
    limit("a", NAME + 100);
    assert_int_equal(change_nameless(KV_APPEND, ino, 1), RGKV_QUOTA);
    on(r, KV_DELETE, "a/f");
    assert_usage("a", 0, 0);
    assert_int_equal(change_nameless(KV_PIN, ino, 0), RGKV_OK);
    assert_usage("a", 0, 100);
    assert_int_equal(change_nameless(KV_APPEND, ino, NAME + 1), RGKV_QUOTA);
    assert_int_equal(change_nameless(KV_APPEND, ino, NAME), RGKV_OK);
    assert_int_equal(change_nameless(KV_HARD_LINK, ino, 0), RGKV_QUOTA);
    assert_usage("a", 0, NAME + 100);
    assert_true(audit_passes());
    clock_to(r, r->time_us + PIN_EXPIRY_US + SECOND);
    assert_usage("a", 0, 0);
}

/* Writes the last byte of a chunk of a/f, as a shared mount does. `max_bytes` is the limit of its credential, or 0. */
static enum rgkv_err write_chunk(uint64_t chunk, bool acknowledged, uint64_t max_bytes)
{
    const struct kv_range range = {(chunk + 1) * VALUE_CHUNK_BYTES - 1, 1};
    struct kv_request q = ask(KV_PATCH, "a/f");
    stat_of(r, "a");
    q.within = max_bytes ? r->reply.attr.ino : 0;
    q.max_bytes = max_bytes;
    q.flags = KV_FOLLOWS_REDIRECTS;
    q.large = q.asks_margin = true;
    q.acknowledged = acknowledged;
    q.data = bytes_str("x");
    q.ranges = &range;
    q.n_ranges = 1;
    return rig_do(r, q);
}

/* Extends a/f by acknowledged writes until one is refused, and returns the bytes that were added. */
static uint64_t overdraw(uint64_t max_bytes)
{
    uint64_t before = number("a", USAGE_BYTES_XATTR), added = 0;
    while (added <= OVERDRAFT_BYTES && !write_chunk((before + added) / VALUE_CHUNK_BYTES, true, max_bytes))
        added += VALUE_CHUNK_BYTES;
    return added;
}

static void the_margin_is_a_share_of_the_space_below_the_lower_limit(void **state)
{
    const uint64_t used = NAME + VALUE_CHUNK_BYTES;
    assert_int_equal(write_bytes("a/f", 0), RGKV_OK);
    assert_int_equal(r->last.reply.margin_bytes, 0); /* An old mount could not decode it. */
    assert_int_equal(write_chunk(0, false, 0), RGKV_OK);
    assert_int_equal(r->last.reply.margin_bytes, MARGIN_BYTES_MAX);
    limit("a", used + 1000ull * MARGIN_SHARES);
    assert_int_equal(write_chunk(0, false, 0), RGKV_OK);
    assert_int_equal(r->last.reply.margin_bytes, 1000);
    assert_int_equal(write_chunk(0, false, used + 100ull * MARGIN_SHARES), RGKV_OK);
    assert_int_equal(r->last.reply.margin_bytes, 100);
    assert_int_equal(write_chunk(1, false, 0), RGKV_QUOTA);
    assert_int_equal(write_chunk(1, true, 0), RGKV_OK);
    assert_int_equal(r->last.reply.margin_bytes, 0);
}

static void only_a_higher_limit_or_a_deletion_renews_the_overdraft(void **state)
{
    assert_int_equal(write_bytes("a/f", sizeof(filler)), RGKV_OK);
    limit("a", 2);
    assert_int_equal(overdraw(0), OVERDRAFT_BYTES);
    limit("a", 1);
    assert_int_equal(overdraw(0), 0);
    assert_int_equal(write_chunk(0, true, 0), RGKV_OK);
    limit("a", 2ull * OVERDRAFT_BYTES);
    limit("a", NAME);
    assert_int_equal(overdraw(0), OVERDRAFT_BYTES);
    assert_int_equal(write_bytes("a/f", 0), RGKV_OK);
    assert_int_equal(overdraw(0), OVERDRAFT_BYTES);
    assert_true(audit_passes());
}

static void a_credential_gets_one_overdraft_whatever_others_write(void **state)
{
    assert_int_equal(write_bytes("a/f", 0), RGKV_OK);
    assert_int_equal(overdraw(NAME), OVERDRAFT_BYTES);
    limit("a", 4ull * OVERDRAFT_BYTES);
    assert_int_equal(write_chunk(OVERDRAFT_BYTES / VALUE_CHUNK_BYTES, true, 0), RGKV_OK);
    assert_int_equal(overdraw(NAME), 0);
}

static void a_credential_has_the_lower_of_the_two_limits(void **state)
{
    struct kv_request q = ask(KV_PUT, "a/f"), df = ask(KV_XATTR_GET, "a");
    stat_of(r, "a");
    q.within = df.within = r->reply.attr.ino;
    q.max_bytes = df.max_bytes = NAME + 10;
    df.xattr_name = bytes_str(USAGE_SPACE_XATTR);
    q.data = bytes_of(filler, 11);
    assert_true(kv_has_usage_counter(r->kv, q.within));
    assert_int_equal(rig_do(r, q), RGKV_QUOTA);
    limit("a", NAME + 9);
    q.data.len = 10;
    assert_int_equal(rig_do(r, q), RGKV_QUOTA);
    limit("a", 2 * NAME);
    assert_int_equal(rig_do(r, q), RGKV_OK);
    assert_int_equal(rig_read(r, df), RGKV_OK);
    struct reader space = reader_of(r->reply.data);
    assert_int_equal(read_le64(&space), NAME + 10);
    assert_int_equal(read_le64(&space), NAME + 10);
    mv("a", "b/a");
    assert_false(kv_has_usage_counter(r->kv, q.within));
}

static void a_write_waits_for_a_count_but_not_for_long(void **state)
{
    make_tree("a/t");
    limit("b", 10 * NAME);
    mv("a/t", "b/t");
    assert_int_equal(write_bytes("b/f", 1), RGKV_MOVING);
    r->time_us += USAGE_WAIT_US;
    assert_int_equal(write_bytes("b/f", 1), RGKV_OK);
    clock_to(r, r->time_us);
    assert_int_equal(write_bytes("b/g", 1), RGKV_QUOTA);
}

static enum rgkv_err upload_add(const char *key, uint64_t id, size_t chunk)
{
    struct kv_request q = ask(KV_UPLOAD_WRITE, key);
    q.upload.id = id;
    q.data = bytes_of(filler, VALUE_CHUNK_BYTES);
    q.n_ranges = 1;
    q.ranges = &(struct kv_range){chunk * VALUE_CHUNK_BYTES, VALUE_CHUNK_BYTES};
    q.flags = KV_FOLLOWS_REDIRECTS;
    return rig_do(r, q);
}

static uint64_t upload_open(const char *key)
{
    assert_int_equal(on(r, KV_UPLOAD_OPEN, key), RGKV_OK);
    return r->last.reply.attr.version;
}

static void an_upload_must_fit_in_place_of_its_file_and_all_must_fit_the_limit(void **state)
{
    limit("a", NAME + 2 * VALUE_CHUNK_BYTES);
    write_bytes("a/f", 2 * VALUE_CHUNK_BYTES);
    uint64_t first = upload_open("a/f"), second = upload_open("a/f");
    assert_int_equal(upload_add("a/new", upload_open("a/new"), 0), RGKV_QUOTA);
    assert_int_equal(upload_add("a/f", first, 0), RGKV_OK);
    assert_int_equal(upload_add("a/f", first, 1), RGKV_OK);
    assert_int_equal(upload_add("a/f", first, 2), RGKV_QUOTA);
    assert_int_equal(upload_add("a/f", second, 0), RGKV_QUOTA);
    assert_true(audit_passes());
    clock_to(r, r->time_us + UPLOAD_KEPT_US);
    assert_int_equal(upload_add("a/f", upload_open("a/f"), 0), RGKV_OK);
}

/* ---- margins for new contents ---- */

static enum rgkv_err probe_with(struct kv_request q)
{
    q.asks_margin = true;
    return rig_read(r, q);
}

#define assert_probe(request, err, margin)                                                                             \
    do {                                                                                                               \
        assert_int_equal(probe_with(request), err);                                                                    \
        assert_int_equal(r->reply.margin_bytes, margin);                                                               \
    } while (0)

/* The key is out of date, as after a rename by another mount. */
static struct kv_request stat_by_number(const char *key)
{
    struct kv_request q = ask(KV_STAT, "b/old");
    stat_of(r, key);
    q.flags = KV_IF_INO | KV_MUST_EXIST;
    q.ino = r->reply.attr.ino;
    return q;
}

static void a_probe_reports_the_margin_of_a_file_or_a_free_name(void **state)
{
    assert_int_equal(write_bytes("a/f", 0), RGKV_OK);
    assert_probe(ask(KV_STAT, "a/new"), RGKV_NOT_FOUND, MARGIN_BYTES_MAX);
    limit("a", 2 * NAME + 1000ull * MARGIN_SHARES);
    assert_probe(ask(KV_STAT, "a/new"), RGKV_NOT_FOUND, 1000);
    assert_probe(ask(KV_STAT, "a/f"), RGKV_OK, 1000 + NAME / MARGIN_SHARES);
    assert_probe(stat_by_number("a/f"), RGKV_OK, 1000 + NAME / MARGIN_SHARES);
    assert_probe(ask(KV_STAT, "b/new"), RGKV_NOT_FOUND, MARGIN_BYTES_MAX);
    assert_probe(ask(KV_STAT, "new"), RGKV_NOT_FOUND, MARGIN_BYTES_MAX);
    assert_probe(ask(KV_STAT, "a/missing/new"), RGKV_NOT_FOUND, 0);
    assert_probe(ask(KV_STAT, "a"), RGKV_OK, 0);
    assert_int_equal(rig_read(r, ask(KV_STAT, "a/f")), RGKV_OK);
    assert_int_equal(r->reply.margin_bytes, 0); /* An old mount does not ask. */
}

static void a_probe_obeys_the_limit_and_the_directory_of_its_credential(void **state)
{
    struct kv_request q = ask(KV_STAT, "a/new");
    stat_of(r, "a");
    q.within = r->reply.attr.ino;
    q.max_bytes = NAME + 100ull * MARGIN_SHARES;
    assert_probe(q, RGKV_NOT_FOUND, 100);
    limit("a", NAME + 10ull * MARGIN_SHARES);
    assert_probe(q, RGKV_NOT_FOUND, 10);
    q.key = bytes_str("b/new");
    assert_probe(q, RGKV_NOT_FOUND, 0);
    q.within = 0;
    q.max_bytes = 1; /* This is how the key gate withholds a margin. */
    assert_probe(q, RGKV_NOT_FOUND, 0);
}

static void a_probe_is_refused_in_a_volume_as_a_write_is(void **state)
{
    struct kv_request take_a = ask(KV_VOLUME_TAKE, "a");
    take_a.data = bytes_str("host");
    assert_int_equal(write_bytes("a/f", 0), RGKV_OK);
    assert_int_equal(rig_do(r, take_a), RGKV_OK);
    r->client++;
    assert_int_equal(write_bytes("a/new", 0), RGKV_OWNED);
    assert_probe(ask(KV_STAT, "a/new"), RGKV_OWNED, 0);
    assert_probe(stat_by_number("a/f"), RGKV_OWNED, 0);
    assert_probe(ask(KV_STAT, "b/new"), RGKV_NOT_FOUND, MARGIN_BYTES_MAX);
    assert_int_equal(rig_read(r, ask(KV_STAT, "a/f")), RGKV_OK);
}

/* An upload as a mount keeps it. */
struct writer {
    const char *key;
    struct kv_upload upload;
};

static struct writer writer_open(const char *key) { return (struct writer){key, {.id = upload_open(key)}}; }

static enum rgkv_err writer_add(struct writer *w, uint32_t bytes, bool acknowledged)
{
    struct kv_request q = ask(KV_UPLOAD_WRITE, w->key);
    q.upload.id = w->upload.id;
    q.data = bytes_of(filler, bytes);
    q.ranges = &(struct kv_range){w->upload.length, bytes};
    q.n_ranges = bytes != 0;
    q.flags = KV_FOLLOWS_REDIRECTS;
    q.asks_margin = true;
    q.acknowledged = acknowledged;
    enum rgkv_err err = rig_do(r, q);
    if (err)
        return err;
    w->upload.pieces++;
    w->upload.length += bytes;
    w->upload.hash += kv_piece_hash(&q);
    return RGKV_OK;
}

static enum rgkv_err writer_commit(const struct writer *w, bool acknowledged)
{
    struct kv_request q = ask(KV_PUT, w->key);
    q.flags = KV_FOLLOWS_REDIRECTS | KV_UPLOADED;
    q.upload = w->upload;
    q.acknowledged = acknowledged;
    return rig_do(r, q);
}

/* Adds acknowledged pieces until one is refused, and returns the length of the upload. */
static uint64_t writer_overdraw(struct writer *w)
{
    while (w->upload.length <= 2 * OVERDRAFT_BYTES && !writer_add(w, sizeof(filler), true)) {
    }
    return w->upload.length;
}

static void the_margin_of_a_piece_counts_all_uploads_and_the_file_that_it_replaces(void **state)
{
    const uint32_t chunk = VALUE_CHUNK_BYTES, share = chunk / MARGIN_SHARES;
    assert_int_equal(write_bytes("a/f", 2 * chunk), RGKV_OK);
    limit("a", 2 * NAME + 10 * chunk);
    struct writer new = writer_open("a/new"), replacing = writer_open("a/f");
    assert_int_equal(writer_add(&new, chunk, false), RGKV_OK);
    assert_int_equal(r->last.reply.margin_bytes, 7 * share);
    assert_int_equal(writer_add(&replacing, chunk, false), RGKV_OK);
    assert_int_equal(r->last.reply.margin_bytes, 8 * share + NAME / MARGIN_SHARES);
    assert_int_equal(writer_add(&new, 0, false), RGKV_OK); /* A renewal. */
    assert_int_equal(r->last.reply.margin_bytes, 6 * share);
    assert_probe(ask(KV_STAT, "a/third"), RGKV_NOT_FOUND, 6 * share);
}

static void a_writer_within_its_margins_meets_the_limit_with_a_piece_that_it_can_repeat(void **state)
{
    const uint32_t bytes = 5000, fitting = 100;
    limit("a", NAME + fitting * bytes + bytes / 2);
    struct writer w = writer_open("a/new");
    bool acknowledged = false;
    while (!writer_add(&w, bytes, acknowledged) && w.upload.pieces <= fitting)
        acknowledged = r->last.reply.margin_bytes >= bytes;
    assert_int_equal(r->last.err, RGKV_QUOTA);
    assert_false(acknowledged);
    assert_int_equal(w.upload.pieces, fitting);
    limit("a", NAME + (fitting + 1) * bytes);
    assert_int_equal(writer_add(&w, bytes, false), RGKV_OK);
    assert_int_equal(writer_commit(&w, false), RGKV_OK);
    assert_usage("a", 1, (fitting + 1) * bytes);
}

static void acknowledged_pieces_and_their_commit_use_the_overdraft_once(void **state)
{
    limit("a", NAME);
    struct writer w = writer_open("a/f"), next = writer_open("a/g");
    assert_int_equal(writer_overdraw(&w), OVERDRAFT_BYTES);
    assert_int_equal(writer_overdraw(&next), 0); /* The uploads together have the same bound. */
    assert_int_equal(writer_commit(&w, false), RGKV_QUOTA);
    assert_int_equal(writer_commit(&w, true), RGKV_OK);
    assert_int_equal(writer_overdraw(&next), 0);
    assert_int_equal(writer_commit(&next, true), RGKV_QUOTA);
}

static void an_acknowledged_put_creates_its_file_beyond_the_limit(void **state)
{
    struct kv_request q = ask(KV_PUT, "a/f");
    q.data = bytes_of(filler, sizeof(filler) - NAME);
    limit("a", 1);
    assert_int_equal(rig_do(r, q), RGKV_FULL);
    q.acknowledged = true;
    assert_int_equal(rig_do(r, q), RGKV_OK);
    struct writer w = writer_open("a/g");
    assert_in_range(writer_overdraw(&w), OVERDRAFT_BYTES - 2 * sizeof(filler), OVERDRAFT_BYTES - sizeof(filler));
}

/* ---- several shards ---- */

static struct script script, *const s = &script;

static int setup_shards(void **state)
{
    r = rig_with_names();
    mkdir_at(A);
    mkdir_at(B);
    write_to(r, path(A, "f"), "12345");
    limit(A, NAME + 5);
    return 0;
}

static void a_transaction_may_use_what_its_later_lines_free(void **state)
{
    add(s, TXN_PUT, path(A, "f"), "123");
    add(s, TXN_PUT, path(A, "g"), "1");
    assert_result(r, s, RGKV_QUOTA, 2);
    assert_usage(A, 1, 5);
    add(s, TXN_PUT, path(A, "g"), "1234");
    add(s, TXN_REMOVE, path(A, "f"), "");
    assert_result(r, s, RGKV_OK, 0);
    assert_usage(A, 1, 4);
    add(s, TXN_SET_XATTR, A, USAGE_MAX_XATTR);
    assert_result(r, s, RGKV_NOT_PERMITTED, 1);
}

static void each_shard_of_a_transaction_checks_its_limits(void **state)
{
    for (unsigned first = 0; first < 2; first++) {
        add(s, TXN_PUT, path(first ? A : B, "g"), "1");
        add(s, TXN_PUT, path(first ? B : A, "g"), "1");
        assert_result(r, s, RGKV_FULL, 0);
    }
    assert_usage(B, 0, 0);
}

static void a_file_from_another_shard_must_fit(void **state)
{
    write_to(r, path(B, "large"), "123456");
    write_to(r, path(B, "small"), "12");
    assert_int_equal(begin_rename(r, path(B, "large"), path(A, "f"), 0), RGKV_PENDING);
    carry_out(r);
    assert_usage(A, 1, 5);
    assert_int_equal(begin_rename(r, path(B, "small"), path(A, "f"), 0), RGKV_PENDING);
    carry_out(r);
    assert_usage(A, 1, 2);
    assert_usage(B, 1, 6);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
#define TEST_SHARDS(name) cmocka_unit_test_setup_teardown(name, setup_shards, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(the_command_that_changes_a_file_changes_the_counter),
        TEST(nothing_stays_of_a_removed_directory),
        TEST(a_file_with_several_names_counts_once_and_for_one_of_them),
        TEST(a_renamed_top_level_directory_keeps_its_counter_and_limit),
        TEST(a_pass_is_exact_while_files_change_and_the_directory_goes_on),
        TEST(a_pass_reads_only_the_renamed_tree),
        TEST(a_pass_goes_on_in_the_group_that_gets_its_shard),
        TEST(the_directories_of_each_older_format_are_counted),
        TEST(a_file_follows_its_other_name_although_that_name_is_indexed_later),
        TEST(the_audit_finds_a_wrong_counter_and_a_new_count_mends_it),
        TEST(the_audit_finds_a_directory_with_the_wrong_owner),
        TEST(a_limit_is_a_size_of_a_top_level_directory),
        TEST(a_full_directory_takes_only_what_adds_nothing),
        TEST(a_hole_costs_nothing_until_it_is_filled),
        TEST(a_hole_can_be_shortened_in_a_full_directory),
        TEST(a_nameless_file_counts_for_its_former_directory_until_it_goes),
        TEST(the_margin_is_a_share_of_the_space_below_the_lower_limit),
        TEST(only_a_higher_limit_or_a_deletion_renews_the_overdraft),
        TEST(a_credential_gets_one_overdraft_whatever_others_write),
        TEST(a_credential_has_the_lower_of_the_two_limits),
        TEST(a_write_waits_for_a_count_but_not_for_long),
        TEST(an_upload_must_fit_in_place_of_its_file_and_all_must_fit_the_limit),
        TEST(a_probe_reports_the_margin_of_a_file_or_a_free_name),
        TEST(a_probe_obeys_the_limit_and_the_directory_of_its_credential),
        TEST(a_probe_is_refused_in_a_volume_as_a_write_is),
        TEST(the_margin_of_a_piece_counts_all_uploads_and_the_file_that_it_replaces),
        TEST(a_writer_within_its_margins_meets_the_limit_with_a_piece_that_it_can_repeat),
        TEST(acknowledged_pieces_and_their_commit_use_the_overdraft_once),
        TEST(an_acknowledged_put_creates_its_file_beyond_the_limit),
        TEST_SHARDS(a_transaction_may_use_what_its_later_lines_free),
        TEST_SHARDS(each_shard_of_a_transaction_checks_its_limits),
        TEST_SHARDS(a_file_from_another_shard_must_fit),
    };
    memset(filler, '.', sizeof(filler));
    return cmocka_run_group_tests(tests, NULL, NULL);
}
