/* The checks take the live extents from the references in the inner table, so they do not trust the index. */
#include <stdlib.h>

#include "store/extents/intervals.h"
#include "tests/sim/extents/model.h"

#define BLOCK VFS_MEM_BLOCK_BYTES
#define LIVE_MAX 64u /* More than draw.c has keys. */

void model_expect(struct model *m, bool is_true, const char *what)
{
    if (!is_true && !m->failure)
        m->failure = what;
}

bool model_succeeded(struct model *m, enum rgkv_err err)
{
    model_expect(m, err != RGKV_DAMAGED, "an extent, the index or the log is damaged");
    model_expect(m, !err || m->has_fault || m->must_restart, "an operation fails without a cause");
    return !err;
}

struct live {
    struct extent extents[LIVE_MAX];
    unsigned n;
    uint64_t bytes;
};

static struct live live_in(struct model *m, struct bytes from, struct bytes to)
{
    const struct table_ops *ops = m->rig.inner->ops;
    struct live live = {0};
    struct table_iter *i = table_iter(m->rig.inner, NULL, from, to);
    while (ops->iter_next(i))
        if (extent_decode(ops->iter_key(i), ops->iter_value(i), &live.extents[live.n]))
            live.bytes += live.extents[live.n++].len;
    ops->iter_free(i);
    return live;
}

/* ---- rows and entries ---- */

/* Moves both iterators past bad rows, and then the first iterator to its next row. */
static bool next_readable(struct model *m, struct table_iter *iters[2])
{
    const struct table_ops *ops = m->rig.table->ops, *plain = m->plain->ops;
    while (!ops->iter_next(iters[0])) {
        if (ops->iter_error(iters[0]) != RGKV_DAMAGED || !plain->iter_next(iters[1]))
            return false;
        struct buf behind = {0};
        model_check_bad_read(m, plain->iter_key(iters[1]), plain->iter_value(iters[1]));
        buf_put(&behind, plain->iter_key(iters[1]));
        buf_put_u8(&behind, 0);
        ops->iter_seek(iters[0], buf_bytes(&behind));
        buf_release(&behind);
    }
    return true;
}

void model_compare_iters(struct model *m, struct table_iter *iters[2])
{
    const struct table_ops *ops = m->rig.table->ops, *plain = m->plain->ops;
    while (!m->failure && next_readable(m, iters))
        model_expect(m,
                     plain->iter_next(iters[1]) && bytes_eq(ops->iter_key(iters[0]), plain->iter_key(iters[1])) &&
                         bytes_eq(ops->iter_value(iters[0]), plain->iter_value(iters[1])),
                     "an iterator gives a wrong row");
    if (ops->iter_error(iters[0]) != RGKV_PENDING && model_succeeded(m, ops->iter_error(iters[0])))
        model_expect(m, !plain->iter_next(iters[1]), "an iterator misses a row");
    ops->iter_free(iters[0]);
    plain->iter_free(iters[1]);
    iters[0] = iters[1] = NULL;
}

/* A snapshot's reads bypass the cache. */
void model_check_rows(struct model *m)
{
    struct table *t = m->rig.table;
    struct table_snapshot *s = table_snapshot(t);
    m->is_checking = true;
    model_compare_iters(m, (struct table_iter *[]){table_iter(t, s, BYTES_EMPTY, BYTES_EMPTY),
                                                   table_iter(m->plain, NULL, BYTES_EMPTY, BYTES_EMPTY)});
    table_snapshot_free(t, s);
    const struct live live = live_in(m, BYTES_EMPTY, BYTES_EMPTY);
    ARRAY_FOR_EACH(const struct extent, e, live.extents, live.n)
        if (e->segment >= m->first_shared)
            intervals_add(&m->had_extents, (struct interval){e->segment, e->segment + 1});
    uint64_t counted = rig_extent_bytes(t, BYTES_EMPTY, RIG_ROWS_END) + extents_shared_returning_bytes(m->rig.shared);
    model_expect(m, counted + m->rig.sizes.garbage_bytes_min > live.bytes, "a live extent is counted nowhere");
    m->is_checking = false;
}

void model_check_log(struct model *m, const struct raft_entry *found, unsigned n)
{
    for (unsigned i = 0; i < n && found[i].index <= m->logged; i++) {
        const struct raft_entry *e = &m->entries[found[i].index - 1];
        model_expect(m, e->term == found[i].term && bytes_eq(blob_bytes(e->payload), blob_bytes(found[i].payload)),
                     "the log has a wrong entry");
    }
}

/* ---- damage ---- */

static void expect_reads(struct model *m, enum rgkv_err expected)
{
    struct table *t = m->rig.table;
    struct buf why = {0};
    struct table_snapshot *s = table_snapshot(t);
    struct table_iter *i = table_iter(t, s, BYTES_EMPTY, BYTES_EMPTY);
    while (t->ops->iter_next(i))
        ;
    model_expect(m, t->ops->iter_error(i) == expected, "a read misjudges an extent");
    model_expect(m, extent_table_scrub(t, s, BYTES_EMPTY, BYTES_EMPTY, NULL, &why) == expected,
                 "a scrub misjudges an extent");
    t->ops->iter_free(i);
    table_snapshot_free(t, s);
    buf_release(&why);
}

void model_check_damage_is_found(struct model *m)
{
    char path[VFS_PATH_BYTES];
    const struct live live = live_in(m, BYTES_EMPTY, BYTES_EMPTY);
    if (!live.n || m->mends.n_damaged)
        return;
    const struct extent *e = &live.extents[prng_below(&m->draws, live.n)];
    uint64_t offset = e->offset + prng_below(&m->draws, e->len);
    extent_table_path(m->rig.table, e->segment, path);
    m->is_checking = true;
    vfs_mem_corrupt(m->rig.vfs, path, offset, 0);
    expect_reads(m, RGKV_DAMAGED);
    vfs_mem_corrupt(m->rig.vfs, path, offset, 0);
    expect_reads(m, RGKV_OK);
    m->is_checking = false;
}

/* ---- space ---- */

/* The last block of a file may be a partial one. */
static void check_blocks(struct model *m, const struct live *live, uint32_t segment)
{
    char path[VFS_PATH_BYTES];
    struct buf blocks = {0};
    ARRAY_FOR_EACH(const struct extent, e, live->extents, live->n)
        if (e->segment == segment)
            intervals_add(&blocks, (struct interval){e->offset / BLOCK, (e->offset + e->len + BLOCK - 1) / BLOCK});
    extent_table_path(m->rig.table, segment, path);
    model_expect(m, blocks.len, "a link without extents stays");
    model_expect(m, (vfs_mem_file_used(m->rig.vfs, path) + BLOCK - 1) / BLOCK == intervals_bytes(buf_bytes(&blocks)),
                 "a segment has other blocks than those of its extents");
    buf_release(&blocks);
}

static void check_range_bytes(struct model *m, struct bytes from, struct bytes to)
{
    model_expect(m, rig_extent_bytes(m->rig.table, from, to) == live_in(m, from, to).bytes, "range_bytes is wrong");
}

void model_check_at_rest(struct model *m)
{
    struct table *t = m->rig.table;
    const struct live live = live_in(m, BYTES_EMPTY, BYTES_EMPTY);
    struct rowkey from, to;
    struct buf names = {0};
    char links[VFS_PATH_BYTES];
    model_check_rows(m);
    vfs_path(links, m->rig.dir, "links");
    (void)m->rig.vfs->ops->list(m->rig.vfs, links, &names);
    for (struct bytes rest = buf_bytes(&names); rest.len;) {
        const char *name = (const char *)bytes_take_field(&rest, 0).data;
        if (strcmp(name, "examine-test") != 0) /* The next test of the disk replaces a file that a fault has left. */
            check_blocks(m, &live, (uint32_t)strtoul(name, NULL, 16));
    }
    buf_release(&names);
    model_draw_range(&m->draws, &from, &to);
    check_range_bytes(m, rowkey_bytes(&from), rowkey_bytes(&to));
    check_range_bytes(m, BYTES_EMPTY, BYTES_EMPTY);
    model_expect(m, !t->ops->has_garbage(t), "the collection does not end");
    model_expect(m, !extents_shared_returning_bytes(m->rig.shared) && !t->ops->logged_garbage_bytes(t),
                 "space is promised that never returns");
    model_expect(m, vfs_mem_open_files(m->rig.vfs) == 2, "more files are open than the newest segment and the seal");
}
