#include "node/core/stopwatch.h"

/* A client numbers its requests in sequence, so they collide only with those of other connections. */
static struct stopwatch_slot *slot_of(struct stopwatch *s, uint64_t conn, uint64_t request_id)
{
    return &s->slots[(conn * 97 + request_id) % STOPWATCH_SLOTS];
}

void stopwatch_start(struct stopwatch *s, uint64_t conn, uint64_t request_id, uint64_t op, uint64_t now_us)
{
    struct stopwatch_slot *slot = slot_of(s, conn, request_id);
    enum traffic_kind kind;
    bool is_free = !slot->conn || now_us - slot->arrived_us >= STOPWATCH_ABANDONED_US;
    if (is_free && traffic_kind_of(op, &kind))
        *slot = (struct stopwatch_slot){.conn = conn, .request_id = request_id, .arrived_us = now_us, .kind = kind};
}

bool stopwatch_stop(struct stopwatch *s, uint64_t conn, uint64_t request_id, uint64_t now_us, uint64_t *ret_took_us)
{
    struct stopwatch_slot *slot = slot_of(s, conn, request_id);
    if (!conn || slot->conn != conn || slot->request_id != request_id)
        return false;
    *ret_took_us = now_us - slot->arrived_us;
    latency_add(&s->latency[slot->kind], *ret_took_us);
    slot->conn = 0;
    return true;
}
