/* Rows in memory over a table: reads match a plain list of changes, whatever was saved, is being saved or was evicted.
 * */
#include "tests/unit/unit.h"

#include <stdio.h>

#include "base/prng.h"
#include "rows/preload.h"
#include "store/table_mem.h"

enum { KEYS = 64, DATA = 32 }; /* the first ones are of a kind that is not kept when it is saved */
enum { DIR_BYTES = 4 };        /* the others are the names of one directory, whose key is so long */

/* One row a key; the first byte of a value tells them apart. */
struct model {
    struct overlay overlay;
    struct table *table;
    struct row_memory memory;
    struct prng prng;
    int rows[KEYS]; /* -1: none */
    unsigned saves, preloads;
    bool saving;
    struct buf out;
};

static struct bytes key_of(unsigned i, char text[16])
{
    snprintf(text, 16, "00%c%c%02u", i < DATA ? ROW_DATA : ROW_META, 0, i);
    return bytes_of(text, DIR_BYTES + 2);
}

static void begin(struct model *m, uint64_t seed, size_t memory)
{
    *m = (struct model){.table = table_mem_new(), .memory = {.bytes_max = memory}};
    prng_init(&m->prng, seed);
    memset(m->rows, -1, sizeof(m->rows));
    overlay_init(&m->overlay, m->table);
    overlay_share(&m->overlay, &m->memory);
}

static void end(struct model *m)
{
    overlay_release(&m->overlay);
    assert_int_equal(m->memory.bytes, 0);
    table_free(m->table);
    buf_release(&m->out);
}

static void put(struct model *m, unsigned i, size_t len)
{
    char text[16];
    m->rows[i] = (int)prng_between(&m->prng, 0, 254);
    memset(overlay_put(&m->overlay, key_of(i, text), len), m->rows[i], len);
}

static void erase(struct model *m, unsigned i)
{
    char text[16];
    overlay_delete(&m->overlay, key_of(i, text));
    m->rows[i] = -1;
}

/* Of rows of one kind, or of all that the shard has. */
static void delete_range(struct model *m, unsigned from, unsigned to)
{
    char a[16], b[16];
    to = from && from < DATA ? MIN(to, DATA) : to;
    overlay_delete_range(&m->overlay, from ? key_of(from, a) : bytes_str("00"), key_of(to, b));
    for (unsigned i = from; i < to; i++)
        m->rows[i] = -1;
}

static void check_row(struct model *m, unsigned i)
{
    char text[16];
    assert_int_equal(overlay_get(&m->overlay, key_of(i, text), &m->out), m->rows[i] >= 0);
    if (m->rows[i] >= 0)
        assert_int_equal(m->out.data[0], m->rows[i]);
}

static void check_scan(struct model *m, unsigned from, unsigned to)
{
    char a[16], b[16];
    struct scan s;
    scan_open(&s, &m->overlay, key_of(from, a), key_of(to, b));
    for (unsigned i = from; i < to; i++) {
        if (m->rows[i] < 0)
            continue;
        assert_true(scan_next(&s));
        assert_true(bytes_eq(s.key, key_of(i, a)));
        assert_int_equal(s.value.data[0], m->rows[i]);
    }
    assert_false(scan_next(&s));
    scan_close(&s);
}

static const struct rowkey dir = {DIR_BYTES, {'0', '0', ROW_META, 0}};

/* Stops before `to`, as a full page does. */
static void check_names(struct model *m, unsigned from, unsigned to)
{
    char a[16], b[16];
    struct listing l;
    listing_open(&l, &m->overlay, &dir, from == DATA ? rowkey_bytes(&dir) : key_of(from, a), KEYS);
    for (unsigned i = from; i < to; i++) {
        if (m->rows[i] < 0)
            continue;
        assert_true(listing_next(&l));
        assert_true(bytes_eq(l.name, bytes_from(key_of(i, b), DIR_BYTES)));
        assert_int_equal(l.value.data[0], m->rows[i]);
    }
    assert_false(to == KEYS && listing_next(&l));
    listing_close(&l);
}

/* Lists all names while every so many reads of the table would have to wait. True: one did. */
static bool listing_waits(struct model *m, unsigned every)
{
    struct listing l;
    table_mem_cold(m->table, every);
    m->overlay.cold = &m->out;
    m->overlay.missed = false;
    listing_open(&l, &m->overlay, &dir, rowkey_bytes(&dir), KEYS);
    while (listing_next(&l))
        ;
    listing_close(&l);
    m->overlay.cold = NULL;
    return m->overlay.missed;
}

static struct table *all_names; /* It has every name, with a value that the model never puts. */
static struct table_iter *iter_with_deleted_rows(struct table *t, struct bytes from, struct bytes to)
{
    return table_iter(all_names, NULL, from, to);
}

/* Preloads most of the names. Its dry scan may miss, or find rows that a range deletion has taken. */
static void preload(struct model *m)
{
    char texts[KEYS][16];
    struct bytes names[KEYS];
    unsigned n = 0;
    for (unsigned i = DATA; i < KEYS; i++)
        if (i == DATA + 3 || prng_chance(&m->prng, 7, 8))
            names[n++] = bytes_from(key_of(i, texts[i]), DIR_BYTES);
    const struct table_ops *plain_ops = m->table->ops;
    struct table_ops ops = *plain_ops;
    if (prng_chance(&m->prng, 1, 2))
        ops.iter_now = iter_with_deleted_rows;
    m->table->ops = &ops;
    table_mem_cold(m->table, (unsigned)prng_below(&m->prng, 40));
    buf_clear(&m->out);
    m->overlay.cold = &m->out;
    m->overlay.missed = false;
    preload_note_removal(&m->overlay, &dir, names[prng_below(&m->prng, n)]);
    assert_false(m->overlay.missed || m->out.len);
    const unsigned rows_before = m->overlay.n_rows;
    const bool is_cached = preload_names(&m->overlay, &dir, names, n);
    assert_int_equal(is_cached, !m->overlay.missed);
    m->preloads += m->overlay.n_rows > rows_before;
    m->overlay.cold = NULL;
    m->table->ops = plain_ops;
}

/* Begun in one step and ended in a later one. */
static void save_step(struct model *m)
{
    if (!m->saving)
        overlay_freeze(&m->overlay);
    else
        overlay_written(&m->overlay, overlay_layer_write(&m->overlay.under, m->table));
    m->saving = m->overlay.frozen;
    m->saves++;
}

static void step(struct model *m)
{
    unsigned i = (unsigned)prng_between(&m->prng, 0, KEYS - 1), j = (unsigned)prng_between(&m->prng, i, KEYS - 1);
    switch (prng_between(&m->prng, 0, 12)) {
    case 0:
    case 1:
    case 2:
    case 3:
        put(m, i, 1 + prng_between(&m->prng, 0, 99));
        break;
    case 4:
        erase(m, i);
        break;
    case 5:
        delete_range(m, i, j);
        break;
    case 6:
        save_step(m);
        break;
    case 7:
        check_scan(m, i, j);
        check_names(m, MAX(i, DATA), j & 1 ? KEYS : j);
        break;
    case 8:
        listing_waits(m, 1 + j % 8);
        break;
    case 9:
        preload(m);
        break;
    default:
        check_row(m, i);
        break;
    }
}

static void what_is_read_is_what_was_changed_last(void **state)
{
    unsigned preloads = 0;
    all_names = table_mem_new();
    for (unsigned i = DATA; i < KEYS; i++) {
        char text[16];
        const struct table_change c = {TABLE_PUT, key_of(i, text), bytes_str("\xff")};
        assert_int_equal(table_write(all_names, &c, 1), RGKV_OK);
    }
    for (uint64_t seed = 1; seed <= 300; seed++) {
        struct model m;
        begin(&m, seed, seed & 1 ? 2000 : 1 << 20); /* with room for ten rows, or for all */
        for (unsigned i = 0; i < 1000; i++)
            step(&m);
        for (unsigned i = 0; i < KEYS; i++)
            check_row(&m, i);
        assert_true(m.saves > 10);
        preloads += m.preloads;
        end(&m);
    }
    assert_true(preloads > 300);
    table_free(all_names);
}

static enum rgkv_err write_all(struct overlay *o)
{
    if (!o->frozen)
        overlay_freeze(o);
    enum rgkv_err err = overlay_layer_write(&o->under, o->table);
    overlay_written(o, err);
    return err;
}

static void a_write_without_space_changes_nothing(void **state)
{
    struct model m;
    begin(&m, 1, 1 << 20);
    put(&m, 1, 10);
    put(&m, 2, 10);
    assert_int_equal(write_all(&m.overlay), RGKV_OK);
    put(&m, 2, 20);
    delete_range(&m, 0, 2);
    table_mem_refuse(m.table, true);
    assert_int_equal(write_all(&m.overlay), RGKV_NO_SPACE);
    check_scan(&m, 0, KEYS - 1);
    put(&m, 3, 10);
    erase(&m, 2);
    check_scan(&m, 0, KEYS - 1);
    table_mem_refuse(m.table, false);
    assert_int_equal(write_all(&m.overlay), RGKV_OK);
    assert_int_equal(write_all(&m.overlay), RGKV_OK); /* what came meanwhile */
    check_scan(&m, 0, KEYS - 1);
    end(&m);
}

/* Of two machines one is idle, and its cached rows are evicted for those of the other. */
static void unused_rows_go_first_whoever_has_them(void **state)
{
    enum { ROWS = 4000, USED = 500 };
    struct model m;
    struct overlay busy;
    struct table *table = table_mem_new();
    char text[16];
    begin(&m, 1, ROWS * 100);
    overlay_init(&busy, table);
    overlay_share(&busy, &m.memory);
    for (unsigned i = 0; i < ROWS; i++) {
        snprintf(text, sizeof(text), "%05u", i);
        *overlay_put(&m.overlay, bytes_str(text), 1) = 1;
    }
    assert_int_equal(write_all(&m.overlay), RGKV_OK);
    for (unsigned i = 0; i < 10 * ROWS; i++) {
        snprintf(text, sizeof(text), "%05u", i);
        *overlay_put(&busy, bytes_str(text), 1) = 1;
        if (i % USED == 0)
            assert_int_equal(write_all(&busy), RGKV_OK);
        snprintf(text, sizeof(text), "%05u", i % 50);
        assert_true(overlay_get(&busy, bytes_str(text), &m.out) || i < 50);
    }
    assert_in_range(m.memory.bytes, 0, m.memory.bytes_max + USED * 100);
    assert_in_range(m.overlay.n_rows, 0, ROWS / 10);
    assert_true(busy.n_rows > ROWS / 2);
    overlay_release(&busy);
    table_free(table);
    end(&m);
}

static void a_row_that_came_and_went_between_two_saves_leaves_nothing_to_save(void **state)
{
    for (int copied = 0; copied <= 1; copied++) {
        struct model m;
        begin(&m, 1, 1 << 20);
        m.overlay.lists_all = copied;
        for (unsigned i = DATA; i < KEYS; i++) {
            check_row(&m, i);
            put(&m, i, 10);
            if (i == DATA + 10)
                check_scan(&m, 0, KEYS); /* sorts those that are there by now */
        }
        for (unsigned i = 0; i < KEYS - DATA; i++)
            erase(&m, DATA + i * 7 % (KEYS - DATA));
        assert_int_equal(m.overlay.top.n_rows, copied ? KEYS - DATA : 0);
        assert_int_equal(m.overlay.top.bytes != 0, copied);
        check_scan(&m, 0, KEYS);
        end(&m);
    }
}

static void a_rollback_brings_names_back_into_a_gap(void **state)
{
    for (int as_range = 0; as_range <= 1; as_range++) {
        struct model m;
        struct overlay_journal journal;
        begin(&m, 1, 1 << 20);
        for (unsigned i = DATA; i < KEYS; i++)
            put(&m, i, 10);
        assert_int_equal(write_all(&m.overlay), RGKV_OK);
        overlay_release(&m.overlay); /* only the table knows the rows */
        overlay_init(&m.overlay, m.table);
        int before[KEYS];
        memcpy(before, m.rows, sizeof(before));
        overlay_journal_begin(&m.overlay, &journal);
        if (as_range)
            delete_range(&m, KEYS - 2, KEYS);
        else
            erase(&m, KEYS - 1);
        check_names(&m, DATA, KEYS);
        assert_int_equal(m.overlay.gaps.n, 1);
        overlay_journal_rollback(&m.overlay);
        overlay_journal_end(&m.overlay);
        memcpy(m.rows, before, sizeof(before));
        check_names(&m, DATA, KEYS);
        end(&m);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(what_is_read_is_what_was_changed_last),
        cmocka_unit_test(a_write_without_space_changes_nothing),
        cmocka_unit_test(unused_rows_go_first_whoever_has_them),
        cmocka_unit_test(a_row_that_came_and_went_between_two_saves_leaves_nothing_to_save),
        cmocka_unit_test(a_rollback_brings_names_back_into_a_gap),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
