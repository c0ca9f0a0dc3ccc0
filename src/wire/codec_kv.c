/* What clients ask of groups, and what leaders of groups pull from each other. */
#include "wire/codec.h"
#include "wire/fields.h"
#include "wire/zeros.h"

enum { TABLE_RANGES };

/* ---- KV_REQUEST ---- */

static void kv_request_rows(const struct msg *m, unsigned ret_rows[SHAPE_TABLES_MAX])
{
    ret_rows[TABLE_RANGES] = m->kv_request.request.n_ranges;
}

static void kv_request_encode(const struct msg *m, struct body_out *o)
{
    put_number(o, m->kv_request.gid);
    put_kv_request(o, &m->kv_request.request, TABLE_RANGES);
}

static void kv_request_decode(struct body_in *in, struct msg *m)
{
    m->kv_request.gid = take_number(in);
    take_kv_request(in, &m->kv_request.request, TABLE_RANGES);
}

const struct codec codec_kv_request = {
    .name = "KV_REQUEST",
    .struct_bytes = sizeof(struct msg_kv_request),
    .shape = {.numbers = 1 + KV_REQUEST_NUMBERS, .n_tables = 1, .tables = {[TABLE_RANGES] = KV_RANGES_TABLE}},
    .bulk_max = KV_REQUEST_BULK_MAX,
    .rows = kv_request_rows,
    .encode = kv_request_encode,
    .decode = kv_request_decode,
};

/* ---- KV_REPLY ---- */

static void put_attr(struct body_out *o, const struct kv_attr *a)
{
    put_pair(o, a->type, a->mode | (uint32_t)a->security << ABOVE_MODE_SHIFT);
    put_pair(o, a->uid, a->gid);
    put_number(o, a->size);
    put_number(o, a->version);
    put_number(o, a->base);
    put_number(o, a->ino);
    put_number(o, (uint64_t)a->atime_ns);
    put_number(o, (uint64_t)a->mtime_ns);
    put_number(o, (uint64_t)a->ctime_ns);
}

static void take_attr(struct body_in *in, struct kv_attr *a)
{
    uint32_t type;
    take_pair(in, &type, &a->mode);
    a->security = (uint16_t)(a->mode >> ABOVE_MODE_SHIFT);
    a->mode = (uint16_t)a->mode;
    a->type = in_range(in, type, 0, KV_LINK); /* 0: none */
    take_pair(in, &a->uid, &a->gid);
    a->size = take_number(in);
    a->version = take_number(in);
    a->base = take_number(in);
    a->ino = take_number(in);
    a->atime_ns = (int64_t)take_number(in);
    a->mtime_ns = (int64_t)take_number(in);
    a->ctime_ns = (int64_t)take_number(in);
}

#define IS_UNWATCHED 2u /* A flag in the same word as `more`. */

static void kv_reply_encode(const struct msg *m, struct body_out *o)
{
    const struct kv_reply *r = &m->kv_reply;
    const uint64_t zeros = r->omits_zeros ? zeros_find(r->data) : 0;
    put_number(o, r->err);
    put_number(o, r->shard_time_us);
    put_attr(o, &r->attr);
    put_pair(o, r->has_attr,
             r->more | (r->unwatched ? IS_UNWATCHED : 0) | (r->base_before ? HAS_TAIL : 0) | (r->facts.len ? HAS_LEASE : 0) |
                 (r->attr.hole_bytes ? IS_LARGE : 0) | (r->margin_bytes ? HAS_MARGIN : 0) | (zeros ? OMITS_ZEROS : 0) |
                 (r->attr.origin ? HAS_ORIGIN : 0));
    put_number(o, r->err ? r->leader_member : r->attr.links | (uint64_t)r->attr.indexed << 32);
    put_without_zeros(o, r->data, zeros);
    put_text(o, r->leader_addr);
    put_tail(o, &r->base_before, 1);
    put_tail(o, &r->attr.hole_bytes, 1);
    put_tail(o, &r->margin_bytes, 1);
    put_tail(o, &r->attr.origin, 1);
    ASSERT(r->facts.len <= FACTS_BYTES_MAX);
    put_trailer(o, r->facts);
}

static void kv_reply_decode(struct body_in *in, struct msg *m)
{
    struct kv_reply *r = &m->kv_reply;
    uint32_t has_attr, more;
    r->err = take_err(in);
    r->shard_time_us = take_number(in);
    take_attr(in, &r->attr);
    take_pair(in, &has_attr, &more);
    r->has_attr = in_bool(in, has_attr);
    r->more = in_bool(in, more & ~(IS_UNWATCHED | HAS_TAIL | HAS_LEASE | IS_LARGE | HAS_MARGIN | OMITS_ZEROS |
                                   HAS_ORIGIN));
    r->unwatched = more & IS_UNWATCHED;
    r->omits_zeros = more & OMITS_ZEROS;
    uint64_t number = take_number(in);
    r->leader_member = r->err ? number : 0;
    r->attr.links = r->err ? 0 : (uint32_t)number;
    r->attr.indexed = !r->err && in_bool(in, number >> 32);
    r->data = r->omits_zeros ? take_with_zeros(in) : take_bytes(in, FRAME_BULK_BYTES_MAX);
    take_text(in, r->leader_addr, sizeof(r->leader_addr));
    take_tail(in, more & HAS_TAIL, &r->base_before, 1);
    take_tail(in, more & IS_LARGE, &r->attr.hole_bytes, 1);
    take_tail(in, more & HAS_MARGIN, &r->margin_bytes, 1);
    take_tail(in, more & HAS_ORIGIN, &r->attr.origin, 1);
    r->facts = take_trailer(in, more & HAS_LEASE, FACTS_BYTES_MAX);
    /* An oversized reply becomes an error, because a refused frame would only make the client ask again. */
    if (r->data.len > DATA_BYTES_MAX)
        *r = (struct kv_reply){.err = RGKV_TOO_LARGE};
}

const struct codec codec_kv_reply = {
    .name = "KV_REPLY",
    .struct_bytes = sizeof(struct kv_reply),
    .shape = {.numbers = 15},
    .bulk_max = DATA_BYTES_MAX + ADDR_BYTES_MAX + 5 * sizeof(uint64_t) + sizeof(uint32_t) + FACTS_BYTES_MAX,
    .encode = kv_reply_encode,
    .decode = kv_reply_decode,
};

/* ---- NOTICE ---- */

static void notice_encode(const struct msg *m, struct body_out *o) { put_bytes(o, m->notice.statuses); }
static void notice_decode(struct body_in *in, struct msg *m) { m->notice.statuses = take_bytes(in, DATA_BYTES_MAX); }

const struct codec codec_notice = {
    .name = "NOTICE",
    .struct_bytes = sizeof(struct msg_notice),
    .shape = {.numbers = 1},
    .bulk_max = DATA_BYTES_MAX,
    .encode = notice_encode,
    .decode = notice_decode,
};

/* ---- RECALL ---- */

static void recall_encode(const struct msg *m, struct body_out *o) { put_bytes(o, m->recall.recalls); }
static void recall_decode(struct body_in *in, struct msg *m) { m->recall.recalls = take_bytes(in, DATA_BYTES_MAX); }

const struct codec codec_recall = {
    .name = "RECALL",
    .struct_bytes = sizeof(struct msg_recall),
    .shape = {.numbers = 1},
    .bulk_max = DATA_BYTES_MAX,
    .encode = recall_encode,
    .decode = recall_decode,
};

/* ---- PULL ---- */

#define STREAM_NUMBERS 2u /* The tail of both messages. The upper half of the shard's number announces it. */

static uint32_t take_pulled_shard(struct body_in *in, bool *ret_has_tail)
{
    uint32_t shard, flags;
    take_pair(in, &shard, &flags);
    in_refuse(in, flags & ~HAS_TAIL);
    *ret_has_tail = flags != 0;
    return shard;
}

static void pull_encode(const struct msg *m, struct body_out *o)
{
    put_number(o, m->pull.gid);
    put_number(o, m->pull.incarnation);
    put_pair(o, m->pull.shard, m->pull.received || m->pull.granted ? HAS_TAIL : 0);
    put_number(o, m->pull.epoch);
    put_number(o, m->pull.round);
    put_bytes(o, m->pull.after);
    put_tail(o, (uint64_t[]){m->pull.received, m->pull.granted}, STREAM_NUMBERS);
}

static void pull_decode(struct body_in *in, struct msg *m)
{
    uint64_t tail[STREAM_NUMBERS];
    bool has_tail;
    m->pull.gid = take_number(in);
    m->pull.incarnation = take_number(in);
    m->pull.shard = take_pulled_shard(in, &has_tail);
    m->pull.epoch = take_number(in);
    m->pull.round = take_number(in);
    m->pull.after = take_bytes(in, CURSOR_BYTES_MAX);
    take_tail(in, has_tail, tail, STREAM_NUMBERS);
    m->pull.received = tail[0];
    m->pull.granted = tail[1];
}

const struct codec codec_pull = {
    .name = "PULL",
    .struct_bytes = sizeof(struct msg_pull),
    .shape = {.numbers = 6},
    .bulk_max = CURSOR_BYTES_MAX + STREAM_NUMBERS * sizeof(uint64_t),
    .encode = pull_encode,
    .decode = pull_decode,
};

/* ---- PULL_REPLY ---- */

static void pull_reply_encode(const struct msg *m, struct body_out *o)
{
    const struct msg_pull_reply *r = &m->pull_reply;
    put_number(o, r->err);
    put_text(o, r->leader_addr);
    put_pair(o, r->shard, r->sent || r->demand ? HAS_TAIL : 0);
    put_number(o, r->epoch);
    put_number(o, r->round);
    put_number(o, r->pulled.done);
    put_number(o, r->pulled.last);
    put_number(o, r->pulled.count);
    put_number(o, r->pulled.hash);
    put_number(o, r->pulled.revision);
    put_number(o, r->pulled.clock_us);
    put_bytes(o, r->after);
    put_bytes(o, r->rows);
    put_tail(o, (uint64_t[]){r->sent, r->demand}, STREAM_NUMBERS);
}

static void pull_reply_decode(struct body_in *in, struct msg *m)
{
    struct msg_pull_reply *r = &m->pull_reply;
    uint64_t tail[STREAM_NUMBERS];
    bool has_tail;
    r->err = take_err(in);
    take_text(in, r->leader_addr, sizeof(r->leader_addr));
    r->shard = take_pulled_shard(in, &has_tail);
    r->epoch = take_number(in);
    r->round = take_number(in);
    r->pulled.done = in_bool(in, take_number(in));
    r->pulled.last = in_bool(in, take_number(in));
    r->pulled.count = take_number(in);
    r->pulled.hash = take_number(in);
    r->pulled.revision = take_number(in);
    r->pulled.clock_us = take_number(in);
    r->after = take_bytes(in, CURSOR_BYTES_MAX);
    r->rows = take_bytes(in, ENTRY_BYTES_MAX);
    take_tail(in, has_tail, tail, STREAM_NUMBERS);
    r->sent = tail[0];
    r->demand = in_range(in, tail[1], PULL_DEMAND_NONE, PULL_DEMAND_WAITS);
}

const struct codec codec_pull_reply = {
    .name = "PULL_REPLY",
    .struct_bytes = sizeof(struct msg_pull_reply),
    .shape = {.numbers = 13},
    .bulk_max = ADDR_BYTES_MAX + CURSOR_BYTES_MAX + ENTRY_BYTES_MAX + STREAM_NUMBERS * sizeof(uint64_t),
    .encode = pull_reply_encode,
    .decode = pull_reply_decode,
};
