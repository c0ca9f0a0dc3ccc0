#include "net/pacer.h"

#include <sys/socket.h>

#define LIMIT_MIN (8u << 10)

struct pacer {
    uv_timer_t timer;
    int fd;
    struct pace pace;
    struct tcp_stats sample; /* The previous one. */
    void (*moved)(void *arg);
    void *arg;
};

/* The window is what the line holds with the allowed queue. A sender beyond it slows down in proportion.
 * The round trip shows a queue only after that queue has passed, so a limited sender goes by its bytes in flight alone.
 * A limit grows only while it holds bytes back: otherwise the sender would fill the queue after each pause. */
struct pace pace_next(struct pace p, const struct tcp_stats *s)
{
    uint64_t allowed_us = s->rtt_min_us + PACER_QUEUE_US;
    uint64_t window = MAX(s->delivered_bytes_per_s * allowed_us / 1000000, PACER_FLIGHT_BYTES_MIN);
    if (s->flight_bytes > window && (p.limit || s->rtt_us > allowed_us))
        return (struct pace){.limit = MAX(s->delivered_bytes_per_s * window / s->flight_bytes, LIMIT_MIN)};
    if (!p.limit || ++p.calm_samples == PACER_CALM_SAMPLES)
        return (struct pace){0};
    if (s->unsent)
        p.limit = MIN(p.limit + p.limit / 4, UINT32_MAX);
    return p;
}

/* Many small requests also leave bytes waiting. They must not count, or the last ones before a peer loses its power
 * would make it look busy. */
bool pace_backlog_moved(const struct tcp_stats *before, const struct tcp_stats *now)
{
    uint64_t acked_bytes = now->acked_bytes - before->acked_bytes;
    return acked_bytes && (acked_bytes < before->waiting_bytes || (before->unsent && now->unsent));
}

static void set_pace(struct pacer *p, struct pace pace)
{
    uint32_t rate = pace.limit ? (uint32_t)MIN(pace.limit, UINT32_MAX) : UINT32_MAX;
    if (pace.limit != p->pace.limit)
        (void)setsockopt(p->fd, SOL_SOCKET, SO_MAX_PACING_RATE, &rate, sizeof(rate));
    p->pace = pace;
}

static void on_sample(uv_timer_t *timer)
{
    struct pacer *p = timer->data;
    struct tcp_stats stats = tcp_stats_of(p->fd);
    bool moved = pace_backlog_moved(&p->sample, &stats);
    p->sample = stats;
    set_pace(p, pace_next(p->pace, &stats));
    if (!stats.waiting_bytes && !p->pace.limit)
        uv_timer_stop(timer);
    if (moved)
        p->moved(p->arg);
}

struct pacer *pacer_new(uv_tcp_t *tcp, void (*moved)(void *arg), void *arg)
{
    struct pacer *p = mem_alloc(sizeof(*p));
    *p = (struct pacer){.fd = -1, .moved = moved, .arg = arg};
    (void)uv_fileno((uv_handle_t *)tcp, &p->fd);
    int rc = uv_timer_init(tcp->loop, &p->timer);
    ASSERT(rc == 0);
    p->timer.data = p;
    return p;
}

void pacer_wake(struct pacer *p)
{
    if (!uv_is_active((uv_handle_t *)&p->timer))
        uv_timer_start(&p->timer, on_sample, PACER_SAMPLE_MS, PACER_SAMPLE_MS);
}

static void on_closed(uv_handle_t *handle) { mem_free(handle->data); }

void pacer_close(struct pacer *p)
{
    if (p)
        uv_close((uv_handle_t *)&p->timer, on_closed);
}
