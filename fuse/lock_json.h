/* Converts the text of /.ctrl/locks to JSON. Pure. */
#ifndef RGKV_FUSE_LOCK_JSON_H
#define RGKV_FUSE_LOCK_JSON_H

#include "base/bytes.h"

/* An array with an object for each lock; notes are left out. The result is ASCII and ends with a newline. Names are the
 * real ones: a byte XX that is not part of valid UTF-8 becomes U+DCXX, as Python's os.fsdecode() has it. */
void lock_json(struct bytes text, struct buf *out);

#endif
