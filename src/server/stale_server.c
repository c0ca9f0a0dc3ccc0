#include "server/stale_server.h"

#include <stdio.h>

#include "loop/clock.h"
#include "net/conn.h"
#include "net/listener.h"
#include "net/local.h"
#include "node/stale_copy.h"
#include "server/replica_files.h"

#define ATTEMPTS_MAX 5u /* A running node may replace a file while it is being opened. */
#define SWEEP_MS 1000u

struct held_poll {
    uint64_t conn, id;
};

struct stale_server {
    struct stale_copy *copy;
    uint64_t cluster, node;
    char addr[ADDR_BYTES_MAX], local_addr[ADDR_BYTES_MAX];
    uv_tcp_t listener;
    uv_pipe_t local;
    uv_prepare_t flush;
    uv_timer_t sweep;
    struct conns *conns;
    struct conns_handshake handshake;
    struct tls_identity *identity;
    struct held_poll *polls; /* Held until the next sweep, because a client polls again after each reply. */
    size_t n_polls, polls_cap;
};

/* ---- the files ---- */

/* Adds one replica's table and log to the copy. The table is opened first, because a running node shortens its log only
 * after the table has the entries. */
static enum rgkv_err add_files(struct stale_copy *copy, const struct manifest_replica *r, struct replica_files *f,
                               struct buf *why)
{
    struct table *t = NULL;
    struct applied position;
    struct wal_recovered log = {0};
    enum rgkv_err err = replica_files_view_table(f, &t, why);
    err = err ? err : stale_copy_position(t, r, &position, why);
    err = err ? err : replica_files_view_log(f, position.index, &log, why);
    err = err ? err : stale_copy_add(copy, r, t, &position, &log, why);
    wal_recovered_release(&log);
    if (err)
        table_free(t);
    return err;
}

static enum rgkv_err add_replica(struct stale_copy *copy, const struct manifest_replica *r, struct replica_files *f,
                                 struct buf *why)
{
    if (r->old)
        return FAILURE(why, RGKV_STALE, "it is an old copy, which rgkvfs recover --export can make readable");
    if (r->log_only)
        return FAILURE(why, RGKV_DAMAGED, "its table is damaged");
    enum rgkv_err err = RGKV_IO;
    for (unsigned i = 0; i < ATTEMPTS_MAX && err && err != RGKV_BUSY; i++) {
        buf_clear(why);
        err = add_files(copy, r, f, why);
    }
    return err == RGKV_NOT_FOUND && !why->len ? FAILURE(why, err, "its files are missing") : err;
}

static void add_replicas(struct stale_copy *copy, const struct stale_server_options *o, struct buf *notes)
{
    struct replica_files f = {.vfs = vfs_posix_new(), .shared = table_rocks_shared_new(o->cache_bytes, 0)};
    struct buf why = {0};
    ARRAY_FOR_EACH(const struct manifest_replica, r, o->manifest->replicas, o->manifest->n_replicas) {
        f.identity = (struct wal_identity){o->manifest->cluster, r->gid, r->incarnation, r->member};
        f.sealed = r->sealed;
        snprintf(f.dir, sizeof(f.dir), "%s/replicas/%lu-%lu-%lu", o->data_dir, r->gid, r->incarnation, r->member);
        buf_clear(&why);
        if (r->gid && add_replica(copy, r, &f, &why))
            buf_printf(notes, "the copy of group %lu is left out: %s\n", r->gid, buf_string(&why));
    }
    buf_release(&why);
}

static enum rgkv_err open_copy(struct stale_server *s, const struct stale_server_options *o, struct buf *notes,
                               struct buf *why)
{
    uint32_t nshards = 0, n_present = 0;
    ARRAY_FOR_EACH(const struct manifest_replica, r, o->manifest->replicas, o->manifest->n_replicas)
        nshards = MAX(nshards, r->nshards);
    if (nshards) {
        s->copy = stale_copy_new(s->cluster, nshards);
        add_replicas(s->copy, o, notes);
        n_present = stale_copy_finish(s->copy, s->addr);
    }
    if (!n_present)
        return FAILURE(why, RGKV_NOT_FOUND, "%s has no readable copy of any file: try another machine", o->data_dir);
    if (n_present < nshards)
        buf_printf(notes,
                   "this machine has only %u of the %u shards, so the root cannot be listed, and top-level names "
                   "in the other shards give errors\n",
                   n_present, nshards);
    return RGKV_OK;
}

/* ---- connections ---- */

static void on_message(void *owner, struct conn *c, const struct msg *m)
{
    struct stale_server *s = owner;
    struct msg reply;
    if (!stale_copy_serve(s->copy, m, &reply))
        return;
    if (reply.kind == MSG_VIEW && !reply.view.changed && m->poll.hold_us) {
        ARRAY_RESERVE_ONE(s->polls, s->n_polls, s->polls_cap);
        s->polls[s->n_polls++] = (struct held_poll){conn_id(c), m->id};
    } else {
        conn_send_msg(c, &reply);
    }
}

static void on_ready(void *owner, struct conn *c)
{
    const struct stale_server *s = owner;
    struct msg m = {.kind = MSG_HELLO, .cluster = s->cluster, .hello = {.node = s->node, .version = PACKAGE_VERSION}};
    memcpy(m.hello.addr, s->addr, sizeof(m.hello.addr));
    conn_send_msg(c, &m);
}

static void on_closed(void *owner, struct conn *c) {}

static void on_connection(uv_stream_t *listener, int status)
{
    static const struct conn_events events = {on_message, on_message, on_closed, .ready = on_ready};
    struct stale_server *s = listener->data;
    if (!status)
        conns_accept_all(s->conns, listener, &events, s);
}

static void on_flush(uv_prepare_t *handle) { conns_flush(((struct stale_server *)handle->data)->conns); }

static void on_sweep(uv_timer_t *timer)
{
    struct stale_server *s = timer->data;
    ARRAY_FOR_EACH(const struct held_poll, p, s->polls, s->n_polls) {
        struct conn *c = conns_find(s->conns, p->conn);
        if (c)
            conn_send_msg(c, &(struct msg){.kind = MSG_VIEW, .id = p->id, .cluster = s->cluster});
    }
    s->n_polls = 0;
    conns_sweep(s->conns, clock_now_us());
}

static bool own_identity(void *arg, struct tls_identity **ret_i)
{
    *ret_i = ((struct stale_server *)arg)->identity;
    return true;
}

static enum rgkv_err start_listening(struct stale_server *s, uv_loop_t *loop, struct buf *why)
{
    struct key_secret secret;
    key_new(&secret);
    s->identity = tls_identity_new(&secret, &secret, 0);
    s->handshake = (struct conns_handshake){own_identity, .local_addr = s->local_addr};
    s->conns = conns_new(loop);
    conns_guard(s->conns, &s->handshake, s);
    uv_pipe_init(loop, &s->local, 0);
    uv_prepare_init(loop, &s->flush);
    uv_timer_init(loop, &s->sweep);
    s->listener.data = s->local.data = s->flush.data = s->sweep.data = s;
    uv_prepare_start(&s->flush, on_flush);
    uv_timer_start(&s->sweep, on_sweep, SWEEP_MS, SWEEP_MS);
    enum rgkv_err err = local_listen(&s->local, on_connection, s->local_addr, why);
    return err ? err : listener_start(&s->listener, s->addr, on_connection, why);
}

enum rgkv_err stale_server_start(const struct stale_server_options *o, char ret_addr[static ADDR_BYTES_MAX],
                                 struct buf *notes, struct buf *why)
{
    struct stale_server *s = mem_zalloc(sizeof(*s));
    s->cluster = o->manifest->cluster;
    s->node = o->manifest->node;
    enum rgkv_err err = listener_bind(o->loop, &s->listener, &(struct listener_options){"127.0.0.1:0"}, s->addr, why);
    err = err ? err : open_copy(s, o, notes, why);
    err = err ? err : start_listening(s, o->loop, why);
    if (!err)
        memcpy(ret_addr, s->addr, ADDR_BYTES_MAX);
    return err;
}
