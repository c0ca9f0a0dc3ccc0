/* The controller's rows for snapshots. A cluster that has never had a snapshot or a schedule has none.
 *
 *   "n" be64 id    a complete snapshot (snapshot_list.c)
 *   "p"            last id, time of the last scheduled snapshot, the schedule's failure, its rules, and, if one is
 *                  pending: client, seq, the snapshot */
#include "base/array.h"
#include "ctrl/snapshot/list.h"
#include "ctrl/snapshot/machine.h"
#include "ctrl/snapshot/schedule.h"
#include "ctrl/state.h"

static struct bytes snapshot_key(uint64_t id, uint8_t room[static 9])
{
    room[0] = ROW_SNAPSHOT;
    memcpy(room + 1, &(uint64_t){htobe64(id)}, 8);
    return bytes_of(room, 9);
}

void ctrl_rows_put_snapshot(struct ctrl *c, const struct fs_snapshot *s)
{
    uint8_t room[9];
    struct buf value = {0};
    fs_snapshot_put(&value, s);
    ctrl_batch_put(&c->batch, snapshot_key(s->id, room), buf_bytes(&value));
    buf_release(&value);
}

void ctrl_rows_delete_snapshot(struct ctrl *c, uint64_t id)
{
    uint8_t room[9];
    ctrl_batch_delete(&c->batch, snapshot_key(id, room));
}

void ctrl_rows_load_snapshot(struct ctrl *c, struct reader *key, struct reader *value)
{
    struct fs_snapshots *all = &c->snapshots;
    struct fs_snapshot s;
    fs_snapshot_read(value, &s);
    if (s.id != read_be64(key) || s.id > all->last_id || all->n + (all->pending.id != 0) == FS_SNAPSHOT_COUNT_MAX) {
        value->ok = false;
        return;
    }
    all->complete = array_insert(all->complete, &all->n, sizeof(s), all->n);
    all->complete[all->n - 1] = s;
}

void ctrl_rows_put_snapshot_state(struct ctrl *c)
{
    const struct fs_snapshots *all = &c->snapshots;
    struct buf value = {0};
    buf_put_le64(&value, all->last_id);
    buf_put_le64(&value, all->scheduled_s);
    buf_put_u8(&value, (uint8_t)strlen(all->schedule_failure));
    buf_put(&value, bytes_str(all->schedule_failure));
    buf_put_u8(&value, (uint8_t)all->schedule.n);
    for (unsigned i = 0; i < all->schedule.n; i++) {
        buf_put_le32(&value, all->schedule.rules[i].period_s);
        buf_put_le32(&value, all->schedule.rules[i].keep);
    }
    if (all->pending.id) {
        buf_put_le64(&value, all->pending_client);
        buf_put_le64(&value, all->pending_seq);
        fs_snapshot_put(&value, &all->pending);
    }
    ctrl_batch_put(&c->batch, bytes_of(&(uint8_t){ROW_SNAPSHOT_STATE}, 1), buf_bytes(&value));
    buf_release(&value);
}

static void read_schedule(struct reader *r, struct fs_schedule *s)
{
    unsigned n = read_u8(r);
    struct buf why = {0};
    for (s->n = 0; s->n < MIN(n, FS_SCHEDULE_RULES_MAX); s->n++) {
        s->rules[s->n].period_s = read_le32(r);
        s->rules[s->n].keep = read_le32(r);
    }
    r->ok &= s->n == n && !fs_schedule_check(s, &why);
    buf_release(&why);
}

void ctrl_rows_load_snapshot_state(struct ctrl *c, struct reader *key, struct reader *value)
{
    struct fs_snapshots *all = &c->snapshots;
    all->last_id = read_le64(value);
    all->scheduled_s = read_le64(value);
    struct bytes failure = read_bytes(value, read_u8(value));
    value->ok &= failure.len < sizeof(all->schedule_failure);
    if (value->ok && failure.len)
        memcpy(all->schedule_failure, failure.data, failure.len);
    read_schedule(value, &all->schedule);
    if (!value->rest.len)
        return;
    all->pending_client = read_le64(value);
    all->pending_seq = read_le64(value);
    fs_snapshot_read(value, &all->pending);
    value->ok &= all->pending.id == all->last_id;
}
