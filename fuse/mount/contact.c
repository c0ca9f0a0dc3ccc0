#include "fuse/mount/contact.h"

#include <stdio.h>

#include "auth/access.h"
#include "base/format.h"

#define LOOK_MS 50u
#define KEY_WAIT_US 1000000u /* another controller may be reached meanwhile */
#define SWITCH_WAIT_US 3000000u

struct contact {
    uv_loop_t *loop;
    struct net_client *client;
    struct embedded *embedded;
    uint64_t until_us;
    uint64_t key_until_us;
    bool answered;
    enum rgkv_err err;
    uint32_t nshards;
    uint64_t config_num;
    bool controller_recovers;
    struct kv_attr attr;           /* of what was asked about */
    struct buf *why;
};

static uint64_t now_us(void) { return uv_hrtime() / 1000; }

static void answered(void *arg, const struct client_effect *e)
{
    struct contact *c = arg;
    c->answered = true;
    c->err = e->err ? e->err : e->result ? e->result->err : RGKV_OK;
    if (c->err) {
        buf_clear(c->why);
        buf_printf(c->why, "%s", e->why && *e->why ? e->why : rgkv_err_sentence(c->err));
    }
    if (e->reply && e->reply->has_attr)
        c->attr = e->reply->attr;
    if (e->view) {
        c->nshards = e->view->nshards;
        c->config_num = e->view->config_num;
        c->controller_recovers = e->view->recovery.running;
    }
}

static void tick(uv_timer_t *timer) { (void)timer; }

static bool ended(const struct contact *c) { return c->embedded->addr[0] && embedded_ended(c->embedded); }

/* With a wrong key, and no controller that it fits, there will be no answer either. */
static bool locked_out(const struct contact *c) { return net_client_trouble(c->client) && now_us() > c->key_until_us; }

/* A child that cannot start must not cost the whole timeout: the loop wakes now and then to look. */
static void run_until_answered(struct contact *c)
{
    uv_timer_t timer;
    uv_timer_init(c->loop, &timer);
    uv_timer_start(&timer, tick, LOOK_MS, LOOK_MS);
    while (!c->answered && !ended(c) && !locked_out(c))
        uv_run(c->loop, UV_RUN_ONCE);
    uv_close((uv_handle_t *)&timer, NULL);
    uv_run(c->loop, UV_RUN_NOWAIT);
}

MUST_USE static enum rgkv_err ask(struct contact *c, const struct client_request *q)
{
    uint64_t now = now_us();
    c->answered = false;
    c->key_until_us = now + KEY_WAIT_US;
    uint64_t id = net_client_submit(c->client, q, c->until_us > now ? c->until_us - now : 1, answered, c);
    run_until_answered(c);
    if (c->answered)
        return c->err;
    net_client_cancel(c->client, id);
    while (!c->answered)
        uv_run(c->loop, UV_RUN_ONCE);
    buf_clear(c->why);
    if (ended(c)) {
        buf_printf(c->why, "the embedded node ended at once: ");
        embedded_last_words(c->embedded, c->why);
        return RGKV_UNREACHABLE;
    }
    const char *trouble = net_client_trouble(c->client);
    return FAILURE(c->why, RGKV_NOT_PERMITTED, "%s", trouble ? trouble : "the cluster did not accept the key");
}

MUST_USE static enum rgkv_err join_alone(struct contact *c)
{
    struct ctrl_join_group group = {.gid = EMBEDDED_GID, .n = 1};
    snprintf(group.addrs[0], sizeof group.addrs[0], "%s", c->embedded->addr);
    struct ctrl_command join = {.op = CTRL_JOIN, .n_groups = 1, .groups = &group};
    return ask(c, &(struct client_request){.kind = CLIENT_ADMIN, .admin = &join});
}

static void pause_look(struct contact *c)
{
    uv_timer_t timer;
    uv_timer_init(c->loop, &timer);
    uv_timer_start(&timer, tick, LOOK_MS, 0);
    while (uv_is_active((uv_handle_t *)&timer))
        uv_run(c->loop, UV_RUN_ONCE);
    uv_close((uv_handle_t *)&timer, NULL);
    uv_run(c->loop, UV_RUN_NOWAIT);
}

static bool is_just_founded(const struct contact *c)
{
    const struct ctrl_view *v = client_view(net_client_engine(c->client));
    return v && v->format < FORMAT_NEWEST && !v->config_num;
}

/* Waits until a new cluster has the newest format, which it adopts when its nodes have reported. Until then the mount
 * would refuse the newest features. The wait is limited, because nodes of the previous release never switch. */
static void wait_for_format(struct contact *c)
{
    uint64_t until_us = now_us() + SWITCH_WAIT_US;
    while (is_just_founded(c) && now_us() < until_us)
        pause_look(c);
}

/* After `rgkvd --salvage` the controller may have forgotten the embedded group. The store is not new then. */
MUST_USE static enum rgkv_err wait_for_adoption(struct contact *c)
{
    enum rgkv_err err = RGKV_OK;
    while (!err && c->controller_recovers && !c->config_num && now_us() < c->until_us) {
        pause_look(c);
        err = ask(c, &(struct client_request){.kind = CLIENT_VIEW});
    }
    return err;
}

/* Until the shards are where they belong: the first command on a new mount should not have to wait for it. */
MUST_USE static enum rgkv_err wait_settled(struct contact *c)
{
    enum rgkv_err err;
    while ((err = ask(c, &(struct client_request){.kind = CLIENT_READ, .read = CTRL_READ_SETTLED})) == RGKV_MOVING && now_us() < c->until_us)
        pause_look(c);
    return err;
}

/* The embedded node's controller answers while the node still opens the group's files, whose damage ends the node.
 * Only that end is an error: a node that is slow to start is mounted all the same. */
MUST_USE static enum rgkv_err wait_for_group(struct contact *c)
{
    struct kv_request any_read = {.op = KV_STAT, .key = bytes_str("probe")};
    enum rgkv_err err = ask(c, &(struct client_request){.kind = CLIENT_KV, .kv = &any_read});
    if (err && ended(c))
        return err;
    buf_clear(c->why);
    return RGKV_OK;
}

enum rgkv_err contact(uv_loop_t *loop, struct net_client *client, struct embedded *e, uint64_t timeout_us, uint32_t *ret_nshards,
                      struct buf *why)
{
    struct contact c = {.loop = loop, .client = client, .embedded = e, .until_us = now_us() + timeout_us, .why = why};
    enum rgkv_err err = ask(&c, &(struct client_request){.kind = CLIENT_VIEW});
    if (!err)
        wait_for_format(&c);
    if (!err && e->child)
        err = wait_for_adoption(&c);
    if (!err && e->child && !c.config_num && !c.controller_recovers)
        err = join_alone(&c);
    if (!err && e->child && c.config_num <= 1) /* A later config may wait for ever, for nodes that never come. */
        err = wait_settled(&c);
    if (!err && e->child && c.config_num == 1)
        err = wait_for_group(&c);
    if (!err)
        *ret_nshards = c.nshards;
    return err;
}

enum rgkv_err contact_directory(uv_loop_t *loop, struct net_client *client, const char *key, uint64_t timeout_us, struct kv_attr *ret_a, struct buf *why)
{
    struct embedded none = {0};
    struct contact c = {.loop = loop, .client = client, .embedded = &none, .until_us = now_us() + timeout_us, .why = why};
    struct kv_request q = {.op = KV_STAT, .key = bytes_str(key)};
    enum rgkv_err err = ask(&c, &(struct client_request){.kind = CLIENT_KV, .kv = &q});
    *ret_a = c.attr;
    if (err != RGKV_NOT_FOUND && (err || c.attr.type == KV_DIR))
        return err;
    buf_clear(why);
    if (err)
        return FAILURE(why, err, "the cluster has no such directory: create it with mkdir -p in a mount of the whole cluster, and mount again");
    return FAILURE(why, RGKV_NOT_DIR, "it is not a directory");
}

enum rgkv_err contact_exchange(uv_loop_t *loop, struct net_client *client, const uint8_t public_half[ED25519_BYTES], uint64_t timeout_us, struct buf *why)
{
    struct embedded none = {0};
    struct contact c = {.loop = loop, .client = client, .embedded = &none, .until_us = now_us() + timeout_us, .why = why};
    struct kv_request q = access_redeem(public_half);
    return ask(&c, &(struct client_request){.kind = CLIENT_KV, .kv = &q});
}
