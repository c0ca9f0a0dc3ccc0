/* The cluster and the mount options of this machine's plug-in. The server stores its command line in a file for the
 * plug-in's other processes. Settings that the command line lacks are read from /etc/default for each request. */
#ifndef RGKV_FUSE_PLUGIN_ATTACH_SETTINGS_H
#define RGKV_FUSE_PLUGIN_ATTACH_SETTINGS_H

#include "fuse/host/options.h"
#include "fuse/host/cluster.h"

#define SETTINGS_REQUEST_US 15000000u /* The usual timeout of a request to the cluster. */

struct settings {
    struct addr_list controllers;
    char key[OPTION_BYTES_MAX];     /* The key file. "": the default one. */
    char options[OPTION_BYTES_MAX]; /* For each mount, as after -o. */
};

/* Checks and stores the server's controller addresses and mount options. Either text may be "". INVALID, IO. */
MUST_USE enum rgkv_err settings_store(const char *controllers, const char *options, struct buf *why);
/* Like settings_store(), but only for this process and its forks, and only once. The stored settings stay. INVALID. */
MUST_USE enum rgkv_err settings_override(const char *controllers, const char *options, struct buf *why);
MUST_USE enum rgkv_err settings_load(struct settings *ret_s, struct buf *why); /* INVALID: no cluster is known. */
/* Connects as cluster_open_within() does. */
MUST_USE enum rgkv_err settings_connect(struct cluster *c, uint64_t timeout_us, struct buf *why);
/* Appends the mount options of a volume: first the user's `options`, and then those that the plug-in needs. */
void settings_print_options(const char *options, const char *name, bool shared, unsigned wait_s, struct buf *out);

#endif
