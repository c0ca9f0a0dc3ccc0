/* What goes by logged time: rows of values that were replaced, once nobody may be pinned to them, and sessions that
 * nobody used. What is due is collected by KV_CLOCK, a bounded amount per command; a queue row stays until its work
 * is done, so nothing is forgotten by a crash or a move. Rows that a snapshot needs go to its hold list (snapshot/keep.h).
 *
 * The collector needs only the head and the length of a data row, so it reads no extent (P124). */
#include "rows/cold.h"
#include "kv/scan/lease.h"
#include "kv/gc_range.h"
#include "kv/gc_stepwise.h"
#include "kv/move/move.h"
#include "kv/pin/pins.h"
#include "kv/usage/usage.h"
#include "rows/extent.h"

#define BUDGET 256u                /* of one command, some milliseconds if its rows come from a disk; what is left is the next one's */
#define BUDGET_BYTES 1024u         /* of a row cost as much as another row */
#define PROBE_CHUNK_COST 8u        /* A quarter of what a full chunk takes from a probe's budget, because files may be sparse. */
#define GENERATION_ROWS_SINGLY 64u /* more, as far as is known before they are read or when they are, are deleted as one range: a range costs every later read of its neighbours a little */
/* Since FORMAT_BAD_DISKS: */
#define SMALL_CHUNKS_MAX 12u       /* A longer file mostly exceeds GENERATION_ROWS_SINGLY, with four slices and a list for each chunk. */
#define SMALL_CHUNK_COST 32u       /* The budget for each chunk of a small file, unless its queue row has a smaller size. */

/* True if the item's generation is deleted as a range, without a scan. With 0 chunks its length is unknown. */
static bool goes_unread(const struct kv *k, const struct queue_item *i)
{
    return k->format >= FORMAT_BAD_DISKS ? !i->chunk || i->chunk > SMALL_CHUNKS_MAX : i->chunk > GENERATION_ROWS_SINGLY;
}

/* A copy records single rows, so no range of its shard may be deleted (P141). */
static bool is_copied(const struct kv *k, uint32_t shard) { return k->shards[shard].copying.epoch != 0; }

/* One run: how much may still be done. */
struct collector {
    struct kv *k;
    uint32_t shard;
    unsigned budget;
};

static bool spend(struct collector *c, size_t row_len)
{
    if (c->budget == 0)
        return false;
    c->budget -= MIN(c->budget, 1 + (unsigned)(row_len / BUDGET_BYTES));
    return true;
}

/* Deletes older rows from *chunk on, up to the first chunk that begins with a row that stays (*ret_more). False: the
 * budget ended. *chunk becomes where to go on. */
static bool collect_until_newer(struct collector *c, const struct queue_item *i, struct bytes to, uint32_t *chunk, bool *ret_more)
{
    struct rowkey from = row_data(c->shard, i->generation, *chunk, i->revision - 1);
    struct scan s;
    struct data_id id;
    bool may = true, newer = false;
    scan_open_unresolved(&s, &c->k->rows, rowkey_bytes(&from), to, COLD_ROWS_MAX);
    while (may && !newer && scan_next(&s) && row_data_id(s.key, &id)) {
        may = spend(c, row_summary_of(s.key, s.value).len);
        newer = id.revision >= i->revision;
        *chunk = id.chunk;
        if (may && !newer)
            overlay_delete(&c->k->rows, s.key);
    }
    scan_close(&s);
    *ret_more = newer;
    return may;
}

/* Rows older than the item's revision in [chunk, end_chunk). Newer ones, of which there may be many, are jumped over. False: the
 * budget ended; *ret_chunk is where to go on. */
static bool collect_older(struct collector *c, const struct queue_item *i, uint64_t end_chunk, uint32_t *ret_chunk)
{
    struct rowkey to = row_data(c->shard, i->generation, end_chunk, UINT64_MAX);
    bool may = true, more = true;
    *ret_chunk = i->chunk;
    while (may && more)
        may = collect_until_newer(c, i, rowkey_bytes(&to), ret_chunk, &more);
    return may;
}

static void seek_older(struct collector *c, const struct queue_item *i, struct scan *s, uint64_t chunk, uint64_t end_chunk)
{
    struct rowkey to = row_data(c->shard, i->generation, end_chunk, UINT64_MAX);
    struct rowkey from = chunk < end_chunk ? row_data(c->shard, i->generation, chunk, i->revision - 1) : to;
    scan_seek(s, rowkey_bytes(&from), rowkey_bytes(&to));
}

/* Like collect_older, if a snapshot may need rows, and always since FORMAT_PAGES. Only a chunk's rows down to its first whole one ended with this item.
 * Earlier items have dealt with the rest: snapshots may hold thousands of them, or the table would walk over their deletions.
 * A chunk is never left half done, because that would lose the place of its whole row. */
static bool collect_guarded(struct collector *c, const struct queue_item *i, uint64_t end_chunk, uint32_t *ret_chunk)
{
    struct rowkey from = row_data(c->shard, i->generation, i->chunk, i->revision - 1), to = row_data(c->shard, i->generation, end_chunk, UINT64_MAX);
    struct scan s;
    struct data_id id;
    uint64_t chunk = UINT64_MAX;
    bool hidden = false, more;
    scan_open_unresolved(&s, &c->k->rows, rowkey_bytes(&from), rowkey_bytes(&to), COLD_ROWS_MAX);
    while ((more = scan_next(&s) && row_data_id(s.key, &id)) && (c->budget || id.chunk == chunk)) {
        const struct row_summary row = row_summary_of(s.key, s.value);
        hidden = hidden && id.chunk == chunk;
        chunk = id.chunk;
        spend(c, is_copied(c->k, c->shard) ? 0 : row.len); /* As in gc_stepwise.c, or a large truncation would take hours. */
        if (id.revision >= i->revision || (hidden && catalog_holder(c->k, c->shard, id.revision, i->revision))) {
            seek_older(c, i, &s, chunk + hidden, end_chunk);
            continue;
        }
        hidden = hidden || data_is_whole(row.head);
        if (!hold_data(c->k, c->shard, &id, i->revision))
            overlay_delete(&c->k->rows, s.key);
        if (hidden && c->k->format >= FORMAT_PAGES)
            seek_older(c, i, &s, chunk + 1, end_chunk);
    }
    scan_close(&s);
    *ret_chunk = more ? id.chunk : 0;
    return !more;
}

static void collect_range(struct collector *c, const struct queue_item *i)
{
    struct rowkey from = row_generation(c->shard, i->generation), to = rowkey_end(from);
    overlay_delete_range(&c->k->rows, rowkey_bytes(&from), rowkey_bytes(&to));
}

/* Deletes the generation's first rows one by one, and charges `payer` for them. False: there are more. */
static bool delete_singly(struct collector *payer, const struct queue_item *i)
{
    struct overlay *rows = &payer->k->rows;
    struct rowkey from = row_generation(payer->shard, i->generation), to = rowkey_end(from);
    struct scan s;
    scan_open_unresolved(&s, rows, rowkey_bytes(&from), rowkey_bytes(&to), COLD_ROWS_MAX);
    for (unsigned n = 0; n < GENERATION_ROWS_SINGLY && scan_next(&s); n++) {
        spend(payer, row_summary_of(s.key, s.value).len);
        overlay_delete(rows, s.key);
    }
    bool more = scan_next(&s);
    scan_close(&s);
    return !more;
}

/* A range for each small file would slow the table down, so the keys are looked up. But nothing depends on that scan:
 * the charge follows from the item, and a member that cannot read the keys deletes the same rows as a range (P124).
 * The table still reports its error to the node. */
static void collect_small(struct collector *c, const struct queue_item *i, struct bytes size)
{
    struct overlay *rows = &c->k->rows;
    enum rgkv_err before = rows->err;
    uint64_t bytes = size.len == sizeof(uint64_t) ? le_read(size.data, sizeof(uint64_t)) : UINT64_MAX;
    spend(c, MIN(bytes, (uint64_t)i->chunk * SMALL_CHUNK_COST * BUDGET_BYTES));
    if (!delete_singly(&(struct collector){.k = c->k, .shard = c->shard}, i) || rows->err)
        collect_range(c, i);
    rows->err = before;
}

/* Unless its shard is copied, a generation is deleted in one call, even beyond the budget: it has few rows, or takes one range deletion.
 * `size` is the file's size in bytes as le64, or empty. */
static void collect_generation(struct collector *c, const struct queue_item *i, struct bytes size)
{
    bool unread = goes_unread(c->k, i);
    if (is_copied(c->k, c->shard))
        stepwise_delete(c->k, c->shard, i, &c->budget);
    else if (!unread && c->k->format >= FORMAT_BAD_DISKS)
        collect_small(c, i, size);
    else if (unread || !delete_singly(c, i))
        collect_range(c, i);
}

/* On a damaged table the same rows go as a range, because only that lets scans pass a damaged block among them. */
static void collect_value(struct collector *c, const struct queue_item *i)
{
    if (c->k->rows.has_met_damage && i->chunk > 2 && !is_copied(c->k, c->shard)) {
        collect_range(c, i);
        c->budget -= MIN(c->budget, i->chunk);
        return;
    }
    for (uint32_t chunk = 0; chunk < i->chunk; chunk++) {
        row_delete(c->k, row_data(c->shard, i->generation, chunk, i->generation));
        spend(c, 0);
    }
}

static void collect_listed(struct collector *c, const struct queue_item *i, struct bytes revisions)
{
    for (struct reader r = reader_of(revisions); r.rest.len >= sizeof(uint64_t);) {
        const struct data_id id = data_id_unpack(i->generation, i->chunk, read_le64(&r));
        if (!hold_data(c->k, c->shard, &id, i->revision))
            row_delete(c->k, row_data_of(c->shard, &id));
        spend(c, 0);
    }
}

static void collect_shared(struct collector *c, const struct queue_item *i, struct bytes value)
{
    if (hold_sharer_leaves(c->k, c->shard, i, value))
        collect_generation(c, i, bytes_from(value, MIN(value.len, sizeof(uint64_t))));
}

static void collect_released(struct collector *c, const struct queue_item *i)
{
    if (snapshot_lease_check(c->k, c->shard, i->generation) || !hold_release(c->k, c->shard, i, &c->budget))
        return;
    chunk_counts_forget(&c->k->rows); /* a truncated chunk may have lost its rows */
    c->k->replaced_us = c->k->time_us; /* so that full disks get their space back at once */
}

static void collect_history(struct collector *c, const struct queue_item *i)
{
    row_delete(c->k, row_history(c->shard, i->key, i->generation));
}

static void collect_session(struct collector *c, const struct queue_item *i)
{
    uint64_t due;
    if (!dedup_expire(c->k, c->shard, i->generation, &due))
        gc_queue_session(c->k, c->shard, due, i->generation);
}

static void collect_upload(struct collector *c, const struct queue_item *i)
{
    uint64_t due;
    if (upload_expired(c->k, c->shard, i->generation, &due))
        collect_generation(c, i, BYTES_EMPTY);
    else if (due)
        gc_queue_upload(c->k, c->shard, due, i->generation);
}

/* What is left when the budget ends is queued again, from where it ended. */
static void collect_rows(struct collector *c, struct queue_item i, struct bytes value)
{
    struct reader told = reader_of(value);
    uint64_t end = i.kind == QUEUE_CHUNK ? (uint64_t)i.chunk + 1 : value.len ? read_le32(&told) : (uint64_t)UINT32_MAX + 1;
    bool guarded = catalog_holder(c->k, c->shard, i.generation, i.revision);
    uint32_t chunk;
    if (i.kind == QUEUE_CUT) /* what goes may be all that a chunk has */
        chunk_counts_forget(&c->k->rows);
    uint64_t step_end = end;
    if (value.len == QUEUE_RANGE_BYTES && !guarded && !is_copied(c->k, c->shard) && i.chunk < end) {
        struct range_step step = range_step_plan(c->k, c->shard, &i, (uint32_t)end, BUDGET);
        range_step_delete(c->k, c->shard, &i, &step);
        c->budget -= MIN(c->budget, step.tallies);
        i.chunk = step.unread_end;
        step_end = step.read_end;
    }
    bool done = i.chunk >= step_end || (guarded || c->k->format >= FORMAT_PAGES ? collect_guarded : collect_older)(c, &i, step_end, &chunk);
    row_lists_collect(c->k, c->shard, &i, done ? step_end : chunk);
    if (done && step_end == end)
        return;
    i.chunk = done ? (uint32_t)step_end : chunk;
    gc_queue_row(c->k, c->shard, &i, value);
}

/* Not a collection, but done like one: some at a time, and it moves along with its shard. */
static void backfill_indexes(struct collector *c, const struct queue_item *i)
{
    struct rowkey from = row_metas(c->shard), to = rowkey_end(from);
    struct buf dentry = {0};
    struct scan s;
    if (i->key.len) {
        from = row_meta(c->shard, i->key);
        from.data[from.len++] = 0; /* the first row behind it */
    }
    scan_open(&s, &c->k->rows, rowkey_bytes(&from), rowkey_bytes(&to));
    bool more;
    while ((more = scan_next(&s)) && spend(c, s.value.len)) {
        buf_clear(&dentry);
        if (row_meta_key(s.key, &dentry)) {
            index_backfill_row(c->k, c->shard, buf_bytes(&dentry), s.value);
            usage_name_indexed((struct ledger){c->k, c->shard}, buf_bytes(&dentry), s.value);
        } else {
            c->k->rows.err = RGKV_DAMAGED; /* A sound table has only dentries in this range. */
        }
    }
    scan_close(&s);
    if (more)
        gc_queue_backfill(c->k, c->shard, dentry.len ? buf_bytes(&dentry) : i->key);
    buf_release(&dentry);
}

static struct bytes copy_value(struct bytes value, uint8_t room[QUEUE_LIST_BYTES_MAX])
{
    if (value.len)
        memcpy(room, value.data, value.len);
    return bytes_of(room, value.len);
}

static void collect(struct collector *c, const struct queue_item *i, struct bytes value)
{
    dead_ranges_collected(&c->k->dead, c->shard, i);
    switch (i->kind) {
    case QUEUE_CHUNK:
        if (value.len)
            collect_listed(c, i, value);
        else
            collect_rows(c, *i, value);
        break;
    case QUEUE_CUT:
        collect_rows(c, *i, value);
        break;
    case QUEUE_RELEASE:
        collect_released(c, i);
        break;
    case QUEUE_GENERATION:
    case QUEUE_REST:
        collect_generation(c, i, value);
        break;
    case QUEUE_VALUE:
        collect_value(c, i);
        break;
    case QUEUE_SHARED:
        collect_shared(c, i, value);
        break;
    case QUEUE_HISTORY:
        collect_history(c, i);
        break;
    case QUEUE_SESSION:
        collect_session(c, i);
        break;
    case QUEUE_UPLOAD:
        collect_upload(c, i);
        break;
    case QUEUE_BACKFILL:
        backfill_indexes(c, i);
        break;
    case QUEUE_USAGE:
        usage_count_some(c->k, c->shard, i->key, &c->budget);
        break;
    case QUEUE_MOVED:
        index_remove_moved(c->k, c->shard, i->generation);
        break;
    case QUEUE_REMOVED:
        removed_forget(c->k, c->shard, i->generation);
        break;
    case QUEUE_PIN_SESSION:
        pin_session_check(c->k, c->shard, i->generation, &c->budget);
        break;
    }
}

/* Collects the parked rows of a generation that no pin needs any more. */
static void collect_parked(struct collector *c, const struct queue_item *unpark)
{
    struct rowkey from, to;
    struct queue_item i;
    struct scan s;
    size_t head;
    bool more;
    parked_range(c->shard, unpark, &from, &to, &head);
    scan_open(&s, &c->k->rows, rowkey_bytes(&from), rowkey_bytes(&to));
    while ((more = scan_next(&s)) && spend(c, s.value.len)) {
        if (!row_queue_item(bytes_from(s.key, head), &i) || s.value.len > QUEUE_LIST_BYTES_MAX) {
            c->k->rows.err = RGKV_DAMAGED;
            break;
        }
        if (pins_need(c->k, c->shard, &i, s.value))
            continue;
        uint8_t room[QUEUE_LIST_BYTES_MAX];
        struct bytes value = copy_value(s.value, room);
        overlay_delete(&c->k->rows, s.key);
        i.due_us = unpark->due_us; /* for what it queues again */
        collect(c, &i, value);
    }
    if (more)
        gc_queue_unpark(c->k, c->shard, unpark->generation, bytes_from(s.key, head));
    scan_close(&s);
}

/* Nothing is due before from_us. */
static void find_due_from(struct kv *k, uint32_t shard, uint64_t from_us, struct scan *s)
{
    struct rowkey from = row_queue_at(shard, from_us), to = row_queue_at(shard, UINT64_MAX);
    struct queue_item i;
    k->shards[shard].due_us = UINT64_MAX;
    scan_seek(s, rowkey_bytes(&from), rowkey_bytes(&to));
    if (scan_next(s) && row_queue_item(s->key, &i))
        k->shards[shard].due_us = i.due_us;
}

static bool is_old_version(const struct queue_item *i)
{
    return i->kind == QUEUE_REMOVED || i->kind == QUEUE_HISTORY || i->kind == QUEUE_REST || queue_deletes_data(i->kind);
}

/* Old versions go `early_us` before they are due. They keep their order, so a version leaves the history before its rows go. */
static void collect_shard(struct collector *c, uint64_t early_us)
{
    uint64_t now_us = kv_shard_time(c->k, &c->k->shards[c->shard]) + early_us;
    /* Not from the beginning: what was collected before lies there as deletions, and a table walks over them one by one. */
    uint64_t from_us = c->k->shards[c->shard].due_us;
    struct rowkey from = row_queue_at(c->shard, from_us), to = row_queue_at(c->shard, now_us + 1), end = row_queue_at(c->shard, UINT64_MAX);
    struct scan s;
    struct queue_item i;
    scan_open(&s, &c->k->rows, rowkey_bytes(&from), rowkey_bytes(&end));
    scan_seek(&s, rowkey_bytes(&from), rowkey_bytes(&to));
    while (c->budget && scan_next(&s)) {
        if (!row_queue_item(s.key, &i) || s.value.len > QUEUE_LIST_BYTES_MAX) {
            c->k->rows.err = RGKV_DAMAGED;
            break;
        }
        if (early_us && !is_old_version(&i))
            continue;
        spend(c, s.value.len);
        uint8_t room[QUEUE_LIST_BYTES_MAX];
        struct bytes value = copy_value(s.value, room);
        overlay_delete(&c->k->rows, s.key); /* before collect(), which may queue the same again */
        if (i.kind == QUEUE_UNPARK)
            collect_parked(c, &i);
        else if (pins_need(c->k, c->shard, &i, value))
            pins_park(c->k, c->shard, &i, value);
        else
            collect(c, &i, value);
        c->k->collected = true;
    }
    find_due_from(c->k, c->shard, from_us, &s);
    scan_close(&s);
}

void gc_find_due(struct kv *k, uint32_t shard, struct scan *s) { find_due_from(k, shard, 0, s); }

/* ---- beforehand ---- */

/* Rows that are read before they go. To look for each of them first would take as long as to collect them: they are named. */
static void probe_rows(struct kv *k, uint32_t shard, const struct queue_item *i, struct bytes value)
{
    struct rowkey from = row_generation(shard, i->generation), to = rowkey_end(from);
    if (i->kind == QUEUE_CHUNK || i->kind == QUEUE_CUT)
        from = row_data(shard, i->generation, i->chunk, i->revision - 1);
    if (i->kind == QUEUE_CHUNK)
        to = row_data(shard, i->generation, (uint64_t)i->chunk + 1, UINT64_MAX);
    if (i->kind == QUEUE_CUT && value.len >= sizeof(uint32_t))
        to = row_data(shard, i->generation, le_read(value.data, sizeof(uint32_t)), UINT64_MAX);
    k->rows.missed = true;
    cold_add(k->rows.cold, &(struct cold_range){rowkey_bytes(&from), rowkey_bytes(&to), COLD_ROWS_MAX, .unresolved = true});
}

static void probe_listed(struct kv *k, uint32_t shard, const struct queue_item *i, struct bytes revisions)
{
    for (struct reader r = reader_of(revisions); r.rest.len >= sizeof(uint64_t) && shard_has_snapshots(k, shard);) {
        const struct data_id id = data_id_unpack(i->generation, i->chunk, read_le64(&r));
        hold_data_probe(k, shard, &id, i->revision);
    }
}

/* Of a range only the chunks are named that go row by row. */
static void probe_range(struct kv *k, uint32_t shard, const struct queue_item *i, uint32_t end, bool values)
{
    struct range_step step = {.unread_end = i->chunk, .read_end = end};
    if (i->chunk < end && !catalog_holder(k, shard, i->generation, i->revision) && !is_copied(k, shard))
        step = range_step_plan(k, shard, i, end, BUDGET);
    struct rowkey from = row_data(shard, i->generation, step.unread_end, i->revision - 1);
    struct rowkey to = row_data(shard, i->generation, step.read_end, UINT64_MAX);
    if (!values || step.unread_end >= step.read_end)
        return;
    k->rows.missed = true;
    cold_add(k->rows.cold, &(struct cold_range){rowkey_bytes(&from), rowkey_bytes(&to), BUDGET, .unresolved = true});
}

static void probe_item(struct kv *k, uint32_t shard, const struct queue_item *i, struct bytes value, bool values)
{
    if (i->kind == QUEUE_CUT && value.len == QUEUE_RANGE_BYTES) {
        probe_range(k, shard, i, (uint32_t)le_read(value.data, sizeof(uint32_t)), values);
        return;
    }
    if (i->kind == QUEUE_CHUNK && value.len) {
        probe_listed(k, shard, i, value);
        return;
    }
    switch (i->kind) {
    case QUEUE_RELEASE:
        hold_release_probe(k, shard, i, BUDGET);
        break;
    case QUEUE_SHARED: /* mostly others still share its rows, and none goes: they are read beforehand only if a snapshot held them */
        row_get(k, row_shared(shard, i->generation));
        if (values && value.len && !goes_unread(k, i))
            probe_rows(k, shard, i, value);
        break;
    case QUEUE_UPLOAD:
        row_get(k, row_upload(shard, i->generation));
        /* fall through */
    case QUEUE_GENERATION:
        if (values && !goes_unread(k, i))
            probe_rows(k, shard, i, value);
        break;
    case QUEUE_CHUNK:
    case QUEUE_CUT:
        if (values)
            probe_rows(k, shard, i, value);
        break;
    case QUEUE_SESSION:
        row_get(k, row_session(shard, i->generation));
        break;
    case QUEUE_HISTORY:
    case QUEUE_VALUE:
    case QUEUE_REMOVED:
    case QUEUE_MOVED:
    case QUEUE_REST:
        break; /* they go unread, or are small */
    case QUEUE_PIN_SESSION:
    case QUEUE_UNPARK:
    case QUEUE_USAGE:
    case QUEUE_BACKFILL:
        break; /* read one after the other */
    }
}

/* What an item takes from the probe's budget, including the chunks that its collection will read. Prefetching more than
 * one command collects would only push the needed rows out of the cache. */
static unsigned probe_cost(const struct kv *k, const struct queue_item *i, struct bytes value)
{
    uint32_t chunks = 0;
    if (i->kind == QUEUE_GENERATION && !goes_unread(k, i))
        chunks = i->chunk;
    else if (i->kind == QUEUE_CUT && value.len >= sizeof(uint32_t))
        chunks = (uint32_t)le_read(value.data, sizeof(uint32_t)) - i->chunk;
    return chunks > 1 && chunks <= GENERATION_ROWS_SINGLY ? (chunks - 1) * PROBE_CHUNK_COST : 1;
}

static bool may_end_generation(const struct queue_item *i)
{
    return i->kind == QUEUE_GENERATION || i->kind == QUEUE_SHARED || i->kind == QUEUE_UPLOAD || i->kind == QUEUE_REST;
}

/* And the first that is not due: how long nothing is to be done is seen by it. */
static void probe_shard(struct kv *k, uint32_t shard, uint64_t now_us, unsigned *budget, bool values)
{
    struct rowkey from = row_queue_at(shard, k->shards[shard].due_us), to = row_queue_at(shard, UINT64_MAX);
    struct scan s;
    struct queue_item i;
    bool due = true;
    unsigned stepwise_budget = is_copied(k, shard) ? BUDGET : 0;
    scan_open_for(&s, &k->rows, rowkey_bytes(&from), rowkey_bytes(&to), BUDGET);
    while (due && *budget && scan_next(&s) && row_queue_item(s.key, &i)) {
        due = i.due_us <= now_us;
        if (due)
            probe_item(k, shard, &i, s.value, values);
        if (due && stepwise_budget && may_end_generation(&i))
            stepwise_probe(k, shard, &i, &stepwise_budget);
        *budget -= MIN(*budget, due ? probe_cost(k, &i, s.value) : 1);
    }
    scan_close(&s);
}

void gc_probe(struct kv *k, const struct kv_command *clock, bool values)
{
    unsigned budget = BUDGET / 2; /* each costs two at least: its own row and what it speaks of */
    uint64_t time_us = MAX(clock->time_us, k->time_us);
    for (uint32_t i = 0; i < k->nshards && budget; i++) {
        const struct shard *s = &k->shards[i];
        if (gc_visits(s, clock->skips_copies) && time_us + s->offset_us >= s->due_us)
            probe_shard(k, i, time_us + s->offset_us, &budget, values);
    }
}

/* ---- when it is time ---- */

/* The clock of a frozen shard stands still (P9). */
bool gc_visits(const struct shard *s, bool skips_copies)
{
    return s->state == KV_SERVING && (!s->copying.epoch || (s->copying.collects && !skips_copies));
}

void kv_note_damage(struct kv *k, bool is_damaged)
{
    if (k->table_is_damaged != is_damaged)
        k->quiet_until_us = 0;
    k->table_is_damaged = is_damaged;
}

/* A copy's record reads each deleted row, and an unreadable row would halt the member. A damaged member leads only if
 * no other member can, so the whole group would halt. */
bool kv_clock_skips_copies(const struct kv *k) { return k->format >= FORMAT_UPKEEP && k->table_is_damaged; }

static void collect_due(struct kv *k, const struct kv_command *clock)
{
    struct collector c = {.k = k, .budget = BUDGET};
    for (c.shard = 0; c.shard < k->nshards && c.budget; c.shard++) {
        const struct shard *s = &k->shards[c.shard];
        if (gc_visits(s, clock->skips_copies) && kv_shard_time(k, s) >= s->due_us)
            collect_shard(&c, 0);
    }
}

/* ---- on full disks ---- */

#define RECLAIM_GAP_US 1000000u /* between two commands, unless the first one ran out of budget */

static void collect_early(struct kv *k, const struct kv_command *clock)
{
    const uint64_t early_us = OLD_VERSION_TTL_US - OLD_VERSION_FULL_TTL_US;
    struct collector c = {.k = k, .budget = BUDGET};
    if (k->format < FORMAT_INODES)
        return;
    for (c.shard = 0; c.shard < k->nshards && c.budget; c.shard++) {
        struct shard *s = &k->shards[c.shard];
        unsigned before = c.budget;
        if (gc_visits(s, clock->skips_copies) && kv_shard_time(k, s) + early_us >= s->due_us)
            collect_shard(&c, early_us);
        s->reclaimed |= c.budget < before;
    }
    if (!c.budget)
        return;
    k->reclaimed_us = k->time_us - MIN(k->time_us, OLD_VERSION_FULL_TTL_US);
    /* Versions that went at their usual time may still take space in the table's files. */
    for (uint32_t i = 0; i < k->nshards && k->reclaimed_us > k->replaced_us; i++)
        k->shards[i].reclaimed |= k->shards[i].state == KV_SERVING;
}

void gc_run(struct kv *k, const struct kv_command *clock)
{
    collect_due(k, clock);
    if (clock->reclaim)
        collect_early(k, clock);
}

bool kv_reclaim_due(const struct kv *k, uint64_t time_us)
{
    return k->format >= FORMAT_INODES && k->reclaimed_us <= k->replaced_us && time_us >= k->reclaimed_us + OLD_VERSION_FULL_TTL_US + RECLAIM_GAP_US;
}
