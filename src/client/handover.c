#include "client/handover.h"

#include "client/engine.h"

/* ---- the placement: with it the successor works while the controllers are down ---- */

static void member_archive(struct archive *a, struct ctrl_member *m)
{
    ARCHIVE_NUMBER(a, 1, m->id);
    ARCHIVE_NUMBER(a, 2, m->node);
    ARCHIVE_NUMBER(a, 3, m->founding);
    ARCHIVE_NUMBER(a, 4, m->state);
    ARCHIVE_NUMBER(a, 5, m->replaces);
    archive_text(a, 6, m->addr, sizeof m->addr);
}

static void members_archive(struct archive *a, struct ctrl_member *members, unsigned *n)
{
    if (archive_is_loading(a))
        *n = MIN(archive_count(a, 1), MEMBERS_MAX);
    ARCHIVE_ARRAY(a, 1, member_archive, members, *n);
}

static void placed_group_archive(struct archive *a, struct ctrl_group *g)
{
    ARCHIVE_NUMBER(a, 1, g->gid);
    ARCHIVE_NUMBER(a, 2, g->incarnation);
    ARCHIVE_NUMBER(a, 3, g->in_config);
    ARCHIVE_NUMBER(a, 4, g->founded);
    ARCHIVE_PART(a, 5, members_archive, g->members, &g->n);
}

static void shard_archive(struct archive *a, struct ctrl_shard *s)
{
    ARCHIVE_NUMBER(a, 1, s->holder);
    ARCHIVE_NUMBER(a, 2, s->epoch);
    ARCHIVE_NUMBER(a, 3, s->target);
    ARCHIVE_NUMBER(a, 4, s->active);
    ARCHIVE_NUMBER(a, 5, s->wanted);
}

/* Only nodes need the tombstones. */
static void view_archive(struct archive *a, struct ctrl_view *v)
{
    ARCHIVE_NUMBER(a, 1, v->cluster);
    ARCHIVE_NUMBER(a, 2, v->version);
    ARCHIVE_NUMBER(a, 3, v->config_num);
    ARCHIVE_NUMBER(a, 4, v->format);
    ARCHIVE_VECTOR(a, 5, shard_archive, v->shards, v->nshards);
    ARCHIVE_VECTOR(a, 6, placed_group_archive, v->groups, v->n_groups);
    ARCHIVE_PART(a, 7, members_archive, v->controllers, &v->n_controllers);
}

static void view_load(struct archive *a, struct client *c)
{
    struct msg *m = mem_zalloc(sizeof *m);
    m->view.changed = true;
    view_archive(a, &m->view.view);
    if (m->view.view.format < FORMAT_FLOOR)
        archive_fail(a, "the cluster's data format is too old: upgrade its nodes first, or remount a private store");
    if (!archive_has_failed(a))
        archive_check(a, !view_take(c, m), "the saved placement is invalid");
    c->takes_delta = false; /* The next view brings what was not saved. */
    ctrl_view_release(&m->view.view);
    mem_free(m);
}

/* ---- sessions and routes ---- */

/* The successor's floor passes all of these numbers that it does not resume, so a late copy is refused (P12). */
static void session_archive(struct archive *a, struct client *c, uint32_t shard)
{
    ARCHIVE_NUMBER(a, 1, shard);
    if (!archive_check(a, shard < c->view.nshards, "a saved session has no shard"))
        return;
    struct session *s = session_of(c, shard);
    ARCHIVE_NUMBER(a, 2, s->next_seq);
    ARCHIVE_NUMBER(a, 3, s->time_us);
    ARCHIVE_NUMBER(a, 4, s->heard_us);
}

static void route_save(struct archive *a, const struct client *c, const struct group *g)
{
    archive_number(a, 1, g->gid);
    archive_number(a, 2, g->reached_us);
    archive_number(a, 3, g->asked_us);
    archive_bytes(a, 4, g->target ? bytes_str(g->target->addr) : BYTES_EMPTY);
    archive_number(a, ARCHIVE_OPTIONAL, holds_are_notifying(c, g->gid));
}

static void route_load(struct archive *a, struct client *c)
{
    char leader[ADDR_BYTES_MAX];
    struct group *g = group_of(c, archive_number(a, 1, 0));
    uint64_t reached_us = archive_number(a, 2, 0), asked_us = archive_number(a, 3, 0);
    archive_text(a, 4, leader, sizeof leader);
    bool has_holds = archive_number(a, ARCHIVE_OPTIONAL, 0);
    if (!g)
        return;
    if (has_holds)
        holds_resume_notices(c, g->gid);
    g->reached_us = reached_us;
    g->asked_us = asked_us;
    if (leader[0])
        (void)group_hint(c, g, NULL, leader);
}

/* ---- changes in flight ---- */

static struct request *request_of(const struct client *c, uint64_t id)
{
    struct request *r;
    HASH_FIND(hh, c->requests, &id, sizeof id, r);
    ASSERT(r);
    return r;
}

bool client_change_was_sent(const struct client *c, uint64_t id) { return request_of(c, id)->born; }

void client_change_archive(struct archive *a, struct client *c, uint64_t id)
{
    struct request *r = request_of(c, id);
    uint64_t shard = archive_number(a, 1, r->kv.shard), seq = archive_number(a, 2, r->kv.seq);
    uint64_t born_us = archive_number(a, 3, r->kv.born_us);
    bool redirected = archive_number(a, 4, (r->kv.flags & KV_NAME_REDIRECTED) != 0);
    if (!archive_is_loading(a) || !archive_check(a, shard < c->view.nshards, "a saved change has no shard") ||
        r->state == REQUEST_DONE)
        return;
    r->kv.shard = (uint32_t)shard;
    r->kv.born_us = born_us;
    r->kv.flags = (r->kv.flags & ~(uint32_t)KV_NAME_REDIRECTED) | (redirected ? KV_NAME_REDIRECTED : 0);
    session_resume(c, r, seq);
}

/* ---- the client ---- */

static void client_save(struct archive *a, struct client *c)
{
    if (c->has_view)
        ARCHIVE_PART(a, 5, view_archive, &c->view);
    for (uint32_t i = 0; i < c->view.nshards; i++)
        if (c->sessions[i])
            ARCHIVE_PART(a, 6, session_archive, c, i);
    for (const struct group *g = c->groups; g; g = g->hh.next)
        ARCHIVE_PART(a, 7, route_save, c, g);
}

static void client_load(struct archive *a, struct client *c)
{
    if (archive_has(a, 5))
        ARCHIVE_PART(a, 5, view_load, c);
    while (archive_has(a, 6))
        ARCHIVE_PART(a, 6, session_archive, c, 0);
    while (archive_has(a, 7))
        ARCHIVE_PART(a, 7, route_load, c);
    if (archive_has(a, 8))
        c->cache = cache_new();
}

void client_archive(struct archive *a, struct client *c)
{
    ARCHIVE_NUMBER(a, 1, c->client);
    ARCHIVE_NUMBER(a, 2, c->next_id);
    ARCHIVE_NUMBER(a, 3, c->admin.next_seq);
    ARCHIVE_NUMBER(a, 4, c->controller_time_us);
    if (archive_is_loading(a))
        client_load(a, c);
    else
        client_save(a, c);
    if (c->cache)
        ARCHIVE_PART(a, 8, cache_archive, c->cache);
}
