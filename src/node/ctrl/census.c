#include "base/hash_table.h"
#include "ctrl/inventory/reconcile.h"
#include "ctrl/plan/plan_state.h"
#include "node/internal.h"

#define RECONCILE_GAP_US 1000000u

struct greeting {
    uint64_t conn, client;
    char addr[ADDR_BYTES_MAX], release[RELEASE_BYTES_MAX];
    bool has_credential;
    UT_hash_handle hh;
};

static bool keeps_inventory(const struct replica *r) { return r && r->plan && replica_has_floor(r); }

/* ---- connections ---- */

static struct greeting *greeting_of(const struct census *c, uint64_t conn)
{
    struct greeting *g;
    HASH_FIND(hh, c->greetings, &conn, sizeof(conn), g);
    return g;
}

void census_greeted(struct node *n, const struct node_input *hello)
{
    const struct msg_hello *h = &hello->message->hello;
    if (h->node || !hello->addr || greeting_of(&n->census, hello->conn))
        return;
    const char *addr = text_starts(hello->addr, "localhost:") ? n->manifest.addr : hello->addr;
    const char *port = strrchr(addr, ':');
    struct greeting *g = mem_alloc(sizeof(*g));
    *g = (struct greeting){.conn = hello->conn, .client = h->client, .has_credential = hello->key_name != NULL};
    memcpy(g->addr, addr, MIN(port ? (size_t)(port - addr) : strlen(addr), sizeof(g->addr) - 1));
    memcpy(g->release, h->version, strcspn(h->version, " "));
    HASH_ADD(hh, n->census.greetings, conn, sizeof(g->conn), g);
}

void census_conn_closed(struct census *c, uint64_t conn)
{
    struct greeting *g = greeting_of(c, conn);
    if (g)
        HASH_DEL(c->greetings, g);
    mem_free(g);
}

const char *census_conn_addr(const struct census *c, uint64_t conn)
{
    const struct greeting *g = greeting_of(c, conn);
    return g ? g->addr : "";
}

const char *census_client_addr(const struct census *c, uint64_t client)
{
    const struct greeting *g = c->greetings;
    while (g && g->client != client)
        g = g->hh.next;
    return g ? g->addr : "";
}

void census_release(struct census *c)
{
    while (c->greetings)
        census_conn_closed(c, c->greetings->conn);
    sightings_release(&c->sightings);
}

/* ---- reconciliations ---- */

void census_tick(struct node *n, struct replica *r)
{
    struct census *c = &n->census;
    struct raft_status log;
    if (!keeps_inventory(r)) {
        c->sightings.began_us = n->now_us;
        return;
    }
    raft_status(r->raft, &log);
    if (n->now_us < c->reconcile_us || r->applied.index != log.last_index || !replica_leads(n, r) || n->stopping ||
        replica_disk_full(n, r))
        return;
    struct buf changes = {0};
    c->reconcile_us = n->now_us + RECONCILE_GAP_US;
    inventory_reconcile(&(struct reconcile_input){r->ctrl, r->plan, &c->sightings, n->now_us,
                                                  node_wall_us(n) / 1000000},
                        &changes);
    if (changes.len)
        replica_propose_ctrl(n, r, &(struct ctrl_command){.op = CTRL_INVENTORY, .inventory = buf_bytes(&changes)});
    else
        sightings_prune(&c->sightings, r->plan, n->now_us);
    buf_release(&changes);
}

static void reconcile_soon(struct node *n, struct replica *r)
{
    n->census.reconcile_us = 0;
    census_tick(n, r);
}

void census_elected(struct node *n, struct replica *r)
{
    n->census.sightings.began_us = n->now_us;
    r->plan->inventory = (struct plan_inventory){.stored = ctrl_inventory(r->ctrl), .sightings = &n->census.sightings};
}

void census_applied(struct node *n, struct replica *r)
{
    if (keeps_inventory(r))
        sightings_note_view(&n->census.sightings, ctrl_view(r->ctrl));
    census_tick(n, r);
}

void census_step_down(struct node *n, struct replica *r)
{
    if (r->plan) /* A former replica of the controller may be closed beside the leading one. */
        sightings_release(&n->census.sightings);
}

struct msg_ctrl_read census_prepare_read(struct node *n, struct replica *r, struct msg_ctrl_read q)
{
    if (!r->plan)
        return q;
    r->plan->inventory.wall_s = node_wall_us(n) / 1000000;
    r->plan->inventory.shows_directories = ctrl_read_shows_directories(q.what, q.number);
    if (r->plan->inventory.shows_directories)
        q.number &= ~CTRL_READ_DIRECTORIES;
    return q;
}

/* ---- sightings ---- */

static void note_mount(struct node *n, struct replica *r, const struct greeting *g, const struct presence *p)
{
    struct mount_sighting heard = {.heard_us = n->now_us, .unmounted = p->unmounted};
    struct inventory_mount *m = &heard.mount;
    *m = (struct inventory_mount){.client = g->client, .has_credential = g->has_credential, .is_described = true};
    memcpy(m->name.addr, g->addr, sizeof(m->name.addr));
    memcpy(m->release, g->release, sizeof(m->release));
    memcpy(m->name.host, p->host, sizeof(m->name.host));
    m->description = p->mount;
    if (sightings_note_mount(&n->census.sightings, &heard))
        reconcile_soon(n, r);
}

void census_receive(struct node *n, const struct node_input *presence)
{
    const struct presence *p = &presence->message->presence;
    const struct greeting *g = greeting_of(&n->census, presence->conn);
    struct replica *r = node_group(n, 0);
    if (!keeps_inventory(r) || (presence->peer && p->node && presence->peer != p->node))
        return;
    if (!p->node && g)
        note_mount(n, r, g, p);
    else if (p->node && sightings_note_host(&n->census.sightings, p->node, p->host))
        reconcile_soon(n, r);
}
