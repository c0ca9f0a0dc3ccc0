#include "node/core/remote.h"

#include "node/internal.h"

#define RETRY_MAX_US 200000u
#define HINTS_FOLLOWED_AT_ONCE 3u

uint64_t remote_holder(const struct node *n, uint32_t shard)
{
    return n->view.version && shard < n->view.nshards ? n->view.shards[shard].holder : 0;
}

void remote_retry(const struct node *n, struct remote_call *c, const char *hint)
{
    uint64_t delay_us = MIN(REMOTE_RETRY_MIN_US << MIN(c->refusals, 10u), RETRY_MAX_US);
    bool known = hint[0] && strcmp(hint, c->addr) != 0;
    c->waiting = false;
    c->refusals++;
    c->deadline_us = n->now_us + (known && c->refusals <= HINTS_FOLLOWED_AT_ONCE ? 0 : delay_us);
    if (known) {
        memcpy(c->addr, hint, strlen(hint) + 1);
        return;
    }
    c->addr[0] = 0;
    c->member++;
}

const char *remote_attempt_group(const struct node *n, struct remote_call *c, const struct ctrl_group *g,
                                 uint64_t timeout_us)
{
    if (n->now_us < c->deadline_us)
        return NULL;
    if (c->waiting)
        remote_retry(n, c, "");
    c->deadline_us = n->now_us + timeout_us;
    if (!g || !g->n)
        return NULL;
    const char *addr = c->addr[0] ? c->addr : g->members[c->member % g->n].addr;
    c->waiting = addr[0] != 0;
    return c->waiting ? addr : NULL;
}

const char *remote_attempt(const struct node *n, struct remote_call *c, uint32_t shard, uint64_t timeout_us,
                           uint64_t *ret_gid)
{
    *ret_gid = remote_holder(n, shard);
    return remote_attempt_group(n, c, ctrl_view_group(&n->view, *ret_gid), timeout_us);
}

/* ---- known leaders ---- */

struct remote_leader {
    uint64_t gid;
    char addr[ADDR_BYTES_MAX];
};

static struct remote_leader *leader_of(const struct remote_leaders *all, uint64_t gid)
{
    for (unsigned i = 0; i < all->n; i++)
        if (all->items[i].gid == gid)
            return &all->items[i];
    return NULL;
}

void remote_leaders_note(const struct node *n, struct remote_leaders *all, uint64_t gid, const struct remote_call *c)
{
    const struct ctrl_group *g = ctrl_view_group(&n->view, gid);
    struct remote_leader *leader = leader_of(all, gid);
    if (!g || !g->n)
        return;
    if (!leader) {
        ARRAY_RESERVE_ONE(all->items, all->n, all->cap);
        leader = &all->items[all->n++];
        leader->gid = gid;
    }
    memcpy(leader->addr, c->addr[0] ? c->addr : g->members[c->member % g->n].addr, sizeof(leader->addr));
}

void remote_leaders_suggest(const struct remote_leaders *all, uint64_t gid, struct remote_call *c)
{
    const struct remote_leader *leader = leader_of(all, gid);
    if (leader && !c->refusals && !c->waiting)
        memcpy(c->addr, leader->addr, sizeof(c->addr));
}

void remote_leaders_release(struct remote_leaders *all)
{
    mem_free(all->items);
    *all = (struct remote_leaders){0};
}
