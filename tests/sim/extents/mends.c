/* Bad rows and their mends (P131). The plain table plays the other members. Its answer arrives in a later operation, so
 * the row may be deleted or replaced meanwhile. */
#include "rows/bad_rows.h"
#include "store/extents/index.h"
#include "store/table_mem.h"
#include "tests/sim/extents/model.h"

static const struct bad_row_ops *ops_of(const struct model *m) { return m->rig.table->ops->bad_rows; }

/* No fault hits this read. A missing row is empty. */
static struct buf stored_row(struct model *m, struct bytes key)
{
    struct buf row = {0};
    const unsigned read_fails_in = m->read_fails_in;
    m->read_fails_in = 0;
    enum rgkv_err err = table_get(m->rig.inner, NULL, key, &row);
    ASSERT(!err || err == RGKV_NOT_FOUND);
    m->read_fails_in = read_fails_in;
    return row;
}

static bool has_reference(struct model *m, struct bytes key, struct extent *ret_e)
{
    struct buf row = stored_row(m, key);
    bool has = extent_decode(key, buf_bytes(&row), ret_e);
    buf_release(&row);
    return has;
}

/* ---- damage ---- */

static void remember(struct model *m, struct bytes key, const struct extent *e)
{
    ARRAY_RESERVE_ONE(m->mends.damaged, m->mends.n_damaged, m->mends.cap_damaged);
    struct damaged_row *d = &m->mends.damaged[m->mends.n_damaged++];
    *d = (struct damaged_row){.key.len = key.len, .extent = *e};
    memcpy(d->key.data, key.data, key.len);
}

/* After the flush no crash brings back other rows of the segment. */
static void remember_segment(struct model *m, uint32_t segment)
{
    const struct table_ops *ops = m->rig.inner->ops;
    struct table_iter *i = table_iter(m->rig.inner, NULL, BYTES_EMPTY, BYTES_EMPTY);
    for (struct extent e; ops->iter_next(i);)
        if (extent_decode(ops->iter_key(i), ops->iter_value(i), &e) && e.segment == segment)
            remember(m, ops->iter_key(i), &e);
    ops->iter_free(i);
    model_make_durable(m);
}

/* Segments that the log still has are spared, because the model's log must stay whole. */
static void damage(struct model *m, bool is_alone)
{
    const struct rowkey key = model_draw_key(&m->draws);
    char path[VFS_PATH_BYTES];
    struct extent e;
    if (!has_reference(m, rowkey_bytes(&key), &e))
        return;
    extent_table_path(m->rig.table, e.segment, path);
    if (!vfs_mem_file_used(m->rig.vfs, path))
        return;
    if (is_alone && segment_is_own(e.segment) && prng_chance(&m->draws, 1, 4)) {
        remember_segment(m, e.segment);
        vfs_mem_damage(m->rig.vfs, path, DAMAGE_MISSING, 0, 0);
    } else if (segment_is_own(e.segment) || e.segment < wal_places_oldest(m->rig.places)) {
        remember(m, rowkey_bytes(&key), &e);
        vfs_mem_damage(m->rig.vfs, path, DAMAGE_GARBAGE, e.offset + prng_below(&m->draws, e.len - 8), 8);
    }
}

void model_check_bad_read(struct model *m, struct bytes key, struct bytes value)
{
    struct buf newest = stored_row(m, key);
    bool was_damaged = false;
    ARRAY_FOR_EACH(const struct damaged_row, d, m->mends.damaged, m->mends.n_damaged)
        was_damaged |= bytes_eq(rowkey_bytes(&d->key), key) && value.len &&
                       extent_matches(&d->extent, bytes_from(value, DATA_HEAD_BYTES));
    model_expect(m, was_damaged, "an extent is damaged without a cause");
    model_expect(m, m->has_fault || !bytes_eq(buf_bytes(&newest), value), "a read fails after the row's mend");
    buf_release(&newest);
}

/* ---- mends ---- */

static void ask(struct model *m, struct rowkey key)
{
    uint8_t fingerprint[ROW_FINGERPRINT_BYTES];
    enum row_condition condition;
    if (!model_succeeded(m, ops_of(m)->examine(m->rig.table, rowkey_bytes(&key), true, &condition, fingerprint)))
        return;
    m->mends.asked = key;
    buf_clear(&m->mends.answer);
    m->mends.has_answer = condition == ROW_IS_BAD && !table_get(m->plain, NULL, rowkey_bytes(&key), &m->mends.answer);
}

static void take_answer(struct model *m)
{
    const struct bytes key = rowkey_bytes(&m->mends.asked), answer = buf_bytes(&m->mends.answer);
    struct buf row = {0};
    const bool exists = !table_get(m->plain, NULL, key, &row);
    const bool fits = bytes_eq(buf_bytes(&row), answer) && has_reference(m, key, &(struct extent){0});
    enum rgkv_err err = ops_of(m)->mend(m->rig.table, key, answer);
    if (err == RGKV_NOT_FOUND || model_succeeded(m, err))
        model_expect(m, fits == !err, "a mend takes a wrong answer, or refuses the right one");
    m->mends.has_answer = false;
    m->counts.mends += !err;
    m->counts.mends_under_snapshots += !err && m->views[0].snapshots[0];
    m->counts.answers_for_deleted += !exists;
    buf_release(&row);
}

void model_mend_step(struct model *m, bool is_alone)
{
    struct model_mends *all = &m->mends;
    if (!all->n_damaged || prng_chance(&m->draws, 1, 2)) {
        damage(m, is_alone);
    } else if (!all->has_answer) {
        ask(m, all->damaged[all->n_damaged - 1 - prng_below(&m->draws, MIN(all->n_damaged, 3))].key);
    } else {
        if (prng_chance(&m->draws, 1, 6)) /* The head or the bytes are wrong. */
            all->answer.data[prng_below(&m->draws, 2ul * DATA_HEAD_BYTES)] ^= 1;
        take_answer(m);
    }
}

void model_mend_all(struct model *m)
{
    for (; m->mends.n_damaged; m->mends.n_damaged--) {
        ask(m, m->mends.damaged[m->mends.n_damaged - 1].key);
        if (m->mends.has_answer)
            take_answer(m);
    }
    const struct table_ops *ops = m->rig.inner->ops;
    struct table_iter *i = table_iter(m->rig.inner, NULL, bytes_str(EXTENT_NOTE_KEYS), BYTES_EMPTY);
    model_expect(m, !ops->iter_next(i) || !bytes_starts(ops->iter_key(i), bytes_str(EXTENT_NOTE_KEYS)),
                 "a row that is mended or deleted keeps its note");
    ops->iter_free(i);
}
