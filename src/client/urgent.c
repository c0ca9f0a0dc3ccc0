#include "client/urgent.h"

#include "client/engine.h"

static enum urgency urgency_of(enum kv_op op)
{
    if (kv_op_info(op)->urgent)
        return URGENCY_LEASE;
    return op == KV_TIME ? URGENCY_SUPPORT : URGENCY_NONE;
}

enum urgency client_urgency(const struct msg *sent)
{
    if (sent->kind == MSG_KV_REQUEST)
        return urgency_of(sent->kv_request.request.op);
    return sent->kind == MSG_POLL ? URGENCY_SUPPORT : URGENCY_NONE;
}

static bool is_urgent(const struct request *r)
{
    return r->kind == CLIENT_VIEW || (r->kind == CLIENT_KV && urgency_of(r->kv.op) != URGENCY_NONE);
}

void client_link_busy(struct client *c, const char *addr, uint64_t now_us)
{
    struct link *l = link_find(c, addr);
    if (l)
        l->heard_us = l->transit.moved_us = MAX(c->now_us, now_us);
}

void transit_answered(struct link *l, const struct request *r, uint64_t message_id)
{
    bool is_newest_copy = r->state == REQUEST_SENT && r->link == l && (uint16_t)message_id == (uint16_t)r->copies;
    if (is_newest_copy && !is_urgent(r))
        l->transit.passed_us = MAX(l->transit.passed_us, r->sent_us);
}

/* A connection keeps its order, and a node roughly does. So a request is not in transit if a much later one has
 * been answered. */
uint64_t transit_until_us(const struct request *r)
{
    const struct link_transit *b = &r->link->transit;
    if (is_urgent(r) || b->moved_us <= r->sent_us || b->passed_us > r->sent_us + r->hold_us + CLIENT_ANSWER_US)
        return 0;
    return b->moved_us + CLIENT_ANSWER_US;
}
