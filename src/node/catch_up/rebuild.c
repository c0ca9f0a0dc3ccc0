/* The member's side of a pass (pass.c). One job runs at a time.
 *
 *     NONE ──probe──▶ CLOSING ──▶ MARKING ──▶ REPLACING ──▶ UNMARKING ──▶ INSTALLING ──▶ NONE
 *                                    ▲          │   │ refused
 *                                    ├─new pass─┘   ▼
 *                                    └──probe─── WAITING ◀── a start with a marked table
 *
 * Ranges are disjoint, so they may finish in any order. A crash loses the table's last batches, never earlier ones. So
 * a cursor that is written after its rows is never ahead of them. */
#include "base/mutant.h"
#include "base/size.h"
#include "node/internal.h"

/* Saving the cursor costs a flush, so saves are at least this many ranges and this much time apart. A restart compares
 * the ranges since the last save again. */
#define CURSOR_GAP_RANGES 256u
#define CURSOR_GAP_US 5000000u
#define FULL_AGAIN_US 500000u

static struct rebuild_slot *slot_of(struct rebuild *b, uint64_t number) { return &b->slots[number % RANGE_WINDOW]; }

static void free_slot(struct rebuild_slot *s)
{
    range_release(&s->range);
    s->state = SLOT_FREE;
}

static void free_slots(struct rebuild *b)
{
    while (b->n_slots)
        free_slot(slot_of(b, b->next + --b->n_slots));
}

void rebuild_release(struct replica *r)
{
    free_slots(&r->rebuild);
    mem_free(r->rebuild.slots);
    buf_release(&r->rebuild.mark.cursor);
    buf_release(&r->rebuild.applied);
    buf_release(&r->rebuild.cursor);
    r->rebuild = (struct rebuild){0};
}

static void set_flag(struct node *n, struct replica *r, bool rebuilding)
{
    if (r->desc.rebuilding == rebuilding)
        return;
    r->desc.rebuilding = rebuilding;
    replica_save_flags(n, r);
}

enum rgkv_err rebuild_load(struct node *n, struct replica *r)
{
    enum rgkv_err err = r->desc.gid ? mark_read(r->table, &r->rebuild.mark) : RGKV_NOT_FOUND;
    if (!err)
        r->rebuild.phase = REBUILD_WAITING;
    else if (err == RGKV_NOT_FOUND)
        set_flag(n, r, false);
    return err;
}

/* ---- replies ---- */

/* Sends the reply, in the wide form if more than RANGES_IN_FLIGHT slots are in use. */
static void send_reply(struct node *n, struct replica *r, uint64_t leader, struct msg_range_reply reply)
{
    struct buf *to = replica_out_to(n, r, leader);
    bool is_wide = reply.state == PASS_RUNS && r->rebuild.n_slots > RANGES_IN_FLIGHT;
    enum msg_kind kind = is_wide ? MSG_RANGE_WIDE_REPLY : MSG_RANGE_REPLY;
    reply.envelope = (struct msg_envelope){r->desc.gid, r->desc.incarnation, r->desc.member, leader};
    if (to)
        msg_encode(&(struct msg){.kind = kind, .cluster = n->manifest.cluster, .range_reply = reply}, to);
}

static void reply(struct node *n, struct replica *r, enum pass_state state)
{
    struct rebuild *b = &r->rebuild;
    struct msg_range_reply m = {.pass = b->mark.pass,
                                .state = state,
                                .attempt = b->attempt,
                                .probe = b->probe,
                                .next = b->next,
                                .cursor = buf_bytes(&b->cursor),
                                .empty = b->empty};
    for (unsigned i = 0; i < b->n_slots; i++) {
        const struct rebuild_slot *s = slot_of(b, b->next + i);
        if (s->state != SLOT_FREE)
            range_bits_add(&m.received, i);
        if (s->state == SLOT_DIFFERS && rebuild_room_fits(n, &b->room, s->range.bytes))
            range_bits_add(&m.wanted, i);
    }
    send_reply(n, r, b->leader, m);
}

static void refuse(struct node *n, struct replica *r, const char *why)
{
    node_event(n, "group %llu: refused a snapshot from member %llu: %s", (unsigned long long)r->desc.gid,
               (unsigned long long)r->rebuild.leader, why);
    r->rebuild.phase = REBUILD_WAITING;
    free_slots(&r->rebuild);
    reply(n, r, PASS_REFUSED);
}

/* ---- jobs ---- */

/* The caller has filled the job's batch, if the work needs one. */
static void run(struct node *n, struct replica *r, enum range_work work)
{
    struct rebuild *b = &r->rebuild;
    b->job.work = work;
    b->job_number = ++n->next_job;
    out_effect(&n->out, &(struct node_effect){
                            .kind = NODE_RANGE, .replica = r->id, .number = b->job_number, .range_job = &b->job});
}

/* Saves the progress in the mark. Once a range was emptied for lack of space, the saved cursor stays where it is,
 * because that range does not match the leader's. */
static void write_cursor(struct node *n, struct replica *r)
{
    struct rebuild *b = &r->rebuild;
    if (!b->room.emptied_bytes) {
        b->mark.next = b->next;
        buf_set(&b->mark.cursor, buf_bytes(&b->cursor));
    }
    b->cursor_due_us = n->now_us + CURSOR_GAP_US;
    run(n, r, RANGE_MARK);
}

/* True if the cursor should be saved in the mark now. It is not saved while the table has no rows beyond it: the rows
 * then arrive in key order and form disjoint SST files, which RocksDB need not compact. Writing the mark between them
 * would make those files overlap. After a restart, such a member compares the rows that it already has. */
static bool cursor_is_due(const struct node *n, const struct rebuild *b)
{
    return b->next >= b->mark.next + CURSOR_GAP_RANGES && n->now_us >= b->cursor_due_us && !b->empty &&
           !b->room.emptied_bytes;
}

/* Checks that the leader's rows of the range fit on the disk. If they do not, schedules the deletion of the member's
 * outdated rows in that range, which frees space for a later pass to fill it (P67). Returns false if a flush or a
 * compaction must first show how much space is free. */
static bool check_room(struct node *n, struct replica *r, struct rebuild_slot *s)
{
    struct rebuild *b = &r->rebuild;
    if (rebuild_room_fits(n, &b->room, s->range.bytes))
        return true;
    if (b->room.unflushed_bytes)
        write_cursor(n, r);
    if (b->job_number || r->trim.running)
        return false;
    b->room.emptied_bytes += s->range.bytes;
    b->empty = false; /* Digests are enough to count what is missing. */
    buf_release(&s->range.rows);
    s->state = SLOT_TO_EMPTY;
    return true;
}

/* Starts a job that compares the next offered ranges. It stops at a range whose offer is missing, so that rows are
 * requested from the leader in the order of their keys. */
static void compare_ranges(struct node *n, struct replica *r)
{
    struct rebuild *b = &r->rebuild;
    unsigned i = 0;
    while (i < b->n_slots && slot_of(b, b->next + i)->state != SLOT_FREE &&
           slot_of(b, b->next + i)->state != SLOT_LISTED)
        i++;
    b->job.n_batch = 0;
    for (; i < b->n_slots && b->job.n_batch < RANGE_BATCH_MAX && slot_of(b, b->next + i)->state == SLOT_LISTED; i++)
        b->job.batch[b->job.n_batch++] = &slot_of(b, b->next + i)->range;
    if (b->job.n_batch)
        run(n, r, RANGE_COMPARE_LIST);
}

/* Starts a job that writes the received ranges. All rows that have arrived during the last job share one write, and
 * therefore one sync (P130). */
static void replace_ranges(struct node *n, struct replica *r)
{
    struct rebuild *b = &r->rebuild;
    uint64_t batch_bytes = 0;
    b->job.n_batch = 0;
    for (unsigned i = 0, unfinished = 0; i < b->n_slots && unfinished < RANGES_UNWRITTEN; i++) {
        struct rebuild_slot *s = slot_of(b, b->next + i);
        bool needs_room = s->state == SLOT_DIFFERS || s->state == SLOT_HAS_ROWS;
        unfinished += s->state != SLOT_FINISHED;
        if (needs_room &&
            !(batch_bytes ? rebuild_room_fits(n, &b->room, batch_bytes + s->range.bytes) : check_room(n, r, s)))
            break;
        if (s->state == SLOT_HAS_ROWS || s->state == SLOT_TO_EMPTY)
            b->job.batch[b->job.n_batch++] = &s->range;
        batch_bytes += s->range.rows.len;
    }
    if (!b->job_number && b->job.n_batch)
        run(n, r, RANGE_REPLACE);
}

static void work_on_ranges(struct node *n, struct replica *r)
{
    struct rebuild *b = &r->rebuild;
    if (cursor_is_due(n, b))
        write_cursor(n, r);
    if (!b->job_number)
        replace_ranges(n, r);
    if (!b->job_number)
        compare_ranges(n, r);
}

/* Closes the state machine once it is idle and the manifest is saved. The manifest must durably have the
 * flag `rebuilding` before the table is marked. */
static void close_machine(struct node *n, struct replica *r)
{
    if (!install_is_idle(r) || n->manifest_saving)
        return;
    compact_files(n, r);
    install_close_machine(n, r);
    r->state = REPLICA_REBUILDING;
    r->rebuild.phase = REBUILD_MARKING;
}

static void reset_log(struct node *n, struct replica *r)
{
    const struct mark *m = &r->rebuild.mark;
    if (!install_is_idle(r) || r->compact.resetting)
        return;
    r->state = REPLICA_INSTALLING;
    out_effect(&n->out, &(struct node_effect){
                            .kind = NODE_SNAPSHOT_INSTALL, .replica = r->id, .index = m->index, .term = m->term});
}

static void work(struct node *n, struct replica *r)
{
    struct rebuild *b = &r->rebuild;
    if (!replica_votes(r) || b->job_number || n->now_us < b->again_us)
        return;
    if (b->phase == REBUILD_CLOSING)
        close_machine(n, r);
    switch (b->phase) {
    case REBUILD_NONE:
    case REBUILD_CLOSING:
    case REBUILD_WAITING:
        break;
    case REBUILD_MARKING:
        run(n, r, RANGE_MARK);
        break;
    case REBUILD_REPLACING:
        work_on_ranges(n, r);
        break;
    case REBUILD_UNMARKING:
        run(n, r, RANGE_UNMARK);
        break;
    case REBUILD_INSTALLING:
        reset_log(n, r);
        break;
    }
}

static void end_pass(struct node *n, struct replica *r)
{
    struct rebuild *b = &r->rebuild;
    if (!b->room.emptied_bytes || MUTANT(emptied_counts)) {
        b->phase = REBUILD_UNMARKING;
        return;
    }
    struct buf why = {0};
    buf_printf(&why, "no room for ");
    size_print(&why, b->room.emptied_bytes);
    buf_printf(&why, " of it yet");
    rebuild_room_failed(n, &b->room);
    refuse(n, r, buf_string(&why));
    buf_release(&why);
}

static void advance_cursor(struct node *n, struct replica *r)
{
    struct rebuild *b = &r->rebuild;
    for (struct rebuild_slot *s; b->phase == REBUILD_REPLACING && (s = slot_of(b, b->next))->state == SLOT_FINISHED;) {
        if (!bytes_eq(buf_bytes(&s->range.from), buf_bytes(&b->cursor))) {
            refuse(n, r, "its ranges leave a gap");
            return;
        }
        buf_set(&b->cursor, buf_bytes(&s->range.to));
        free_slot(s);
        b->next++;
        b->n_slots--;
        if (!b->cursor.len)
            end_pass(n, r);
    }
}

static void batch_succeeded(struct rebuild *b)
{
    const bool compared = b->job.work != RANGE_REPLACE;
    for (unsigned i = 0; i < b->job.n_batch; i++) {
        struct rebuild_slot *s = CONTAINER_OF(b->job.batch[i], rebuild_slot, range);
        s->state = compared && !s->range.agrees ? SLOT_DIFFERS : SLOT_FINISHED;
        b->room.unflushed_bytes += s->range.rows.len;
        buf_release(&s->range.rows);
    }
    b->empty |= compared && b->job.empty && !b->room.emptied_bytes; /* An interrupted copy has ended here. */
}

static void job_succeeded(struct rebuild *b)
{
    if (b->job.work != RANGE_MARK && b->job.work != RANGE_UNMARK) {
        batch_succeeded(b);
    } else if (b->phase == REBUILD_UNMARKING) {
        b->phase = REBUILD_INSTALLING;
    } else {
        b->empty |= b->phase == REBUILD_MARKING && b->job.empty;
        b->room.tight |= b->phase == REBUILD_MARKING && b->empty;
        b->room.unflushed_bytes = 0;
        b->phase = REBUILD_REPLACING;
    }
}

void rebuild_job_done(struct node *n, struct replica *r, const struct node_input *i)
{
    struct rebuild *b = &r->rebuild;
    b->job_number = 0;
    b->room.refuses = i->err == RGKV_NO_SPACE;
    if (i->err == RGKV_PENDING || i->err == RGKV_NO_SPACE)
        b->again_us = n->now_us + (b->room.refuses ? FULL_AGAIN_US : TABLE_AGAIN_US);
    else if (i->err == RGKV_PROTOCOL)
        refuse(n, r, "its rows are invalid");
    else if (i->err)
        halt_replica(n, r, i->err, "its table cannot be brought up to date: %s: see FAILURES in rgkvd(8)",
                     i->why ? i->why : rgkv_err_sentence(i->err));
    else
        job_succeeded(b);
    if (i->err)
        return;
    advance_cursor(n, r);
    work(n, r);
    if (b->phase == REBUILD_REPLACING)
        reply(n, r, PASS_RUNS);
}

void rebuild_installed(struct node *n, struct replica *r, const struct node_input *i)
{
    struct rebuild *b = &r->rebuild;
    struct buf size = {0};
    if (!install_open_machine(n, r, i))
        return;
    replica_step(n, r,
                 &(struct raft_input){.kind = RAFT_SNAPSHOT_INSTALLED,
                                      .log_index = b->mark.index,
                                      .log_term = b->mark.term,
                                      .config = &r->applied.config});
    size_print(&size, b->received_bytes);
    node_event(n, "group %llu: installed a snapshot at %llu, of which %s differed", (unsigned long long)r->desc.gid,
               (unsigned long long)b->mark.index, buf_string(&size));
    buf_release(&size);
    reply(n, r, PASS_INSTALLED);
    rebuild_release(r);
    set_flag(n, r, false);
}

/* ---- messages ---- */

static bool applied_fits(const struct msg_range *m)
{
    struct raft_config config;
    uint64_t index, term;
    return !applied_row_decode(m->data, &index, &term, &config) && index == m->header.log_index &&
           term == m->header.log_term && raft_config_voters(&config);
}

static void prepare_slots_and_job(struct replica *r)
{
    struct rebuild *b = &r->rebuild;
    free_slots(b);
    if (!b->slots)
        b->slots = mem_zalloc(RANGE_WINDOW * sizeof(*b->slots));
    b->job = (struct range_job){.table = r->table,
                                .applied = &b->applied,
                                .bytes_max = SNAPSHOT_CHUNK_BYTES,
                                .mark = &b->mark,
                                .group = r->desc.gid,
                                .nshards = r->desc.nshards};
}

static void begin_pass(struct node *n, struct replica *r, const struct msg_range *m)
{
    struct rebuild *b = &r->rebuild;
    struct mark *mark = &b->mark;
    if ((mark->pass != m->pass || mark->index != m->header.log_index) && !MUTANT(cursor_of_any_pass)) {
        mark->next = 0;
        buf_clear(&mark->cursor);
    }
    mark->pass = m->pass;
    mark->index = m->header.log_index;
    mark->term = m->header.log_term;
    replica_step(n, r, &(struct raft_input){.kind = RAFT_MARKED, .log_index = mark->index, .log_term = mark->term});
    set_flag(n, r, true);
    prepare_slots_and_job(r);
    rebuild_room_begin(n, &b->room);
    b->phase = r->state == REPLICA_RUNNING ? REBUILD_CLOSING : REBUILD_MARKING;
    b->leader = m->envelope.from;
    b->attempt = prng_next(&n->prng) | 1;
    b->probe = m->number;
    b->next = mark->next;
    b->empty = false;
    buf_set(&b->cursor, buf_bytes(&mark->cursor));
    buf_set(&b->applied, m->data);
}

/* Begins the pass that a probe announces, or refuses it. A probe that arrives during a job is ignored, because the
 * leader repeats it. */
static void consider_pass(struct node *n, struct replica *r, const struct msg_range *m)
{
    struct rebuild *b = &r->rebuild;
    if (m->step != RANGE_STEP_PROBE || b->job_number || b->phase >= REBUILD_UNMARKING)
        return;
    if (b->room.retry_us && r->trim.running)
        return;
    if (applied_fits(m) && rebuild_room_admits(n, &b->room))
        begin_pass(n, r, m);
    else
        send_reply(n, r, m->envelope.from, (struct msg_range_reply){.pass = m->pass, .state = PASS_REFUSED});
}

static void take_range(struct rebuild *b, const struct msg_range *m)
{
    struct rebuild_slot *s = slot_of(b, m->number);
    bool rows = m->step == RANGE_STEP_ROWS;
    if (m->number - b->next >= RANGE_WINDOW || (s->state != SLOT_FREE && !(rows && s->state == SLOT_DIFFERS)))
        return;
    buf_set(&s->range.from, m->from);
    buf_set(&s->range.to, m->to);
    buf_set(rows ? &s->range.rows : &s->range.digest, m->data);
    s->range.bytes = rows ? m->data.len : m->bytes;
    s->state = rows ? SLOT_HAS_ROWS : SLOT_LISTED;
    b->n_slots = MAX(b->n_slots, (unsigned)(m->number - b->next) + 1);
    b->received_bytes += s->range.rows.len;
}

static void take_list(struct rebuild *b, const struct msg_range *m)
{
    struct reader list = reader_of(m->data);
    struct msg_range one = *m;
    for (struct listed_range item; range_list_next(&list, &item); one.number++, one.from = item.to) {
        one.to = item.to;
        one.bytes = item.bytes;
        one.data = item.digest;
        take_range(b, &one);
    }
}

void rebuild_receive(struct node *n, struct replica *r, const struct msg_range *m)
{
    struct rebuild *b = &r->rebuild;
    bool current = b->phase != REBUILD_NONE && b->phase != REBUILD_WAITING && m->pass == b->mark.pass &&
                   m->envelope.from == b->leader;
    if (!current)
        consider_pass(n, r, m);
    else if (m->step == RANGE_STEP_PROBE)
        b->probe = MAX(b->probe, m->number);
    else if (b->phase == REBUILD_REPLACING && m->step == RANGE_STEP_LIST)
        take_list(b, m);
    else if (b->phase == REBUILD_REPLACING && m->step == RANGE_STEP_ROWS)
        take_range(b, m);
    work(n, r);
    if (current && m->step == RANGE_STEP_PROBE && b->phase == REBUILD_REPLACING)
        reply(n, r, PASS_RUNS);
}

/* ---- time ---- */

void rebuild_tick(struct node *n, struct replica *r)
{
    work(n, r);
    if (r->state != REPLICA_REBUILDING)
        return;
    trim_tick(n, r);
    rebuild_room_measure(n, &r->rebuild.room);
}

uint64_t rebuild_deadline_us(const struct node *n, const struct replica *r)
{
    const struct rebuild *b = &r->rebuild;
    if (b->phase == REBUILD_NONE || !replica_votes(r))
        return UINT64_MAX;
    return b->again_us > n->now_us ? b->again_us : n->now_us + TICK_US;
}
