/* FS_SNAPSHOT and its reply. The fields for the snapshots of one volume end the bulk, and HAS_TAIL announces them. */
#include "ctrl/snapshot/list.h"
#include "wire/codec.h"
#include "wire/fields.h"

#define SHARD_BITS_BYTES_MAX (NSHARDS_MAX / 8)

static void request_rows(const struct msg *m, unsigned ret_rows[SHAPE_TABLES_MAX])
{
    ret_rows[0] = m->fs_snapshot.n_kept;
}

static void request_encode(const struct msg *m, struct body_out *o)
{
    const struct msg_fs_snapshot *q = &m->fs_snapshot;
    put_number(o, q->gid);
    put_number(o, q->incarnation);
    const uint64_t tail[] = {q->cover, q->shard};
    put_number(o, q->step | (q->cover || q->shard ? HAS_TAIL : 0));
    put_tail(o, tail, ARRAY_LEN(tail));
    put_number(o, q->id);
    put_number(o, q->pause_us);
    for (unsigned i = 0; i < q->n_kept; i++)
        put_row(o, 0, &q->kept[i]);
}

static void request_decode(struct body_in *in, struct msg *m)
{
    struct msg_fs_snapshot *q = &m->fs_snapshot;
    q->gid = take_number(in);
    q->incarnation = take_number(in);
    uint64_t step = take_number(in), tail[2];
    q->step = in_range(in, step & ~(uint64_t)HAS_TAIL, FS_SNAPSHOT_PROBE, FS_SNAPSHOT_DRAIN);
    take_tail(in, step & HAS_TAIL, tail, ARRAY_LEN(tail));
    q->cover = in_range(in, tail[0], KV_COVER_ALL, KV_COVER_SCHEDULED);
    q->shard = in_u32(in, tail[1]);
    q->id = take_number(in);
    q->pause_us = take_number(in);
    uint64_t *kept = take_array(in, in->rows[0], sizeof(*kept));
    q->n_kept = kept ? in->rows[0] : 0;
    for (unsigned i = 0; kept && i < q->n_kept; i++)
        kept[i] = take_row(in, 0)[0];
    q->kept = kept;
}

const struct codec codec_fs_snapshot = {
    .name = "FS_SNAPSHOT",
    .struct_bytes = sizeof(struct msg_fs_snapshot),
    .shape = {.numbers = 5, .n_tables = 1, .tables = {{.columns = 1, .rows_max = FS_SNAPSHOT_COUNT_MAX}}},
    .bulk_max = 2 * sizeof(uint64_t),
    .rows = request_rows,
    .encode = request_encode,
    .decode = request_decode,
};

static void reply_rows(const struct msg *m, unsigned ret_rows[SHAPE_TABLES_MAX])
{
    ret_rows[0] = m->fs_snapshot_reply.n_usage;
}

static void reply_encode(const struct msg *m, struct body_out *o)
{
    const struct msg_fs_snapshot_reply *a = &m->fs_snapshot_reply;
    put_number(o, a->err);
    put_text(o, a->leader_addr);
    put_bytes(o, a->shards);
    put_number(o, a->dropping | (a->shard_notes.len ? HAS_TAIL : 0));
    put_tail(o, &(uint64_t){a->shard_notes.len}, 1);
    put_bulk(o, a->shard_notes);
    for (unsigned i = 0; i < a->n_usage; i++)
        put_row(o, 0, (uint64_t[]){a->usage[i].id, a->usage[i].held_bytes});
}

static void reply_decode(struct body_in *in, struct msg *m)
{
    struct msg_fs_snapshot_reply *a = &m->fs_snapshot_reply;
    a->err = take_err(in);
    take_text(in, a->leader_addr, sizeof(a->leader_addr));
    a->shards = take_bytes(in, SHARD_BITS_BYTES_MAX);
    uint64_t dropping = take_number(in), notes_bytes;
    a->dropping = in_bool(in, dropping & ~(uint64_t)HAS_TAIL);
    take_tail(in, dropping & HAS_TAIL, &notes_bytes, 1);
    a->shard_notes = take_bulk(in, notes_bytes, FS_SHARD_NOTES_BYTES_MAX);
    struct fs_snapshot_usage *usage = take_array(in, in->rows[0], sizeof(*usage));
    a->n_usage = usage ? in->rows[0] : 0;
    for (unsigned i = 0; usage && i < a->n_usage; i++) {
        const uint64_t *row = take_row(in, 0);
        usage[i] = (struct fs_snapshot_usage){row[0], row[1]};
    }
    a->usage = usage;
}

const struct codec codec_fs_snapshot_reply = {
    .name = "FS_SNAPSHOT_REPLY",
    .struct_bytes = sizeof(struct msg_fs_snapshot_reply),
    .shape = {.numbers = 4, .n_tables = 1, .tables = {{.columns = 2, .rows_max = FS_SNAPSHOT_COUNT_MAX}}},
    .bulk_max = ADDR_BYTES_MAX + SHARD_BITS_BYTES_MAX + sizeof(uint64_t) + FS_SHARD_NOTES_BYTES_MAX,
    .rows = reply_rows,
    .encode = reply_encode,
    .decode = reply_decode,
};
