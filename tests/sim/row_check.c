/* Every row that a state machine writes must pass the check that the destination of a move applies to it (row_valid).
 * Otherwise its shard cannot move for as long as the row exists. The rows are checked in memory after each run of
 * entries, so short-lived rows are checked, too. The check is that of the newest format: older ones must refuse what
 * their releases refused. */
#include <stdio.h>

#include "kv/move/move.h"
#include "tests/sim/sim.h"

#define KEY_BYTES_SHOWN 48u

static void check_row(struct sim *s, const struct kv *k, const struct overlay_row *row)
{
    static struct meta scratch;
    struct bytes key = overlay_row_key(row);
    uint32_t shard = (uint32_t)key.data[0] << 8 | key.data[1];
    if (!row->value || shard >= k->nshards) /* A deletion, or a row that belongs to no shard. */
        return;
    s->counts.rows_checked++;
    if (row_valid(FORMAT_NEWEST, shard, k->nshards, key, bytes_of(row->value, row->len), &scratch))
        return;
    struct buf hex = {0};
    for (size_t i = 3; i < MIN(key.len, KEY_BYTES_SHOWN); i++)
        buf_printf(&hex, "%02x", key.data[i]);
    sim_fail(s, "group %llu, shard %u, format %u: the row check refuses the row '%c' %.*s with a value of %u bytes",
             (unsigned long long)k->gid, shard, k->format, key.data[2], (int)hex.len, (const char *)hex.data, row->len);
    buf_release(&hex);
}

static void check_layer(struct sim *s, const struct kv *k, const struct overlay_layer *layer, uint64_t checked)
{
    for (unsigned i = 0; i < layer->n_rows; i++)
        if (layer->rows[i]->number > checked)
            check_row(s, k, layer->rows[i]);
}

void row_check_written(struct sim *s, struct sim_stored *stored, const struct kv *k)
{
    const struct overlay *rows = &k->rows;
    /* The numbers begin anew when the state machine is opened again. */
    uint64_t checked = rows->last_number < stored->row_checked ? 0 : stored->row_checked;
    check_layer(s, k, &rows->top, checked);
    if (rows->frozen)
        check_layer(s, k, &rows->under, checked);
    stored->row_checked = rows->last_number;
}
