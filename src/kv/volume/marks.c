/* The rollback markers of a shard. A marker is a row of its own, next to the limit rows. So a shard can list its
 * markers, and a user's extended attributes cannot crowd one out. Snapshots keep only the flag SECURITY_ROLLBACK. */
#include "base/near_limit.h"
#include "base/removed_volume.h"
#include "kv/usage/usage.h"
#include "kv/volume/owners.h"

struct bytes volume_mark_read(struct kv *k, uint32_t shard, uint64_t dir)
{
    bool found = dir && k->shards[shard].has_marks && row_get(k, row_usage(shard, USAGE_MARK, dir));
    return found ? buf_bytes(&k->row) : BYTES_EMPTY;
}

/* Records that the directory's rollback ends now, for rolled_back_guard(). */
static void note_end(struct op *o, uint64_t dir)
{
    struct rowkey key = row_usage(o->q->shard, USAGE_ROLLED_BACK, dir);
    struct buf row = {.data = row_put(o->k, key, ROLLED_BACK_ROW_BYTES), .cap = ROLLED_BACK_ROW_BYTES};
    o->shard->rolled_back_us = MAX(kv_shard_time(o->k, o->shard), 1);
    buf_put_le64(&row, o->shard->rolled_back_us);
    buf_put_le64(&row, (uint64_t)o->q->now_ns);
}

enum rgkv_err volume_mark_change(struct op *o)
{
    struct bytes mark = o->q->data;
    struct meta dir;
    if (o->q->ino != o->q->within || !op_find_file(o, &dir))
        return RGKV_INVALID;
    dir.attr.security = (dir.attr.security & ~SECURITY_ROLLBACK) | (mark.len ? SECURITY_ROLLBACK : 0);
    dir.attr.version = o->revision;
    op_store(o, o->at.key, &dir);
    struct rowkey key = row_usage(o->q->shard, USAGE_MARK, dir.attr.ino);
    if (mark.len)
        memcpy(row_put(o->k, key, mark.len), mark.data, mark.len);
    else
        row_delete(o->k, key);
    if (!mark.len && o->k->format >= FORMAT_HISTORIES)
        note_end(o, dir.attr.ino);
    o->shard->has_marks |= mark.len != 0;
    return RGKV_OK;
}

/* A scan that must not wait for the disk can return a deleted row, so the marker is looked up again. */
static bool is_unfinished(struct kv *k, uint32_t shard, uint64_t dir, struct unfinished_rollback *ret_u)
{
    uint8_t room[KEY_BYTES_MAX];
    struct op o = {.k = k, .rows = &k->rows, .q = &(struct kv_request){.shard = shard}};
    const struct lock_session *s = volume_session(k, shard, dir);
    struct rollback_mark mark;
    if (!rollback_mark_parse(volume_mark_read(k, shard, dir), &mark))
        return false;
    struct bytes name = dentry_of_ino(&o, dir, room);
    if (!name.len || name.len >= sizeof ret_u->volume || bytes_starts(name, bytes_str(REMOVED_PREFIX)))
        return false;
    *ret_u = (struct unfinished_rollback){.shard = shard, .token = s && !s->volume.taking ? s->token : 0};
    memcpy(ret_u->volume, name.data, name.len);
    memcpy(ret_u->snapshot, mark.source.name, sizeof ret_u->snapshot);
    return true;
}

void volume_marks_find_unfinished(struct kv *k, struct unfinished_rollbacks *list)
{
    for (uint32_t shard = 0; shard < k->nshards; shard++) {
        if (!k->shards[shard].has_marks || kv_serving(&k->shards[shard]))
            continue;
        struct rowkey from = row_usage_kind(shard, USAGE_MARK), to = rowkey_end(from);
        struct scan rows;
        scan_open(&rows, &k->rows, rowkey_bytes(&from), rowkey_bytes(&to));
        while (list->n < ARRAY_LEN(list->all) && scan_next(&rows)) {
            struct reader dir = reader_of(bytes_from(rows.key, USAGE_KEY_HEAD_BYTES));
            list->n += is_unfinished(k, shard, read_be64(&dir), &list->all[list->n]);
        }
        scan_close(&rows);
    }
}
