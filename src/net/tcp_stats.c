#include "net/tcp_stats.h"

#include <linux/sockios.h>
#include <linux/tcp.h>
#include <netinet/in.h>
#include <sys/ioctl.h>
#include <sys/socket.h>

struct tcp_stats tcp_stats_of(int fd)
{
    struct tcp_info info = {0};
    socklen_t len = sizeof(info);
    int waiting_bytes = 0;
    if (getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &len) || ioctl(fd, SIOCOUTQ, &waiting_bytes))
        return (struct tcp_stats){0};
    uint32_t n_left = MIN(info.tcpi_sacked + info.tcpi_lost, info.tcpi_unacked);
    return (struct tcp_stats){.rtt_us = info.tcpi_rtt,
                              .rtt_min_us = info.tcpi_min_rtt,
                              .flight_bytes = (uint64_t)(info.tcpi_unacked - n_left) * info.tcpi_snd_mss,
                              .delivered_bytes_per_s = info.tcpi_delivery_rate,
                              .acked_bytes = info.tcpi_bytes_acked,
                              .waiting_bytes = (uint64_t)waiting_bytes,
                              .unsent = info.tcpi_notsent_bytes};
}
