#include "base/progress.h"

#include "base/size.h"

#define SAMPLE_GAP_US 1000000u
#define RATE_AFTER_US 500000u /* A shorter time shows the size of one message, not a rate. */
#define LEFT_US_MAX 1e15      /* 31 years: a longer estimate says nothing, and might overflow. */

void progress_meter_update(struct progress_meter *m, uint64_t done_bytes, uint64_t now_us)
{
    if (m->n == 0 || now_us >= m->samples[m->n - 1].at_us + SAMPLE_GAP_US) {
        if (m->n == PROGRESS_SAMPLES)
            memmove(m->samples, m->samples + 1, --m->n * sizeof(*m->samples));
        m->samples[m->n++] = (struct progress_sample){now_us, done_bytes};
    }
    uint64_t span_us = now_us - m->samples[0].at_us, bytes = done_bytes - MIN(done_bytes, m->samples[0].done_bytes);
    m->bytes_per_second = span_us < RATE_AFTER_US ? 0 : (uint64_t)MIN((double)bytes * 1e6 / (double)span_us, 1e18);
}

struct progress progress_of(uint64_t done_bytes, uint64_t total_bytes, uint64_t bytes_per_second)
{
    return (struct progress){done_bytes, MAX(done_bytes, total_bytes), bytes_per_second};
}

unsigned progress_percent(const struct progress *p)
{
    if (p->done_bytes >= p->total_bytes)
        return 100;
    return MIN(99u, (unsigned)((double)p->done_bytes * 100 / (double)p->total_bytes));
}

bool progress_left_us(const struct progress *p, uint64_t *ret_us)
{
    if (!p->bytes_per_second)
        return false;
    double left_us = (double)(p->total_bytes - p->done_bytes) * 1e6 / (double)p->bytes_per_second;
    if (left_us > LEFT_US_MAX)
        return false;
    *ret_us = (uint64_t)left_us;
    return true;
}

static void print_duration(uint64_t us, struct buf *out)
{
    uint64_t seconds = (us + 999999) / 1000000, minutes = seconds / 60, hours = minutes / 60;
    if (minutes == 0)
        buf_printf(out, "%lu s", seconds);
    else if (hours == 0)
        buf_printf(out, "%lu min %lu s", minutes, seconds % 60);
    else
        buf_printf(out, "%lu h %lu min", hours, minutes % 60);
}

void progress_print(const struct progress *p, struct buf *out)
{
    uint64_t left_us;
    size_print(out, p->done_bytes);
    buf_printf(out, " of ");
    size_print(out, p->total_bytes);
    buf_printf(out, " (%u%%)", progress_percent(p));
    if (p->done_bytes >= p->total_bytes || !progress_left_us(p, &left_us))
        return;
    buf_printf(out, ", ");
    size_print(out, p->bytes_per_second);
    buf_printf(out, "/s, ");
    print_duration(left_us, out);
    buf_printf(out, " left");
}

void progress_print_fields(const struct progress *p, struct buf *out)
{
    uint64_t left_us;
    buf_printf(out, " done_bytes=%lu total_bytes=%lu bytes_per_second=%lu", p->done_bytes, p->total_bytes,
               p->bytes_per_second);
    if (progress_left_us(p, &left_us))
        buf_printf(out, " left_us=%lu", left_us);
}
