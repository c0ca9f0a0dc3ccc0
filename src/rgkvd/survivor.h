/* Inspects the copies of a stopped node for `rgkvd --lost` and `--salvage`, and checks that each group which needs this
 * node as its survivor can really continue here (P145). */
#ifndef RGKV_RGKVD_SURVIVOR_H
#define RGKV_RGKVD_SURVIVOR_H

#include "rgkvd/options.h"
#include "store/vfs.h"
#include "wire/msg.h"

/* Describes each copy in `out`. `m` has passed node_give_up(); an old copy beside its complete successor loses its
 * `alone` again. `groups` is the content of known_groups.h. CONFLICT, with a sentence: a group cannot continue. */
MUST_USE enum rgkv_err survivor_check(struct vfs *v, const struct options *o, struct manifest *m, struct bytes groups,
                                      struct buf *out, struct buf *why);

#endif
