#include "rgkvd/holder.h"

#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <unistd.h>

#include "auth/key_file.h"
#include "base/quote.h"
#include "client/shutdown/stop_hold.h"
#include "loop/clock.h"
#include "loop/notify.h"
#include "net/net_client.h"
#include "server/server.h"

#define FIRST_LINE_US 1000000u /* Delay of the first "waits" message. Most holds end sooner. */
#define LINE_GAP_US 30000000u
#define STOP_MARGIN_US 15000000u

struct holder {
    uv_loop_t loop;
    uv_timer_t timer;
    struct net_client *client;
    uint64_t cluster;
    struct stop_hold hold;
    struct buf shown; /* The awaited machines that the last message named. */
    uint64_t shown_us;
};

/* A console that blocks must not delay the shutdown. */
static void write_to_console(const char *sentence)
{
    int fd = open("/dev/console", O_WRONLY | O_APPEND | O_NOCTTY | O_NONBLOCK | O_CLOEXEC);
    if (fd < 0)
        return;
    dprintf(fd, "\rrgkvd: %s\r\n", sentence);
    close(fd);
}

static void show(struct holder *h, enum hold_verdict verdict, uint64_t now_us)
{
    struct buf line = {0}, status = {0};
    stop_hold_print(&h->hold, verdict, now_us, &line);
    fprintf(stderr, "rgkvd: %s\n", buf_string(&line));
    buf_printf(&status, "STATUS=%s", buf_string(&line));
    notify_systemd(buf_string(&status));
    if (verdict == HOLD_WAITS || h->shown_us)
        write_to_console(buf_string(&line));
    buf_set(&h->shown, buf_bytes(&h->hold.awaited));
    h->shown_us = now_us;
    buf_release(&line);
    buf_release(&status);
}

static bool has_news(const struct holder *h, uint64_t now_us)
{
    return h->hold.awaited.len && now_us - h->hold.began_us >= FIRST_LINE_US &&
           (now_us - h->shown_us >= LINE_GAP_US || !bytes_eq(buf_bytes(&h->shown), buf_bytes(&h->hold.awaited)));
}

static void send_request(void *arg, const char *addr, uint64_t id, uint64_t number)
{
    struct holder *h = arg;
    const struct msg m = {.kind = MSG_CTRL_READ,
                          .id = id,
                          .cluster = h->cluster,
                          .ctrl_read = {CTRL_READ_NODES, number}};
    net_client_ask_node(h->client, addr, &m);
}

static void on_reply(void *arg, const char *addr, const struct msg *m)
{
    struct holder *h = arg;
    if (m && m->kind == MSG_CTRL_TEXT)
        stop_hold_add_reply(&h->hold, addr, m->id, m->ctrl_text.text, clock_now_us());
}

static void on_timer(uv_timer_t *timer)
{
    struct holder *h = timer->data;
    uint64_t now_us = clock_now_us();
    enum hold_verdict verdict = stop_hold_tick(&h->hold, now_us, send_request, h);
    if (verdict != HOLD_WAITS || has_news(h, now_us))
        show(h, verdict, now_us);
    if (verdict != HOLD_WAITS) {
        uv_close((uv_handle_t *)timer, NULL);
        net_client_on_node_reply(h->client, NULL, NULL);
        net_client_close(h->client, NULL, NULL);
    }
}

/* The client uses the node's own key file, as the status page does. The shared key file may be gone or outdated. */
static enum rgkv_err open_client(struct holder *h, const struct options *o, const struct manifest *m, struct buf *why)
{
    char key[KEY_PATH_BYTES];
    snprintf(key, sizeof(key), "%s/key", o->data);
    struct net_client_options client = {.n_controllers = 1, .key = key};
    client.key_optional = o->insecure || access(key, F_OK) != 0;
    memcpy(client.controllers[0], m->addr, ADDR_BYTES_MAX);
    if (uv_loop_init(&h->loop) || net_client_new(&h->loop, &client, &h->client))
        return FAILURE(why, RGKV_IO, "no client can be started");
    return RGKV_OK;
}

static void run(struct holder *h, const struct manifest *m)
{
    char extension[64]; /* Extends the unit's stop timeout, which is sized for a hung node, not for a hold. */
    snprintf(extension, sizeof(extension), "EXTEND_TIMEOUT_USEC=%u", HOLD_BOUND_US + STOP_MARGIN_US);
    notify_systemd(extension);
    signal(SIGPIPE, SIG_IGN);
    h->cluster = m->cluster;
    stop_hold_init(&h->hold, m->addr, clock_now_us());
    net_client_on_node_reply(h->client, on_reply, h);
    uv_timer_init(&h->loop, &h->timer);
    h->timer.data = h;
    uv_timer_start(&h->timer, on_timer, 0, HOLD_TICK_US / 1000);
    uv_run(&h->loop, UV_RUN_DEFAULT);
    uv_loop_close(&h->loop);
    stop_hold_release(&h->hold);
    buf_release(&h->shown);
}

int holder_run(const struct options *o)
{
    static struct holder h;
    static struct manifest m;
    struct buf why = {0}, safe = {0};
    struct vfs *v = vfs_posix_new();
    enum rgkv_err err = server_manifest_load(v, o->data, &m, &why);
    vfs_posix_free(v);
    if (err == RGKV_NOT_FOUND || (!err && !m.cluster)) { /* The node belongs to no cluster yet. */
        buf_release(&why);
        return 0;
    }
    if (!err)
        err = open_client(&h, o, &m, &why);
    if (!err)
        run(&h, &m);
    quote_text(&safe, buf_bytes(&why));
    if (err)
        fprintf(stderr, "rgkvd: %s\n", buf_string(&safe));
    buf_release(&safe);
    buf_release(&why);
    return err != RGKV_OK;
}
