/* Users' names and text in control files, logs and messages.
 *
 * A character is *unsafe* if it can steer a terminal, break a line or hide text: C0 and C1 controls, invalid UTF-8,
 * bidirectional controls and invisible characters. No function here prints one. The escapes are \n, \r, \t and, for
 * each other byte, \xHH with exactly two digits. Letters of all languages are printed as they are. */
#ifndef RGKV_BASE_QUOTE_H
#define RGKV_BASE_QUOTE_H

#include "base/bytes.h"

/* Appends a name as one field of a line. An ordinary name stays as it is. A name that is empty or has a space, `"`,
 * `\` or an unsafe character is put in double quotes, with \" and \\ besides the escapes above. */
void quote_name(struct buf *out, struct bytes name);

/* The inverse of quote_name(): takes one field from the front of `rest`, after any spaces, and appends its name.
 * Returns false if there is no field or its quoting is malformed; `rest` and `name` are unchanged then. */
bool quote_take_name(struct bytes *rest, struct buf *name);

/* Appends free text, such as a sentence that cites its input. Only unsafe characters change, so a second pass changes
 * nothing. */
void quote_text(struct buf *out, struct bytes text);

/* Appends one word of a command that a person will paste into a shell: bare, as '…', or as $'…'. */
void quote_shell(struct buf *out, struct bytes word);

/* Returns true if quote_text() would not change the text. */
bool quote_is_safe(struct bytes text);

#endif
