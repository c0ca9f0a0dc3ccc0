/* The *layout* is the planner's model of a cluster: disks, groups and shards with their sizes in bytes. */
#ifndef RGKV_CTRL_GROWTH_LAYOUT_H
#define RGKV_CTRL_GROWTH_LAYOUT_H

#include "ctrl/growth/command.h"

/* Added to the size of each group, so that among empty disks the planner prefers the one with the fewest groups. */
#define LAYOUT_GROUP_BYTES (256u << 10)
#define LAYOUT_NO_DISK UINT32_MAX

enum disk_use {
    USE_ALL,     /* Every step may copy to the disk. */
    USE_SPARE,   /* Only drains may copy to it. */
    USE_NONE,    /* It is a dedicated controller or unusable, or its machine departs without a drain. */
    USE_LEAVING, /* It drains, and its node runs. */
    USE_DEAD,    /* It drains, and its node is silent or its disk refuses copies. */
};

/* The disk of one node. Its *fill* is used_bytes / limit_bytes. */
struct layout_disk {
    uint64_t node;
    unsigned machine; /* The index of the first disk on the same machine. */
    enum disk_use use;
    bool is_healthy;         /* Its node reports, is reachable and is not sick. */
    bool is_slow;            /* Only drains may copy to it. */
    uint64_t size_bytes;     /* The size of its tables at which writes are refused. */
    uint64_t limit_bytes;    /* No finished step leaves its tables larger than this (P100, P136). */
    uint64_t used_bytes;     /* The sum of its groups. */
    uint64_t free_bytes;     /* The free space that a step may take now. Excludes space that awaits compaction. */
    uint64_t writable_bytes; /* Like free_bytes, but down to the mark at which writes are refused. */
    unsigned n_groups;
};

struct layout_group {
    uint64_t gid;
    unsigned n, disks[MEMBERS_MAX]; /* The members after the running changes, as indexes of disks. */
    bool is_measured;               /* Its leader reports the sizes of the shards. */
    bool is_busy;                   /* Its members are changing. */
    bool takes_shards;              /* It is in the config, and its members are healthy voters. */
    uint64_t bytes;
    unsigned n_shards; /* With the shards that are on their way to it. */
    unsigned n_empty;  /* Without the shards that are moving. */
};

struct layout_shard {
    uint16_t number;
    unsigned group; /* The index of its holder. */
    uint64_t bytes;
    bool is_empty;
};

struct layout {
    unsigned copies;
    uint64_t last_gid;         /* Of the group that a step has founded last, or 0. */
    struct layout_disk *disks; /* Sorted by node. */
    struct layout_group *groups;
    struct layout_shard *shards; /* Those that are not moving, the largest first. */
    unsigned n_disks, n_groups, n_shards, shards_cap;
};

struct layout layout_copy(const struct layout *l); /* The caller releases the copy. */
void layout_release(struct layout *l);
struct layout_disk *layout_disk(const struct layout *l, uint64_t node);  /* Or NULL. */
struct layout_group *layout_group(const struct layout *l, uint64_t gid); /* Or NULL. */
uint64_t layout_next_gid(const struct layout *l);                        /* The id for a new group. */
bool layout_group_has_disk(const struct layout_group *g, unsigned disk);
static inline bool layout_disk_drains(const struct layout_disk *d)
{
    return d->use == USE_LEAVING || d->use == USE_DEAD;
}
uint64_t layout_room_bytes(const struct layout_disk *d); /* What a step may copy to the disk now. */
/* The room that the disk lacks for `needed_bytes`, once deleted data has freed its space. */
uint64_t layout_shortfall(const struct layout_disk *d, uint64_t needed_bytes);
/* A disk of the group that drains, or LAYOUT_NO_DISK. A dead disk goes before a leaving disk. */
unsigned layout_draining_disk(const struct layout *l, const struct layout_group *g);
/* True if no machine has two members once `disk` has joined the group, in the place of `replaced` or LAYOUT_NO_DISK. */
bool layout_keeps_machines_apart(const struct layout *l, const struct layout_group *g, unsigned disk,
                                 unsigned replaced);
/* True if the group may get a shard that has `copies` copies, provided that the group's disks take the shard. */
bool layout_group_may_receive(const struct layout *l, const struct layout_group *g, unsigned copies);

/* These build a layout, and keep its sums. `g` has no shards yet. Sort the shards after the last one. */
void layout_add_group(struct layout *l, struct layout_group g);
void layout_add_bytes(struct layout *l, unsigned group, int64_t bytes);
void layout_add_shard(struct layout *l, struct layout_shard s);
void layout_sort_shards(struct layout *l);

unsigned layout_count_used_shards(const struct layout *l); /* The shards that are not empty. */
/* The size of the data that the step would copy, counted once. Empty shards count as 0. */
uint64_t layout_step_bytes(const struct layout *l, const struct growth_step *s);

/* The step that founds a group on the disks of `g`. It names no shards yet. */
struct growth_step layout_founding(const struct layout *l, const struct layout_group *g, enum step_reason reason);

/* Changes the layout as if the planner's step had ended. It leaves the free bytes alone. */
void layout_apply(struct layout *l, const struct growth_step *s);

/* The most data that the disks with USE_ALL could hold. The disk of `without_node` is left out; 0 leaves out none. */
uint64_t layout_capacity_bytes(const struct layout *l, uint64_t without_node);

#endif
