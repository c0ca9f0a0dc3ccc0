#include "client/shutdown/stop_hold.h"

#include <stdio.h>

#include "base/array.h"
#include "base/mutant.h"
#include "base/quote.h"
#include "wire/msg.h"

#define SELF 0u
#define EAGER_US 1000000u /* For this long each tick begins a round, because a reboot waits for the verdict. */
#define ROUND_US 200000u
#define FRESH_US 1000000u /* An older account says nothing about the present. */
#define AWAITED_BYTES_MAX 400u

void stop_hold_init(struct stop_hold *h, const char *own_addr, uint64_t now_us)
{
    char addrs[1][ADDR_BYTES_MAX];
    snprintf(addrs[0], sizeof(addrs[0]), "%s", own_addr);
    *h = (struct stop_hold){.began_us = now_us, .needed_us = now_us, .blind_us = now_us, .owner_hosts = json_object()};
    h->peers[SELF].heard_us = now_us;
    roll_call_init(&h->roll_call, ROLL_CALL_RANK_OPTIONS, addrs, 1);
}

void stop_hold_release(struct stop_hold *h)
{
    roll_call_release(&h->roll_call);
    json_decref(h->owner_hosts);
    buf_release(&h->awaited);
}

/* ---- accounts ---- */

static const char *addr_of(const struct stop_hold *h, unsigned i) { return h->roll_call.machines[i].addr; }

static const json_t *value_of(const struct stop_hold *h, unsigned i, const char *key)
{
    return json_object_get(h->roll_call.machines[i].account, key);
}

/* Returns the number of machines if none has the address. */
static unsigned index_of(const struct stop_hold *h, const char *addr)
{
    unsigned i = 0;
    while (i < h->roll_call.n_machines && strcmp(addr_of(h, i), addr) != 0)
        i++;
    return i;
}

static bool lists(const json_t *gids, uint64_t gid)
{
    for (size_t i = 0; i < json_array_size(gids); i++)
        if ((uint64_t)json_integer_value(json_array_get(gids, i)) == gid)
            return true;
    return false;
}

static bool is_fresh(const struct stop_hold *h, unsigned i, uint64_t now_us)
{
    return h->peers[i].round && now_us - h->peers[i].heard_us < FRESH_US;
}

static bool is_off(const struct stop_hold *h, unsigned i, uint64_t now_us)
{
    bool ran = i == SELF ? h->peers[i].round != 0 : json_is_false(value_of(h, i, "held"));
    return now_us - h->peers[i].heard_us >= (ran ? HOLD_STALL_US : HOLD_SILENT_US);
}

static void remember_hosts(struct stop_hold *h, const json_t *owners)
{
    for (size_t k = 0; k < json_array_size(owners); k++) {
        const json_t *owner = json_array_get(owners, k);
        const char *addr = json_string_value(json_object_get(owner, "addr"));
        if (addr && addr[0])
            json_put(h->owner_hosts, addr, json_text(json_get_text(owner, "host")));
    }
}

void stop_hold_add_reply(struct stop_hold *h, const char *addr, uint64_t id, struct bytes account, uint64_t now_us)
{
    unsigned i = index_of(h, addr), known = h->roll_call.n_machines;
    if (i == known || id <= h->peers[i].round || id > h->round)
        return;
    h->peers[i] = (struct hold_peer){id, now_us};
    roll_call_add_reply(&h->roll_call, addr, account, now_us);
    remember_hosts(h, value_of(h, i, "owners"));
    while (known < h->roll_call.n_machines)
        h->peers[known++].heard_us = now_us;
    bool confirms = i == SELF && h->leaving_round && id >= h->leaving_round && json_is_true(value_of(h, i, "leaving"));
    if (confirms && !h->confirmed_round)
        h->confirmed_round = h->round;
}

/* ---- majorities ---- */

struct votes {
    unsigned majority;
    bool own;       /* This node is a voter. */
    unsigned alive; /* Voters that are not known to be off or stuck. */
    unsigned hoped; /* Other live voters that acknowledge writes, and that stay or would stay for this node. */
    unsigned sure;  /* Hoped voters that still stay after this node has confirmed "leaving". */
};

static bool acknowledges(const struct stop_hold *h, unsigned i, uint64_t gid, uint64_t now_us)
{
    for (unsigned k = 0; k < h->roll_call.n_machines; k++)
        if (is_fresh(h, k, now_us) && lists(json_object_get(value_of(h, k, "missed"), addr_of(h, i)), gid))
            return false;
    return !lists(value_of(h, i, "unfit"), gid);
}

static void add_vote(const struct stop_hold *h, unsigned i, uint64_t gid, uint64_t now_us, struct votes *v)
{
    const json_t *replicas = value_of(h, i, "replicas");
    if (replicas && !lists(replicas, gid))
        return;
    v->own |= i == SELF;
    if (lists(value_of(h, i, "stuck"), gid) || (i != SELF && is_off(h, i, now_us)))
        return;
    v->alive++;
    if (i == SELF || !acknowledges(h, i, gid, now_us))
        return;
    bool leaves = json_is_true(value_of(h, i, "leaving"));
    bool is_later = (h->confirmed_round && h->peers[i].round > h->confirmed_round) || MUTANT(hold_unconfirmed);
    v->hoped += !leaves || strcmp(addr_of(h, i), addr_of(h, SELF)) > 0;
    v->sure += !leaves && is_later && is_fresh(h, i, now_us);
}

static struct votes votes_of(const struct stop_hold *h, const struct roll_call_group *g, uint64_t now_us)
{
    struct votes v = {0};
    unsigned voters = 0;
    for (unsigned k = 0; k < g->n; k++) {
        unsigned i = index_of(h, g->addrs[k]);
        voters += g->votes[k];
        if (g->votes[k] && i < h->roll_call.n_machines)
            add_vote(h, i, g->gid, now_us, &v);
    }
    v.majority = voters / 2 + 1;
    return v;
}

static bool is_lost(struct votes v) { return v.alive < v.majority; }

static bool group_is_lost(const struct stop_hold *h, uint64_t gid, uint64_t now_us)
{
    ARRAY_FOR_EACH(const struct roll_call_group, g, h->roll_call.groups, h->roll_call.n_groups)
        if (g->gid == gid)
            return is_lost(votes_of(h, g, now_us));
    return true;
}

/* Ignores the controller's group: it stores no files, so its majority alone is no reason to stay. */
static bool all_shards_are_lost(const struct stop_hold *h, uint64_t now_us)
{
    ARRAY_FOR_EACH(const struct roll_call_group, g, h->roll_call.groups, h->roll_call.n_groups)
        if (g->gid && !is_lost(votes_of(h, g, now_us)))
            return false;
    return h->roll_call.n_groups > 1;
}

/* A summary of the groups in which this node votes. */
struct prospect {
    bool any_lost;
    bool all_hoped, all_sure; /* Each group that is not lost has a majority of hoped, or of sure, voters. */
};

static struct prospect prospect_of(const struct stop_hold *h, uint64_t now_us)
{
    struct prospect p = {.all_hoped = true, .all_sure = true};
    ARRAY_FOR_EACH(const struct roll_call_group, g, h->roll_call.groups, h->roll_call.n_groups) {
        struct votes v = votes_of(h, g, now_us);
        p.any_lost |= v.own && is_lost(v);
        if (v.own && !is_lost(v)) {
            p.all_hoped &= v.hoped >= v.majority;
            p.all_sure &= v.sure >= v.majority;
        }
    }
    return p;
}

/* ---- the machines that need the cluster ---- */

static bool is_at(const char *node_addr, struct bytes addr)
{
    const char *port = strrchr(node_addr, ':');
    return port && bytes_eq(bytes_of(node_addr, (size_t)(port - node_addr)), addr);
}

/* True if the machine at `addr` is in a hold itself. Such a machine is not awaited: its remaining mounts end only after
 * its node, so two such machines would wait for each other. */
static bool is_held(const struct stop_hold *h, struct bytes addr, uint64_t now_us)
{
    for (unsigned i = 0; i < h->roll_call.n_machines; i++)
        if (is_at(addr_of(h, i), addr) && is_fresh(h, i, now_us) && json_is_true(value_of(h, i, "held")))
            return true;
    return false;
}

/* What all nodes know of a machine that owns volumes. */
struct owner {
    struct bytes host, addr; /* The address is empty if no node has a connection from it. */
    uint64_t renewed_us;     /* 0: no node has got a renewal. */
};

/* Old accounts count too, because a leader may have just stopped. */
static struct owner owner_named(const struct stop_hold *h, struct bytes host)
{
    struct owner found = {.host = host};
    for (unsigned i = 0; i < h->roll_call.n_machines; i++) {
        const json_t *owners = value_of(h, i, "owners");
        for (size_t k = 0; k < json_array_size(owners); k++) {
            const json_t *owner = json_array_get(owners, k);
            uint64_t heard_us = h->peers[i].heard_us;
            if (!bytes_eq(json_get_text(owner, "host"), host))
                continue;
            if (json_get_text(owner, "addr").len)
                found.addr = json_get_text(owner, "addr");
            if (json_object_get(owner, "quiet_us"))
                found.renewed_us = MAX(found.renewed_us, heard_us - MIN(json_get_count(owner, "quiet_us"), heard_us));
        }
    }
    return found;
}

static struct bytes name_of(const struct stop_hold *h, const char *addr)
{
    for (unsigned i = 0; i < h->roll_call.n_machines; i++)
        for (unsigned k = 0; is_at(addr_of(h, i), bytes_str(addr)) && k < h->roll_call.n_machines; k++) {
            struct bytes host = json_get_text(value_of(h, k, "hosts"), addr_of(h, i));
            if (host.len)
                return host;
        }
    struct bytes host = json_get_text(h->owner_hosts, addr);
    return host.len ? host : bytes_str(addr);
}

/* A machine is named once, with its first reason. */
static void add_awaited(struct stop_hold *h, struct bytes name, const char *reason)
{
    struct buf item = {0};
    buf_printf(&item, " ");
    quote_text(&item, name);
    buf_printf(&item, " (");
    bool is_listed = h->awaited.len && memmem(h->awaited.data, h->awaited.len, item.data, item.len);
    if (!is_listed && h->awaited.len < AWAITED_BYTES_MAX)
        buf_printf(&h->awaited, "%s%s%s)", h->awaited.len ? "," : "", buf_string(&item), reason);
    buf_release(&item);
}

/* True if node `i` is to be believed about the group's owners. A follower may lag, so it is believed only while no node
 * reports that it leads, as during an election. */
static bool knows_best(const struct stop_hold *h, unsigned i, uint64_t gid, uint64_t now_us)
{
    for (unsigned k = 0; k < h->roll_call.n_machines; k++)
        if (is_fresh(h, k, now_us) && lists(value_of(h, k, "leads"), gid))
            return lists(value_of(h, i, "leads"), gid);
    return true;
}

/* True if the owner's renewals go to a leader that this hold does not hear. */
static bool is_blind(const struct stop_hold *h, const json_t *owner, uint64_t now_us)
{
    const char *leader = json_string_value(json_object_get(owner, "leader"));
    if (!leader || !leader[0])
        return !leader;
    unsigned i = index_of(h, leader);
    return i == h->roll_call.n_machines || !is_fresh(h, i, now_us) || !value_of(h, i, "owners");
}

/* True if the owner has no connection, and a machine with its host name is in a hold: the mount has then ended without
 * releasing its volume. The host name alone is no proof, because it need not be unique. */
static bool has_ended_on_held(const struct stop_hold *h, struct owner o, uint64_t now_us)
{
    for (unsigned i = 0; !o.addr.len && o.host.len && i < h->roll_call.n_machines; i++)
        if (is_fresh(h, i, now_us) && json_is_true(value_of(h, i, "held")) &&
            bytes_eq(json_get_text(h->roll_call.machines[i].account, "host"), o.host))
            return true;
    return false;
}

/* True if the owner is dead. The hold judges that from the renewals, because a group without a leader, or with a full
 * disk, cannot log that an owner is silent. */
static bool is_gone(struct stop_hold *h, const json_t *owner, uint64_t now_us)
{
    if (is_blind(h, owner, now_us)) {
        h->blind_us = now_us;
        return false;
    }
    struct owner o = owner_named(h, json_get_text(owner, "host"));
    return has_ended_on_held(h, o, now_us) || now_us - MAX(o.renewed_us, h->blind_us) >= SHUTDOWN_OWNER_US;
}

static void await_owners(struct stop_hold *h, unsigned i, uint64_t now_us)
{
    const json_t *owners = value_of(h, i, "owners");
    for (size_t k = 0; k < json_array_size(owners); k++) {
        const json_t *owner = json_array_get(owners, k);
        uint64_t gid = json_get_count(owner, "gid");
        if (knows_best(h, i, gid, now_us) && !group_is_lost(h, gid, now_us) &&
            !is_held(h, json_get_text(owner, "addr"), now_us) && !is_gone(h, owner, now_us))
            add_awaited(h, json_get_text(owner, "host"), "owns a volume");
    }
}

static void await_notices(struct stop_hold *h, unsigned i, uint64_t now_us)
{
    const json_t *addrs = value_of(h, i, "going_down");
    for (size_t k = 0; k < json_array_size(addrs); k++) {
        const char *addr = json_string_value(json_array_get(addrs, k));
        if (addr && !is_held(h, bytes_str(addr), now_us))
            add_awaited(h, name_of(h, addr), "has not unmounted");
    }
}

static void find_awaited(struct stop_hold *h, uint64_t now_us)
{
    buf_clear(&h->awaited);
    for (unsigned i = 0; i < h->roll_call.n_machines; i++)
        if (is_fresh(h, i, now_us))
            await_owners(h, i, now_us);
    for (unsigned i = 0; i < h->roll_call.n_machines; i++)
        if (is_fresh(h, i, now_us))
            await_notices(h, i, now_us);
    if (h->awaited.len || !is_fresh(h, SELF, now_us))
        h->needed_us = now_us;
}

/* ---- the decision ---- */

static enum hold_verdict judge(const struct stop_hold *h, struct prospect p, uint64_t now_us)
{
    if (is_off(h, SELF, now_us))
        return HOLD_NO_NODE;
    if (!h->peers[SELF].round)
        return HOLD_WAITS;
    if (!value_of(h, SELF, "held"))
        return HOLD_NO_NODE;
    if (p.all_sure)
        return p.any_lost ? HOLD_USELESS : HOLD_DISPENSABLE;
    if (all_shards_are_lost(h, now_us))
        return HOLD_USELESS;
    if (now_us - h->needed_us >= HOLD_QUIET_US)
        return HOLD_UNNEEDED;
    return now_us - h->began_us >= HOLD_BOUND_US ? HOLD_EXPIRED : HOLD_WAITS;
}

static void begin_round(struct stop_hold *h, bool leaves, uint64_t now_us, hold_sender *send, void *arg)
{
    h->round = now_us;
    if (!leaves)
        h->leaving_round = h->confirmed_round = 0;
    else if (!h->leaving_round)
        h->leaving_round = h->round;
    send(arg, addr_of(h, SELF), h->round, leaves ? SHUTDOWN_LEAVING : SHUTDOWN_STAYING);
    for (unsigned i = SELF + 1; i < h->roll_call.n_machines; i++)
        send(arg, addr_of(h, i), h->round, CTRL_READ_OWN_ACCOUNT);
}

enum hold_verdict stop_hold_tick(struct stop_hold *h, uint64_t now_us, hold_sender *send, void *arg)
{
    struct prospect p = prospect_of(h, now_us);
    find_awaited(h, now_us);
    enum hold_verdict verdict = judge(h, p, now_us);
    uint64_t gap_us = now_us - h->began_us < EAGER_US ? 1 : ROUND_US;
    if (verdict == HOLD_WAITS && (!h->round || now_us - h->round >= gap_us))
        begin_round(h, h->peers[SELF].round && p.all_hoped, now_us, send, arg);
    return verdict;
}

void stop_hold_print(const struct stop_hold *h, enum hold_verdict verdict, uint64_t now_us, struct buf *out)
{
    int len = (int)h->awaited.len;
    const char *awaited = len ? (const char *)h->awaited.data : "";
    uint64_t left_us = HOLD_BOUND_US - MIN(now_us - h->began_us, HOLD_BOUND_US);
    switch (verdict) {
    case HOLD_WAITS:
        buf_printf(out, "the majority needs this node, so it waits at most %u s for%.*s",
                   (unsigned)((left_us + 999999) / 1000000), len, awaited);
        break;
    case HOLD_DISPENSABLE:
        buf_printf(out, "the node stops: the cluster keeps its majority");
        break;
    case HOLD_UNNEEDED:
        buf_printf(out, "the node stops: no other machine owns a volume or is still unmounting");
        break;
    case HOLD_USELESS:
        buf_printf(out, "the node stops: the majority is lost already");
        break;
    case HOLD_NO_NODE:
        buf_printf(out, "the node stops without waiting: it does not reply, or refuses to delay its stop");
        break;
    case HOLD_EXPIRED:
        buf_printf(out, "the node stops after %u s%s%.*s", HOLD_BOUND_US / 1000000, len ? " of waiting for" : "", len,
                   awaited);
        break;
    }
}
