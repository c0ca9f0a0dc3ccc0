#include "ctrl/repair/repair_audit.h"

#include "base/array.h"
#include "base/mutant.h"

void repair_audit_begin(struct repair_audit *a, const struct ctrl_view *v, uint64_t gid, struct member_set candidates)
{
    *a = (struct repair_audit){gid, candidates, .checked = mem_zalloc(v->nshards * sizeof(*a->checked))};
}

void repair_audit_release(struct repair_audit *a)
{
    mem_free(a->checked);
    *a = (struct repair_audit){0};
}

void repair_audit_add_subject(struct repair_audit *a, const struct copy_damage *d)
{
    ASSERT(a->n_subjects < MEMBERS_MAX);
    a->subjects[a->n_subjects++] = (struct audit_subject){d->member, d->wall_s, d->cause};
}

bool repair_audit_is_for(const struct repair_audit *a, const struct copy_damage *d)
{
    ARRAY_FOR_EACH(const struct audit_subject, s, a->subjects, a->n_subjects)
        if (d && s->member == d->member && s->wall_s == d->wall_s && s->cause == d->cause)
            return true;
    return false;
}

/* ---- checks ---- */

static uint64_t epoch_of(const struct repair_audit *a, const struct ctrl_view *v, uint32_t shard)
{
    return a->gid ? v->shards[shard].epoch : 0;
}

bool repair_audit_has_checked(const struct repair_audit *a, const struct ctrl_view *v, uint32_t shard)
{
    return a->checked[shard] == epoch_of(a, v, shard) + 1;
}

struct verify_cursor repair_audit_cursor(const struct repair_audit *a, const struct ctrl_view *v, uint32_t shard)
{
    bool is_open = shard == a->open.shard && epoch_of(a, v, shard) == a->open.epoch;
    return is_open ? a->open.cursor : (struct verify_cursor){0};
}

/* The search begins at the open shard, so that the arrival of a lower shard does not discard the cursor. */
bool repair_audit_next(const struct repair_audit *a, const struct ctrl_view *v, uint32_t *ret_shard)
{
    for (uint32_t i = 0; i < v->nshards && !MUTANT(repair_unverified); i++) {
        uint32_t s = (a->open.shard + i) % v->nshards;
        bool is_held = a->gid ? v->shards[s].holder == a->gid : s == 0;
        if (is_held && !repair_audit_has_checked(a, v, s)) {
            *ret_shard = s;
            return true;
        }
    }
    return false;
}

void repair_audit_begin_check(struct repair_audit *a, const struct ctrl_view *v, uint32_t first, uint32_t count)
{
    a->first = first;
    for (uint32_t i = 0; i < count; i++)
        a->epochs[i] = epoch_of(a, v, first + i);
}

static bool has_digests(const struct repair_audit *a, const struct verify_readings *readings, unsigned i)
{
    return readings->of[i].state == READING_DONE && !readings->of[i].range.has_unmended &&
           member_set_has(&a->whole, readings->members[i]);
}

static struct member_set equal_to(struct repair_audit *a, const struct verify_readings *readings, unsigned one,
                                  uint32_t count)
{
    const struct verify_reading *model = &readings->of[one];
    struct member_set equal = {0};
    for (unsigned i = 0; i < readings->n; i++) {
        if (!has_digests(a, readings, i) || readings->of[i].index != model->index)
            continue;
        if (memcmp(readings->of[i].digests, model->digests, count * sizeof(*model->digests)) == 0)
            equal.ids[equal.n++] = readings->members[i];
        else
            a->differed = true;
    }
    return equal;
}

void repair_audit_end_check(struct repair_audit *a, const struct verify_readings *readings,
                            const struct verify_end *end)
{
    const uint32_t count = verify_end_digests(end);
    struct member_set largest = {0};
    for (unsigned i = 0; i < readings->n; i++) {
        struct member_set equal =
            has_digests(a, readings, i) ? equal_to(a, readings, i, count) : (struct member_set){0};
        if (equal.n > largest.n)
            largest = equal;
    }
    a->whole = largest;
    for (uint32_t i = 0; i < end->shards; i++)
        a->checked[a->first + i] = a->epochs[i] + 1;
    a->open.shard = a->first + count - 1;
    a->open.epoch = a->epochs[count - 1];
    a->open.cursor = end->cursor;
}

/* ---- the saved audit, in little-endian:
 *
 *     le64 gid; u8 differed; u8 number of whole members, le64 each
 *     u8 number of subjects; for each: le64 member, wall time; u8 cause
 *     le16 open shard, le64 its epoch, its cursor
 *     for each checked shard: le16 shard, le64 epoch + 1 ---- */

void repair_audit_encode(const struct repair_audit *a, const struct ctrl_view *v, struct buf *out)
{
    buf_put_le64(out, a->gid);
    buf_put_u8(out, a->differed);
    buf_put_u8(out, (uint8_t)a->whole.n);
    for (unsigned i = 0; i < a->whole.n; i++)
        buf_put_le64(out, a->whole.ids[i]);
    buf_put_u8(out, (uint8_t)a->n_subjects);
    ARRAY_FOR_EACH(const struct audit_subject, s, a->subjects, a->n_subjects) {
        buf_put_le64(out, s->member);
        buf_put_le64(out, s->wall_s);
        buf_put_u8(out, (uint8_t)s->cause);
    }
    buf_put_le16(out, (uint16_t)a->open.shard);
    buf_put_le64(out, a->open.epoch);
    verify_cursor_encode(&a->open.cursor, out);
    for (uint32_t shard = 0; shard < v->nshards; shard++) {
        if (!a->checked[shard])
            continue;
        buf_put_le16(out, (uint16_t)shard);
        buf_put_le64(out, a->checked[shard]);
    }
}

static void decode_members(struct reader *in, struct repair_audit *a)
{
    a->differed = read_at_most(in, 1, true);
    a->whole.n = read_at_most(in, 1, MEMBERS_MAX);
    for (unsigned i = 0; i < a->whole.n; i++)
        a->whole.ids[i] = read_le64(in);
    a->n_subjects = read_at_most(in, 1, MEMBERS_MAX);
    ARRAY_FOR_EACH(struct audit_subject, s, a->subjects, a->n_subjects) {
        s->member = read_le64(in);
        s->wall_s = read_le64(in);
        s->cause = read_at_most(in, 1, DAMAGE_CAUSE_COUNT - 1);
    }
}

bool repair_audit_decode(struct bytes saved, const struct ctrl_view *v, struct repair_audit *ret_a)
{
    struct reader in = reader_of(saved);
    struct repair_audit a;
    repair_audit_begin(&a, v, read_le64(&in), (struct member_set){0});
    decode_members(&in, &a);
    a.open.shard = read_at_most(&in, 2, v->nshards - 1);
    a.open.epoch = read_le64(&in);
    verify_cursor_decode(&in, &a.open.cursor);
    while (in.ok && in.rest.len) {
        uint32_t shard = read_at_most(&in, 2, v->nshards - 1);
        a.checked[shard] = read_le64(&in);
    }
    if (in.ok)
        *ret_a = a;
    else
        repair_audit_release(&a);
    return in.ok;
}

bool repair_audit_is_valid(struct bytes saved, const struct ctrl_view *v)
{
    struct repair_audit a = {0};
    bool is_valid = repair_audit_decode(saved, v, &a);
    repair_audit_release(&a);
    return is_valid;
}
