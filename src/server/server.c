#include "server/server.h"

#include <limits.h>
#include <stdlib.h>
#include <unistd.h>

#include "ctrl/status/last_words.h"
#include "node/request/local_reads.h"
#include "server/backup_timer.h"
#include "server/data_dir.h"
#include "server/internal.h"
#include "server/key_token.h"
#include "server/machine_id.h"
#include "net/addr.h"
#include "net/listener.h"
#include "net/local.h"
#include "store/extents/extent_table.h"

#define SWEEP_MS 1000u
#define DISK_THREADS 24u      /* long jobs (compact.c, prefetch.c) and installations take some of them, logs need the others */
#define ROUND_US 2000u     /* then what came in meanwhile is read */
#define STALL_TOLD_US 200000u /* a heartbeat or four that did not go out */
#define SEGMENT_BYTES_MIN (16u << 10)
#define SEGMENT_BYTES_MAX (16u << 20)

/* ---- inputs ---- */

static void on_stored(void *arg, struct node_input *in) { step(arg, in); }
static void on_store_line(void *arg, const char *text)
{
    struct server *s = arg;
    s->events.line(s->arg, text);
}
static void on_tick(void *arg) { step(arg, &(struct node_input){.kind = NODE_TICK}); }

static void fail(struct server *s, const char *why)
{
    if (!s->failed)
        s->events.failed(s->arg, why);
    s->failed = true;
}

/* Ends the process for NODE_FAILED. The remedy has the absolute path, so that it works in any directory. */
static void fail_with_remedy(struct server *s, const struct node_effect *e)
{
    char dir[PATH_MAX];
    struct buf line = {0};
    buf_put(&line, bytes_str(e->why));
    if (e->needs_recovery)
        last_words_put_recovery(realpath(s->data_dir, dir) ? dir : s->data_dir, &line);
    fail(s, buf_string(&line));
    buf_release(&line);
}

static void received(struct server *s, struct conn *c, const struct msg *m)
{
    struct node_input in = {.kind = NODE_RECEIVED, .conn = conn_id(c), .peer = conn_node(c), .message = m};
    in.addr = conn_peer(c);
    if (m->kind == MSG_HELLO)
        in.key_name = s->keys ? key_list_name(s->keys, c) : NULL;
    step(s, &in);
}

static void gone(struct server *s, uint64_t conn)
{
    step(s, &(struct node_input){.kind = NODE_CONN_CLOSED, .conn = conn});
}

/* ---- connections ---- */

/* Of the cluster's key; 0: the node has none. */
static uint64_t cluster_key_id(const struct server *s)
{
    return s->identity ? (tls_identity_cluster(s->identity) & CTRL_KEY_MASK) | (tls_identity_renews(s->identity) ? CTRL_KEY_RENEWS : 0) : 0;
}

static void fill_hello(void *arg, struct msg *m)
{
    const struct server *s = arg;
    m->kind = MSG_HELLO;
    m->cluster = node_cluster(s->node);
    m->hello.node = node_id(s->node);
    m->hello.client = s->identity && !s->both ? cluster_key_id(s) : 0; /* mounts learn from it that this cluster has keys */
    memcpy(m->hello.addr, s->advertise, sizeof(m->hello.addr));
    memcpy(m->hello.version, s->version, sizeof(m->hello.version));
}

/* The message has arrived on `c`, and has the rights of the connection `authenticated`. */
static void pass_gate(void *owner, struct conn *c, struct conn *authenticated, const struct msg *m)
{
    struct server *s = owner;
    const struct msg *heard = s->keys ? key_list_admits(s->keys, authenticated, m, s->node) : m;
    if (heard)
        received(s, c, heard);
}
static void on_conn_message(void *owner, struct conn *c, const struct msg *m)
{
    struct server *s = owner;
    if (m->kind == MSG_CHANNEL)
        channel_server_request(s->channels, c, &m->channel);
    else
        pass_gate(s, c, c, m);
}
static void on_conn_closed(void *owner, struct conn *c)
{
    struct server *s = owner;
    channel_server_parent_closed(s->channels, c);
    gone(s, conn_id(c));
}
static void on_conn_full(void *owner, struct conn *c, bool full)
{
    step(owner, &(struct node_input){.kind = NODE_CONN_FULL, .conn = conn_id(c), .full = full});
}
static void on_conn_ready(void *owner, struct conn *c)
{
    struct msg m = {.kind = MSG_HELLO};
    fill_hello(owner, &m);
    conn_send_msg(c, &m);
}
static const struct conn_events conn_events = {on_conn_message, on_conn_message, on_conn_closed, on_conn_full, on_conn_ready, NULL};
static const struct channel_events channel_events = {pass_gate, on_conn_closed, on_conn_full};

static bool resolve_segment(void *arg, const struct segment_request *q, struct buf *path)
{
    struct server *s = arg;
    char name[VFS_PATH_BYTES];
    if (!channel_server_knows_pass(s->channels, &q->pass))
        return false;
    struct table *t = local_reads_table(s->node, q->source.gid, q->source.member);
    if (!t)
        return false;
    extent_table_path(t, q->segment, name);
    buf_put(path, bytes_str(name));
    return true;
}

static void on_link_message(void *arg, const char *addr, struct conn *c, const struct msg *m) { received(arg, c, m); }
static void on_link_up(void *arg, const char *addr)
{
    struct server *s = arg;
    if (s->events.greeted)
        s->events.greeted(s->arg, addr);
}
static void on_link_conn_closed(void *arg, uint64_t conn) { gone(arg, conn); }
static void on_link_ended(void *arg, const char *addr) { step(arg, &(struct node_input){.kind = NODE_PEER_ENDED, .addr = addr}); }
static bool on_link_trouble(void *arg, const char *addr, enum conn_trouble what)
{
    struct server *s = arg;
    if (s->events.trouble)
        s->events.trouble(s->arg, addr, what);
    if (what == CONN_OTHER_KEY)
        step(s, &(struct node_input){.kind = NODE_PEER_OTHER_SECRET, .addr = addr});
    return s->both;
}
static const struct links_events links_events = {
    .hello = fill_hello, .up = on_link_up, .message = on_link_message, .conn_closed = on_link_conn_closed, .ended = on_link_ended, .trouble = on_link_trouble};

static bool own_identity(void *arg, struct tls_identity **ret_i)
{
    struct server *s = arg;
    *ret_i = s->identity;
    return true;
}
static void on_renewed(void *arg)
{
    struct server *s = arg;
    if (s->events.renewed)
        s->events.renewed(s->arg);
}
static void authorize_key(void *arg, struct conn *c) { key_list_authorize(((struct server *)arg)->keys, c); }

static bool needs_proof(void *arg, const char *addr)
{
    const struct server *s = arg;
    return s->handshake.local_addr;
}

void server_rekey(struct server *s, struct tls_identity *identity)
{
    tls_identity_unref(s->identity);
    s->identity = identity;
    key_list_renews(s->keys, tls_identity_renews(identity));
    conns_rekeyed(s->conns, identity);
}

bool server_blank(const struct server *s) { return node_cluster(s->node) == 0; }

/* Without a descriptor libuv turns connections away with one that it keeps for that; only when another thread has taken it, this is told, again
 * and again, and the loop would do nothing else. And a log that needs its next file would end the process just as well. */
static void no_descriptor(struct server *s)
{
    fail(s, "no file descriptors are left: the limit (RLIMIT_NOFILE) is too low for this many replicas and connections");
}

/* Newer versions of libuv try again and tell nobody. */
static bool descriptors_gone(const struct server *s)
{
    int fd = s->loop->emfile_fd < 0 ? dup(STDERR_FILENO) : STDERR_FILENO;
    if (fd > STDERR_FILENO)
        close(fd);
    return fd < 0 && errno == EMFILE;
}

static void on_connection(uv_stream_t *listener, int status)
{
    struct server *s = listener->data;
    if (status == UV_EMFILE || status == UV_ENFILE) {
        no_descriptor(s);
        return;
    }
    if (status == 0)
        conns_accept_all(s->conns, listener, &conn_events, s);
}

/* ---- effects ---- */

static void save_manifest(struct server *s, const struct manifest *m)
{
    if (s->keys)
        key_list_follow(s->keys, m);
    buf_clear(&s->manifest);
    manifest_encode(m, &s->manifest);
    data_dir_save(s);
}

static void reply(struct server *s, const struct node_effect *e)
{
    struct conn *c = conns_find(s->conns, e->conn);
    if (c)
        conn_send(c, e->frames);
}

static void again(struct server *s)
{
    if (s->events.again)
        s->events.again(s->arg);
    else
        fail(s, "this node must be restarted");
}

static void duplicate(struct server *s, const struct node_effect *e)
{
    if (s->events.duplicate)
        s->events.duplicate(s->arg, e->why, e->is_copy);
    else
        fail(s, e->why);
}

static void carry_out(struct server *s, struct node_effect *e)
{
    switch (e->kind) {
    case NODE_SEND: links_send(s->links, e->addr, e->frames); break;
    case NODE_REPLY: reply(s, e); break;
    case NODE_SAVE_MANIFEST: save_manifest(s, e->manifest); break;
    case NODE_EVENT: s->events.line(s->arg, e->why); break;
    case NODE_FAILED: fail_with_remedy(s, e); break;
    case NODE_STOPPED: s->events.stopped(s->arg); break;
    case NODE_AGAIN: again(s); break;
    case NODE_DUPLICATE: duplicate(s, e); break;
    case NODE_OPEN_REPLICA: case NODE_COMMIT: case NODE_SAVE: case NODE_FLUSH: case NODE_TRIM: case NODE_PREFETCH: case NODE_COMPACT: case NODE_READ_LOG: case NODE_RESET_LOG:
    case NODE_SNAPSHOT_READ: case NODE_SNAPSHOT_OPEN: case NODE_SNAPSHOT_WRITE: case NODE_SNAPSHOT_INSTALL: case NODE_SNAPSHOT_DISCARD: case NODE_DELETE_REPLICA:
    case NODE_DIGEST: case NODE_RANGE: case NODE_MEASURE: case NODE_SIZE_TABLE: case NODE_RECHECK: case NODE_MEND: case NODE_INSPECT: {
        bool ours = replica_stores_effect(s->stores, e);
        ASSERT(ours);
        break;
    }
    }
}

static void collect(struct server *s)
{
    struct node_effect e;
    s->dirty = false;
    bool more = node_collect(s->node);
    bool sent = false;
    while (node_next(s->node, &e)) {
        if (e.kind != NODE_SEND && !sent) {
            conns_flush(s->conns); /* other nodes have it before this one's disk is asked */
            sent = true;
        }
        carry_out(s, &e);
    }
    s->dirty |= more;
}

static void on_again(uv_idle_t *handle) {}

static void again_set(struct server *s, bool again)
{
    if (again)
        uv_idle_start(&s->again, on_again);
    else
        uv_idle_stop(&s->again);
}

/* What a leader sends goes out while its own disk is written: no sync is waited for on the loop, whose heartbeats would wait, too. */
static void round_end(struct server *s)
{
    bool worked = s->dirty;
    uint64_t until_us = clock_now_us() + ROUND_US;
    bool late = false;
    while (s->dirty && !s->closing && !late) {
        collect(s);
        conns_flush(s->conns);
        late = clock_now_us() >= until_us;
    }
    conns_flush(s->conns);
    again_set(s, s->dirty && !s->closing);
    if (worked && !s->closing)
        ticker_set(&s->ticker, node_deadline_us(s->node));
}

/* A loop that stands still sends no heartbeats: whoever asks why there was an election finds it here. */
static void tell_stall(struct server *s, const struct lag_time *turn)
{
    line_limit_printf(&s->stalls, clock_now_us(), "this node stood still for %llu ms and sent no heartbeats (it computed for %llu ms of that, and waited for the rest)",
                      (unsigned long long)turn->stood_us / 1000, (unsigned long long)turn->worked_us / 1000);
}

/* After the poll, for what came from it; before it, for what timers and closings did: nothing waits through a sleep. */
static void on_check(uv_check_t *handle)
{
    struct server *s = handle->data;
    lag_woke(&s->lag);
    round_end(s);
}

static void on_prepare(uv_prepare_t *handle)
{
    struct server *s = handle->data;
    round_end(s);
    struct lag_time turn = lag_turn(&s->lag);
    if (turn.stood_us >= STALL_TOLD_US)
        tell_stall(s, &turn);
}

static void tell_vitals(struct server *s)
{
    size_t resident = 0;
    int rc = uv_resident_set_memory(&resident);
    (void)rc; /* then 0 is told */
    step(s, &(struct node_input){.kind = NODE_VITALS, .memory_bytes = resident, .stall_us = lag_longest(&s->lag).stood_us});
}

static void tell_space_wait(struct server *s)
{
    bool waits = s->save_waits || replica_stores_wait_for_space(s->stores);
    step(s, &(struct node_input){.kind = NODE_SPACE_WAIT, .full = waits});
}

/* ---- what is counted out here ---- */

static void tell_metrics(struct server *s)
{
    const struct conn_counters *c = conns_counters(s->conns);
    const struct ctrl_report_metric rows[] = {
        {0, CTRL_METRIC_ACCEPTED, 0, c->accepted},
        {0, CTRL_METRIC_CONNECTIONS, 0, conns_count(s->conns)},
        {0, CTRL_METRIC_REFUSED, CTRL_REASON_TOO_MANY, c->refused_full},
        {0, CTRL_METRIC_REFUSED, CTRL_REASON_BAD_FRAME, c->bad_frames},
        {0, CTRL_METRIC_REFUSED, CTRL_REASON_STRANGER, c->strangers + c->unproven},
        {0, CTRL_METRIC_REFUSED, CTRL_REASON_SLOW, c->slow},
        {0, CTRL_METRIC_REFUSED, CTRL_REASON_UNREAD, c->unread},
        {0, CTRL_METRIC_REFUSED, CTRL_REASON_GREEDY, c->greedy},
        {0, CTRL_METRIC_MEMORY, CTRL_MEMORY_BUFFERS, s->memory.buffers},
        {0, CTRL_METRIC_MEMORY, CTRL_MEMORY_CACHE, s->memory.cache},
        {0, CTRL_METRIC_MEMORY, CTRL_MEMORY_INDEXES, s->memory.indexes},
        {0, CTRL_METRIC_LOOP_WORK, 0, lag_longest(&s->lag).worked_us},
        {0, CTRL_METRIC_ADDRESS_GONE, 0, s->address_gone},
        {0, CTRL_METRIC_BACKUP_TIMER, 0, backup_timer_is_enabled()},
        {0, CTRL_METRIC_KEY, 0, cluster_key_id(s)},
        {0, CTRL_METRIC_KEYS_AGE, 0, s->keys ? key_list_age_us(s->keys) / 1000000 : 0},
    };
    static_assert(ARRAY_LEN(rows) <= NODE_METRICS_MAX, "they fit");
    step(s, &(struct node_input){.kind = NODE_METRICS, .metrics = rows, .n_metrics = ARRAY_LEN(rows)});
}

static void on_sweep(uv_timer_t *timer)
{
    struct server *s = timer->data;
    uint64_t now = clock_now_us();
    tell_metrics(s);
    if (descriptors_gone(s)) {
        no_descriptor(s);
        return;
    }
    conns_sweep(s->conns, now);
    if (s->keys)
        key_list_sweep(s->keys, s->node);
    links_sweep(s->links, now);
    replica_stores_sweep(s->stores, now);
    data_dir_look(s);
    tell_space_wait(s);
    if (s->save_waits && !s->save_runs)
        data_dir_save(s);
    memory_limit_check(&s->memory_limit, now);
    tell_vitals(s);
    step(s, &(struct node_input){.kind = NODE_WALL_CLOCK, .wall_us = clock_wall_us()});
}

/* ---- beginning and end ---- */

static enum rgkv_err start_node(struct server *s, const struct server_options *o, struct buf *why)
{
    struct node_options n = o->node;
    memcpy(n.addr, s->advertise, sizeof(n.addr));
    memcpy(s->version, n.version, sizeof(s->version));
    (void)gethostname(n.host, sizeof(n.host));
    n.machine_id = machine_id(n.host);
    n.copies_on_write = vfs_posix_copies_on_write(s->data_dir);
    n.seed = clock_random();
    n.boot = clock_random();
    n.now_us = clock_now_us();
    n.wall_us = clock_wall_us();
    return node_new(&n, &s->node, why);
}

/* Only whole segments can be forgotten: a log that is to stay small has small ones. */
static uint64_t segment_bytes(int64_t snapshot_bytes)
{
    return snapshot_bytes < 0 ? SEGMENT_BYTES_MAX : MIN(MAX((uint64_t)snapshot_bytes / 4, SEGMENT_BYTES_MIN), SEGMENT_BYTES_MAX);
}

static enum rgkv_err start_stores(struct server *s, const struct server_options *o, struct buf *why)
{
    char dir[VFS_PATH_BYTES];
    vfs_path(dir, s->data_dir, WAL_SPARES_NAME);
    s->spares = wal_spares_new(s->vfs, dir, segment_bytes(o->node.snapshot_bytes), clock_random());
    vfs_path(dir, s->data_dir, "replicas");
    return replica_stores_new(&(struct replica_stores_options){.pool = s->pool, .vfs = s->vfs, .ballast = s->ballast, .dir = dir,
        .headroom = s->headroom, .table_budget_bytes = o->table_budget_bytes, .compaction_nice = o->compaction_nice,
        .segment_bytes = segment_bytes(o->node.snapshot_bytes), .spares = s->spares, .step = on_stored,
        .line = on_store_line, .arg = s}, &s->stores, why);
}

static enum rgkv_err start_listener(struct server *s, const struct server_options *o, struct buf *why)
{
    struct listener_options l = {.addr = o->listen, .beyond_loopback = o->beyond_loopback || o->identity};
    enum rgkv_err err = listener_bind(s->loop, &s->listener, &l, s->addr, why);
    s->listener.data = s;
    if (err)
        return err;
    const char *name = o->advertise ? o->advertise : s->addr;
    memcpy(s->advertise, name, strlen(name) + 1);
    return listener_start(&s->listener, s->addr, on_connection, why);
}

/* Starts the local socket of a node with a secret. Root and the node's user may omit the key only there, because a
 * TCP connection may come from a forwarder (net/local.h). */
static enum rgkv_err start_local(struct server *s, struct buf *why)
{
    if (!s->identity || s->both)
        return RGKV_OK;
    s->handshake.local_addr = s->local_addr;
    return local_listen(&s->local, on_connection, s->local_addr, why);
}

static void start_keys(struct server *s)
{
    char key[VFS_PATH_BYTES];
    struct key_list_options k = {.loop = s->loop, .conns = s->conns, .client = {.key = key},
                                 .renewed = on_renewed, .arg = s, .serve_token = key_token_serve};
    k.client.distrusts_forwarders = needs_proof(s, NULL);
    vfs_path(key, s->data_dir, "key");
    k.client.n_controllers = node_controllers(s->node, k.client.controllers);
    s->keys = key_list_new(&k);
    key_list_renews(s->keys, tls_identity_renews(s->identity));
}

static void start_loop(struct server *s, const struct server_options *o)
{
    uv_prepare_init(s->loop, &s->prepare);
    uv_check_init(s->loop, &s->check);
    uv_idle_init(s->loop, &s->again);
    uv_timer_init(s->loop, &s->sweep);
    s->prepare.data = s->check.data = s->sweep.data = s;
    uv_prepare_start(&s->prepare, on_prepare);
    uv_check_start(&s->check, on_check);
    uv_timer_start(&s->sweep, on_sweep, SWEEP_MS, SWEEP_MS);
    lag_init(&s->lag, s->loop);
    s->stalls = (struct line_limit){.line = s->events.line, .arg = s->arg};
    s->memory_limit = (struct memory_limit){.pool = s->pool, .budget_bytes = o->memory_bytes};
    ticker_init(&s->ticker, s->loop, on_tick, s);
    data_dir_init(s);
    s->conns = conns_new(s->loop);
    s->links = links_new(s->loop, s->conns, &links_events, s);
    s->channels = channel_server_new(s->loop, s->conns, &channel_events, s);
    s->segments = segment_server_new(s->loop, s->pool, resolve_segment, s);
    channel_server_give_passes(s->channels, segment_server_addr(s->segments));
    conns_log(s->conns, s->events.line, s->arg);
    uv_pipe_init(s->loop, &s->local, 0);
    s->local.data = s;
    s->handshake = (struct conns_handshake){own_identity, authorize_key, .needs_proof = needs_proof, .open = s->both};
    if (s->identity)
        conns_guard(s->conns, &s->handshake, s);
    conns_limit(s->conns, o->conns_max ? o->conns_max : CONNS_MAX, o->conns_bytes ? o->conns_bytes : CONNS_BYTES_MAX);
}

/* Nothing is left on the loop when it fails. */
static enum rgkv_err server_prepare(const struct server_options *o, struct server *s, struct buf *why)
{
    s->loop = o->loop;
    s->vfs = o->vfs;
    s->events = o->events;
    s->arg = o->arg;
    s->identity = o->identity;
    s->both = o->both;
    return pool_new(s->loop, DISK_THREADS, &s->pool, why);
}

/* After the loop's handles, so that a failure of any step is undone in one way. */
static enum rgkv_err start(struct server *s, const struct server_options *o, struct buf *why)
{
    enum rgkv_err err = start_listener(s, o, why);
    if (!err)
        err = start_local(s, why);
    if (!err)
        err = start_stores(s, o, why);
    if (!err)
        err = start_node(s, o, why);
    if (!err && s->identity)
        start_keys(s);
    return err;
}

enum rgkv_err server_new(const struct server_options *o, struct server **ret_s, struct buf *why)
{
    struct server *s = mem_zalloc(sizeof(*s));
    enum rgkv_err err = server_prepare(o, s, why);
    if (err) {
        tls_identity_unref(s->identity);
        mem_free(s);
        return err;
    }
    s->data_dir = mem_strdup(o->data_dir);
    s->ballast = ballast_new(s->vfs, s->data_dir);
    s->headroom = headroom_new(s->vfs, s->data_dir);
    start_loop(s, o);
    if ((err = start(s, o, why))) {
        server_close(s);
        uv_run(s->loop, UV_RUN_DEFAULT);
        server_free(s);
        return err;
    }
    s->dirty = true; /* a new node has effects already */
    data_dir_look_now(s);
    *ret_s = s;
    return RGKV_OK;
}

const char *server_addr(const struct server *s) { return s->addr; }
const struct conn_counters *server_counters(const struct server *s) { return conns_counters(s->conns); }
void server_stop(struct server *s) { step(s, &(struct node_input){.kind = NODE_STOP}); }
void server_set_address_gone(struct server *s, bool gone) { s->address_gone = gone; }

unsigned server_controllers(const struct server *s, char ret_addrs[MEMBERS_MAX][ADDR_BYTES_MAX])
{
    return node_controllers(s->node, ret_addrs);
}

const struct ctrl_view *server_view(const struct server *s) { return node_view(s->node); }

static void close_handle(void *handle)
{
    if (!uv_is_closing(handle))
        uv_close(handle, NULL);
}

void server_close(struct server *s)
{
    if (s->closing)
        return;
    s->closing = true;
    conns_flush(s->conns); /* the last words: votes for a successor */
    close_handle(&s->listener);
    close_handle(&s->local);
    close_handle(&s->prepare);
    close_handle(&s->check);
    close_handle(&s->again);
    close_handle(&s->sweep);
    ticker_close(&s->ticker, NULL);
    links_close(s->links);
    channel_server_close(s->channels);
    segment_server_close(s->segments);
    conns_close_all(s->conns);
    if (s->keys)
        key_list_close(s->keys);
    if (s->stores)
        replica_stores_close(s->stores);
    pool_close(s->pool);
}

void server_free(struct server *s)
{
    if (!s)
        return;
    ASSERT(s->closing && disk_lane_idle(&s->lane));
    node_free(s->node);
    replica_stores_free(s->stores);
    pool_free(s->pool);
    links_free(s->links);
    channel_server_free(s->channels);
    segment_server_free(s->segments);
    conns_free(s->conns);
    key_list_free(s->keys);
    tls_identity_unref(s->identity);
    buf_release(&s->manifest);
    buf_release(&s->save_why);
    wal_spares_free(s->spares);
    ballast_free(s->ballast);
    headroom_free(s->headroom);
    mem_free(s->data_dir);
    mem_free(s);
}
