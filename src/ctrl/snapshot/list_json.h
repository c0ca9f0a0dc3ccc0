/* The list of snapshots as JSON, and that JSON as a table for people. */
#ifndef RGKV_CTRL_SNAPSHOT_LIST_JSON_H
#define RGKV_CTRL_SNAPSHOT_LIST_JSON_H

#include "base/json.h"

/* Takes the bytes of list.h. Returns an array, which the caller owns, or NULL if they are malformed. */
json_t *fs_snapshot_list_json(struct bytes list);
void fs_snapshot_list_print(const json_t *list, struct buf *out);

#endif
