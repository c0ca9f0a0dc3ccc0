#include "ctrl/near_limit_rows.h"

#include <stdio.h>

#define ROW_BYTES 16u
#define FULL_BIT (UINT64_C(1) << 63)

static unsigned rows_put(struct ctrl_report_metric head, struct bytes name, struct ctrl_report_metric *ret_rows,
                         unsigned room)
{
    unsigned n = 1 + (unsigned)(name.len + ROW_BYTES - 1) / ROW_BYTES;
    if (n > room)
        return 0;
    ret_rows[0] = head;
    for (unsigned i = 1; i < n; i++)
        ret_rows[i] = (struct ctrl_report_metric){head.scope, CTRL_METRIC_NEAR_LIMIT_NAME};
    for (size_t i = 0; i < name.len; i++) {
        struct ctrl_report_metric *row = &ret_rows[1 + i / ROW_BYTES];
        *(i % ROW_BYTES < 8 ? &row->label : &row->value) |= (uint64_t)name.data[i] << i % 8 * 8;
    }
    return n;
}

unsigned near_limit_to_rows(const struct near_limit *d, uint32_t scope, struct ctrl_report_metric *ret_rows,
                            unsigned room)
{
    uint64_t label = MIN(d->used_bytes, FULL_BIT - 1) | (d->level == LIMIT_FULL ? FULL_BIT : 0);
    const struct ctrl_report_metric head = {scope, CTRL_METRIC_NEAR_LIMIT, label, d->limit_bytes};
    return rows_put(head, bytes_of(d->name, d->name_len), ret_rows, room);
}

unsigned rollback_to_rows(const struct unfinished_rollback *u, uint32_t scope, struct ctrl_report_metric *ret_rows,
                          unsigned room)
{
    char name[sizeof *u];
    (void)snprintf(name, sizeof name, "%s/%s", u->volume, u->snapshot);
    return rows_put((struct ctrl_report_metric){scope, CTRL_METRIC_ROLLBACK, 0, 1}, bytes_str(name), ret_rows, room);
}

unsigned largest_directory_to_rows(const struct largest_directory *d, uint32_t scope,
                                   struct ctrl_report_metric *ret_rows, unsigned room)
{
    const struct ctrl_report_metric head = {scope, CTRL_METRIC_LARGEST_DIRECTORY, d->shard, d->used_bytes};
    return rows_put(head, bytes_str(d->name), ret_rows, room);
}

unsigned silent_owner_to_rows(struct bytes volume, uint32_t scope, struct ctrl_report_metric *ret_rows, unsigned room)
{
    return rows_put((struct ctrl_report_metric){scope, CTRL_METRIC_SILENT_OWNER, 0, 1}, volume, ret_rows, room);
}

/* Returns 0 behind the end of the name. */
static uint8_t name_byte(const struct ctrl_report_metric *rows, unsigned n, size_t i)
{
    size_t at = 1 + i / ROW_BYTES;
    if (at >= n || rows[at].id != CTRL_METRIC_NEAR_LIMIT_NAME)
        return 0;
    return (uint8_t)((i % ROW_BYTES < 8 ? rows[at].label : rows[at].value) >> i % 8 * 8);
}

bool near_limit_from_rows(const struct ctrl_report_metric *rows, unsigned n, struct near_limit *ret_d)
{
    if (!n || rows->id != CTRL_METRIC_NEAR_LIMIT || !rows->value || !name_byte(rows, n, 0))
        return false;
    *ret_d = (struct near_limit){.used_bytes = rows->label & ~FULL_BIT, .limit_bytes = rows->value};
    ret_d->level = rows->label & FULL_BIT ? LIMIT_FULL : LIMIT_NEAR;
    for (uint8_t c; ret_d->name_len < sizeof(ret_d->name) && (c = name_byte(rows, n, ret_d->name_len));)
        ret_d->name[ret_d->name_len++] = c;
    return true;
}

bool rollback_from_rows(const struct ctrl_report_metric *rows, unsigned n, struct unfinished_rollback *ret_u)
{
    uint8_t name[sizeof *ret_u];
    size_t len = 0;
    if (!n || rows->id != CTRL_METRIC_ROLLBACK)
        return false;
    while (len < sizeof name && (name[len] = name_byte(rows, n, len)))
        len++;
    struct bytes snapshot = bytes_of(name, len), volume = bytes_take_field(&snapshot, '/');
    if (!volume.len || volume.len >= sizeof ret_u->volume || !snapshot.len || snapshot.len >= sizeof ret_u->snapshot)
        return false;
    *ret_u = (struct unfinished_rollback){0};
    memcpy(ret_u->volume, volume.data, volume.len);
    memcpy(ret_u->snapshot, snapshot.data, snapshot.len);
    return true;
}

bool largest_directory_from_rows(const struct ctrl_report_metric *rows, unsigned n, struct largest_directory *ret_d)
{
    if (!n || rows->id != CTRL_METRIC_LARGEST_DIRECTORY || rows->label >= NSHARDS_MAX || !name_byte(rows, n, 0))
        return false;
    *ret_d = (struct largest_directory){.shard = (uint32_t)rows->label, .used_bytes = rows->value};
    for (size_t i = 0; i + 1 < sizeof ret_d->name && name_byte(rows, n, i); i++)
        ret_d->name[i] = (char)name_byte(rows, n, i);
    return true;
}

bool silent_owner_from_rows(const struct ctrl_report_metric *rows, unsigned n,
                            char ret_volume[static KEY_COMPONENT_BYTES_MAX + 1])
{
    size_t len = 0;
    if (!n || rows->id != CTRL_METRIC_SILENT_OWNER || !name_byte(rows, n, 0))
        return false;
    for (; len < KEY_COMPONENT_BYTES_MAX && name_byte(rows, n, len); len++)
        ret_volume[len] = (char)name_byte(rows, n, len);
    ret_volume[len] = 0;
    return true;
}
