/* rgkvd: one node of a cluster.
 *
 *     main.c      puts the parts together and ends the process (this file decides nothing)
 *     options.c   the command line; config.c adds the options in /etc/default/rgkvd
 *     process.c   what it asks of the system
 *     self.c      the node's address; address_watch.c notices when it changes; lost_addresses.c has those to return to
 *     datadir.c   the data directory: lock, manifest, whose it is; disk_wait.c waits for its disk
 *     keys.c      its key and its cluster's; dissent.c finds the machine that has the wrong one
 *     lost.c      it is told, while it is down, that others are lost for ever
 *     holder.c    it delays the stop of the running node while the system shuts down
 *     stale.c     it serves its own copy of the files to root, without a quorum
 *     log.c       lines to standard error that never block
 *     ../http     the status page and the metrics; page_watch.c turns them on and off
 *     ../net      the loop: sockets, disks, time      ../node  what the node does
 *
 * Exit status: 0 stopped by a signal; 1 it could not start, or must not go on; 2 the command line is wrong;
 * 3 another node has its identity. */
#include <signal.h>
#include <stdio.h>
#include <sys/resource.h>
#include <unistd.h>

#include "base/quote.h"
#include "http/site.h"
#include "loop/clock.h"
#include "loop/notify.h"
#include "loop/standard_streams.h"
#include "net/own_addr.h"
#include "server/server.h"
#include "rgkvd/address_watch.h"
#include "rgkvd/config.h"
#include "rgkvd/datadir.h"
#include "rgkvd/disk_wait.h"
#include "rgkvd/holder.h"
#include "rgkvd/keys.h"
#include "rgkvd/known_groups.h"
#include "rgkvd/log.h"
#include "rgkvd/lost.h"
#include "rgkvd/options.h"
#include "rgkvd/page_watch.h"
#include "rgkvd/process.h"
#include "rgkvd/self.h"
#include "rgkvd/stale.h"

#define EXIT_DUPLICATE 3
#define STOP_MS_MAX 5000u
#define LOG_WAIT_MS 500u
#define KEY_LOOK_MS 1000u
#define COMPACTION_NICE 10 /* a tenth of the loop's weight, seven times the lowest */

struct daemon {
    struct node_config config;
    struct options options;
    struct manifest manifest;
    struct keys keys;
    struct dissent dissent;
    struct address_watch address;
    struct known_groups_writer groups;
    struct vfs *vfs;
    struct log *log;
    uv_loop_t loop;
    struct server *server;
    struct site *site;           /* NULL without --http */
    struct page_watch page;
    uv_signal_t on_term, on_int;
    uv_timer_t patience;         /* with a node that does not stop */
    uv_timer_t key_look;
    bool keyed, stopping;
};

/* ---- ends ---- */

_Noreturn static void quit(struct daemon *d, int status)
{
    log_flush(d->log, LOG_WAIT_MS);
    _exit(status);
}

static void sentence(struct buf *why)
{
    struct buf safe = {0};
    quote_text(&safe, buf_bytes(why));
    fprintf(stderr, "rgkvd: %s\n", buf_string(&safe));
    buf_release(&safe);
    buf_release(why);
}

static void close_everything(struct daemon *d)
{
    address_watch_close(&d->address);
    known_groups_close(&d->groups);
    site_close(d->site);
    page_watch_close(&d->page);
    server_close(d->server);
    uv_close((uv_handle_t *)&d->on_term, NULL);
    uv_close((uv_handle_t *)&d->on_int, NULL);
    uv_close((uv_handle_t *)&d->patience, NULL);
    uv_close((uv_handle_t *)&d->key_look, NULL);
}

/* ---- what the server and the system tell ---- */

static void on_line(void *arg, const char *text)
{
    struct daemon *d = arg;
    log_line(d->log, text);
}

static void on_stopped(void *arg)
{
    struct daemon *d = arg;
    if (!uv_is_closing((uv_handle_t *)&d->patience))
        close_everything(d);
}

static void on_failed(void *arg, const char *why)
{
    struct daemon *d = arg;
    log_line(d->log, why);
    quit(d, 1);
}

/* The same process with the same options, from the beginning: the program that started it notices nothing. */
static void on_again(void *arg)
{
    struct daemon *d = arg;
    log_flush(d->log, LOG_WAIT_MS);
    process_again(d->config.files.argv);
    log_line(d->log, "this node must be restarted, and cannot do that itself");
    quit(d, 1);
}

static void tell(struct daemon *d, struct buf *line)
{
    if (line->len) {
        log_line(d->log, buf_string(line));
    }
    buf_release(line);
}

/* A copy that was started again while its original restarts would pass for a machine that has moved. */
static void on_duplicate(void *arg, const char *why, bool is_copy)
{
    struct daemon *d = arg;
    struct buf trouble = {0};
    if (is_copy && datadir_mark_cloned(d->vfs, d->options.data, &trouble))
        tell(d, &trouble);
    log_line(d->log, why);
    quit(d, EXIT_DUPLICATE);
}

static void on_address(void *arg, enum address_state state)
{
    struct daemon *d = arg;
    struct buf line = {0};
    const char *addr = self_addr(&d->options);
    server_set_address_gone(d->server, state == ADDRESS_GONE);
    if (state == ADDRESS_PRESENT)
        buf_printf(&line, "this machine has the address %s again", addr);
    else if (state == ADDRESS_CHANGED)
        buf_printf(&line, "the address of this machine has changed: the node leaves %s, and starts again", addr);
    else if (state == ADDRESS_RETURNED)
        buf_printf(&line, "this machine has its former address again: the node leaves %s, and starts again", addr);
    else
        self_print_gone(&d->address.given, addr, &line);
    tell(d, &line);
    if ((state == ADDRESS_CHANGED || state == ADDRESS_RETURNED) && !d->stopping)
        on_again(d);
}

static void reset_dissent(struct daemon *d)
{
    const struct options *o = &d->options;
    dissent_init(&d->dissent, o->controllers, o->n_controllers, self_addr(o));
}

static void on_greeted(void *arg, const char *addr) { dissent_agreed(&((struct daemon *)arg)->dissent, addr); }

/* Only the service's start step can read the shared key file, so a node with the wrong secret ends to be restarted. */
static void on_other_secret(struct daemon *d, const char *addr)
{
    struct buf line = {0};
    enum dissent_verdict verdict = dissent_differed(&d->dissent, addr, clock_now_us());
    keys_explain_dissent(&d->keys, addr, verdict, clock_now_us(), &line);
    tell(d, &line);
    if (verdict == DISSENT_SELF && dissent_has_lasted(&d->dissent, clock_now_us()) && keys_out_of_reach(&d->keys))
        on_failed(d, "most controllers have another cluster key: this node ends, and reads the key file at its next start");
}

static void on_trouble(void *arg, const char *addr, enum conn_trouble what)
{
    struct daemon *d = arg;
    struct buf line = {0};
    bool blank = server_blank(d->server);
    if (blank && what == CONN_OTHER_KEY)
        on_other_secret(d, addr);
    else
        keys_explain(&d->keys, addr, what, blank, clock_now_us(), &line);
    tell(d, &line);
}

static void on_key_look(uv_timer_t *timer)
{
    struct daemon *d = timer->data;
    struct buf line = {0};
    struct tls_identity *now = keys_again(&d->keys, server_blank(d->server), &line);
    if (now) {
        reset_dissent(d);
        server_rekey(d->server, now);
    }
    tell(d, &line);
}

static void on_renewed(void *arg)
{
    struct daemon *d = arg;
    struct buf line = {0};
    struct tls_identity *now = keys_renewed(&d->keys, &line);
    if (now)
        server_rekey(d->server, now);
    tell(d, &line);
}

static void on_patience(uv_timer_t *timer) { on_stopped(timer->data); }

static void on_signal(uv_signal_t *handle, int number)
{
    struct daemon *d = handle->data;
    if (d->stopping)
        quit(d, 1);
    d->stopping = true;
    uv_timer_start(&d->patience, on_patience, STOP_MS_MAX, 0);
    server_stop(d->server);
}

/* ---- the process ---- */

static void watch_signal(struct daemon *d, uv_signal_t *handle, int number)
{
    uv_signal_init(&d->loop, handle);
    handle->data = d;
    uv_signal_start(handle, on_signal, number);
}

static void watch_signals(struct daemon *d)
{
    watch_signal(d, &d->on_term, SIGTERM);
    watch_signal(d, &d->on_int, SIGINT);
    uv_timer_init(&d->loop, &d->patience);
    uv_timer_init(&d->loop, &d->key_look);
    d->patience.data = d->key_look.data = d;
}

/* A log's entries are kept in memory until they are compacted; a leader with a slow follower keeps four times the bound. */
static int64_t snapshot_bytes(const struct options *o)
{
    return o->snapshot_bytes < 0 ? o->snapshot_bytes : MIN(o->snapshot_bytes, (int64_t)(o->memory_bytes / 8));
}

/* Half of the descriptors are for files: a log or table that cannot open its next file halts its replica. */
static unsigned conns_budget(void)
{
    struct rlimit files;
    return getrlimit(RLIMIT_NOFILE, &files) == 0 ? (unsigned)MIN(files.rlim_cur / 2, CONNS_MAX) : CONNS_MAX;
}

static unsigned conns_max(const struct options *o)
{
    unsigned budget = conns_budget();
    return o->http[0] || page_watch_applies(o) ? budget - MIN(site_descriptors(budget), budget / 2) : budget;
}

/* Compactions are behind the loop, but no further: it may wait for one that has RocksDB's lock. */
static int compaction_nice(const struct options *o) { return o->nice && process_nice_raises(o->nice) ? 0 : COMPACTION_NICE; }

static struct server_options server_options(struct daemon *d)
{
    const struct options *o = &d->options;
    struct server_options s = {
        .loop = &d->loop, .vfs = d->vfs, .data_dir = o->data, .listen = o->listen, .advertise = o->advertise[0] ? o->advertise : NULL,
        .beyond_loopback = o->insecure, .memory_bytes = o->memory_bytes, .table_budget_bytes = o->memory_bytes / 2,
        .compaction_nice = compaction_nice(o), .conns_max = conns_max(o),
        .conns_bytes = o->memory_bytes / 4, /* of each direction; both are full at once only when somebody means it */
        .events = {on_line, on_stopped, on_failed, on_trouble, on_renewed, on_again, on_greeted, on_duplicate}, .arg = d,
        .node = {.n_controllers = o->n_controllers, .nshards = o->nshards, .snapshot_bytes = snapshot_bytes(o),
                 .logs_bytes = o->memory_bytes / 6, .rows_bytes = o->memory_bytes / 8,
                 .election_us = o->election_us, .heartbeat_us = o->heartbeat_us, .avoid_leading = o->avoid_leading,
                 .spare = o->spare,
                 .manifest = &d->manifest},
    };
    memcpy(s.node.controllers, o->controllers, sizeof(o->controllers));
    snprintf(s.node.version, sizeof(s.node.version), "%s", PACKAGE_VERSION);
    return s;
}

/* A cluster is found by all of them, and then goes on without a minority. */
static void look_at_controllers(struct daemon *d)
{
    const struct options *o = &d->options;
    if (!d->manifest.cluster && o->n_controllers % 2 == 0 && addr_listed(o->controllers, o->n_controllers, self_addr(o)))
        log_line(d->log, "an even number of controllers adds no fault tolerance: name 1, 3 or 5 in --controllers");
}

static void advise_on_address(const struct daemon *d, struct buf *why)
{
    const char *addr = d->options.listen;
    if (strcmp(d->manifest.addr, addr) != 0 || own_addr_is_local(addr))
        return;
    buf_printf(why, "; ");
    self_print_gone(&d->address.given, addr, why);
}

/* The site is a client of the cluster, with the node's key file and the controllers that the node knows. */
static enum rgkv_err open_site(void *arg, const char *addr, struct site **ret_site, struct buf *why)
{
    struct daemon *d = arg;
    const struct options *o = &d->options;
    struct site_options s = {.loop = &d->loop, .addr = addr, .descriptors = site_descriptors(conns_budget())};
    struct buf text = {0};
    s.client.key = d->keys.own;
    s.client.key_optional = !d->keyed || o->insecure;
    s.client.n_controllers = server_controllers(d->server, s.client.controllers);
    if (!s.client.n_controllers)
        return FAILURE(why, RGKV_NOT_FOUND, "this node knows no controller yet");
    enum rgkv_err err = site_new(&s, ret_site, why);
    if (err)
        return err;
    buf_printf(&text, "the status page is at http://%s/", site_addr(*ret_site));
    tell(d, &text);
    return RGKV_OK;
}

/* A node that cannot store the list runs all the same. It may then stay at its new address. */
static void note_lost_address(struct daemon *d)
{
    struct address_watch *w = &d->address;
    struct buf why = {0};
    if (self_note_start(&w->given, &d->options, &d->manifest, &w->lost) &&
        lost_addresses_save(d->vfs, d->options.data, &w->lost, &why))
        tell(d, &why);
}

static enum rgkv_err daemon_start(struct daemon *d, struct buf *why)
{
    struct tls_identity *identity = NULL;
    enum rgkv_err err = datadir_open(d->vfs, d->options.data, &d->manifest, why);
    d->address = (struct address_watch){.given = d->options, .vfs = d->vfs, .changed = on_address, .arg = d};
    lost_addresses_load(d->vfs, d->options.data, &d->address.lost);
    if (!err)
        err = datadir_raise_format(d->options.data, &d->manifest, why);
    if (!err)
        err = self_find(&d->options, &d->manifest, &d->address.lost, why);
    if (!err)
        err = keys_open(&d->keys, &d->options, &d->manifest, &identity, why);
    if (err)
        return err;
    look_at_controllers(d);
    reset_dissent(d);
    struct server_options s = server_options(d);
    s.identity = identity;
    s.both = identity && d->options.insecure;
    d->keyed = identity != NULL;
    err = server_new(&s, &d->server, why);
    if (err)
        advise_on_address(d, why);
    else
        note_lost_address(d);
    if (err || !d->options.http[0])
        return err;
    buf_printf(why, "--http: ");
    return open_site(d, d->options.http, &d->site, why);
}

/* Of the loop: the other threads have begun, but for libuv's, which resolve names: they have it too, and should (pool.h says why). A node
 * without it does all that it must. */
static void set_priority(struct daemon *d)
{
    struct buf why = {0};
    if (d->options.nice && process_nice(d->options.nice, &why)) {
        log_line(d->log, buf_string(&why));
    }
    buf_release(&why);
}

static int make_key(struct daemon *d)
{
    struct buf why = {0};
    struct tls_identity *made = NULL;
    d->vfs = vfs_posix_new();
    enum rgkv_err err = server_manifest_load(d->vfs, d->options.data, &d->manifest, &why);
    if (err == RGKV_NOT_FOUND) {
        buf_clear(&why);
        err = RGKV_OK;
    }
    if (!err)
        err = keys_open(&d->keys, &d->options, &d->manifest, &made, &why);
    tls_identity_unref(made);
    vfs_posix_free(d->vfs);
    if (err) {
        datadir_advise(d->options.data, &why);
        sentence(&why);
    }
    return err != RGKV_OK;
}

static int note_lost(const struct options *o)
{
    struct buf out = {0}, why = {0};
    struct vfs *v = vfs_posix_new();
    enum rgkv_err err = lost_note(v, o, &out, &why);
    fwrite(out.data, 1, out.len, stdout);
    if (err)
        sentence(&why);
    buf_release(&out);
    buf_release(&why);
    vfs_posix_free(v);
    return err != RGKV_OK;
}

/* The node is ready once it listens: the first node of a cluster must not wait for the others. An embedded node
 * inherits its mount's NOTIFY_SOCKET, and must not report that service as ready. */
static void announce_ready(const struct daemon *d)
{
    printf("rgkvd: ready on %s\n", server_addr(d->server));
    fflush(stdout);
    if (!d->options.die_with_parent)
        notify_systemd("READY=1");
}

static int daemon_run(struct daemon *d)
{
    struct buf why = {0};
    process_memory(&d->options);
    d->vfs = vfs_posix_new();
    d->log = log_new(STDERR_FILENO);
    int rc = uv_loop_init(&d->loop);
    ASSERT(rc == 0);
    if (datadir_is_cloned(d->options.data, &why)) {
        sentence(&why);
        quit(d, EXIT_DUPLICATE);
    }
    if (daemon_start(d, &why)) {
        datadir_advise(d->options.data, &why);
        sentence(&why);
        quit(d, 1);
    }
    buf_release(&why);
    watch_signals(d);
    address_watch_start(&d->address, &d->loop, &d->options);
    known_groups_start(&d->groups, &d->loop, d->server, d->vfs, d->options.data);
    d->page = (struct page_watch){.open_site = open_site, .arg = d, .log = d->log};
    page_watch_start(&d->page, &d->loop, &d->options);
    if (d->keyed)
        uv_timer_start(&d->key_look, on_key_look, KEY_LOOK_MS, KEY_LOOK_MS);
    set_priority(d);
    announce_ready(d);
    uv_run(&d->loop, UV_RUN_DEFAULT);
    known_groups_release(&d->groups);
    server_free(d->server);
    uv_loop_close(&d->loop);
    vfs_posix_free(d->vfs);
    log_flush(d->log, LOG_WAIT_MS);
    return 0;
}

int main(int argc, char **argv)
{
    static struct daemon d;
    struct buf why = {0};
    standard_streams_reserve();
    clock_seed_hash_tables();
    if (config_parse_options(&d.config, argc, argv, &d.options, &why)) {
        sentence(&why);
        return 2;
    }
    bool waits = d.options.data && disk_wait_is_on(d.options.data, &why);
    switch (d.options.action) {
    case OPTIONS_VERSION:
        puts("rgkvd (rgkvfs) " PACKAGE_VERSION);
        return 0;
    case OPTIONS_HELP:
        fputs(options_usage, stdout);
        return 0;
    case OPTIONS_MAKE_KEY:
        return waits ? 0 : make_key(&d);
    case OPTIONS_AWAIT_DISK:
        return disk_wait_run();
    case OPTIONS_LOST:
        if (!waits)
            return note_lost(&d.options);
        sentence(&why);
        return 1;
    case OPTIONS_HOLD:
        return waits ? 0 : holder_run(&d.options);
    case OPTIONS_SERVE_STALE:
        return stale_run(&d.options);
    case OPTIONS_RUN:
        break;
    }
    if (waits)
        disk_wait_idle(buf_string(&why));
    process_prepare();
    if (process_orphaned(&d.options)) {
        fputs("rgkvd: the process that started this node has already ended\n", stderr);
        return 1;
    }
    return daemon_run(&d);
}
