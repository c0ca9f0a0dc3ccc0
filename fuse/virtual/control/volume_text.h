/* The text of /.ctrl/volumes, and the command that is written there. Pure. */
#ifndef RGKV_FUSE_CONTROL_VOLUME_TEXT_H
#define RGKV_FUSE_CONTROL_VOLUME_TEXT_H

#include "client/volume_list/volume_list.h"

/* Appends a line for each directory, and then a note after "# " for each group that does not answer. */
void volume_text_print(const struct volume_list *l, struct buf *out);
/* The same as JSON: a line with an array of the directories, then a line {"note": TEXT} for each note. */
void volume_json_print(const struct volume_list *l, struct buf *out);
/* Parses `end NAME`, and appends the name without its quotes. INVALID with a sentence in `why`. */
MUST_USE enum rgkv_err volume_text_parse_end(struct bytes typed, struct buf *name, struct buf *why);

#endif
