/* The messages of verification (ctrl/verify/verify.h), and its part of a controller's command. */
#include "wire/codec.h"
#include "wire/fields.h"

/* ---- the fields in the bulk:
 *
 *     a check                  le64 budget, u8 audits_counters, the cursor
 *     a reading of that check  u8 is_short, has_unmended, finished shards; le64 steps, held_us, bad_rows; the cursor
 *     a command                the cursor, if it has one ---- */

#define HAS_BULK 0x100u /* In the number of shards, the state, or the number of verdicts. */
#define BUDGET_BYTES_MAX (9 + VERIFY_CURSOR_BYTES_MAX)
#define RANGE_BYTES_MAX (27 + VERIFY_CURSOR_BYTES_MAX)

/* Writes `head` and the cursor, and releases `head`. */
static void put_with_cursor(struct body_out *o, struct buf *head, const struct verify_cursor *c)
{
    verify_cursor_encode(c, head);
    put_bulk(o, buf_bytes(head));
    buf_release(head);
}

static void put_budget(struct body_out *o, const struct verify_check *check)
{
    struct buf head = {0};
    buf_put_le64(&head, check->budget);
    buf_put_u8(&head, check->audits_counters);
    put_with_cursor(o, &head, &check->from);
}

static void take_budget(struct body_in *in, struct verify_check *check)
{
    check->budget = read_le64(&in->bulk);
    check->audits_counters = in_bool(in, read_u8(&in->bulk));
    verify_cursor_decode(&in->bulk, &check->from);
    in_refuse(in, !in->bulk.ok || !check->budget);
}

static void put_range(struct body_out *o, const struct reading_range *r)
{
    struct buf head = {0};
    buf_put_u8(&head, r->is_short);
    buf_put_u8(&head, r->has_unmended);
    buf_put_u8(&head, (uint8_t)r->end.shards);
    buf_put_le64(&head, r->steps);
    buf_put_le64(&head, r->held_us);
    buf_put_le64(&head, r->bad_rows);
    put_with_cursor(o, &head, &r->end.cursor);
}

static void take_range(struct body_in *in, struct reading_range *r)
{
    r->is_set = true;
    r->is_short = in_bool(in, read_u8(&in->bulk));
    r->has_unmended = in_bool(in, read_u8(&in->bulk));
    r->end.shards = read_u8(&in->bulk);
    r->steps = read_le64(&in->bulk);
    r->held_us = read_le64(&in->bulk);
    r->bad_rows = read_le64(&in->bulk);
    verify_cursor_decode(&in->bulk, &r->end.cursor);
    in_refuse(in, !in->bulk.ok);
}

static const struct verify_cursor *take_cursor(struct body_in *in)
{
    struct verify_cursor *c = take_array(in, 1, sizeof(*c));
    if (c)
        verify_cursor_decode(&in->bulk, c);
    in_refuse(in, !in->bulk.ok);
    return c;
}

/* ---- the messages ---- */

static void verify_encode(const struct msg *m, struct body_out *o)
{
    put_number(o, m->verify.gid);
    put_number(o, m->verify.incarnation);
    put_number(o, m->verify.member);
    put_number(o, m->verify.check.id);
    put_pair(o, m->verify.check.first, m->verify.check.count | HAS_BULK);
    put_number(o, m->verify.check.rate);
    put_budget(o, &m->verify.check);
}

static void verify_decode(struct body_in *in, struct msg *m)
{
    struct verify_check *check = &m->verify.check;
    m->verify.gid = take_number(in);
    m->verify.incarnation = take_number(in);
    m->verify.member = take_number(in);
    check->id = in_range(in, take_number(in), 1, UINT64_MAX);
    take_pair(in, &check->first, &check->count);
    in_refuse(in, !(check->count & HAS_BULK));
    check->count &= ~HAS_BULK;
    in_refuse(in, !check->count || check->count > VERIFY_SHARDS_MAX);
    check->rate = take_number(in);
    take_budget(in, check);
}

const struct codec codec_verify = {
    .name = "VERIFY",
    .struct_bytes = sizeof(struct msg_verify),
    .shape = {.numbers = 6},
    .bulk_max = BUDGET_BYTES_MAX,
    .encode = verify_encode,
    .decode = verify_decode,
};

/* `miscounted` follows the digests, unless it is 0. */
static void reply_rows(const struct msg *m, unsigned ret_rows[SHAPE_TABLES_MAX])
{
    ret_rows[0] = VERIFY_SHARDS_MAX + (m->verify_reply.reading.miscounted != 0);
}

static void reply_encode(const struct msg *m, struct body_out *o)
{
    const struct verify_reading *reading = &m->verify_reply.reading;
    put_number(o, m->verify_reply.id);
    put_number(o, m->verify_reply.member);
    put_number(o, reading->state | (reading->range.is_set ? HAS_BULK : 0));
    put_number(o, reading->index);
    put_number(o, reading->bytes);
    for (unsigned i = 0; i < VERIFY_SHARDS_MAX; i++)
        put_row(o, 0, &reading->digests[i]);
    if (reading->miscounted)
        put_row(o, 0, &reading->miscounted);
    if (reading->range.is_set)
        put_range(o, &reading->range);
}

static void reply_decode(struct body_in *in, struct msg *m)
{
    struct verify_reading *reading = &m->verify_reply.reading;
    m->verify_reply.id = take_number(in);
    m->verify_reply.member = take_number(in);
    uint64_t state = take_number(in);
    reading->state = in_range(in, state & ~(uint64_t)HAS_BULK, READING_ABSENT, READING_INTERRUPTED);
    reading->index = take_number(in);
    reading->bytes = take_number(in);
    for (unsigned i = 0; i < VERIFY_SHARDS_MAX && in->ok; i++)
        reading->digests[i] = take_row(in, 0)[0];
    bool has_miscounted = in->ok && in->rows[0] > VERIFY_SHARDS_MAX;
    reading->miscounted = has_miscounted ? take_row(in, 0)[0] : 0;
    in_refuse(in, has_miscounted && !reading->miscounted);
    if (state & HAS_BULK)
        take_range(in, &reading->range);
}

const struct codec codec_verify_reply = {
    .name = "VERIFY_REPLY",
    .struct_bytes = sizeof(struct msg_verify_reply),
    .shape = {.numbers = 5, .n_tables = 1, .tables = {{.columns = 1, .rows_max = VERIFY_SHARDS_MAX + 1}}},
    .bulk_max = RANGE_BYTES_MAX,
    .rows = reply_rows,
    .encode = reply_encode,
    .decode = reply_decode,
};

static void retire_encode(const struct msg *m, struct body_out *o)
{
    put_number(o, m->retire.gid);
    put_number(o, m->retire.incarnation);
    put_number(o, m->retire.member);
}

static void retire_decode(struct body_in *in, struct msg *m)
{
    m->retire.gid = take_number(in);
    m->retire.incarnation = take_number(in);
    m->retire.member = take_number(in);
}

const struct codec codec_retire = {
    .name = "RETIRE",
    .struct_bytes = sizeof(struct msg_retire),
    .shape = {.numbers = 3},
    .encode = retire_encode,
    .decode = retire_decode,
};

const struct codec codec_delete_table = {
    .name = "DELETE_TABLE",
    .struct_bytes = sizeof(struct msg_retire),
    .shape = {.numbers = 3},
    .encode = retire_encode,
    .decode = retire_decode,
};

/* ---- struct verify_command, as rows of one number ---- */

#define COMMAND_NUMBERS 8u
#define VERDICT_NUMBERS 3u

unsigned verify_command_rows(const struct verify_command *c)
{
    return COMMAND_NUMBERS + c->n_verdicts * VERDICT_NUMBERS;
}

static void put_rows(struct body_out *o, unsigned table, const uint64_t *numbers, unsigned n)
{
    for (unsigned i = 0; i < n; i++)
        put_row(o, table, &numbers[i]);
}

void put_verify_command(struct body_out *o, unsigned table, const struct verify_command *c)
{
    const uint64_t head[COMMAND_NUMBERS] = {c->action, c->wall_s, c->rate,  c->run,
                                            c->gid,    c->first,  c->count, c->n_verdicts | (c->cursor ? HAS_BULK : 0)};
    put_rows(o, table, head, COMMAND_NUMBERS);
    for (unsigned i = 0; i < c->n_verdicts; i++) {
        const struct verify_verdict *v = &c->verdicts[i];
        put_rows(o, table, (const uint64_t[VERDICT_NUMBERS]){v->member, v->fault, v->shards}, VERDICT_NUMBERS);
    }
    if (c->cursor)
        put_with_cursor(o, &(struct buf){0}, c->cursor);
}

void take_verify_command(struct body_in *in, unsigned table, struct verify_command *c)
{
    c->action = in_range(in, take_row(in, table)[0], VERIFY_START, VERIFY_FORCE_REPAIR);
    c->wall_s = take_row(in, table)[0];
    c->rate = take_row(in, table)[0];
    c->run = take_row(in, table)[0];
    c->gid = take_row(in, table)[0];
    c->first = in_u32(in, take_row(in, table)[0]);
    c->count = in_u32(in, take_row(in, table)[0]);
    uint64_t verdicts = take_row(in, table)[0];
    c->n_verdicts = (unsigned)in_range(in, verdicts & ~(uint64_t)HAS_BULK, 0, (uint64_t)VERIFY_VERDICTS_MAX);
    for (unsigned i = 0; i < c->n_verdicts; i++) {
        struct verify_verdict *v = &c->verdicts[i];
        v->member = take_row(in, table)[0];
        v->fault = in_range(in, take_row(in, table)[0], 0, FAULT_COUNT - 1);
        v->shards = take_row(in, table)[0];
    }
    if (verdicts & HAS_BULK)
        c->cursor = take_cursor(in);
    in_refuse(in, c->cursor && c->action != VERIFY_CHECKED);
}
