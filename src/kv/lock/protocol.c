#include "kv/lock/protocol.h"

static bool read_bool(struct reader *r) { return read_at_most(r, 1, 1); }

void lock_update_put(struct buf *out, const struct lock_update *u)
{
    ASSERT(u->n_wants <= LOCK_WANTS_MAX && u->host.len <= LOCK_HOST_BYTES_MAX);
    buf_put_le64(out, u->ino);
    buf_put_le64(out, u->token);
    buf_put_le64(out, u->serial);
    buf_put_le64(out, u->seen);
    buf_put_le64(out, u->root_epoch);
    buf_put_u8(out, (uint8_t)u->host.len);
    buf_put(out, u->host);
    range_set_put(out, &u->holdings);
    buf_put_le16(out, (uint16_t)u->n_wants);
    for (unsigned i = 0; i < u->n_wants; i++) {
        buf_put_le64(out, u->wants[i].id);
        lock_range_put(out, u->wants[i].range);
        buf_put_u8(out, u->wants[i].flags);
    }
    if (u->flags)
        buf_put_u8(out, u->flags);
}

/* Ids grow, so that no two wants have the same. */
static void wants_read(struct reader *r, struct lock_update *u)
{
    u->n_wants = read_at_most(r, 2, LOCK_WANTS_MAX);
    for (unsigned i = 0; i < u->n_wants; i++) {
        u->wants[i].id = read_le64(r);
        u->wants[i].range = lock_range_read(r);
        u->wants[i].flags = (uint8_t)read_at_most(r, 1, WANT_FLAGS_ALL);
        r->ok &= i == 0 || u->wants[i - 1].id < u->wants[i].id;
    }
}

bool lock_update_parse(struct bytes in, struct lock_update *ret_u)
{
    struct reader r = reader_of(in);
    ret_u->ino = read_le64(&r);
    ret_u->token = read_le64(&r);
    ret_u->serial = read_le64(&r);
    ret_u->seen = read_le64(&r);
    ret_u->root_epoch = read_le64(&r);
    ret_u->host = read_bytes(&r, read_u8(&r));
    ret_u->holdings = (struct range_set){0};
    range_set_read(&r, LOCK_HOLDINGS_MAX, &ret_u->holdings);
    wants_read(&r, ret_u);
    ret_u->flags = 0;
    if (r.rest.len) { /* Older releases refuse the byte of flags, so it is sent only if a flag is set. */
        ret_u->flags = (uint8_t)read_at_most(&r, 1, UPDATE_FLAGS_ALL);
        r.ok &= ret_u->flags != 0;
    }
    return reader_done(&r);
}

bool lock_update_has_flags(struct bytes in)
{
    struct lock_update u;
    bool has = lock_update_parse(in, &u) && u.flags;
    range_set_release(&u.holdings);
    return has;
}

bool lock_update_has_mapping(struct bytes in)
{
    struct lock_update u;
    bool valid = lock_update_parse(in, &u), has = valid && range_set_has_mapping(&u.holdings);
    for (unsigned i = 0; valid && i < u.n_wants; i++)
        has |= lock_range_is_mapping(u.wants[i].range);
    range_set_release(&u.holdings);
    return has;
}

void lock_status_put(struct buf *out, const struct lock_status *s)
{
    ASSERT(s->n_wants <= LOCK_WANTS_MAX && s->n_recalls <= LOCK_RECALLS_MAX);
    buf_put_le64(out, s->ino);
    buf_put_le32(out, s->shard);
    buf_put_le64(out, s->token);
    buf_put_le64(out, s->dir);
    buf_put_le64(out, s->revision);
    buf_put_le64(out, s->serial);
    buf_put_u8(out, s->must_ack);
    buf_put_u8(out, s->renaming);
    range_set_put(out, &s->holdings);
    buf_put_le16(out, (uint16_t)s->n_wants);
    for (unsigned i = 0; i < s->n_wants; i++) {
        buf_put_le64(out, s->wants[i].id);
        buf_put_u8(out, (uint8_t)s->wants[i].state);
        if (s->wants[i].state == WANT_BLOCKED)
            lock_range_put(out, s->wants[i].conflict);
    }
    buf_put_le16(out, (uint16_t)s->n_recalls);
    for (unsigned i = 0; i < s->n_recalls; i++)
        lock_range_put(out, s->recalls[i]);
}

void lock_status_read(struct reader *r, struct lock_status *ret_s)
{
    ret_s->ino = read_le64(r);
    ret_s->shard = read_le32(r);
    ret_s->token = read_le64(r);
    ret_s->dir = read_le64(r);
    ret_s->revision = read_le64(r);
    ret_s->serial = read_le64(r);
    ret_s->must_ack = read_bool(r);
    ret_s->renaming = read_bool(r);
    ret_s->holdings = (struct range_set){0};
    range_set_read(r, LOCK_HOLDINGS_MAX, &ret_s->holdings);
    ret_s->n_wants = read_at_most(r, 2, LOCK_WANTS_MAX);
    for (unsigned i = 0; i < ret_s->n_wants; i++) {
        struct want_status *w = &ret_s->wants[i];
        w->id = read_le64(r);
        w->state = (enum want_state)read_at_most(r, 1, WANT_TOO_MANY);
        w->conflict = w->state == WANT_BLOCKED ? lock_range_read(r) : (struct lock_range){0};
    }
    ret_s->n_recalls = read_at_most(r, 2, LOCK_RECALLS_MAX);
    for (unsigned i = 0; i < ret_s->n_recalls; i++)
        ret_s->recalls[i] = lock_range_read(r);
}

void lock_report_put(struct buf *out, const struct lock_report *report)
{
    buf_put_le64(out, report->ino);
    lock_range_put(out, report->range);
    buf_put_u8(out, report->waiting);
    buf_put_le32(out, report->pid);
    buf_put_le64(out, report->age_us);
}

void lock_report_read(struct reader *r, struct lock_report *ret_report)
{
    ret_report->ino = read_le64(r);
    ret_report->range = lock_range_read(r);
    ret_report->waiting = read_bool(r);
    ret_report->pid = read_le32(r);
    ret_report->age_us = read_le64(r);
}

void lock_renewal_put(struct buf *out, const struct lock_renewal *renewal)
{
    buf_put_le32(out, renewal->shard);
    buf_put_le64(out, renewal->token);
    buf_put_le32(out, renewal->n_locks);
    buf_put_le16(out, (uint16_t)(renewal->reports.len / LOCK_REPORT_BYTES));
    buf_put(out, renewal->reports);
}

void lock_renewal_read(struct reader *r, struct lock_renewal *ret_renewal)
{
    ret_renewal->shard = read_le32(r);
    ret_renewal->token = read_le64(r);
    ret_renewal->n_locks = read_le32(r);
    ret_renewal->reports = read_bytes(r, (size_t)read_at_most(r, 2, LOCK_REPORTS_MAX) * LOCK_REPORT_BYTES);
}

void lock_target_put(struct buf *out, const struct lock_target *t)
{
    buf_put_le64(out, t->client);
    buf_put_le64(out, t->token);
}

bool lock_target_parse(struct bytes in, struct lock_target *ret_t)
{
    struct reader r = reader_of(in);
    ret_t->client = read_le64(&r);
    ret_t->token = read_le64(&r);
    return reader_done(&r);
}
