/* What `rgkvfs volume list` shows. It costs the listing of the top-level directories, and a read of each record. */
#ifndef RGKV_FUSE_CATALOG_OVERVIEW_H
#define RGKV_FUSE_CATALOG_OVERVIEW_H

#include "client/volume_list/volume_list.h"
#include "fuse/host/cluster.h"

enum overview_kind {
    OVERVIEW_UNKNOWN, /* The record is damaged, or a group does not answer. */
    OVERVIEW_DIRECTORY,
    OVERVIEW_OWNED,
    OVERVIEW_SHARED,
};

struct overview_row {
    struct volume_entry entry; /* It borrows from the overview's list. */
    enum overview_kind kind;
    json_t *claim;      /* The string NAMESPACE/CLAIM, or NULL. */
    bool has_neighbour; /* Another directory of the overview, even a removed one, is in the same shard. */
};

struct overview {
    struct volume_list list;   /* `list.silent`: the groups that did not answer. */
    struct overview_row *rows; /* By name. The records and the removed volumes have no row. */
    size_t n_rows;
    json_t *removed;   /* An array of objects with "name", "directory", "bytes", "kept_until" and "claim". */
    json_t *snapshots; /* As snapshots_list() gives them. */
};

/* With a `name` the overview has only that directory, its removals, and all snapshots that contain it. NOT_FOUND: there
 * is none of these. The caller releases `o` in each case. */
MUST_USE enum rgkv_err overview_read(struct cluster *c, const char *name, struct overview *o, struct buf *why);
void overview_release(struct overview *o); /* {0} is fine. */

#endif
