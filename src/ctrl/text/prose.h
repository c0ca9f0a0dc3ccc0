/* Edits sentences for a terminal: host names in place of addresses, and line breaks. Text in `backticks` is a command,
 * and text in "double quotes" is a name, so neither is changed or broken. Pure. */
#ifndef RGKV_CTRL_TEXT_PROSE_H
#define RGKV_CTRL_TEXT_PROSE_H

#include "ctrl/status/status.h"

#define PROSE_COLUMNS 80u

/* Appends the text, with each address replaced as by roster_print_name(). An address in parentheses stays. */
void prose_name_hosts(const struct status *s, struct bytes text, struct buf *out);
/* The same, but each address whose host is known becomes "HOST (ADDRESS)". */
void prose_add_hosts(const struct status *s, struct bytes text, struct buf *out);
/* Appends one line, broken at spaces to fit PROSE_COLUMNS, and a newline. Further lines begin with `indent` spaces. A
 * word that is too long for a line stays whole. */
void prose_wrap(struct bytes line, unsigned indent, struct buf *out);

#endif
