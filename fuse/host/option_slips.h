/* Mount options that are valid, but probably do not mean what their writer wanted. Pure. */
#ifndef RGKV_FUSE_HOST_OPTION_SLIPS_H
#define RGKV_FUSE_HOST_OPTION_SLIPS_H

#include "fuse/host/options.h"

/* True if the value of an option ends with a blank and another option, like "db allow_other". The mount uses an
 * existing volume or data directory of such a name, but does not create one. */
bool option_slip_hides_option(const char *value);
/* Appends a line for each such value, and for `suid` and `dev`, which have no effect. */
void option_slips_print(const struct options *o, struct buf *out);

#endif
