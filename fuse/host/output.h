/* Reads what another program prints. */
#ifndef RGKV_FUSE_HOST_OUTPUT_H
#define RGKV_FUSE_HOST_OUTPUT_H

#include "fuse/host/program.h"

/* Runs the program with that standard input, and appends its standard output and error. `errors` may be NULL. The
 * program is killed after `limit_us`, unless that is 0. Returns as program_wait() does. */
int output_exchange(const char *const *argv, struct bytes input, uint64_t limit_us, struct buf *out,
                    struct buf *errors);
/* The same without an input, a limit and the standard error. */
int output_read(const char *const *argv, struct buf *out);
/* True if the program prints exactly this line, with any exit status. */
bool output_is(const char *const *argv, const char *line);

#endif
