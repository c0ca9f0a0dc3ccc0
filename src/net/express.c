#include "net/express.h"

#include <stdio.h>

#include "base/hash_table.h"
#include "client/urgent.h"
#include "loop/clock.h"

#define RETRY_US 1000000u /* From one attempt to the next: a full node refuses further connections. */

struct express {
    char addr[ADDR_BYTES_MAX];
    UT_hash_handle hh;
    struct express_conns *all;
    struct conn *conn; /* Or NULL. */
    bool up;
    uint64_t retry_us;
};

/* A HELLO without a node is a refusal. The first connection may still be admitted. */
static void on_hello(void *owner, struct conn *c, const struct msg *m)
{
    struct express *e = owner;
    e->up = m->hello.node != 0;
    if (!e->up)
        conn_close(c, NULL);
}

static void on_message(void *owner, struct conn *c, const struct msg *m)
{
    struct express *e = owner;
    e->all->events->message(e->all->arg, e->addr, c, m);
}

/* The engine repeats the requests that were lost, as after any silence. */
static void on_closed(void *owner, struct conn *c)
{
    struct express *e = owner;
    e->conn = NULL;
    e->up = false;
}

static const struct conn_events conn_events = {.hello = on_hello, .message = on_message, .closed = on_closed};

static void attempt(struct express *e, struct conn *first)
{
    struct msg hello = {.kind = MSG_HELLO};
    if (e->conn || clock_now_us() < e->retry_us)
        return;
    e->retry_us = clock_now_us() + RETRY_US;
    e->conn = conn_connect_twin(first, &conn_events, e);
    if (!e->conn)
        return;
    e->all->events->hello(e->all->arg, &hello);
    conn_send_msg(e->conn, &hello);
}

static struct express *find(const struct express_conns *all, const char *addr)
{
    struct express *e;
    HASH_FIND_STR(all->by_addr, addr, e);
    return e;
}

static struct express *add(struct express_conns *all, const char *addr)
{
    struct express *e = mem_zalloc(sizeof(*e));
    snprintf(e->addr, sizeof(e->addr), "%s", addr);
    e->all = all;
    HASH_ADD_STR(all->by_addr, addr, e);
    return e;
}

struct conn *express_choose(struct express_conns *all, const char *addr, struct conn *first, const struct msg *m)
{
    enum urgency urgency = client_urgency(m);
    if (urgency == URGENCY_NONE)
        return first;
    struct express *e = find(all, addr);
    if (urgency == URGENCY_LEASE) {
        e = e ? e : add(all, addr);
        attempt(e, first);
    }
    return e && e->up ? e->conn : first;
}

static void express_free(struct express_conns *all, struct express *e)
{
    HASH_DEL(all->by_addr, e);
    if (e->conn)
        conn_abandon(e->conn);
    mem_free(e);
}

void express_drop(struct express_conns *all, const char *addr)
{
    struct express *e = find(all, addr);
    if (e)
        express_free(all, e);
}

void express_drop_all(struct express_conns *all)
{
    while (all->by_addr)
        express_free(all, all->by_addr);
}
