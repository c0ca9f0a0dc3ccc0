/* What the files of the snapshot tree share. Each section calls only those above it. */
#ifndef RGKV_FUSE_SNAPSHOT_INTERNAL_H
#define RGKV_FUSE_SNAPSHOT_INTERNAL_H

#include "fuse/core/call/carried.h"
#include "fuse/host/manifest_file.h"
#include "fuse/virtual/snapshot/lists.h"
#include "fuse/virtual/snapshot/snapshot.h"

/* ---- request.c ---- */
struct snapshots {
    struct snap_nodes nodes;
    struct snap_manifest {
        uint64_t snapshot; /* The snapshot that `text` describes. */
        int64_t shown_ns;  /* The time at which the file appeared. 0: `text` is still being sent. */
        struct buf text;
    } manifest;
    struct buf list; /* The controller's last list (ctrl/snapshot/list.h). It only hints at the id of a name. */
};
struct snapshots *snapshots_of(struct mount *m); /* The first call makes them. */
void snapshots_free(struct mount *m);

/* The state of snap_guard(). */
struct snap_call;
struct snap_guard {
    struct kv_attr recorded, live; /* The file that is being checked, in the snapshot and now. */
    unsigned wanted;
    bool by_name;           /* Requests address the live file by its name, not by its number. */
    bool is_private;        /* Result: the directory has the private flag now. */
    bool depends_on_caller; /* Result: the live file may refuse other users. */
    void (*then)(struct snap_call *c);
};

/* The head of every call of this tree. The kernel does not forget a node during a call on it. */
struct snap_call {
    struct call call;
    struct snap_node *node;
    char name[KEY_COMPONENT_BYTES_MAX + 1]; /* Of a child, or "". */
    struct snap_guard guard;
};
/* The node, or NULL after the reply ESTALE. */
struct snap_node *snap_node_of(fuse_req_t req, fuse_ino_t id);
/* NULL: the call was answered, because its snapshot was dropped or `name` is too long. `name` may be NULL. */
void *snap_begin(fuse_req_t req, fuse_ino_t id, const char *name, const char *op, size_t bytes);
struct snap_nodes *snap_nodes_of(const struct snap_call *c);
void snap_send(struct snap_call *c, const struct kv_request *q, call_done *done);
/* Sends a read of the call's node, or of its child if the call has a name. */
void snap_ask(struct snap_call *c, struct kv_request q, call_done *done);
/* True: the request has failed, and the call is answered. */
bool snap_failed(struct snap_call *c, const struct client_effect *e);
void snap_note_dropped(struct mount *m, uint64_t snapshot);
void snap_stat(const struct mount *m, const struct snap_node *n, struct stat *ret_st);
double snap_timeout_s(const struct snap_node *n);                    /* For the kernel's copy of its attributes. */
void snap_reply_entry(struct call *c, struct snap_node *n);          /* Counts a lookup. */
void snap_reply_uncached_entry(struct call *c, struct snap_node *n); /* The same, with an entry timeout of 0. */

/* ---- guard.c ---- */
/* Calls `then`, perhaps at once, if the caller may use the call's file, or its child if the call has a name. Otherwise
 * the call is answered. `wanted` is the right that the live file must grant: R_OK, X_OK, or 0 for none. */
void snap_guard(struct snap_call *c, const struct kv_attr *recorded, unsigned wanted,
                void (*then)(struct snap_call *c));

/* ---- listing.c ---- */
/* Calls `visit` for each name of the call's directory, or only for `name` if the call has one; then calls `end`. After
 * an error the call is answered instead. Names of the cluster's root come in no order. */
struct snap_scan {
    struct snap_call call;
    void (*visit)(struct snap_scan *s, uint32_t shard, const struct kv_dirent *d);
    void (*end)(struct snap_scan *s);
    bool *shard_done; /* For the cluster's root. */
    uint32_t shard;   /* Of the request in flight. */
    struct buf after;
};
void snap_scan_start(struct snap_scan *s);
void snap_scan_release(struct call *call); /* For the `release` of the call. */
void snap_listing_add(struct snap_listing *l, struct bytes name, struct snap_entry e); /* Sets `name_at`. */
/* Returns the attributes that the listing of an open directory has for this name, or NULL. */
const struct kv_attr *snap_listing_attr(const struct snap_listing *l, const char *name);
void snap_listing_reply(struct snap_call *c, size_t size, off_t off);     /* From the node's listing. */
void snap_readdir(fuse_req_t req, fuse_ino_t id, size_t size, off_t off); /* Not for an entrance. */

/* ---- entrance.c ---- */
void entrance_lookup(fuse_req_t req, fuse_ino_t id, const char *name);
void entrance_readdir(fuse_req_t req, fuse_ino_t id, size_t size, off_t off);
void entrance_mkdir(fuse_req_t req, fuse_ino_t id, const char *name);
void entrance_rmdir(fuse_req_t req, fuse_ino_t id, const char *name);

/* ---- carried.c ---- */
bool snap_carries(const struct snap_node *n); /* True for a top-level directory in the backup's snapshot. */
void snap_list_carried(fuse_req_t req, fuse_ino_t id, size_t size); /* Lists the ordinary attributes, too. */
void snap_get_carried(fuse_req_t req, fuse_ino_t id, const struct carried *k, size_t size);

/* ---- withheld.c ---- */
bool snap_omits(const struct snap_node *dir, struct bytes name); /* True if the listing of `dir` lacks that name. */
bool snap_withholds(const struct snap_call *lookup, const struct kv_attr *found);
void snap_refuse_half(struct snap_call *lookup); /* Ends a lookup for which snap_withholds() is true. */

/* ---- manifest.c ---- */
void snap_manifest_receive(fuse_req_t req, fuse_ino_t id, const char *name, const char *value, size_t size, int flags);
bool snap_names_manifest(const struct snap_node *dir, struct bytes name); /* True even before the file exists. */
bool snap_is_manifest(const struct snap_node *n);
/* True if the call's directory has a manifest. The function then also gives the file's attributes. */
bool snap_find_manifest(const struct snap_call *c, struct kv_attr *ret_a);
bool snap_manifest_admits(const struct call *c); /* False: the caller does not see the file. */
void snap_manifest_read(struct snap_call *c, size_t size, off_t off);

/* ---- archive.c ---- */
void snap_archive(struct archive *a, struct mount *m);

#endif
