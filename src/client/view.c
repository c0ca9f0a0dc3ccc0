/* The placement: one request of the engine's own polls the controllers for ever, so the view is at most a moment old; a
 * group that says WRONG_GROUP knows better at once, and the poll is repeated without being held. */
#include "client/engine.h"

void view_poll_start(struct client *c)
{
    struct client_request q = {.kind = CLIENT_VIEW};
    c->poll = request_new(c, &q);
    c->poll->purpose = PURPOSE_POLL;
    c->poll->started = true;
    request_ready(c, c->poll);
}

void view_want(struct client *c)
{
    bool held = c->poll->state == REQUEST_SENT && c->poll->hold_us;
    if (!held || c->now_us - c->polled_us < CLIENT_POLL_GAP_US)
        return;
    c->poll->hold_us = 0;
    request_ready(c, c->poll);
}

void view_poll_again(struct client *c)
{
    c->poll->hold_us = CLIENT_POLL_HOLD_US;
    c->poll->refusals = c->poll->silences = c->poll->times_ignored = c->poll->hops = 0;
    request_move(c, c->poll, REQUEST_WAITING, NULL);
    request_wake_at(c, c->poll, MAX(c->now_us, c->polled_us + CLIENT_POLL_GAP_US));
}

static bool placement_same(const struct ctrl_shard *a, const struct ctrl_shard *b)
{
    return a->holder == b->holder && a->epoch == b->epoch && a->active == b->active;
}

void view_wait(struct client *c, struct request *r, uint64_t wake_us)
{
    const struct ctrl_shard *s = r->kind == CLIENT_KV ? route_shard(c, r->kv.shard) : NULL;
    if (s)
        r->seen = *s;
    request_move(c, r, REQUEST_WAITING, &c->waiting);
    request_wake_at(c, r, wake_us);
}

/* Before the first join there is nothing to wait for. What is cached may be a moment old: the controllers are asked once more. */
void view_wait_for_first_group(struct client *c, struct request *r)
{
    view_wait(c, r, c->now_us + CLIENT_POLL_GAP_US);
    view_want(c);
}

/* Patience without an end waits for the join, too. */
void view_no_group_yet(struct client *c)
{
    struct request *r, *next;
    DL_FOREACH_SAFE(c->waiting, r, next)
        if (r->trouble == RGKV_NO_GROUP && r->deadline_us != UINT64_MAX && r->asked_us <= c->polled_us)
            outcome_give_up(c, r);
}

void view_start_kv(struct client *c, struct request *r)
{
    if (r->kv.op == KV_TXN)
        txn_route(c, r);
    if (r->kv.key.len && !(r->kv.fs_snapshot && kv_op_reads(r->kv.op))) {
        r->kv.flags &= ~(uint32_t)KV_NAME_REDIRECTED;
        r->kv.flags |= KV_FOLLOWS_REDIRECTS;
        r->kv.flags |= names_route(c, &r->kv, &r->kv.shard) ? KV_NAME_REDIRECTED : 0;
    }
    if (r->kv.op == KV_RENAME)
        r->kv.key2_hint = names_hint(c, r->kv.key2);
    r->kv.large = r->kv.acls = true;
    r->kv.follows = c->view.format >= FORMAT_FOLLOWERS;
    r->kv.omits_zeros = r->kv.op == KV_GET;
    if (request_mutates(r))
        r->kv.flags |= KV_KNOWS_VOLUMES;
    r->kv.client = c->client;
    r->kv.seq = r->kv.floor = request_mutates(r) ? 1 : 0;
    enum rgkv_err err = r->kv.shard < c->view.nshards ? kv_request_check(&r->kv, c->view.nshards) : RGKV_INVALID;
    if (err)
        outcome_finish(c, r, err, NULL);
    else
        session_enter(c, session_of(c, r->kv.shard), r);
}

static void start_admin(struct client *c, struct request *r)
{
    struct buf why = {0};
    r->admin->client = c->client;
    enum rgkv_err err = ctrl_op_admin(r->admin->op) || r->admin->op == CTRL_TRANSFER ? ctrl_command_check(r->admin, &why) : RGKV_INVALID;
    if (!err) {
        buf_release(&why);
        session_enter(c, &c->admin, r);
        return;
    }
    outcome_finish(c, r, err, buf_string(&why));
}

/* Returns the format that the cluster needs for the request. An older controller would close the connection on it. */
static uint32_t format_of(const struct request *r)
{
    bool is_for_backups = r->kind == CLIENT_ADMIN && r->admin->op == CTRL_BACKUP;
    return is_for_backups ? backup_action_format(r->admin->backup.action) : FORMAT_NONE;
}

static void refuse_for_format(struct client *c, struct request *r)
{
    struct buf why = {0};
    buf_printf(&why, REHEARSALS_NEED_UPGRADE);
    outcome_finish(c, r, RGKV_NOT_PERMITTED, buf_string(&why));
}

void view_start(struct client *c, struct request *r)
{
    if (!c->has_view && (r->kind == CLIENT_KV || format_of(r))) {
        view_wait(c, r, UINT64_MAX);
        return;
    }
    r->started = true;
    if (r->kind == CLIENT_KV)
        view_start_kv(c, r);
    else if (c->view.format < format_of(r))
        refuse_for_format(c, r);
    else if (r->kind == CLIENT_ADMIN)
        start_admin(c, r);
    else if (r->kind == CLIENT_READ && (r->read < 1 || r->read >= CTRL_READ_COUNT))
        outcome_finish(c, r, RGKV_INVALID, NULL);
    else
        request_ready(c, r);
}

static void view_wake_one(struct client *c, struct request *r, struct request **woken)
{
    if (!r->started) {
        view_start(c, r);
        return;
    }
    const struct ctrl_shard *s = r->kind == CLIENT_KV ? route_shard(c, r->kv.shard) : NULL;
    if (s && !placement_same(s, &r->seen))
        request_move(c, r, REQUEST_READY, woken);
}

/* Who waits for a group to be reached may do so for ever: its shard may be elsewhere meanwhile. */
static void view_wake_parked(struct client *c, struct group *g, struct request **woken)
{
    struct request *r, *next;
    DL_FOREACH_SAFE(g->parked, r, next) {
        const struct ctrl_shard *s = r->kind == CLIENT_KV ? route_shard(c, r->kv.shard) : NULL;
        if (s && s->holder != g->gid)
            request_move(c, r, REQUEST_READY, woken);
    }
}

static void view_wake(struct client *c)
{
    struct request *r, *next, *woken = NULL;
    DL_FOREACH_SAFE(c->waiting, r, next)
        view_wake_one(c, r, &woken);
    for (struct group *g = c->groups; g; g = g->hh.next)
        view_wake_parked(c, g, &woken);
    request_ready_all(c, &woken);
}

static bool view_makes_sense(const struct client *c, const struct ctrl_view *v)
{
    bool same_size = !c->has_view || v->nshards == c->view.nshards;
    return v->cluster && v->nshards && v->nshards <= NSHARDS_MAX && same_size;
}

static enum rgkv_err view_replace(struct client *c, const struct ctrl_view *v, const struct view_changes *changes)
{
    bool fits = view_adopt(&c->view, v, changes);
    c->takes_delta = fits;
    if (!fits)
        return RGKV_BUSY;
    if (!c->has_view)
        c->sessions = mem_zalloc(c->view.nshards * sizeof(c->sessions[0]));
    c->has_view = true;
    c->cluster = v->cluster;
    groups_update(c);
    view_wake(c);
    return RGKV_OK;
}

enum rgkv_err view_take(struct client *c, const struct msg *m)
{
    const struct ctrl_view *v = &m->view.view;
    c->controller_time_us = MAX(c->controller_time_us, m->view.time_us);
    if (!m->view.changed)
        return !c->has_view ? RGKV_BUSY : m->cluster == c->cluster ? RGKV_OK : RGKV_WRONG_CLUSTER;
    if (c->cluster && v->cluster != c->cluster)
        return RGKV_WRONG_CLUSTER;
    c->is_below_floor = v->format < FORMAT_FLOOR && !c->has_view;
    if (v->format < FORMAT_FLOOR) /* Only a controller of the previous release sends such a view. */
        return RGKV_BUSY;
    if (!m->view.changes.digest && !view_makes_sense(c, v))
        return RGKV_PROTOCOL;
    if (!c->has_view || v->version > c->view.version)
        return view_replace(c, v, &m->view.changes);
    return RGKV_OK;
}
