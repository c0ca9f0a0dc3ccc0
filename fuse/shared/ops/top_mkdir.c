#include "fuse/shared/ops/top_mkdir.h"

#include <stdlib.h>

/* How long mkdir waits for the controller's report on free space. Then mkdir goes on with the figures that the mount
 * already has, so that it works while no controller answers. */
#define REPORT_WAIT_US 500000u

static struct top_mkdir *mkdir_of(struct call *c) { return CONTAINER_OF(c, top_mkdir, named.call); }
static void removed(struct call *c, const struct client_effect *e) { call_end(c); }

/* The removal is safe even if the rename's outcome is unknown: after a rename the hidden name leads nowhere. */
static void fail(struct call *c, const struct client_effect *e)
{
    const struct top_mkdir *t = mkdir_of(c);
    if (!c->m->stopping)
        call_ask(call_begin(c->m, NULL, "rmdir", sizeof *c),
                 &(struct kv_request){.op = KV_RMDIR, .key = bytes_str(t->hidden)}, removed);
    t->done(c, e);
}

static void renamed(struct call *c, const struct client_effect *e)
{
    const struct top_mkdir *t = mkdir_of(c);
    if (e->err)
        fail(c, e);
    else
        t->done(c, &(struct client_effect){.kind = CLIENT_DONE, .why = "", .reply = &(struct kv_reply){0}});
}

static void made_hidden(struct call *c, const struct client_effect *e)
{
    const struct top_mkdir *t = mkdir_of(c);
    const struct kv_request q = {.op = KV_RENAME,
                                 .key = bytes_str(t->hidden),
                                 .key2 = t->request.key,
                                 .flags = KV_CREATE_ONLY};
    if (e->err)
        fail(c, e);
    else
        call_ask(c, &q, renamed);
}

/* False: no other group is better. Without growth a directory leaves its group only after a refusal. */
static bool make_elsewhere(struct call *c)
{
    struct top_mkdir *t = mkdir_of(c);
    struct kv_request mkdir = t->request;
    const struct ctrl_view *v = client_view(net_client_engine(c->m->client));
    const struct shard_question q = {.view = v,
                                     .disks = &c->m->disks,
                                     .home = kv_key_shard(mkdir.key, v->nshards),
                                     .home_has_refused = t->was_refused};
    uint64_t random;
    if (!t->was_refused && !(q.disks->growth_copies && shard_home_lacks_room(&q)))
        return false;
    uint32_t shard = shard_choose(&q);
    if (v->shards[shard].holder == v->shards[q.home].holder)
        return false;
    arc4random_buf(&random, sizeof random);
    shard_hidden_name(MKDIR_PREFIX, random, shard, v->nshards, t->hidden);
    mkdir.key = bytes_str(t->hidden);
    call_ask(c, &mkdir, made_hidden);
    return true;
}

static void read_disks(struct call *c);

static void made_at_home(struct call *c, const struct client_effect *e)
{
    struct top_mkdir *t = mkdir_of(c);
    t->was_refused = e->err == RGKV_NO_SPACE;
    if (t->was_refused)
        read_disks(c);
    else
        t->done(c, e);
}

static void make(struct call *c)
{
    const struct top_mkdir *t = mkdir_of(c);
    if (make_elsewhere(c))
        return;
    if (t->was_refused)
        t->done(c, &(struct client_effect){.kind = CLIENT_DONE,
                                           .err = RGKV_NO_SPACE,
                                           .why = rgkv_err_sentence(RGKV_NO_SPACE)});
    else
        call_ask(c, &t->request, made_at_home);
}

static void disks_done(struct call *c, const struct client_effect *e)
{
    const struct top_mkdir *t = mkdir_of(c);
    if (!e->err && space_disks_parse(e->text, &c->m->disks))
        c->m->space.heard_us = mount_now_us(c->m);
    if (e->err == RGKV_CANCELLED)
        t->done(c, e);
    else
        make(c);
}

static void read_disks(struct call *c)
{
    const struct client_request q = {.kind = CLIENT_READ, .read = CTRL_READ_NODES, .number = CTRL_READ_WITH_STAMPS};
    call_ask_within(c, &q, REPORT_WAIT_US, disks_done);
}

void top_mkdir_ask(struct top_mkdir *t, const struct kv_request *q, call_done *done)
{
    struct call *c = &t->named.call;
    const struct client *engine = net_client_engine(c->m->client);
    struct client_stats stats;
    if (!client_view(engine) || client_view(engine)->n_groups < 2) {
        call_ask(c, q, done);
        return;
    }
    t->request = *q;
    t->request.key = bytes_str(t->named.name);
    t->done = done;
    client_stats(engine, &stats);
    if (stats.controller_reached && mount_now_us(c->m) - c->m->space.heard_us >= SPACE_FRESH_US)
        read_disks(c);
    else
        make(c);
}
