#include "fuse/core/state/mount.h"

#include <time.h>

#include "loop/clock.h"

uint64_t mount_now_us(const struct mount *m)
{
    (void)m;
    return uv_hrtime() / 1000;
}

uint64_t mount_boot_us(void) { return clock_boot_us(); }

int64_t mount_wall_ns(void)
{
    struct timespec t;
    clock_gettime(CLOCK_REALTIME, &t);
    return (int64_t)t.tv_sec * 1000000000 + t.tv_nsec;
}

void mount_configure_cache(struct mount *m)
{
    const struct options *o = m->options;
    uint64_t bytes_max = o->cache_none || o->volume[0] || m->stopping ? 0 : o->cache_bytes;
    net_client_cache_set(m->client, &(struct cache_options){.bytes_max = bytes_max, .kernel = o->cache_kernel});
}

struct cache_stats mount_cache_stats(const struct mount *m)
{
    struct cache_stats s;
    client_cache_stats(net_client_engine(m->client), &s);
    return s;
}

void mount_record(struct mount *m, const char *op, int number, const char *sentence)
{
    errlog_record(&m->errors, &(struct errlog_entry){mount_wall_ns(), op, "-", number, sentence});
}
