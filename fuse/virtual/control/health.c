#include "fuse/virtual/control/health.h"

#include <stdio.h>

#include "ctrl/status/last_words.h"
#include "fuse/virtual/control/losses.h"
#include "fuse/virtual/control/verdict.h"
#include "loop/clock.h"
#include "net/roll_caller.h"

#define LOOK_MS 500u
#define SILENT_US 1000000u     /* a group that has answered anybody since then is not asked … */
#define SILENT_EACH_US 50000u  /* … nor since so long for each group: many mounts of a large cluster would ask thousands of times a second */
#define PROBE_US 2500000u      /* shorter than a group may be unheard of before it counts as down, so another one is under way then */
#define FIRST_LOOK_MS 300u

struct group {
    uint64_t gid;
    enum group_health word;    /* as published last */
    bool asked;                /* a probe is under way */
    struct health *health;
};

struct health {
    struct mount *m;
    struct lazy_timer timer;
    void (*changed)(struct mount *m, const char *line);
    struct group *groups[GROUPS_MAX];
    unsigned n, asked;
    struct losses *losses;
    struct verdict *verdict;
    struct roll_caller *roll_caller;
    bool reached, closing, closed;
    uint64_t probes;
};

static const struct client *engine(const struct health *h) { return net_client_engine(h->m->client); }

bool health_reaches_controller(const struct health *h)
{
    struct client_stats s;
    client_stats(engine(h), &s);
    return s.controller_reached && !net_client_locked_out(h->m->client);
}

/* ---- what is known ---- */

/* A shard that the group holds now; false: none, nothing can be asked of it and nothing depends on it. */
static bool shard_of(const struct ctrl_view *v, uint64_t gid, uint32_t *ret_shard)
{
    for (uint32_t s = 0; s < v->nshards; s++)
        if (v->shards[s].holder == gid) {
            *ret_shard = s;
            return true;
        }
    return false;
}

static enum group_health word_of(const struct health *h, const struct ctrl_view *v, uint64_t gid)
{
    uint32_t shard;
    if (!shard_of(v, gid, &shard))
        return HEALTH_EMPTY;
    switch (client_group_health(engine(h), gid)) {
    case CLIENT_GROUP_OK: return HEALTH_OK;
    case CLIENT_GROUP_DOWN: return HEALTH_DOWN;
    case CLIENT_GROUP_UNKNOWN: break;
    }
    return HEALTH_UNKNOWN;
}

enum group_health health_of_group(const struct health *h, uint64_t gid) { return word_of(h, client_view(engine(h)), gid); }
const json_t *health_verdict(const struct health *h, uint64_t *ret_age_us) { return verdict_get(h->verdict, ret_age_us); }
void health_print_losses(const struct health *h, struct buf *out) { losses_print(h->losses, out); }
uint64_t health_probes(const struct health *h) { return h->probes; }

/* This mount's own probes decide whether it can use the files. A shard whose move has begun may be frozen. */
static bool all_is_served(const struct health *h, const struct unreached *u)
{
    if (!u->view)
        return false;
    ARRAY_FOR_EACH(const struct ctrl_shard, s, u->view->shards, u->view->nshards)
        if (!s->holder || client_group_health(engine(h), s->holder) != CLIENT_GROUP_OK ||
            ((s->target || !s->active) && !u->serves))
            return false;
    return true;
}

bool health_advise_on_embedded(const struct health *h, struct problem *p)
{
    if (!h->m->embedded_death.len)
        return false;
    last_words_advise(buf_bytes(&h->m->embedded_death), p);
    return true;
}

void health_judge_unreached(const struct health *h, struct status *ret_s)
{
    struct unreached u = roll_caller_findings(h->roll_caller);
    u.serves = all_is_served(h, &u);
    status_init_roll_call(ret_s, &u);
    health_advise_on_embedded(h, &ret_s->problems.all[0]);
}

/* ---- asking ---- */

static struct group *group_of(struct health *h, uint64_t gid)
{
    for (unsigned i = 0; i < h->n; i++)
        if (h->groups[i]->gid == gid)
            return h->groups[i];
    if (h->n == GROUPS_MAX)
        return NULL;
    struct group *g = h->groups[h->n++] = mem_zalloc(sizeof *g);
    g->gid = gid;
    g->health = h;
    return g;
}

static void free_if_done(struct health *h)
{
    if (!h->closed || h->asked)
        return;
    for (unsigned i = 0; i < h->n; i++)
        mem_free(h->groups[i]);
    mem_free(h);
}

static void say(struct health *h, const char *line)
{
    if (!h->closing)
        h->changed(h->m, line);
}

static void follow(struct health *h, const struct ctrl_view *v, struct group *g)
{
    enum group_health now = word_of(h, v, g->gid), before = g->word;
    char line[96];
    g->word = now;
    if (now == before || now == HEALTH_UNKNOWN || now == HEALTH_EMPTY || (now == HEALTH_OK && before != HEALTH_DOWN))
        return;
    snprintf(line, sizeof line, "health group=%lu state=%s", g->gid, now == HEALTH_OK ? "ok" : "down");
    say(h, line);
}

static void answered(void *arg, const struct client_effect *e)
{
    struct group *g = arg;
    struct health *h = g->health;
    g->asked = false;
    h->asked--;
    const struct ctrl_view *v = client_view(engine(h));
    if (v && !h->closing)
        follow(h, v, g);
    free_if_done(h);
}

static void ask(struct health *h, struct group *g, uint32_t shard)
{
    struct kv_request q = {.op = KV_TIME, .shard = shard};
    g->asked = true;
    h->asked++;
    h->probes++;
    net_client_submit(h->m->client, &(struct client_request){.kind = CLIENT_KV, .kv = &q}, PROBE_US, answered, g);
}

static void look_at(struct health *h, const struct ctrl_view *v, uint64_t gid)
{
    struct group *g = group_of(h, gid);
    uint32_t shard;
    if (!g)
        return;
    follow(h, v, g);
    uint64_t heard_us = client_group_heard_us(engine(h), gid);
    bool is_silent = !heard_us || mount_boot_us() >= heard_us + MAX(SILENT_US, h->n * SILENT_EACH_US);
    if (!g->asked && is_silent && shard_of(v, gid, &shard))
        ask(h, g, shard);
}

static void look_at_controller(struct health *h)
{
    bool reached = health_reaches_controller(h);
    if (reached != h->reached)
        say(h, reached ? "health group=ctl state=ok" : "health group=ctl state=down");
    h->reached = reached;
}

void health_look(struct health *h)
{
    const struct ctrl_view *v = client_view(engine(h));
    if (h->closing)
        return;
    look_at_controller(h);
    for (unsigned i = 0; v && i < v->n_groups; i++)
        look_at(h, v, v->groups[i].gid);
}

static void on_timer(uv_timer_t *timer)
{
    struct health *h = timer->data;
    health_look(h);
    losses_poll(h->losses);
    verdict_poll(h->verdict);
}

/* ---- beginning and end ---- */

static void wake(uv_timer_t *timer) { (void)timer; }

/* After an upgrade in place the client knows already who is down, and programs must not wait for those again. */
static bool awaits_news(const struct health *h)
{
    for (unsigned i = 0; i < h->n; i++)
        if (h->groups[i]->asked && h->groups[i]->word == HEALTH_UNKNOWN)
            return true;
    return verdict_in_flight(h->verdict) && client_group_health(engine(h), 0) != CLIENT_GROUP_DOWN;
}

static void first_look(struct health *h)
{
    uint64_t until = mount_now_us(h->m) + FIRST_LOOK_MS * 1000u;
    health_look(h);
    verdict_poll(h->verdict);
    uv_timer_start(&h->timer.timer, wake, FIRST_LOOK_MS, 0);
    while (awaits_news(h) && mount_now_us(h->m) < until)
        uv_run(h->m->loop, UV_RUN_ONCE);
}

struct health *health_new(struct mount *m, void (*changed)(struct mount *m, const char *line))
{
    struct health *h = mem_zalloc(sizeof *h);
    h->m = m;
    h->changed = changed;
    h->reached = true;
    h->losses = losses_new(m, changed);
    h->verdict = verdict_new(m);
    h->roll_caller = roll_caller_new(m->loop, m->client, m->options->controllers, m->options->n_controllers);
    lazy_timer_init(&h->timer, m->loop, h);
    first_look(h);
    lazy_timer_start(&h->timer, on_timer, LOOK_MS);
    return h;
}

static void on_closed(uv_handle_t *handle)
{
    struct health *h = handle->data;
    h->closed = true;
    free_if_done(h);
}

void health_close(struct health *h)
{
    h->closing = true;
    losses_close(h->losses);
    verdict_close(h->verdict);
    roll_caller_close(h->roll_caller);
    lazy_timer_close(&h->timer, on_closed);
}
