#include "net/channel.h"

#include <stdio.h>

#include "base/hash_table.h"
#include "net/local.h"
#include "tls/digest.h"

#define RETRY_US 1000000u /* Delay between attempts, since a node at its connection limit refuses the channel. */

struct channel {
    char addr[ADDR_BYTES_MAX];
    UT_hash_handle hh;
    struct channels *all;
    enum { DOWN, AWAITS_OFFER, AWAITS_PROOF, UP } state;
    struct conn *conn; /* In the last two states. */
    uint8_t proof[CHANNEL_SECRET_BYTES];
    uint64_t retry_us;
    bool has_pass;
    struct segment_pass pass;
};

static bool is_proof(const struct channel *ch, const struct msg *m)
{
    return m->kind == MSG_CHANNEL && m->channel.step == CHANNEL_PROOF &&
           digests_equal(m->channel.proof, bytes_of(ch->proof, sizeof(ch->proof)));
}

static void take_pass(struct channel *ch, const struct msg_channel *proof)
{
    ch->has_pass = proof->ticket.len == sizeof(ch->pass.secret);
    if (!ch->has_pass)
        return;
    ch->pass.parent = proof->parent;
    snprintf(ch->pass.addr, sizeof(ch->pass.addr), "%s", proof->addr);
    memcpy(ch->pass.secret, proof->ticket.data, proof->ticket.len);
    ch->all->passes.valid++;
}

static void end_pass(struct channel *ch)
{
    ch->all->passes.valid -= ch->has_pass;
    ch->all->passes.ended += ch->has_pass;
    ch->has_pass = false;
}

static void on_message(void *owner, struct conn *c, const struct msg *m)
{
    struct channel *ch = owner;
    if (ch->state == UP) {
        ch->all->events->message(ch->all->arg, ch->addr, c, m);
    } else if (is_proof(ch, m)) {
        ch->state = UP;
        take_pass(ch, &m->channel);
        conn_authenticated(c);
    } else {
        conn_close(c, NULL);
    }
}

static void on_busy(void *owner, struct conn *c)
{
    struct channel *ch = owner;
    if (ch->state == UP && ch->all->events->busy)
        ch->all->events->busy(ch->all->arg, ch->addr);
}

/* Reads in flight need no handling here: they time out, and the client then sends them to the leader. */
static void on_closed(void *owner, struct conn *c)
{
    struct channel *ch = owner;
    ch->state = DOWN;
    ch->conn = NULL;
    end_pass(ch);
}

static const struct conn_events conn_events = {.message = on_message,
                                               .closed = on_closed,
                                               .busy = on_busy,
                                               .owner_authenticates = true};

static struct channel *find(const struct channels *all, const char *addr)
{
    struct channel *ch;
    HASH_FIND_STR(all->by_addr, addr, ch);
    return ch;
}

static struct channel *add(struct channels *all, const char *addr)
{
    struct channel *ch = mem_zalloc(sizeof(*ch));
    snprintf(ch->addr, sizeof(ch->addr), "%s", addr);
    ch->all = all;
    HASH_ADD_STR(all->by_addr, addr, ch);
    return ch;
}

struct conn *channels_choose(struct channels *all, const char *addr, struct conn *parent, uint64_t now_us)
{
    if (!conn_is_encrypted(parent))
        return parent;
    struct channel *ch = find(all, addr);
    ch = ch ? ch : add(all, addr);
    if (ch->state == DOWN && now_us >= ch->retry_us) {
        ch->state = AWAITS_OFFER;
        ch->retry_us = now_us + RETRY_US;
        conn_send_msg(parent, &(struct msg){.kind = MSG_CHANNEL, .channel = {CHANNEL_REQUEST, local_netns()}});
    }
    return ch->state == UP ? ch->conn : parent;
}

void channels_offered(struct channels *all, const char *addr, const struct msg_channel *offer)
{
    struct channel *ch = find(all, addr);
    if (!ch || ch->state != AWAITS_OFFER || offer->step != CHANNEL_OFFER || offer->proof.len != sizeof(ch->proof))
        return;
    memcpy(ch->proof, offer->proof.data, sizeof(ch->proof));
    ch->conn = conns_connect_local(all->conns, offer->addr, &conn_events, ch);
    ch->state = ch->conn ? AWAITS_PROOF : DOWN;
    const struct msg_channel ticket = {CHANNEL_TICKET, .parent = offer->parent, .ticket = offer->ticket};
    if (ch->conn)
        conn_send_msg(ch->conn, &(struct msg){.kind = MSG_CHANNEL, .channel = ticket});
}

static void channel_free(struct channels *all, struct channel *ch)
{
    HASH_DEL(all->by_addr, ch);
    end_pass(ch);
    if (ch->conn)
        conn_abandon(ch->conn);
    mem_free(ch);
}

void channels_drop(struct channels *all, const char *addr)
{
    struct channel *ch = find(all, addr);
    if (ch)
        channel_free(all, ch);
}

void channels_drop_all(struct channels *all)
{
    while (all->by_addr)
        channel_free(all, all->by_addr);
}

const struct segment_pass *channels_pass(const struct channels *all, const char *addr)
{
    const struct channel *ch = find(all, addr);
    return ch && ch->has_pass ? &ch->pass : NULL;
}

bool channels_is_up(const struct channels *all, const char *addr)
{
    const struct channel *ch = find(all, addr);
    return ch && ch->state == UP;
}
