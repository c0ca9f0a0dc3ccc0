#include "tests/unit/node_site.h"

static void take_status(struct test_mount *m, struct bytes statuses)
{
    struct reader in = reader_of(statuses);
    range_set_release(&m->status.holdings);
    lock_status_read(&in, &m->status);
    assert_true(in.ok && !in.rest.len);
}

static void take_recalls(struct test_mount *m, struct bytes recalls)
{
    struct reader in = reader_of(recalls);
    struct recalls_head head;
    recalls_head_read(&in, &head);
    for (m->newest_recall = head.first - 1; in.ok && in.rest.len; m->newest_recall++)
        read_recall_read(&in, &m->recall);
    assert_true(in.ok);
    m->recall.name = BYTES_EMPTY;
}

static void watch(struct outside *w, uint64_t conn, const struct msg *m)
{
    struct site *s = CONTAINER_OF(w, site, w);
    if (m->kind == MSG_KV_REQUEST && m->kv_request.request.op == KV_LOCK_BAR) {
        assert_true(s->n_bars < ARRAY_LEN(s->bars));
        struct sent_bar *bar = &s->bars[s->n_bars++];
        *bar = (struct sent_bar){.id = m->id, .shard = m->kv_request.request.shard};
        assert_true(lock_target_parse(m->kv_request.request.data, &bar->target));
    }
    if (conn == 0 || conn >= MOUNTS_END)
        return;
    struct test_mount *mount = &s->mounts[conn];
    if (m->kind == MSG_RECALL) {
        take_recalls(mount, m->recall.recalls);
        return;
    }
    if (m->kind == MSG_NOTICE) {
        mount->notices++;
        take_status(mount, m->notice.statuses);
        return;
    }
    assert_int_equal(m->kind, MSG_KV_REPLY);
    mount->err = m->kv_reply.err;
    mount->attr = m->kv_reply.attr;
    buf_clear(&mount->facts);
    buf_put(&mount->facts, m->kv_reply.facts);
    buf_clear(&mount->data);
    buf_put(&mount->data, m->kv_reply.data);
    if (mount->op == KV_LOCK && !mount->err)
        take_status(mount, m->kv_reply.data);
}

struct replica *site_replica(struct site *s) { return s->w.n->replicas[0]; }

static struct raft_status raft_of(struct site *s)
{
    struct raft_status status;
    raft_status(site_replica(s)->raft, &status);
    return status;
}

void site_settle(struct site *s)
{
    collect(&s->w);
    for (uint64_t last = 0; last != raft_of(s).last_index;) {
        uint64_t term = raft_of(s).term;
        last = raft_of(s).last_index;
        if (!s->holds_entries)
            other_says(&s->w, (struct raft_message){
                                  .kind = RAFT_APPEND_REPLY, .term = term, .log_index = last, .log_term = term});
        other_says(&s->w, (struct raft_message){.kind = RAFT_HEARTBEAT_REPLY,
                                                .term = term,
                                                .round = s->holds_rounds ? 0 : UINT32_MAX});
    }
}

void site_wait(struct site *s, uint64_t us)
{
    for (uint64_t end_us = s->w.now_us + us; s->w.now_us < end_us;) {
        uint64_t at_us = MIN(node_deadline_us(s->w.n), end_us);
        tick(&s->w, at_us > s->w.now_us ? at_us - s->w.now_us : 1000);
        site_settle(s);
    }
}

void site_reelect(struct site *s)
{
    uint64_t term = raft_of(s).term + 1;
    other_says(&s->w, (struct raft_message){.kind = RAFT_HEARTBEAT, .term = term});
    lead_after(&s->w, term);
    site_settle(s);
}

void site_take_view(struct site *s, struct ctrl_shard shard)
{
    struct ctrl_shard shards[SHARDS] = {shard, shard, shard, shard};
    struct ctrl_group group = group_here(3, 1, 1);
    group.members[group.n++] = (struct ctrl_member){.id = 2, .node = 6, .founding = true, .addr = OTHER};
    answer_poll(&s->w, (struct ctrl_view){.cluster = CLUSTER,
                                          .version = s->w.n->view.version + 1,
                                          .format = FORMAT_NEWEST,
                                          .nshards = SHARDS,
                                          .shards = shards,
                                          .n_groups = 1,
                                          .groups = &group});
    site_settle(s);
}

int site_setup(void **state)
{
    struct site *s = mem_zalloc(sizeof(*s));
    s->w = member();
    s->w.watch = watch;
    start(&s->w);
    site_reelect(s);
    site_take_view(s, (struct ctrl_shard){.target = 3, .epoch = 1});
    site_take_view(s, (struct ctrl_shard){.holder = 3, .epoch = 1});
    site_wait(s, 200000);
    assert_int_equal(kv_format(site_replica(s)->kv), FORMAT_NEWEST);
    *state = s;
    return 0;
}

int site_teardown(void **state)
{
    struct site *s = *state;
    stop(&s->w);
    for (unsigned i = 0; i < MOUNTS_END; i++) {
        buf_release(&s->mounts[i].data);
        buf_release(&s->mounts[i].facts);
        range_set_release(&s->mounts[i].status.holdings);
    }
    mem_free(s);
    return 0;
}

void site_propose(struct site *s, struct kv_command c)
{
    assert_int_equal(replica_propose(s->w.n, site_replica(s), kv_command_encode(&c), 0, 0), RGKV_OK);
}

unsigned site_sessions(struct site *s) { return (unsigned)kv_lock_counts(site_replica(s)->kv).sessions; }

uint64_t site_metric(struct site *s, enum ctrl_metric id)
{
    struct arena arena = {0};
    struct ctrl_report report;
    uint64_t value = UINT64_MAX;
    metrics_report(s->w.n, false, &arena, &report);
    for (unsigned i = 0; i < report.n_metrics; i++)
        if (report.metrics[i].id == id)
            value = report.metrics[i].value;
    arena_release(&arena);
    return value;
}

void site_answer_bar(struct site *s, unsigned i, enum rgkv_err err)
{
    assert_true(i < s->n_bars);
    struct msg reply = {.kind = MSG_KV_REPLY, .id = s->bars[i].id, .cluster = CLUSTER, .kv_reply.err = err};
    s->bars[i] = s->bars[--s->n_bars];
    receive(&s->w, &reply);
    site_settle(s);
}

/* ---- mounts ---- */

void mount_submit(struct site *s, uint64_t client, struct kv_request q)
{
    struct test_mount *mount = &s->mounts[client];
    q.client = client;
    if (!kv_op_reads(q.op)) {
        q.seq = q.floor = ++mount->seq[q.shard];
        q.born_us = status_of(&s->w, q.shard).time_us;
    }
    mount->op = q.op;
    mount->err = NO_REPLY;
    struct msg m = {.kind = MSG_KV_REQUEST, .id = 100, .cluster = CLUSTER, .kv_request = {.gid = 3, .request = q}};
    step(&s->w, (struct node_input){.kind = NODE_RECEIVED, .conn = client, .message = &m});
}

enum rgkv_err mount_request(struct site *s, uint64_t client, struct kv_request q)
{
    mount_submit(s, client, q);
    site_settle(s);
    return s->mounts[client].err;
}

struct test_file mount_create(struct site *s, enum kv_op op, const char *key)
{
    struct kv_request q = {.op = op,
                           .key = bytes_str(key),
                           .shard = kv_key_shard(bytes_str(key), SHARDS),
                           .mode = 0755};
    assert_int_equal(mount_request(s, CAROL, q), RGKV_OK);
    return (struct test_file){.key = key, .ino = s->mounts[CAROL].attr.ino, .shard = q.shard};
}

static void send_update(struct site *s, uint64_t client, struct kv_request q, struct lock_update *u)
{
    struct buf data = {0};
    u->serial = ++s->mounts[client].serial;
    lock_update_put(&data, u);
    q.op = KV_LOCK;
    q.data = buf_bytes(&data);
    assert_int_equal(mount_request(s, client, q), RGKV_OK);
    buf_release(&data);
}

const struct lock_status *mount_lock(struct site *s, uint64_t client, struct test_file f)
{
    struct lock_update u = {.ino = f.ino, .root_epoch = 1, .host = bytes_str("host"), .n_wants = 1};
    u.wants[0] = (struct lock_want){.id = 1, .range = {LOCK_FLOCK, LOCK_FLOCK, LOCK_EXCLUSIVE}};
    send_update(s, client,
                (struct kv_request){.flags = KV_IF_INO, .ino = f.ino, .key = bytes_str(f.key), .shard = f.shard}, &u);
    return &s->mounts[client].status;
}

void mount_unlock(struct site *s, uint64_t client, struct test_file f)
{
    const struct lock_status *status = &s->mounts[client].status;
    struct lock_update u = {.ino = f.ino, .token = status->token, .seen = status->revision};
    send_update(s, client, (struct kv_request){.shard = f.shard}, &u);
}

void mount_send_renewal(struct site *s, uint64_t client, uint32_t n_locks, unsigned n_reports,
                        struct lock_report report)
{
    const struct lock_status *status = &s->mounts[client].status;
    struct buf data = {0}, reports = {0};
    for (unsigned i = 0; i < n_reports; i++)
        lock_report_put(&reports, &report);
    lock_renewal_put(&data, &(struct lock_renewal){status->shard, status->token, n_locks, buf_bytes(&reports)});
    mount_submit(s, client, (struct kv_request){.op = KV_LOCK_RENEW, .shard = status->shard, .data = buf_bytes(&data)});
    memset(data.data, 0xff, data.len); /* The node has only borrowed it. */
    buf_release(&data);
    buf_release(&reports);
    site_settle(s);
}

enum session_verdict mount_renew(struct site *s, uint64_t client)
{
    mount_send_renewal(s, client, 0, 0, (struct lock_report){0});
    assert_int_equal(s->mounts[client].err, RGKV_OK);
    return (enum session_verdict)s->mounts[client].data.data[0];
}

unsigned mount_list(struct site *s, uint64_t client, struct lock_list_request limits, uint64_t within,
                    struct lock_scan *ret_scan)
{
    struct kv_request q = {.op = KV_LOCK_LIST, .within = within};
    struct buf data = {0};
    unsigned requests = 0;
    for (lock_scan_init(ret_scan, SHARDS); lock_scan_request(ret_scan, &q.shard, &data); requests++) {
        struct lock_list_request plain;
        assert_true(lock_list_request_parse(q.shard, buf_bytes(&data), &plain));
        limits.from = plain.from;
        buf_clear(&data);
        lock_list_request_put(&data, &limits);
        q.data = buf_bytes(&data);
        assert_int_equal(mount_request(s, client, q), RGKV_OK);
        assert_true(lock_scan_reply(ret_scan, buf_bytes(&s->mounts[client].data)));
    }
    buf_release(&data);
    return requests;
}
