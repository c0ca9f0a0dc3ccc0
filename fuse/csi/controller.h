/* What the calls of the Controller service share. kubernetes/claim.h has their rules. Errors come with a sentence in
 * the call's `why`, and controller_table.c turns them into statuses. */
#ifndef RGKV_FUSE_CSI_CONTROLLER_H
#define RGKV_FUSE_CSI_CONTROLLER_H

#include "fuse/catalog/registry.h"
#include "fuse/catalog/snapshots.h"
#include "fuse/csi/call.h"
#include "fuse/plugin/kubernetes/claim.h"

#define CONTROLLER_COPY_US 30000000u /* The timeout of a request during a copy, which outlasts its caller. */

struct controller {
    struct csi_call *call;
    struct buf *why;
    struct cluster cluster; /* It is open after controller_connect(). */
    int lock;               /* The descriptor of controller_lock(), or -1. */
};

/* A call checks its request first, so that a mistake needs no cluster. */
MUST_USE enum rgkv_err controller_connect(struct controller *k);
/* Excludes this machine's other calls with the same kind and name, until the call ends. ABORTED. */
MUST_USE enum rgkv_err controller_lock(struct controller *k, const char *kind, const char *name);
/* NOT_PERMITTED: the machine has only a credential. */
MUST_USE enum rgkv_err controller_check_rights(struct controller *k);
MUST_USE enum rgkv_err controller_require(struct controller *k, const char *value, const char *field); /* INVALID */
/* Any text may be given as an id. NOT_FOUND, also for a directory that is no volume. */
MUST_USE enum rgkv_err controller_find_volume(struct controller *k, const char *id, struct registry_entry *ret_e);
MUST_USE enum rgkv_err controller_no_volume(struct controller *k, const char *id); /* Says so, and gives NOT_FOUND. */
/* Gives the snapshot with that id, and the size that a copy needs, or 0. NOT_FOUND. NOT_PERMITTED: it is unusable. */
MUST_USE enum rgkv_err controller_find_snapshot(struct controller *k, const char *id, struct volume_snapshot *ret_s,
                                                uint64_t *ret_bytes);

enum rgkv_err controller_create_volume(struct controller *k);
enum rgkv_err controller_delete_volume(struct controller *k);
enum rgkv_err controller_expand_volume(struct controller *k);
enum rgkv_err controller_validate_volume(struct controller *k);
enum rgkv_err controller_list_volumes(struct controller *k);
enum rgkv_err controller_create_snapshot(struct controller *k);
enum rgkv_err controller_delete_snapshot(struct controller *k);
enum rgkv_err controller_list_snapshots(struct controller *k);

#endif
