/* Mount options that are valid, but probably do not mean what their writer wanted. Pure. */
#ifndef RGKV_FUSE_HOST_OPTION_SLIPS_H
#define RGKV_FUSE_HOST_OPTION_SLIPS_H

#include "fuse/host/options.h"

/* True if the value of an option ends with another option, like "db allow_other", or has a stray space or quote at an
 * end. Such a value may name something that exists, but the mount creates nothing with that name. */
bool option_slip_in(const char *value);
/* Appends a warning line for each such value, and for `suid` and `dev`, which have no effect. */
void option_slips_print(const struct options *o, struct buf *out);
/* INVALID: a value has swallowed the option that chooses the directory to mount. */
MUST_USE enum rgkv_err option_slips_check(const struct options *o, struct buf *why);
/* Checks a line of a settings file that sets no variable of ours; `origin` is "FILE:LINE". INVALID: the line chooses a
 * directory, like `volume=db`, and `o` mounts all files. If the line may be meant for another program, `notes` gets a
 * warning line instead. */
MUST_USE enum rgkv_err option_slips_check_line(const struct options *o, const char *origin, const char *line,
                                               struct buf *notes, struct buf *why);

#endif
