/* The sentences about the last write through one descriptor of a control file: the reason of its refusal, or its
 * warnings, a line each. The file `error` has them too, but among those of all programs. */
#ifndef RGKV_FUSE_CONTROL_REASONS_H
#define RGKV_FUSE_CONTROL_REASONS_H

#include "base/bytes.h"

#define REASONS_OFFSET (INT64_C(1) << 62) /* A read at this offset returns them. */

struct call;

/* These record a sentence in `error` and append it to `reasons`. A refusal ends the call, and `why` may be NULL. */
void reasons_refuse(struct buf *reasons, struct call *c, enum rgkv_err err, const char *why);
void reasons_warn(struct buf *reasons, struct call *c, const char *sentence);

#endif
