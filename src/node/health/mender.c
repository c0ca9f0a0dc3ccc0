#include <inttypes.h>

#include "base/mutant.h"
#include "kv/bad_chunks.h"
#include "node/internal.h"
#include "wire/snapshot_rows.h"

#define REPLY_WAIT_US 3000000u
/* After this many consecutive attempts in which any member has timed out, the members that do not reply are assumed to
 * be down. A request then waits only ABSENT_WAIT_US for them, once another member has replied. */
#define TIMEOUTS_MAX 2u
#define ABSENT_WAIT_US 100000u
#define RETRY_US 2000000u
#define REST_US 250000u         /* After an attempt that has resolved no row. */
#define REREAD_US 60000000u     /* Each read of a bad sector can stall a hard disk for seconds. */
#define UNREPORTED_US 10000000u /* A lagging follower can delay the report of a mend for much longer. */
#define LOG_GAP_US 1000000u
#define REPORT_US 1000000u /* For a report to reach the controller's log. */

bool mender_is_busy(const struct replica *r) { return r->mender.rows.n_in[BAD_ROW_NEW]; }
uint64_t mender_bad_rows(const struct replica *r) { return r->mender.rows.n; }

bool mender_has_settled(const struct node *n, const struct replica *r)
{
    const uint64_t wait_us = r->mender.unlogged.mended ? UNREPORTED_US : REPORT_US;
    return !mender_is_busy(r) && n->now_us >= r->mender.changed_us + wait_us;
}

bool mender_log_has_bad_block(const struct node *n, const struct replica *r)
{
    return n->options.snapshot_bytes >= 0 && r->state == REPLICA_RUNNING && r->table->ops->bad_rows &&
           r->table->ops->bad_rows->are_in_log(r->table);
}

size_t mender_lost_rows(const struct replica *r, struct lost_row **ret_rows)
{
    const struct bad_row_set *s = &r->mender.rows;
    struct lost_row *rows = *ret_rows = mem_alloc(s->n_in[BAD_ROW_LOST] * sizeof(*rows));
    size_t n = 0;
    for (const struct bad_row *b = bad_rows_from(s, BYTES_EMPTY); b; b = bad_rows_next(s, b)) {
        struct reader key = reader_of(bad_row_key(b));
        if (b->state == BAD_ROW_LOST && row_data_id(key.rest, &rows[n].id))
            rows[n++].shard = read_be16(&key);
    }
    return n;
}

/* ---- finding rows ---- */

const struct bad_row *mender_collect(struct node *n, struct replica *r)
{
    struct buf keys = {0}, why = {0};
    const struct bad_row *last = NULL;
    if (!replica_votes(r) || !r->table || !r->table->ops->bad_rows)
        return NULL;
    const bool was_busy = mender_is_busy(r);
    r->table->ops->bad_rows->take(r->table, &keys, &why);
    for (struct reader in = reader_of(buf_bytes(&keys)); in.rest.len;)
        if (!(last = bad_rows_add(&r->mender.rows, read_bytes(&in, read_u8(&in)))))
            r->mender.has_overflowed |= n->now_us >= r->faults.fails_until_us; /* An outage fails every read. */
    if (!was_busy && mender_is_busy(r))
        node_event(n, "group %" PRIu64 ": member %" PRIu64 " has bad blocks: %s", r->desc.gid, r->desc.member,
                   buf_string(&why));
    buf_release(&keys);
    buf_release(&why);
    return last;
}

static bool range_has(const struct cold_range *c, const struct bad_row *b)
{
    return b && (c->to.len ? bytes_cmp(bad_row_key(b), c->to) < 0 : bytes_eq(bad_row_key(b), c->from));
}

bool mender_delays(struct node *n, struct replica *r, struct bytes misses)
{
    struct bad_row_set *s = &r->mender.rows;
    struct reader in = reader_of(misses);
    mender_collect(n, r);
    for (struct cold_range c; mender_is_busy(r) && cold_next(&in, &c);)
        for (struct bad_row *b = bad_rows_from(s, c.from); !c.unresolved && range_has(&c, b); b = bad_rows_next(s, b))
            if (b->state == BAD_ROW_NEW) {
                bad_rows_requeue(s, b, BAD_ROW_NEW, 0);
                return true;
            }
    return false;
}

void mender_hold_apply(struct replica *r) { r->mender.holds_apply = true; }

bool mender_salvages(struct replica *r, const struct bad_row *needed)
{
    const struct raft_config *c = raft_config(r->raft);
    const bool is_only_voter = raft_config_voters(c) == 1 && raft_config_has_voter(c, r->desc.member);
    struct bad_row *b = bad_rows_find(&r->mender.rows, bad_row_key(needed));
    return b->may_give_up = is_only_voter && r->applied.index < r->mender.salvage_index;
}

/* A full set has dropped rows, so any row may be bad. */
static bool is_incomplete(const struct mender *m) { return m->has_overflowed || m->rows.n == BAD_ROWS_MAX; }

static bool has_row(const void *mender, struct bytes from, struct bytes to)
{
    const struct mender *m = mender;
    return is_incomplete(m) || range_has(&(struct cold_range){from, to}, bad_rows_from(&m->rows, from));
}

/* While a member does not reply, no row is considered lost, because that member may have the row. The change then
 * waits, as a read does (P86). */
enum rgkv_err mender_check_change(struct node *n, struct replica *r, const struct kv_request *q,
                                  struct unapplied *ahead, struct buf *misses)
{
    const struct bad_chunks known = {has_row, r->mender.rows.n || r->mender.has_overflowed ? &r->mender : NULL};
    enum rgkv_err err = kv_check_bad_chunks(r->kv, q, &known, ahead, misses);
    if (!err || err == RGKV_PENDING)
        return err;
    const struct bad_row *met = mender_collect(n, r);
    if (!met && !known.arg) /* The table itself has failed, and the other members can apply the change. */
        return RGKV_OK;
    const bool is_lost = met ? met->state == BAD_ROW_LOST : r->mender.rows.n_in[BAD_ROW_LOST] == BAD_ROWS_MAX;
    return !is_lost || r->mender.timeouts ? RGKV_BUSY : err;
}

/* ---- jobs ---- */

bool mender_has_table(const struct replica *r)
{
    return r->desc.gid && r->files == FILES_KEPT && (replica_votes(r) || r->state == REPLICA_REFUSED);
}

/* True if the mender may write to the table. A replica that has halted for a cause other than a bad row must not change
 * its files. */
static bool may_write(const struct node *n, const struct replica *r)
{
    return mender_has_table(r) && (!r->desc.old || r->desc.alone) && (replica_uses_table(r) || r->halt.mend.is_active);
}

void mender_start_job(struct node *n, const struct replica *r, struct mend_job *j, enum mend_work work)
{
    j->work = work;
    j->number = ++n->next_job;
    out_effect(&n->out, &(struct node_effect){.kind = NODE_MEND, .replica = r->id, .number = j->number, .mend_job = j});
}

/* ---- the end of an attempt ---- */

static void note_change(struct node *n, struct mender *m)
{
    m->must_flush = true;
    m->changed_us = n->now_us;
    node_report_soon(n);
}

static void resolve(struct node *n, struct mender *m, struct bad_row *b, bool is_mended)
{
    bad_rows_remove(&m->rows, b);
    m->resolved++;
    m->rest_until_us = 0;
    m->unlogged.mended += is_mended;
    note_change(n, m);
}

static void postpone(struct node *n, struct mender *m, struct bad_row *b, enum bad_row_state state)
{
    if (state != b->state) {
        m->unlogged.lost += state == BAD_ROW_LOST;
        note_change(n, m);
    }
    bad_rows_requeue(&m->rows, b, state, state == BAD_ROW_NEW ? 0 : n->now_us + RETRY_US);
}

/* Ends the attempt: removes the resolved rows from the set, and queues the others for a retry. They become
 * BAD_ROW_BLOCKED after an error, and otherwise BAD_ROW_LOST. They keep their state if the attempt was inconclusive:
 * `err` is PENDING, or a member has timed out, but fewer than TIMEOUTS_MAX times in a row. */
static void end_attempt(struct node *n, struct replica *r, enum rgkv_err err)
{
    struct mender *m = &r->mender;
    const bool is_undecided = err == RGKV_PENDING || (!err && m->timeouts && m->timeouts < TIMEOUTS_MAX);
    m->rest_until_us = n->now_us + REST_US;
    ARRAY_FOR_EACH(const struct mend_row, row, m->job.rows, m->job.n) {
        struct bad_row *b = bad_rows_find(&m->rows, buf_bytes(&row->key));
        if (row->condition == ROW_IS_GIVEN_UP)
            node_event(n, "group %" PRIu64 ": a lost block was given up: reading it now fails", r->desc.gid);
        if (row->condition != ROW_IS_BAD) {
            resolve(n, m, b, row->condition == ROW_IS_MENDED);
            continue;
        }
        if (row->reads && !err)
            b->reread_us = n->now_us + REREAD_US;
        postpone(n, m, b, is_undecided ? b->state : err ? BAD_ROW_BLOCKED : BAD_ROW_LOST);
    }
    mend_wait_note_attempt(&r->halt.mend, !m->timeouts);
    if (!m->rows.n)
        m->timeouts = 0;
    m->holds_apply = false;
    mend_job_release(&m->job);
}

/* ---- requests ---- */

static bool is_wanted(const struct mend_row *row) { return row->condition == ROW_IS_BAD && !row->value.len; }

static bool wants_rows(const struct mend_job *j)
{
    ARRAY_FOR_EACH(const struct mend_row, row, j->rows, j->n)
        if (is_wanted(row))
            return true;
    return false;
}

static void end_request(struct node *n, struct replica *r)
{
    struct mender *m = &r->mender;
    m->request.id = 0;
    m->timeouts = m->request.awaited.n ? m->timeouts + wants_rows(&m->job) : 0;
    ARRAY_FOR_EACH(struct mend_row, row, m->job.rows, m->job.n)
        row->gives_up &= !m->timeouts;
    if (may_write(n, r))
        mender_start_job(n, r, &m->job, MEND_STORE);
    else
        end_attempt(n, r, RGKV_PENDING);
}

static void send_request(struct node *n, struct replica *r, uint64_t member, const char *addr, struct bytes keys)
{
    struct member_set *awaited = &r->mender.request.awaited;
    const struct msg_envelope envelope = {r->desc.gid, r->desc.incarnation, r->desc.member, member};
    if (member == r->desc.member)
        return;
    awaited->ids[awaited->n++] = member;
    if (addr && addr[0])
        node_send(n, addr, &(struct msg){.kind = MSG_MEND, .mend = {envelope, r->mender.request.id, keys}});
}

/* Asks all other members for the rows. The members are taken from the view, because a halted replica has no raft
 * configuration. A node that has no view yet uses the raft configuration. */
static void send_requests(struct node *n, struct replica *r, struct bytes keys)
{
    const struct ctrl_group *g = ctrl_view_group(&n->view, r->desc.gid);
    if (g && g->incarnation == r->desc.incarnation) {
        ARRAY_FOR_EACH(const struct ctrl_member, m, g->members, g->n)
            if (!boot_epoch_is_lost(n, m->node))
                send_request(n, r, m->id, boot_epoch_present_addr(n, m), keys);
    } else if (replica_votes(r)) {
        ARRAY_FOR_EACH(const struct raft_member, m, raft_config(r->raft)->members, raft_config(r->raft)->n)
            send_request(n, r, m->id, replica_member_addr(n, r, m->id), keys);
    }
}

static void begin_request(struct node *n, struct replica *r)
{
    struct mender *m = &r->mender;
    struct buf keys = {0};
    ARRAY_FOR_EACH(const struct mend_row, row, m->job.rows, m->job.n)
        if (is_wanted(row))
            snapshot_row_put(&keys, buf_bytes(&row->key), BYTES_EMPTY);
    m->request.id = n->next_request++;
    m->request.awaited.n = 0;
    m->request.until_us = n->now_us + REPLY_WAIT_US;
    send_requests(n, r, buf_bytes(&keys));
    buf_release(&keys);
    if (!m->request.awaited.n)
        end_request(n, r);
}

static void take_value(struct mend_job *j, struct bytes key, struct bytes value)
{
    ARRAY_FOR_EACH(struct mend_row, row, j->rows, j->n)
        if (is_wanted(row) && bytes_eq(buf_bytes(&row->key), key) &&
            row_has_fingerprint(key, value, bytes_of(row->fingerprint, sizeof(row->fingerprint))))
            buf_set(&row->value, value);
}

/* Each value is verified by its fingerprint, so values from late replies and from any sender are accepted. */
void mender_reply(struct node *n, struct replica *r, const struct msg_mend *reply)
{
    struct mender *m = &r->mender;
    struct member_set *awaited = &m->request.awaited;
    struct reader in = reader_of(reply->rows);
    if (!m->request.id)
        return;
    for (struct bytes key, value; snapshot_row_next(&in, &key, &value);)
        take_value(&m->job, key, value);
    for (unsigned i = 0; reply->id == m->request.id && i < awaited->n; i++)
        if (awaited->ids[i] == reply->envelope.from)
            awaited->ids[i] = awaited->ids[--awaited->n];
    if (m->timeouts >= TIMEOUTS_MAX && mender_is_busy(r))
        m->request.until_us = MIN(m->request.until_us, n->now_us + ABSENT_WAIT_US);
    if (!awaited->n || !wants_rows(&m->job) || MUTANT(mend_takes_first_reply))
        end_request(n, r);
}

/* ---- the next job ---- */

static bool is_due(const struct node *n, const struct mender *m, const struct bad_row *b)
{
    return b && (b->state == BAD_ROW_NEW || n->now_us >= MAX(b->retry_us, m->rest_until_us));
}

/* Begins an attempt to repair the bad rows that are due. New rows and lost rows go into separate attempts, because a
 * lost row makes an attempt wait for every member. No row is given up without a view, because only the view names the
 * members that have stepped aside in a recovery. */
static void begin_attempt(struct node *n, struct replica *r)
{
    struct mender *m = &r->mender;
    const unsigned count = mender_is_busy(r) ? MIN(m->rows.n_in[BAD_ROW_NEW], MEND_ROWS_MAX) : MEND_ROWS_MAX;
    const bool knows_members = n->view.version || !manifest_has_peers(&n->manifest);
    for (const struct bad_row *b = m->rows.queue; m->job.n < count && is_due(n, m, b); b = b->next) {
        struct mend_row *row = mend_job_add(&m->job, bad_row_key(b));
        row->gives_up = b->may_give_up && b->state == BAD_ROW_LOST && knows_members;
        row->reads = n->now_us >= b->reread_us || row->gives_up;
    }
    mender_start_job(n, r, &m->job, MEND_EXAMINE);
}

/* Starts the next attempt that is due, or else a pending flush. A series of attempts therefore shares one flush. */
static void work(struct node *n, struct replica *r)
{
    struct mender *m = &r->mender;
    if (m->job.number || m->request.id || !may_write(n, r))
        return;
    if (is_due(n, m, m->rows.queue))
        begin_attempt(n, r);
    else if (m->must_flush && n->now_us >= m->flush_retry_us)
        mender_start_job(n, r, &m->job, MEND_FLUSH);
}

void mender_job_done(struct node *n, struct replica *r, enum rgkv_err err)
{
    struct mender *m = &r->mender;
    m->job.number = 0;
    if (m->job.work == MEND_FLUSH) {
        m->must_flush = err != RGKV_OK;
        m->flush_retry_us = err ? n->now_us + RETRY_US : 0;
    } else if (m->job.work == MEND_EXAMINE && !err && wants_rows(&m->job)) {
        begin_request(n, r);
    } else {
        end_attempt(n, r, err);
    }
    if (!err)
        work(n, r);
}

static void report_mends(struct node *n, struct replica *r)
{
    struct mender *m = &r->mender;
    node_event(n, "group %" PRIu64 ": member %" PRIu64 " has mended %" PRIu64 " of its bad blocks", r->desc.gid,
               r->desc.member, m->unlogged.mended);
    for (; m->unlogged.mended; m->unlogged.mended--)
        metrics_count_mended_row(n);
    m->changed_us = n->now_us;
    node_report_soon(n);
}

/* Reports the results of attempts. A mend is reported only once a restart can no longer meet the bad bytes. */
static void log_results(struct node *n, struct replica *r)
{
    struct mender *m = &r->mender;
    const bool has_mends = m->unlogged.mended && !m->must_flush && !mender_log_has_bad_block(n, r);
    if (n->now_us < m->unlogged.next_us || (!has_mends && !m->unlogged.lost))
        return;
    if (has_mends)
        report_mends(n, r);
    if (m->unlogged.lost)
        node_event(n, "group %" PRIu64 ": member %" PRIu64 " finds no good copy for %" PRIu64 " of its bad blocks",
                   r->desc.gid, r->desc.member, m->unlogged.lost);
    m->unlogged.lost = 0;
    m->unlogged.next_us = n->now_us + LOG_GAP_US;
}

void mender_tick(struct node *n, struct replica *r)
{
    mender_collect(n, r);
    if (r->mender.request.id && n->now_us >= r->mender.request.until_us)
        end_request(n, r);
    work(n, r);
    log_results(n, r);
}

uint64_t mender_deadline_us(const struct node *n, const struct replica *r)
{
    if ((!r->mender.rows.n && !r->mender.unlogged.mended) || !may_write(n, r))
        return UINT64_MAX;
    return n->now_us + (mender_is_busy(r) ? TICK_US : REST_US);
}

void mender_release(struct replica *r)
{
    bad_rows_clear(&r->mender.rows);
    mend_job_release(&r->mender.job);
}
