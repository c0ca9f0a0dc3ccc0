/* Queues work for the garbage collector (gc.c). A queue row belongs to its shard, and moves with it. */
#include <endian.h>

#include "kv/machine.h"
#include "rows/extent.h"

void gc_queue_row(struct kv *k, uint32_t shard, const struct queue_item *i, struct bytes value)
{
    struct shard *s = &k->shards[shard];
    uint8_t *to = row_put(k, row_queue(shard, i), value.len);
    if (value.len)
        memcpy(to, value.data, value.len);
    if (i->due_us >= s->due_us)
        return;
    s->due_us = i->due_us;
    k->quiet_until_us = 0;
}

/* Queues a new item. Do not use this for an item that the collector queues again. */
static void gc_queue_new(struct kv *k, uint32_t shard, const struct queue_item *i, struct bytes value)
{
    gc_queue_row(k, shard, i, value);
    dead_ranges_queued(&k->dead, shard, i, value, k->time_us);
}

static void gc_queue(struct kv *k, uint32_t shard, const struct queue_item *i)
{
    gc_queue_new(k, shard, i, BYTES_EMPTY);
}

uint64_t gc_old_version_due(struct kv *k, uint32_t shard)
{
    k->replaced_us = k->time_us;
    return kv_shard_time(k, &k->shards[shard]) + OLD_VERSION_TTL_US;
}

void gc_queue_session(struct kv *k, uint32_t shard, uint64_t due_us, uint64_t client)
{
    gc_queue(k, shard, &(struct queue_item){.due_us = due_us, .kind = QUEUE_SESSION, .generation = client});
}

static struct queue_item own_item(const struct meta *m, uint64_t due_us)
{
    uint8_t kind = value_is_one_put(m) ? QUEUE_VALUE : QUEUE_GENERATION;
    return (struct queue_item){.due_us = due_us, .kind = kind, .generation = m->generation, .chunk = m->high};
}

static struct queue_item shared_item(const struct meta *m, const struct shared *s, uint64_t due_us)
{
    return (struct queue_item){.due_us = due_us,
                               .kind = QUEUE_SHARED,
                               .generation = s->generation,
                               .chunk = s->high,
                               .revision = m->generation};
}

void gc_queue_own_rows(struct kv *k, uint32_t shard, const struct meta *m)
{
    if (!m->high)
        return;
    struct queue_item i = own_item(m, gc_old_version_due(k, shard));
    bool has_size = k->format >= FORMAT_BAD_DISKS && i.kind == QUEUE_GENERATION && m->high == 1;
    uint64_t size = htole64(m->attr.size);
    gc_queue_new(k, shard, &i, bytes_of(&size, has_size ? sizeof(size) : 0));
}

void gc_queue_value(struct kv *k, uint32_t shard, const struct meta *m)
{
    uint64_t due_us = gc_old_version_due(k, shard);
    for (const struct shared *s = m->shared; s < m->shared + m->n_shared; s++) {
        struct queue_item i = shared_item(m, s, due_us);
        gc_queue(k, shard, &i);
    }
    gc_queue_own_rows(k, shard, m);
}

uint64_t gc_queue_removed(struct kv *k, uint32_t shard, uint64_t ino)
{
    struct queue_item i = {.due_us = gc_old_version_due(k, shard), .kind = QUEUE_REMOVED, .generation = ino};
    gc_queue(k, shard, &i);
    return i.due_us;
}

static void gc_unqueue(struct kv *k, uint32_t shard, struct queue_item i)
{
    row_delete(k, row_queue(shard, &i));
    dead_ranges_unqueued(&k->dead, shard, &i);
}

void gc_unqueue_removed(struct kv *k, uint32_t shard, const struct meta *m, uint64_t due_us)
{
    gc_unqueue(k, shard, (struct queue_item){.due_us = due_us, .kind = QUEUE_REMOVED, .generation = m->attr.ino});
    for (const struct shared *s = m->shared; s < m->shared + m->n_shared; s++)
        gc_unqueue(k, shard, shared_item(m, s, due_us));
    if (m->high)
        gc_unqueue(k, shard, own_item(m, due_us));
}

void gc_queue_pin_session(struct kv *k, uint32_t shard, uint64_t due_us, uint64_t client)
{
    gc_queue(k, shard, &(struct queue_item){.due_us = due_us, .kind = QUEUE_PIN_SESSION, .generation = client});
}

/* Lists the rows from `revision` down that a whole row replaces. They are mostly still in memory now; when they are
 * due, they would have to be found on the disk, among the deletions of earlier ones. The list ends at the previous
 * whole row, because an earlier queue row covers the rest. */
static void list_replaced(struct kv *k, uint32_t shard, const struct data_id *by, uint64_t revision, struct buf *list)
{
    struct rowkey from = row_data(shard, by->generation, by->chunk, revision),
                  to = row_data(shard, by->generation, (uint64_t)by->chunk + 1, UINT64_MAX);
    struct scan s;
    struct data_id id;
    bool whole = false;
    scan_open_unresolved(&s, &k->rows, rowkey_bytes(&from), rowkey_bytes(&to), COLD_ROWS_MAX);
    while (!whole && list->len <= QUEUE_LIST_BYTES_MAX && scan_next(&s) && row_data_id(s.key, &id)) {
        whole = data_is_whole(row_summary_of(s.key, s.value).head);
        buf_put_le64(list, data_id_pack(id.revision, id.slice));
    }
    scan_close(&s);
}

static struct queue_item chunk_item(struct kv *k, uint32_t shard, const struct data_id *by)
{
    return (struct queue_item){.due_us = gc_old_version_due(k, shard),
                               .kind = QUEUE_CHUNK,
                               .generation = by->generation,
                               .chunk = by->chunk,
                               .revision = by->revision};
}

/* An empty list stands for all older rows. Only a whole row replaces too many. */
static void queue_listed(struct kv *k, uint32_t shard, const struct queue_item *i, struct buf *list)
{
    gc_queue_row(k, shard, i, list->len > QUEUE_LIST_BYTES_MAX ? BYTES_EMPTY : buf_bytes(list));
    buf_release(list);
}

void gc_queue_chunk(struct kv *k, uint32_t shard, uint64_t generation, uint32_t chunk, uint64_t revision)
{
    const struct data_id by = {generation, revision, chunk};
    struct queue_item i = chunk_item(k, shard, &by);
    struct buf list = {0};
    if (k->format >= FORMAT_UNREAD)
        list_replaced(k, shard, &by, revision - 1, &list);
    queue_listed(k, shard, &i, &list);
}

void gc_queue_hidden(struct kv *k, uint32_t shard, const struct data_id *by, struct bytes rows,
                     uint64_t unlisted_revision)
{
    struct buf list = {0};
    buf_put(&list, rows);
    if (unlisted_revision)
        list_replaced(k, shard, by, unlisted_revision, &list);
    if (!list.len) {
        buf_release(&list);
        return;
    }
    struct queue_item i = chunk_item(k, shard, by);
    struct rowkey key = row_queue(shard, &i);
    buf_put(&list, overlay_peek(&k->rows, rowkey_bytes(&key))); /* From this command's earlier write to the chunk. */
    queue_listed(k, shard, &i, &list);
}

void gc_queue_cut(struct kv *k, uint32_t shard, uint64_t generation, uint32_t chunk, uint32_t end_chunk,
                  uint64_t revision)
{
    uint32_t end = htole32(end_chunk);
    gc_queue_row(k, shard,
                 &(struct queue_item){.due_us = gc_old_version_due(k, shard),
                                      .kind = QUEUE_CUT,
                                      .generation = generation,
                                      .chunk = chunk,
                                      .revision = revision},
                 bytes_of(&end, end_chunk ? sizeof(end) : 0));
}

void gc_queue_range(struct kv *k, uint32_t shard, const struct meta *m, uint32_t from, uint32_t to, uint64_t revision)
{
    uint8_t value[QUEUE_RANGE_BYTES] = {[sizeof(uint32_t)] = 1};
    struct queue_item i = {.kind = QUEUE_CUT, .generation = m->generation, .chunk = from, .revision = revision};
    if (from >= MIN(to, m->high)) /* Tallies record only the rows below `high`. */
        return;
    i.due_us = gc_old_version_due(k, shard);
    le_write(value, MIN(to, m->high), sizeof(uint32_t));
    gc_queue_new(k, shard, &i, bytes_of(value, sizeof(value)));
}

void gc_queue_replaced(struct kv *k, uint32_t shard, const struct data_id *row, uint64_t revision)
{
    uint64_t list = htole64(row->revision);
    struct queue_item i = chunk_item(k, shard, &(struct data_id){row->generation, revision, row->chunk});
    gc_queue_row(k, shard, &i, bytes_of(&list, sizeof(list)));
}

void gc_queue_upload(struct kv *k, uint32_t shard, uint64_t due_us, uint64_t generation)
{
    gc_queue(k, shard, &(struct queue_item){.due_us = due_us, .kind = QUEUE_UPLOAD, .generation = generation});
}

void gc_queue_history(struct kv *k, uint32_t shard, struct bytes key, uint64_t version)
{
    gc_queue(k, shard,
             &(struct queue_item){
                 .due_us = gc_old_version_due(k, shard), .kind = QUEUE_HISTORY, .generation = version, .key = key});
}

void gc_queue_moved(struct kv *k, uint32_t shard, uint64_t ino)
{
    gc_queue(k, shard,
             &(struct queue_item){.due_us = kv_shard_time(k, &k->shards[shard]) + MOVED_KEPT_US,
                                  .kind = QUEUE_MOVED,
                                  .generation = ino});
}

void gc_queue_backfill(struct kv *k, uint32_t shard, struct bytes after)
{
    gc_queue(k, shard,
             &(struct queue_item){.due_us = kv_shard_time(k, &k->shards[shard]), .kind = QUEUE_BACKFILL, .key = after});
}

bool gc_has_backfill(struct kv *k, uint32_t shard)
{
    const struct shard *s = &k->shards[shard];
    uint64_t now_us = kv_shard_time(k, s);
    struct rowkey from = row_queue_at(shard, MIN(s->due_us, now_us)), to = row_queue_at(shard, now_us + 1);
    struct queue_item i;
    struct scan due;
    bool found = false;
    for (scan_open(&due, &k->rows, rowkey_bytes(&from), rowkey_bytes(&to)); !found && scan_next(&due);)
        found = row_queue_item(due.key, &i) && i.kind == QUEUE_BACKFILL;
    scan_close(&due);
    return found;
}

void gc_queue_with(struct kv *k, uint32_t shard, struct queue_item i, struct bytes value)
{
    i.due_us = MAX(i.due_us, kv_shard_time(k, &k->shards[shard]));
    gc_queue_new(k, shard, &i, value);
}

void gc_queue_unpark(struct kv *k, uint32_t shard, uint64_t generation, struct bytes from)
{
    gc_queue_with(k, shard, (struct queue_item){.kind = QUEUE_UNPARK, .generation = generation, .key = from},
                  BYTES_EMPTY);
}

void gc_queue_release(struct kv *k, uint32_t shard, uint64_t id, struct bytes from)
{
    struct bytes key = bytes_first(from, MIN(from.len, KEY_BYTES_MAX)); /* A prefix sorts before the item. */
    gc_queue_with(k, shard, (struct queue_item){.kind = QUEUE_RELEASE, .generation = id, .key = key}, BYTES_EMPTY);
}
