/* Replica to replica: raft's messages with their entries, and the chunks of snapshots.
 *
 * An entry is a row {term, kind and payload length}: its index follows from its place (log_index + 1 + row), so entries
 * are consecutive by construction. Payloads are the bulk, in order, after the sender's disk space and disk signs if
 * those are reported, after the leader's epoch tag if the entries are relayed, and after any returning space. */
#include "wire/codec.h"
#include "wire/fields.h"

#define ENVELOPE_NUMBERS 4
#define RAFT_MESSAGE_NUMBERS 10
enum { TABLE_ENTRIES };
enum { FLAG_REJECTED = 1, FLAG_TRANSFER = 2, FLAG_BITS = 2 };
#define KIND_AVOIDS_LEADING 0x10000u /* The word of flags is full, so this bit shares the word of the kind. */
#define KIND_HAS_DISK 0x20000u
#define KIND_HAS_SIGNS 0x40000u
#define KIND_HAS_LEADER 0x80000u
#define KIND_SERVES_PROGRAMS 0x100000u
#define KIND_HAS_RETURNING 0x200000u
#define KIND_WANTS_SPACE 0x400000u
#define KIND_BITS \
    (KIND_AVOIDS_LEADING | KIND_HAS_DISK | KIND_HAS_SIGNS | KIND_HAS_LEADER | KIND_SERVES_PROGRAMS | KIND_HAS_RETURNING | \
     KIND_WANTS_SPACE)

struct sender { /* The state of the sender's node. */
    uint32_t above_flags;
    bool avoids_leading, has_disk, has_signs, has_leader, serves_programs, has_returning, wants_space;
};

static bool is_blank(struct sender s)
{
    return !s.above_flags && !s.avoids_leading && !s.has_disk && !s.has_signs && !s.has_leader && !s.serves_programs &&
           !s.has_returning && !s.wants_space;
}

static void put_envelope(struct body_out *o, const struct msg_envelope *e)
{
    put_number(o, e->gid);
    put_number(o, e->incarnation);
    put_number(o, e->from);
    put_number(o, e->to);
}

static void take_envelope(struct body_in *in, struct msg_envelope *e)
{
    e->gid = take_number(in);
    e->incarnation = take_number(in);
    e->from = take_number(in);
    e->to = take_number(in);
}

static void put_raft_message(struct body_out *o, const struct raft_message *m, struct sender sender)
{
    put_pair(o, m->kind | (sender.avoids_leading ? KIND_AVOIDS_LEADING : 0) | (sender.has_disk ? KIND_HAS_DISK : 0) |
                    (sender.wants_space ? KIND_WANTS_SPACE : 0) |
                    (sender.has_signs ? KIND_HAS_SIGNS : 0) | (sender.has_leader ? KIND_HAS_LEADER : 0) |
                    (sender.serves_programs ? KIND_SERVES_PROGRAMS : 0) | (sender.has_returning ? KIND_HAS_RETURNING : 0),
             (m->rejected ? FLAG_REJECTED : 0) | (m->transfer ? FLAG_TRANSFER : 0) | sender.above_flags << FLAG_BITS);
    put_number(o, m->from);
    put_number(o, m->to);
    put_number(o, m->term);
    put_number(o, m->log_index);
    put_number(o, m->log_term);
    put_number(o, m->commit);
    put_number(o, m->round);
    if (m->kind == RAFT_RELAY_ORDER) {
        put_number(o, m->order.last);
        put_number(o, m->order.target);
        return;
    }
    bool heartbeat = m->kind == RAFT_HEARTBEAT; /* The meaning of the last two numbers depends on the kind. */
    put_number(o, heartbeat ? m->position.next : m->kind == RAFT_SNAPSHOT ? m->snapshot_bytes : m->hint_index);
    put_number(o, heartbeat ? m->position.member : m->hint_term);
}

static struct sender take_raft_message(struct body_in *in, struct raft_message *m)
{
    uint32_t kind, flags;
    take_pair(in, &kind, &flags);
    m->kind = in_range(in, kind & ~KIND_BITS, RAFT_PRE_VOTE, RAFT_MESSAGE_KIND_LAST);
    m->rejected = flags & FLAG_REJECTED;
    m->transfer = flags & FLAG_TRANSFER;
    m->from = take_number(in);
    m->to = take_number(in);
    m->term = take_number(in);
    m->log_index = take_number(in);
    m->log_term = take_number(in);
    m->commit = take_number(in);
    m->round = take_number(in);
    struct sender sender = {flags >> FLAG_BITS, kind & KIND_AVOIDS_LEADING, kind & KIND_HAS_DISK, kind & KIND_HAS_SIGNS,
                            kind & KIND_HAS_LEADER, kind & KIND_SERVES_PROGRAMS, kind & KIND_HAS_RETURNING,
                            kind & KIND_WANTS_SPACE};
    if (m->kind == RAFT_RELAY_ORDER) {
        m->order.last = take_number(in);
        m->order.target = take_number(in);
        return sender;
    }
    bool heartbeat = m->kind == RAFT_HEARTBEAT;
    *(heartbeat ? &m->position.next : m->kind == RAFT_SNAPSHOT ? &m->snapshot_bytes : &m->hint_index) = take_number(in);
    *(heartbeat ? &m->position.member : &m->hint_term) = take_number(in);
    return sender;
}

/* ---- RAFT ---- */

static void raft_rows(const struct msg *m, unsigned ret_rows[SHAPE_TABLES_MAX])
{
    ret_rows[TABLE_ENTRIES] = m->raft.message.n_entries;
}

static void put_entry(struct body_out *o, const struct raft_entry *e)
{
    struct bytes payload = blob_bytes(e->payload);
    put_row(o, TABLE_ENTRIES, (uint64_t[]){e->term, pair_of(e->kind, (uint32_t)payload.len)});
    put_bulk(o, payload);
}

static void raft_encode(const struct msg *m, struct body_out *o)
{
    const struct raft_message *r = &m->raft.message;
    ASSERT(r->n_entries == 0 || raft_carries_entries(r->kind));
    put_envelope(o, &m->raft.envelope);
    ASSERT(m->raft.epoch_tag <= EPOCH_TAG_MAX);
    const uint64_t disk[] = {m->raft.disk.free_bytes, m->raft.disk.total_bytes, m->raft.disk.volumes};
    bool has_disk = disk[0] || disk[1] || disk[2];
    const struct disk_signs *s = &m->raft.signs;
    const uint64_t signs[] = {s->flags, s->wait_us, s->write_min_us, s->write_max_us};
    bool has_signs = signs[0] || signs[1] || signs[2] || signs[3];
    const uint64_t leader = m->raft.leader_epoch_tag;
    put_raft_message(o, r, (struct sender){m->raft.full | m->raft.epoch_tag << 1, m->raft.avoids_leading, has_disk, has_signs, leader != 0,
                                           m->raft.serves_programs, m->raft.disk.returning_bytes != 0, m->raft.wants_space});
    put_tail(o, disk, ARRAY_LEN(disk));
    put_tail(o, signs, ARRAY_LEN(signs));
    put_tail(o, &leader, 1);
    put_tail(o, &m->raft.disk.returning_bytes, 1);
    for (unsigned i = 0; i < r->n_entries; i++) {
        ASSERT(r->entries[i].index == r->log_index + 1 + i);
        put_entry(o, &r->entries[i]);
    }
}

static void take_entry(struct body_in *in, uint64_t index, struct raft_entry *e)
{
    const uint64_t *row = take_row(in, TABLE_ENTRIES);
    uint32_t kind = (uint32_t)row[1], len = (uint32_t)(row[1] >> 32);
    e->index = index;
    e->term = row[0];
    e->kind = in_range(in, kind, RAFT_NOOP, RAFT_CONFIG);
    in_refuse(in, kind == RAFT_NOOP && len != 0);
    struct bytes payload = take_bulk(in, len, ENTRY_BYTES_MAX);
    if (in->ok && kind != RAFT_NOOP)
        e->payload = blob_new(payload);
}

/* The entries are the message's from the first, so that a refusal in the middle gives their payloads back. */
static void raft_decode(struct body_in *in, struct msg *m)
{
    struct raft_message *r = &m->raft.message;
    take_envelope(in, &m->raft.envelope);
    struct sender sender = take_raft_message(in, r);
    m->raft.full = sender.above_flags & 1;
    m->raft.epoch_tag = sender.above_flags >> 1;
    m->raft.avoids_leading = sender.avoids_leading;
    m->raft.serves_programs = sender.serves_programs;
    m->raft.wants_space = sender.wants_space;
    uint64_t disk[3];
    take_tail(in, sender.has_disk, disk, ARRAY_LEN(disk));
    m->raft.disk = (struct msg_disk){disk[0], disk[1], disk[2]};
    uint64_t signs[4];
    take_tail(in, sender.has_signs, signs, ARRAY_LEN(signs));
    m->raft.signs = (struct disk_signs){signs[0], signs[1], signs[2], signs[3]};
    uint64_t leader;
    take_tail(in, sender.has_leader, &leader, 1);
    m->raft.leader_epoch_tag = (uint32_t)in_range(in, leader, 0, r->kind == RAFT_RELAYED ? EPOCH_TAG_MAX : 0);
    take_tail(in, sender.has_returning, &m->raft.disk.returning_bytes, 1);
    unsigned n = in->rows[TABLE_ENTRIES];
    in_refuse(in, n != 0 && !raft_carries_entries(r->kind));
    in_refuse(in, r->log_index > UINT64_MAX - n);
    struct raft_entry *entries = take_array(in, n, sizeof(*entries));
    if (!entries)
        return;
    r->entries = entries;
    r->n_entries = n;
    for (unsigned i = 0; i < n && in->ok; i++)
        take_entry(in, r->log_index + 1 + i, &entries[i]);
}

static void raft_release(struct msg *m)
{
    for (unsigned i = 0; i < m->raft.message.n_entries; i++)
        blob_unref(m->raft.message.entries[i].payload);
    m->raft.message.n_entries = 0;
    m->raft.message.entries = NULL;
}

const struct codec codec_raft = {
    .name = "RAFT",
    .struct_bytes = sizeof(struct msg_raft),
    .shape = {.numbers = ENVELOPE_NUMBERS + RAFT_MESSAGE_NUMBERS,
              .n_tables = 1,
              .tables = {[TABLE_ENTRIES] = {.columns = 2, .rows_max = APPEND_ENTRIES_MAX}}},
    .bulk_max = FRAME_BULK_BYTES_MAX,
    .rows = raft_rows,
    .encode = raft_encode,
    .decode = raft_decode,
    .release = raft_release,
};

/* ---- SNAPSHOT_CHUNK ---- */

static void snapshot_chunk_encode(const struct msg *m, struct body_out *o)
{
    const struct msg_snapshot_chunk *c = &m->snapshot_chunk;
    ASSERT(c->header.kind == RAFT_SNAPSHOT && c->header.n_entries == 0);
    put_envelope(o, &c->envelope);
    put_raft_message(o, &c->header, (struct sender){0});
    put_number(o, c->snapshot_id);
    put_number(o, c->boot);
    put_number(o, c->number);
    put_number(o, c->done);
    put_number(o, c->rows_total);
    put_number(o, c->hash);
    put_bytes(o, c->rows);
}

static void snapshot_chunk_decode(struct body_in *in, struct msg *m)
{
    struct msg_snapshot_chunk *c = &m->snapshot_chunk;
    take_envelope(in, &c->envelope);
    struct sender sender = take_raft_message(in, &c->header);
    in_refuse(in, !is_blank(sender) || c->header.kind != RAFT_SNAPSHOT);
    c->snapshot_id = take_number(in);
    c->boot = take_number(in);
    c->number = take_number(in);
    c->done = in_bool(in, take_number(in));
    c->rows_total = take_number(in);
    c->hash = take_number(in);
    c->rows = take_bytes(in, FRAME_BULK_BYTES_MAX);
}

const struct codec codec_snapshot_chunk = {
    .name = "SNAPSHOT_CHUNK",
    .struct_bytes = sizeof(struct msg_snapshot_chunk),
    .shape = {.numbers = ENVELOPE_NUMBERS + RAFT_MESSAGE_NUMBERS + 7},
    .bulk_max = FRAME_BULK_BYTES_MAX,
    .encode = snapshot_chunk_encode,
    .decode = snapshot_chunk_decode,
};

/* ---- SNAPSHOT_ACK ---- */

static void snapshot_ack_encode(const struct msg *m, struct body_out *o)
{
    const struct msg_snapshot_ack *k = &m->snapshot_ack;
    put_envelope(o, &k->envelope);
    put_number(o, k->term);
    put_number(o, k->snapshot_id);
    put_number(o, k->next);
    put_number(o, k->installed);
    put_number(o, k->refused);
    put_number(o, k->log_index);
}

static void snapshot_ack_decode(struct body_in *in, struct msg *m)
{
    struct msg_snapshot_ack *k = &m->snapshot_ack;
    take_envelope(in, &k->envelope);
    k->term = take_number(in);
    k->snapshot_id = take_number(in);
    k->next = take_number(in);
    k->installed = in_bool(in, take_number(in));
    k->refused = in_bool(in, take_number(in));
    k->log_index = take_number(in);
}

const struct codec codec_snapshot_ack = {
    .name = "SNAPSHOT_ACK",
    .struct_bytes = sizeof(struct msg_snapshot_ack),
    .shape = {.numbers = ENVELOPE_NUMBERS + 6},
    .encode = snapshot_ack_encode,
    .decode = snapshot_ack_decode,
};

/* ---- RANGE ---- */

static void range_encode(const struct msg *m, struct body_out *o)
{
    const struct msg_range *g = &m->range;
    ASSERT(g->header.kind == RAFT_SNAPSHOT && g->header.n_entries == 0);
    put_envelope(o, &g->envelope);
    put_raft_message(o, &g->header, (struct sender){0});
    put_number(o, g->pass);
    put_number(o, g->step);
    put_number(o, g->number);
    put_number(o, g->bytes);
    put_bytes(o, g->from);
    put_bytes(o, g->to);
    put_bytes(o, g->data);
}

static void range_decode(struct body_in *in, struct msg *m)
{
    struct msg_range *g = &m->range;
    take_envelope(in, &g->envelope);
    struct sender sender = take_raft_message(in, &g->header);
    in_refuse(in, !is_blank(sender) || g->header.kind != RAFT_SNAPSHOT);
    g->pass = take_number(in);
    g->step = in_range(in, take_number(in), RANGE_STEP_PROBE, RANGE_STEP_LIST);
    g->number = take_number(in);
    g->bytes = in_range(in, take_number(in), 0, FRAME_BULK_BYTES_MAX);
    g->from = take_bytes(in, RANGE_KEY_BYTES_MAX);
    g->to = take_bytes(in, RANGE_KEY_BYTES_MAX);
    g->data = take_bytes(in, FRAME_BULK_BYTES_MAX);
}

const struct codec codec_range = {
    .name = "RANGE",
    .struct_bytes = sizeof(struct msg_range),
    .shape = {.numbers = ENVELOPE_NUMBERS + RAFT_MESSAGE_NUMBERS + 7},
    .bulk_max = FRAME_BULK_BYTES_MAX,
    .encode = range_encode,
    .decode = range_decode,
};

/* ---- RANGE_REPLY ---- */

static void room_encode(const struct msg *m, struct body_out *o)
{
    put_envelope(o, &m->room.envelope);
    put_number(o, m->room.data_bytes);
    put_number(o, m->room.fits);
}

static void room_decode(struct body_in *in, struct msg *m)
{
    take_envelope(in, &m->room.envelope);
    m->room.data_bytes = take_number(in);
    m->room.fits = in_bool(in, take_number(in));
}

const struct codec codec_room = {
    .name = "ROOM",
    .struct_bytes = sizeof(struct msg_room),
    .shape = {.numbers = ENVELOPE_NUMBERS + 2},
    .encode = room_encode,
    .decode = room_decode,
};

static void range_reply_encode(const struct msg *m, struct body_out *o)
{
    const struct msg_range_reply *g = &m->range_reply;
    put_envelope(o, &g->envelope);
    put_number(o, g->pass);
    put_number(o, g->state);
    put_number(o, g->attempt);
    put_number(o, g->probe);
    put_number(o, g->next);
    put_number(o, g->received.words[0]);
    put_number(o, g->wanted.words[0]);
    put_number(o, g->empty);
    put_bytes(o, g->cursor);
}

static void range_reply_decode(struct body_in *in, struct msg *m)
{
    struct msg_range_reply *g = &m->range_reply;
    take_envelope(in, &g->envelope);
    g->pass = take_number(in);
    g->state = in_range(in, take_number(in), PASS_RUNS, PASS_INSTALLED);
    g->attempt = take_number(in);
    g->probe = take_number(in);
    g->next = take_number(in);
    g->received = (struct range_bits){{take_number(in)}};
    g->wanted = (struct range_bits){{take_number(in)}};
    g->empty = in_bool(in, take_number(in));
    g->cursor = take_bytes(in, RANGE_KEY_BYTES_MAX);
}

const struct codec codec_range_reply = {
    .name = "RANGE_REPLY",
    .struct_bytes = sizeof(struct msg_range_reply),
    .shape = {.numbers = ENVELOPE_NUMBERS + 9},
    .bulk_max = RANGE_KEY_BYTES_MAX,
    .encode = range_reply_encode,
    .decode = range_reply_decode,
};

/* The further words follow as bytes: le64 received, le64 wanted, and so on. */
#define FURTHER_WORDS_BYTES (2 * (sizeof(struct range_bits) - sizeof(uint64_t)))

static void range_wide_reply_encode(const struct msg *m, struct body_out *o)
{
    const struct msg_range_reply *g = &m->range_reply;
    uint8_t further[FURTHER_WORDS_BYTES], *at = further;
    range_reply_encode(m, o);
    for (unsigned i = 1; i < ARRAY_LEN(g->received.words); i++, at += 16) {
        le_write(at, g->received.words[i], 8);
        le_write(at + 8, g->wanted.words[i], 8);
    }
    put_bytes(o, bytes_of(further, sizeof(further)));
}

static void range_wide_reply_decode(struct body_in *in, struct msg *m)
{
    struct msg_range_reply *g = &m->range_reply;
    range_reply_decode(in, m);
    struct reader further = reader_of(take_bytes(in, FURTHER_WORDS_BYTES));
    for (unsigned i = 1; i < ARRAY_LEN(g->received.words); i++) {
        g->received.words[i] = read_le64(&further);
        g->wanted.words[i] = read_le64(&further);
    }
    in_refuse(in, !further.ok);
}

const struct codec codec_range_wide_reply = {
    .name = "RANGE_WIDE_REPLY",
    .struct_bytes = sizeof(struct msg_range_reply),
    .shape = {.numbers = ENVELOPE_NUMBERS + 10},
    .bulk_max = RANGE_KEY_BYTES_MAX + FURTHER_WORDS_BYTES,
    .encode = range_wide_reply_encode,
    .decode = range_wide_reply_decode,
};

/* ---- TRIAL, TRIAL_REPLY ---- */

static void trial_rows(const struct msg *m, unsigned ret_rows[SHAPE_TABLES_MAX]) { ret_rows[0] = m->trial.request.n_ranges; }

static void trial_encode(const struct msg *m, struct body_out *o)
{
    put_envelope(o, &m->trial.envelope);
    put_number(o, m->trial.id);
    put_number(o, m->trial.index);
    put_kv_request(o, &m->trial.request, 0);
}

static void trial_decode(struct body_in *in, struct msg *m)
{
    take_envelope(in, &m->trial.envelope);
    m->trial.id = take_number(in);
    m->trial.index = take_number(in);
    take_kv_request(in, &m->trial.request, 0);
}

const struct codec codec_trial = {
    .name = "TRIAL",
    .struct_bytes = sizeof(struct msg_trial),
    .shape = {.numbers = ENVELOPE_NUMBERS + 2 + KV_REQUEST_NUMBERS, .n_tables = 1, .tables = {KV_RANGES_TABLE}},
    .bulk_max = KV_REQUEST_BULK_MAX,
    .rows = trial_rows,
    .encode = trial_encode,
    .decode = trial_decode,
};

static void trial_reply_encode(const struct msg *m, struct body_out *o)
{
    put_envelope(o, &m->trial_reply.envelope);
    put_number(o, m->trial_reply.id);
    put_number(o, m->trial_reply.err);
    put_number(o, m->trial_reply.took_us);
}

static void trial_reply_decode(struct body_in *in, struct msg *m)
{
    take_envelope(in, &m->trial_reply.envelope);
    m->trial_reply.id = take_number(in);
    m->trial_reply.err = in_range(in, take_number(in), RGKV_OK, RGKV_ERR_COUNT - 1);
    m->trial_reply.took_us = take_number(in);
}

const struct codec codec_trial_reply = {
    .name = "TRIAL_REPLY",
    .struct_bytes = sizeof(struct msg_trial_reply),
    .shape = {.numbers = ENVELOPE_NUMBERS + 3},
    .encode = trial_reply_encode,
    .decode = trial_reply_decode,
};

/* ---- MEND, MEND_REPLY ---- */

static void mend_encode(const struct msg *m, struct body_out *o)
{
    put_envelope(o, &m->mend.envelope);
    put_number(o, m->mend.id);
    put_bytes(o, m->mend.rows);
}

static void mend_decode(struct body_in *in, struct msg *m)
{
    take_envelope(in, &m->mend.envelope);
    m->mend.id = take_number(in);
    m->mend.rows = take_bytes(in, DATA_BYTES_MAX);
}

const struct codec codec_mend = {
    .name = "MEND",
    .struct_bytes = sizeof(struct msg_mend),
    .shape = {.numbers = ENVELOPE_NUMBERS + 2},
    .bulk_max = DATA_BYTES_MAX,
    .encode = mend_encode,
    .decode = mend_decode,
};

const struct codec codec_mend_reply = {
    .name = "MEND_REPLY",
    .struct_bytes = sizeof(struct msg_mend),
    .shape = {.numbers = ENVELOPE_NUMBERS + 2},
    .bulk_max = DATA_BYTES_MAX,
    .encode = mend_encode,
    .decode = mend_decode,
};
