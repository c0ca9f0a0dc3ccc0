/* What `grow` and `connect` say about growth. `text` is the content of .ctrl/machines, and `own` is the line of the
 * connecting machine in that text. Pure. */
#ifndef RGKV_FUSE_COMMAND_GROWTH_TEXT_H
#define RGKV_FUSE_COMMAND_GROWTH_TEXT_H

#include "base/bytes.h"

/* True if growth has put the machine into a group. False if it must copy all files, or replaces another machine. */
bool growth_text_has_share(struct bytes text, struct bytes own);
bool growth_text_lacks_figures(struct bytes text, struct bytes own); /* The added room matters, and is not known yet. */

/* Both append whole lines. */
void growth_text_print_arrival(struct bytes text, struct bytes own, bool is_kept_spare, struct buf *out);
void growth_text_print_setting(struct bytes text, struct buf *out);

#endif
