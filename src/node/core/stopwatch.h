/* Times requests from their arrival to their reply, for the node's latency histograms and for the pacing of copies.
 *
 * A request is timed only if its slot is free. That does not depend on how long the request will take, so the sample
 * is fair, and the memory is fixed. */
#ifndef RGKV_NODE_STOPWATCH_H
#define RGKV_NODE_STOPWATCH_H

#include "ctrl/traffic.h"

#define STOPWATCH_SLOTS 256u
#define STOPWATCH_ABANDONED_US 60000000u /* A request whose connection closed gets no reply. */

struct stopwatch_slot {
    uint64_t conn; /* 0: the slot is free. */
    uint64_t request_id, arrived_us;
    enum traffic_kind kind;
};

struct stopwatch {
    struct stopwatch_slot slots[STOPWATCH_SLOTS];
    struct latency latency[TRAFFIC_KINDS];
};

void stopwatch_start(struct stopwatch *s, uint64_t conn, uint64_t request_id, uint64_t op, uint64_t now_us);
/* Stops timing a request, and gives its duration. False: the request was not timed. */
bool stopwatch_stop(struct stopwatch *s, uint64_t conn, uint64_t request_id, uint64_t now_us, uint64_t *ret_took_us);

#endif
