/* Payloads of log entries:
 *
 *     0  u8 version (1)   1  u8 family   2  u16 0   4  u32 image bytes   8  tpl image, then bulk to the end
 *
 * A family is a shape: clients' requests, the other commands of a group, KV_LEASE_HOLDER, KV_SILENCES, commands with only an id, a KV_BARRIER with a cover, the commands of the controller. Members that a
 * command's kind does not use are not carried. There is no checksum here: the log and the frame have theirs. */
#include "wire/fields.h"

#define PAYLOAD_VERSION 1
#define PAYLOAD_HEADER_BYTES 8u

enum family { FAMILY_KV_REQUEST = 1, FAMILY_KV_SHARD, FAMILY_CTRL, FAMILY_KV_HOLDER, FAMILY_KV_ID, FAMILY_KV_SILENCES,
              FAMILY_KV_BARRIER };
enum { TABLE_RANGES };

static const struct shape shape_kv_request = {
    .numbers = 1 + KV_REQUEST_NUMBERS, .n_tables = 1, .tables = {[TABLE_RANGES] = KV_RANGES_TABLE}};
static const struct shape shape_kv_shard = {.numbers = 13};
static const struct shape shape_kv_holder = {.numbers = 4};
static const struct shape shape_kv_id = {.numbers = 3};
static const struct shape shape_kv_silences = {.numbers = 2};
static const struct shape shape_kv_barrier = {.numbers = 4};
static const struct shape shape_ctrl = {.numbers = CTRL_COMMAND_NUMBERS, .n_tables = 3, .tables = {CTRL_COMMAND_TABLES}};

/* ---- the frame of a payload ---- */

/* A payload is written where it stays: the blob is made at its final size, and `buf` is lent its memory, which therefore
 * must never grow (ASSERTed at the end). */
struct payload_out {
    struct blob *blob;
    struct buf buf;
    struct body_out body;
};

static void payload_begin(struct payload_out *p, enum family family, const struct shape *s, const unsigned rows[], size_t bulk_bytes)
{
    size_t image_bytes = shape_bytes(s, rows), bytes = PAYLOAD_HEADER_BYTES + image_bytes + bulk_bytes;
    ASSERT(bytes <= ENTRY_BYTES_MAX);
    p->blob = blob_alloc(bytes);
    p->buf = (struct buf){.data = p->blob->data, .cap = bytes};
    buf_put_u8(&p->buf, PAYLOAD_VERSION);
    buf_put_u8(&p->buf, (uint8_t)family);
    buf_put_le16(&p->buf, 0);
    buf_put_le32(&p->buf, (uint32_t)image_bytes);
    body_out_begin(&p->body, s, rows, &p->buf);
}

static struct blob *payload_end(struct payload_out *p)
{
    body_out_end(&p->body);
    ASSERT(p->buf.data == p->blob->data && p->buf.len == p->blob->len);
    return p->blob;
}

static bool payload_open(struct bytes payload, enum family *ret_family, struct bytes *ret_image, struct bytes *ret_bulk)
{
    struct reader r = reader_of(payload);
    uint8_t version = read_u8(&r), family = read_u8(&r);
    uint16_t reserved = read_le16(&r);
    *ret_image = read_bytes(&r, read_le32(&r));
    *ret_bulk = r.rest;
    *ret_family = family;
    return r.ok && version == PAYLOAD_VERSION && reserved == 0 && payload.len <= ENTRY_BYTES_MAX;
}

/* ---- commands of a group ---- */

#define CLOCK_SKIPS_COPIES 2u /* Bit 1 of the flags. Bit 0 is `reclaim`, `renumber` or `done`, by kind. */

static void put_kv_shard(struct body_out *o, const struct kv_command *c)
{
    put_number(o, c->kind);
    put_number(o, c->time_us);
    put_number(o, c->shard);
    put_number(o, c->epoch);
    put_number(o, c->from);
    put_number(o, c->round);
    put_number(o, (c->kind == KV_CLOCK ? c->reclaim : c->kind == KV_REVIVE ? c->renumber : c->done) | (c->skips_copies ? CLOCK_SKIPS_COPIES : 0));
    put_number(o, c->count);
    put_number(o, c->hash);
    put_number(o, c->revision);
    put_number(o, c->clock_us);
    put_bytes(o, c->after);
    put_bytes(o, c->rows);
}

static void take_kv_shard(struct body_in *in, struct kv_command *c)
{
    c->kind = in_range(in, take_number(in), KV_CLOCK, KV_EVICT);
    in_refuse(in, (c->kind > KV_FORMAT && c->kind < KV_REVIVE) || c->kind == KV_SILENCES);
    c->time_us = take_number(in);
    c->shard = in_u32(in, take_number(in));
    c->epoch = take_number(in);
    c->from = take_number(in);
    c->round = take_number(in);
    uint64_t flags = in_range(in, take_number(in), 0, c->kind == KV_CLOCK ? 1 | CLOCK_SKIPS_COPIES : 1);
    c->skips_copies = flags & CLOCK_SKIPS_COPIES;
    *(c->kind == KV_CLOCK ? &c->reclaim : c->kind == KV_REVIVE ? &c->renumber : &c->done) = flags & 1;
    c->count = take_number(in);
    c->hash = take_number(in);
    c->revision = take_number(in);
    c->clock_us = take_number(in);
    c->after = take_bytes(in, CURSOR_BYTES_MAX);
    c->rows = take_bytes(in, ENTRY_BYTES_MAX);
}

static void take_kv_logged_request(struct body_in *in, struct kv_command *c)
{
    c->kind = KV_REQUEST;
    c->time_us = take_number(in);
    take_kv_request(in, &c->request, TABLE_RANGES);
    in_refuse(in, kv_op_reads(c->request.op)); /* reads are never logged */
}

static void kv_request_payload(struct payload_out *p, const struct kv_command *c)
{
    const struct kv_request *q = &c->request;
    const unsigned rows[SHAPE_TABLES_MAX] = {[TABLE_RANGES] = q->n_ranges};
    ASSERT(!kv_op_reads(q->op));
    payload_begin(p, FAMILY_KV_REQUEST, &shape_kv_request, rows, kv_request_bulk_bytes(q));
    put_number(&p->body, c->time_us);
    put_kv_request(&p->body, q, TABLE_RANGES);
}

static void kv_shard_payload(struct payload_out *p, const struct kv_command *c)
{
    const unsigned rows[SHAPE_TABLES_MAX] = {0};
    payload_begin(p, FAMILY_KV_SHARD, &shape_kv_shard, rows, c->after.len + c->rows.len);
    put_kv_shard(&p->body, c);
}

static void kv_holder_payload(struct payload_out *p, const struct kv_command *c)
{
    const unsigned rows[SHAPE_TABLES_MAX] = {0};
    payload_begin(p, FAMILY_KV_HOLDER, &shape_kv_holder, rows, 0);
    put_number(&p->body, c->time_us);
    put_number(&p->body, c->holder.client);
    put_number(&p->body, c->holder.kernel);
    put_number(&p->body, c->listed);
}

static bool kv_holder_decode(struct bytes image, struct bytes bulk, struct arena *a, struct kv_command *c)
{
    struct body_in in;
    if (!body_in_begin(&in, &shape_kv_holder, image, bulk, a))
        return false;
    c->kind = KV_LEASE_HOLDER;
    c->time_us = take_number(&in);
    c->holder.client = take_number(&in);
    c->holder.kernel = in_bool(&in, take_number(&in));
    c->listed = in_bool(&in, take_number(&in));
    return body_in_end(&in);
}

static void kv_id_payload(struct payload_out *p, const struct kv_command *c)
{
    const unsigned rows[SHAPE_TABLES_MAX] = {0};
    payload_begin(p, FAMILY_KV_ID, &shape_kv_id, rows, 0);
    put_number(&p->body, c->kind);
    put_number(&p->body, c->time_us);
    put_number(&p->body, c->kind == KV_VERIFY ? c->check_id : c->kind >= KV_RECOVER ? c->recovery_id : c->fs_snapshot);
}

static bool kv_id_decode(struct bytes image, struct bytes bulk, struct arena *a, struct kv_command *c)
{
    struct body_in in;
    if (!body_in_begin(&in, &shape_kv_id, image, bulk, a))
        return false;
    c->kind = in_range(&in, take_number(&in), KV_BARRIER, KV_ANNOUNCE);
    c->time_us = take_number(&in);
    *(c->kind == KV_VERIFY ? &c->check_id : c->kind >= KV_RECOVER ? &c->recovery_id : &c->fs_snapshot) = take_number(&in);
    return body_in_end(&in);
}

static void kv_silences_payload(struct payload_out *p, const struct kv_command *c)
{
    const unsigned rows[SHAPE_TABLES_MAX] = {0};
    payload_begin(p, FAMILY_KV_SILENCES, &shape_kv_silences, rows, c->silences.len);
    put_number(&p->body, c->time_us);
    put_bytes(&p->body, c->silences);
}

static bool kv_silences_decode(struct bytes image, struct bytes bulk, struct arena *a, struct kv_command *c)
{
    struct body_in in;
    if (!body_in_begin(&in, &shape_kv_silences, image, bulk, a))
        return false;
    c->kind = KV_SILENCES;
    c->time_us = take_number(&in);
    c->silences = take_bytes(&in, ENTRY_BYTES_MAX);
    return body_in_end(&in);
}

static void kv_barrier_payload(struct payload_out *p, const struct kv_command *c)
{
    const unsigned rows[SHAPE_TABLES_MAX] = {0};
    payload_begin(p, FAMILY_KV_BARRIER, &shape_kv_barrier, rows, 0);
    put_number(&p->body, c->time_us);
    put_number(&p->body, c->fs_snapshot);
    put_number(&p->body, c->cover);
    put_number(&p->body, c->shard);
}

static bool kv_barrier_decode(struct bytes image, struct bytes bulk, struct arena *a, struct kv_command *c)
{
    struct body_in in;
    if (!body_in_begin(&in, &shape_kv_barrier, image, bulk, a))
        return false;
    c->kind = KV_BARRIER;
    c->time_us = take_number(&in);
    c->fs_snapshot = take_number(&in);
    c->cover = in_range(&in, take_number(&in), KV_COVER_SHARD, KV_COVER_SCHEDULED);
    c->shard = in_u32(&in, take_number(&in));
    return body_in_end(&in);
}

struct blob *kv_command_encode(const struct kv_command *c)
{
    struct payload_out p;
    if (c->kind == KV_REQUEST)
        kv_request_payload(&p, c);
    else if (c->kind == KV_LEASE_HOLDER)
        kv_holder_payload(&p, c);
    else if (c->kind == KV_BARRIER && c->cover)
        kv_barrier_payload(&p, c);
    else if (c->kind >= KV_BARRIER && c->kind <= KV_ANNOUNCE)
        kv_id_payload(&p, c);
    else if (c->kind == KV_SILENCES)
        kv_silences_payload(&p, c);
    else
        kv_shard_payload(&p, c);
    return payload_end(&p);
}

static bool kv_family_decode(enum family family, struct bytes image, struct bytes bulk, struct arena *a, struct kv_command *c)
{
    struct body_in in;
    bool request = family == FAMILY_KV_REQUEST;
    if (family == FAMILY_KV_HOLDER)
        return kv_holder_decode(image, bulk, a, c);
    if (family == FAMILY_KV_ID)
        return kv_id_decode(image, bulk, a, c);
    if (family == FAMILY_KV_SILENCES)
        return kv_silences_decode(image, bulk, a, c);
    if (family == FAMILY_KV_BARRIER)
        return kv_barrier_decode(image, bulk, a, c);
    if (!request && family != FAMILY_KV_SHARD)
        return false;
    if (!body_in_begin(&in, request ? &shape_kv_request : &shape_kv_shard, image, bulk, a))
        return false;
    if (request)
        take_kv_logged_request(&in, c);
    else
        take_kv_shard(&in, c);
    return body_in_end(&in);
}

enum rgkv_err kv_command_decode(struct bytes payload, struct arena *a, struct kv_command *ret_c)
{
    enum family family;
    struct bytes image, bulk;
    struct kv_command c = {0};
    if (!payload_open(payload, &family, &image, &bulk) || !kv_family_decode(family, image, bulk, a, &c))
        return RGKV_DAMAGED;
    *ret_c = c;
    return RGKV_OK;
}

/* ---- commands of the controller ---- */

struct blob *ctrl_command_encode(const struct ctrl_command *c)
{
    struct payload_out p;
    unsigned rows[SHAPE_TABLES_MAX] = {0};
    ctrl_command_rows(c, rows);
    payload_begin(&p, FAMILY_CTRL, &shape_ctrl, rows, ctrl_command_bulk_bytes(c));
    put_ctrl_command(&p.body, c);
    return payload_end(&p);
}

enum rgkv_err ctrl_command_decode(struct bytes payload, struct arena *a, struct ctrl_command *ret_c)
{
    enum family family;
    struct bytes image, bulk;
    struct ctrl_command c = {0};
    struct body_in in;
    if (!payload_open(payload, &family, &image, &bulk) || family != FAMILY_CTRL)
        return RGKV_DAMAGED;
    if (!body_in_begin(&in, &shape_ctrl, image, bulk, a))
        return RGKV_DAMAGED;
    take_ctrl_command(&in, &c);
    if (!body_in_end(&in))
        return RGKV_DAMAGED;
    *ret_c = c;
    return RGKV_OK;
}
