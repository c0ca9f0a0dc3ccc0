#include "node/ctrl/account.h"

#include "ctrl/status/roster.h"
#include "node/internal.h"

#define CACHED_US 10000u

/* A node that has started without a majority has no view, but its logs name the members. */
static void add_replica(const struct node *n, const struct replica *r, struct roll_call *s)
{
    const struct raft_config *c = raft_config(r->raft);
    struct roll_call_group g = {.gid = r->desc.gid, .rank = ROLL_CALL_RANK_RAFT + raft_config_index(r->raft)};
    for (const struct raft_member *m = c->members; m < c->members + c->n; m++)
        roll_call_group_add(&g, m->id == r->desc.member ? n->manifest.addr : replica_member_addr(n, r, m->id),
                            m->voter);
    roll_call_add_group(s, &g);
}

/* A node may have moved since the last view. */
static void add_view(const struct node *n, struct roll_call *s)
{
    struct ctrl_group g;
    for (unsigned i = 0; ctrl_view_group_at(&n->view, i, &g); i++) {
        for (struct ctrl_member *m = g.members; m < g.members + g.n; m++)
            memmove(m->addr, boot_epoch_present_addr(n, m), sizeof(m->addr));
        roll_call_add_view_group(s, &g);
    }
}

void account_begin_roll_call(const struct node *n, struct roll_call *ret_s)
{
    roll_call_init(ret_s, ROLL_CALL_RANK_MANIFEST, n->manifest.controllers, n->manifest.n_controllers);
    add_view(n, ret_s);
    for (unsigned i = 0; i < n->n_replicas; i++)
        if (replica_uses_table(n->replicas[i]))
            add_replica(n, n->replicas[i], ret_s);
}

/* Returns false if the replica serves no shard. */
static bool add_served(const struct node *n, const struct replica *r, json_t *shards)
{
    size_t before = json_array_size(shards);
    if (r->state != REPLICA_RUNNING || !r->kv || !replica_leads(n, r))
        return false;
    for (uint32_t shard = 0; shard < r->desc.nshards; shard++)
        if (replica_serves_shard(r, shard))
            json_add(shards, json_count(shard));
    return json_array_size(shards) > before;
}

/* A leader goes on serving reads while hanging disks leave it no majority for writes. */
static bool majority_stores(const struct node *n, const struct replica *r)
{
    const struct raft_config *c = raft_config(r->raft);
    unsigned storing = 0;
    ARRAY_FOR_EACH(const struct raft_member, m, c->members, c->n)
        storing += m->voter && member_health(n, r, m->id).stores;
    return 2 * storing > raft_config_voters(c);
}

/* Returns the ailment that keeps a replica of this node from storing, or NULL. */
static const char *why_stopped(const struct node *n)
{
    for (unsigned i = 0; i < n->n_replicas; i++) {
        const struct replica *r = n->replicas[i];
        struct member_signs signs = {disk_watch_signs(n, r), .silent = !replica_votes(r),
                                     .full = n->waits_for_space || replica_disk_full(n, r)};
        struct member_health h = health_judge(&signs, NULL, 0);
        if (!h.stores && !r->desc.old && ailment_phrase(h.cause))
            return ailment_phrase(h.cause);
    }
    return NULL;
}

/* Returns the address of a controller that stutters, although a majority needs it. Else NULL. */
static const char *needed_stutterer(const struct node *n)
{
    for (unsigned i = 0; i < n->n_replicas; i++) {
        const struct replica *r = n->replicas[i];
        uint64_t member = !r->desc.gid && replica_votes(r) ? member_needed_stutterer(n, r) : 0;
        if (member)
            return replica_member_addr(n, r, member);
    }
    return NULL;
}

/* Sets "intact" and "commits", by which the roll call chooses the remedies. */
static void put_conditions(const struct node *n, json_t *account)
{
    json_t *intact = json_array(), *commits = json_array();
    for (unsigned i = 0; i < n->n_replicas; i++) {
        const struct replica *r = n->replicas[i];
        if (r->state != REPLICA_RUNNING)
            continue;
        json_add(intact, json_count(r->desc.gid));
        if (replica_leads(n, r) && majority_stores(n, r))
            json_add(commits, json_count(r->desc.gid));
    }
    json_put(account, "intact", intact);
    json_put(account, "commits", commits);
}

static json_t *account_json(const struct node *n)
{
    json_t *served = json_array(), *replicas = json_array();
    uint32_t nshards = 0;
    bool full = n->waits_for_space, follows = false, writes_wait = false;
    for (unsigned i = 0; i < n->n_replicas; i++) {
        const struct replica *r = n->replicas[i];
        nshards = r->desc.nshards;
        if (r->state != REPLICA_REFUSED)
            json_add(replicas, json_count(r->desc.gid));
        if (!r->desc.gid && r->state == REPLICA_RUNNING)
            follows = replica_leader_addr(n, r, NULL)[0];
        if (add_served(n, r, served)) {
            full |= replica_disk_full(n, r);
            writes_wait |= !majority_stores(n, r);
        }
    }
    struct roll_call s;
    account_begin_roll_call(n, &s);
    json_t *account = json_pack("{s:o, s:o, s:b, s:o, s:o}", "shards", json_count(nshards), "serves", served, "full",
                                full, "replicas", replicas, "groups", roll_call_groups_json(&s));
    json_put(account, "follows", json_boolean(follows));
    put_conditions(n, account);
    json_put(account, "format", json_count(n->options.format));
    if (writes_wait)
        json_put(account, "writes_wait", json_true());
    if (needed_stutterer(n))
        json_put(account, "stutterer", json_string(needed_stutterer(n)));
    if (why_stopped(n))
        json_put(account, "sick", json_string(why_stopped(n)));
    for (unsigned i = 0; i < n->n_replicas; i++)
        if (n->replicas[i]->state == REPLICA_RUNNING && n->replicas[i]->ctrl)
            json_put(account, "hosts", roster_hosts_json(ctrl_inventory(n->replicas[i]->ctrl)));
    shutdowns_add_to_account(n, account);
    roll_call_release(&s);
    return account;
}

/* Caches the account. In an outage each mount asks four times a second. A starved node that built an account for each
 * request would fall further behind in each turn of its loop, and so keep the outage going. */
static struct bytes account_text(struct node *n)
{
    struct account_cache *c = &n->account_cache;
    if (n->now_us >= c->until_us || n->stopping) {
        buf_clear(&c->text);
        json_print(account_json(n), &c->text);
        c->until_us = n->now_us + CACHED_US;
    }
    return c->text.len <= DATA_BYTES_MAX ? buf_bytes(&c->text) : BYTES_EMPTY;
}

void account_cache_release(struct account_cache *c) { buf_release(&c->text); }

bool account_serve(struct node *n, uint64_t conn, const struct msg *m)
{
    if (m->kind != MSG_CTRL_READ || m->ctrl_read.what != CTRL_READ_NODES)
        return false;
    if (m->ctrl_read.number != CTRL_READ_OWN_ACCOUNT && !shutdowns_receive(n, conn, m->id, m->ctrl_read.number))
        return false;
    if (m->ctrl_read.number != CTRL_READ_OWN_ACCOUNT) /* Each later account must show a notice of a shutdown. */
        n->account_cache.until_us = 0;
    if (out_must_wait(&n->out, conn)) /* A roll call repeats its request. */
        return true;
    node_reply(n, conn, m->id, &(struct msg){.kind = MSG_CTRL_TEXT, .ctrl_text.text = account_text(n)});
    return true;
}
