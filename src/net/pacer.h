/* Keeps a bulk sender from filling the queue of a thin line, where the renewals of all connections would wait.
 *
 * Most congestion controls send until the line's buffer overflows, and such buffers hold seconds. A pacer reads the
 * kernel's measurements of one TCP socket. If the round trip has grown by more than PACER_QUEUE_US, it limits the
 * socket's rate (SO_MAX_PACING_RATE) until the queue is that short again. A line without such a queue is not limited.
 */
#ifndef RGKV_NET_PACER_H
#define RGKV_NET_PACER_H

#include <uv.h>

#include "net/tcp_stats.h"

#define PACER_SAMPLE_MS 50u
#define PACER_QUEUE_US 100000u
/* So much may always be in flight, because the queue may be another sender's. It lasts 0.1 s at 10 Mbit/s. */
#define PACER_FLIGHT_BYTES_MIN (128u << 10)
#define PACER_CALM_SAMPLES (5000u / PACER_SAMPLE_MS) /* So many without a long queue lift the limit. */

struct pace {
    uint64_t limit; /* Bytes per second; 0 is no limit. */
    unsigned calm_samples;
};

struct pace pace_next(struct pace p, const struct tcp_stats *s); /* Pure. */
/* True if a backlog has lasted from one sample to the next, and the peer has acknowledged a part of it. Pure. */
bool pace_backlog_moved(const struct tcp_stats *before, const struct tcp_stats *now);

struct pacer;
/* `moved` is called when a backlog has moved; it may close the pacer. `tcp` is borrowed. */
struct pacer *pacer_new(uv_tcp_t *tcp, void (*moved)(void *arg), void *arg);
void pacer_wake(struct pacer *p);  /* Bulk data was sent. The pacer samples until the socket is idle and unlimited. */
void pacer_close(struct pacer *p); /* Before `tcp` closes. The loop frees the memory. NULL is fine. */

#endif
