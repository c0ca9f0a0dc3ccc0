#include <utlist.h>

#include "node/internal.h"
#include "wire/snapshot_rows.h"

#define SUPPLIES_MAX MEMBERS_MAX /* A hanging disk must not take all threads. The askers repeat dropped requests. */

static_assert(MEND_ROWS_MAX * (VALUE_CHUNK_BYTES + 64) <= DATA_BYTES_MAX, "a reply fits into a message");

struct mend_supply {
    struct mend_supply *next;
    uint64_t conn, asker, id;
    struct mend_job job;
};

static void reply(struct node *n, const struct replica *r, const struct mend_supply *s, struct bytes rows)
{
    const struct msg_envelope envelope = {r->desc.gid, r->desc.incarnation, r->desc.member, s->asker};
    node_reply(n, s->conn, 0, &(struct msg){.kind = MSG_MEND_REPLY, .mend = {envelope, s->id, rows}});
}

/* Rows that are known to be lost here are left out, so that repeated requests do not wear a bad sector. */
void mend_supply_request(struct node *n, struct replica *r, uint64_t conn, const struct msg_mend *m)
{
    struct reader in = reader_of(m->rows);
    struct mend_supply *s;
    unsigned count;
    LL_COUNT(r->supplies, s, count);
    if (r->files == FILES_DISCARDED)
        reply(n, r, &(struct mend_supply){NULL, conn, m->envelope.from, m->id}, BYTES_EMPTY);
    if (count == SUPPLIES_MAX || !mender_has_table(r))
        return;
    s = mem_alloc(sizeof(*s));
    *s = (struct mend_supply){r->supplies, conn, m->envelope.from, m->id};
    r->supplies = s;
    for (struct bytes key, unused; s->job.n < MEND_ROWS_MAX && snapshot_row_next(&in, &key, &unused);) {
        const struct bad_row *own = bad_rows_find(&r->mender.rows, key);
        if (extent_key_fits(key) && (!own || own->state != BAD_ROW_LOST))
            mend_job_add(&s->job, key);
    }
    mender_start_job(n, r, &s->job, MEND_SUPPLY);
}

static void supply_free(struct replica *r, struct mend_supply *s)
{
    LL_DELETE(r->supplies, s);
    mend_job_release(&s->job);
    mem_free(s);
}

void mend_supply_job_done(struct node *n, struct replica *r, uint64_t number)
{
    struct mend_supply *s = r->supplies;
    struct buf rows = {0};
    while (s->job.number != number)
        s = s->next;
    ARRAY_FOR_EACH(const struct mend_row, row, s->job.rows, s->job.n)
        if (row->value.len)
            snapshot_row_put(&rows, buf_bytes(&row->key), buf_bytes(&row->value));
    reply(n, r, s, buf_bytes(&rows));
    buf_release(&rows);
    supply_free(r, s);
}

void mend_supply_release(struct replica *r)
{
    while (r->supplies)
        supply_free(r, r->supplies);
}
