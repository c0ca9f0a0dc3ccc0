/* struct kv_request, as it travels and as it is logged. Its small numbers go two to a word: it is the message that
 * there is most of. */
#include "wire/fields.h"

#include <endian.h>

static bool any_set(const uint64_t *numbers, unsigned n)
{
    uint64_t bits = 0;
    for (unsigned i = 0; i < n; i++)
        bits |= numbers[i];
    return bits != 0;
}

void put_tail(struct body_out *o, const uint64_t *numbers, unsigned n)
{
    if (!any_set(numbers, n))
        return;
    for (unsigned i = 0; i < n; i++) {
        uint64_t le = htole64(numbers[i]);
        put_bulk(o, bytes_of(&le, sizeof(le)));
    }
}

void take_tail(struct body_in *in, bool announced, uint64_t *ret_numbers, unsigned n)
{
    bool present = in->ok && announced;
    for (unsigned i = 0; i < n; i++)
        ret_numbers[i] = present ? read_le64(&in->bulk) : 0;
    in_refuse(in, present && (!in->bulk.ok || !any_set(ret_numbers, n)));
}

/* ---- which field a number of the image holds ---- */

/* The image has fewer numbers than a request has fields, so the operation and its flags select the fields. A number that an operation does not use still
 * has a field, so that a request is encoded again exactly as it came. */
struct slots {
    uint64_t *client, *seq, *floor, *born, *version, *offset, *length, *atime, *last;
};

static bool has_hint(enum kv_op op) { return op == KV_RENAME || op == KV_SETTLE; }
static bool has_source(enum kv_op op) { return op == KV_RENAME_TARGET || op == KV_RELEASE; }

/* PUT and SETATTR may set the atime, so their KV_IF_INO uses `length`. */
static bool ino_is_in_length(const struct kv_request *q) { return q->flags & KV_IF_INO && (q->op == KV_PUT || q->op == KV_SETATTR); }

static struct slots slots_of(struct kv_request *q)
{
    struct slots s = {&q->client, &q->seq, &q->floor, &q->born_us, &q->version, &q->offset, &q->length, (uint64_t *)&q->atime_ns,
                      q->op == KV_RENAME_TARGET && q->large ? &q->target.skipped : &q->root_changes};
    if (q->op == KV_GET || q->op == KV_LIST || q->op == KV_STAT)
        s.last = &q->batch_files;
    if (q->flags & KV_AS_INO)
        s.length = &q->new_ino;
    else if (kv_allocates(q))
        s.length = &q->span.to;
    else if (q->op == KV_PATCH || q->op == KV_UPLOAD_WRITE)
        s.length = &q->new_size;
    if (q->flags & KV_IF_INO)
        *(ino_is_in_length(q) ? &s.length : &s.atime) = &q->ino;
    if (kv_op_between_shards(q->op)) {
        s.seq = &q->intent.number;
        s.floor = &q->intent.floor;
        s.version = q->op == KV_RELEASE ? &q->intent.redirect : &q->intent.outcome;
    }
    if (has_source(q->op))
        s.client = &q->intent.source;
    if (kv_allocates(q))
        s.offset = &q->span.from;
    if (kv_clones_prefix(q))
        s.offset = &q->new_size;
    if (has_hint(q->op))
        s.offset = &q->key2_hint.shard;
    if (q->op == KV_UPLOAD_WRITE || q->op == KV_UPLOAD_DROP) {
        s.version = &q->upload.id;
    } else if (q->op == KV_LOCK_RENEW) {
        s.version = &q->reports_hash;
    } else if (q->op == KV_NUMBERS) {
        s.length = &q->n_numbers;
    } else if (q->op == KV_LIST) {
        s.offset = &q->list.path_dirs;
        s.length = &q->list.names_max;
    } else if (q->op == KV_RENAME_TARGET) {
        s.version = q->n_ranges ? &q->target.ino : s.version;
        s.born = &q->target.client;
        s.offset = &q->target.type;
        s.length = &q->target.size;
    }
    return s;
}

/* A PUT with KV_UPLOADED or KV_CLONE carries that struct in place of data. Returns its number of fields, or 0. */
static unsigned data_fields(struct kv_request *q, uint64_t *ret_fields[4])
{
    bool upload = q->flags & KV_UPLOADED;
    if (q->op != KV_PUT || !(q->flags & (KV_UPLOADED | KV_CLONE)))
        return 0;
    ret_fields[0] = upload ? &q->upload.id : &q->clone.ino;
    ret_fields[1] = upload ? &q->upload.pieces : &q->clone.version;
    ret_fields[2] = &q->upload.length;
    ret_fields[3] = &q->upload.hash;
    return upload ? 4 : 2;
}

static struct bytes data_encode(const struct kv_request *q, uint64_t room[4])
{
    uint64_t *fields[4];
    unsigned n = q->data.len ? 0 : data_fields((struct kv_request *)q, fields);
    for (unsigned i = 0; i < n; i++)
        room[i] = htole64(*fields[i]);
    return n ? bytes_of(room, n * sizeof(*room)) : q->data;
}

/* Data of another length stays, and kv_request_check refuses it. */
static void data_decode(struct body_in *in, struct kv_request *q)
{
    uint64_t *fields[4];
    unsigned n = data_fields(q, fields);
    struct reader r = reader_of(q->data);
    in_refuse(in, n && !q->data.len);
    if (q->data.len != n * sizeof(uint64_t))
        return;
    for (unsigned i = 0; i < n; i++)
        *fields[i] = read_le64(&r);
    q->data = r.rest;
}

/* ---- the request ---- */

static bool has_tail(const struct kv_request *q)
{
    return q->within || q->target.version || q->target.base || *slots_of((struct kv_request *)q).last;
}

size_t kv_request_bulk_bytes(const struct kv_request *q)
{
    uint64_t room[4];
    return q->key.len + q->key2.len + data_encode(q, room).len + (has_tail(q) ? KV_REQUEST_TAIL_BYTES : 0) +
           (q->fs_snapshot ? sizeof(q->fs_snapshot) : 0) + (q->max_bytes ? sizeof(q->max_bytes) : 0) +
           (q->local.token ? 2 * sizeof(uint64_t) : 0) + (q->local.version ? sizeof(q->local.version) : 0) +
           (q->opened.wall_ns ? sizeof(q->opened) : 0) + (q->hold ? sizeof(q->hold) : 0) +
           (q->parent_ns ? sizeof(q->parent_ns) : 0) + (q->target.origin ? sizeof(q->target.origin) : 0) +
           (q->fence.len ? sizeof(uint32_t) + q->fence.len : 0) + (q->lease.len ? sizeof(uint32_t) + q->lease.len : 0);
}

void put_trailer(struct body_out *o, struct bytes trailer)
{
    if (!trailer.len)
        return;
    put_bulk(o, bytes_of(&(uint32_t){htole32((uint32_t)trailer.len)}, sizeof(uint32_t)));
    put_bulk(o, trailer);
}

struct bytes take_trailer(struct body_in *in, bool announced, uint32_t bytes_max)
{
    if (!announced)
        return BYTES_EMPTY;
    uint32_t len = read_le32(&in->bulk);
    in_refuse(in, len == 0);
    return take_bulk(in, len, bytes_max);
}

static void put_ranges(struct body_out *o, const struct kv_request *q, unsigned table)
{
    for (unsigned i = 0; i < q->n_ranges; i++)
        put_row(o, table, (uint64_t[]){q->ranges[i].offset, q->ranges[i].len});
}

void put_kv_request(struct body_out *o, const struct kv_request *q, unsigned table)
{
    ASSERT(q->key.len <= KEY_BYTES_MAX && q->key2.len <= KEY_BYTES_MAX && q->data.len <= DATA_BYTES_MAX);
    uint64_t room[4];
    const struct slots s = slots_of((struct kv_request *)q);
    const struct bytes data = data_encode(q, room);
    put_number(o, *s.client + has_source(q->op)); /* A shard travels as its number plus one. */
    put_number(o, *s.seq);
    put_number(o, *s.floor);
    put_number(o, *s.born);
    put_pair(o, q->shard, q->op | (has_tail(q) ? HAS_TAIL : 0) | (q->fence.len ? HAS_FENCE : 0) | (q->lease.len ? HAS_LEASE : 0) |
                              (q->fs_snapshot ? HAS_SNAPSHOT : 0) | (q->large ? IS_LARGE : 0) | (q->max_bytes ? HAS_LIMIT : 0) |
                              (q->acls ? KNOWS_ACLS : 0) | (q->local.token ? IS_LOCAL : 0) |
                              (q->local.version ? NAMES_VERSION : 0) | (q->omits_zeros ? OMITS_ZEROS : 0) |
                              (q->asks_margin ? HAS_MARGIN : 0) | (q->acknowledged ? IS_ACKNOWLEDGED : 0) |
                              (q->opened.wall_ns ? HAS_OPENED : 0) | (q->hold ? HAS_HOLD : 0) |
                              (q->parent_ns ? HAS_PARENT_TIME : 0) | (q->target.origin ? HAS_ORIGIN : 0) |
                              (q->follows ? KNOWS_ORIGINS : 0));
    put_pair(o, q->flags, q->set);
    put_pair(o, (uint32_t)q->key.len, (uint32_t)q->key2.len);
    put_pair(o, (uint32_t)data.len, q->mode | q->umask << ABOVE_MODE_SHIFT);
    put_pair(o, q->uid, q->gid);
    put_number(o, *s.version);
    put_number(o, *s.offset + (has_hint(q->op) && q->key2_hint.known));
    put_number(o, *s.length);
    put_number(o, *s.atime);
    put_number(o, (uint64_t)q->mtime_ns);
    put_number(o, (uint64_t)q->now_ns);
    put_bulk(o, q->key);
    put_bulk(o, q->key2);
    put_bulk(o, data);
    put_tail(o, (uint64_t[]){q->within, q->target.version, q->target.base, *s.last}, KV_REQUEST_TAIL_BYTES / 8);
    ASSERT(q->fence.len <= FENCE_BYTES_MAX && q->lease.len <= LEASE_REQUEST_BYTES_MAX);
    put_trailer(o, q->fence);
    put_trailer(o, q->lease);
    put_tail(o, &q->fs_snapshot, 1);
    put_tail(o, &q->max_bytes, 1);
    if (q->local.token)
        put_tail(o, (uint64_t[]){q->local.token, q->local.batch}, 2);
    put_tail(o, &q->local.version, 1);
    if (q->opened.wall_ns)
        put_tail(o, (uint64_t[]){q->opened.shard, q->opened.time_us, q->opened.wall_ns}, 3);
    put_tail(o, &q->hold, 1);
    put_tail(o, (const uint64_t *)&q->parent_ns, 1);
    put_tail(o, &q->target.origin, 1);
    put_ranges(o, q, table);
}

static enum kv_op in_op(struct body_in *in, uint32_t op)
{
    in_refuse(in, !kv_op_known(op));
    return in->ok ? (enum kv_op)op : 0;
}

static void take_ranges(struct body_in *in, struct kv_request *q, unsigned table)
{
    struct kv_range *ranges = take_array(in, in->rows[table], sizeof(*ranges));
    if (!ranges)
        return;
    for (unsigned i = 0; i < in->rows[table]; i++) {
        const uint64_t *row = take_row(in, table);
        ranges[i] = (struct kv_range){.offset = row[0], .len = in_u32(in, row[1])};
    }
    q->ranges = ranges;
    q->n_ranges = in->rows[table];
}

static void take_local_read(struct body_in *in, struct kv_local_read *ret_l)
{
    uint64_t numbers[2];
    take_tail(in, true, numbers, ARRAY_LEN(numbers));
    in_refuse(in, !numbers[0]);
    *ret_l = (struct kv_local_read){.token = numbers[0], .batch = numbers[1]};
}

static void take_opened(struct body_in *in, struct kv_opened *ret_o)
{
    uint64_t numbers[3];
    take_tail(in, true, numbers, ARRAY_LEN(numbers));
    in_refuse(in, !numbers[2]);
    *ret_o = (struct kv_opened){.shard = numbers[0], .time_us = numbers[1], .wall_ns = numbers[2]};
}

void take_kv_request(struct body_in *in, struct kv_request *q, unsigned table)
{
    uint32_t op, key_len, key2_len, data_len;
    uint64_t client = take_number(in), seq = take_number(in), floor = take_number(in), born = take_number(in);
    *q = (struct kv_request){0};
    take_pair(in, &q->shard, &op);
    q->op = in_op(in, op & ~(HAS_TAIL | HAS_FENCE | HAS_LEASE | HAS_SNAPSHOT | IS_LARGE | HAS_LIMIT | KNOWS_ACLS |
                             IS_LOCAL | HAS_MARGIN | IS_ACKNOWLEDGED | NAMES_VERSION | OMITS_ZEROS | HAS_OPENED |
                             HAS_HOLD | HAS_PARENT_TIME | HAS_ORIGIN | KNOWS_ORIGINS));
    q->large = op & IS_LARGE;
    q->acls = op & KNOWS_ACLS;
    q->follows = op & KNOWS_ORIGINS;
    q->asks_margin = op & HAS_MARGIN;
    q->acknowledged = op & IS_ACKNOWLEDGED;
    q->omits_zeros = op & OMITS_ZEROS;
    take_pair(in, &q->flags, &q->set);
    take_pair(in, &key_len, &key2_len);
    take_pair(in, &data_len, &q->mode);
    q->umask = q->acls ? q->mode >> ABOVE_MODE_SHIFT : 0;
    q->mode -= q->umask << ABOVE_MODE_SHIFT;
    take_pair(in, &q->uid, &q->gid);
    uint64_t version = take_number(in), offset = take_number(in), length = take_number(in), atime = take_number(in);
    q->mtime_ns = (int64_t)take_number(in);
    q->now_ns = (int64_t)take_number(in);
    q->key = take_bulk(in, key_len, KEY_BYTES_MAX);
    q->key2 = take_bulk(in, key2_len, KEY_BYTES_MAX);
    q->data = take_bulk(in, data_len, DATA_BYTES_MAX);
    uint64_t tail[KV_REQUEST_TAIL_BYTES / 8];
    take_tail(in, op & HAS_TAIL, tail, ARRAY_LEN(tail));
    q->within = tail[0];
    q->target.version = tail[1];
    q->target.base = tail[2];
    q->fence = take_trailer(in, op & HAS_FENCE, FENCE_BYTES_MAX);
    q->lease = take_trailer(in, op & HAS_LEASE, LEASE_REQUEST_BYTES_MAX);
    take_tail(in, op & HAS_SNAPSHOT, &q->fs_snapshot, 1);
    take_tail(in, op & HAS_LIMIT, &q->max_bytes, 1);
    if (op & IS_LOCAL)
        take_local_read(in, &q->local);
    take_tail(in, op & NAMES_VERSION, &q->local.version, 1);
    if (op & HAS_OPENED)
        take_opened(in, &q->opened);
    take_tail(in, op & HAS_HOLD, &q->hold, 1);
    take_tail(in, op & HAS_PARENT_TIME, (uint64_t *)&q->parent_ns, 1);
    take_tail(in, op & HAS_ORIGIN, &q->target.origin, 1);
    take_ranges(in, q, table);
    data_decode(in, q);

    const struct slots s = slots_of(q);
    q->key2_hint.known = has_hint(q->op) && offset;
    *s.client = client - has_source(q->op);
    *s.seq = seq;
    *s.floor = floor;
    *s.born = born;
    *s.version = version;
    *s.offset = offset - q->key2_hint.known;
    *s.length = length;
    *s.atime = atime;
    *s.last = tail[3];
    if (ino_is_in_length(q) && q->flags & KV_AS_INO)
        q->new_ino = q->ino;
}
