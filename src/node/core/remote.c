#include "node/core/remote.h"

#include "node/internal.h"

#define RETRY_MAX_US 200000u
#define HINTS_FOLLOWED_AT_ONCE 3u

/* A position, unlike an address, lets the next copy skip a leader that has died, and never names a former member. */
struct remote_leader {
    uint64_t gid;
    unsigned member;
};

static struct remote_leader *leader_of(struct remote *all, uint64_t gid)
{
    for (unsigned i = 0; i < all->n_leaders; i++)
        if (all->leaders[i].gid == gid)
            return &all->leaders[i];
    ARRAY_RESERVE_ONE(all->leaders, all->n_leaders, all->leaders_cap);
    all->leaders[all->n_leaders] = (struct remote_leader){.gid = gid};
    return &all->leaders[all->n_leaders++];
}

void remote_begin(struct node *n, struct replica *r, struct remote_call *c, enum msg_kind reply_kind,
                  remote_replied *replied)
{
    remote_end(c);
    *c = (struct remote_call){
        .id = n->next_request++, .reply_kind = reply_kind, .replied = replied, .replica = r, .remote = &n->remote};
    HASH_ADD(hh, n->remote.calls, id, sizeof c->id, c);
}

void remote_end(struct remote_call *c)
{
    if (c->id)
        HASH_DELETE(hh, c->remote->calls, c);
    c->id = 0;
}

void remote_retry(const struct node *n, struct remote_call *c, const char *hint)
{
    if (!c->waiting) /* Another copy was refused already. */
        return;
    uint64_t delay_us = MIN(REMOTE_RETRY_MIN_US << MIN(c->failures, 10u), RETRY_MAX_US);
    bool is_new = hint[0] && strcmp(hint, c->hint) != 0;
    c->waiting = false;
    c->failures++;
    c->due_us = n->now_us + (is_new && c->failures <= HINTS_FOLLOWED_AT_ONCE ? 0 : delay_us);
    c->member += !is_new;
    strcpy(c->hint, is_new ? hint : "");
}

void remote_send(struct node *n, struct remote_call *c, const struct ctrl_group *g, struct msg *m, uint64_t timeout_us)
{
    remote_retry(n, c, "");
    c->due_us = n->now_us + timeout_us;
    if (!g || !g->n)
        return;
    if (c->gid != g->gid)
        c->member = leader_of(&n->remote, g->gid)->member;
    const char *addr = c->hint[0] ? c->hint : g->members[c->member % g->n].addr;
    c->gid = g->gid;
    c->waiting = true;
    m->id = c->id;
    if (addr[0])
        node_send(n, addr, m);
}

uint64_t remote_holder(const struct node *n, uint32_t shard)
{
    return n->view.version && shard < n->view.nshards ? n->view.shards[shard].holder : 0;
}

void remote_send_kv(struct node *n, struct remote_call *c, const struct kv_request *q, uint64_t timeout_us)
{
    struct msg m = {.kind = MSG_KV_REQUEST, .kv_request = {.gid = remote_holder(n, q->shard), .request = *q}};
    remote_send(n, c, ctrl_view_group(&n->view, m.kv_request.gid), &m, timeout_us);
}

bool remote_is_transient(enum rgkv_err err)
{
    return err == RGKV_NOT_LEADER || err == RGKV_WRONG_GROUP || err == RGKV_MOVING || err == RGKV_BUSY ||
           err == RGKV_UNKNOWN || err == RGKV_IO || err == RGKV_DAMAGED || err == RGKV_NO_MEMORY;
}

/* The reply may be that to an earlier copy. A wrong guess costs the next call one copy. */
static void note_leader(struct node *n, const struct remote_call *c)
{
    const struct ctrl_group *g = ctrl_view_group(&n->view, c->gid);
    for (unsigned i = 0; g && i < g->n; i++)
        if (c->hint[0] ? !strcmp(c->hint, g->members[i].addr) : i == c->member % g->n)
            leader_of(&n->remote, c->gid)->member = i;
}

void remote_receive(struct node *n, const struct msg *reply, enum rgkv_err err)
{
    struct remote_call *c;
    HASH_FIND(hh, n->remote.calls, &reply->id, sizeof reply->id, c);
    if (!c || c->reply_kind != reply->kind || c->replica->state != REPLICA_RUNNING)
        return;
    if (c->waiting && !remote_is_transient(err))
        note_leader(n, c);
    c->replied(n, c->replica, c, reply);
}

void remote_release(struct remote *all)
{
    ASSERT(!all->calls);
    mem_free(all->leaders);
}
