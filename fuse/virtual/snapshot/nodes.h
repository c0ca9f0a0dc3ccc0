/* The nodes of the snapshot tree that the kernel knows. Pure.
 *
 *     .snapshots, .ctrl/snapshots     two entrances. Each has its own nodes: the kernel gives a directory one parent
 *       NAME                          the top of a snapshot: the mount's root as it was then
 *         …                           files and directories, which never change
 *
 * So a node keeps its attributes, and the first name under which it was found stays valid. It lives while the kernel
 * counts lookups on it or a child exists. */
#ifndef RGKV_FUSE_SNAPSHOT_NODES_H
#define RGKV_FUSE_SNAPSHOT_NODES_H

#include "base/hash_table.h"
#include "fuse/core/state/budget.h"
#include "kv/kv.h"

#define SNAP_ID_MIN (3ull << 62) /* Above the store's inode numbers. The entrances have the first ids. */
enum snap_entrance { SNAP_IN_ROOT, SNAP_IN_CTRL, SNAP_ENTRANCES };
#define SNAP_ID_MOUNTED (SNAP_ID_MIN + SNAP_ENTRANCES) /* With -o snapshot=: the top that is the mount's root. */

static inline bool snap_is(uint64_t id) { return id >= SNAP_ID_MIN; }

/* What makes a node unique. The top of a snapshot has shard and inode number 0, an entrance also snapshot 0. */
struct snap_key {
    uint64_t entrance, snapshot, shard, ino;
    uint64_t dir; /* The mount's directory when the node was found; 0 for an entrance, and for the whole cluster. */
};

/* How requests reach the top of a snapshot. */
enum snap_top {
    TOP_CLUSTER,   /* The cluster's root, which is spread over all shards. */
    TOP_BY_PATH,   /* The mount's directory, by its prefix. */
    TOP_BY_NUMBER, /* The mount's directory, which the snapshot does not have at that path. */
};

/* The names of an open directory. An entry's offset is that of the place after it, and they rise. */
struct snap_listing {
    struct snap_entry {
        uint64_t offset, st_ino;
        size_t name_at; /* In `names`; it ends with a NUL. */
        mode_t mode;
    } * entries;
    unsigned n, room;
    struct buf names;
    bool complete;
    /* The struct kv_attr of the first entries (listing.c limits them), so that their lookups need no request. */
    struct buf attrs;
    uint32_t attrs_shard;
    struct charge charge;
};
void snap_listing_release(struct snap_listing *l);

struct snap_node {
    uint64_t id, lookups;
    struct snap_key key;
    struct snap_node *parent; /* NULL for an entrance. */
    struct snap_node *top;    /* NULL for an entrance. */
    unsigned children, opens; /* opens: of a directory. */
    struct kv_attr attr;
    enum snap_top reach; /* Only of a top. */
    bool dropped;        /* Only of a top. */
    struct snap_listing listing;
    UT_hash_handle by_id, by_key;
    char name[];
};

struct snap_nodes {
    struct snap_node *by_id, *by_key;
    uint64_t last_id;
    const char *prefix; /* The path of the mount's directory, or "". Borrowed. */
    uint64_t dir;       /* Its inode number, which changes when it is removed and made again. */
    uint32_t dir_shard;
    struct budget listings;
};

void snap_nodes_init(struct snap_nodes *t); /* The caller adds the entrances first. */
void snap_nodes_release(struct snap_nodes *t);
struct snap_node *snap_node_by_id(const struct snap_nodes *t, uint64_t id);               /* Or NULL. */
struct snap_node *snap_node_by_key(const struct snap_nodes *t, const struct snap_key *k); /* Or NULL. */
/* A node without lookups, which the caller must count or forget. id: 0 for a new one. */
struct snap_node *snap_node_add(struct snap_nodes *t, uint64_t id, struct snap_node *parent, const char *name,
                                const struct snap_key *k);
void snap_node_forget(struct snap_nodes *t, struct snap_node *n, uint64_t lookups);
/* Counts the memory of the node's listing. May release the listings of other nodes, which are then read again. */
void snap_listing_used(struct snap_nodes *t, struct snap_node *n);

static inline bool snap_is_entrance(const struct snap_node *n) { return !n->parent; }
static inline bool snap_is_cluster_root(const struct snap_node *n) { return n == n->top && n->reach == TOP_CLUSTER; }

/* The number that stat shows, in [2^52, 2^53). A file's stays the same in all snapshots while the file is unchanged, so
 * backup programs skip it. A directory's differs, because diff takes equal numbers for equal trees. */
uint64_t snap_st_ino(uint64_t snapshot, const struct kv_attr *a);
uint64_t snap_node_st_ino(const struct snap_node *n);

/* Fills in the snapshot, shard and path of a read of `n`, or of its child `name` if that is not NULL. The request
 * borrows from `room`, which then holds the whole path. A name in the cluster's root gets no shard. */
void snap_address(const struct snap_nodes *t, const struct snap_node *n, const char *name, struct buf *room,
                  struct kv_request *q);
/* The same for the top of a snapshot that has no node yet. */
void snap_address_top(const struct snap_nodes *t, uint64_t snapshot, enum snap_top reach, struct buf *room,
                      struct kv_request *q);
void snap_print_path(const struct snap_node *n, struct buf *out); /* For people: "NAME/dir/file". */

#endif
