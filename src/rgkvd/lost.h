/* rgkvd --lost: records in a stopped node's manifest that some machines are lost for ever (node_give_up). It first
 * prints which data may be missing. */
#ifndef RGKV_RGKVD_LOST_H
#define RGKV_RGKVD_LOST_H

#include "rgkvd/options.h"
#include "store/vfs.h"

/* Appends the consequences to `out`, and changes nothing without --yes. Errors, each with a sentence: CONFLICT if the
 * node runs or a lost machine answers; NOT_FOUND if the node does not know one of the machines; those of
 * datadir_open and machines_find. */
MUST_USE enum rgkv_err lost_note(struct vfs *v, const struct options *o, struct buf *out, struct buf *why);

#endif
