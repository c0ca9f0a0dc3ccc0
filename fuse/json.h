/* Converts the texts of control files to JSON, for programs. Each result ends with a newline. Pure. */
#ifndef RGKV_FUSE_JSON_H
#define RGKV_FUSE_JSON_H

#include "base/bytes.h"

/* An array with an object for each line: first its positional words (nodes, shards, moves), then KEY=VALUE. */
void json_rows(const char *file, struct bytes text, struct buf *out);
void json_health(struct bytes health, struct buf *out);
void json_status(struct bytes health, struct bytes nodes, struct bytes moves, struct buf *out);

#endif
