/* Converts the lines of a control file into the rows of `--json`. The commands need that if the controller's JSON would
 * be too long, or if the mount's credential may read only the text. Pure. */
#ifndef RGKV_FUSE_COMMAND_TEXT_ROWS_H
#define RGKV_FUSE_COMMAND_TEXT_ROWS_H

#include "base/json.h"

json_t *text_rows_json(const char *file, struct bytes text); /* `file` is "nodes", "shards" or "moves". */

#endif
