/* What this machine has of a set-up: its key file, the files in /etc/default, and the data directory. */
#ifndef RGKV_FUSE_SETUP_HOST_H
#define RGKV_FUSE_SETUP_HOST_H

#include <limits.h>

#include "auth/addr_text.h"
#include "auth/key_file.h"
#include "fuse/host/files.h"

struct host_node { /* From the manifest. All is 0 without one. */
    uint64_t id, cluster;
    bool is_alone; /* It has never met another node. */
    char addr[ADDR_BYTES_MAX];
    struct addr_list controllers;
    unsigned n_members;
    uint64_t members[REPLICAS_MAX]; /* The member id of each replica. */
};

struct host {
    bool has_key;
    struct key_text key;
    char *node_options, *controllers, *mount_options; /* The variables in /etc/default; "" if unset. */
    struct host_node node;
    char new_dir[PATH_MAX]; /* The directory of --data if this command has to bind it, or "". */
};

/* Checks for root, excludes a second init or connect until the process ends, and calls host_read(). */
MUST_USE enum rgkv_err host_open(struct host *h, const char *command, struct buf *why);
/* `h` is zeroed or was read before. The caller releases it in each case. */
MUST_USE enum rgkv_err host_read(struct host *h, struct buf *why);
void host_release(struct host *h);

const char *host_data_dir(void);
const char *host_node_dir(const struct host *h); /* Source of h->node: h->new_dir if set, else host_data_dir(). */
struct manifest;
MUST_USE enum rgkv_err host_read_manifest(const char *dir, struct manifest *ret_m, struct buf *why);
struct host_node host_read_node(const char *dir);
bool host_node_runs(void);
bool host_has_data(const struct host *h); /* A node has used host_node_dir(). */
/* True if the data belongs to a cluster's node, but the service is not configured to use that data. */
bool host_node_lacks_settings(const struct host *h);
MUST_USE enum rgkv_err host_check_not_cloned(const struct host *h, struct buf *why);
/* Waits until the node belongs to a cluster, and then calls host_read(). */
MUST_USE enum rgkv_err host_await_node(struct host *h, struct buf *why);
bool host_node_is_configured(const struct host *h);
bool host_node_is_spare(const struct host *h); /* The node's options have --spare. */
/* Returns the path of a file that shows a set-up, or NULL on a blank machine. */
const char *host_evidence(const struct host *h);

/* `address` "" lets the node follow the machine's address. `controllers` may be NULL. */
MUST_USE enum rgkv_err host_configure_node(const struct host *h, const char *address,
                                           const struct addr_list *controllers, struct buf *why);
/* Adds --spare to the node's options, and calls host_read(). */
MUST_USE enum rgkv_err host_configure_spare(struct host *h, struct buf *why);
/* Sets only the variables that are unset. */
MUST_USE enum rgkv_err host_configure_mount(const struct host *h, const struct addr_list *controllers, struct buf *why);
/* Both remove only what names the machine or its cluster. */
MUST_USE enum rgkv_err host_unconfigure_node(const struct host *h, struct buf *why);
MUST_USE enum rgkv_err host_unconfigure_mount(struct buf *why);

#endif
