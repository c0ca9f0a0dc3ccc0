/* Translates the facts of a report to and from the rows of metrics that the previous release sends and expects.
 *
 * Delete this file when the floor reaches FORMAT_FIELDS (disguises.h). */
#include "wire/disguises.h"

#include <stdio.h>

enum {
    ROW_NEAR_LIMIT = 45, /* Label: the used bytes, and FULL_BIT. Value: the limit. */
    ROW_NAME = 46, /* Follows a directory's row. Label and value: the next 16 bytes of the name, padded with zeros. */
    ROW_ROLLBACK = 49, /* The name is VOLUME/SNAPSHOT. */
    ROW_DISK_FLAGS = 50,
    ROW_WAITS_FOR_READ = 51,
    ROW_WRITE_MIN = 52,
    ROW_WRITE_MAX = 53,
    ROW_MACHINE_ID = 55,
    ROW_RETURNING_STAMP = 57,
    ROW_LARGEST = 59, /* Label: the shard. Value: the used bytes. */
    ROW_SILENT_OWNER = 60,
    ROW_AWAITS_SPACE = 61,
    ROW_MENDED_BOOT = 65,
    ROW_COPIES_ON_WRITE = 69,
    ROW_OLD_COPY = 70, /* One row for each field, labelled with its position. These rows begin the table. */
    ROW_FORK_PARENT = 71,
    ROW_FORK_INDEX = 72,
    ROW_FORK_TERM = 73,
    ROW_DROPPED_EPOCH = 75,
};
#define FULL_BIT (UINT64_C(1) << 63)
#define NAME_ROW_BYTES 16u
#define NAME_BYTES_MAX (KEY_COMPONENT_BYTES_MAX + 1 + UINT8_MAX)
#define OLD_COPY_ROWS 8u
#define OLD_COPIES_MAX (METRICS_PER_REPORT_MAX / 2 / OLD_COPY_ROWS)
static_assert(sizeof(struct old_copy) == OLD_COPY_ROWS * sizeof(uint64_t), "each field has a row");

/* ---- facts to rows ---- */

struct rows {
    struct ctrl_report_metric *all;
    unsigned n;
};

static void put(struct rows *to, struct ctrl_report_metric row)
{
    if (to->n < METRICS_PER_REPORT_MAX)
        to->all[to->n++] = row;
}

static void put_unless_0(struct rows *to, uint32_t scope, uint32_t id, uint64_t value)
{
    if (value)
        put(to, (struct ctrl_report_metric){scope, id, 0, value});
}

static void put_node(struct rows *to, const struct ctrl_report *r)
{
    for (unsigned i = 0; i < MIN(r->n_old_copies, OLD_COPIES_MAX); i++) {
        uint64_t fields[OLD_COPY_ROWS];
        memcpy(fields, &r->old_copies[i], sizeof(fields));
        for (unsigned k = 0; k < OLD_COPY_ROWS; k++)
            put(to, (struct ctrl_report_metric){0, ROW_OLD_COPY, k, fields[k]});
    }
    put_unless_0(to, 0, CTRL_METRIC_FORMAT, r->format);
    put_unless_0(to, 0, ROW_MACHINE_ID, r->machine_id);
    put_unless_0(to, 0, ROW_WAITS_FOR_READ, r->waits_for_read);
    put_unless_0(to, 0, ROW_WRITE_MIN, r->write_min_us);
    put_unless_0(to, 0, ROW_WRITE_MAX, r->write_max_us);
    put_unless_0(to, 0, ROW_MENDED_BOOT, r->mended_boot);
    put_unless_0(to, 0, ROW_COPIES_ON_WRITE, r->copies_on_write);
}

static void put_replica(struct rows *to, uint32_t scope, const struct ctrl_report_replica *r)
{
    put_unless_0(to, scope, ROW_DISK_FLAGS, r->disk_flags);
    put_unless_0(to, scope, ROW_AWAITS_SPACE, r->awaits_space);
    put_unless_0(to, scope, ROW_FORK_PARENT, r->fork.parent);
    put_unless_0(to, scope, ROW_FORK_INDEX, r->fork.index);
    put_unless_0(to, scope, ROW_FORK_TERM, r->fork.term);
    put_unless_0(to, scope, ROW_DROPPED_EPOCH, r->dropped_epoch);
}

static struct ctrl_report_metric first_row_of(uint32_t scope, const struct ctrl_report_directory *d)
{
    if (d->fact == DIRECTORY_LARGEST)
        return (struct ctrl_report_metric){scope, ROW_LARGEST, d->shard, d->used_bytes};
    if (d->fact == DIRECTORY_ROLLBACK || d->fact == DIRECTORY_SILENT_OWNER)
        return (struct ctrl_report_metric){scope, d->fact == DIRECTORY_ROLLBACK ? ROW_ROLLBACK : ROW_SILENT_OWNER, 0,
                                           1};
    const uint64_t label = MIN(d->used_bytes, FULL_BIT - 1) | (d->fact == DIRECTORY_FULL ? FULL_BIT : 0);
    return (struct ctrl_report_metric){scope, ROW_NEAR_LIMIT, label, d->limit_bytes};
}

/* Puts all rows of the directory, or none. */
static void put_directory(struct rows *to, uint32_t scope, const struct ctrl_report_directory *d)
{
    char name[NAME_BYTES_MAX + NAME_ROW_BYTES] = {0};
    (void)snprintf(name, sizeof(name), "%s%s%s", d->name, d->fact == DIRECTORY_ROLLBACK ? "/" : "", d->snapshot);
    const size_t n_rows = (strlen(name) + NAME_ROW_BYTES - 1) / NAME_ROW_BYTES;
    if (to->n + 1 + n_rows > METRICS_PER_REPORT_MAX)
        return;
    put(to, first_row_of(scope, d));
    struct reader r = reader_of(bytes_of(name, sizeof(name)));
    for (size_t i = 0; i < n_rows; i++) {
        const uint64_t label = read_le64(&r);
        put(to, (struct ctrl_report_metric){scope, ROW_NAME, label, read_le64(&r)});
    }
}

/* The facts that the planner needs come first, and those that only people read come last. */
unsigned report_disguise(const struct ctrl_report *r, struct ctrl_report_metric ret_rows[static METRICS_PER_REPORT_MAX])
{
    struct rows to = {ret_rows};
    put_node(&to, r);
    for (uint32_t i = 0; i < r->n_replicas; i++)
        put_replica(&to, i + 1, &r->replicas[i]);
    for (unsigned i = 0; i < r->n_metrics; i++)
        put(&to, r->metrics[i]);
    for (uint32_t i = 0; i < r->n_replicas; i++)
        put_unless_0(&to, i + 1, ROW_RETURNING_STAMP, r->replicas[i].returning_stamp_us);
    for (uint32_t i = 0; i < r->n_replicas; i++)
        for (unsigned k = 0; k < r->replicas[i].n_directories; k++)
            put_directory(&to, i + 1, &r->replicas[i].directories[k]);
    return to.n;
}

/* ---- rows to facts ---- */

static void take_old_copies(struct body_in *in, struct ctrl_report *r)
{
    unsigned n_rows = 0;
    while (n_rows < r->n_metrics && r->metrics[n_rows].id == ROW_OLD_COPY)
        n_rows++;
    const unsigned n = MIN(n_rows / OLD_COPY_ROWS, OLD_COPIES_MAX);
    struct old_copy *copies = take_array(in, n, sizeof(*copies));
    for (unsigned i = 0; i < n; i++) {
        uint64_t fields[OLD_COPY_ROWS];
        for (unsigned k = 0; k < OLD_COPY_ROWS; k++)
            fields[k] = r->metrics[i * OLD_COPY_ROWS + k].value;
        memcpy(&copies[i], fields, sizeof(fields));
    }
    r->old_copies = copies;
    r->n_old_copies = n;
}

/* Returns the name in the rows that follow the first of the `n` rows. */
static struct bytes take_name(const struct ctrl_report_metric *rows, unsigned n, uint8_t room[static NAME_BYTES_MAX])
{
    size_t len = 0;
    for (size_t at = 1; len < NAME_BYTES_MAX && at < n && rows[at].id == ROW_NAME; at = 1 + ++len / NAME_ROW_BYTES) {
        room[len] = (uint8_t)((len % NAME_ROW_BYTES < 8 ? rows[at].label : rows[at].value) >> len % 8 * 8);
        if (!room[len])
            break;
    }
    return bytes_of(room, len);
}

/* Reads the directory that begins at the first of the `n` rows. Returns false if no valid directory begins there. */
static bool take_directory(const struct ctrl_report_metric *rows, unsigned n, struct ctrl_report_directory *ret_d)
{
    if (rows->id == ROW_NEAR_LIMIT && rows->value)
        *ret_d = (struct ctrl_report_directory){.fact = rows->label & FULL_BIT ? DIRECTORY_FULL : DIRECTORY_NEAR_LIMIT,
                                                .used_bytes = rows->label & ~FULL_BIT,
                                                .limit_bytes = rows->value};
    else if (rows->id == ROW_LARGEST && rows->label < NSHARDS_MAX)
        *ret_d = (struct ctrl_report_directory){DIRECTORY_LARGEST, (uint32_t)rows->label, rows->value};
    else if (rows->id == ROW_ROLLBACK || rows->id == ROW_SILENT_OWNER)
        *ret_d = (struct ctrl_report_directory){rows->id == ROW_ROLLBACK ? DIRECTORY_ROLLBACK : DIRECTORY_SILENT_OWNER};
    else
        return false;
    uint8_t room[NAME_BYTES_MAX];
    struct bytes snapshot = take_name(rows, n, room);
    const struct bytes name = bytes_take_field(&snapshot, rows->id == ROW_ROLLBACK ? '/' : 0);
    if (!name.len || name.len >= sizeof(ret_d->name) || snapshot.len >= sizeof(ret_d->snapshot))
        return false;
    memcpy(ret_d->name, name.data, name.len);
    if (snapshot.len)
        memcpy(ret_d->snapshot, snapshot.data, snapshot.len);
    return rows->id != ROW_ROLLBACK || snapshot.len;
}

/* Returns the number of directories with this scope. `ret_all` may be NULL. */
static unsigned take_directories(const struct ctrl_report *r, uint32_t scope, struct ctrl_report_directory *ret_all)
{
    struct ctrl_report_directory d;
    unsigned n = 0;
    for (unsigned i = 0; i < r->n_metrics; i++) {
        if (r->metrics[i].scope != scope || !take_directory(&r->metrics[i], r->n_metrics - i, &d))
            continue;
        if (ret_all)
            ret_all[n] = d;
        n++;
    }
    return n;
}

/* Stores the row's fact in the report or in `replica`. False: the row is a real metric. */
static bool take_fact(const struct ctrl_report_metric *row, struct ctrl_report *r, struct ctrl_report_replica *replica)
{
    switch (row->id) {
    case CTRL_METRIC_FORMAT:
        r->format = (uint32_t)MIN(row->value, UINT8_MAX);
        return true;
    case ROW_MACHINE_ID:
        r->machine_id = row->value;
        return true;
    case ROW_WAITS_FOR_READ:
        r->waits_for_read = row->value;
        return true;
    case ROW_WRITE_MIN:
        r->write_min_us = row->value;
        return true;
    case ROW_WRITE_MAX:
        r->write_max_us = row->value;
        return true;
    case ROW_MENDED_BOOT:
        r->mended_boot = row->value;
        return true;
    case ROW_COPIES_ON_WRITE:
        r->copies_on_write = row->value;
        return true;
    case ROW_DISK_FLAGS:
        replica->disk_flags = row->value;
        return true;
    case ROW_AWAITS_SPACE:
        replica->awaits_space = row->value;
        return true;
    case ROW_RETURNING_STAMP:
        replica->returning_stamp_us = row->value;
        return true;
    case ROW_FORK_PARENT:
        replica->fork.parent = row->value;
        return true;
    case ROW_FORK_INDEX:
        replica->fork.index = row->value;
        return true;
    case ROW_FORK_TERM:
        replica->fork.term = row->value;
        return true;
    case ROW_DROPPED_EPOCH:
        replica->dropped_epoch = row->value;
        return true;
    case ROW_OLD_COPY:
    case ROW_NEAR_LIMIT:
    case ROW_LARGEST:
    case ROW_ROLLBACK:
    case ROW_SILENT_OWNER:
    case ROW_NAME:
        return true;
    default:
        return false;
    }
}

void report_reveal(struct body_in *in, struct ctrl_report *r, struct ctrl_report_replica *replicas,
                   struct ctrl_report_metric *rows)
{
    if (!in->ok)
        return;
    take_old_copies(in, r);
    for (uint32_t i = 0; i < r->n_replicas; i++) {
        replicas[i].n_directories = take_directories(r, i + 1, NULL);
        struct ctrl_report_directory *all = take_array(in, replicas[i].n_directories, sizeof(*all));
        if (all)
            take_directories(r, i + 1, all);
        replicas[i].directories = all;
    }
    struct ctrl_report_replica unknown;
    unsigned n = 0;
    for (unsigned i = 0; i < r->n_metrics; i++) {
        const uint32_t scope = rows[i].scope;
        if (!take_fact(&rows[i], r, scope && scope <= r->n_replicas ? &replicas[scope - 1] : &unknown))
            rows[n++] = rows[i];
    }
    r->n_metrics = n;
}
