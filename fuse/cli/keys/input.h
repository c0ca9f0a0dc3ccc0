/* Reads the input of an import: the output of `rgkvfs export`, `etcdctl get -w json` or `consul kv export`. Pure.
 *
 * The input is any sequence of JSON objects and arrays, so it may have been indented or concatenated. Each key's own
 * members say which program wrote it. */
#ifndef RGKV_FUSE_KEYS_INPUT_H
#define RGKV_FUSE_KEYS_INPUT_H

#include "fuse/cli/keys/plan.h"

/* The numbers of keys whose etcd lease or Consul flags the import drops. */
struct input_losses {
    size_t n_leases, n_flags;
};

/* Parses UTF-8 text, and adds its keys to the plan. Fails with INVALID and a message that names the line. */
MUST_USE enum rgkv_err input_parse(struct bytes text, struct import_plan *plan, struct input_losses *losses,
                                   struct buf *why);

#endif
