/* The kernel's measurements of what a TCP socket sends. They need <linux/tcp.h>, which clashes with <uv.h>. */
#ifndef RGKV_NET_TCP_STATS_H
#define RGKV_NET_TCP_STATS_H

#include "base/base.h"

struct tcp_stats {
    uint64_t rtt_us, rtt_min_us;
    uint64_t flight_bytes; /* An estimate, from the number of packets. */
    uint64_t delivered_bytes_per_s;
    uint64_t acked_bytes;   /* Since the connection began. */
    uint64_t waiting_bytes; /* Written, and not acknowledged yet. */
    bool unsent;            /* Some of them have not left yet. */
};

struct tcp_stats tcp_stats_of(int fd); /* All zero after a failure. */

#endif
