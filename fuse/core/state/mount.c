#include "fuse/core/state/mount.h"

#include <time.h>

#include "loop/clock.h"

uint32_t mount_format(const struct mount *m)
{
    const struct ctrl_view *v = client_view(net_client_engine(m->client));
    return v ? v->format : FORMAT_NONE;
}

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

/* Returns the generation for the cluster's file handles. A cluster that was founded by release 0.16.0 or later derives
 * it from its random id. Clients keep file handles indefinitely, so this formula must never change, and older clusters
 * keep their generation. */
static uint32_t generation_of_cluster(const struct ctrl_view *v)
{
    if (!v || !ctrl_view_has_handle_generations(v))
        return GENERATION_OF_OLD_CLUSTERS;
    return (uint32_t)(v->cluster >> 32) | 2; /* Avoids 0 (not chosen yet) and 1 (old clusters). */
}

uint32_t mount_stored_generation(struct mount *m)
{
    if (!m->stored_generation)
        m->stored_generation = generation_of_cluster(client_view(net_client_engine(m->client)));
    return m->stored_generation;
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
