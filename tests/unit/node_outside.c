#include "tests/unit/node_outside.h"

#include "kv/gc_forecast.h"
#include "kv/move/table_bytes.h"

#include "kv/machine.h"

/* Opens a shard group's machine as if its log had reached the floor earlier, so that the tests need no entry for that. */
static struct kv *open_at_floor(struct outside *w, uint32_t replica, struct table *t)
{
    const struct manifest_replica *desc = &node_replica(w->n, replica)->desc;
    struct kv *k = NULL;
    struct kv_result result;
    if (desc->gid && !w->is_below_floor && kv_open(t, desc->gid, desc->nshards, &k) == RGKV_OK)
        assert_int_equal(kv_apply(k, &(struct kv_command){.kind = KV_FORMAT, .epoch = FORMAT_FLOOR}, &result), RGKV_OK);
    return k;
}

static void open_replica(struct outside *w, uint32_t replica)
{
    struct wal_recovered blank = {.created = true};
    struct table *t = w->kept ? w->tables[0] : (w->tables[w->n_tables++] = table_mem_new());
    step(w, (struct node_input){.kind = NODE_REPLICA_OPENED, .replica = replica, .recovered = w->kept ? w->kept : &blank, .table = t, .kv = open_at_floor(w, replica, t)});
}

static void note_snapshot(struct outside *w, uint64_t id, const struct raft_message *header)
{
    w->snapshots += id != w->snapshot;
    w->snapshot = id;
    w->snapshot_index = header->log_index;
}

static void heard(struct outside *w, uint64_t conn, struct bytes frames)
{
    struct arena arena = {0};
    struct msg m;
    size_t size;
    for (; frames.len; frames = bytes_from(frames, size)) {
        assert_int_equal(frame_size(frames.data, &size), RGKV_OK);
        assert_int_equal(msg_decode(bytes_first(frames, size), &arena, &m), RGKV_OK);
        if (w->watch)
            w->watch(w, conn, &m);
        w->snapshot_acks += m.kind == MSG_SNAPSHOT_ACK;
        if (m.kind == MSG_SNAPSHOT_ACK)
            w->snapshot_ack = m.snapshot_ack;
        w->chunks += m.kind == MSG_SNAPSHOT_CHUNK;
        if (m.kind == MSG_SNAPSHOT_CHUNK)
            note_snapshot(w, m.snapshot_chunk.snapshot_id, &m.snapshot_chunk.header);
        if (m.kind == MSG_RANGE)
            note_snapshot(w, m.range.pass, &m.range.header);
        if (m.kind == MSG_RAFT && m.raft.message.kind == RAFT_APPEND && m.raft.message.n_entries) {
            w->append.to = m.raft.envelope.to;
            w->append.after = m.raft.message.log_index;
            w->append.n = m.raft.message.n_entries;
        }
        if (m.kind == MSG_KV_REQUEST && m.kv_request.request.op == KV_RENAME_TARGET && m.kv_request.gid < ARRAY_LEN(w->lands))
            w->lands[m.kv_request.gid]++;
        if (m.kind == MSG_FOUND_STATE)
            w->founded = m.found_state.record.cluster;
        if (m.kind == MSG_FOUND_ASK)
            w->list_hash = m.found_ask.list_hash;
        w->records += m.kind == MSG_FOUND;
        if (m.kind == MSG_POLL && m.poll.has_report) {
            w->reports++;
            w->reported = m.poll.report.n_replicas;
            w->lost = 0;
            for (unsigned i = 0; i < w->reported; i++)
                w->lost += m.poll.report.replicas[i].lost;
        }
        if (m.kind == MSG_ADMIN_REPLY && m.id < ARRAY_LEN(w->answers)) {
            w->answers[m.id] = m.admin_reply.result.err;
            w->reasoned = m.admin_reply.result.why[0] != 0;
        }
        if (m.kind == MSG_KV_REPLY && m.id < ARRAY_LEN(w->answers)) {
            w->answers[m.id] = m.kv_reply.err;
            w->n_answers[m.id]++;
            w->shard_time_us = m.kv_reply.shard_time_us;
        }
        msg_release(&m);
    }
    arena_release(&arena);
}

static void saved(struct outside *w, uint32_t replica)
{
    enum rgkv_err err = kv_saving_write(&w->saving);
    step(w, (struct node_input){.kind = NODE_SAVED, .replica = replica, .err = err});
}

void save_is_due(struct outside *w)
{
    struct replica *r = w->n->replicas[0];
    overlay_delete(&r->kv->rows, bytes_str("a row"));
    assert_int_equal(kv_finish(r->kv, buf_bytes(&r->applied.row)), RGKV_OK);
    kv_full_at(r->kv, 1);
}

void save_ends(struct outside *w) { saved(w, 1); }

void chunk_read_ends(struct outside *w)
{
    chunk_read(w->source);
    step(w, (struct node_input){.kind = NODE_SNAPSHOT_READ_DONE, .replica = 1, .number = w->chunk_read});
}

void chunk_write_ends(struct outside *w)
{
    enum rgkv_err err = chunk_write(&w->sink);
    step(w, (struct node_input){.kind = NODE_SNAPSHOT_WRITTEN, .replica = 1, .err = err, .number = w->chunk_written, .sink = &w->sink});
}

static void carry_out(struct outside *w, struct node_effect *e)
{
    w->asked[e->kind]++;
    switch (e->kind) {
    case NODE_COMMIT:
        wal_batch_release(&e->batch);
        if (!w->hangs)
            step(w, (struct node_input){.kind = NODE_COMMITTED, .replica = e->replica, .disk_bytes = w->log_bytes});
        break;
    case NODE_SAVE_MANIFEST:
        w->saved_format = e->manifest->format;
        if (!w->saves_hang)
            step(w, (struct node_input){.kind = NODE_MANIFEST_SAVED});
        break;
    case NODE_OPEN_REPLICA:
        if (!w->opens_hang && w->n_tables < ARRAY_LEN(w->tables)) /* more never come to an end of it */
            open_replica(w, e->replica);
        break;
    case NODE_REPLY:
        w->reply_bytes_most = MAX(w->reply_bytes_most, e->frames.len);
        w->replies_bytes += e->frames.len;
        w->turn_bytes += e->frames.len;
        w->turn_bytes_most = MAX(w->turn_bytes_most, w->turn_bytes);
        heard(w, e->conn, e->frames);
        break;
    case NODE_SEND: heard(w, 0, e->frames); break;
    case NODE_READ_LOG: w->fetch = e->fetch; break;
    case NODE_SAVE:
        w->saving = e->saving;
        if (!w->tables_hang)
            saved(w, e->replica);
        break;
    case NODE_SNAPSHOT_READ:
        w->source = e->source;
        w->chunk_read = e->number;
        if (!w->reads_hang)
            chunk_read_ends(w);
        break;
    case NODE_SNAPSHOT_WRITE:
        w->sink = e->sink;
        w->chunk_written = e->number;
        if (!w->tables_hang)
            chunk_write_ends(w);
        break;
    case NODE_TRIM: /* never comes to an end */
        buf_release(&e->from);
        buf_release(&e->to);
        break;
    case NODE_MEASURE: {
        struct buf sizes = {0};
        kv_prefetch(w->tables[e->replica - 1], buf_bytes(&e->from));
        forecast_measure(w->tables[e->replica - 1], buf_bytes(&e->to), &sizes);
        buf_release(&e->from);
        buf_release(&e->to);
        step(w, (struct node_input){.kind = NODE_MEASURED, .replica = e->replica, .sizes = buf_bytes(&sizes)});
        buf_release(&sizes);
        break;
    }
    case NODE_RANGE:
        step(w, (struct node_input){.kind = NODE_RANGE_DONE, .replica = e->replica, .number = e->number, .err = range_job_run(e->range_job)});
        break;
    case NODE_MEND: ASSERT(false); break; /* These tables have no extents. */
    case NODE_INSPECT: step(w, (struct node_input){.kind = NODE_INSPECTED, .replica = e->replica}); break;
    case NODE_RECHECK: step(w, (struct node_input){.kind = NODE_RECHECKED, .replica = e->replica}); break;
    case NODE_SIZE_TABLE: {
        struct buf sizes = {0};
        table_bytes_measure(w->tables[e->replica - 1], (uint32_t)e->number, NULL, &sizes);
        step(w, (struct node_input){.kind = NODE_TABLE_SIZED, .replica = e->replica, .sizes = buf_bytes(&sizes)});
        buf_release(&sizes);
        break;
    }
    case NODE_PREFETCH: {
        struct buf rows = {0};
        w->prefetches = true;
        kv_fetch(w->tables[e->replica - 1], buf_bytes(&e->from), e->fetches ? &rows : NULL);
        w->prefetches = false;
        buf_release(&e->from);
        w->warm = e->number;
        if (!w->reads_hang)
            step(w, (struct node_input){.kind = NODE_PREFETCHED, .replica = e->replica, .number = e->number, .fetched = &rows});
        buf_release(&rows);
        break;
    }
    case NODE_EVENT:
        w->told_to_replace += strstr(e->why, "Replace it") != NULL;
        w->told_to_upgrade += strstr(e->why, "upgrade its nodes") != NULL;
        break;
    case NODE_FAILED: w->failed = true; break;
    default: break;
    }
}

static bool borrows(const struct node_effect *e) { return e->frames.len || e->kind == NODE_EVENT; }

void collect(struct outside *w)
{
    struct node_effect effects[64];
    bool more = true;
    for (unsigned n = 1; more || n;) {
        more = node_collect(w->n);
        w->turn_bytes = 0;
        for (n = 0; n < ARRAY_LEN(effects) && node_next(w->n, &effects[n]);)
            n++;
        /* Frames and texts are valid only until the next step, which the other effects cause. */
        for (unsigned i = 0; i < n; i++)
            if (borrows(&effects[i]))
                carry_out(w, &effects[i]);
        for (unsigned i = 0; i < n; i++)
            if (!borrows(&effects[i]))
                carry_out(w, &effects[i]);
    }
}

void step(struct outside *w, struct node_input in)
{
    in.now_us = w->now_us;
    node_step(w->n, &in);
}

void receive(struct outside *w, const struct msg *m)
{
    step(w, (struct node_input){.kind = NODE_RECEIVED, .conn = 9, .message = m});
    collect(w);
}

void start(struct outside *w)
{
    struct buf why = {0};
    struct node_options o = {.seed = 1, .boot = 1, .now_us = w->now_us, .addr = ME, .n_controllers = 2,
                             .controllers = {ME, OTHER}, .nshards = 4, .manifest = &w->manifest};
    assert_int_equal(node_new(&o, &w->n, &why), RGKV_OK);
    collect(w);
}

struct outside blank_controller(void)
{
    struct outside w = {.now_us = 1000000, .manifest = {.node = NODE}};
    return w;
}

struct raft_member me(void) { return (struct raft_member){.id = 1, .node = NODE, .voter = true, .addr = ME}; }

struct outside lone_controller(void)
{
    return (struct outside){.now_us = 1000000, .manifest = {.node = NODE, .cluster = CLUSTER, .addr = ME, .n_controllers = 1, .controllers = {ME},
                            .founding = {.cluster = CLUSTER, .nshards = 4, .n = 1, .members = {me()}}, .n_replicas = 1, .replicas = {{
                            .member = 1, .nshards = 4, .blank = true, .founding = {.n = 1, .members = {me()}}}}}};
}

struct outside member(void)
{
    struct outside w = {.now_us = 1000000, .manifest = {.node = NODE, .cluster = CLUSTER, .addr = ME, .n_controllers = 1,
                        .controllers = {OTHER}, .n_replicas = 1, .replicas = {{.gid = 3, .incarnation = 1, .member = 1, .nshards = 4, .blank = true,
                        .founding = {.n = 2, .members = {me(), {.id = 2, .node = 6, .voter = true, .addr = OTHER}}}}}}};
    return w;
}

struct outside member_of_three(void)
{
    struct outside w = member();
    w.manifest.replicas[0].founding.n = 3;
    w.manifest.replicas[0].founding.members[2] = (struct raft_member){.id = 3, .node = 7, .voter = true, .addr = THIRD};
    return w;
}

struct outside as_controller(struct outside w)
{
    w.manifest.replicas[0].gid = w.manifest.replicas[0].incarnation = 0;
    return w;
}

struct msg_envelope envelope_from(const struct outside *w, uint64_t member)
{
    return (struct msg_envelope){w->manifest.replicas[0].gid, w->manifest.replicas[0].incarnation, member, 1};
}

void stop(struct outside *w)
{
    node_free(w->n);
    for (unsigned i = 0; i < w->n_tables; i++)
        table_free(w->tables[i]);
}

void tick(struct outside *w, uint64_t us)
{
    w->now_us += us;
    step(w, (struct node_input){.kind = NODE_TICK});
    collect(w);
}

void ticks_for(struct outside *w, uint64_t us)
{
    for (uint64_t passed = 0; passed < us; passed += 50000)
        tick(w, 50000);
}

void wait_a_while(struct outside *w)
{
    tick(w, TABLE_AGAIN_US);
}

void table_is_held(struct outside *w)
{
    table_mem_hold(w->tables[0], true);
    save_is_due(w);
    collect(w);
    save_is_due(w);
}

void answer_poll(struct outside *w, struct ctrl_view view)
{
    tick(w, 100000);
    view.format = view.format ? view.format : FORMAT_FLOOR;
    struct msg m = {.kind = MSG_VIEW, .id = w->n->poll.id, .cluster = CLUSTER, .view = {.changed = true, .view = view}};
    assert_int_not_equal(m.id, 0);
    receive(w, &m);
}

struct ctrl_tombstone tombstone_of(const struct outside *w)
{
    const struct manifest_replica *r = &w->manifest.replicas[0];
    return (struct ctrl_tombstone){.node = NODE, .gid = r->gid, .incarnation = r->incarnation, .member = r->member};
}

void buried(struct outside *w)
{
    struct ctrl_shard shards[4] = {{0}};
    struct ctrl_tombstone tombstone = tombstone_of(w);
    answer_poll(w, (struct ctrl_view){.cluster = CLUSTER, .version = 9, .nshards = 4, .shards = shards, .n_tombstones = 1, .tombstones = &tombstone});
    assert_int_equal(w->asked[NODE_DELETE_REPLICA], 1);
}

struct ctrl_group group_here(uint64_t gid, uint64_t incarnation, uint64_t member)
{
    return (struct ctrl_group){.gid = gid, .incarnation = incarnation, .founded = true, .n = 1,
                               .members = {{.id = member, .node = NODE, .founding = true, .addr = ME}}};
}

unsigned rows_in(struct table *t)
{
    unsigned n = 0;
    struct table_iter *i = table_iter(t, NULL, BYTES_EMPTY, BYTES_EMPTY);
    while (t->ops->iter_next(i))
        n++;
    t->ops->iter_free(i);
    return n;
}

struct kv_shard_status status_of(struct outside *w, uint32_t shard)
{
    struct node_replica_info info;
    struct kv_shard_status st;
    assert_true(node_replica_info(w->n, 0, &info) && info.kv);
    kv_shard_status(info.kv, shard, &st);
    return st;
}

struct outside with_large_value(void)
{
    struct outside w = member();
    static uint8_t data[DATA_BYTES_MAX];
    struct ctrl_shard shards[4] = {{.target = 3, .epoch = 1}, {.target = 3, .epoch = 1}, {.target = 3, .epoch = 1}, {.target = 3, .epoch = 1}};
    struct ctrl_group group = group_here(3, 1, 1);
    struct ctrl_view v = {.cluster = CLUSTER, .version = 2, .nshards = 4, .shards = shards, .n_groups = 1, .groups = &group};
    w.manifest.replicas[0].founding.n = 1;
    start(&w);
    answer_poll(&w, v);
    for (unsigned s = 0; s < 4; s++)
        shards[s] = (struct ctrl_shard){.holder = 3, .epoch = 1};
    v.version = 3;
    answer_poll(&w, v);
    const struct bytes key = bytes_str("k");
    struct msg put = {.kind = MSG_KV_REQUEST, .id = 1, .cluster = CLUSTER, .kv_request = {.gid = 3, .request = {
        .op = KV_PUT, .client = 1, .seq = 1, .floor = 1, .shard = kv_key_shard(key, 4), .key = key, .mode = 0644, .data = bytes_of(data, sizeof(data))}}};
    receive(&w, &put);
    assert_true(w.n_answers[1] == 1 && w.answers[1] == RGKV_OK);
    w.reply_bytes_most = w.replies_bytes = 0;
    return w;
}

void member_says(struct outside *w, uint64_t from, struct raft_message m)
{
    m.from = from;
    m.to = 1;
    struct msg wire = {.kind = MSG_RAFT, .cluster = CLUSTER, .raft = {.envelope = envelope_from(w, from), .message = m}};
    wire.raft.disk = w->full_disk;
    wire.raft.full = w->full_disk.total_bytes != 0;
    receive(w, &wire);
}

void other_says(struct outside *w, struct raft_message m) { member_says(w, 2, m); }

void lead_after(struct outside *w, uint64_t term)
{
    other_says(w, (struct raft_message){.kind = RAFT_TIMEOUT_NOW, .term = term, .transfer = true});
    other_says(w, (struct raft_message){.kind = RAFT_VOTE_REPLY, .term = term + 1});
    assert_true(replica_is_leader(w->n->replicas[0]));
}

void one_entry_is_committed(struct outside *w)
{
    struct raft_entry e = {.index = 1, .term = 7, .kind = RAFT_NOOP};
    other_says(w, (struct raft_message){.kind = RAFT_APPEND, .term = 7, .commit = 1, .n_entries = 1, .entries = &e});
}

void propose(struct outside *w, uint64_t request)
{
    struct blob *payload = w->n->replicas[0]->kv ? kv_command_encode(&(struct kv_command){.kind = KV_CLOCK, .time_us = 1})
                                                 : ctrl_command_encode(&(struct ctrl_command){.op = CTRL_FORMAT, .epoch = FORMAT_FLOOR});
    assert_int_equal(replica_propose(w->n, w->n->replicas[0], payload, 9, request), RGKV_OK);
    collect(w);
}

enum rgkv_err admin(struct outside *w, uint64_t id, struct ctrl_command c)
{
    struct msg m = {.kind = MSG_ADMIN_REQUEST, .id = id, .cluster = CLUSTER, .admin_request = {.command = c}};
    m.admin_request.command.client = 1;
    m.admin_request.command.seq = id;
    w->answers[id] = RGKV_ERR_COUNT;
    receive(w, &m);
    return w->answers[id];
}

void group_says(struct outside *w, enum kv_shard_state state)
{
    const struct ctrl_view *v = ctrl_view(w->n->replicas[0]->ctrl);
    const struct ctrl_group *g = ctrl_view_group(v, 101);
    struct ctrl_report_shard shards[4];
    for (uint32_t i = 0; i < 4; i++)
        shards[i] = (struct ctrl_report_shard){.shard = i, .state = state, .epoch = 1};
    struct ctrl_report_replica r = {.gid = 101, .incarnation = g->incarnation, .member = g->members[0].id, .leader = true, .term = 1,
                                    .n_shards = state == KV_NONE ? 0 : 4, .shards = shards};
    struct msg m = {.kind = MSG_POLL, .id = 7, .cluster = CLUSTER, .poll = {.version = v->version, .hold_us = 1000000, .has_report = true,
                    .report = {.node = 6, .format = FORMAT_FLOOR, .addr = OTHER, .n_replicas = g->founded, .replicas = &r}}};
    receive(w, &m);
    ticks_for(w, 200000);
}
