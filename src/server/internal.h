/* The state that server.c and data_dir.c share. */
#ifndef RGKV_SERVER_INTERNAL_H
#define RGKV_SERVER_INTERNAL_H

#include "loop/clock.h"
#include "loop/lag.h"
#include "loop/line_limit.h"
#include "loop/pool.h"
#include "net/channel_server.h"
#include "net/link.h"
#include "server/disk.h"
#include "server/key_list.h"
#include "server/memory_limit.h"
#include "server/replica_store.h"
#include "server/server.h"

struct server {
    uv_loop_t *loop;
    struct vfs *vfs;
    struct ballast *ballast;
    struct headroom *headroom;
    struct wal_spares *spares;
    struct server_events events;
    void *arg;
    char *data_dir;
    char addr[ADDR_BYTES_MAX], advertise[ADDR_BYTES_MAX];
    char version[32];
    struct tls_identity *identity;
    bool both;                    /* server.h */
    struct key_list *keys;        /* of mounts; NULL: an open node */
    struct node *node;
    bool dirty;                   /* inputs since the last collect */
    bool closing, failed;
    bool address_gone;

    uv_tcp_t listener;
    uv_pipe_t local;              /* listens only if handshake.local_addr is set */
    char local_addr[ADDR_BYTES_MAX];
    struct conns_handshake handshake;
    struct conns *conns;
    struct links *links;
    struct channel_server *channels;
    struct segment_server *segments;
    struct replica_stores *stores;
    struct pool *pool;
    uv_prepare_t prepare;
    uv_check_t check;
    uv_idle_t again;              /* active: there is work left, the poll must not wait */
    uv_timer_t sweep;
    struct ticker ticker;
    struct lag lag;
    struct line_limit stalls;
    struct memory_limit memory_limit;

    /* the data directory's own jobs: the manifest (one at a time, the node sees to that) and what is left of the disk, used of memory */
    struct disk_lane lane;
    struct disk_job save, look;
    struct buf manifest, save_why;
    enum rgkv_err save_err, space_err;
    bool looking, save_waits, save_runs;
    uint64_t space_free, space_total;
    struct table_rocks_returning returning;
    uint64_t look_us; /* When the look began. */
    struct table_rocks_memory memory, memory_seen; /* told; the job's */
};

static inline void step(struct server *s, struct node_input *in)
{
    if (s->closing)
        return;
    in->now_us = clock_now_us();
    s->dirty = true;
    node_step(s->node, in);
}

#endif
