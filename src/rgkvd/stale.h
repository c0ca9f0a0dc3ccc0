/* `rgkvd --serve-stale`: the process behind `rgkvfs -o stale` (fuse/host/stale.h, server/stale_server.h).
 *
 * It prints warnings on its standard output, and then "ready on ADDRESS" or the cause of its failure. It closes that
 * stream afterwards, and serves until it is killed. */
#ifndef RGKV_RGKVD_STALE_H
#define RGKV_RGKVD_STALE_H

#include "rgkvd/options.h"

int stale_run(const struct options *o); /* Returns only after a failure, with the exit status. */

#endif
