/* Inspects the copies of a stopped node for `rgkvd --lost` and `--salvage`, and checks that each group which needs this
 * node as its survivor can really continue here (P145). */
#ifndef RGKV_RGKVD_SURVIVOR_H
#define RGKV_RGKVD_SURVIVOR_H

#include "rgkvd/options.h"
#include "store/vfs.h"
#include "wire/msg.h"

/* Describes each copy in `out`. Call it after node_give_up(), which sets `alone` for the replicas in `m`. This
 * clears `alone` for a copy if the node has a better copy of the same group. `groups` is the node's record of the
 * groups (known_groups.h). CONFLICT, with a sentence: a group cannot continue. */
MUST_USE enum rgkv_err survivor_check(struct vfs *v, const struct options *o, struct manifest *m, struct bytes groups,
                                      struct buf *out, struct buf *why);
/* Only describes the copies, for `rgkvd --inspect`. DAMAGED, with a sentence: a copy could not continue. */
MUST_USE enum rgkv_err survivor_describe(struct vfs *v, const char *data, const struct manifest *m, struct buf *out,
                                         struct buf *why);

#endif
