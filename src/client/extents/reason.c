/* Says why a mount makes no extent reads, for `.ctrl/mount/extent_reads`. */
#include "client/engine.h"

bool client_extent_reason_is_due(struct client *c, struct local_member *ret_member)
{
    struct large_read *read = &c->extents.large_read;
    if (!read->is_unreported || !read->has_happened || !c->has_view)
        return false;
    read->is_unreported = false;
    *ret_member = client_local_member(c, read->shard);
    return true;
}

static const char *reason_without_pass(struct extent_path path)
{
    if (!path.is_root)
        return "not_root: the mount does not run as root";
    if (!path.has_tls)
        return "no_tls: the mount has not proven the cluster secret over TLS, because it has no key file or runs as "
               "the node's own user";
    if (!path.has_socket)
        return "no_local_socket: the node has offered no local socket. Node and mount need the same network namespace "
               "and the same /proc/sys/kernel/random/boot_id";
    return "no_rights: the mount has a credential instead of the cluster secret, or is root only in its own container";
}

static const char *reason_with_pass(const struct extent_reads *x, uint64_t now_us)
{
    const struct extent_history *h = &x->history;
    if (h->map_failed)
        return "node_refuses: the local node does not say where the bytes lie. It may be busy, or its copy may be "
               "behind or damaged";
    if (h->last_read == LAST_READ_FAILED)
        return "read_failed: the mount could not read the node's file, or found a wrong checksum";
    if (now_us < x->record.paused_until_us)
        return "slow_disk: extent reads pause, because the node has answered faster";
    if (h->last_read == LAST_READ_GOOD)
        return "on: the mount reads extents from the local node's disk";
    if (h->had_map && !h->had_pieces)
        return "no_extents: the node keeps no extents of these files. The data is very new, compresses well, came in "
               "small writes, or lies on a file system without extents: see rgkv-planning(7)";
    return "starting: no read has met an extent yet";
}

const char *client_extent_reason(const struct client *c, struct local_member member, struct extent_path path)
{
    const struct extent_reads *x = &c->extents;
    const struct kv_local_read *local = &x->large_read.local;
    if (x->options.cache_bytes < EXTENT_CACHE_SIZE_MIN)
        return "small_cache: cache_size is below 512K";
    if (!local->token && !local->version)
        return "at_leader: the last read went to the leader, because this mount did not know the newest version of the "
               "file. Usually another mount keeps changing the file, or this mount has cache=none";
    if (!member.addr)
        return "no_local_member: no node of the file's group answers on this machine, in this network namespace";
    if (member.is_avoided)
        return "slow_node: local reads pause, because the leader has answered faster than the local node. That node "
               "may be busy or behind, or its disk may be full or failing";
    return x->options.is_allowed ? reason_with_pass(x, c->now_us) : reason_without_pass(path);
}
