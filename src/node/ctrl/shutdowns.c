#include "node/ctrl/shutdowns.h"

#include "base/array.h"
#include "base/quote.h"
#include "node/internal.h"
#include "wire/shutdown.h"

#define OWNERS_MAX 32u /* For each replica. One owner is enough to delay a stop, and the reply must be small. */
#define SLOW_WRITE_US 1000000u
#define STUCK_WRITE_US 12000000u

static void note_going_down(struct shutdowns *s, uint64_t conn, uint64_t now_us)
{
    struct shutdown_notice *place = s->notices;
    ARRAY_FOR_EACH(struct shutdown_notice, notice, s->notices, SHUTDOWN_NOTICES_MAX)
        if (notice->conn == conn || (place->conn != conn && notice->until_us < place->until_us))
            place = notice;
    *place = (struct shutdown_notice){conn, now_us + SHUTDOWN_NOTICE_US};
}

bool shutdowns_receive(struct node *n, uint64_t conn, uint64_t request_id, uint64_t number)
{
    struct shutdowns *s = &n->shutdowns;
    if (number == SHUTDOWN_GOING_DOWN) {
        note_going_down(s, conn, n->now_us);
        return true;
    }
    if (number != SHUTDOWN_STAYING && number != SHUTDOWN_LEAVING)
        return false;
    if (request_id > s->request_id || n->now_us >= s->held_until_us) {
        s->held_until_us = n->now_us + SHUTDOWN_HELD_US;
        s->request_id = request_id;
        s->leaving = number == SHUTDOWN_LEAVING;
    }
    return true;
}

static json_t *going_down_json(const struct node *n)
{
    json_t *addrs = json_array();
    ARRAY_FOR_EACH(const struct shutdown_notice, notice, n->shutdowns.notices, SHUTDOWN_NOTICES_MAX) {
        const char *addr = n->now_us < notice->until_us ? census_conn_addr(&n->census, notice->conn) : "";
        if (addr[0])
            json_add(addrs, json_text(bytes_str(addr)));
    }
    return addrs;
}

/* ---- owners ---- */

void shutdowns_note_renewal(struct node *n, uint64_t client)
{
    struct shutdown_renewal *place = n->shutdowns.renewals;
    ARRAY_FOR_EACH(struct shutdown_renewal, renewal, n->shutdowns.renewals, SHUTDOWN_RENEWALS_MAX)
        if (renewal->client == client || (place->client != client && renewal->arrived_us < place->arrived_us))
            place = renewal;
    *place = (struct shutdown_renewal){client, n->now_us};
}

static void put_quiet(const struct node *n, uint64_t client, json_t *owner)
{
    ARRAY_FOR_EACH(const struct shutdown_renewal, renewal, n->shutdowns.renewals, SHUTDOWN_RENEWALS_MAX) {
        uint64_t quiet_us = n->now_us - renewal->arrived_us;
        if (renewal->client == client &&
            (!json_object_get(owner, "quiet_us") || quiet_us < json_get_count(owner, "quiet_us")))
            json_put(owner, "quiet_us", json_count(quiet_us));
    }
}

/* The volumes of one machine give one entry, so they cannot crowd out another machine. */
static json_t *owner_entry(const struct node *n, const struct replica *r, const struct lock_session *s, json_t *owners)
{
    json_t *owner = json_pack("{s:o, s:o, s:o, s:o}", "gid", json_count(r->desc.gid), "host", json_text(s->host),
                              "addr", json_text(bytes_str(census_client_addr(&n->census, s->client))), "leader",
                              json_text(bytes_str(replica_leader_addr(n, r, NULL))));
    for (size_t i = 0; i < json_array_size(owners); i++) {
        json_t *known = json_array_get(owners, i);
        if (json_get_count(known, "gid") == r->desc.gid &&
            bytes_eq(json_get_text(known, "host"), json_get_text(owner, "host")) &&
            bytes_eq(json_get_text(known, "addr"), json_get_text(owner, "addr"))) {
            json_decref(owner);
            return known;
        }
    }
    json_add(owners, owner);
    return owner;
}

static void add_owners(const struct node *n, const struct replica *r, json_t *owners)
{
    size_t max = json_array_size(owners) + OWNERS_MAX;
    const struct lock_session *s = NULL;
    for (unsigned position = 0; json_array_size(owners) < max && (s = leases_next_session(r, s, &position));)
        if (s->dir == LOCK_VOLUME && !s->ending && s->silence_us < LEASE_EXPIRY_US)
            put_quiet(n, s->client, owner_entry(n, r, s, owners));
}

/* ---- who acknowledges writes ---- */

/* True if a log write has been in flight for `us` or longer: it waits for space, or the disk hangs. */
static bool write_waits(const struct node *n, const struct replica *r, uint64_t us)
{
    return r->pipeline.committing && n->now_us - r->pipeline.committing_us >= us;
}

static bool is_stuck(const struct node *n, const struct replica *r)
{
    return write_waits(n, r, STUCK_WRITE_US) || r->install.room.missing_bytes || r->rebuild.room.missing_bytes;
}

/* A disk below its low-water mark counts as unfit: it still takes entries, but may stop at any time. */
static bool is_unfit(const struct node *n, const struct replica *r)
{
    bool table_waits = r->pipeline.stalled_us && n->now_us - r->pipeline.stalled_us >= SLOW_WRITE_US;
    return r->state != REPLICA_RUNNING || r->install.incoming || replica_disk_full(n, r) || table_waits ||
           write_waits(n, r, SLOW_WRITE_US) || is_stuck(n, r);
}

/* The leader reports its unfit voters, in addition to the accounts that those voters give themselves. */
static void add_missed(const struct node *n, const struct replica *r, json_t *missed)
{
    const struct raft_config *c = raft_config(r->raft);
    ARRAY_FOR_EACH(const struct raft_member, m, c->members, c->n) {
        struct raft_peer_status peer;
        const char *addr = m->voter && m->id != r->desc.member ? replica_member_addr(n, r, m->id) : NULL;
        if (!addr || !quote_is_safe(bytes_str(addr)) || !raft_peer_status(r->raft, m->id, &peer) ||
            member_health(n, r, m->id).has_room)
            continue;
        if (!json_object_get(missed, addr))
            json_put(missed, addr, json_array());
        json_add(json_object_get(missed, addr), json_count(r->desc.gid));
    }
}

static void put_fitness(const struct node *n, json_t *account)
{
    json_t *unfit = json_array(), *stuck = json_array(), *missed = json_object();
    for (unsigned i = 0; i < n->n_replicas; i++) {
        const struct replica *r = n->replicas[i];
        if (r->state == REPLICA_REFUSED || r->state == REPLICA_DELETING || r->state == REPLICA_DELETED)
            continue; /* A successor on this node must not count as unfit because of this replica. */
        if (is_unfit(n, r))
            json_add(unfit, json_count(r->desc.gid));
        if (is_stuck(n, r))
            json_add(stuck, json_count(r->desc.gid));
        if (r->state == REPLICA_RUNNING && replica_is_leader(r))
            add_missed(n, r, missed);
    }
    json_put(account, "unfit", unfit);
    json_put(account, "stuck", stuck);
    json_put(account, "missed", missed);
}

void shutdowns_add_to_account(const struct node *n, json_t *account)
{
    bool held = n->now_us < n->shutdowns.held_until_us;
    json_t *leads = json_array(), *owners = json_array();
    for (unsigned i = 0; i < n->n_replicas; i++) {
        const struct replica *r = n->replicas[i];
        if (r->state != REPLICA_RUNNING || !r->kv)
            continue;
        if (replica_leads(n, r) && leases_are_own(r))
            json_add(leads, json_count(r->desc.gid));
        add_owners(n, r, owners);
    }
    json_put(account, "held", json_boolean(held));
    json_put(account, "leaving", json_boolean(n->stopping || (held && n->shutdowns.leaving)));
    json_put(account, "going_down", going_down_json(n));
    json_put(account, "leads", leads);
    json_put(account, "owners", owners);
    json_put(account, "host", json_text(bytes_str(n->options.host)));
    put_fitness(n, account);
}
