/* Reads the input of an import: the output of `rgkvfs export`, `etcdctl get -w json` or `consul kv export`. Pure.
 *
 * The input is any sequence of JSON objects and arrays, so it may have been indented or concatenated. Each key's own
 * members say which program wrote it. */
#ifndef RGKV_FUSE_KEYS_INPUT_H
#define RGKV_FUSE_KEYS_INPUT_H

#include "fuse/cli/keys/plan.h"

/* What other stores have and a file has not. */
struct input_losses {
    size_t n_leases, n_flags;
};

/* Adds the keys of a text in UTF-8 to the plan. INVALID, with a sentence that names the line. */
MUST_USE enum rgkv_err input_parse(struct bytes text, struct import_plan *plan, struct input_losses *losses,
                                   struct buf *why);

#endif
